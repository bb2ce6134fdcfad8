//! `trine query traceql`: the traces that a search finds, or one trace as a waterfall.
use std::time::Duration;

use clap::Args;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use reqwest::{Method, StatusCode};
use serde_json::Value as Json;
use trine_protocol::text::columns::listed;
use trine_query::traceql::ast::Body;
use trine_query::traceql::parser::parse;

use super::output::{Output, QueryFormat};
use super::waterfall::{self, duration};
use super::{csv, default_step_s, nothing, present, show, span_metrics};
use crate::client::connection::Connection;
use crate::client::{Answer, Client};
use crate::error::Error;
use crate::moment::{Moment, now_ms, seconds, utc};
use crate::out;

/// Longer than a node's own time limit for a query, so that the node's reason is shown.
const PATIENCE: Duration = Duration::from_secs(600);
/// Columns of output that goes to no terminal.
const WIDTH: u16 = 120;

const EXAMPLES: &str = r#"Examples:
  trine query traceql '{ status = error }'  # traces with a failed span
  trine query traceql '{ duration > 2s }' --since 15m --waterfall
  trine query traceql '{}' --format csv --numbers > traces.csv
  trine query traceql '{} | rate() by (resource.service.name)'
  trine query traceql 8f3c0a7be1d94c52a6f07d3e5b19c844  # draw this trace

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard error."#;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TraceqlFlags {
    /// TraceQL search or metrics query, or the id of a trace.
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) node: Connection,
    /// Start of the range.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// End of the range [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Step of a metrics query, in seconds or as 1m30s [default: 1/120 of the range, at least 1s].
    #[arg(long, value_parser = seconds)]
    pub(crate) step: Option<f64>,
    /// Give one value for the whole range.
    #[arg(long, conflicts_with_all = ["step", "waterfall"])]
    pub(crate) instant: bool,
    /// Number of traces to list.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: u32,
    /// Draw the first trace of the list below it.
    #[arg(long, conflicts_with_all = ["format", "json"])]
    pub(crate) waterfall: bool,
    /// Number of spans to draw.
    #[arg(long, default_value_t = 200)]
    pub(crate) spans: usize,
    /// In a list of traces, write each duration as a number of milliseconds. It is 0 below 1 ms.
    #[arg(long)]
    pub(crate) numbers: bool,
    #[command(flatten)]
    pub(crate) output: Output,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}

pub(super) async fn run(flags: &TraceqlFlags) -> Result<(), Error> {
    let client = Client::new(&flags.node.address.url, &flags.node.address.sign_in, PATIENCE)?
        .strict(flags.strict)
        .for_tenant(flags.node.tenant());
    let query = flags.query.trim();
    if is_trace_id(query) {
        if flags.output.format() == Some(QueryFormat::Csv) {
            return Err(Error::Usage("one trace has no form in CSV; use --json".into()));
        }
        return draw(&client, flags, query).await;
    }
    let now_ms = now_ms();
    let (start_ms, end_ms) = (flags.start.resolve(now_ms), flags.end.map_or(now_ms, |end| end.resolve(now_ms)));
    if end_ms < start_ms {
        return Err(Error::Usage("--end is before --start".into()));
    }
    // The API takes whole seconds, and the last one must be in the range.
    let range = [("start", start_ms / 1000), ("end", end_ms / 1000 + 1)];
    let get = |path| client.request(Method::GET, path).query(&[("q", query)]).query(&range);
    match parse(query).map(|query| query.body) {
        Ok(Body::Metrics(_)) if flags.instant => {
            // A count needs the exact times, which this route takes in ns.
            let [start, end] = [start_ms, end_ms].map(|ms| format!("{ms}000000"));
            let pairs = [("q", query), ("start", &start), ("end", &end)];
            let request = client.request(Method::GET, "/api/metrics/query").query(&pairs);
            show_series(flags, &client.send(request).await?, end_ms, now_ms).await
        }
        Ok(_) if flags.instant => {
            Err(Error::Usage("--instant needs a metrics query; add `| count_over_time()` to the search".into()))
        }
        Ok(Body::Metrics(_)) => {
            let step_s = flags.step.unwrap_or_else(|| default_step_s(start_ms, end_ms));
            let request = get("/api/metrics/query_range").query(&[("step", step_s)]);
            show_series(flags, &client.send(request).await?, end_ms, now_ms).await
        }
        Ok(_) if flags.output.format() == Some(QueryFormat::Plot) => {
            Err(Error::Usage("--format plot needs a metrics query; add `| rate()` to the search".into()))
        }
        // The node explains a query that has an error.
        _ => {
            let request = get("/api/search").query(&[("limit", flags.limit)]);
            show_traces(&client, flags, &tell(client.send(request).await?)?.json()?).await
        }
    }
}

async fn show_series(flags: &TraceqlFlags, answer: &Answer, end_ms: i64, now_ms: i64) -> Result<(), Error> {
    let mut found: Json = answer.json()?;
    if end_ms <= now_ms {
        present::end_steps(&mut found, now_ms);
    }
    if let Some(message) = found["message"].as_str().or(answer.warning.as_deref()) {
        out::note(format_args!("warning: {message}"))?;
    }
    if found["series"][0].is_null() {
        out::note(nothing::in_range(&flags.node, &flags.query, "spans", |tenant| tenant.spans).await)?;
    }
    show(&found, |json| span_metrics::answer(json, flags.instant.then_some(end_ms)), &flags.output, !flags.instant)
}

async fn show_traces(client: &Client, flags: &TraceqlFlags, found: &Json) -> Result<(), Error> {
    if flags.output.format() == Some(QueryFormat::Json) {
        return out::line(format_args!("{found:#}"));
    }
    let traces = found["traces"].as_array().map_or(&[][..], Vec::as_slice);
    if flags.output.format() == Some(QueryFormat::Csv) {
        return out::print(
            rows(traces, flags.numbers).iter().map(|row| csv::row(row, flags.output.raw)).collect::<String>(),
        );
    }
    let Some(first) = traces.first() else {
        return out::note(nothing::in_range(&flags.node, &flags.query, "traces", |tenant| tenant.spans).await);
    };
    out::print(listed(&rows(traces, flags.numbers)))?;
    if !flags.waterfall {
        return out::note("to draw a trace, give its id in place of the search");
    }
    out::line("")?;
    draw(client, flags, first["traceID"].as_str().unwrap_or_default()).await
}

fn is_trace_id(text: &str) -> bool {
    (1..=32).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Prints the node's warning, and warns if shards are missing from the answer.
pub(crate) fn tell(answer: Answer) -> Result<Answer, Error> {
    answer.warning.iter().try_for_each(|warning| out::note(format_args!("warning: {warning}")))?;
    if let Some(partial) = &answer.partial {
        out::note(format_args!(
            "warning: only {partial} shards answered, so the result is incomplete; see `trine admin status` and `trine admin tier`"
        ))?;
    }
    Ok(answer)
}

async fn draw(client: &Client, flags: &TraceqlFlags, id: &str) -> Result<(), Error> {
    let is_json = flags.output.format() == Some(QueryFormat::Json);
    let request = client.request(Method::GET, &format!("/api/traces/{id}"));
    let request = request.header("accept", if is_json { "application/json" } else { "application/protobuf" });
    let answer = match client.send(request).await {
        Err(failure) if failure.has_status(StatusCode::NOT_FOUND) => {
            return Err(Error::Query(format!(
                "no trace has the id {id}; it may have expired or been deleted, or check --tenant"
            )));
        }
        answer => tell(answer?)?,
    };
    if is_json {
        return out::line(format_args!("{:#}", answer.json::<Json>()?));
    }
    let width = console::Term::stdout().size_checked().map_or(WIDTH, |(_, columns)| columns);
    out::styled(waterfall::draw(id, &answer.protobuf::<TracesData>()?, width.into(), flags.spans))
}

fn rows(traces: &[Json], has_numbers: bool) -> Vec<Vec<String>> {
    let row = |trace: &Json| {
        let text = |key: &str| trace[key].as_str().unwrap_or_default().to_owned();
        let start_ms = text("startTimeUnixNano").parse::<i64>().unwrap_or(0) / 1_000_000;
        let total = |key: &str| -> u64 {
            let services = trace["serviceStats"].as_object().into_iter().flatten();
            services.filter_map(|(_, counts)| counts[key].as_u64()).sum()
        };
        // The API leaves out a duration below 1 ms.
        let length = match trace["durationMs"].as_u64() {
            ms if has_numbers => ms.unwrap_or(0).to_string(),
            Some(ms) => duration(ms.saturating_mul(1_000_000)),
            None => "<1 ms".to_owned(),
        };
        vec![
            format!("{:0>32}", text("traceID")),
            utc(start_ms, "%FT%T%.3fZ"),
            length,
            total("spanCount").to_string(),
            total("errorCount").to_string(),
            text("rootServiceName"),
            text("rootTraceName"),
        ]
    };
    let length = if has_numbers { "DURATION MS" } else { "DURATION" };
    let head = ["TRACE ID", "START", length, "SPANS", "ERRORS", "SERVICE", "NAME"].map(str::to_owned).to_vec();
    std::iter::once(head).chain(traces.iter().map(row)).collect()
}
