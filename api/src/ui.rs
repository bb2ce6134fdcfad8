//! The web UI: one page for all views, its files, and the overview that it starts from.
//!
//! Page and files hold no data, so they need no token. The sources are in `api/ui`.
mod files;
pub(crate) mod home;
pub(crate) mod links;
pub(crate) mod overview;
pub(crate) mod views;

use axum::Router;
use axum::extract::{Path, Request};
use axum::response::Response;
use axum::routing::get;
use http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};

use crate::request::reply;
use crate::state::Api;

/// The page may load only the node's own files. CodeMirror and uPlot write styles into the page.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
    connect-src 'self'; base-uri 'self'; form-action 'self'; frame-ancestors 'none'";
/// Element of the page that all its addresses are relative to.
const BASE: &str = "<base href=\"./\">";
/// Paths that are an API for programs and a view for browsers.
const SHARED_PATHS: [&str; 2] = ["/", "/rules"];

pub(crate) fn routes() -> Router<Api> {
    let view = || get(|request: Request| async move { page(request.uri().path()) });
    Router::new()
        .route("/graph", view())
        .route("/query", view())
        .route("/alerts", view())
        .route("/targets", view())
        .route("/ui", view())
        .route("/ui/", view())
        .route("/ui/{*view}", view())
        .route("/ui/assets/{name}", get(asset))
        .route("/trine/v1/overview", get(overview::overview))
        .merge(views::routes())
}

/// Middleware outside the check of tokens: a browser gets the page at the paths that programs use for something else.
pub(crate) async fn layer<F: Future<Output = Response>>(request: Request, next: impl FnOnce(Request) -> F) -> Response {
    let path = request.uri().path();
    if !SHARED_PATHS.contains(&path) {
        return next(request).await;
    }
    let is_view = matches!(*request.method(), Method::GET | Method::HEAD) && wants_html(request.headers());
    let mut response = if is_view { page(path) } else { next(request).await };
    response.headers_mut().insert(VARY, HeaderValue::from_static("Accept, Accept-Encoding"));
    response
}

/// Whether a browser asks for a page.
pub(crate) fn wants_html(headers: &HeaderMap) -> bool {
    headers.get_all(ACCEPT).iter().any(|value| value.to_str().is_ok_and(|value| value.contains("text/html")))
}

/// Relative address of the root, as seen from a path. A proxy may serve the node below any prefix.
fn way_to_root(path: &str) -> String {
    match path.matches('/').count() {
        0 | 1 => "./".to_owned(),
        slashes => "../".repeat(slashes - 1),
    }
}

/// Sends a browser to the page that asks for a token.
pub(crate) fn to_login(path: &str) -> Response {
    let mut response = reply::empty(StatusCode::SEE_OTHER);
    if let Ok(location) = HeaderValue::try_from(way_to_root(path) + "login") {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

fn page(path: &str) -> Response {
    let html = files::INDEX.replacen(BASE, &format!("<base href=\"{}\">", way_to_root(path)), 1);
    let mut response = reply::with_type(StatusCode::OK, "text/html; charset=utf-8", html);
    for (name, value) in [
        (CACHE_CONTROL, "no-store"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // Addresses hold queries.
        (REFERRER_POLICY, "same-origin"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn asset(Path(name): Path<String>, headers: HeaderMap) -> Response {
    match files::find(&name) {
        Some(file) => file.respond(&headers),
        None => reply::text(StatusCode::NOT_FOUND, "This release of the web UI has no such file. Reload the page.\n"),
    }
}
