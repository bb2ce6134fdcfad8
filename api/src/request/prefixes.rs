//! The prefixes below which Prometheus' API is served again, and that of a proxy.
//!
//! Grafana Cloud's prefix is also that of Loki's first API, and both have a push there.
use http::HeaderMap;
use http::header::CONTENT_TYPE;

pub(crate) const MIMIR: &str = "/prometheus";
pub(crate) const CLOUD: &str = "/api/prom";
/// Header with the prefix that a proxy or this node has removed from the path.
pub(crate) const FORWARDED: &str = "x-forwarded-prefix";
/// First segments behind [`CLOUD`] that are Loki's.
const LOKI_SEGMENTS: [&str; 6] = ["label", "push", "query", "rules", "series", "tail"];
/// Headers that only senders of remote write have. The second is vmagent's, which changes the protocol after a 415.
const REMOTE_WRITE_HEADERS: [&str; 2] = ["x-prometheus-remote-write-version", "x-victoriametrics-remote-write-version"];

/// Returns the path at the root that `path` stands for.
pub(crate) fn at_root(path: &str) -> &str {
    let behind = |prefix: &str| path.strip_prefix(prefix).filter(|rest| rest.starts_with('/'));
    let is_loki = |rest: &str| rest.split('/').nth(1).is_some_and(|segment| LOKI_SEGMENTS.contains(&segment));
    behind(MIMIR).or_else(|| behind(CLOUD).filter(|rest| !is_loki(rest))).unwrap_or(path)
}

/// Returns the path of a URL as a prefix: empty, or with one slash before each segment. It never names another host.
pub(crate) fn path_of(url: &str) -> String {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let host_and_path = url.split_once("://").map_or(url, |(_, rest)| rest);
    let segments = host_and_path.split('/').skip(1).filter(|segment| !matches!(*segment, "" | "." | ".."));
    segments.map(|segment| format!("/{}", escaped(segment))).collect()
}

/// Returns the prefix that the client has written before the path of a request.
pub(crate) fn forwarded(headers: &HeaderMap) -> String {
    path_of(headers.get(FORWARDED).and_then(|value| value.to_str().ok()).unwrap_or_default())
}

/// Percent-encodes the bytes that cannot stand in an address.
pub(crate) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        // Browsers read a backslash as a slash, and `/\host` as another host.
        if byte.is_ascii_graphic() && byte != b'\\' {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

/// Whether the headers of a request announce remote write.
pub(crate) fn is_remote_write(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    REMOTE_WRITE_HEADERS.iter().any(|name| headers.contains_key(*name))
        || ["proto=prometheus.", "proto=io.prometheus."].iter().any(|message| content_type.contains(message))
}
