//! The tokens of the cluster as a node checks them.
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use trine_protocol::credentials::PREFIX;

/// Scopes with their bits, which are on disk. The last three need feature level 3.
pub const SCOPES: [(&str, u8); 6] =
    [("read", 1), ("write", 2), ("admin", 4), ("ingest", 8), ("rules", 16), ("delete", 32)];
/// Bit beside those of the scopes: the token's queries refuse partial answers. It needs feature level 4.
pub const STRICT_BIT: u8 = 64;
/// Length of a value behind its prefix: 256 bits in base64.
const RANDOM_CHARS: usize = 43;
/// Uses of one value are noted this often, in ms.
const USES_EVERY_MS: i64 = 1000;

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

/// Last use of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// Unix ms.
    pub at_ms: i64,
    pub from: Option<IpAddr>,
}

/// Uses of a value on this node.
#[derive(Debug, Default)]
pub struct Uses(ArcSwapOption<Use>);

impl Uses {
    /// Notes a use. Uses within a second count once.
    pub(crate) fn note(&self, at_ms: i64, from: Option<IpAddr>) {
        let is_known = self.0.load().as_ref().is_some_and(|last| at_ms < last.at_ms + USES_EVERY_MS);
        if !is_known {
            self.0.store(Some(Arc::new(Use { at_ms, from })));
        }
    }

    pub fn last(&self) -> Option<Use> {
        self.0.load().as_deref().copied()
    }
}

/// Rights of whoever sends a value.
#[derive(Clone, Debug)]
pub struct Holder {
    /// Name of the token.
    pub name: Arc<str>,
    /// Sum of the scopes' bits and [`STRICT_BIT`].
    pub scopes: u8,
    /// Names of tenants, or patterns with `*`.
    pub tenants: Arc<[String]>,
    /// Time from which on the value is refused, Unix ms.
    pub ends_ms: i64,
    pub uses: Arc<Uses>,
}

impl Holder {
    pub(crate) fn has(&self, scope: &str) -> bool {
        SCOPES.iter().any(|(name, bit)| *name == scope && self.scopes & bit != 0)
    }

    pub(crate) fn is_strict(&self) -> bool {
        self.scopes & STRICT_BIT != 0
    }

    pub(crate) fn covers(&self, tenant: &str) -> bool {
        self.tenants.iter().any(|pattern| matches(pattern, tenant))
    }

    pub(crate) fn covers_all(&self) -> bool {
        self.tenants.iter().any(|pattern| pattern == "*")
    }

    /// The tenant, if there is only one.
    pub(crate) fn only_tenant(&self) -> Option<&str> {
        match &*self.tenants {
            [only] if !only.contains('*') => Some(only),
            _ => None,
        }
    }
}

/// Whether `pattern` stands for the name. Each `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let mut pieces = pattern.split('*');
    let Some(mut rest) = pieces.next().and_then(|first| name.strip_prefix(first)) else { return false };
    let mut pieces: Vec<&str> = pieces.collect();
    let Some(last) = pieces.pop() else { return rest.is_empty() };
    for piece in pieces {
        match rest.find(piece) {
            Some(at) => rest = &rest[at + piece.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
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
    let random: [u8; 32] = rand::random();
    format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(random))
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
    fn patterns_stand_for_tenants() {
        for (pattern, name, fits) in [
            ("*", "anything", true),
            ("team-*", "team-a", true),
            ("team-*", "other", false),
            ("a*b*c", "a-b-b-c", true),
            ("a*b*c", "acb", false),
            ("a*a", "a", false),
            ("a", "a", true),
            ("a", "ab", false),
            ("", "a", false),
        ] {
            assert_eq!(matches(pattern, name), fits, "{pattern} {name}");
        }
    }

    #[test]
    fn stored_bits_keep_their_scopes() {
        let named = |bits: u8| Vec::from_iter(SCOPES.iter().filter(|(_, bit)| bits & bit != 0).map(|(name, _)| *name));
        assert_eq!(named(0b00_0111), ["read", "write", "admin"], "a token of level 2 gains no scope");
        assert_eq!([0b00_1000, 0b01_0000, 0b10_0000].map(named), [["ingest"], ["rules"], ["delete"]]);
        assert_eq!((STRICT_BIT, named(STRICT_BIT).len()), (0b100_0000, 0));
    }

    #[test]
    fn values_are_long_and_differ() {
        assert!(new_token() != new_token() && new_token().len() > 40);
        assert_eq!(admin_token_of("k"), admin_token_of("k"));
        assert_ne!(admin_token_of("k"), admin_token_of("l"));
    }
}
