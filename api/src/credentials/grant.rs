//! Grants: the rights that follow from an issuer's claims.
use std::sync::Arc;

use super::holder::{Holder, Right, scope_bits};
use crate::backend::{Identity, Login};

/// A JWT may have passed through other programs, such as Grafana, and cannot be revoked.
const NOT_FOR_JWTS: [&str; 2] = ["admin", "delete"];

#[derive(Clone, Debug, Default)]
pub struct Grant {
    pub issuer: String,
    /// Names and values, which must all match.
    pub claims: Vec<(String, String)>,
    pub right: Right,
}

impl Grant {
    pub(crate) fn applies_to(&self, identity: &Identity) -> bool {
        self.issuer == identity.issuer && self.claims.iter().all(|claim| identity.claims.contains(claim))
    }
}

impl Holder {
    pub(crate) fn of_login(login: &Login, grants: &[Grant]) -> Self {
        Self { login: Some(login.hash), ..Self::granted(login.identity.clone(), login.ends_ms, grants, u8::MAX) }
    }

    pub(crate) fn of_jwt(identity: Identity, ends_ms: i64, grants: &[Grant]) -> Self {
        Self::granted(Arc::new(identity), ends_ms, grants, !scope_bits(&NOT_FOR_JWTS))
    }

    fn granted(identity: Arc<Identity>, ends_ms: i64, grants: &[Grant], scopes_max: u8) -> Self {
        let own = grants.iter().filter(|grant| grant.applies_to(&identity)).map(|grant| &grant.right);
        let rights = own.map(|right| Right { scopes: right.scopes & scopes_max, ..right.clone() });
        Self {
            name: identity.name.as_str().into(),
            rights: rights.filter(|right| right.scopes != 0).collect(),
            ends_ms,
            uses: Arc::default(),
            identity: Some(identity),
            login: None,
        }
    }
}
