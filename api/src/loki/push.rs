//! `POST /loki/api/v1/push`, its first version, and the same over gRPC.
use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use trine_store::model::{Signal, Slot};
use trine_store::part::Stamps;

use super::push_decode::{decode_json, decode_legacy_json, decode_protobuf};
use crate::decode::body::decode_all;
use crate::decode::budget::Held;
use crate::decode::snappy;
use crate::error::ApiError;
use crate::ingest::limits;
use crate::ingest::limits::Piece;
use crate::ingest::log_entries::{Collector, Entries, EntryLimits, not_settled, write};
use crate::otlp;
use crate::request::call::{Call, Outcome};
use crate::request::decode_turns::decode_in_turn;
use crate::request::reply;
use crate::state::Api;

/// How often a request is decoded again because the slots of its entries were not settled: once, unless its newest entry was
/// refused as too new at first.
const SETTLE_TRIES: u32 = 3;

/// Form of a push body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// Protobuf, compressed with snappy.
    Protobuf,
    /// Protobuf as gRPC delivers it.
    Message,
    Json,
    LegacyJson,
}

/// `/loki/api/v1/push`.
pub(super) async fn push(call: Call) -> Outcome {
    store(call, Form::Json).await
}

/// `/api/prom/push`.
pub(super) async fn push_legacy(call: Call) -> Outcome {
    store(call, Form::LegacyJson).await
}

/// `logproto.Pusher/Push`. Its answer is an empty message.
pub(super) async fn push_grpc(call: Call) -> Outcome {
    let (api, tenant, message, held) = otlp::grpc_message(call, Signal::Logs)?;
    Push { api, tenant, body: message, form: Form::Message, encoding: String::new() }.store(held).await?;
    otlp::grpc_answer(&())
}

pub(super) fn form_of(content_type: &str, json: Form) -> Result<Form, ApiError> {
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    // RFC 9110 §5.6.2.
    let is_token =
        |t: &str| !t.is_empty() && t.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b));
    if !media_type.split_once('/').is_some_and(|(a, b)| is_token(a) && is_token(b)) {
        let reason = match media_type.split_once('/') {
            _ if media_type.is_empty() => "no media type",
            None => "expected slash after first token",
            Some(_) => "expected token after slash",
        };
        return Err(ApiError::BadRequest(format!("mime: {reason}")));
    }
    Ok(if media_type.eq_ignore_ascii_case("application/json") { json } else { Form::Protobuf })
}

async fn store(call: Call, json: Form) -> Outcome {
    let form = form_of(call.header("content-type"), json)?;
    limits::check_rate(&call.api, &call.tenant, (Signal::Logs, Piece::First))?;
    let encoding = call.header("content-encoding").to_owned();
    let Call { api, tenant, body, held, .. } = call;
    Push { api, tenant, body, form, encoding }.store(held).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// A request before it is decoded.
#[derive(Clone)]
struct Push {
    api: Api,
    tenant: Arc<str>,
    body: Bytes,
    form: Form,
    encoding: String,
}

impl Push {
    async fn store(self, mut held: Held) -> Result<(), ApiError> {
        let mut tries = 0;
        let (mut entries, held) = loop {
            let push = self.clone();
            let (entries, kept) = decode_in_turn(&self.tenant, self.body.len(), move || push.decode(held)).await?;
            let Some(time_ns) = entries.unsettled_ns else { break (entries, kept) };
            tries += 1;
            if tries > SETTLE_TRIES {
                return Err(not_settled(time_ns));
            }
            self.api.settle(time_ns).await?;
            held = kept;
        };
        if entries.streams == 0 {
            return Err(ApiError::Unprocessable(
                "error at least one valid stream is required for ingestion".to_owned(),
            ));
        }
        entries.stamp(&mut Stamps::default());
        let stored = write(&self.api, &self.tenant, Piece::First, entries).await?;
        drop(held);
        stored.complete("entries")
    }

    fn decode(self, mut held: Held) -> Result<(Entries, Held), ApiError> {
        let Self { api, tenant, body, form, encoding } = self;
        let limits = EntryLimits::of_tenant(&api, &tenant);
        let body = decompress(&encoding, body, form, api.config().loki_push_decoded_bytes_max, &mut held)?;
        let shard_of = |slot: Slot| api.shard_of(slot);
        let mut collector = Collector::new(&tenant, &limits, &shard_of, &mut held);
        match form {
            Form::Protobuf | Form::Message => decode_protobuf(&body, &mut collector)?,
            Form::Json => decode_json(&body, &mut collector)?,
            Form::LegacyJson => decode_legacy_json(&body, &mut collector)?,
        }
        let entries = collector.finish()?;
        Ok((entries, held))
    }
}

/// Whether a compressed body begins with the name of a metric. Its series would otherwise count as refused log lines.
///
/// Snappy leaves the start of a message as it is. A push has the text of a stream's labels there.
fn has_samples(body: &[u8]) -> bool {
    const NAME_LABEL: &[u8] = b"\n\x08__name__";
    const OFFSET_MAX: usize = 16;
    body.windows(NAME_LABEL.len()).take(OFFSET_MAX).any(|bytes| bytes == NAME_LABEL)
}

pub(super) fn decompress(
    encoding: &str,
    body: Bytes,
    form: Form,
    bytes_max: usize,
    held: &mut Held,
) -> Result<Bytes, ApiError> {
    if form == Form::Protobuf && has_samples(&body) {
        return Err(ApiError::BadRequest(
            "the body is remote write, not a push of logs; send it to /api/v1/write of a node, or to its /api/prom/push with \
             the header X-Prometheus-Remote-Write-Version"
                .to_owned(),
        ));
    }
    let body = match encoding {
        "" | "snappy" => body,
        "gzip" => decode_all(flate2::read::MultiGzDecoder::new(&*body), bytes_max, held)?,
        "deflate" => decode_all(flate2::read::DeflateDecoder::new(&*body), bytes_max, held)?,
        other => return Err(ApiError::BadRequest(format!("Content-Encoding {other:?} not supported"))),
    };
    if form == Form::Protobuf { snappy::decode_block(&body, bytes_max, held) } else { Ok(body) }
}
