//! `/admin/v1/tokens` and `/admin/v1/access`: who may send requests.
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Json, Router};
use bytes::Bytes;
use trine_protocol::admin::{AdminAccess, AdminToken, RotateRequest, TokenRequest, TokenSecret};

use super::known::Known;
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::{ApiError, Family};
use crate::state::Api;
use crate::text::json_body;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/tokens", get(tokens).post(create))
        .route("/admin/v1/tokens/{name}", delete(revoke))
        .route("/admin/v1/tokens/{name}/rotate", post(rotate))
        .route("/admin/v1/access", get(access))
}

fn respond<T: serde::Serialize>(result: Result<T, NotChanged>) -> Response {
    match result {
        Ok(document) => Json(document).into_response(),
        Err(refused) => ApiError::from(refused).respond(Family::Admin),
    }
}

/// Reads a document. An empty body is an empty document.
fn read<T: serde::de::DeserializeOwned>(body: &Bytes, example: &str) -> Result<T, NotChanged> {
    let body = if body.is_empty() { b"{}" } else { &**body };
    let wrong = |error| NotChanged::Invalid(format!("not a token: {error}. Send a document like {example}"));
    json_body::parse_object(body).map_err(wrong)
}

/// Lists all tokens with the latest use of their values.
#[utoipa::path(get, path = "/admin/v1/tokens", responses((status = 200, body = Vec<AdminToken>)))]
pub(super) async fn tokens(Known(api): Known) -> Json<Vec<AdminToken>> {
    Json(api.admin().tokens().await)
}

/// Makes a token and shows its value, this once.
#[utoipa::path(
    post,
    path = "/admin/v1/tokens",
    request_body = TokenRequest,
    responses(
        (status = 200, body = TokenSecret),
        (status = 400, description = "the name, a scope or a tenant is not valid"),
        (status = 409, description = "there is a token of this name, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn create(Known(api): Known, body: Bytes) -> Response {
    let example = "{\"name\": \"agents\", \"scopes\": [\"write\"], \"tenants\": [\"team-a\"]}";
    let request = match read::<TokenRequest>(&body, example) {
        Ok(request) => request,
        Err(refused) => return respond::<()>(Err(refused)),
    };
    let TokenRequest { name, scopes, tenants, .. } = &request;
    let text = [&[name.clone()][..], scopes, tenants].concat().join(" ");
    (Extension(Changed(text)), respond(api.admin().create_token(request).await)).into_response()
}

/// Gives a token a new value and shows it, this once. The old value still counts for some time.
#[utoipa::path(
    post,
    path = "/admin/v1/tokens/{name}/rotate",
    params(("name" = String, Path, description = "name of the token")),
    request_body = RotateRequest,
    responses(
        (status = 200, body = TokenSecret),
        (status = 404, description = "no token has this name"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn rotate(Known(api): Known, Path(name): Path<String>, body: Bytes) -> Response {
    respond(match read::<RotateRequest>(&body, "{\"overlap_s\": 86400}") {
        Ok(request) => api.admin().rotate_token(&name, request).await,
        Err(refused) => Err(refused),
    })
}

/// Revokes a token with all of its values.
#[utoipa::path(
    delete,
    path = "/admin/v1/tokens/{name}",
    params(("name" = String, Path, description = "name of the token")),
    responses(
        (status = 200, body = Object, description = "no node accepts the token any more, at the latest after 5 s"),
        (status = 404, description = "no token has this name"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn revoke(Known(api): Known, Path(name): Path<String>) -> Response {
    respond(api.admin().revoke_token(&name).await.map(|()| serde_json::json!({})))
}

/// Shows the treatment of requests without credentials, and lists those that were refused or would be.
#[utoipa::path(get, path = "/admin/v1/access", responses((status = 200, body = AdminAccess)))]
pub(super) async fn access(Known(api): Known) -> Json<AdminAccess> {
    Json(api.admin().access().await)
}
