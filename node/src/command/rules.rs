//! `trine rules`: rule files before and after a cluster evaluates them.
mod backfill;
mod backtest;
mod check;
mod list;
pub(super) mod node;
mod test;

use std::path::Path;

use trine_query::rules::group::{Group, Language, ReadOptions, read_file};
use trine_query::yaml;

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

/// Groups of a rule file and their language, or all errors of the file.
type Read = Result<(Language, Vec<Group>), Vec<yaml::Error>>;

/// Reads a rule file.
fn read(path: &Path, language: RulesLanguage, options: ReadOptions) -> Result<Read, Error> {
    let text = match text(path)? {
        Ok(text) => text,
        Err(error) => return Ok(Err(vec![error])),
    };
    if text.lines().any(|line| line.trim_end() == "kind: PrometheusRule") {
        let why = "this is an object of Kubernetes; check the text below its `spec` as a file of its own";
        return Ok(Err(vec![yaml::Error::new((1, 1), why)]));
    }
    let read = |language| read_file(&text, language, options).map(|groups| (language, groups));
    Ok(match language {
        RulesLanguage::Promql => read(Language::PromQl),
        RulesLanguage::Logql => read(Language::LogQl),
        RulesLanguage::Auto => read(Language::PromQl).or_else(|errors| {
            // Only LogQL has pipes.
            let is_logql = errors.iter().any(|error| error.message.contains("unexpected character: '|'"));
            read(Language::LogQl).map_err(|others| if is_logql { others } else { errors })
        }),
    })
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
    match (read(path, language, ReadOptions::default())?, text(path)?) {
        (Ok((language, _)), Ok(text)) => {
            let language = if language == Language::PromQl { "promql" } else { "logql" };
            Ok(File { name, language, text })
        }
        (Err(errors), _) => Err(Error::Rules(errors.iter().map(located).collect::<Vec<_>>().join("\n"))),
        (_, Err(error)) => Err(Error::Rules(located(&error))),
    }
}

/// The first document of a file, in any encoding that the server reads.
fn text(path: &Path) -> Result<Result<String, yaml::Error>, Error> {
    let bytes = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
    Ok(yaml::decode(bytes).map(|text| yaml::first_document(&text).0.into_owned()))
}
