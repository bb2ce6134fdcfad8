//! `/admin/v1/tenant-deletions`: deletions of whole tenants, and the names that they lock.
use async_trait::async_trait;
use axum::extract::Path;
use axum::{Extension, Json};
use bytes::Bytes;
use http::Uri;
use trine_protocol::admin::{
    AdminLedger, AdminTenantContents, AdminTenantDeletion, AdminTenantReceipt, TenantDeletionRequest,
};
use trine_protocol::tenant::Companion;
use utoipa_axum::routes;

use super::handler::{Answer, Known, Refused, Routes, parse_like};
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::ApiError;
use crate::request::tenant::check_name;

const EXAMPLE: &str = r#"{"tenant": "team-a", "dry_run": true}"#;

/// Deletes tenants.
#[async_trait]
pub trait TenantDeletionsAdmin {
    /// Returns the deletions that lock a name.
    fn tenant_deletions(&self) -> Vec<AdminTenantDeletion>;

    /// Locks a tenant with a valid name, unless the request is a dry run. `data` has the counts of the ledger.
    async fn delete_tenant(
        &self,
        request: TenantDeletionRequest,
        data: AdminTenantContents,
    ) -> Result<AdminTenantReceipt, NotChanged>;

    async fn cancel_tenant_deletion(&self, tenant: &str) -> Result<(), NotChanged>;

    async fn release_tenant(&self, tenant: &str) -> Result<(), NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(tenant_deletions, delete_tenant))
        .routes(routes!(cancel_tenant_deletion))
        .routes(routes!(release_tenant))
}

/// Lists the deleted tenants whose names are locked.
#[utoipa::path(get, path = "/admin/v1/tenant-deletions", responses((status = 200, body = Vec<AdminTenantDeletion>)))]
async fn tenant_deletions(Known(node): Known) -> Json<Vec<AdminTenantDeletion>> {
    Json(node.admin.tenant_deletions())
}

/// Locks a tenant. After the cancel window, the cluster removes its data, rules, views and settings.
#[utoipa::path(
    post,
    path = "/admin/v1/tenant-deletions",
    request_body = TenantDeletionRequest,
    responses(
        (status = 200, body = AdminTenantReceipt),
        (status = 400, description = "the name is not valid, or is that of Trine's own tenant"),
        (status = 409, description = "the request needs force, the tenant is locked, or an upgrade is not finalised"),
        (status = 503, description = "the cluster does not answer; the request may still take effect")
    )
)]
async fn delete_tenant(
    Known(node): Known,
    uri: Uri,
    body: Bytes,
) -> Result<(Extension<Changed>, Answer<AdminTenantReceipt>), Refused> {
    let request: TenantDeletionRequest = parse_like(&body, "a deletion of a tenant", EXAMPLE)?;
    // An ignored `?dry_run=true` would delete the tenant.
    if request.tenant.is_empty() || uri.query().is_some_and(|query| !query.is_empty()) {
        let reason = format!("a deletion needs a tenant, and takes no parameters; send a document like {EXAMPLE}");
        return Err(ApiError::BadRequest(reason).into());
    }
    check_name(&request.tenant).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let ledger = node.api.accounts().ledger().await;
    let data = stored(&ledger, &request.tenant);
    // A request that fails may still take effect, so its record names the tenant, too.
    let verb = if request.dry_run { "dry run for" } else { "delete" };
    let changed = Changed(format!("{verb} tenant {}: {}", request.tenant, data.data()));
    Ok((Extension(changed), node.admin.delete_tenant(request, data).await.map(Json).map_err(Refused::from)))
}

fn stored(ledger: &AdminLedger, tenant: &str) -> AdminTenantContents {
    let count = |name: &str, signal: &str| -> u64 {
        let own = ledger.facts.iter().filter(|row| row.tenant == name && row.signal == signal);
        own.map(|row| row.in_heads + row.sealed).sum()
    };
    let kept = Companion::Kept.of(tenant);
    AdminTenantContents {
        samples: count(tenant, "metrics"),
        log_lines: count(tenant, "logs"),
        spans: count(tenant, "traces"),
        kept_copies: count(&kept, "logs") + count(&kept, "traces"),
        ..AdminTenantContents::default()
    }
}

/// Cancels the deletion of a tenant, which then has all its data, rules, views, settings and tokens.
#[utoipa::path(
    post,
    path = "/admin/v1/tenant-deletions/{name}/cancel",
    params(("name" = String, Path, description = "name of the tenant")),
    responses(
        (status = 200, body = Object),
        (status = 404, description = "no deletion locks the tenant"),
        (status = 409, description = "its removal has begun"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn cancel_tenant_deletion(Known(node): Known, Path(name): Path<String>) -> Answer<serde_json::Value> {
    node.admin.cancel_tenant_deletion(&name).await?;
    Ok(Json(serde_json::json!({})))
}

/// Frees the name of a removed tenant for a new, empty one.
#[utoipa::path(
    post,
    path = "/admin/v1/tenant-deletions/{name}/release",
    params(("name" = String, Path, description = "name of the tenant")),
    responses(
        (status = 200, body = Object),
        (status = 404, description = "no deletion locks the tenant"),
        (status = 409, description = "the tenant is not removed yet"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn release_tenant(Known(node): Known, Path(name): Path<String>) -> Answer<serde_json::Value> {
    node.admin.release_tenant(&name).await?;
    Ok(Json(serde_json::json!({})))
}
