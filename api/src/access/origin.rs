//! Tells the requests of the node's own pages from those that a page of another origin makes a browser send.
use http::header::{HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, Uri};

use super::header;
use crate::credentials::short;
use crate::error::ApiError;

/// Whether a page of another origin sends the request. Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost.
pub(crate) fn has_other_origin(headers: &HeaderMap, uri: &Uri) -> bool {
    match (header(headers, "sec-fetch-site"), header(headers, ORIGIN.as_str())) {
        ("same-origin" | "none", _) | ("", "") => false,
        ("", origin) => origin.split_once("://").is_none_or(|(_, origin)| origin != host(headers, uri)),
        _ => true,
    }
}

/// Refuses such a request. Without `Sec-Fetch-Site`, the cause may be a proxy that changes `Host`.
pub(crate) fn refuse_origin(headers: &HeaderMap, uri: &Uri, reason: &str) -> ApiError {
    if headers.contains_key("sec-fetch-site") {
        return ApiError::Forbidden(reason.to_owned());
    }
    let (origin, host) = (short(header(headers, ORIGIN.as_str())), short(host(headers, uri)));
    ApiError::Forbidden(format!(
        "{reason}: the page is at {origin}, but the header Host is {host}; a proxy must pass that header unchanged and with its port, as nginx does with `proxy_set_header Host $http_host`"
    ))
}

fn host<'a>(headers: &'a HeaderMap, uri: &'a Uri) -> &'a str {
    uri.authority().map_or_else(|| header(headers, HOST.as_str()), Authority::as_str)
}
