//! `trine rules`: rule files before and after a cluster evaluates them.
mod backfill;
mod backtest;
mod check;
mod list;
pub(super) mod node;
mod test;

use std::collections::BTreeMap;
use std::path::Path;

use trine_collect::manifests::{RuleText, rule_texts};
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};

use crate::cli::{RulesCommand, RulesFlags, RulesLanguage};
use crate::error::{Error, io};

pub(crate) fn run(flags: &RulesFlags) -> Result<(), Error> {
    match &flags.command {
        RulesCommand::Check { files, language, ignore_unknown_fields } => {
            check::run(files, *language, ReadOptions { ignore_unknown_fields: *ignore_unknown_fields })
        }
        RulesCommand::Test { files, run, ignore_unknown_fields } => test::run(files, run, *ignore_unknown_fields),
        RulesCommand::List { node, json } => list::run(node, *json),
        RulesCommand::Backfill(flags) => backfill::run(flags),
        RulesCommand::Backtest(flags) => backtest::run(flags),
    }
}

/// Groups and their language, or all their errors.
type Read = Result<(Language, Vec<Group>), Vec<yaml::Error>>;

/// Reads each rule file that a file holds, with the name of its place.
fn read_each(path: &Path, language: RulesLanguage, options: ReadOptions) -> Result<Vec<(String, Read)>, Error> {
    let bytes = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
    Ok(match yaml::decode(bytes).and_then(|text| rule_texts(&text)) {
        Ok(texts) => texts.iter().map(|found| (found.name.clone(), read_text(found, language, options))).collect(),
        Err(error) => vec![(String::new(), Err(vec![error]))],
    })
}

fn read_text(found: &RuleText, language: RulesLanguage, options: ReadOptions) -> Read {
    let read = |language| read_file(&found.text, language, options).map(|groups| (language, groups));
    let read = match language {
        RulesLanguage::Promql => read(Language::PromQl),
        RulesLanguage::Logql => read(Language::LogQl),
        RulesLanguage::Auto => read(Language::PromQl).or_else(|errors| {
            // Only LogQL has pipes.
            let is_logql = errors.iter().any(|error| error.message.contains("unexpected character: '|'"));
            read(Language::LogQl).map_err(|others| if is_logql { others } else { errors })
        }),
    };
    read.map_err(|errors| errors.into_iter().map(|error| found.locate(error)).collect())
}

/// Reads the groups of a file for an evaluation. A plain rule file ends with its first document, as in Prometheus.
fn read(path: &Path, language: RulesLanguage, options: ReadOptions) -> Result<Read, Error> {
    let mut parts = read_each(path, language, options)?;
    if parts.iter().all(|(name, _)| name.is_empty()) {
        parts.truncate(1);
    }
    let join = |all: Read, next: Read| {
        let ((language, mut groups), (other, more)) = (all?, next?);
        if language != other {
            return Err(vec![yaml::Error::new(
                (1, 1),
                "the file has rules in PromQL and in LogQL; use a file for each",
            )]);
        }
        groups.extend(more);
        Ok((language, groups))
    };
    Ok(parts.into_iter().map(|(_, read)| read).reduce(join).unwrap_or(Ok((Language::PromQl, Vec::new()))))
}

fn check_times(start_ms: i64, end_ms: i64, now_ms: i64) -> Result<(), Error> {
    if start_ms > now_ms {
        return Err(Error::Rules("--start is in the future; use a time such as -7d or 2026-11-21".to_owned()));
    }
    if start_ms > end_ms { Err(Error::Rules("--end is before --start".to_owned())) } else { Ok(()) }
}

/// A rule file that a node can evaluate.
struct File {
    name: String,
    language: &'static str,
    text: String,
}

/// Reads a rule file for a node. The error has a line for each error of the file.
fn read_for_node(path: &Path, language: RulesLanguage) -> Result<File, Error> {
    let name = path.display().to_string();
    let located = |error: &yaml::Error| format!("{name}:{}:{}: {}", error.line, error.column, error.message);
    let read = read(path, language, ReadOptions::default())?;
    let (language, groups) =
        read.map_err(|errors| Error::Rules(errors.iter().map(located).collect::<Vec<_>>().join("\n")))?;
    let text = yaml::write(&BTreeMap::from([("groups", groups)])).map_err(|error| Error::Rules(located(&error)))?;
    Ok(File { name, language: if language == Language::PromQl { "promql" } else { "logql" }, text })
}

/// The first document of a file, in any encoding that the server reads.
fn text(path: &Path) -> Result<Result<String, yaml::Error>, Error> {
    let bytes = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
    Ok(yaml::decode(bytes).map(|text| yaml::first_document(&text).0.into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_gets_the_groups_of_all_objects_unchanged() {
        let long = ["up{a=\"b  # c\"}"; 20].join(" or ");
        let rules = serde_json::json!([
            {"alert": "A", "expr": long, "for": "5m", "labels": {"a": "1.10"}, "annotations": {"b": "{{ $value }}\n c\n"}},
            {"record": "r", "expr": "# note\n1\n"},
        ]);
        let object =
            |name| format!("---\nkind: PrometheusRule\nspec: {{groups: [{{name: {name}, rules: {rules}}}]}}\n");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, object("a") + &object("b")).unwrap();
        let sent = read_for_node(file.path(), RulesLanguage::Auto).unwrap().text;
        let groups = read_file(&sent, Language::PromQl, ReadOptions::default()).unwrap();
        let expected = serde_json::json!([{"name": "a", "rules": rules}, {"name": "b", "rules": rules}]);
        assert_eq!(serde_json::json!(groups), expected);
    }
}
