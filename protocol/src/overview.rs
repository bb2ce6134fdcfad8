//! Document of `/trine/v1/overview`: the state of a node, the rights of the caller, and the caller's tenants.
use serde::{Deserialize, Serialize};

/// Everything that the web UI needs before it shows a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overview {
    pub version: String,
    /// Clock of the node, Unix ms.
    pub now_ms: i64,
    pub ready: bool,
    /// Reasons why the node is not ready, and other trouble. Only callers who may read all tenants get the other trouble.
    pub troubles: Vec<String>,
    /// Whether each request must name its tenant.
    pub require_tenant: bool,
    /// Tenant of the cluster's own telemetry.
    pub own_tenant: String,
    /// Tenant of requests that name none.
    pub default_tenant: String,
    pub access: Access,
    /// Tenants that have sent data, and those that the token names, by name. Only an admin gets those that it may not read.
    pub tenants: Vec<Tenant>,
}

/// Rights of the caller. Without required tokens, it has all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// Whether requests need a token.
    pub required: bool,
    /// Name of the caller's token.
    pub token: Option<String>,
    pub admin: bool,
    /// Whether the caller may see pages about the whole node, such as the scrape targets.
    pub all_tenants: bool,
    pub read: bool,
    /// Whether the caller may change rules, silences and saved views.
    pub rules: bool,
}

/// A tenant with its stored and refused facts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tenant {
    pub name: String,
    pub samples: u64,
    pub lines: u64,
    pub spans: u64,
    /// Refused facts since the start of each node.
    pub refused: Vec<Refused>,
    /// Latest error that this node gave a writer of the tenant.
    pub last_refusal: Option<LastRefusal>,
}

/// Facts of one signal that were refused for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    pub signal: String,
    pub reason: String,
    pub facts: u64,
}

/// An error that a writer got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRefusal {
    /// Unix ms.
    pub time_ms: i64,
    pub text: String,
}
