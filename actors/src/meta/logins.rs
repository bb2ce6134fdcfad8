//! People who have signed in with their company's account. From level 4 on.
//!
//! The metadata has the hash of each login's value, and none of the provider's tokens.
use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::rewind::Rewind;

const PERSON_LOGINS_MAX: usize = 10;
const BYTES_MAX: usize = 4 << 20;
/// Memory of a login besides its texts.
const OVERHEAD_BYTES: usize = 128;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginRecord {
    /// BLAKE3 of the value's random part.
    pub hash: [u8; 32],
    /// Name of the issuer in the nodes' configuration.
    pub issuer: String,
    pub subject: String,
    /// Name of the person, for people.
    pub name: String,
    /// The claims that grants asked for at the sign-in, and that the person had.
    pub claims: Vec<(String, String)>,
    /// Unix ms.
    pub made_ms: u64,
    pub ends_ms: u64,
}

impl LoginRecord {
    /// Whether a name stands for this person.
    pub fn is_of(&self, name: &str) -> bool {
        self.name == name || self.subject == name
    }

    fn bytes(&self) -> usize {
        let claims: usize = self.claims.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.issuer.len() + self.subject.len() + self.name.len() + claims + OVERHEAD_BYTES
    }
}

/// Variants are added at the end only: their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginChange {
    Add(LoginRecord),
    End {
        hash: [u8; 32],
    },
    /// Ends all logins of the people with this name or subject.
    EndAll {
        name: String,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logins {
    /// Oldest first.
    records: VecDeque<LoginRecord>,
    /// Number of changes ever made.
    changes: u64,
}

impl Logins {
    /// Lists the logins, oldest first. Some may have ended.
    pub fn iter(&self) -> impl Iterator<Item = &LoginRecord> {
        self.records.iter()
    }

    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Repeating a change is harmless.
    pub(super) fn change(&mut self, change: LoginChange) -> Reply {
        match change {
            LoginChange::Add(login) => self.add(login),
            LoginChange::End { hash } => self.records.retain(|login| login.hash != hash),
            LoginChange::EndAll { name } => {
                // A person may have had another name at an earlier sign-in.
                let person = |login: &LoginRecord| (login.issuer.clone(), login.subject.clone());
                let people = BTreeSet::from_iter(self.records.iter().filter(|login| login.is_of(&name)).map(person));
                self.records.retain(|login| !people.contains(&person(login)));
            }
        }
        self.changes += 1;
        Reply::Changes(self.changes)
    }

    fn add(&mut self, new: LoginRecord) {
        self.records.retain(|login| login.hash != new.hash && login.ends_ms > new.made_ms);
        let is_same_person = |login: &LoginRecord| login.issuer == new.issuer && login.subject == new.subject;
        if self.records.iter().filter(|login| is_same_person(login)).count() >= PERSON_LOGINS_MAX
            && let Some(oldest) = self.records.iter().position(is_same_person)
        {
            self.records.remove(oldest);
        }
        self.records.push_back(new);
        let mut bytes: usize = self.records.iter().map(LoginRecord::bytes).sum();
        while bytes > BYTES_MAX {
            bytes -= self.records.pop_front().map_or(bytes, |oldest| oldest.bytes());
        }
    }

    /// Gives logins that were made in the future the lifetime that was asked for.
    pub(super) fn rewind(&mut self, rewind: &mut Rewind) {
        for login in &mut self.records {
            let by_ms = rewind.event(&mut login.made_ms);
            login.ends_ms = login.ends_ms.saturating_sub(by_ms);
            self.changes += u64::from(by_ms > 0);
        }
    }
}
