//! Tokens of clients, and what is known of their use. [`crate::access`] checks requests against them.
mod audit;
mod refused;
mod table;

use std::sync::Arc;

pub(crate) use audit::{Audit, Changed};
pub(crate) use refused::short;
pub use refused::{Refused, RefusedRequests};
pub(crate) use table::is_token;
pub use table::{AccessMode, AccessTable, Holder, SCOPES, STRICT_BIT, Use, Uses, hash_of, new_token};
pub(crate) use trine_protocol::audit::{AUDIT_SOURCE, AuditRecord};

/// Names in the certificate of a client.
#[derive(Clone, Debug)]
pub(crate) struct CertifiedNames(pub(crate) Arc<[String]>);

/// Name of the token with which a request reads.
#[derive(Clone, Debug)]
pub(crate) struct TokenName(pub(crate) Arc<str>);

/// Reason of a node that has the metadata, but does not know the tokens in it yet.
pub(crate) const READING_TOKENS: &str = "reading the cluster's tokens";
