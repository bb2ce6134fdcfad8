//! Logins of people, which the cluster keeps.
use std::sync::Arc;

use async_trait::async_trait;

use super::NotChanged;

/// A person or service account, as an issuer has vouched for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// Name of the issuer in the configuration.
    pub issuer: String,
    pub subject: String,
    /// Name for people. It need not be unique.
    pub name: String,
    /// The claims that grants ask for, as far as they match.
    pub claims: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Hash of the value's random part.
    pub hash: [u8; 32],
    pub identity: Arc<Identity>,
    /// Unix ms.
    pub ends_ms: i64,
}

#[async_trait]
pub trait Logins: Send + Sync + 'static {
    /// Stores a login. Returns a number of changes at which the table of logins has it.
    async fn add_login(&self, login: Login) -> Result<u64, NotChanged>;

    async fn end_login(&self, hash: [u8; 32]) -> Result<(), NotChanged>;
}
