//! Remote read: samples as they are stored, as one message or as a stream of Prometheus' own chunks.
mod chunks;
pub(crate) mod request;
mod samples;
mod stream;

use trine_query::aside;
use trine_query::fragment::Language;
use trine_query::promql::{self, Found};
use trine_query::scatter::QueryContext;
use trine_store::go_string::quote;
use trine_store::index::{MatchOp, Matcher};
use trine_store::part::SampleKind;

use self::request::{ReadQuery, ReadRequest, ResponseType};
use crate::decode::snappy;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome, decode_off_thread};
use crate::state::running::Listed;

/// Samples that one request may read, as Prometheus has it.
const SAMPLES_MAX: u64 = 50_000_000;
const KINDS: [SampleKind; 3] = [SampleKind::Float, SampleKind::IntHistogram, SampleKind::FloatHistogram];
/// The same with the start timestamps of floats, which only a plain sample has a field for.
const KINDS_WITH_STARTS: [SampleKind; 4] =
    [SampleKind::Float, SampleKind::IntHistogram, SampleKind::FloatHistogram, SampleKind::StartTimestamp];

/// `POST /api/v1/read`.
pub(super) async fn read(call: Call) -> Outcome {
    let listed = call.list("remote_read", "(waits for a place)");
    listed.run(aside::run(Box::pin(answer(call, listed.clone())))).await
}

async fn answer(call: Call, listed: Listed) -> Outcome {
    listed.hold(call.api.remote_reads().take(&call.tenant).await);
    let (body, bytes_max) = (call.body.clone(), call.api.config().form_bytes_max);
    let mut held = call.held.beside();
    let request = decode_off_thread(body.len(), move || {
        let message = snappy::decode_block(&body, bytes_max, &mut held)?;
        ReadRequest::decode(&message)
    })
    .await?;
    let response_type = request.response_type()?;
    let ctx = call.context(None);
    let external: Vec<(String, String)> = call.api.config().external_labels.clone().into_iter().collect();
    let has_starts = response_type == ResponseType::Samples && call.api.config().start_timestamps;
    let kinds: &[SampleKind] = if has_starts { &KINDS_WITH_STARTS } else { &KINDS };
    let mut results = Vec::with_capacity(request.queries.len());
    for query in &request.queries {
        listed.describe("remote_read", &selector_text(&query.matchers));
        results.push(find(&call, &ctx, query, kinds, &external).await?);
    }
    match response_type {
        ResponseType::Samples => samples::respond(&ctx, results, external).await,
        ResponseType::StreamedChunks => stream::respond(&ctx, results, external),
    }
}

/// Labels that every series gets on the way out are not stored: a matcher that asks for one asks for nothing.
fn stored_matchers(query: &ReadQuery, external: &[(String, String)]) -> Vec<Matcher> {
    let is_external = |m: &Matcher| external.iter().any(|(n, v)| *n == m.name && *v == m.value);
    let stored = |m: &Matcher| match m.op {
        MatchOp::Eq if is_external(m) => Matcher::equal(&m.name, ""),
        _ => m.clone(),
    };
    query.matchers.iter().map(stored).collect()
}

fn selector_text(matchers: &[Matcher]) -> String {
    let texts: Vec<_> = matchers.iter().map(|m| quote(&m.name) + m.op.as_str() + &quote(&m.value)).collect();
    format!("{{{}}}", texts.join(","))
}

async fn find(
    call: &Call,
    ctx: &QueryContext,
    query: &ReadQuery,
    kinds: &[SampleKind],
    external: &[(String, String)],
) -> Result<Found, ApiError> {
    let sets = [stored_matchers(query, external)];
    let range = query.range();
    if query.series_only {
        let (from_ms, to_ms) = range;
        let answer = promql::series(&call.scatter(), ctx, &sets, from_ms, to_ms, 0).await?;
        return Ok(Found::without_samples(answer));
    }
    call.note(Language::PromQl, &selector_text(&sets[0]));
    let found = promql::records(&call.scatter(), ctx, &sets, range, kinds, SAMPLES_MAX).await;
    found.map_err(|error| match error {
        trine_query::Error::Limit { .. } | trine_query::Error::TooManySamples => {
            ApiError::BadRequest(format!("exceeded sample limit ({SAMPLES_MAX})"))
        }
        other => other.into(),
    })
}
