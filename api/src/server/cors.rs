//! CORS: which web pages may use an API from a browser.
//!
//! Prometheus' API allows any page, and so does Prometheus. OTLP's paths allow the origins of the settings, as a collector
//! does. Only a listed origin may send credentials, and only there. So no other page reads with the rights that its user
//! has at a proxy.
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};

use crate::access::is_otlp;
use crate::request::{prefixes, reply};
use crate::state::Api;

/// Runs a REST route, and adds the headers of its API.
pub(super) async fn run(api: &Api, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    if is_otlp(path) {
        export(&api.config().otlp_origins, request, next).await
    } else if prefixes::at_root(path).starts_with("/api/v1/") {
        prometheus(request, next).await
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
    let allowed = permission(origins, request.headers());
    let asked = request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    if request.method() == Method::OPTIONS && asked {
        return preflight(allowed, request.headers());
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.append(VARY, HeaderValue::from_static("Origin"));
    if let Some(allowed) = allowed {
        headers.extend(allowed);
        // Exporters wait so long before they repeat a request.
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Retry-After"));
    }
    response
}

/// Answer to the question that a browser asks before it sends an export.
fn preflight(allowed: Option<HeaderMap>, asked: &HeaderMap) -> Response {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    let vary = "Origin, Access-Control-Request-Method, Access-Control-Request-Headers";
    headers.insert(VARY, HeaderValue::from_static(vary));
    if let Some(allowed) = allowed {
        headers.extend(allowed);
        headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
        // Exporters add headers of their own, such as the tenant.
        if let Some(names) = asked.get(ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
    }
    response
}

/// Headers that let the page of a request send and read the answer, if it may.
fn permission(origins: &[String], headers: &HeaderMap) -> Option<HeaderMap> {
    let origin = headers.get(ORIGIN)?;
    let text = origin.to_str().ok()?;
    let mut fitting = origins.iter().filter(|pattern| matches(pattern, text)).peekable();
    let is_any = *fitting.peek()? == "*";
    let mut allowed = HeaderMap::new();
    // A beacon always has credentials, and browsers accept those only beside the origin itself.
    if fitting.any(|pattern| names_domain(pattern)) {
        allowed.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        allowed.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    } else {
        allowed
            .insert(ACCESS_CONTROL_ALLOW_ORIGIN, if is_any { HeaderValue::from_static("*") } else { origin.clone() });
    }
    Some(allowed)
}

/// Whether a pattern fixes the end of the host. Any site can have an origin that fits `https://*` or `null`.
fn names_domain(pattern: &str) -> bool {
    let host_and_port = pattern.split_once("://").map_or(pattern, |(_, rest)| rest);
    let host = host_and_port.split(':').next().unwrap_or_default();
    !host.ends_with('*') && !pattern.eq_ignore_ascii_case("null")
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
    fn only_origins_of_the_settings_are_allowed_and_only_named_ones_with_credentials() {
        for (origins, origin, allowed) in [
            (&["*"][..], "https://a.com", Some(("*", false))),
            (&[], "https://a.com", None),
            (&["https://a.com"], "https://a.com", Some(("https://a.com", true))),
            (&["https://a.com"], "https://a.com.evil.org", None),
            (&["https://a.com"], "http://a.com", None),
            (&["http://x", "https://*.a.com"], "https://shop.a.com", Some(("https://shop.a.com", true))),
            (&["https://*.a.com"], "https://a.com", None),
            (&["https://*.a.com"], "https://shop.a.com.evil.org", None),
            (&["http://localhost:*"], "http://localhost:3000", Some(("http://localhost:3000", true))),
            (&["*", "https://a.com"], "https://a.com", Some(("https://a.com", true))),
            (&["*", "https://a.com"], "https://b.com", Some(("*", false))),
            (&["https://*"], "https://a.com", Some(("https://a.com", false))),
            (&["https://a.*"], "https://a.com", Some(("https://a.com", false))),
            (&["http://*:3000"], "http://a.com:3000", Some(("http://a.com:3000", false))),
            (&["null"], "null", Some(("null", false))),
        ] {
            let origins: Vec<String> = origins.iter().map(|text| (*text).to_owned()).collect();
            let headers = HeaderMap::from_iter([(ORIGIN, HeaderValue::from_static(origin))]);
            let found = permission(&origins, &headers);
            let found = found.as_ref().map(|found| {
                (
                    found[ACCESS_CONTROL_ALLOW_ORIGIN].to_str().unwrap(),
                    found.contains_key(ACCESS_CONTROL_ALLOW_CREDENTIALS),
                )
            });
            assert_eq!(found, allowed, "{origins:?} {origin}");
        }
        assert_eq!(permission(&["*".to_owned()], &HeaderMap::new()), None);
    }
}
