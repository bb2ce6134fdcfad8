//! `/admin/v1/tokens` and `/admin/v1/access`: who may send requests.
use async_trait::async_trait;
use axum::extract::Path;
use axum::{Extension, Json};
use bytes::Bytes;
use trine_protocol::admin::{AdminAccess, AdminToken, RotateRequest, TokenRequest, TokenSecret};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Refused, Routes, parse_like};
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::ApiError;

/// Manages tokens.
#[async_trait]
pub trait AccessAdmin {
    /// Returns all tokens with the latest use of their values.
    async fn tokens(&self) -> Vec<AdminToken>;

    /// Makes a token, and returns its value, which is not kept.
    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged>;

    /// Gives a token a new value.
    async fn rotate_token(&self, name: &str, request: RotateRequest) -> Result<TokenSecret, NotChanged>;

    async fn revoke_token(&self, name: &str) -> Result<(), NotChanged>;

    /// Returns the requests that were refused for their credentials, or would be.
    async fn access(&self) -> AdminAccess;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(tokens, create))
        .routes(routes!(rotate))
        .routes(routes!(revoke))
        .routes(routes!(access))
}

/// Reads a document. An empty body is an empty document.
fn read<T: serde::de::DeserializeOwned>(body: &[u8], example: &str) -> Result<T, ApiError> {
    parse_like(if body.is_empty() { b"{}" } else { body }, "a token", example)
}

/// Lists all tokens with the latest use of their values.
#[utoipa::path(get, path = "/admin/v1/tokens", responses((status = 200, body = Vec<AdminToken>)))]
async fn tokens(Known(node): Known) -> Json<Vec<AdminToken>> {
    Json(node.admin.tokens().await)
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
async fn create(Known(node): Known, body: Bytes) -> Result<(Extension<Changed>, Answer<TokenSecret>), Refused> {
    let example = "{\"name\": \"agents\", \"scopes\": [\"write\"], \"tenants\": [\"team-a\"]}";
    let request: TokenRequest = read(&body, example)?;
    let TokenRequest { name, scopes, tenants, .. } = &request;
    let text = [&[name.clone()][..], scopes, tenants].concat().join(" ");
    Ok((Extension(Changed(text)), node.admin.create_token(request).await.map(Json).map_err(Refused::from)))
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
async fn rotate(Known(node): Known, Path(name): Path<String>, body: Bytes) -> Answer<TokenSecret> {
    let request = read(&body, "{\"overlap_s\": 86400}")?;
    Ok(Json(node.admin.rotate_token(&name, request).await?))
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
async fn revoke(Known(node): Known, Path(name): Path<String>) -> Answer<serde_json::Value> {
    node.admin.revoke_token(&name).await?;
    Ok(Json(serde_json::json!({})))
}

/// Shows the treatment of requests without credentials, and lists those that were refused or would be.
#[utoipa::path(get, path = "/admin/v1/access", responses((status = 200, body = AdminAccess)))]
async fn access(Known(node): Known) -> Json<AdminAccess> {
    Json(node.admin.access().await)
}
