//! Flags of `trine rules`.
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::SignIn;
use crate::moment::Moment;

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
pub(crate) struct RulesFlags {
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

const BACKTEST: &str = "The nodes evaluate all rules of the file over the stored data, recording rules included. Stored results of recording
rules of the same name do not count. A group that the cluster evaluates keeps its evaluation times.

FIRED counts alerts. FIRING and LONGEST are times in which at least one alert of the rule fired. In the time line, # stands for firing alerts and - for pending ones. With --against, the time line has + where only the new
file fires and = where only the old one does.";

const BACKFILL: &str = "Examples:
  trine rules backfill rules.yml --start -30d --dry-run    show how many gaps there are
  trine rules backfill rules.yml --start -30d
  trine rules backfill rules.yml --start 2026-11-01 --end 2026-11-08 --replace

The cluster does the work, so the command can be interrupted. `trine admin operations` shows the progress.
`trine admin rebalance --pause ID`, `--resume ID` and `--cancel ID` control it.

Stored results stay as they are, because the first value of a sample counts. --replace deletes them first.";

#[derive(Debug, Args)]
pub(crate) struct BackfillFlags {
    /// Rule file of Prometheus, Mimir or Loki. Its alerts are left out.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// First evaluation time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Last evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Delete all stored series with the names and labels of these rules first, whichever rule made them.
    #[arg(long)]
    pub(crate) replace: bool,
    /// Only show what would be done.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    pub(crate) language: RulesLanguage,
    #[command(flatten)]
    pub(crate) node: RulesNode,
}

#[derive(Debug, Args)]
pub(crate) struct BacktestFlags {
    /// Rule file of Prometheus, Mimir or Loki.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// First evaluation time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Last evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Earlier version of the file. The table shows the differences.
    #[arg(long, value_name = "FILE")]
    pub(crate) against: Option<PathBuf>,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    pub(crate) language: RulesLanguage,
    /// Output format.
    #[arg(long, value_enum, default_value_t = BacktestFormat::Table)]
    pub(crate) format: BacktestFormat,
    #[command(flatten)]
    pub(crate) node: RulesNode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BacktestFormat {
    /// A line for each alerting rule, with a time line.
    Table,
    /// A line for each time at which an alert fired.
    List,
    Json,
}

/// Node that is asked, and the tenant of the rules.
#[derive(Debug, Args)]
pub(crate) struct RulesNode {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
}

/// Language of the expressions in a rule file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RulesLanguage {
    /// LogQL if a file is only right in LogQL, otherwise PromQL.
    Auto,
    Promql,
    Logql,
}
