//! Flags of the commands that look at data: `query`, `inspect`, `export`.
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

const EXPORT_EXAMPLES: &str = "Examples:
  trine export --start -1d --output day.om
  trine export --match '{job=\"api\"}' --match up --start 2026-11-01 --end 2026-11-08 | gzip > week.om.gz
  promtool tsdb create-blocks-from openmetrics day.om ./prometheus-data
  trine export --signal logs --match '{app=\"shop\"} |= \"timeout\"' --start -1d --output shop.jsonl
  trine export --signal logs --start -1h --to http://127.0.0.1:3100
  trine export --signal traces --start -1h --output ./traces
  trine export --signal traces --match '{ status = error }' --start -1d --to http://127.0.0.1:4318

Native histograms are written as classic ones: NAME_bucket, NAME_count and NAME_sum. Histograms with custom bounds lose
nothing. Exponential histograms lose their schema, and each sample has the bounds of its own buckets. Exemplars are written
where OpenMetrics 1.0 allows them: one per sample, on counters and on the buckets of native histograms.

OpenMetrics 1.0 cannot express some data, such as stale markers, names with non-ASCII characters, and exemplars of classic
histograms. The export leaves such data out and reports the counts on standard error.";

#[derive(Debug, Args)]
#[command(after_help = EXPORT_EXAMPLES)]
pub(crate) struct ExportFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to read from [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
    /// Data to export.
    #[arg(long, value_enum, default_value = "metrics")]
    pub(crate) signal: ExportSignal,
    /// PromQL selector for the series to export, which may be repeated, or one LogQL query or TraceQL search [default: everything].
    #[arg(long = "match", value_name = "SELECTOR")]
    pub(crate) selectors: Vec<String>,
    /// Time of the first sample, line or trace: an age such as `-1d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Time of the last sample, line or trace [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// File to write, or `-` for standard output. An existing file is replaced. For traces: a new or empty directory.
    #[arg(long, default_value = "-")]
    pub(crate) output: PathBuf,
    /// Send logs to this Loki, or traces to this receiver of OTLP over HTTP. A URL without a path gets the usual one.
    #[arg(long, value_name = "URL", conflicts_with = "output")]
    pub(crate) to: Option<reqwest::Url>,
    /// Header for the receiver, such as `X-Scope-OrgID: team-a`. May be repeated.
    #[arg(long, value_name = "HEADER", requires = "to")]
    pub(crate) to_header: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportSignal {
    Metrics,
    Logs,
    Traces,
}
