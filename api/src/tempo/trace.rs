//! Trace by id, in both versions.
use std::num::NonZeroU32;

use http::StatusCode;
use prost::Message as _;
use trine_query::scatter::QueryContext;
use trine_query::stop::{Stop, off_thread};
use trine_query::traceql::{self, TraceAnswer};
use trine_store::model::{Attr, Scope, Value};

use super::accept::{Accept, accept_of};
use super::json::Message;
use super::params;
use super::search::render_weighed;
use super::spans::{SpanWriter, enclose};
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::reply;

/// Status of an answer that misses something.
const PARTIAL: i32 = 1;
/// Places in which Tempo can look for a trace. Trine looks everywhere.
const MODES: [&str; 4] = ["all", "ingesters", "blocks", "external"];
/// Message of an answer from which a filter has dropped spans.
const FILTERED: &str = "Trace filtered, only a subset of spans matching the filter is returned";
/// The attribute that marks the root of a part in version 1, whose message has no status.
const PART_ATTRIBUTE: &str = "trine.partial";
/// Memory of a span's place in the tree that a filter builds.
const FILTER_BYTES: u64 = 256;

/// tempopb.TraceByIDResponse without its field 1, the trace.
#[derive(Clone, PartialEq, prost::Message)]
struct TraceByIdResponse {
    #[prost(message, optional, tag = "2")]
    metrics: Option<TraceByIdMetrics>,
    #[prost(int32, tag = "3")]
    status: i32,
    #[prost(string, tag = "4")]
    message: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TraceByIdMetrics {
    #[prost(uint64, tag = "1")]
    inspected_bytes: u64,
}

async fn find(call: &Call, ctx: &QueryContext, filter: &str) -> Result<TraceAnswer, ApiError> {
    let id = params::trace_id(call.path("id"))?;
    let second = |name: &str| -> Result<Option<u32>, ApiError> {
        let wrong = |text: &str| {
            ApiError::BadRequest(format!("invalid {name}: strconv.ParseInt: parsing {text:?}: invalid syntax"))
        };
        call.params.get(name).map(|t| t.parse().map_err(|_| wrong(t))).transpose()
    };
    if let Some(mode) = call.params.get("mode")
        && !MODES.contains(&mode)
    {
        return Err(ApiError::BadRequest(format!("invalid value for mode {mode}")));
    }
    // A hint of which blocks to read; only its form is checked.
    if let (Some(start), Some(end)) = (second("start")?, second("end")?)
        && end <= start
    {
        let text = format!("http parameter start must be before end. received start={start} end={end}");
        return Err(ApiError::BadRequest(text));
    }
    if let Some(text) = call.params.get("trine_slice") {
        let wrong =
            |_| ApiError::BadRequest(format!("invalid trine_slice {text:?}: give a number from 1 to {}", u32::MAX));
        let slice = text.parse::<NonZeroU32>().map_err(wrong)?;
        return Ok(traceql::trace_slice(&call.scatter_with_kept(), ctx, id, slice).await?);
    }
    let answer = traceql::trace_with_filter(&call.scatter_with_kept(), ctx, id, filter).await?;
    if ctx.strict && answer.part.is_some() {
        return Err(ApiError::Limit(format!(
            "trace {} has {} spans, which exceed the memory of a query; get it with `trine export`, or ask for a part without X-Trine-Strict, a strict token or the limit query.strict",
            hex::encode(id),
            answer.spans_total
        )));
    }
    Ok(answer)
}

/// `/api/traces/{id}`: 404 with an empty body when there is none.
pub(super) async fn v1(call: Call) -> Outcome {
    let ctx = call.context(None);
    let mut answer = find(&call, &ctx, "").await?;
    let missing = answer.completeness.warnings();
    if answer.spans.is_empty() {
        // Without all shards nobody can say that there is no such trace.
        return match missing.first() {
            Some(reason) => Err(ApiError::Unavailable { reason: reason.clone(), retry_after_s: 1 }),
            None => Ok(reply::complete(reply::empty(StatusCode::NOT_FOUND), &answer.completeness)),
        };
    }
    if let Some(warning) = answer.part.take() {
        let root = answer.spans.iter().position(|span| span.parent_span_id().is_empty()).unwrap_or(0);
        let mark = Attr { scope: Scope::Record, key: PART_ATTRIBUTE.to_owned(), value: Value::Str(warning) };
        answer.spans[root].attrs.push(mark);
    }
    let completeness = std::mem::take(&mut answer.completeness);
    let (accept, mut writer) = (accept_of(&call.headers), SpanWriter::new(&ctx, answer.held.take()));
    let reply = render_weighed(&ctx, accept, writer.unwritten_bytes(), move || match accept {
        Accept::Protobuf => writer.protobuf(answer.spans),
        Accept::Json => {
            let mut out = String::new();
            let mut m = Message::open(&mut out);
            writer.json(&mut m, "batches", answer.spans)?;
            m.close();
            Ok(out.into_bytes())
        }
    });
    Ok(reply::complete(reply.await?, &completeness))
}

/// `/api/v2/traces/{id}`: the trace is there but empty when there is none.
pub(super) async fn v2(call: Call) -> Outcome {
    let filter = params::trace_filter(&call.params)?;
    if let Some(query) = call.params.get("q").filter(|_| call.api.has_filters()) {
        traceql::refuse_filters(query, "the lookup of one trace")?;
    }
    let ctx = call.context(None);
    let mut answer = find(&call, &ctx, call.params.get("q").unwrap_or_default()).await?;
    let mut reasons = answer.completeness.warnings();
    if let Some(filter) = filter {
        let spans = std::mem::take(&mut answer.spans);
        let _tree = ctx.memory.charge(spans.len() as u64 * FILTER_BYTES).map_err(trine_query::Error::from)?;
        let filter = filter.with_stop(Stop::at(ctx.deadline));
        let filtered = off_thread(&ctx, move || filter.apply(spans)).await?;
        answer.spans = filtered.spans;
        reasons.extend(filtered.is_partial.then(|| FILTERED.to_owned()));
    }
    let completeness = std::mem::take(&mut answer.completeness);
    let (accept, writer) = (accept_of(&call.headers), SpanWriter::new(&ctx, answer.held.take()));
    let reply = render_weighed(&ctx, accept, writer.unwritten_bytes(), move || match accept {
        Accept::Protobuf => protobuf_v2(writer, answer, reasons.join("; ")),
        Accept::Json => json_v2(writer, answer, &reasons.join("; ")),
    });
    Ok(reply::complete(reply.await?, &completeness))
}

fn protobuf_v2(mut writer: SpanWriter, answer: TraceAnswer, message: String) -> trine_query::Result<Vec<u8>> {
    let mut out = writer.protobuf(answer.spans)?;
    enclose(&mut out, 0, 1);
    let rest = TraceByIdResponse {
        metrics: Some(TraceByIdMetrics { inspected_bytes: answer.metrics.inspected_bytes }),
        status: if message.is_empty() { 0 } else { PARTIAL },
        message,
    };
    out.extend(rest.encode_to_vec());
    Ok(out)
}

fn json_v2(mut writer: SpanWriter, answer: TraceAnswer, message: &str) -> trine_query::Result<Vec<u8>> {
    let mut out = String::new();
    let mut m = Message::open(&mut out);
    let mut trace = Message::open(m.field("trace"));
    writer.json(&mut trace, "resourceSpans", answer.spans)?;
    trace.close();
    let mut metrics = Message::open(m.field("metrics"));
    metrics.long("inspectedBytes", answer.metrics.inspected_bytes);
    metrics.close();
    if !message.is_empty() {
        m.text("status", "PARTIAL");
        m.text("message", message);
    }
    m.close();
    Ok(out.into_bytes())
}

#[cfg(test)]
mod tests {
    use std::time::Instant;
    use trine_query::scatter::Restrictions;

    use trine_query::memory::Account;

    use super::*;

    #[test]
    fn nothing_found_is_present_but_empty() {
        let writer = || {
            SpanWriter::new(
                &QueryContext::new("t".into(), Restrictions::NONE, Instant::now(), Account::unbounded()),
                None,
            )
        };
        let mut answer = TraceAnswer::default();
        assert_eq!(json_v2(writer(), answer.clone(), "").unwrap(), br#"{"trace":{},"metrics":{}}"#);
        assert_eq!(protobuf_v2(writer(), answer.clone(), String::new()).unwrap(), [0x0a, 0, 0x12, 0]);
        answer.metrics.inspected_bytes = 7;
        assert_eq!(
            json_v2(writer(), answer, "m").unwrap(),
            br#"{"trace":{},"metrics":{"inspectedBytes":"7"},"status":"PARTIAL","message":"m"}"#
        );
    }
}
