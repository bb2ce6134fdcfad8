//! Documents of `/admin/v1/tokens`, `/admin/v1/grants`, `/admin/v1/logins` and `/admin/v1/access`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A token, without its values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminToken {
    pub name: String,
    /// `read`, `ingest`, `rules`, `write` and `delete` for the tenants, `admin` for the cluster.
    pub scopes: Vec<String>,
    /// Names of tenants, or patterns with `*`.
    pub tenants: Vec<String>,
    /// Whether the token's queries fail instead of giving a partial answer.
    #[serde(default)]
    #[schema(required)]
    pub strict: bool,
    /// Selectors of the data that the token may read. Without any, it reads all.
    #[serde(default)]
    #[schema(required)]
    pub only: Vec<String>,
    #[schema(required)]
    pub expires_unix_ms: Option<u64>,
    /// Values that clients may send, oldest first.
    pub values: Vec<AdminTokenValue>,
}

/// A value of a token. There are several while the token is rotated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTokenValue {
    pub made_unix_ms: u64,
    /// Time from which on the value is refused, if it ends before its token.
    #[schema(required)]
    pub ends_unix_ms: Option<u64>,
    /// Latest use since the nodes started.
    #[schema(required)]
    pub last_used_unix_ms: Option<u64>,
    /// Address of the client that used it.
    #[schema(required)]
    pub last_used_from: Option<String>,
}

/// A new token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenRequest {
    pub name: String,
    pub scopes: Vec<String>,
    /// Names of tenants, or patterns with `*`. Only `admin` needs none.
    #[serde(default)]
    pub tenants: Vec<String>,
    /// Time in seconds after which the token is refused. Without it, the token does not expire.
    #[serde(default)]
    pub expires_s: Option<u64>,
    /// Whether the token's queries fail instead of giving a partial answer. It needs the scope `read`.
    // Nodes of 0.3.0 refuse the field, so it is sent only if it is set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// Selectors such as `{namespace="shop"}`. The token reads only data that matches one. It needs `read` as its only scope.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<String>,
}

/// Rights of everybody who has certain claims from one issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantRequest {
    /// Name of an issuer in the nodes' configuration.
    pub issuer: String,
    /// All of them must match.
    pub claims: Vec<GrantClaim>,
    /// The same scopes as those of a token. A JWT never gets `admin` or `delete`.
    pub scopes: Vec<String>,
    /// Names of tenants, or patterns with `*`. Only `admin` needs none.
    #[serde(default)]
    #[schema(required)]
    pub tenants: Vec<String>,
    /// Selectors of the visible data, as for a token.
    #[serde(default)]
    #[schema(required)]
    pub only: Vec<String>,
}

/// A claim that equals a value, or is a list that contains it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantClaim {
    /// Name of the claim, or a JSON pointer such as `/realm_access/roles`.
    pub name: String,
    pub value: String,
}

/// A grant with its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminGrant {
    pub name: String,
    pub issuer: String,
    pub claims: Vec<GrantClaim>,
    pub scopes: Vec<String>,
    pub tenants: Vec<String>,
    pub only: Vec<String>,
}

/// One sign-in of a person, in a browser or a terminal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLogin {
    pub name: String,
    pub issuer: String,
    /// The issuer's id of the person.
    pub subject: String,
    pub made_unix_ms: u64,
    pub ends_unix_ms: u64,
}

/// How to rotate a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RotateRequest {
    /// Time in seconds for which the old value still counts: a day by default.
    pub overlap_s: Option<u64>,
    /// New time in seconds after which the token is refused. Without it, the token keeps its end.
    pub expires_s: Option<u64>,
}

/// The value of a token. No node can show it again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenSecret {
    pub name: String,
    pub token: String,
}

/// Treatment of requests without credentials, and those that were refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminAccess {
    /// `off`, `observe` or `required`. The setting `access.mode` changes it.
    pub mode: String,
    /// Kinds of requests that were refused, or would be if the mode were `required`. The latest come first.
    pub refused: Vec<AdminRefused>,
    /// Nodes that did not answer.
    pub silent: Vec<String>,
    /// Open receivers, listeners without TLS, weak keys and certificates that end soon, with the name of the node.
    #[serde(default)]
    #[schema(required)]
    pub weak_points: Vec<String>,
    /// Names of the issuers in the configuration of the node that answers.
    #[serde(default)]
    #[schema(required)]
    pub issuers: Vec<String>,
}

/// A kind of refused requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminRefused {
    /// Node that got them.
    pub node: String,
    /// Address of the client.
    #[schema(required)]
    pub from: Option<String>,
    /// Name that the client gives itself.
    pub client: String,
    pub tenant: String,
    pub path: String,
    pub reason: String,
    pub count: u64,
    pub last_unix_ms: u64,
}
