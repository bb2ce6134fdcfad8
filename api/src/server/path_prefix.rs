//! Serves all routes again below the path of the external URL, for a proxy that keeps its prefix.
//!
//! The prefix is removed before any other step, so access rules and routes see the same path.
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use http::header::LOCATION;
use http::{HeaderValue, StatusCode, Uri};
use tower::{ServiceExt, service_fn};

use crate::request::prefixes::{FORWARDED, MIMIR, path_of};
use crate::request::reply;
use crate::state::Api;

/// A path that is a route as it stands keeps its meaning, because the proxy may have removed the prefix already. So the
/// prefix `/trine` leaves `/trine/v1/overview` alone.
pub(super) fn serve_below(routes: Router, api: &Api) -> Router {
    let prefix = path_of(&api.config().external_url);
    let Some(header) = HeaderValue::from_str(&prefix).ok().filter(|header| !header.is_empty()) else { return routes };
    // Mimir's prefix only repeats routes of the root, but it would hide the UI's page `/rules`.
    let unchanged = if prefix == MIMIR { Router::new() } else { routes.clone() };
    // Builds the service of each route now, and not for each request.
    let routes: Router = routes.with_state(());
    unchanged.fallback_service(service_fn(move |mut request: Request| {
        let redirect = remove(&prefix, &header, &mut request);
        let routes = routes.clone();
        async move {
            match redirect {
                Some(response) => Ok(response),
                None => routes.oneshot(request).await,
            }
        }
    }))
}

/// Removes the prefix, and names it in a header as a proxy would. Returns a redirect if the path is only the prefix.
fn remove(prefix: &str, header: &HeaderValue, request: &mut Request) -> Option<Response> {
    let rest = request.uri().path_and_query()?.as_str().strip_prefix(prefix)?;
    if rest.is_empty() || rest.starts_with('?') {
        // The addresses in the UI's page are relative, so they need the slash.
        let mut response = reply::empty(StatusCode::TEMPORARY_REDIRECT);
        response.headers_mut().insert(LOCATION, HeaderValue::try_from(format!("{prefix}/{rest}")).ok()?);
        return Some(response);
    }
    if rest.starts_with('/') {
        let mut parts = request.uri().clone().into_parts();
        parts.path_and_query = Some(rest.parse().ok()?);
        *request.uri_mut() = Uri::from_parts(parts).ok()?;
        request.headers_mut().insert(FORWARDED, header.clone());
    }
    None
}
