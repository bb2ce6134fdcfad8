//! Traces in the protocols of Jaeger and Zipkin. A request becomes an export of OpenTelemetry, and is stored as one.
mod grouped;
pub(crate) mod jaeger;
pub(crate) mod samples;
pub(crate) mod thrift;
mod udp;
pub(crate) mod zipkin;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::map_request;
use bytes::Bytes;
use http::{HeaderValue, StatusCode, Uri};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use trine_store::model::Signal;
pub use udp::{Packets, receive};

use crate::config::ApiConfig;
use crate::credentials::{AccessMode, READING_TOKENS};
use crate::decode::budget::Held;
use crate::error::{ApiError, Family};
use crate::ingest::limits::Piece;
use crate::ingest::refusals::Refusals;
use crate::otlp::{self, Export};
use crate::request::call::{Call, Outcome, ingest};
use crate::request::decode_turns::decode_in_turn;
use crate::request::reply;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_HEADER};
use crate::state::Api;

/// About what one decoded message or structure takes.
const MESSAGE_BYTES: usize = 320;

/// A request in OpenTelemetry's form, and the spans that cannot be read.
type Converted = (ExportTraceServiceRequest, Refusals);

fn bytes_max(config: &ApiConfig) -> usize {
    config.otlp_bytes_max
}

/// Jaeger's collector over gRPC.
pub(crate) fn jaeger_grpc_routes() -> Router<Api> {
    Router::new().route(
        "/jaeger.api_v2.CollectorService/PostSpans",
        ingest(|_| Family::Grpc, "jaeger_grpc", bytes_max, post_spans),
    )
}

/// Jaeger's collector over HTTP.
pub(crate) fn jaeger_http_routes() -> Router<Api> {
    Router::new().route("/api/traces", ingest(|_| Family::Tempo, "jaeger_http", bytes_max, thrift_batch))
}

/// Path of all requests to Zipkin's port.
const ZIPKIN_PATH: &str = "/api/v2/spans";

/// Zipkin's collector.
pub(crate) fn zipkin_routes() -> Router<Api> {
    Router::new().route(ZIPKIN_PATH, ingest(|_| Family::Tempo, "zipkin", bytes_max, zipkin_spans))
}

/// Sends every request of Zipkin's clients to one path, because they may choose any.
pub(crate) async fn to_zipkins_path(mut request: Request) -> Request {
    *request.uri_mut() = Uri::from_static(ZIPKIN_PATH);
    request
}

/// Gives requests without a tenant this one, if it has a name.
pub(crate) fn with_tenant(router: Router, tenant: &str) -> Router {
    let Some(tenant) = HeaderValue::from_str(tenant).ok().filter(|tenant| !tenant.is_empty()) else { return router };
    router.layer(map_request(move |mut request: Request| {
        let tenant = tenant.clone();
        async move {
            request.headers_mut().entry(TENANT_HEADER).or_insert(tenant);
            request
        }
    }))
}

/// The tenant of a port whose senders have no credentials: its own, or the default one while requests need none.
pub(crate) fn tenant_without_credentials(api: &Api, of_port: Option<Arc<str>>) -> Result<Arc<str>, ApiError> {
    let mode = api.access().mode;
    if mode == AccessMode::Unknown && of_port.is_none() {
        return Err(ApiError::NotReady { reason: READING_TOKENS.to_owned() });
    }
    let is_open = mode != AccessMode::Required && !api.config().require_tenant;
    of_port.or_else(|| is_open.then(|| TENANT_DEFAULT.into())).ok_or_else(|| {
        ApiError::Unauthorized(
            "packets have no credentials: name their tenant in the section `receiver_tenants`".to_owned(),
        )
    })
}

/// Stores converted spans. An error names those that are refused, and the others are stored.
async fn store(
    api: &Api,
    tenant: Arc<str>,
    body: Bytes,
    held: Held,
    convert: impl FnOnce(&[u8]) -> Result<Converted, ApiError> + Send + 'static,
) -> Result<(), ApiError> {
    let bytes_len = body.len();
    let (request, refused) = decode_in_turn(&tenant, bytes_len, move || convert(&body)).await?;
    otlp::store_traces(api, tenant, Export { request, refused, bytes_len, piece: Piece::First }, held)
        .await?
        .complete("spans")
}

/// `PostSpans`.
async fn post_spans(call: Call) -> Outcome {
    let (api, tenant, message, mut held) = otlp::grpc_message(call, Signal::Traces)?;
    held.decode(protobuf_bytes(&message)).await?;
    store(&api, tenant, message, held, jaeger::from_protobuf).await?;
    otlp::grpc_answer(&())
}

/// `POST /api/traces` with a batch in Thrift.
async fn thrift_batch(mut call: Call) -> Outcome {
    let media = otlp::media_type(&call.headers).to_ascii_lowercase();
    if !matches!(media.as_str(), "application/x-thrift" | "application/vnd.apache.thrift.binary") {
        return Err(ApiError::BadRequest(format!(
            "Unsupported content type: {media}, supported: application/x-thrift"
        )));
    }
    let (body, mut held) = otlp::open_body(&mut call, Signal::Traces)?;
    held.decode(thrift::Reader::new(&body, thrift::Encoding::Binary).weigh(thrift::Kind::Struct)?).await?;
    store(&call.api, call.tenant, body, held, jaeger::from_thrift).await?;
    Ok(reply::empty(StatusCode::ACCEPTED))
}

/// Spans of Zipkin in any of its four forms.
async fn zipkin_spans(mut call: Call) -> Outcome {
    let media = otlp::media_type(&call.headers).to_ascii_lowercase();
    let (body, mut held) = otlp::open_body(&mut call, Signal::Traces)?;
    let convert = match media.as_str() {
        "application/x-thrift" | "application/vnd.apache.thrift.binary" => {
            held.decode(thrift::Reader::new(&body, thrift::Encoding::Binary).weigh(thrift::Kind::List)?).await?;
            zipkin::from_thrift
        }
        "application/x-protobuf" => {
            held.decode(protobuf_bytes(&body)).await?;
            zipkin::from_protobuf
        }
        _ => {
            held.decode(otlp::json_bytes(&body)).await?;
            zipkin::from_json
        }
    };
    store(&call.api, call.tenant, body, held, convert).await?;
    Ok(reply::empty(StatusCode::ACCEPTED))
}

/// Levels of messages that are weighed.
const DEPTH: usize = 6;

/// Estimate of what a message in protobuf takes once decoded. A text that could be a message counts as one, too.
fn protobuf_bytes(body: &[u8]) -> usize {
    fn messages(bytes: &[u8], depth: usize) -> usize {
        let mut walk = crate::decode::wire::fields(bytes, "PostSpansRequest");
        let mut count = 0;
        while let Ok(Some((_, field))) = walk.next_field() {
            if let Some(inner) = field.bytes() {
                count += 1 + if depth > 1 { messages(inner, depth - 1) } else { 0 };
            }
        }
        count
    }
    2 * body.len() + messages(body, DEPTH).saturating_mul(MESSAGE_BYTES / 2)
}
