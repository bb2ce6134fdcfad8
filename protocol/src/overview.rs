//! Document of `/trine/v1/overview`: the state of a node, the rights of the caller, and the caller's tenants.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Everything that the web UI needs before it shows a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Overview {
    #[schema(required)]
    pub version: String,
    /// Clock of the node, Unix ms.
    #[schema(required)]
    pub now_ms: i64,
    #[schema(required)]
    pub ready: bool,
    /// Reasons why the node is not ready, and other trouble. Only callers who may read all tenants get the other trouble.
    #[schema(required)]
    pub troubles: Vec<String>,
    /// Whether each request must name its tenant.
    #[schema(required)]
    pub require_tenant: bool,
    /// Tenant of the cluster's own telemetry.
    #[schema(required)]
    pub own_tenant: String,
    /// Tenant of requests that name none.
    #[schema(required)]
    pub default_tenant: String,
    #[schema(required)]
    pub access: Access,
    /// Tenants that have sent data, and those that the token names, by name. Only an admin gets those that it may not read.
    #[schema(required)]
    pub tenants: Vec<Tenant>,
}

/// Rights of the caller. Without required tokens, it has all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Access {
    /// Whether requests need a token.
    #[schema(required)]
    pub required: bool,
    /// Name of the caller's token, or of the person.
    #[schema(required)]
    pub token: Option<String>,
    #[schema(required)]
    pub admin: bool,
    /// Whether the caller may see pages about the whole node, such as the scrape targets.
    #[schema(required)]
    pub all_tenants: bool,
    #[schema(required)]
    pub read: bool,
    /// Whether the caller may change rules, silences and saved views.
    #[schema(required)]
    pub rules: bool,
}

/// A tenant with its stored and refused facts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Tenant {
    #[schema(required)]
    pub name: String,
    /// Whether the caller may read only a part of the data. It then gets no counts and no refusals.
    #[schema(required)]
    pub restricted: bool,
    #[schema(required)]
    pub samples: u64,
    #[schema(required)]
    pub lines: u64,
    #[schema(required)]
    pub spans: u64,
    /// Refused facts since the start of each node.
    #[schema(required)]
    pub refused: Vec<Refused>,
    /// Latest error that this node gave a writer of the tenant.
    #[schema(required)]
    pub last_refusal: Option<LastRefusal>,
}

/// Facts of one signal that were refused for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refused {
    pub signal: String,
    pub reason: String,
    pub facts: u64,
}

/// An error that a writer got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastRefusal {
    /// Unix ms.
    pub time_ms: i64,
    pub text: String,
}
