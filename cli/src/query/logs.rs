//! `trine query logql`: log lines, or the series of a metric query.
use clap::Args;
use trine_protocol::text::plural::counted;
use trine_query::logql::ast::Expr;
use trine_query::{dotted, logql};

use super::lines::{self, Line};
use super::output::{Output, QueryFormat};
use super::{Reply, default_step_s, nothing, present};
use crate::client::connection::Connection;
use crate::error::Error;
use crate::moment::{Moment, now_ms, seconds};
use crate::out;

const LOGQL_EXAMPLES: &str = r#"Examples:
  # the newest 100 lines of the last hour
  trine query logql '{app="shop"} |= "timeout"'
  trine query logql '{app="shop"}' --since 1d --format plot  # volume by level
  trine query logql 'sum by (pod) (rate({app="shop"}[5m]))'
  trine query logql 'sum(count_over_time({app="shop"}[1h]))' --time now

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard error."#;

#[derive(Debug, Args)]
#[command(after_help = LOGQL_EXAMPLES)]
pub(crate) struct LogqlFlags {
    /// Log query or metric query.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: Connection,
    /// Evaluate a metric query at this one time, such as `now`, instead of over a range.
    #[arg(long, allow_hyphen_values = true, conflicts_with_all = ["start", "end", "step"])]
    pub(crate) time: Option<Moment>,
    /// Start of the range.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// End of the range [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Step of a metric query or a plot, in seconds or as 1m30s [default: 1/120 of the range, at least 1s].
    #[arg(long, value_parser = seconds)]
    pub(crate) step: Option<f64>,
    /// Number of lines to show.
    #[arg(long, default_value_t = 100)]
    pub(crate) limit: usize,
    /// Show the oldest lines of the range instead of the newest.
    #[arg(long)]
    pub(crate) oldest: bool,
    #[command(flatten)]
    pub(crate) output: Output,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}

pub(super) async fn run(flags: &LogqlFlags) -> Result<(), Error> {
    let parsed = logql::parse(&flags.query).map_err(|error| dotted::of_query(error, &flags.query));
    let is_log = matches!(parsed.map_err(|error| Error::Query(error.to_string()))?, Expr::Log(_));
    let now_ms = now_ms();
    if let Some(time) = flags.time {
        if is_log {
            let advice =
                "--time needs a metric query, such as count_over_time({app=\"shop\"}[1h]); use --end for log lines";
            return Err(Error::Usage(advice.into()));
        }
        return show_instant(flags, time.resolve(now_ms)).await;
    }
    // The end is not a part of the range, and `now` must include this millisecond.
    let (start_ms, end_ms) = (flags.start.resolve(now_ms), flags.end.map_or(now_ms + 1, |end| end.resolve(now_ms)));
    if end_ms < start_ms {
        return Err(Error::Usage("--end is before --start".into()));
    }
    let step_s = flags.step.unwrap_or_else(|| default_step_s(start_ms, end_ms));
    let format = flags.output.format();
    let is_volume = is_log && format == Some(QueryFormat::Plot);
    let query = match is_volume {
        true => format!("sum by (detected_level) (count_over_time({}\n[{}ms]))", flags.query, (step_s * 1000.0).ceil()),
        false => flags.query.clone(),
    };
    let form = [
        ("query", query.clone()),
        ("start", format!("{start_ms}000000")),
        ("end", format!("{end_ms}000000")),
        ("step", step_s.to_string()),
        ("limit", flags.limit.to_string()),
        ("direction", if flags.oldest { "forward" } else { "backward" }.to_owned()),
    ];
    let mut reply = flags.node.ask("/loki/api/v1/query_range", &form, flags.strict).await?;
    if (!is_log || is_volume) && end_ms <= now_ms + 1 && present::has_future(&reply.json["data"], now_ms) {
        let end_ms = end_ms.min(now_ms);
        let last = instant(flags, query, end_ms).await?;
        present::end_with(&mut reply.json["data"], &last.json["data"], end_ms);
        reply.partial = reply.partial.or(last.partial);
    }
    reply.tell()?;
    if reply.is_empty() {
        out::note(nothing::in_range(&flags.node, &flags.query, "lines", |tenant| tenant.lines).await)?;
    }
    if !is_log || matches!(format, Some(QueryFormat::Json | QueryFormat::Plot)) {
        return reply.show(&flags.output, true);
    }
    let mut found = Line::all_of(&reply.json["data"]["result"]);
    found.sort_by_key(|line| line.time_ns);
    match format {
        Some(QueryFormat::Csv) => out::print(lines::csv(&found, flags.output.raw))?,
        _ => out::styled(lines::table(&found))?,
    }
    if found.len() == flags.limit {
        out::note(format_args!("there may be more than {}; raise --limit", counted(flags.limit, "line[s]")))?;
    }
    Ok(())
}

async fn instant(flags: &LogqlFlags, query: String, time_ms: i64) -> Result<Reply, Error> {
    let form = [("query", query), ("time", format!("{time_ms}000000"))];
    flags.node.ask("/loki/api/v1/query", &form, flags.strict).await
}

async fn show_instant(flags: &LogqlFlags, time_ms: i64) -> Result<(), Error> {
    let reply = instant(flags, flags.query.clone(), time_ms).await?;
    reply.tell()?;
    if reply.is_empty() {
        out::note("no series for this query; check --tenant, --time, and the range in brackets")?;
    }
    reply.show(&flags.output, false)
}
