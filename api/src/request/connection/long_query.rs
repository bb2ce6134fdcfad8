//! Long queries in URLs over HTTP/2. They come in a header, because hyper's URIs end at 64 KiB, and go on as a form.
use axum::body::Body;
use axum::response::Response;
use futures::stream;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Method, Request, StatusCode, Version};
use tokio::sync::Semaphore;

use crate::request::reply;

/// Header with the query. It is empty if the request is too long. Only [`super::http2`] sends it.
pub(super) const HEADER: &str = "trine-long-query";
/// Long queries that wait for their handlers (P6).
static WAITING: Semaphore = Semaphore::const_new(64);

/// Makes a form of the query. Returns the answer if the request is refused.
pub(crate) fn restore(request: &mut Request<Body>) -> Option<Response> {
    if request.version() < Version::HTTP_2 {
        return None;
    }
    let query = request.headers_mut().remove(HEADER)?;
    if query.is_empty() || request.method() != Method::GET {
        let text = "The URL or the headers are too long. Send the query as a form with POST.\n";
        return Some(reply::text(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, text));
    }
    let Ok(place) = WAITING.try_acquire() else {
        let mut busy = reply::text(StatusCode::SERVICE_UNAVAILABLE, "Too many long queries wait.\n");
        busy.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        return Some(busy);
    };
    *request.method_mut() = Method::POST;
    let form = HeaderValue::from_static("application/x-www-form-urlencoded");
    request.headers_mut().insert(CONTENT_TYPE, form);
    request.headers_mut().insert(CONTENT_LENGTH, query.len().into());
    // The place is free once the body has been read or dropped.
    *request.body_mut() = Body::from_stream(stream::once(async move {
        let _place = place;
        Ok::<_, std::convert::Infallible>(bytes::Bytes::copy_from_slice(query.as_bytes()))
    }));
    None
}
