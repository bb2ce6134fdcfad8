//! Documents about the caller: `/trine/v1/whoami`, and the ways to sign in.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub const PATH: &str = "/trine/v1/whoami";

/// The sender of a request, and its rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Caller {
    /// Whether requests need credentials. Otherwise, everybody has all rights.
    pub required: bool,
    /// Name of the token, person or service account. Absent without valid credentials.
    #[schema(required)]
    pub name: Option<String>,
    /// Name of the issuer. Absent for a token.
    #[schema(required)]
    pub issuer: Option<String>,
    /// The issuer's id of the caller.
    #[schema(required)]
    pub subject: Option<String>,
    /// Time from which on the credentials are refused.
    #[schema(required)]
    pub ends_unix_ms: Option<i64>,
    /// One for a token, or one for each grant that matches.
    pub rights: Vec<CallerRight>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CallerRight {
    pub scopes: Vec<String>,
    pub tenants: Vec<String>,
    /// Selectors of the visible data. Without any, all is visible.
    pub only: Vec<String>,
}

/// The answer of `/login/options`, which needs no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignInOptions {
    /// Address of the cluster for people, without a slash at its end. Absent without a company sign-in.
    #[schema(required)]
    pub public_url: Option<String>,
}
