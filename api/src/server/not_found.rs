//! The answer to an unknown path. Its second line names the nearest path, because agents drop their data after a 404.
use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use crate::request::prefixes::is_remote_write;
use crate::request::reply;

/// Paths that people type into agents and scripts, by listener.
pub(super) const MAIN: &[&str] = &[
    REMOTE_WRITE,
    "/api/v1/push",
    "/api/v1/read",
    "/api/v1/query",
    "/api/v1/query_range",
    "/api/v1/labels",
    "/api/v1/series",
    "/api/v1/rules",
    "/api/v1/alerts",
    "/api/v1/targets",
    "/loki/api/v1/push",
    "/loki/api/v1/query",
    "/loki/api/v1/query_range",
    "/loki/api/v1/labels",
    "/loki/api/v1/series",
    "/loki/api/v1/rules",
    "/loki/api/v1/tail",
    "/v1/metrics",
    "/v1/logs",
    "/v1/traces",
    "/otlp/v1/metrics",
    "/otlp/v1/logs",
    "/api/search",
    "/api/mcp",
    "/admin/v1/cluster",
    "/admin/v1/nodes",
    "/admin/v1/shards",
    "/federate",
    "/metrics",
    "/ready",
    "/-/healthy",
];
pub(super) const OTLP: &[&str] = &["/v1/metrics", "/v1/logs", "/v1/traces"];
pub(super) const JAEGER: &[&str] = &["/api/traces"];
pub(super) const ZIPKIN: &[&str] = &["/api/v2/spans"];

const REMOTE_WRITE: &str = "/api/v1/write";
/// Bytes at the end of a path that are compared.
const COMPARED_BYTES_MAX: usize = 100;

/// Answers a request to a listener that has the paths `known`.
pub(super) fn respond(request: &Request, known: &[&str]) -> Response {
    let advice = match is_remote_write(request.headers()) {
        true if known.contains(&REMOTE_WRITE) => format!("The path for remote write is {REMOTE_WRITE}"),
        true => format!("Remote write goes to {REMOTE_WRITE} on the port of listen.http, 9090 by default"),
        false => format!("The nearest path on this port is {}", nearest(request.uri().path(), known)),
    };
    reply::text(StatusCode::NOT_FOUND, format!("404 page not found\n{advice}\n"))
}

/// The longest known path at the end of `path`, as after a doubled prefix. Otherwise one with the same last and
/// first segments, and the fewest edits.
fn nearest<'k>(path: &str, known: &[&'k str]) -> &'k str {
    let path = path.trim_end_matches('/');
    let path = &path[path.ceil_char_boundary(path.len().saturating_sub(COMPARED_BYTES_MAX))..];
    let behind_prefix = known.iter().filter(|known| path.ends_with(**known)).max_by_key(|known| known.len());
    let last_segment = path.rfind('/').map_or(path, |slash| &path[slash..]);
    let first_segment = path.split('/').nth(1);
    let distance = |known: &&&str| {
        (!known.ends_with(last_segment), known.split('/').nth(1) != first_segment, strsim::levenshtein(path, known))
    };
    behind_prefix.or_else(|| known.iter().min_by_key(distance)).copied().unwrap_or("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_mistakes_lead_to_the_right_path() {
        for (path, expected) in [
            ("/api/v1/wirte", "/api/v1/write"),
            ("/api/v1/write/", "/api/v1/write"),
            ("/write", "/api/v1/write"),
            ("/loki/api/v1/push/loki/api/v1/push", "/loki/api/v1/push"),
            ("/loki/v1/push", "/loki/api/v1/push"),
            ("/v1/traces/v1/traces", "/v1/traces"),
            ("/v1/trace", "/v1/traces"),
        ] {
            assert_eq!(nearest(path, MAIN), expected, "{path}");
        }
    }
}
