//! Flags of the commands that read logs: `query logql` and `tail`.
use clap::Args;

use super::{QueryFormat, SignIn};
use crate::moment::{Moment, seconds};

/// The node and tenant to read from.
#[derive(Debug, Args)]
pub(crate) struct LogsNode {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to read from [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
}

const LOGQL_EXAMPLES: &str = r#"Examples:
  trine query logql '{app="shop"} |= "timeout"'                    the newest 100 lines of the last hour
  trine query logql '{app="shop"}' --start -1d --format plot       their number over time, by level
  trine query logql 'sum by (pod) (rate({app="shop"}[5m]))'

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard error."#;

#[derive(Debug, Args)]
#[command(after_help = LOGQL_EXAMPLES)]
pub(crate) struct LogqlFlags {
    /// Log query or metric query.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: LogsNode,
    /// Start of the range.
    #[arg(long, allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// End of the range [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Step of a metric query or a plot, in seconds or as 1m30s [default: 1/120 of the range, but at least 1s].
    #[arg(long, value_parser = seconds)]
    pub(crate) step: Option<f64>,
    /// Number of lines to show.
    #[arg(long, default_value_t = 100)]
    pub(crate) limit: usize,
    /// Show the oldest lines of the range instead of the newest.
    #[arg(long)]
    pub(crate) oldest: bool,
    /// Output format [default: a plot for a metric query at a terminal, otherwise a table].
    #[arg(long, value_enum)]
    pub(crate) format: Option<QueryFormat>,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}

const TAIL_EXAMPLES: &str = r#"Examples:
  trine tail '{app="shop"}'
  trine tail '{namespace="prod"} | json | status >= 500' --delay-s 2    in order over all pods
  trine tail '{service_name="trine"}' --tenant trine                    the nodes' own logs

The node ends a tail after one hour."#;

#[derive(Debug, Args)]
#[command(after_help = TAIL_EXAMPLES)]
pub(crate) struct TailFlags {
    /// Log query.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: LogsNode,
    /// Time of the oldest line to show.
    #[arg(long, allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// Number of stored lines to show first.
    #[arg(long, default_value_t = 10)]
    pub(crate) limit: usize,
    /// Seconds for which lines wait, so that late ones come in order.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=5))]
    pub(crate) delay_s: u8,
    /// Print the frames of Loki's API, one in each line.
    #[arg(long)]
    pub(crate) json: bool,
}
