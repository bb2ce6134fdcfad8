//! Flags of `trine query traceql`.
use clap::Args;

use super::InspectFormat;
use super::logs::LogsNode;
use crate::moment::Moment;

const EXAMPLES: &str = r#"Examples:
  trine query traceql '{ status = error }'                            traces of the last hour with a failed span
  trine query traceql '{ duration > 2s }' --start -15m --waterfall    also draw the first of them
  trine query traceql 8f3c0a7be1d94c52a6f07d3e5b19c844                draw the trace with this id

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard error."#;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TraceqlFlags {
    /// TraceQL search, or the id of a trace.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: LogsNode,
    /// Start of the search.
    #[arg(long, allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// End of the search [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Number of traces to list.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: u32,
    /// Draw the first trace of the list below it.
    #[arg(long, conflicts_with = "format")]
    pub(crate) waterfall: bool,
    /// Number of spans to draw.
    #[arg(long, default_value_t = 200)]
    pub(crate) spans: usize,
    /// Output format.
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: InspectFormat,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}
