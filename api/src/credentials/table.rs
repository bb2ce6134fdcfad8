//! The tokens, grants and logins of the cluster as a node checks them.
use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use trine_protocol::credentials::PREFIX;

use super::grant::Grant;
use super::holder::Holder;
use crate::backend::Login;

/// Length of a value behind its prefix: 256 bits in base64.
const RANDOM_CHARS: usize = 43;

/// Treatment of requests without credentials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AccessMode {
    /// They are accepted. Credentials only name the user in the audit trail.
    #[default]
    Off,
    /// They are accepted, and listed.
    Observe,
    Required,
    /// The node does not know the cluster's tokens yet. It refuses what it could answer, and asks to repeat it.
    Unknown,
}

/// All values that count.
#[derive(Clone, Debug, Default)]
pub struct AccessTable {
    pub mode: AccessMode,
    /// Holders by the hash of their value.
    pub holders: HashMap<[u8; 32], Holder>,
    /// Holders by the name of their token, for clients that show a certificate of this name.
    pub certified: HashMap<String, Holder>,
    /// Requests needed a token when this node ran last, or its configuration expects that they do. It applies only in
    /// [`AccessMode::Unknown`].
    pub starts_closed: bool,
    pub grants: Arc<[Grant]>,
    /// Number of the changes of tokens and grants.
    pub changes: u64,
    /// Logins by their hash.
    pub logins: Arc<HashMap<[u8; 32], Login>>,
    pub login_changes: u64,
    /// The cluster is below feature level 4, so some nodes may not obey restrictions.
    pub ignores_policies: bool,
}

impl AccessTable {
    pub(crate) fn find(&self, value: &str) -> Option<&Holder> {
        self.holders.get(&hash_of(value))
    }
}

/// Hash under which the cluster keeps a value. A value is random and long, so a fast hash is enough.
pub fn hash_of(value: &str) -> [u8; 32] {
    *blake3::hash(value.as_bytes()).as_bytes()
}

/// A new value of 256 random bits.
pub fn new_token() -> String {
    format!("{PREFIX}{}", random_text())
}

/// 256 random bits in base64.
pub(crate) fn random_text() -> String {
    BASE64_URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Whether a text has the form of the values that [`new_token`] makes.
pub(crate) fn is_token(value: &str) -> bool {
    value.strip_prefix(PREFIX).is_some_and(|random| random.len() == RANDOM_CHARS)
}

#[cfg(test)]
mod tests {
    use trine_protocol::credentials::admin_token_of;

    use super::*;

    #[test]
    fn values_are_long_and_differ() {
        assert!(new_token() != new_token() && new_token().len() > 40);
        assert_eq!(admin_token_of("k"), admin_token_of("k"));
        assert_ne!(admin_token_of("k"), admin_token_of("l"));
    }
}
