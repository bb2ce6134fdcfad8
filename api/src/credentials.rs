//! Tokens, grants and logins of clients, and what is known of their use. [`crate::access`] checks requests against them.
mod audit;
mod grant;
mod holder;
mod login;
mod refused;
mod restricted;
mod table;
mod uses;

use std::sync::Arc;

pub(crate) use audit::{Audit, Changed};
pub use grant::Grant;
pub use holder::{Holder, RESTRICTED_BIT, Right, SCOPES, STRICT_BIT, scope_names};
pub(crate) use login::login_value;
pub(crate) use refused::short;
pub use refused::{Refused, RefusedRequests};
pub use restricted::parse_only;
pub(crate) use restricted::{POLICY_HEADER, Policy, Restricted, restrictions_of};
pub use table::{AccessMode, AccessTable, hash_of, new_token};
pub(crate) use table::{is_token, random_text};
pub(crate) use trine_protocol::audit::{AUDIT_SOURCE, AuditRecord};
pub use uses::{Use, Uses};

/// Names in the certificate of a client.
#[derive(Clone, Debug)]
pub(crate) struct CertifiedNames(pub(crate) Arc<[String]>);

/// Name of the token with which a request reads.
#[derive(Clone, Debug)]
pub(crate) struct TokenName(pub(crate) Arc<str>);

/// Reason of a node that has the metadata, but does not know the tokens in it yet.
pub(crate) const READING_TOKENS: &str = "reading the cluster's tokens";
