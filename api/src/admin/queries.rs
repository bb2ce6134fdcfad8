//! `/admin/v1/queries`: the running queries of all nodes.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Path;
use http::StatusCode;
use trine_protocol::admin::AdminQueries;
use utoipa_axum::routes;

use super::handler::{Known, Refused, Routes};
use crate::backend::NotChanged;

/// Asks all nodes for their queries.
#[async_trait]
pub trait QueriesAdmin {
    /// Returns all running queries. With an id, it stops that query and returns only it.
    async fn queries(&self, stop: Option<&str>) -> AdminQueries;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(running_queries)).routes(routes!(stop_query))
}

/// Shows the queries that clients wait for.
#[utoipa::path(get, path = "/admin/v1/queries", responses((status = 200, body = AdminQueries)))]
async fn running_queries(Known(node): Known) -> Json<AdminQueries> {
    Json(node.admin.queries(None).await)
}

/// Stops a query. Its client gets an error.
#[utoipa::path(
    delete,
    path = "/admin/v1/queries/{id}",
    params(("id" = String, Path, description = "id of the query")),
    responses(
        (status = 204, description = "the query is stopped"),
        (status = 404, description = "the query has ended"),
        (status = 503, description = "a node that may have the query does not answer")
    )
)]
async fn stop_query(Known(node): Known, Path(id): Path<String>) -> Result<StatusCode, Refused> {
    let AdminQueries { queries, silent } = node.admin.queries(Some(&id)).await;
    let error = match silent.first() {
        _ if !queries.is_empty() => return Ok(StatusCode::NO_CONTENT),
        Some(name) => {
            NotChanged::Unavailable(format!("node {name} does not list its queries, and no other node has this one"))
        }
        None => NotChanged::Unknown(format!("no query {id:?} is running; it may have ended")),
    };
    Err(error.into())
}
