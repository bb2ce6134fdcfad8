//! OTLP over HTTP: traces, logs and metrics, in protobuf and JSON.
use std::sync::Arc;

use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use trine_store::model::Signal;

use super::json::Decoded;
use super::response::{Rejected, success};
use super::store::Export;
use super::trace::EncodedRequest;
use super::{json_logs, json_metrics, json_trace, pieces, protobuf, store, weigh};
use crate::decode::body::{decode_content, missing_header};
use crate::decode::budget::Held;
use crate::error::{ApiError, Family};
use crate::ingest::limits::{Piece, check_rate};
use crate::ingest::refusals::Stored;
use crate::request::call::{Call, Outcome};
use crate::request::reply;
use crate::state::Api;

const PROTOBUF: &str = "application/x-protobuf";
const JSON: &str = "application/json";

/// Media type as it was sent, without its parameters.
pub(crate) fn media_type(headers: &HeaderMap) -> &str {
    let value = headers.get("content-type").and_then(|v| v.to_str().ok()).unwrap_or_default();
    value.split(';').next().unwrap_or_default().trim()
}

/// Whether the body is JSON, or else protobuf. `None` for other media types. Their case is ignored (RFC 9110, 8.3.1).
pub(super) fn is_json(headers: &HeaderMap) -> Option<bool> {
    let is = |known: &str| media_type(headers).eq_ignore_ascii_case(known);
    if is(JSON) { Some(true) } else { is(PROTOBUF).then_some(false) }
}

/// Errors come in the request's encoding.
pub(super) fn family_of(headers: &HeaderMap) -> Family {
    Family::Otlp { json: is_json(headers) == Some(true) }
}

/// Undoes the content encoding.
fn decompress(call: &mut Call, held: &mut Held) -> Result<Bytes, ApiError> {
    // Their letters have no case either (RFC 9110, 8.4.1).
    let encoding = call.header("content-encoding").to_ascii_lowercase();
    let body = std::mem::take(&mut call.body);
    decode_content(&encoding, body, call.api.config().otlp_bytes_max, held)
        .unwrap_or_else(|| Err(unknown_encoding(&encoding)))
}

fn unknown_encoding(encoding: &str) -> ApiError {
    ApiError::BadRequest(format!("unsupported Content-Encoding: {encoding}"))
}

/// Decompresses, decodes and stores the body.
async fn take<M: protobuf::Export, T: pieces::Outcome, F: Future<Output = Result<T, ApiError>>>(
    mut call: Call,
    signal: Signal,
    json: bool,
    from_json: fn(&[u8]) -> Decoded<M>,
    store: impl Fn(Api, Arc<str>, Export<M>, Held) -> F,
) -> Result<T, ApiError> {
    let (body, mut held) = open_body(&mut call, signal)?;
    let store = |export, held| store(call.api.clone(), Arc::clone(&call.tenant), export, held);
    if !json {
        return pieces::store(body, held, store).await;
    }
    held.grow(weigh::json_bytes(&body))?;
    let (request, refused) = from_json(&body)?;
    store(Export { request, refused, bytes_len: body.len(), piece: Piece::First }, held).await
}

/// The body without its content encoding, and its budget. A tenant over its rate is refused first.
pub(crate) fn open_body(call: &mut Call, signal: Signal) -> Result<(Bytes, Held), ApiError> {
    check_rate(&call.api, &call.tenant, (signal, Piece::First))?;
    let mut held = take_held(call)?;
    let body = decompress(call, &mut held)?;
    Ok((body, held))
}

/// Splits off the budget, so that the body can be borrowed while it grows.
fn take_held(call: &mut Call) -> Result<Held, ApiError> {
    let empty = call.api.budget().take(0)?;
    Ok(std::mem::replace(&mut call.held, empty))
}

/// Answer of a collector to other media types.
fn unsupported_media(call: &Call) -> Response {
    let text = "415 unsupported media type, supported: [application/json, application/x-protobuf]";
    let advice = missing_header(&call.headers, &call.body).map(|advice| format!(". {advice}")).unwrap_or_default();
    reply::text(StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("{text}{advice}"))
}

/// `POST /v1/traces`.
pub(super) async fn traces(mut call: Call) -> Outcome {
    let Some(json) = is_json(&call.headers) else { return Ok(unsupported_media(&call)) };
    let stored = if json {
        let store = async |api: Api, tenant, export, held| store::traces(&api, tenant, export, held).await;
        take(call, Signal::Traces, json, json_trace::decode, store).await?
    } else {
        let (body, held) = open_body(&mut call, Signal::Traces)?;
        let store =
            |export: Export<EncodedRequest>, held| store::traces(&call.api, Arc::clone(&call.tenant), export, held);
        pieces::store(body, held, store).await?
    };
    Ok(success(json, Rejected::Spans, Some(stored.partial()?)))
}

/// `POST /v1/logs`: the collector's rules, 200.
pub(super) async fn logs(call: Call) -> Outcome {
    let Some(json) = is_json(&call.headers) else { return Ok(unsupported_media(&call)) };
    let stored = store_logs(call, json).await?;
    Ok(success(json, Rejected::LogRecords, Some(stored.partial()?)))
}

/// `POST /otlp/v1/logs`: Loki's rules, 204.
pub(super) async fn loki_logs(call: Call) -> Outcome {
    let json = match call.header("content-type") {
        JSON => true,
        PROTOBUF => false,
        other => return Err(ApiError::BadRequest(format!("content type: {other} is not supported"))),
    };
    let encoding = call.header("content-encoding");
    if !matches!(encoding, "" | "gzip" | "zstd" | "lz4") {
        return Err(unknown_encoding(encoding));
    }
    store_logs(call, json).await?.complete("entries")?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

async fn store_logs(call: Call, json: bool) -> Result<Stored, ApiError> {
    let stamps = &std::sync::Mutex::default();
    let store = |api: Api, tenant, export, held| async move { store::logs(&api, tenant, export, stamps, held).await };
    take(call, Signal::Logs, json, json_logs::decode, store).await
}

/// `POST /v1/metrics`: the collector's rules.
pub(super) async fn metrics(call: Call) -> Outcome {
    let Some(json) = is_json(&call.headers) else { return Ok(unsupported_media(&call)) };
    let stored = store_metrics(call, json).await?;
    Ok(success(json, Rejected::DataPoints, Some(stored.partial()?)))
}

/// `POST /otlp/v1/metrics` and its alias: Mimir's rules.
pub(super) async fn mimir_metrics(call: Call) -> Outcome {
    let json = match media_type(&call.headers) {
        JSON => true,
        PROTOBUF => false,
        other => {
            return Err(ApiError::UnsupportedMedia(format!(
                "unsupported content type: {other}, supported: [{JSON}, {PROTOBUF}]"
            )));
        }
    };
    let encoding = call.header("content-encoding");
    if !matches!(encoding, "" | "gzip" | "lz4" | "zstd" | "snappy") {
        return Err(ApiError::UnsupportedMedia(format!(
            "unsupported compression: {encoding}. Only \"gzip\", \"lz4\", \"zstd\", or no compression supported"
        )));
    }
    let stored = store_metrics(call, json).await?;
    Ok(success(json, Rejected::DataPoints, stored.mimir()?))
}

async fn store_metrics(call: Call, json: bool) -> Result<store::StoredPoints, ApiError> {
    let store = async |api: Api, tenant, export, held| store::metrics(&api, tenant, export, held).await;
    take(call, Signal::Metrics, json, json_metrics::decode, store).await
}
