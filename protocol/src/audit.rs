//! Records of the audit trail, which are log lines of the tenant `trine`.
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// Label `source` of the trail's streams.
pub const AUDIT_SOURCE: &str = "trine-audit";

/// A change, or a refused request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Time of the request, in ns. The log line has it, too.
    #[serde(skip)]
    pub time_ns: i64,
    /// Name of the token, or `NAME (ISSUER:SUBJECT)` for a person. Empty without valid credentials.
    pub user: String,
    pub from: Option<IpAddr>,
    /// Method and path.
    pub action: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// HTTP status of the answer, or 499 if the request ended without one.
    pub status: u16,
    /// New values, or the token that changed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub change: String,
    /// Reason for a refusal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
