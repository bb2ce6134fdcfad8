//! Grants for people and service accounts, and the selectors of restricted tokens. From level 4 on.
//!
//! Changes count among those of the [`Tokens`], because nodes check requests against both. Bytes: `docs/formats/access.md`.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::logins::LoginChange;
use super::state::MetaState;
use super::tokens::{TokenRecord, Tokens, forget_in};
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

const GRANTS_MAX: usize = 1000;
const GRANTS_BYTES_MAX: usize = 1 << 20;
/// Bytes of the selectors of all tokens. The metadata travels in one message to a new replica.
const SELECTORS_BYTES_MAX: usize = 4 << 20;

/// Rights of everybody who has certain claims from one issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantRecord {
    /// Name of the issuer in the nodes' configuration.
    pub issuer: String,
    /// Names and values, which must all match.
    pub claims: Vec<(String, String)>,
    /// The same bits as in a [`TokenRecord`].
    pub scopes: u8,
    pub tenants: Vec<String>,
    /// Selectors of the visible data. Without any, all is visible.
    pub only: Vec<String>,
}

impl GrantRecord {
    fn bytes(&self) -> usize {
        let claims = self.claims.iter().flat_map(|(name, value)| [name, value]);
        claims.chain(&self.tenants).chain(&self.only).chain([&self.issuer]).map(|text| text.len() + 1).sum()
    }
}

/// A change of the rights or the logins. Variants are added at the end only: their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Stores a token together with its selectors.
    StoreToken {
        token: TokenRecord,
        only: Vec<String>,
    },
    /// Adds, replaces or removes a grant.
    SetGrant {
        name: String,
        grant: Option<GrantRecord>,
    },
    Logins(LoginChange),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// Selectors by the name of their token.
    pub selectors: BTreeMap<String, Vec<String>>,
    /// By name.
    pub grants: BTreeMap<String, GrantRecord>,
}

impl Rights {
    fn set_grant(&mut self, name: String, grant: GrantRecord) -> Result<(), Refusal> {
        let others = || self.grants.iter().filter(|(other, _)| **other != name);
        let bytes: usize = others().chain([(&name, &grant)]).map(|(name, grant)| name.len() + grant.bytes()).sum();
        if others().count() >= GRANTS_MAX || bytes > GRANTS_BYTES_MAX {
            return Err(Refusal::GrantsFull { grants_max: GRANTS_MAX, bytes_max: GRANTS_BYTES_MAX });
        }
        self.grants.insert(name, grant);
        Ok(())
    }

    /// Takes the rows of a backup whose names are free. `tokens` must not have the tokens of the backup yet.
    pub(super) fn adopt(&mut self, restored: &Self, tokens: &Tokens) {
        let free = restored.selectors.iter().filter(|(name, _)| !tokens.has(name));
        self.selectors.extend(free.map(|(name, only)| (name.clone(), only.clone())));
        for (name, grant) in &restored.grants {
            if !self.grants.contains_key(name) {
                // Grants beyond the bounds are left out, like tokens.
                drop(self.set_grant(name.clone(), grant.clone()));
            }
        }
    }

    /// Takes a tenant out of all grants.
    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.grants.retain(|_, grant| forget_in(&mut grant.tenants, grant.scopes, tenant));
    }
}

impl MetaState {
    pub(super) fn change_access(&mut self, change: AccessChange) -> Result<Reply, Refusal> {
        if self.level < Level::FOURTH {
            return Err(Refusal::NeedsLevel { level: Level::FOURTH.number() });
        }
        match change {
            AccessChange::StoreToken { token, only } => return self.store_restricted_token(token, only),
            AccessChange::Logins(change) => return Ok(Arc::make_mut(&mut self.logins).change(change)),
            AccessChange::SetGrant { name, grant: Some(grant) } => {
                Arc::make_mut(&mut self.rights).set_grant(name, grant)?
            }
            AccessChange::SetGrant { name, grant: None } => {
                Arc::make_mut(&mut self.rights).grants.remove(&name).ok_or(Refusal::UnknownGrant { name })?;
            }
        }
        Ok(Reply::Changes(Arc::make_mut(&mut self.tokens).count_change()))
    }

    fn store_restricted_token(&mut self, token: TokenRecord, only: Vec<String>) -> Result<Reply, Refusal> {
        let name = token.name.clone();
        let others = self.rights.selectors.iter().filter(|(other, _)| **other != name).flat_map(|(_, only)| only);
        if others.chain(&only).map(String::len).sum::<usize>() > SELECTORS_BYTES_MAX {
            return Err(Refusal::SelectorsFull { bytes_max: SELECTORS_BYTES_MAX });
        }
        let reply = self.store_token(token)?;
        Arc::make_mut(&mut self.rights).selectors.insert(name, only);
        Ok(reply)
    }

    /// Removes the selectors of tokens that are gone, so that no later token of the same name gets them.
    pub(super) fn drop_unused_selectors(&mut self) {
        if self.rights.selectors.keys().any(|name| !self.tokens.has(name)) {
            Arc::make_mut(&mut self.rights).selectors.retain(|name, _| self.tokens.has(name));
        }
    }
}

#[cfg(test)]
mod tests;
