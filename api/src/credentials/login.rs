//! The value of a login: `trine_login_CHANGES_SECONDS_RANDOM`.
//!
//! Its two numbers let a node that lags tell a new login from one that has ended.
use trine_protocol::credentials::LOGIN_PREFIX;

use super::holder::Holder;
use super::table::{AccessTable, hash_of};
use crate::error::ApiError;

/// A node waits only for so new a login. An older one with a high number is from before a restore.
const NEW_S_MAX: u64 = 300;

/// `changes` is the number at which the table of logins has the hash of `random`.
pub(crate) fn login_value(changes: u64, now_ms: i64, random: &str) -> String {
    format!("{LOGIN_PREFIX}{changes}_{}_{random}", now_ms / 1000)
}

impl AccessTable {
    /// Returns `None` for a value that is no login, and [`ApiError::NotReady`] while this node lacks a new one.
    pub(crate) fn find_login(&self, value: &str, now_ms: i64) -> Option<Result<Holder, ApiError>> {
        let (changes, rest) = value.strip_prefix(LOGIN_PREFIX)?.split_once('_')?;
        let (made_s, random) = rest.split_once('_')?;
        let (changes, made_s): (u64, i64) = (changes.parse().ok()?, made_s.parse().ok()?);
        Some(match self.logins.get(&hash_of(random)) {
            Some(login) => Ok(Holder::of_login(login, &self.grants)),
            None if changes > self.login_changes && made_s.abs_diff(now_ms / 1000) <= NEW_S_MAX => {
                Err(ApiError::NotReady { reason: "this node does not know the new login yet".to_owned() })
            }
            None => Err(ApiError::Unauthorized("this login has ended; sign in again".to_owned())),
        })
    }
}
