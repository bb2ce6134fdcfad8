//! Remote write 1.0 and 2.0: `/api/v1/write` (204) and Mimir's `/api/v1/push` (200).
use std::sync::Arc;

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderValue, StatusCode};
use trine_store::model::{Signal, Slot};
use trine_store::shard::PartOutcome;

use super::decode::{Context, Decoded, decode};
use super::{decode_v2, replica};
use crate::backend::{Election, ReplicaClaim};
use crate::decode::budget::Held;
use crate::decode::conflicts::{Conflicts, conflict_texts};
use crate::decode::snappy;
use crate::error::{ApiError, Family};
use crate::ingest::limits;
use crate::ingest::limits::Piece;
use crate::ingest::refusals::Refusals;
use crate::ingest::write_limits::WriteLimits;
use crate::request::call::{Call, Outcome};
use crate::request::decode_turns::decode_in_turn;
use crate::request::reply;
use crate::state::Api;

const FAMILY: Family = Family::RemoteWrite;
/// Header with the id of the cluster whose `remote_write` has sent the request.
const CLUSTER_HEADER: &str = "x-trine-forwarded-by";

/// Which of the two paths was asked; they differ in the success status and in what they enforce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flavor {
    Prometheus,
    Mimir,
}

/// Message that a body holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// `POST /api/v1/write`.
pub(super) async fn write(call: Call) -> Outcome {
    store(call, Flavor::Prometheus).await
}

/// `POST /api/v1/push`.
pub(super) async fn push(call: Call) -> Outcome {
    store(call, Flavor::Mimir).await
}

async fn store(call: Call, flavor: Flavor) -> Outcome {
    let sender = call.header(CLUSTER_HEADER);
    if !sender.is_empty() && call.api.ingest().is_cluster(sender) {
        let text = "this cluster has forwarded these samples itself, so it has them already\n";
        return Ok((StatusCode::LOOP_DETECTED, [(CLUSTER_HEADER, sender)], text).into_response());
    }
    let attempt = call.header("retry-attempt").parse().unwrap_or(0);
    let now_ns = call.api.now_ns();
    let version = check_media_type(&call, flavor)?;
    let outcome = match (limits::check_rate(&call.api, &call.tenant, (Signal::Metrics, Piece::First)), version) {
        (Err(error), _) => Err(error),
        (Ok(()), Version::V1) => store_v1(call, flavor).await,
        (Ok(()), Version::V2) => store_v2(call, flavor).await,
    };
    match outcome {
        Err(error) if flavor == Flavor::Mimir => Ok(with_retry_after(error.respond(FAMILY), attempt, now_ns)),
        outcome => outcome,
    }
}

/// Mimir's pause: six seconds, doubled with each attempt, up to half more or less, never beyond 96 s. `jitter` spreads it.
fn with_retry_after(mut response: Response, attempt: u32, jitter: i64) -> Response {
    const SECONDS: f64 = 6.0;
    const SECONDS_MAX: f64 = 96.0;
    let status = response.status();
    if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() {
        let doubled = SECONDS * f64::from(1u32 << attempt.saturating_sub(1).min(5));
        let spread = 0.5 + jitter.rem_euclid(1000) as f64 / 1000.0;
        let seconds = (doubled.min(SECONDS_MAX) * spread).clamp(SECONDS, SECONDS_MAX);
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds as u64));
    }
    response
}

fn check_media_type(call: &Call, flavor: Flavor) -> Result<Version, ApiError> {
    let content_type = call.header("content-type");
    let mut pieces = content_type.split(';').map(str::trim);
    let media_type = pieces.next().unwrap_or_default().to_ascii_lowercase();
    let proto = pieces.find_map(|p| p.strip_prefix("proto=")).unwrap_or("prometheus.WriteRequest");
    let protobuf = media_type == "application/x-protobuf";
    let version = match proto {
        "io.prometheus.write.v2.Request" if protobuf => Some(Version::V2),
        "prometheus.WriteRequest" if protobuf || content_type.is_empty() => Some(Version::V1),
        _ if !protobuf && flavor == Flavor::Mimir => Some(Version::V1),
        _ => None,
    };
    let Some(version) = version else {
        return Err(ApiError::UnsupportedMedia(format!(
            "expected application/x-protobuf with a known proto as content-type, got {content_type:?}"
        )));
    };
    match call.header("content-encoding") {
        "" | "snappy" => Ok(version),
        other => Err(ApiError::UnsupportedMedia(format!(
            "{other} encoding (compression) is not accepted by this server; only snappy is acceptable"
        ))),
    }
}

/// A request on its way to its decoder.
enum Body {
    Compressed(Bytes),
    Message(Bytes),
}

impl Body {
    fn len(&self) -> usize {
        match self {
            Self::Compressed(bytes) | Self::Message(bytes) => bytes.len(),
        }
    }

    /// Decompresses it, if it still is to be, and reads it.
    fn read<R>(
        &self,
        api: &Api,
        held: &mut Held,
        read: impl FnOnce(&[u8], &mut Held) -> Result<R, ApiError>,
    ) -> Result<R, ApiError> {
        let bytes_max = api.config().remote_write_decoded_bytes_max;
        match self {
            Self::Compressed(bytes) => api.buffers().with_block(bytes, bytes_max, held, read),
            Self::Message(bytes) => read(bytes, held),
        }
    }
}

/// What a replica's election says of a request.
enum Admitted {
    /// To be stored under these limits.
    Yes(Body, WriteLimits, Held),
    /// Another replica's samples are stored. With the samples, histograms and exemplars of this one.
    No(Response, [u64; 3]),
}

/// Asks which replica of a pair counts, where the request names one. Only then the message is looked into beforehand.
async fn admit(api: &Api, tenant: &str, body: Bytes, mut held: Held, version: Version) -> Result<Admitted, ApiError> {
    let limits = WriteLimits::of_tenant(api, tenant);
    let ha = api.config().ha.clone();
    if !ha.concerns(tenant) {
        return Ok(Admitted::Yes(Body::Compressed(body), limits, held));
    }
    let bytes_max = api.config().remote_write_decoded_bytes_max;
    let names = ha.clone();
    let (message, pair, held) = decode_in_turn(tenant, body.len(), move || {
        let message = snappy::decode_block(&body, bytes_max, &mut held)?;
        // As when it is decoded: a slice for each symbol.
        held.grow(if version == Version::V2 { 8 * message.len() } else { 0 })?;
        let pair = replica::of(&message, version == Version::V2, &names.cluster_label, &names.replica_label)?;
        Ok((message, pair, held))
    })
    .await?;
    let Some((cluster, replica)) = pair else { return Ok(Admitted::Yes(Body::Message(message), limits, held)) };
    let claim = ReplicaClaim {
        tenant: tenant.to_owned(),
        cluster,
        replica,
        now_ms: limits.now_ms,
        failover_ms: ha.failover_ms,
        renew_ms: ha.renew_ms,
    };
    match api.ingest().elect(&claim).await? {
        Election::Elected => {
            let limits = WriteLimits { replica_label: Some(ha.replica_label.into()), ..limits };
            Ok(Admitted::Yes(Body::Message(message), limits, held))
        }
        Election::Other(elected) => {
            let text =
                format!("replicas did not match, rejecting sample: replica={}, elected={elected}\n", claim.replica);
            // They are there, from the other replica. Prometheus would report those that no header counts as lost.
            let counts = if version == Version::V2 { replica::counts(&message)? } else { [0; 3] };
            Ok(Admitted::No(reply::text(StatusCode::ACCEPTED, text), counts))
        }
        Election::TooMany(most) => Err(ApiError::BadRequest(format!(
            "the write request has been rejected because the maximum number of high-availability (HA) clusters has been reached (limit: {most}) (err-mimir-tenant-too-many-ha-clusters)"
        ))),
    }
}

/// 2.0 tells with every answer how much of the request was written.
async fn store_v2(call: Call, flavor: Flavor) -> Outcome {
    let Call { api, tenant, body, held, .. } = call;
    let (body, limits, mut held) = match admit(&api, &tenant, body, held, Version::V2).await? {
        Admitted::Yes(body, limits, held) => (body, limits, held),
        Admitted::No(response, counts) => return Ok(with_counts(response, counts)),
    };
    let (decoder_api, owner) = (api.clone(), Arc::clone(&tenant));
    let decoded = decode_in_turn(&owner, body.len(), move || {
        let decoded = body.read(&decoder_api, &mut held, |message, held| {
            // Symbols are a slice each, which may be more than their bytes.
            held.grow(8 * message.len())?;
            let shard_of = |slot: Slot| decoder_api.shard_of(slot);
            decode_v2::decode(&tenant, message, &limits, &shard_of, held)
        })?;
        Ok((decoded, held))
    })
    .await;
    let (mut decoded, held) = match decoded {
        Ok(decoded) => decoded,
        Err(error) => return Ok(with_counts(error.respond(FAMILY), [0; 3])),
    };
    decoded.refused.count(&api, &owner, Signal::Metrics);
    let facts = decoded.samples + decoded.histograms;
    let charged = api.count_dropped(&owner, Signal::Metrics, &decoded.dropped, facts);
    let mut limited = match limits::admit_samples(&api, &owner, Piece::First, &mut decoded.parts, charged).await {
        Ok(limited) => limited,
        Err(error) => return Ok(with_counts(error.respond(FAMILY), [0; 3])),
    };
    let outcomes = match api.write(decoded.parts.clone()).await {
        Ok(outcomes) => outcomes,
        Err(error) => return Ok(with_counts(error.respond(FAMILY), [0; 3])),
    };
    drop(held);
    limited.append(limits::left_out(&api, &owner, Signal::Metrics, &decoded.parts, &outcomes).await);
    let conflicts = Conflicts::of(&decoded.parts, &outcomes);
    api.count_samples(&owner, facts.saturating_sub(limited.facts), conflicts);
    let mut texts = decoded.refused.texts;
    texts.extend(conflict_texts(&decoded.parts, &outcomes));
    texts.extend(limited.texts);
    let response = if texts.is_empty() && conflicts.refused == 0 {
        reply::empty(success(flavor))
    } else {
        let error = ApiError::Rejected(texts.join("\n"));
        if limited.passes_later { error.passing_later() } else { error }.respond(FAMILY)
    };
    // Conflicts and facts over a limit are not told apart by kind; histograms come after samples. Conflicts that a demoted label
    // causes are no fault of the client's.
    let conflicts = conflicts.refused + limited.facts;
    let samples = decoded.samples.saturating_sub(conflicts);
    let histograms = decoded.histograms.saturating_sub(conflicts.saturating_sub(decoded.samples));
    Ok(with_counts(response, [samples, histograms, decoded.exemplars]))
}

fn success(flavor: Flavor) -> StatusCode {
    if flavor == Flavor::Mimir { StatusCode::OK } else { StatusCode::NO_CONTENT }
}

fn with_counts(mut response: Response, counts: [u64; 3]) -> Response {
    const NAMES: [&str; 3] = [
        "x-prometheus-remote-write-samples-written",
        "x-prometheus-remote-write-histograms-written",
        "x-prometheus-remote-write-exemplars-written",
    ];
    for (name, count) in NAMES.into_iter().zip(counts) {
        response.headers_mut().insert(name, HeaderValue::from(count));
    }
    response
}

async fn store_v1(call: Call, flavor: Flavor) -> Outcome {
    let Call { api, tenant, body, held, .. } = call;
    let (body, limits, mut held) = match admit(&api, &tenant, body, held, Version::V1).await? {
        Admitted::Yes(body, limits, held) => (body, limits, held),
        Admitted::No(response, _) => return Ok(response),
    };
    let (decoder_api, decoder_tenant) = (api.clone(), Arc::clone(&tenant));
    let (mut decoded, held) = decode_in_turn(&tenant, body.len(), move || {
        let shard_of = |slot: Slot| decoder_api.shard_of(slot);
        let cache = decoder_api.series_cache();
        let context = Context { tenant: &decoder_tenant, limits: &limits, shard_of: &shard_of, cache };
        let decoded = body.read(&decoder_api, &mut held, |message, held| decode(context, message, held))?;
        Ok((decoded, held))
    })
    .await?;
    count(&api, &tenant, &decoded);
    let charged = api.count_dropped(&tenant, Signal::Metrics, &decoded.dropped, decoded.kept);
    let mut limited = limits::admit_samples(&api, &tenant, Piece::First, &mut decoded.parts, charged).await?;
    let outcomes = api.write(decoded.parts.clone()).await?;
    drop(held);
    limited.append(limits::left_out(&api, &tenant, Signal::Metrics, &decoded.parts, &outcomes).await);
    let kept = decoded.kept.saturating_sub(limited.facts);
    api.count_samples(&tenant, kept, Conflicts::of(&decoded.parts, &outcomes));
    answer(flavor, &decoded, &outcomes, limited).inspect_err(|error| api.tell_refused(&tenant, "metrics", error))
}

fn count(api: &Api, tenant: &str, decoded: &Decoded) {
    let reject = |reason, facts| api.reject(tenant, Signal::Metrics, reason, facts);
    reject("invalid_series", decoded.bad_series.samples);
    reject("too_far_in_future", decoded.too_new);
    reject("too_old", decoded.too_old);
    reject("series_too_large", decoded.too_large);
    reject("invalid_histogram", decoded.bad_histograms);
}

fn answer(flavor: Flavor, decoded: &Decoded, outcomes: &[PartOutcome], limited: Refusals) -> Outcome {
    let worded = |text: String, id: &str| {
        if flavor == Flavor::Mimir { format!("{text} (err-mimir-{id})") } else { text }
    };
    let mut texts = sample_texts(decoded, worded);
    let conflicts = conflict_texts(&decoded.parts, outcomes).into_iter();
    texts.extend(conflicts.map(|text| worded(text, "sample-duplicate-timestamp")));
    texts.extend(limited.texts);
    let bad = &decoded.bad_series;
    // Prometheus leaves such series out and answers 204, as long as nothing else is wrong.
    if texts.is_empty() && (bad.count == 0 || flavor == Flavor::Prometheus) {
        return Ok(reply::empty(success(flavor)));
    }
    texts.extend(bad.named.iter().map(|(why, series)| worded(format!("{why} in series {series}"), why.mimir_id())));
    let others = bad.count - bad.named.len() as u64;
    if others > 0 {
        texts.push(format!("more series with such labels: {others}"));
    }
    let conflicts = Conflicts::of(&decoded.parts, outcomes).refused;
    let refused = decoded.refused().iter().sum::<u64>() + decoded.too_large + bad.samples + limited.facts;
    let error = ApiError::rejected(texts, conflicts + refused, decoded.samples, "samples");
    Err(if limited.passes_later { error.passing_later() } else { error })
}

/// A text for each reason for which samples were refused: it names the first series, and counts the samples of all.
/// `worded` adds Mimir's id where it is asked for.
fn sample_texts(decoded: &Decoded, worded: impl Fn(String, &str) -> String) -> Vec<String> {
    let named = &decoded.named;
    let of = |series: &Option<String>, samples: u64| {
        let series = series.as_deref().unwrap_or("{}");
        let others = if samples > 1 { format!(", {samples} samples in all") } else { String::new() };
        format!("for series {series}{others}")
    };
    let mut texts = Vec::new();
    if decoded.too_new > 0 {
        let of = of(&named.too_new, decoded.too_new);
        texts.push(worded(format!("out of bounds: timestamp is too far in the future {of}"), "too-far-in-future"));
    }
    if decoded.too_old > 0 {
        let of = of(&named.too_old, decoded.too_old);
        texts.push(worded(format!("too old sample {of}"), "sample-timestamp-too-old"));
    }
    texts.extend(decoded.wrong_time.clone());
    if decoded.too_large > 0 {
        let of = of(&named.too_large, decoded.too_large);
        texts.push(worded(format!("label set too large {of}"), "label-value-too-long"));
    }
    if let Some(fault) = decoded.histogram_fault {
        let of = of(&named.bad_histograms, decoded.bad_histograms);
        texts.push(worded(format!("invalid native histogram: {fault} {of}"), "invalid-native-histogram"));
    }
    texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mimirs_pauses_grow_and_spread() {
        let pause = |status: StatusCode, attempt, jitter| {
            let response = with_retry_after(reply::empty(status), attempt, jitter);
            response.headers().get(RETRY_AFTER).map(|v| v.to_str().unwrap().parse::<u64>().unwrap())
        };
        for (status, attempt, jitter, expected) in [
            (StatusCode::TOO_MANY_REQUESTS, 0, 500, Some(6)),
            (StatusCode::SERVICE_UNAVAILABLE, 2, 0, Some(6)),
            (StatusCode::SERVICE_UNAVAILABLE, 3, 500, Some(24)),
            (StatusCode::SERVICE_UNAVAILABLE, 3, 999, Some(35)),
            (StatusCode::INTERNAL_SERVER_ERROR, 99, 999, Some(96)),
            (StatusCode::BAD_REQUEST, 1, 500, None),
        ] {
            assert_eq!(pause(status, attempt, jitter), expected, "{status} {attempt}");
        }
    }
}
