//! `trine rules`: rule files before and after a cluster evaluates them.
pub mod alerts;
mod backfill;
mod backtest;
pub mod check;
mod list;
mod load;
mod stored;
mod test;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use trine_collect::manifests::{RuleText, rule_texts};
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};

use self::backfill::{BACKFILL, BackfillFlags};
use self::backtest::{BACKTEST, BacktestFlags};
use self::check::CheckRulesFlags;
use crate::client::block_on;
use crate::client::connection::Connection;
use crate::error::{Error, io};

const EXAMPLES: &str = "Examples:
  trine check rules rules/*.yml  # every error with its line
  trine rules test tests.yml --run disk
  trine rules backtest new.yml --against old.yml --since 7d
  trine rules load shop.yml --tenant team-a --dry-run
  trine rules get > all.yml
  trine rules delete shop payments";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct RulesFlags {
    #[command(subcommand)]
    pub(crate) command: RulesCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RulesCommand {
    /// Older form of `trine check rules`.
    #[command(hide = true)]
    Check(CheckRulesFlags),
    /// Run unit tests of rules, in the format of `promtool test rules`. Needs no node.
    Test {
        /// Files with tests.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Run only tests whose name matches this pattern. Repeatable.
        #[arg(long, value_name = "PATTERN")]
        run: Vec<String>,
        /// Ignore fields that test and rule files do not have.
        #[arg(long)]
        ignore_unknown_fields: bool,
    },
    /// List the rules that a cluster evaluates, with their states and errors.
    List {
        #[command(flatten)]
        node: Connection,
        /// Print the answer of `/api/v1/rules`.
        #[arg(long)]
        json: bool,
    },
    /// Store the groups of rule files in a cluster. Each replaces the group of its name, and other groups stay.
    Load(load::LoadFlags),
    /// Print stored groups as YAML, which `load` reads again.
    Get(stored::Selection),
    /// Delete a stored group, or all groups of a namespace.
    #[command(mut_args(|arg| if arg.get_id() == "namespace" { arg.required(true) } else { arg }))]
    Delete(stored::Selection),
    /// Evaluate the recording rules of a file over a past time, and store the missing results.
    #[command(after_help = BACKFILL)]
    Backfill(BackfillFlags),
    /// Show when each alert of a rule file would have fired. Stores nothing.
    #[command(after_help = BACKTEST)]
    Backtest(BacktestFlags),
}

/// Language of the expressions in a rule file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RulesLanguage {
    /// LogQL if a file has the line `# language: logql` or is only right in LogQL, otherwise PromQL.
    Auto,
    Promql,
    Logql,
}

pub fn run(flags: &RulesFlags) -> Result<(), Error> {
    match &flags.command {
        RulesCommand::Check(flags) => check::run(flags),
        RulesCommand::Load(flags) => block_on(load::run(flags)),
        RulesCommand::Get(flags) => block_on(stored::get(flags)),
        RulesCommand::Delete(flags) => block_on(stored::delete(flags)),
        RulesCommand::Test { files, run, ignore_unknown_fields } => test::run(files, run, *ignore_unknown_fields),
        RulesCommand::List { node, json } => list::run(node, *json),
        RulesCommand::Backfill(flags) => backfill::run(flags),
        RulesCommand::Backtest(flags) => backtest::run(flags),
    }
}

/// Groups and their language, or all their errors.
type Read = Result<(Language, Vec<Group>), Vec<yaml::Error>>;

/// A rule file inside a file.
#[derive(Default)]
struct Part {
    /// Its place, such as `PrometheusRule/disks.spec`. Empty for a whole document.
    name: String,
    text: String,
}

/// Reads each rule file that a file holds, with its text.
fn read_each(path: &Path, language: RulesLanguage, options: ReadOptions) -> Result<Vec<(Part, Read)>, Error> {
    let bytes = std::fs::read(path).map_err(io(format!("read {}", path.display())))?;
    Ok(match yaml::decode(bytes).and_then(|text| rule_texts(&text)) {
        Ok(texts) => texts
            .iter()
            .map(|found| {
                (Part { name: found.name.clone(), text: found.text.clone() }, read_text(found, language, options))
            })
            .collect(),
        Err(error) => vec![(Part::default(), Err(vec![error]))],
    })
}

/// The groups of each rule file that a file holds, or its errors. Fields of other rulers are ignored.
pub(crate) fn groups_in(path: &Path) -> Vec<Result<(Language, Vec<Group>), Error>> {
    match read_each(path, RulesLanguage::Auto, ReadOptions { ignore_unknown_fields: true, ignore_filters: false }) {
        Ok(parts) => parts.into_iter().map(|(_, read)| read.map_err(|errors| located(path, &errors))).collect(),
        Err(error) => vec![Err(error)],
    }
}

fn read_text(found: &RuleText, language: RulesLanguage, options: ReadOptions) -> Read {
    let read = |language| read_file(&found.text, language, options).map(|groups| (language, groups));
    let read = match language {
        RulesLanguage::Auto if stored::is_marked(&found.text, Language::LogQl) => read(Language::LogQl),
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
    if parts.iter().all(|(part, _)| part.name.is_empty()) {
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
        return Err(Error::Usage("--start is in the future; use a time such as -7d or 2026-11-21".to_owned()));
    }
    if start_ms > end_ms { Err(Error::Usage("--end is before --start".to_owned())) } else { Ok(()) }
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
    let read = read(path, language, ReadOptions { ignore_filters: true, ..ReadOptions::default() })?;
    let (language, groups) = read.map_err(|errors| located(path, &errors))?;
    let text = yaml::write(&BTreeMap::from([("groups", groups)])).map_err(|error| located(path, &[error]))?;
    Ok(File { name, language: if language == Language::PromQl { "promql" } else { "logql" }, text })
}

/// A line for each error, with its place in the file.
fn located(path: &Path, errors: &[yaml::Error]) -> Error {
    let line = |error: &yaml::Error| format!("{}:{}:{}: {}", path.display(), error.line, error.column, error.message);
    Error::Rules(errors.iter().map(line).collect::<Vec<_>>().join("\n"))
}

fn name_of(language: Language) -> &'static str {
    if language == Language::PromQl { "PromQL" } else { "LogQL" }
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
