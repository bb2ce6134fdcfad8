//! gRPC services as routes of the same port as REST.
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;

use crate::state::Api;

/// Bytes reserved for a query before its message is read, which a generated service does.
const RESERVE_BYTES: usize = 1 << 20;

/// All services.
pub(crate) fn routes(api: &Api) -> Router {
    // Exports are charged as they arrive.
    let queries = crate::tempo::services(Router::new(), api).layer(from_fn_with_state(api.clone(), reserve));
    crate::otlp::services(queries, api).merge(crate::loki::services(api))
}

async fn reserve(State(api): State<Api>, request: Request, next: Next) -> Response {
    match api.budget().take(RESERVE_BYTES) {
        Ok(_held) => next.run(request).await,
        Err(error) => error.to_grpc().into_http(),
    }
}
