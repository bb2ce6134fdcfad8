//! The OpenAPI document of the admin REST and of `/trine/v1`. `api/openapi.json` is its copy for the UI's types.
use axum::Json;
use serde_json::{Value, json};
use utoipa::OpenApi;

use super::rules;
use crate::{access, deletions, explain, ruler, savings, ui};

#[derive(OpenApi)]
#[openapi(info(
    title = "Trine admin API",
    description = "State and administration of a Trine cluster: nodes, shards and blocks, flushes, scrubs and repairs, settings, operations that move replicas and split shards, backups, the recovery of shards, spread log streams, cardinality, demoted labels, and the account of every fact. The paths below /trine/v1 serve one tenant. A node that does not know its cluster yet answers 503 with Retry-After."
))]
struct Document;

/// The handlers of `/trine/v1`. Their routers wrap them in a `Call`, so utoipa cannot collect them from there.
#[derive(OpenApi)]
#[openapi(paths(
    access::login::options,
    access::whoami::whoami,
    deletions::cancel,
    deletions::list,
    deletions::request,
    explain::route,
    ruler::silences::add,
    ruler::silences::alerting,
    ruler::silences::expire,
    rules::own_backtest,
    savings::drop::add,
    savings::drop::list,
    savings::drop::remove,
    savings::keep::rules::add,
    savings::keep::rules::list,
    savings::keep::rules::remove,
    savings::keep::trace::keep,
    savings::usage::route,
    ui::links::links,
    ui::overview::overview,
    ui::views::list,
    ui::views::remove,
    ui::views::save,
    ui::views::show,
))]
struct TenantPaths;

/// `GET /admin/v1/openapi.json`.
pub(super) async fn document() -> Json<Value> {
    let mut document = Document::openapi();
    document.merge(TenantPaths::openapi());
    for (tag, routes) in super::topics() {
        let mut topic = routes.into_openapi();
        for path in topic.paths.paths.values_mut() {
            for operation in
                [&mut path.get, &mut path.put, &mut path.post, &mut path.patch, &mut path.delete].into_iter().flatten()
            {
                operation.tags = Some(vec![tag.to_owned()]);
            }
        }
        document.merge(topic);
    }
    let mut document = json!(document);
    // utoipa would give both methods of one handler the same id.
    let methods = &mut document["paths"]["/trine/v1/explain"];
    methods["post"] = methods["get"].clone();
    methods["post"]["operationId"] = json!("explain_by_post");
    document["components"]["securitySchemes"] = json!({
        "token": {"type": "http", "scheme": "bearer", "description": "A token. /admin/v1 needs the scope admin."},
        "password": {"type": "http", "scheme": "basic", "description": "Any user, with such a token as the password."},
    });
    // The empty requirement stands for a cluster whose `access.mode` is not `required`.
    document["security"] = json!([{"token": []}, {"password": []}, {}]);
    for (path, methods) in document["paths"].as_object_mut().into_iter().flatten() {
        for operation in methods.as_object_mut().into_iter().flat_map(|methods| methods.values_mut()) {
            add_shared_parts(path, operation);
        }
    }
    Json(document)
}

/// Adds the refusals and the header that the steps around a handler bring.
fn add_shared_parts(path: &str, operation: &mut Value) {
    operation["responses"]["401"] = json!({"description": "the token is missing, unknown or expired"});
    operation["responses"]["403"] = json!({"description": "the token lacks the scope or the tenant"});
    if path.starts_with("/trine/v1/") && !["/trine/v1/overview", "/trine/v1/whoami"].contains(&path) {
        let mut parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
        parameters.push(json!({
            "name": "X-Scope-OrgID",
            "in": "header",
            "description": "Tenant of the request.",
            "schema": {"type": "string"},
        }));
        operation["parameters"] = Value::Array(parameters);
    }
}
