//! Signing in with a browser: a page takes a token, and the browser keeps it in a cookie that scripts cannot read.
use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::{get, post};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, LOCATION, SET_COOKIE};
use http::{HeaderValue, StatusCode};

use crate::request::reply;
use crate::state::Api;

const COOKIE: &str = "trine_token";
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const PAGE: &str = "<!doctype html>
<html lang=\"en\">
<head>
<meta charset=\"utf-8\">
<meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">
<title>Trine: sign in</title>
<style>:root{color-scheme:light dark}body{margin:15vh auto;max-width:22rem;padding:1rem;font:1rem/1.5 system-ui,sans-serif}\
input,button{box-sizing:border-box;width:100%;margin-top:.5rem;padding:.5rem;font:inherit}</style>
</head>
<body>
<h1>Trine</h1>
<form method=\"post\" action=\"login\">
<label for=\"token\">Token</label>
<input id=\"token\" name=\"token\" type=\"password\" autocomplete=\"current-password\" required autofocus>
<button>Sign in</button>
</form>
<p>MESSAGE</p>
</body>
</html>
";

pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/login", get(|| async { page(StatusCode::OK, "") }).post(sign_in))
        .route("/logout", post(sign_out))
}

fn page(status: StatusCode, message: &'static str) -> Response {
    let mut response = reply::with_type(status, "text/html; charset=utf-8", PAGE.replace("MESSAGE", message));
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

async fn sign_in(State(api): State<Api>, request: Request) -> Response {
    let is_https = request.headers().get("x-forwarded-proto").is_some_and(|proto| proto == "https");
    let Ok(body) = axum::body::to_bytes(request.into_body(), 4096).await else {
        return page(StatusCode::BAD_REQUEST, "The form is too long.");
    };
    let token = token_in(&body);
    let table = api.access();
    let holder = table.find(&token).filter(|holder| api.now_ms() < holder.ends_ms);
    // Without a path, the browser sends the cookie only below the prefix at which a proxy serves this node.
    let cookie = format!("{COOKIE}={token}; HttpOnly; SameSite=Strict{}", if is_https { "; Secure" } else { "" });
    match HeaderValue::try_from(cookie) {
        Ok(cookie) if holder.is_some() => {
            let mut response = reply::empty(StatusCode::SEE_OTHER);
            response.headers_mut().insert(SET_COOKIE, cookie);
            response.headers_mut().insert(LOCATION, HeaderValue::from_static("./"));
            response
        }
        _ => page(StatusCode::FORBIDDEN, "This token is not known. It may have expired or been revoked."),
    }
}

/// Lets the browser forget its token.
async fn sign_out() -> Response {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    if let Ok(cookie) = HeaderValue::try_from(format!("{COOKIE}=; HttpOnly; SameSite=Strict; Max-Age=0")) {
        response.headers_mut().insert(SET_COOKIE, cookie);
    }
    response
}

fn token_in(form: &Bytes) -> String {
    let mut fields = form_urlencoded::parse(form);
    fields.find(|(name, _)| name == "token").map(|(_, value)| value.trim().to_owned()).unwrap_or_default()
}

/// The value in a `Cookie` header.
pub(super) fn value_in(cookies: &str) -> Option<&str> {
    cookies.split(';').filter_map(|pair| pair.trim().split_once('=')).find(|(name, _)| *name == COOKIE).map(|(_, v)| v)
}
