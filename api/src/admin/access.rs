//! `/admin/v1/tokens`, `/admin/v1/grants`, `/admin/v1/logins` and `/admin/v1/access`: who may send requests.
pub mod checks;

use async_trait::async_trait;
use axum::extract::Path;
use axum::{Extension, Json};
use bytes::Bytes;
use trine_protocol::admin::{
    AdminAccess, AdminGrant, AdminLogin, AdminToken, GrantRequest, RotateRequest, TokenRequest, TokenSecret,
};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Refused, Routes, parse_like};
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::ApiError;

/// Manages tokens, grants and logins.
#[async_trait]
pub trait AccessAdmin {
    /// Returns all tokens with the latest use of their values.
    async fn tokens(&self) -> Vec<AdminToken>;

    /// Makes a token, and returns its value, which is not kept.
    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged>;

    /// Gives a token a new value.
    async fn rotate_token(&self, name: &str, request: RotateRequest) -> Result<TokenSecret, NotChanged>;

    async fn revoke_token(&self, name: &str) -> Result<(), NotChanged>;

    fn grants(&self) -> Vec<AdminGrant>;

    /// Adds a grant, or replaces the one of its name.
    async fn set_grant(&self, name: &str, request: GrantRequest) -> Result<(), NotChanged>;

    async fn remove_grant(&self, name: &str) -> Result<(), NotChanged>;

    /// Returns the logins that have not ended, oldest first.
    fn logins(&self) -> Vec<AdminLogin>;

    /// Ends all logins of the people with this name or subject.
    async fn revoke_logins(&self, name: &str) -> Result<(), NotChanged>;

    /// Returns the requests that were refused for their credentials, or would be.
    async fn access(&self) -> AdminAccess;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(tokens, create))
        .routes(routes!(rotate))
        .routes(routes!(revoke))
        .routes(routes!(grants))
        .routes(routes!(set_grant, remove_grant))
        .routes(routes!(logins))
        .routes(routes!(revoke_logins))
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
        (status = 400, description = "the name, a scope, a tenant or a selector is not valid"),
        (status = 409, description = "there is a token of this name, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn create(Known(node): Known, body: Bytes) -> Result<(Extension<Changed>, Answer<TokenSecret>), Refused> {
    let example = "{\"name\": \"agents\", \"scopes\": [\"write\"], \"tenants\": [\"team-a\"]}";
    let request: TokenRequest = read(&body, example)?;
    let TokenRequest { name, scopes, tenants, only, .. } = &request;
    let text = [&[name.clone()][..], scopes, tenants, only].concat().join(" ");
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

/// Lists all grants.
#[utoipa::path(get, path = "/admin/v1/grants", responses((status = 200, body = Vec<AdminGrant>)))]
async fn grants(Known(node): Known) -> Json<Vec<AdminGrant>> {
    Json(node.admin.grants())
}

/// Adds a grant, or replaces the one of its name.
#[utoipa::path(
    put,
    path = "/admin/v1/grants/{name}",
    params(("name" = String, Path, description = "name of the grant")),
    request_body = GrantRequest,
    responses(
        (status = 200, body = Object, description = "all nodes apply the grant, at the latest after 5 s"),
        (status = 400, description = "the name, the issuer, a claim, a scope, a tenant or a selector is not valid"),
        (status = 409, description = "the cluster cannot take another grant, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn set_grant(
    Known(node): Known,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(Extension<Changed>, Json<serde_json::Value>), Refused> {
    let example = r#"{"issuer": "company", "claims": [{"name": "groups", "value": "shop"}], "scopes": ["read"], "tenants": ["prod"]}"#;
    let request: GrantRequest = parse_like(&body, "a grant", example)?;
    let GrantRequest { issuer, claims, scopes, tenants, only } = &request;
    let issuers = Vec::from_iter(node.api.issuers().names());
    if !issuers.contains(&issuer.as_str()) {
        let known = if issuers.is_empty() { "none".to_owned() } else { issuers.join(", ") };
        let reason = format!("this node's configuration has no issuer {issuer:?}; its [access.issuers] are: {known}");
        return Err(ApiError::BadRequest(reason).into());
    }
    let claims = Vec::from_iter(claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)));
    let text = [&[issuer.clone()][..], &claims, scopes, tenants, only].concat().join(" ");
    node.admin.set_grant(&name, request).await?;
    Ok((Extension(Changed(text)), Json(serde_json::json!({}))))
}

/// Removes a grant.
#[utoipa::path(
    delete,
    path = "/admin/v1/grants/{name}",
    params(("name" = String, Path, description = "name of the grant")),
    responses(
        (status = 200, body = Object, description = "no node applies the grant any more, at the latest after 5 s"),
        (status = 404, description = "no grant has this name"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn remove_grant(Known(node): Known, Path(name): Path<String>) -> Answer<serde_json::Value> {
    node.admin.remove_grant(&name).await?;
    Ok(Json(serde_json::json!({})))
}

/// Lists the people who are signed in.
#[utoipa::path(get, path = "/admin/v1/logins", responses((status = 200, body = Vec<AdminLogin>)))]
async fn logins(Known(node): Known) -> Json<Vec<AdminLogin>> {
    Json(node.admin.logins())
}

/// Ends all logins of a person.
#[utoipa::path(
    delete,
    path = "/admin/v1/logins/{name}",
    params(("name" = String, Path, description = "name or subject of the person")),
    responses(
        (status = 200, body = Object, description = "no node accepts the logins any more, at the latest after 5 s"),
        (status = 404, description = "nobody of this name is signed in"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn revoke_logins(Known(node): Known, Path(name): Path<String>) -> Answer<serde_json::Value> {
    node.admin.revoke_logins(&name).await?;
    Ok(Json(serde_json::json!({})))
}

/// Shows the treatment of requests without credentials, and lists those that were refused or would be.
#[utoipa::path(get, path = "/admin/v1/access", responses((status = 200, body = AdminAccess)))]
async fn access(Known(node): Known) -> Json<AdminAccess> {
    let issuers = node.api.issuers().names().map(str::to_owned).collect();
    Json(AdminAccess { issuers, ..node.admin.access().await })
}
