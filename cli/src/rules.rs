//! `trine rules`: rule files before and after a cluster evaluates them.
mod backfill;
mod backtest;
mod check;
mod list;
pub(crate) mod node;
mod test;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use trine_collect::manifests::{RuleText, rule_texts};
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};

use self::backfill::{BACKFILL, BackfillFlags};
use self::backtest::{BACKTEST, BacktestFlags};
use self::node::RulesNode;
use crate::error::{Error, io};

const EXAMPLES: &str = "Examples:
  trine rules check rules/*.yml                  every error with its line
  trine rules test tests.yml                     run the tests of `promtool test rules`
  trine rules test tests.yml --run disk          only tests whose name matches a pattern
  trine rules list                               states and errors of the rules that a cluster evaluates
  trine rules backtest rules.yml --start -30d    when each alert would have fired
  trine rules backtest new.yml --against old.yml --start -7d
  trine rules backfill rules.yml --start -30d    fill the gaps of recording rules";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct RulesFlags {
    #[command(subcommand)]
    pub(crate) command: RulesCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RulesCommand {
    /// Check files of recording and alerting rules. Needs no node.
    Check {
        /// Rule files of Prometheus, Mimir or Loki, PrometheusRules, ConfigMaps, or values of Helm charts.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Language of the expressions.
        #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
        language: RulesLanguage,
        /// Ignore fields that rule files do not have.
        #[arg(long)]
        ignore_unknown_fields: bool,
    },
    /// Run unit tests of rules, in the format of `promtool test rules`. Needs no node.
    Test {
        /// Files with tests.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Run only tests whose name matches this pattern. May be repeated.
        #[arg(long, value_name = "PATTERN")]
        run: Vec<String>,
        /// Ignore fields that test and rule files do not have.
        #[arg(long)]
        ignore_unknown_fields: bool,
    },
    /// List the rules that a cluster evaluates, with their states and errors.
    List {
        #[command(flatten)]
        node: RulesNode,
        /// Print the answer of `/api/v1/rules`.
        #[arg(long)]
        json: bool,
    },
    /// Evaluate the recording rules of a file over a past time, and store the results that are missing.
    #[command(after_help = BACKFILL)]
    Backfill(BackfillFlags),
    /// Show when each alert of a rule file would have fired. Stores nothing.
    #[command(after_help = BACKTEST)]
    Backtest(BacktestFlags),
}

/// Language of the expressions in a rule file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RulesLanguage {
    /// LogQL if a file is only right in LogQL, otherwise PromQL.
    Auto,
    Promql,
    Logql,
}

pub fn run(flags: &RulesFlags) -> Result<(), Error> {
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
