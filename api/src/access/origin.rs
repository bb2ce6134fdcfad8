//! Tells the requests of the node's own pages from those that a page of another origin makes a browser send.
use axum::extract::Request;
use http::header::{HOST, ORIGIN};
use http::uri::Authority;

use super::header;
use crate::credentials::short;
use crate::error::ApiError;

/// Whether a page of another origin sends the request. Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost.
pub(crate) fn has_other_origin(request: &Request) -> bool {
    let headers = request.headers();
    match (header(headers, "sec-fetch-site"), header(headers, ORIGIN.as_str())) {
        ("same-origin" | "none", _) | ("", "") => false,
        ("", origin) => origin.split_once("://").is_none_or(|(_, origin)| origin != host(request)),
        _ => true,
    }
}

/// Refuses such a request. Without `Sec-Fetch-Site`, the cause may be a proxy that changes `Host`.
pub(crate) fn refuse_origin(request: &Request, reason: &str) -> ApiError {
    if request.headers().contains_key("sec-fetch-site") {
        return ApiError::Forbidden(reason.to_owned());
    }
    let (origin, host) = (short(header(request.headers(), ORIGIN.as_str())), short(host(request)));
    ApiError::Forbidden(format!(
        "{reason}: the page is at {origin}, but the header Host is {host}; a proxy must pass that header unchanged and with its port, as nginx does with `proxy_set_header Host $http_host`"
    ))
}

fn host(request: &Request) -> &str {
    request.uri().authority().map_or_else(|| header(request.headers(), HOST.as_str()), Authority::as_str)
}
