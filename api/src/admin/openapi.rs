//! The OpenAPI document of the admin REST.
use axum::Json;
use serde_json::{Value, json};
use utoipa::OpenApi;

#[derive(OpenApi)]
#[openapi(info(
    title = "Trine admin API",
    description = "State and administration of a Trine cluster: nodes, shards and blocks, flushes, scrubs and repairs, settings, operations that move replicas and split shards, backups, the recovery of shards, spread log streams, cardinality, demoted labels, and the account of every fact. A node that does not know its cluster yet answers 503 with Retry-After."
))]
struct Document;

/// `GET /admin/v1/openapi.json`.
pub(super) async fn document() -> Json<Value> {
    let mut document = Document::openapi();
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
    document["components"]["securitySchemes"] = json!({
        "token": {"type": "http", "scheme": "bearer", "description": "A token with the scope admin."},
        "password": {"type": "http", "scheme": "basic", "description": "Any user, with such a token as the password."},
    });
    // The empty requirement stands for a cluster whose `access.mode` is not `required`.
    document["security"] = json!([{"token": []}, {"password": []}, {}]);
    let paths = document["paths"].as_object_mut().into_iter().flat_map(|paths| paths.values_mut());
    let operations = paths.filter_map(Value::as_object_mut).flat_map(|methods| methods.values_mut());
    for responses in operations.filter_map(|operation| operation.get_mut("responses")) {
        responses["401"] = json!({"description": "the token is missing, unknown or expired"});
        responses["403"] = json!({"description": "the token lacks the scope or the tenant"});
    }
    Json(document)
}
