//! CORS: which web pages may use an API from a browser.
//!
//! Prometheus' API allows any page, and so does Prometheus. OTLP's paths allow the origins of the settings, as a collector
//! does. No answer allows credentials. So a page never acts with the rights that its user has at a proxy.
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};

use crate::request::{prefixes, reply};
use crate::state::Api;

/// Paths to which the exporters of browsers send.
const EXPORTS: [&str; 3] = ["/v1/traces", "/v1/logs", "/v1/metrics"];

/// Runs a REST route, and adds the headers of its API.
pub(super) async fn run(api: &Api, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    if prefixes::at_root(path).starts_with("/api/v1/") {
        prometheus(request, next).await
    } else if EXPORTS.contains(&path) {
        export(&api.config().otlp_origins, request, next).await
    } else {
        next.run(request).await
    }
}

/// Any origin, and 204 to every `OPTIONS`, as in Prometheus.
async fn prometheus(request: Request, next: Next) -> Response {
    let has_origin = request.headers().contains_key(ORIGIN);
    let mut response = if request.method() == Method::OPTIONS {
        reply::empty(StatusCode::NO_CONTENT)
    } else {
        next.run(request).await
    };
    let headers = response.headers_mut();
    headers.append(VARY, HeaderValue::from_static("Origin"));
    // Whether or not this answer was compressed, another one may be.
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    if has_origin {
        for (name, value) in [
            (ACCESS_CONTROL_ALLOW_HEADERS, "Accept, Authorization, Content-Type, Origin"),
            (ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, OPTIONS"),
            (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
            (ACCESS_CONTROL_EXPOSE_HEADERS, "Date"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
    response
}

/// The `origins` of the settings, as in a collector's receiver.
async fn export(origins: &[String], request: Request, next: Next) -> Response {
    let allowed = allowed_origin(origins, request.headers());
    let asked = request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    if request.method() == Method::OPTIONS && asked {
        return preflight(allowed, request.headers());
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.append(VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = allowed {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        // Exporters wait so long before they repeat a request.
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Retry-After"));
    }
    response
}

/// Answer to the question that a browser asks before it sends an export.
fn preflight(allowed: Option<HeaderValue>, asked: &HeaderMap) -> Response {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    let vary = "Origin, Access-Control-Request-Method, Access-Control-Request-Headers";
    headers.insert(VARY, HeaderValue::from_static(vary));
    if let Some(origin) = allowed {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
        // Exporters add headers of their own, such as the tenant.
        if let Some(names) = asked.get(ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
    }
    response
}

/// Value of `Access-Control-Allow-Origin` for a request, if its page may read the answer.
fn allowed_origin(origins: &[String], headers: &HeaderMap) -> Option<HeaderValue> {
    let origin = headers.get(ORIGIN)?;
    if origins.iter().any(|pattern| pattern == "*") {
        return Some(HeaderValue::from_static("*"));
    }
    let text = origin.to_str().ok()?;
    origins.iter().any(|pattern| matches(pattern, text)).then(|| origin.clone())
}

/// Whether `pattern` is this origin. One `*` in it stands for any text, as in `https://*.example.com`.
fn matches(pattern: &str, origin: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern.eq_ignore_ascii_case(origin),
        Some((start, end)) => {
            origin.len() >= start.len() + end.len()
                && origin.get(..start.len()).is_some_and(|text| text.eq_ignore_ascii_case(start))
                && origin.get(origin.len() - end.len()..).is_some_and(|text| text.eq_ignore_ascii_case(end))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_origins_of_the_settings_are_allowed() {
        for (origins, origin, allowed) in [
            (&["*"][..], "https://a.com", Some("*")),
            (&[], "https://a.com", None),
            (&["https://a.com"], "https://a.com", Some("https://a.com")),
            (&["https://a.com"], "https://a.com.evil.org", None),
            (&["https://a.com"], "http://a.com", None),
            (&["http://x", "https://*.a.com"], "https://shop.a.com", Some("https://shop.a.com")),
            (&["https://*.a.com"], "https://a.com", None),
            (&["https://*.a.com"], "https://shop.a.com.evil.org", None),
            (&["http://localhost:*"], "http://localhost:3000", Some("http://localhost:3000")),
        ] {
            let origins: Vec<String> = origins.iter().map(|text| (*text).to_owned()).collect();
            let headers = HeaderMap::from_iter([(ORIGIN, HeaderValue::from_static(origin))]);
            let found = allowed_origin(&origins, &headers);
            assert_eq!(found.as_ref().map(|value| value.to_str().unwrap()), allowed, "{origins:?} {origin}");
        }
        assert_eq!(allowed_origin(&["*".to_owned()], &HeaderMap::new()), None);
    }
}
