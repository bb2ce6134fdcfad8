//! Reads dashboards, rule files and files of queries. A bad file is named, and the others are kept.
use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;
use trine_collect::manifests::documents;
use trine_query::go::yaml;
use trine_query::rules::group::{self, Group};

use super::question::Language;
use super::sheet::{Datasource, Sheet, Target};
use super::{dashboard, template};
use crate::error::{Error, chain, io};
use crate::folders::files_below;
use crate::rules::groups_in;

const FILE_BYTES_MAX: u64 = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) sheets: Vec<Sheet>,
    /// A message for each file that cannot be read.
    pub(super) problems: Vec<String>,
}

type Reader = fn(&mut Input, &Path) -> Result<(), Error>;

impl Input {
    /// Fails only if no file has a query.
    pub(super) fn read(dashboards: &[PathBuf], rules: &[PathBuf], queries: &[PathBuf]) -> Result<Self, Error> {
        let mut input = Self::default();
        let readers: [(_, _, Reader); 3] = [
            (dashboards, "dashboards", Self::dashboards),
            (rules, "rules", Self::rules),
            (queries, "queries", Self::queries),
        ];
        for (paths, noun, reader) in readers {
            for path in paths {
                let before = (input.sheets.len(), input.problems.len());
                input.walk(path, reader);
                if before == (input.sheets.len(), input.problems.len()) {
                    input.problems.push(format!("{} has no {noun}; check --{noun}", path.display()));
                }
            }
        }
        input.sheets.retain(|sheet| !sheet.targets.is_empty());
        if input.sheets.is_empty() {
            input.problems.insert(0, "found no query to compare".into());
            return Err(Error::Query(input.problems.join("\n")));
        }
        Ok(input)
    }

    /// Refuses a `--var` that would have no effect.
    pub(super) fn check_variables(&self, given: &[(String, String)]) -> Result<(), Error> {
        let mut known = BTreeSet::new();
        for sheet in &self.sheets {
            known.extend(sheet.variables.iter().map(|variable| variable.name.as_str()));
            known.extend(sheet.targets.iter().flat_map(|target| template::names(&target.text)));
        }
        match given.iter().find(|(name, _)| !known.contains(name.as_str())) {
            Some((name, _)) => Err(Error::Usage(format!("--var {name}: no dashboard or query has this variable"))),
            None => Ok(()),
        }
    }

    fn walk(&mut self, root: &Path, reader: Reader) {
        for found in files_below(root) {
            let read = found.and_then(|path| reader(self, &path));
            self.problems.extend(read.err().map(|error| chain(&error)));
        }
    }

    fn dashboards(&mut self, path: &Path) -> Result<(), Error> {
        let text = text_of(path)?;
        let file = path.display().to_string();
        let mut found = Vec::new();
        if text.trim_start().starts_with(['{', '[']) || path.extension().is_some_and(|ending| ending == "json") {
            dashboard::find_in_text(&text, &mut found);
        } else {
            for (lines_before, document) in documents(&text) {
                match yaml::read::<Json>(&document) {
                    Ok(json) => dashboard::find(&json, &mut found),
                    Err(error) => {
                        self.problems.push(format!("{file}:{}: {}", lines_before + error.line, error.message))
                    }
                }
            }
        }
        for sheet in found {
            match sheet {
                Ok(sheet) => self.add(path, sheet),
                Err(error) => self.problems.push(format!("{file}: bad JSON: {error}; export the dashboard again")),
            }
        }
        Ok(())
    }

    fn rules(&mut self, path: &Path) -> Result<(), Error> {
        // A folder of manifests also has other objects. A pipe can be read only once.
        let has_rules = |text: String| ["expr:", "expr\"", "expr\\", "groups:"].iter().any(|key| text.contains(key));
        if path.is_file() && !has_rules(text_of(path)?) {
            return Ok(());
        }
        let mut targets = Vec::new();
        for part in groups_in(path) {
            match part {
                Ok((language, groups)) => targets.extend(groups.iter().flat_map(|group| rule_targets(language, group))),
                Err(error) => self.problems.push(chain(&error)),
            }
        }
        if !targets.is_empty() {
            self.add(path, Sheet { targets, ..Sheet::default() });
        }
        Ok(())
    }

    fn queries(&mut self, path: &Path) -> Result<(), Error> {
        let text = text_of(path)?.replace("\r\n", "\n");
        let lines = (1..).zip(text.split(['\n', '\r']).map(str::trim));
        let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let targets: Vec<_> = lines.map(|(number, line)| line_target(number, line)).collect();
        if !targets.is_empty() {
            self.add(path, Sheet { targets, ..Sheet::default() });
        }
        Ok(())
    }

    fn add(&mut self, path: &Path, mut sheet: Sheet) {
        sheet.file = path.display().to_string();
        if sheet.title.is_empty() {
            sheet.title.clone_from(&sheet.file);
        }
        self.sheets.push(sheet);
    }
}

fn rule_targets(language: group::Language, group: &Group) -> impl Iterator<Item = Target> {
    group.rules.iter().map(move |rule| Target {
        name: format!("{} / {}", group.name, rule.name()),
        text: rule.expr.clone(),
        is_alert: matches!(rule.kind, group::Kind::Alert(_)),
        // A rule for Loki without a pipe is also right in PromQL.
        datasource: if language == group::Language::LogQl {
            Datasource::Known(Language::Logs)
        } else {
            Datasource::Unknown
        },
        interval_min: format!("{}ms", group.interval_ms.unwrap_or(60_000)),
        ..Target::default()
    })
}

/// A line may name its language, as in `promql: {job="a"}`.
fn line_target(number: u64, line: &str) -> Target {
    let named = line.split_once(": ").and_then(|(name, text)| {
        let language = Language::ALL.into_iter().find(|language| language.name().eq_ignore_ascii_case(name))?;
        Some((Datasource::Known(language), text))
    });
    let (datasource, text) = named.unwrap_or((Datasource::Unknown, line));
    Target { name: format!("line {number}"), text: text.to_owned(), datasource, ..Target::default() }
}

fn text_of(path: &Path) -> Result<String, Error> {
    let name = path.display();
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(io(format!("read {name}")))? as u64 > FILE_BYTES_MAX {
        return Err(Error::Query(format!("{name} has more than 32 MiB; divide it")));
    }
    let text =
        yaml::decode(bytes).map_err(|error| Error::Query(format!("{name}:{}: {}", error.line, error.message)))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}
