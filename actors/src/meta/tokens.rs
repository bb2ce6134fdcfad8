//! Tokens by which clients prove who they are. The metadata has hashes of their values, never the values.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trine_protocol::tenant::TENANT_DEFAULT;
use trine_store::model::TENANT_BYTES_MAX;

use super::command::Reply;
use super::rewind::Rewind;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

const TOKENS_MAX: usize = 10_000;
const TENANTS_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 100;
/// Values of a token that count at a time: the newest, and older ones until their overlap ends.
const VALUES_MAX: usize = 4;
/// Bits of the scopes that nodes of level 2 know.
const SECOND_LEVEL_SCOPES: u8 = 0b111;
/// The same for level 3. Level 4 adds bits for strict answers and for restrictions.
const THIRD_LEVEL_SCOPES: u8 = 0b11_1111;
/// Bit of the only scope that needs no tenant.
const ADMIN_SCOPE: u8 = 0b100;

/// A value that clients send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenValue {
    /// BLAKE3 of the value.
    pub hash: [u8; 32],
    pub made_ms: u64,
    /// Time from which on the value is refused, Unix ms; 0: it counts as long as its token.
    pub ends_ms: u64,
}

/// A token, which may have several values while it is rotated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    pub name: String,
    /// Sum of the scopes' bits. What they mean is the surfaces' matter.
    pub scopes: u8,
    /// Names of tenants, or patterns with `*`.
    pub tenants: Vec<String>,
    /// Time from which on the token is refused, Unix ms; 0: never.
    pub ends_ms: u64,
    /// Oldest first.
    pub values: Vec<TokenValue>,
}

impl TokenRecord {
    /// Whether the token lists a tenant by name. An entry with `*` is a pattern, and stands for other tenants, too.
    pub(crate) fn names(&self, tenant: &str) -> bool {
        names(&self.tenants, tenant)
    }

    /// Whether the token has no use without a tenant.
    pub(crate) fn ends_with_tenant(&self, tenant: &str) -> bool {
        !forget_in(&mut self.tenants.clone(), self.scopes, tenant)
    }

    /// Time of the oldest value that may have set the token's end. A rotation may also keep the end.
    ///
    /// The record does not name that value. But times are ms, and a lifetime is a whole number of seconds.
    fn end_set_ms(&self) -> Option<u64> {
        self.values.iter().map(|value| value.made_ms).find(|made_ms| made_ms % 1000 == self.ends_ms % 1000)
    }

    /// The lowest level at which every node knows the token's scopes.
    pub(crate) fn level(&self) -> Level {
        match self.scopes {
            bits if bits & !SECOND_LEVEL_SCOPES == 0 => Level::SECOND,
            bits if bits & !THIRD_LEVEL_SCOPES == 0 => Level::THIRD,
            _ => Level::FOURTH,
        }
    }
}

fn names(tenants: &[String], tenant: &str) -> bool {
    !tenant.contains('*') && tenants.iter().any(|name| name == tenant)
}

/// Takes a tenant out of the list of a token or grant. Returns whether that still has a use. An empty list covers no tenant.
pub(super) fn forget_in(tenants: &mut Vec<String>, scopes: u8, tenant: &str) -> bool {
    if !names(tenants, tenant) {
        return true;
    }
    tenants.retain(|name| name != tenant);
    // A list with one entry gives it to requests that name no tenant. These were meant for the deleted one.
    if tenant == TENANT_DEFAULT && tenants.len() == 1 {
        tenants.extend_from_within(..);
    }
    !tenants.is_empty() || scopes & ADMIN_SCOPE != 0
}

/// A new value of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    pub name: String,
    pub value: TokenValue,
    /// Time from which on the older values are refused, Unix ms. Those that end earlier do.
    pub old_ends_ms: u64,
    /// New end of the token, if it changes; 0: none.
    pub ends_ms: Option<u64>,
}

/// All tokens, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tokens {
    records: BTreeMap<String, TokenRecord>,
    /// Number of changes ever made.
    changes: u64,
}

impl Tokens {
    pub fn iter(&self) -> impl Iterator<Item = &TokenRecord> {
        self.records.values()
    }

    /// Rises with each change of any token or grant.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    pub(super) fn count_change(&mut self) -> u64 {
        self.changes += 1;
        self.changes
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.records.contains_key(name)
    }

    /// Takes the tokens of a backup whose names are free.
    pub(super) fn adopt(&mut self, restored: &Self) {
        for token in restored.iter().take(TOKENS_MAX.saturating_sub(self.records.len())) {
            self.records.entry(token.name.clone()).or_insert_with(|| token.clone());
        }
        self.changes += 1;
    }

    /// Gives tokens that were made or rotated in the future the lifetime that was asked for.
    pub(super) fn rewind(&mut self, rewind: &mut Rewind) {
        for token in self.records.values_mut() {
            let is_wrong = token.end_set_ms().is_some_and(|set_ms| rewind.is_future(set_ms));
            let made_ms = token.values.iter().map(|value| value.made_ms).max().unwrap_or(0);
            let by_ms = token.values.iter_mut().map(|value| rewind.event(&mut value.made_ms)).max().unwrap_or(0);
            let ends =
                token.values.iter_mut().map(|value| &mut value.ends_ms).chain(is_wrong.then_some(&mut token.ends_ms));
            ends.filter(|ends_ms| **ends_ms >= made_ms).for_each(|ends_ms| *ends_ms -= by_ms);
            self.changes += u64::from(by_ms > 0);
        }
    }

    /// Takes a new token. Repeating it changes nothing.
    fn store(&mut self, token: TokenRecord) -> Result<(), Refusal> {
        let sizes = [("a name of a token", &token.name, NAME_BYTES_MAX)].into_iter();
        let sizes = sizes.chain(token.tenants.iter().map(|tenant| ("a tenant", tenant, TENANT_BYTES_MAX)));
        for (what, text, bytes_max) in sizes {
            if text.is_empty() || text.len() > bytes_max {
                return Err(Refusal::NameBytes { what: what.to_owned(), bytes: text.len(), bytes_max });
            }
        }
        match self.records.get(&token.name) {
            Some(known) if *known == token => return Ok(()),
            Some(_) => return Err(Refusal::TokenExists { name: token.name }),
            None if self.records.len() >= TOKENS_MAX || token.tenants.len() > TENANTS_MAX => {
                return Err(Refusal::TokensFull { tokens_max: TOKENS_MAX, tenants_max: TENANTS_MAX });
            }
            None => {}
        }
        self.records.insert(token.name.clone(), token);
        self.changes += 1;
        Ok(())
    }

    /// Gives a token a new value. The older ones end at `old_ends_ms` or earlier.
    fn rotate(&mut self, rotation: Rotation) -> Result<(), Refusal> {
        let Rotation { name, value, old_ends_ms, ends_ms } = rotation;
        let Some(token) = self.records.get_mut(&name) else { return Err(Refusal::UnknownToken { name }) };
        if token.values.iter().any(|known| known.hash == value.hash) {
            return Ok(());
        }
        let ends_ms = ends_ms.unwrap_or(token.ends_ms);
        if ends_ms > 0 && ends_ms <= value.made_ms {
            return Err(Refusal::TokenExpired { name });
        }
        // Those that have ended make room.
        token.values.retain(|known| known.ends_ms == 0 || known.ends_ms > value.made_ms);
        if token.values.len() >= VALUES_MAX {
            return Err(Refusal::ManyValues { name, values_max: VALUES_MAX });
        }
        token.ends_ms = ends_ms;
        for old in &mut token.values {
            old.ends_ms = if old.ends_ms == 0 { old_ends_ms } else { old.ends_ms.min(old_ends_ms) };
        }
        token.values.push(value);
        self.changes += 1;
        Ok(())
    }

    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.records.retain(|_, token| forget_in(&mut token.tenants, token.scopes, tenant));
        self.changes += 1;
    }

    fn revoke(&mut self, name: &str) -> Result<(), Refusal> {
        self.records.remove(name).ok_or_else(|| Refusal::UnknownToken { name: name.to_owned() })?;
        self.changes += 1;
        Ok(())
    }
}

impl MetaState {
    /// Changes the tokens. Answers the number of changes, which tells a node whether it has applied this one.
    pub(super) fn in_tokens(
        &mut self,
        change: impl FnOnce(&mut Tokens) -> Result<(), Refusal>,
    ) -> Result<Reply, Refusal> {
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        let tokens = Arc::make_mut(&mut self.tokens);
        change(tokens)?;
        Ok(Reply::Changes(tokens.changes))
    }

    pub(super) fn store_token(&mut self, token: TokenRecord) -> Result<Reply, Refusal> {
        self.in_tokens(|tokens| tokens.store(token))
    }

    pub(super) fn rotate_token(&mut self, rotation: Rotation) -> Result<Reply, Refusal> {
        self.in_tokens(|tokens| tokens.rotate(rotation))
    }

    pub(super) fn revoke_token(&mut self, name: &str) -> Result<Reply, Refusal> {
        let reply = self.in_tokens(|tokens| tokens.revoke(name));
        self.drop_unused_selectors();
        reply
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::Command;

    fn value(byte: u8, made_ms: u64) -> TokenValue {
        TokenValue { hash: [byte; 32], made_ms, ends_ms: 0 }
    }

    fn token(name: &str) -> TokenRecord {
        TokenRecord { name: name.into(), scopes: 1, tenants: vec!["t".into()], ends_ms: 0, values: vec![value(1, 1)] }
    }

    fn second_level() -> MetaState {
        MetaState { level: Level::SECOND, ..MetaState::default() }
    }

    #[test]
    fn a_token_is_made_once_and_its_old_values_end() {
        let mut state = second_level();
        for _ in 0..2 {
            assert_eq!(state.apply(Command::StoreToken(token("a"))), Reply::Changes(1), "repeating it is harmless");
        }
        let other = TokenRecord { scopes: 2, ..token("a") };
        let exists = Refusal::TokenExists { name: "a".into() };
        assert_eq!(state.apply(Command::StoreToken(other)), Reply::Refused(exists));
        let rotate = |byte, made_ms, old_ends_ms| {
            let value = value(byte, made_ms);
            Command::RotateToken(Rotation { name: "a".into(), value, old_ends_ms, ends_ms: None })
        };
        assert_eq!(state.apply(rotate(2, 10, 50)), Reply::Changes(2));
        assert_eq!(state.apply(rotate(2, 10, 90)), Reply::Changes(2));
        assert_eq!(state.apply(rotate(3, 20, 90)), Reply::Changes(3));
        let ends = |state: &MetaState| -> Vec<(u8, u64)> {
            let values = &state.tokens.iter().next().unwrap().values;
            values.iter().map(|value| (value.hash[0], value.ends_ms)).collect()
        };
        assert_eq!(ends(&state), [(1, 50), (2, 90), (3, 0)], "an end is never put off");
        state.apply(rotate(4, 60, 60));
        assert_eq!(ends(&state), [(2, 60), (3, 60), (4, 0)], "ended values make room");
        // Values 2 and 3 have ended since, and the others count until 90.
        for byte in 5..8 {
            assert!(matches!(state.apply(rotate(byte, 61, 90)), Reply::Changes(_)), "{byte}");
        }
        let many = Refusal::ManyValues { name: "a".into(), values_max: VALUES_MAX };
        assert_eq!(state.apply(rotate(8, 61, 90)), Reply::Refused(many), "no value ends early");
        assert_eq!(state.apply(Command::RevokeToken { name: "a".into() }), Reply::Changes(8));
        let unknown = Reply::Refused(Refusal::UnknownToken { name: "a".into() });
        assert_eq!(state.apply(Command::RevokeToken { name: "a".into() }), unknown);
        assert_eq!(state.apply(rotate(5, 1, 1)), unknown);
    }

    #[test]
    fn tokens_need_the_second_level_and_have_bounds() {
        let needs = Reply::Refused(Refusal::NeedsLevel { level: 2 });
        assert_eq!(MetaState::default().apply(Command::StoreToken(token("a"))), needs);
        let mut state = second_level();
        for bad in [token(""), token(&"x".repeat(101)), TokenRecord { tenants: vec![String::new()], ..token("a") }] {
            let refused = state.apply(Command::StoreToken(bad));
            assert!(matches!(refused, Reply::Refused(Refusal::NameBytes { .. })), "{refused:?}");
        }
        let many = TokenRecord { tenants: vec!["t".into(); TENANTS_MAX + 1], ..token("a") };
        assert!(matches!(state.apply(Command::StoreToken(many)), Reply::Refused(Refusal::TokensFull { .. })));
    }

    #[test]
    fn an_end_comes_back_from_the_future_only_if_a_wrong_clock_has_set_it() {
        const WRONG_MS: u64 = 1_000_000_007;
        const RIGHT_END_MS: u64 = 2_000_000_001;
        for (new_ends, expected_ms) in [
            (&[Some(WRONG_MS + 9_000)][..], 9_500),
            (&[None][..], RIGHT_END_MS),
            // The second rotation removes the first value.
            (&[None, None][..], RIGHT_END_MS),
        ] {
            let mut state = MetaState { level: Level::FOURTH, ..MetaState::default() };
            state.store_token(TokenRecord { ends_ms: RIGHT_END_MS, ..token("a") }).unwrap();
            for (byte, &ends_ms) in (2..).zip(new_ends) {
                let value = value(byte, WRONG_MS);
                state.rotate_token(Rotation { name: "a".into(), value, old_ends_ms: WRONG_MS, ends_ms }).unwrap();
            }
            assert!(state.rewind_times(500));
            assert_eq!(state.tokens.iter().next().unwrap().ends_ms, expected_ms, "{new_ends:?}");
        }
    }
}
