//! Redirects from paths with empty or dot segments to their clean form, as Prometheus, Loki and Tempo do.
//!
//! Clients ask for such paths when their base URL ends in a slash: `http://trine:9090/` and `/loki/api/v1/push`.
use axum::extract::Request;
use axum::response::Response;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderValue, Method, StatusCode, Uri};

use crate::request::{prefixes, reply};

/// Answers a request whose path is not clean. gRPC clients follow no redirects, so their requests go on as they are.
pub(super) fn redirect(request: &Request) -> Option<Response> {
    let is_grpc = request.headers().get(CONTENT_TYPE).is_some_and(|v| v.as_bytes().starts_with(b"application/grpc"));
    let location = location(request.uri()).filter(|_| !is_grpc)?;
    let location = format!("{}{location}", prefixes::forwarded(request.headers()));
    if !matches!(*request.method(), Method::GET | Method::HEAD) && is_unclean_group(request.uri().path()) {
        let text = "empty, `.` and `..` segments are not allowed in the path of a rule group\n";
        return Some(reply::text(StatusCode::BAD_REQUEST, text));
    }
    // After a 301 most clients turn a POST into a GET without its body. After a 307 they send the same request again.
    let status = match *request.method() {
        Method::GET | Method::HEAD => StatusCode::MOVED_PERMANENTLY,
        _ => StatusCode::TEMPORARY_REDIRECT,
    };
    let mut response = reply::text(status, format!("{status}: {location}\n"));
    if let Ok(location) = HeaderValue::try_from(location) {
        response.headers_mut().insert(LOCATION, location);
    }
    Some(response)
}

/// Whether segments behind the ruler's base path would go. The rest may name another group, or a whole namespace, which a redirected
/// request would then change.
fn is_unclean_group(path: &str) -> bool {
    let names =
        ["/config/v1/rules/", "/api/v1/rules/", "/api/prom/rules/"].iter().find_map(|base| path.split_once(base));
    names.is_some_and(|(_, names)| names.split('/').any(|segment| matches!(segment, "" | "." | "..")))
}

/// Clean path with the query string, unless the path is clean already. It never names another host.
fn location(uri: &Uri) -> Option<String> {
    let path = clean(uri.path())?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    Some(prefixes::escaped(&(path + &query)))
}

/// Path without empty, `.` and `..` segments, as Go's `path.Clean` makes it but with its last slash. Percent-encoded
/// characters stay as they are. `None` if nothing changes.
fn clean(path: &str) -> Option<String> {
    if !path.starts_with('/') || !(path.contains("//") || path.contains("/.")) {
        return None;
    }
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    let last_slash = if path.ends_with('/') && !segments.is_empty() { "/" } else { "" };
    let clean = format!("/{}{last_slash}", segments.join("/"));
    (clean != path).then_some(clean)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn location_of(uri: &str) -> Option<String> {
        location(&uri.parse().unwrap())
    }

    #[test]
    fn empty_and_dot_segments_go_and_the_rest_stays() {
        for (uri, expected) in [
            ("//loki/api/v1/labels", Some("/loki/api/v1/labels")),
            (
                "/loki//api///v1/labels?query=%7Ba%3D%22//%22%7D&b",
                Some("/loki/api/v1/labels?query=%7Ba%3D%22//%22%7D&b"),
            ),
            ("//api/v1/label/a%2F%2Fb/values", Some("/api/v1/label/a%2F%2Fb/values")),
            ("/a//b/", Some("/a/b/")),
            ("/a/./b", Some("/a/b")),
            ("/a/../b?", Some("/b?")),
            ("/a/../../..", Some("/")),
            ("//", Some("/")),
            ("http://other.example//ready", Some("/ready")),
            ("/", None),
            ("/a/b/", None),
            ("/a%2F%2Fb?c=//d/../e", None),
            ("/a/%2e%2e/b", None),
            ("/api/v2/search/tag/.foo/values", None),
            ("*", None),
        ] {
            assert_eq!(location_of(uri).as_deref(), expected, "{uri}");
        }
    }

    #[test]
    fn names_of_groups_are_not_cleaned() {
        for (path, expected) in [
            ("/loki/api/v1/rules//a", true),
            ("/prometheus/config/v1/rules/a/../b", true),
            ("/config/v1/rules/a/.", true),
            ("/api/prom/rules/a/", true),
            ("//config/v1/rules/a/b", false),
            ("/config/v1/rules/a/..b", false),
            ("/loki/api/v1//push", false),
        ] {
            assert_eq!(is_unclean_group(path), expected, "{path}");
        }
    }

    #[test]
    fn a_redirect_stays_on_the_host() {
        for (uri, expected) in [
            ("//evil.example/x", "/evil.example/x"),
            ("///evil.example", "/evil.example"),
            ("/.//evil.example", "/evil.example"),
            ("/a/..//evil.example/", "/evil.example/"),
            (r"//\evil.example", "/%5Cevil.example"),
            (r"/./\/evil.example", "/%5C/evil.example"),
        ] {
            assert_eq!(location_of(uri).as_deref(), Some(expected), "{uri}");
        }
    }

    proptest! {
        #[test]
        fn a_clean_path_is_clean(path in r"/[a.%/\\é]{0,12}") {
            let Ok(uri) = path.parse::<Uri>() else { return Ok(()) };
            if let Some(location) = location(&uri) {
                prop_assert!(location.starts_with('/') && !location.starts_with("//") && !location.contains('\\'));
                prop_assert_eq!(location_of(&location), None);
            }
        }
    }
}
