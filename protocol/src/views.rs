//! Documents of `/trine/v1/views`: addresses of the web UI that a tenant has saved.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ViewList {
    /// By name.
    pub views: Vec<View>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct View {
    pub id: String,
    pub name: String,
    /// Relative to the root of the web UI. Any client may have written it.
    pub address: String,
    /// Name of a token; empty without one.
    pub created_by: String,
    /// Unix ms.
    pub saved_ms: i64,
}

/// Replaces the view of the same name, which keeps its id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewView {
    pub name: String,
    pub address: String,
}
