//! The sender of a request, and its rights.
use std::sync::Arc;

use trine_store::index::Selector;

use super::uses::Uses;
use crate::backend::Identity;

/// Scopes with their bits, which are on disk. The last three need feature level 3.
pub const SCOPES: [(&str, u8); 6] =
    [("read", 1), ("write", 2), ("admin", 4), ("ingest", 8), ("rules", 16), ("delete", 32)];
/// Bit beside those of the scopes: the token's queries refuse partial answers. It needs feature level 4.
pub const STRICT_BIT: u8 = 64;
/// Another such bit: the token has selectors. If these were ever lost, it would read nothing instead of everything.
pub const RESTRICTED_BIT: u8 = 128;

/// Names of the scopes in a sum of bits.
pub fn scope_names(bits: u8) -> Vec<String> {
    SCOPES.iter().filter(|(_, bit)| bits & bit != 0).map(|(name, _)| (*name).to_owned()).collect()
}

pub(super) fn scope_bits(names: &[&str]) -> u8 {
    SCOPES.iter().filter(|(name, _)| names.contains(name)).map(|(_, bit)| bit).sum()
}

/// Some scopes for some tenants. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Right {
    /// Sum of the scopes' bits and [`STRICT_BIT`].
    pub scopes: u8,
    /// Names of tenants, or patterns with `*`.
    pub tenants: Arc<[String]>,
    /// Only data that matches one of these selectors is visible.
    pub only: Option<Arc<[Selector]>>,
}

impl Right {
    fn covers(&self, tenant: &str) -> bool {
        self.tenants.iter().any(|pattern| matches(pattern, tenant))
    }
}

/// A token, a person or a service account. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Holder {
    pub name: Arc<str>,
    /// They add up for each pair of tenant and scope.
    pub rights: Arc<[Right]>,
    /// Time from which on the credentials are refused, Unix ms.
    pub ends_ms: i64,
    pub uses: Arc<Uses>,
    /// `None` for a token.
    pub identity: Option<Arc<Identity>>,
    /// Hash of the login, if the credentials are one.
    pub login: Option<[u8; 32]>,
}

impl Holder {
    /// The holder of a token.
    pub fn new(name: &str, right: Right, ends_ms: i64) -> Self {
        Self { name: name.into(), rights: [right].into(), ends_ms, uses: Arc::default(), identity: None, login: None }
    }

    fn rights_with(&self, scopes: &[&str]) -> impl Iterator<Item = &Right> + Clone + use<'_> {
        let bits = scope_bits(scopes);
        self.rights.iter().filter(move |right| right.scopes & bits != 0)
    }

    /// Whether it has one of the scopes, for any tenant.
    pub(crate) fn has(&self, scopes: &[&str]) -> bool {
        self.rights_with(scopes).next().is_some()
    }

    /// Whether it has one of the scopes for a tenant.
    pub(crate) fn allows(&self, scopes: &[&str], tenant: &str) -> bool {
        self.rights_with(scopes).any(|right| right.covers(tenant))
    }

    /// Whether it has one of the scopes for all data of all tenants.
    pub(crate) fn allows_all(&self, scopes: &[&str]) -> bool {
        self.rights_with(scopes).any(|right| right.only.is_none() && right.tenants.iter().any(|name| name == "*"))
    }

    /// The names and patterns for which it has one of the scopes.
    pub(crate) fn tenants(&self, scopes: &[&str]) -> impl Iterator<Item = &String> + use<'_> {
        self.rights_with(scopes).flat_map(|right| right.tenants.iter())
    }

    /// The tenant, if it has the scopes for only one.
    pub(crate) fn only_tenant(&self, scopes: &[&str]) -> Option<&str> {
        let first = self.tenants(scopes).next().filter(|name| !name.contains('*'))?;
        self.rights_with(scopes).all(|right| *right.tenants == *std::slice::from_ref(first)).then_some(first)
    }

    pub(crate) fn is_strict(&self) -> bool {
        self.rights.iter().any(|right| right.scopes & STRICT_BIT != 0)
    }

    pub(crate) fn is_restricted(&self) -> bool {
        self.rights.iter().any(|right| right.only.is_some())
    }

    /// The selectors of the data that it may read in a tenant. `None` if no selector holds it back there.
    pub(crate) fn selectors(&self, tenant: &str) -> Option<Vec<Selector>> {
        let mut all: Option<Vec<Selector>> = None;
        for right in self.rights_with(&["read"]).filter(|right| right.covers(tenant)) {
            all.get_or_insert_default().extend_from_slice(right.only.as_ref()?);
        }
        all
    }

    /// Names it in a refusal.
    pub(crate) fn described(&self) -> String {
        format!("the {} {:?}", if self.identity.is_some() { "account" } else { "token" }, self.name)
    }

    /// Names it in the audit trail. People may choose their names, but not their subjects.
    pub(crate) fn audit_name(&self) -> String {
        match self.identity.as_deref() {
            None => self.name.to_string(),
            Some(Identity { issuer, subject, name, .. }) if name == subject => format!("{issuer}:{subject}"),
            Some(Identity { issuer, subject, name, .. }) => format!("{name} ({issuer}:{subject})"),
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

#[cfg(test)]
mod tests {
    use trine_store::index::Matcher;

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
        assert_eq!(scope_names(0b00_0111), ["read", "write", "admin"], "a token of level 2 gains no scope");
        assert_eq!([0b00_1000, 0b01_0000, 0b10_0000].map(scope_names), [["ingest"], ["rules"], ["delete"]]);
        assert_eq!((STRICT_BIT, RESTRICTED_BIT, scope_names(STRICT_BIT | RESTRICTED_BIT).len()), (64, 128, 0));
    }

    #[test]
    fn rights_add_up_for_each_pair_of_tenant_and_scope() {
        let team = |name: &str| vec![Matcher::equal("team", name)];
        let right = |scope: &str, tenant: &str, only: Option<&str>| Right {
            scopes: scope_bits(&[scope]),
            tenants: [tenant.to_owned()].into(),
            only: only.map(|name| [team(name)].into()),
        };
        let rights = [
            right("read", "*", Some("x")),
            right("read", "a", Some("y")),
            right("read", "b", None),
            right("write", "c", None),
        ];
        let holder = Holder { rights: rights.into(), ..Holder::new("n", Right::default(), 0) };
        assert_eq!(["a", "c"].map(|tenant| holder.allows(&["write"], tenant)), [false, true]);
        let expected = [Some(vec![team("x"), team("y")]), None, Some(vec![team("x")])];
        assert_eq!(["a", "b", "c"].map(|tenant| holder.selectors(tenant)), expected);
        assert_eq!((holder.only_tenant(&["read"]), holder.only_tenant(&["write"])), (None, Some("c")));
        assert!(!holder.allows_all(&["read"]));
    }
}
