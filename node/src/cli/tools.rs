//! Flags of the commands that look at data: `query` and `inspect`.
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{LogqlFlags, SignIn, TraceqlFlags};
use crate::moment::{Moment, seconds};

#[derive(Debug, Args)]
pub(crate) struct QueryFlags {
    #[command(subcommand)]
    pub(crate) language: QueryLanguage,
}

#[derive(Debug, Subcommand)]
pub(crate) enum QueryLanguage {
    /// Evaluate a PromQL expression, at one time or over a range.
    Promql(PromqlFlags),
    /// Show log lines, or evaluate a metric query over logs.
    Logql(LogqlFlags),
    /// List the traces that a search finds, or draw one as a waterfall.
    Traceql(TraceqlFlags),
}

const PROMQL_EXAMPLES: &str = "Examples:
  trine query promql 'sum by (job) (rate(http_requests_total[5m]))'
  trine query promql up --time 2026-11-21T10:00:00Z --format json
  trine query promql 'rate(http_requests_total[5m])' --start -1h            plot the last hour
  trine query promql node_load1 --start -2d --end -1d --step 5m --format csv > load.csv

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard error.
Exit status: 0 if the query was answered, 1 if it failed, 2 if the command line is wrong.";

#[derive(Debug, Args)]
#[command(after_help = PROMQL_EXAMPLES)]
pub(crate) struct PromqlFlags {
    /// PromQL expression.
    #[arg(allow_hyphen_values = true)]
    pub(crate) expression: String,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to read from [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
    /// Evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true, conflicts_with_all = ["start", "end", "step"])]
    pub(crate) time: Option<Moment>,
    /// Start of a range query.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) start: Option<Moment>,
    /// End of a range query [default: now].
    #[arg(long, allow_hyphen_values = true, requires = "start")]
    pub(crate) end: Option<Moment>,
    /// Step of a range query, in seconds or as 1m30s [default: 1/120 of the range, but at least 1s].
    #[arg(long, requires = "start", value_parser = seconds)]
    pub(crate) step: Option<f64>,
    /// Output format [default: a plot for a range query at a terminal, otherwise a table].
    #[arg(long, value_enum)]
    pub(crate) format: Option<QueryFormat>,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum QueryFormat {
    Table,
    Plot,
    Json,
    Csv,
}

#[derive(Debug, Args)]
pub(crate) struct InspectFlags {
    #[command(subcommand)]
    pub(crate) what: InspectWhat,
}

const BLOCK_EXAMPLES: &str = "Examples:
  trine inspect block data/shards/00010-12/blocks/0000000001-metrics.trnb
  trine inspect block --verify --top 20 FILE
  trine inspect block --format json FILE | jq '.tenants[].sections'

If the block is damaged, the command names the damaged section and its offset, and exits with status 1.";

#[derive(Debug, Subcommand)]
pub(crate) enum InspectWhat {
    /// Show the contents of a block file of metrics, logs or traces. Works without a running node.
    #[command(after_help = BLOCK_EXAMPLES)]
    Block {
        /// Block file.
        file: PathBuf,
        /// Decode all data and compare it with the digest in the footer.
        #[arg(long)]
        verify: bool,
        /// Number of metrics, streams, traces, labels and columns to list.
        #[arg(long, default_value_t = 10)]
        top: usize,
        /// Output format.
        #[arg(long, value_enum, default_value = "table")]
        format: InspectFormat,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum InspectFormat {
    Table,
    Json,
}
