//! The tickets by which a cluster tells its own writes into a folder from those of a copy of itself (ADR 0059).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::state::MetaState;
use super::tier::TierChange;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Processes whose last ticket is kept.
const PROCESSES_MAX: usize = 1024;
/// A further folder still refuses all writes, because it has the note of the fork.
const HALTED_MAX: usize = 16;

/// The right to one batch of writes. It is committed before a folder has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    /// Counts the tickets of the whole cluster, from 1.
    pub(crate) number: u64,
    /// Drawn at each start of a node.
    pub(crate) process: u64,
    /// Tells apart the copies of a running machine.
    pub(crate) nonce: u64,
}

impl Ticket {
    /// Returns `None` for a name that is no ticket.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [number, process, nonce] = Vec::from_iter(name.split('-'))[..] else { return None };
        let hex = |text| u64::from_str_radix(text, 16).ok();
        Some(Self { number: number.parse().ok()?, process: hex(process)?, nonce: hex(nonce)? })
            .filter(|ticket| ticket.to_string() == name)
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{:016x}-{:016x}", self.number, self.process, self.nonce)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writers {
    /// Names the archive that gets the logs. The first one is 0.
    pub(crate) history: u64,
    /// Folders in which this cluster has met another one.
    pub(crate) halted: BTreeSet<String>,
    issued: u64,
    /// Tickets up to this number count as this cluster's, because their processes may be forgotten.
    forgotten: u64,
    /// Number and nonce of each process's last ticket.
    last: BTreeMap<u64, (u64, u64)>,
}

/// Variants are added at the end only, because their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WritersChange {
    Issue {
        process: u64,
        nonce: u64,
    },
    /// Does nothing if another history has begun.
    Halt {
        folder: String,
        history: u64,
    },
    /// Ends all halts, and begins a history. A halted tier goes on behind `round`.
    Resume {
        history: u64,
        round: Option<u64>,
    },
}

impl Writers {
    pub(crate) fn last_of(&self, process: u64) -> Option<Ticket> {
        self.last.get(&process).map(|&(number, nonce)| Ticket { number, process, nonce })
    }

    pub(crate) fn knows(&self, ticket: Ticket) -> bool {
        ticket.number <= self.forgotten
            || self.last_of(ticket.process).is_some_and(|last| ticket.number < last.number || ticket == last)
    }

    fn issue(&mut self, process: u64, nonce: u64) {
        self.issued = self.issued.saturating_add(1);
        self.last.insert(process, (self.issued, nonce));
        if self.last.len() > PROCESSES_MAX {
            self.forgotten = self.last.values().map(|(number, _)| *number).min().unwrap_or(0);
            self.last.retain(|_, (number, _)| *number > self.forgotten);
        }
    }
}

impl MetaState {
    /// Whether the backups or the tier wait for an operator, because another cluster with this id has used their folder.
    pub fn is_halted(&self) -> bool {
        self.tier.halted_by.is_some() || self.backup_plans().any(|plan| self.writers.halted.contains(&plan.to))
    }

    pub(super) fn change_writers(&mut self, change: WritersChange) -> Reply {
        if self.level < Level::FOURTH {
            return Reply::Refused(Refusal::NeedsLevel { level: Level::FOURTH.number() });
        }
        match change {
            WritersChange::Issue { process, nonce } => self.writers.issue(process, nonce),
            WritersChange::Halt { history, .. } if history != self.writers.history => {}
            WritersChange::Halt { folder, .. } => {
                // The other cluster has the same tier, wherever the two have met.
                if self.tier.folder.is_some() {
                    self.tier.halted_by.get_or_insert_with(|| folder.clone());
                }
                // Expiry must not go on after a resume, because the other cluster may keep this folder.
                self.folders.former.retain(|former| former.to != folder);
                if self.writers.halted.len() < HALTED_MAX {
                    self.writers.halted.insert(folder);
                }
            }
            WritersChange::Resume { history, .. } if history == self.writers.history => {}
            WritersChange::Resume { history, round } => {
                if let Some(round) = round {
                    self.tier.apply(TierChange::Resume { round }, false);
                }
                self.writers.halted.clear();
                self.begin_history(history);
            }
        }
        Reply::Done
    }

    /// A new archive follows no backup, so the next scheduled one is due.
    pub(super) fn begin_history(&mut self, history: u64) {
        self.writers.history = history;
        for plan in self.backups.plan.iter_mut().chain(&mut self.folders.tier.plan).filter(|plan| plan.every_ms > 0) {
            plan.began_ms = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Export, RestoreRoute, decode_export, encode_export};

    fn ticket(writers: &mut Writers, process: u64, nonce: u64) -> Ticket {
        writers.issue(process, nonce);
        writers.last_of(process).unwrap()
    }

    #[test]
    fn a_copy_knows_only_the_tickets_from_before_it_was_made() {
        let mut original = Writers::default();
        let shared = ticket(&mut original, 1, 1);
        let (mut restarted, mut running) = (original.clone(), original.clone());
        let own = ticket(&mut original, 1, 2);
        assert!(!original.knows(ticket(&mut running, 1, 3)) && !running.knows(own));
        for nonce in 0..5_000 {
            assert!(!original.knows(ticket(&mut restarted, 2, nonce)));
        }
        assert!(restarted.knows(shared) && !restarted.knows(own));
    }

    #[test]
    fn a_cluster_knows_its_tickets_after_any_number_of_restarts() {
        let mut writers = Writers::default();
        let all = Vec::from_iter((0..3_000).map(|nonce| ticket(&mut writers, nonce / 2, nonce)));
        assert!(all.iter().all(|ticket| writers.knows(*ticket)));
        assert_eq!(writers.last.len(), PROCESSES_MAX);
    }

    #[test]
    fn halts_need_level_4_keep_their_bytes_and_end_with_their_history() {
        let halt = || WritersChange::Halt { folder: "/b".into(), history: 0 };
        let mut meta = MetaState { level: Level::THIRD, ..MetaState::default() };
        meta.backups.begin("/b", (Some(1_000), None), 5_000);
        assert_eq!(meta.change_writers(halt()), Reply::Refused(Refusal::NeedsLevel { level: 4 }));
        meta.level = Level::FOURTH;
        meta.change_writers(halt());
        assert!(meta.is_halted());
        assert_eq!(Ticket::parse("1-0000000000000007-0000000000000009"), Some(ticket(&mut meta.writers, 7, 9)));
        assert!(crate::meta::encode(&meta.writers).ends_with(b"\x00\x01\x02/b\x01\x00\x01\x07\x01\x09"));
        meta.change_writers(WritersChange::Resume { history: 1, round: None });
        meta.change_writers(halt());
        assert_eq!((meta.is_halted(), meta.backups.due(5_000)), (false, Some("/b")));
    }

    #[test]
    fn the_route_of_a_restore_keeps_its_bytes_behind_the_writers() {
        let route =
            RestoreRoute { base: "a".into(), base_ms: 2, next: Some("b".into()), ends: [(3, 4)].into(), ceiling_ms: 5 };
        let state = MetaState { level: Level::FOURTH, restore_route: Some(route), ..MetaState::default() };
        let export = Export { state, ..Export::default() };
        let bytes = encode_export(&export);
        // Five empty fields of the writers come first, and the hash last.
        let section = b"\0\0\0\0\0\x01\x01a\x02\x01\x01b\x01\x03\x04\x05";
        assert!(bytes[..bytes.len() - 32].ends_with(section), "{bytes:?}");
        assert_eq!(decode_export(&bytes).unwrap(), export);
    }
}
