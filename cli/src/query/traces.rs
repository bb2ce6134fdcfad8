//! `trine query traceql`: the traces that a search finds, or one trace as a waterfall.
use std::time::Duration;

use clap::Args;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use reqwest::{Method, StatusCode};
use serde_json::Value as Json;
use trine_protocol::text::columns::listed;

use super::nothing;
use super::waterfall::{self, duration};
use crate::client::{Answer, Client};
use crate::error::Error;
use crate::inspect::InspectFormat;
use crate::moment::{Moment, now_ms, utc};
use crate::out;
use crate::query::QueryNode;

/// Longer than a node's own time limit for a query, so that the node's reason is shown.
const PATIENCE: Duration = Duration::from_secs(600);
/// Columns of output that goes to no terminal.
const WIDTH: u16 = 120;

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
    pub(crate) node: QueryNode,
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

pub(super) async fn run(flags: &TraceqlFlags) -> Result<(), Error> {
    let client = Client::new(&flags.node.url, &flags.node.sign_in, PATIENCE)?
        .strict(flags.strict)
        .for_tenant(flags.node.tenant.as_deref());
    let query = flags.query.trim();
    if is_trace_id(query) {
        return draw(&client, flags, query).await;
    }
    let now_ms = now_ms();
    let (start_ms, end_ms) = (flags.start.resolve(now_ms), flags.end.map_or(now_ms, |end| end.resolve(now_ms)));
    if end_ms < start_ms {
        return Err(Error::Query("--end is before --start".into()));
    }
    // The API takes whole seconds, and the last one must be in the range.
    let range = [("start", start_ms / 1000), ("end", end_ms / 1000 + 1), ("limit", flags.limit.into())];
    let search = client.request(Method::GET, "/api/search").query(&[("q", query)]).query(&range);
    let found: Json = tell(client.send(search).await?)?.json()?;
    if flags.format == InspectFormat::Json {
        return out::line(format_args!("{found:#}"));
    }
    let traces = found["traces"].as_array().map_or(&[][..], Vec::as_slice);
    let Some(first) = traces.first() else {
        return out::note(nothing::in_range(&flags.node, "traces", |tenant| tenant.spans).await);
    };
    out::print(table(traces))?;
    if !flags.waterfall {
        return out::note("to draw a trace, give its id in place of the search");
    }
    out::line("")?;
    draw(&client, flags, first["traceID"].as_str().unwrap_or_default()).await
}

fn is_trace_id(text: &str) -> bool {
    (1..=32).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn tell(answer: Answer) -> Result<Answer, Error> {
    if let Some(partial) = &answer.partial {
        out::note(format_args!(
            "warning: only {partial} shards answered, so the result is incomplete; see `trine admin status` and `trine admin tier`"
        ))?;
    }
    Ok(answer)
}

async fn draw(client: &Client, flags: &TraceqlFlags, id: &str) -> Result<(), Error> {
    let is_json = flags.format == InspectFormat::Json;
    let request = client.request(Method::GET, &format!("/api/traces/{id}"));
    let request = request.header("accept", if is_json { "application/json" } else { "application/protobuf" });
    let answer = match client.send(request).await {
        Err(failure) if failure.has_status(StatusCode::NOT_FOUND) => {
            return Err(Error::Query(format!("no trace has the id {id}; check --tenant")));
        }
        answer => tell(answer?)?,
    };
    if is_json {
        return out::line(format_args!("{:#}", answer.json::<Json>()?));
    }
    let width = console::Term::stdout().size_checked().map_or(WIDTH, |(_, columns)| columns);
    out::print(waterfall::draw(id, &answer.protobuf::<TracesData>()?, width.into(), flags.spans))
}

fn table(traces: &[Json]) -> String {
    let row = |trace: &Json| {
        let text = |key: &str| trace[key].as_str().unwrap_or_default().to_owned();
        let start_ms = text("startTimeUnixNano").parse::<i64>().unwrap_or(0) / 1_000_000;
        let total = |key: &str| -> u64 {
            let services = trace["serviceStats"].as_object().into_iter().flatten();
            services.filter_map(|(_, counts)| counts[key].as_u64()).sum()
        };
        // The API leaves out a duration below 1 ms.
        let length = trace["durationMs"].as_u64().map(|ms| duration(ms.saturating_mul(1_000_000)));
        vec![
            format!("{:0>32}", text("traceID")),
            utc(start_ms, "%FT%T%.3fZ"),
            length.unwrap_or_else(|| "<1 ms".to_owned()),
            total("spanCount").to_string(),
            total("errorCount").to_string(),
            text("rootServiceName"),
            text("rootTraceName"),
        ]
    };
    let head = ["TRACE ID", "START", "DURATION", "SPANS", "ERRORS", "SERVICE", "NAME"].map(str::to_owned).to_vec();
    listed(&std::iter::once(head).chain(traces.iter().map(row)).collect::<Vec<_>>())
}
