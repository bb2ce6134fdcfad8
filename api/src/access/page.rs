//! The pages around a sign-in. They have no scripts.
use axum::response::Response;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, LOCATION, REFERRER_POLICY};
use http::{HeaderValue, StatusCode};

use crate::request::reply;

const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const START: &str = "<!doctype html>
<html lang=\"en\">
<head>
<meta charset=\"utf-8\">
<meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">
<title>Trine: sign in</title>
<style>:root{color-scheme:light dark}\
body{margin:15vh auto;max-width:26rem;padding:1rem;font:1rem/1.5 system-ui,sans-serif;overflow-wrap:anywhere}\
input,button,.button{display:block;box-sizing:border-box;width:100%;margin:.5rem 0;padding:.5rem;font:inherit}\
.button{margin-bottom:2rem;border-radius:.25rem;background:#1f5fbf;color:#fff;text-align:center;text-decoration:none}\
code{user-select:all}</style>
</head>
<body>
<main>
<h1>Trine</h1>
";

/// `body` is HTML, with all foreign text [`escaped`].
pub(super) fn page(status: StatusCode, body: &str) -> Response {
    let html = format!("{START}{body}</main>\n</body>\n</html>\n");
    let mut response = reply::with_type(status, "text/html; charset=utf-8", html);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    // The address of a callback has the code.
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("strict-origin"));
    response
}

pub(super) fn see_other(location: &str) -> Response {
    let mut response = reply::empty(StatusCode::SEE_OTHER);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.headers_mut().extend(HeaderValue::try_from(location).ok().map(|location| (LOCATION, location)));
    response
}

pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
