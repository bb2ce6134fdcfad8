//! Flags of the commands that move data: `export` and `import`.
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::SignIn;
use crate::moment::Moment;

const EXPORT_EXAMPLES: &str = "Examples:
  trine export --signal all --tenant team-a --start -30d --output ./team-a
  trine export --signal all --start -30d --to http://other-trine:9090
  trine export --start -1d --to http://mimir:8080/api/v1/push --to-header 'X-Scope-OrgID: team-a'
  trine export --start -1d --output day.om
  trine export --match '{job=\"api\"}' --match up --start 2026-11-01 --end 2026-11-08 | gzip > week.om.gz
  promtool tsdb create-blocks-from openmetrics day.om ./prometheus-data
  trine export --signal logs --match '{app=\"shop\"} |= \"timeout\"' --start -1d --output shop.jsonl
  trine export --signal logs --start -1h --to http://127.0.0.1:3100
  trine export --signal traces --start -1h --output ./traces
  trine export --signal traces --match '{ status = error }' --start -1d --to http://127.0.0.1:4318

An interrupted export to files or to a receiver continues when you repeat the command.

In files, native histograms are written as classic ones: NAME_bucket, NAME_count and NAME_sum. Histograms with custom
bounds lose nothing. Exponential histograms lose their schema, and each sample has the bounds of its own buckets. Exemplars are
written where OpenMetrics 1.0 allows them: one per sample, on counters and on the buckets of native histograms.

OpenMetrics 1.0 cannot express some data, such as stale markers, names with non-ASCII characters, and exemplars of classic
histograms. The export leaves such data out and reports the counts on standard error. A receiver gets all of it.";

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
    /// File to write, or `-` for standard output. An existing file is replaced. For traces and for all signals: a new or empty directory.
    #[arg(long, default_value = "-")]
    pub(crate) output: PathBuf,
    /// Send the data to this receiver of remote write 2.0, Loki's push or OTLP over HTTP. A URL without a path gets the usual one.
    #[arg(long, value_name = "URL", conflicts_with = "output")]
    pub(crate) to: Option<reqwest::Url>,
    /// Header for the receiver, such as `X-Scope-OrgID: team-a`. May be repeated.
    #[arg(long, value_name = "HEADER", requires = "to")]
    pub(crate) to_header: Vec<String>,
    #[command(flatten)]
    pub(crate) resume: Resume,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportSignal {
    Metrics,
    Logs,
    Traces,
    All,
}

const IMPORT_EXAMPLES: &str = "Examples:
  trine import ./team-a --tenant team-a                 the files of `trine export --signal all`
  trine import prometheus/snapshots/NAME --dry-run      show the contents of Prometheus' blocks
  trine import prometheus/snapshots/NAME --start -30d   leave older samples out
  trine import week.om.gz shop.jsonl --rate 20000

The command reads OpenMetrics text, log lines in JSON, traces in OTLP's protobuf, and Prometheus' blocks. Files may be
compressed with gzip or zstd. An interrupted import continues when you repeat the command. A repeated import adds nothing.

Exit status: 0 if everything was imported, 1 if the import was refused or some data is missing, 2 if the command line is wrong.";

#[derive(Debug, Args)]
#[command(after_help = IMPORT_EXAMPLES)]
pub(crate) struct ImportFlags {
    /// Files and directories to read.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
    /// Leave out data before this time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) start: Option<Moment>,
    /// Leave out data after this time.
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Read and check all files, show their contents, and send nothing. Needs no cluster.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Most samples, lines or spans to send in a second [default: the rate that the cluster takes beside its other work].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    #[command(flatten)]
    pub(crate) resume: Resume,
}

/// Flags for work that continues after an interruption.
#[derive(Debug, Args)]
pub(crate) struct Resume {
    /// Start from the beginning, even if the same command was interrupted before.
    #[arg(long)]
    pub(crate) restart: bool,
    /// File that keeps the position of unfinished work [default: beside the output, or else in ~/.local/state/trine].
    #[arg(long, value_name = "FILE")]
    pub(crate) progress_file: Option<PathBuf>,
}
