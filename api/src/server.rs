//! Routers of the listeners, and serving one: REST and gRPC share a port over HTTP/1.1 and h2c.
mod clean_path;
mod compression;
mod connections;
mod cors;
mod deadline;
mod drain;
pub(crate) mod grpc;
mod listen;
mod not_found;
mod path_prefix;
#[cfg(test)]
mod tests;
mod tls;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::middleware::{Next, from_fn_with_state, map_request};
use axum::response::Response;
use axum::routing::{MethodRouter, any};
use http::StatusCode;
use tower::Layer;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::{DefaultPredicate, Predicate, SizeAbove};
use trine_query::rules::group::Language;

pub use connections::Connections;
pub use listen::{serve, serve_with};
pub use tls::Tls;

use crate::admin::{self, Admin};
use crate::receivers::with_tenant;
use crate::request::prefixes::is_remote_write;
use crate::request::reply;
use crate::ruler::{shown_rules, silences};
use crate::state::Api;
use crate::ui::{self, home, links};
use crate::{access, deletions, explain, loki, mcp, otlp, prom, receivers, savings, tempo};

/// Every API path of every protocol: the main port, and again where Loki, Tempo and Mimir clients expect it.
pub fn main_router(api: &Api, admin: Arc<dyn Admin>) -> Router {
    let rest = Router::new()
        .merge(prom::routes())
        .merge(loki::routes())
        .route("/api/prom/push", shared_push())
        .merge(tempo::routes())
        .merge(mcp::routes())
        .merge(otlp::routes())
        .merge(admin::routes(api, admin))
        .merge(admin::health_routes())
        .merge(home::routes())
        .merge(ui::routes())
        .merge(links::routes())
        .merge(explain::routes())
        .merge(deletions::routes())
        .merge(savings::routes())
        .merge(silences::routes())
        .merge(access::routes());
    let port = Port { api: api.clone(), has_ui: true };
    let all = finish(rest, api, not_found::MAIN).merge(grpc::routes(api)).layer(from_fn_with_state(port, around_all));
    path_prefix::serve_below(all, api)
}

/// Grafana Cloud's remote write and Loki's first push, told apart by their headers.
fn shared_push() -> MethodRouter<Api> {
    let (metrics, logs) = (prom::mimir_push(), loki::legacy_push());
    any(move |State(api): State<Api>, request: Request| {
        let route = if is_remote_write(request.headers()) { metrics } else { logs };
        Handler::call(route, request, api)
    })
}

/// [`main_router`] for Loki's port, which shows no rules but those of logs.
pub fn loki_router(api: &Api, admin: Arc<dyn Admin>) -> Router {
    with_rules(api, admin, Language::LogQl)
}

/// [`main_router`] for Mimir's port, which shows no rules but those of metrics.
pub fn mimir_router(api: &Api, admin: Arc<dyn Admin>) -> Router {
    with_rules(api, admin, Language::PromQl)
}

fn with_rules(api: &Api, admin: Arc<dyn Admin>, language: Language) -> Router {
    main_router(api, admin).layer(map_request(move |mut request: Request| async move {
        shown_rules::choose(request.headers_mut(), language);
        request
    }))
}

/// OTLP over HTTP on its own port: `/v1/*`.
pub fn otlp_http_router(api: &Api) -> Router {
    guarded(finish(otlp::http_routes(), api, not_found::OTLP), api)
}

/// OTLP over gRPC on its own port.
pub fn otlp_grpc_router(api: &Api) -> Router {
    let text = "This port is for OpenTelemetry over gRPC. OpenTelemetry over HTTP has a port of its own: listen.otlp_http, 4318 by default\n";
    let routes = grpc::routes(api).fallback(move || async move { reply::text(StatusCode::NOT_FOUND, text) });
    guarded(routes, api)
}

/// Jaeger's collector over gRPC. Requests without a tenant are of `tenant`, if it is not empty.
pub fn jaeger_grpc_router(api: &Api, tenant: &str) -> Router {
    with_tenant(guarded(receivers::jaeger_grpc_routes().with_state(api.clone()), api), tenant)
}

/// Jaeger's collector over HTTP.
pub fn jaeger_http_router(api: &Api, tenant: &str) -> Router {
    with_tenant(guarded(finish(receivers::jaeger_http_routes(), api, not_found::JAEGER), api), tenant)
}

/// Zipkin's collector.
pub fn zipkin_router(api: &Api, tenant: &str) -> Router {
    // Outside of the routes, so that the path is another one before they are chosen.
    let routes = guarded(finish(receivers::zipkin_routes(), api, not_found::ZIPKIN), api);
    let any_path = Router::new().fallback_service(map_request(receivers::to_zipkins_path).layer(routes));
    with_tenant(any_path, tenant)
}

/// Lets nobody past without the credentials that a route asks for, and ends requests that hang.
fn guarded(routes: Router, api: &Api) -> Router {
    path_prefix::serve_below(
        routes.layer(from_fn_with_state(Port { api: api.clone(), has_ui: false }, around_all)),
        api,
    )
}

/// State of the steps around all routes of a listener.
#[derive(Clone)]
struct Port {
    api: Api,
    has_ui: bool,
}

/// These steps share one layer, as those of [`around_rest`] do.
async fn around_all(State(port): State<Port>, mut request: Request, next: Next) -> Response {
    compression::allow_plain(request.headers_mut());
    let Port { api, has_ui } = port;
    let query_timeout = api.config().query_timeout(None);
    let limited = move |request: Request| deadline::layer(State(query_timeout), request, next);
    let checked = move |request: Request| access::layer(api, request, limited);
    compression::move_aside(if has_ui { ui::layer(request, checked).await } else { checked(request).await })
}

/// Adds what all REST routes share. `known` are the paths that the answer to an unknown one may name.
fn finish(routes: Router<Api>, api: &Api, known: &'static [&'static str]) -> Router {
    let compress = CompressionLayer::new().compress_when(DefaultPredicate::new().and(SizeAbove::new(256)));
    routes
        .method_not_allowed_fallback(|| async { reply::text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n") })
        .fallback(move |request: Request| async move { not_found::respond(&request, known) })
        .layer(from_fn_with_state(api.clone(), around_rest))
        .layer(compress)
        .with_state(api.clone())
}

/// These steps share one layer, because each layer clones all those below it for each request.
async fn around_rest(State(api): State<Api>, request: Request, next: Next) -> Response {
    let request = drain::wrap(request);
    if let Some(response) = clean_path::redirect(&request) {
        return response;
    }
    compression::mark(cors::run(&api, request, next).await)
}
