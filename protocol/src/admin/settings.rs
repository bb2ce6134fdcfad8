//! Documents of `/admin/v1/settings`.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Settings of the cluster, in force on every node. Values are texts such as `14d`, `forever` or `3`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSettings {
    /// Values of the cluster, by setting.
    pub cluster: BTreeMap<String, String>,
    /// Values of tenants that differ from those of the cluster, by tenant and setting.
    pub tenants: BTreeMap<String, BTreeMap<String, String>>,
    /// Latest changes, oldest first.
    pub changes: Vec<AdminSettingsChange>,
}

/// State of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdminChangeState {
    /// The change will delete data. It can be undone until it is in force.
    #[default]
    Waiting,
    InForce,
    Undone,
}

/// A change of settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSettingsChange {
    pub id: u64,
    /// Tenant whose settings change; null for the whole cluster.
    #[schema(required)]
    pub tenant: Option<String>,
    /// New values, by setting. `default` means that the cluster's value counts for the tenant again.
    pub settings: BTreeMap<String, String>,
    /// Values before the change, in the same form.
    pub before: BTreeMap<String, String>,
    /// New values of other tenants, by tenant and setting.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tenants: BTreeMap<String, BTreeMap<String, String>>,
    pub state: AdminChangeState,
    /// Time from which the change is in force, in Unix ms.
    pub in_force_unix_ms: u64,
    /// Estimate of the disk space that the change frees on all nodes.
    pub frees_bytes: u64,
    /// Nodes that did not answer when the change was requested, so that their disk space is not in the estimate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_counted: Vec<String>,
    /// Warnings about new values that are most likely mistakes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Request to change settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsRequest {
    /// Tenant whose settings change; the whole cluster if absent.
    #[serde(default)]
    pub tenant: Option<String>,
    /// New values, by setting, such as `{"retention.logs": "14d"}`. `default` removes a tenant's own value.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
    /// New values of other tenants, by tenant and setting. All values of a request change at once, or none does.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tenants: BTreeMap<String, BTreeMap<String, String>>,
}

/// Limits per tenant, with their use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AdminLimits {
    pub limits: Vec<AdminLimit>,
}

/// A limit in force.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AdminLimit {
    /// Tenant whose own value this is; null for the value of all tenants without one.
    #[schema(required)]
    pub tenant: Option<String>,
    /// Signal, and the name of the limit in Mimir, Loki or Tempo.
    pub name: String,
    /// Value as in the files of these systems, or `off`.
    pub value: String,
    /// Present use, in the unit of the limit. Only for rates and for active series and streams of one tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub used: Option<f64>,
    #[serde(default)]
    #[schema(required)]
    pub description: String,
    /// The node's own bound, which applies while the value is `off`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub applies: Option<String>,
}
