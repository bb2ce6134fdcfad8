//! Trine's own admin REST and the operational endpoints every protocol shares.
//!
//! A topic has one file: the trait that it needs of the cluster, its routes, and their part of the OpenAPI document. Its
//! documents in `protocol` and its logic in `node` are in files of the same name.
pub mod access;
pub mod backups;
mod blocks;
mod cardinality;
pub mod cluster;
pub mod demotion;
pub mod expiry;
mod handler;
pub mod healing;
mod health;
pub mod jobs;
mod ledger;
pub mod node_state;
mod openapi;
pub mod operations;
pub mod pools;
pub mod queries;
pub mod recovery;
mod rules;
pub mod scrub;
pub mod settings;
pub mod spread;
pub mod tenant_deletions;
pub mod tier;
pub mod upgrade;

use std::sync::Arc;

use axum::Router;
use axum::routing::get;

pub(crate) use health::routes as health_routes;

use self::handler::{Node, Routes};
use crate::state::Api;

/// Shows and changes the cluster. An `Err` with a text says why nothing was done.
pub trait Admin:
    access::AccessAdmin
    + backups::BackupsAdmin
    + tier::TierAdmin
    + cluster::ClusterAdmin
    + demotion::DemotionAdmin
    + expiry::ExpiryAdmin
    + healing::HealingAdmin
    + jobs::JobsAdmin
    + node_state::NodeStateAdmin
    + operations::OperationsAdmin
    + pools::PoolsAdmin
    + queries::QueriesAdmin
    + recovery::RecoveryAdmin
    + scrub::ScrubAdmin
    + settings::SettingsAdmin
    + spread::SpreadAdmin
    + tenant_deletions::TenantDeletionsAdmin
    + upgrade::UpgradeAdmin
    + Send
    + Sync
{
}

/// Returns the routes of each topic, with their tag in the OpenAPI document.
fn topics() -> Vec<(&'static str, Routes)> {
    vec![
        ("access", access::routes()),
        ("backups", backups::routes()),
        ("tier", tier::routes()),
        ("blocks", blocks::routes()),
        ("cardinality", cardinality::routes()),
        ("cluster", cluster::routes()),
        ("demotion", demotion::routes()),
        ("expiry", expiry::routes()),
        ("cluster", healing::routes()),
        ("jobs", jobs::routes()),
        ("ledger", ledger::routes()),
        ("node_state", node_state::routes()),
        ("operations", operations::routes()),
        ("pools", pools::routes()),
        ("queries", queries::routes()),
        ("recovery", recovery::routes()),
        ("rules", rules::routes()),
        ("scrub", scrub::routes()),
        ("settings", settings::routes()),
        ("spread", spread::routes()),
        ("tenant_deletions", tenant_deletions::routes()),
        ("upgrade", upgrade::routes()),
    ]
}

pub(crate) fn routes(api: &Api, admin: Arc<dyn Admin>) -> Router<Api> {
    let document = Router::new()
        .route("/admin/v1/openapi.json", get(openapi::document))
        .merge(rules::tenant_routes().with_state(api.clone()));
    let all = topics().into_iter().fold(document, |all, (_, routes)| all.merge(routes));
    all.with_state(Node { api: api.clone(), admin })
}
