//! gRPC services as routes of the same port as REST.
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;

use crate::error::ApiError;
use crate::request::answer;
use crate::request::connection::Connection;
use crate::request::tenant::tenants_of;
use crate::state::Api;

/// Bytes reserved for a query before its message is read, which a generated service does.
const RESERVE_BYTES: usize = 1 << 20;

/// All services.
pub(crate) fn routes(api: &Api) -> Router {
    // Exports are charged as they arrive.
    let queries = crate::tempo::services(Router::new(), api).layer(from_fn_with_state(api.clone(), around_query));
    crate::otlp::services(queries, api).merge(crate::loki::services(api))
}

async fn around_query(State(api): State<Api>, request: Request, next: Next) -> Response {
    run_listed(&api, request, next).await.unwrap_or_else(|error| error.to_grpc().into_http())
}

async fn run_listed(api: &Api, mut request: Request, next: Next) -> Result<Response, ApiError> {
    let Ok(tenant) = tenants_of(request.headers(), api.config().require_tenant, "tempo_search") else {
        // The service reads the message, and then refuses and counts the request.
        let _held = api.budget().take(RESERVE_BYTES)?;
        return Ok(next.run(request).await);
    };
    let _held = api.budget().for_tenant(&tenant).take(RESERVE_BYTES)?;
    let listed = api.list(&tenant, "traceql", request.uri().path());
    let connection = request.extensions().get::<Connection>().cloned();
    request.extensions_mut().insert(listed.clone());
    let response = listed.run(async { Ok::<_, ApiError>(next.run(request).await) }).await?;
    answer::send(listed, connection, response)
}
