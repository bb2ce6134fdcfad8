//! The account of bytes that will never be read. It is saved with the positions, so each byte counts once.
use std::path::{Path, PathBuf};

use super::trouble::{Lost, Reason};
use crate::status::Loss;

/// Entries with a path. Older ones are summed up by reason.
const ENTRIES_MAX: usize = 200;
/// Time for which the status lists a loss.
const LISTED_NS: i64 = 7 * 24 * 3600 * 1_000_000_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ledger {
    /// Bytes by reason, since the first start.
    pub(super) totals: [u64; Reason::ALL.len()],
    /// The most recent last.
    pub(super) entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// Empty for the sum of older entries.
    pub(super) path: PathBuf,
    pub(super) pod: Option<String>,
    pub(super) reason: Reason,
    pub(super) bytes: u64,
    pub(super) is_exact: bool,
    pub(super) time_ns: i64,
}

impl Ledger {
    pub(super) fn add(&mut self, path: &Path, pod: Option<&str>, lost: Lost, now_ns: i64) {
        let Lost { reason, bytes, is_exact } = lost;
        self.totals[reason as usize] = self.totals[reason as usize].saturating_add(bytes);
        self.merge(Entry {
            path: path.to_owned(),
            pod: pod.map(str::to_owned),
            reason,
            bytes,
            is_exact,
            time_ns: now_ns,
        });
        let has_path = |entry: &Entry| !entry.path.as_os_str().is_empty();
        if self.entries.iter().filter(|entry| has_path(entry)).count() > ENTRIES_MAX
            && let Some(oldest) = self.entries.iter().position(has_path)
        {
            let oldest = self.entries.remove(oldest);
            self.merge(Entry { path: PathBuf::new(), pod: None, ..oldest });
        }
    }

    fn merge(&mut self, mut entry: Entry) {
        if let Some(index) =
            self.entries.iter().position(|known| known.path == entry.path && known.reason == entry.reason)
        {
            let known = self.entries.remove(index);
            entry.bytes = entry.bytes.saturating_add(known.bytes);
            entry.is_exact &= known.is_exact;
        }
        self.entries.push(entry);
    }

    /// Removes the entry of a file that may have vanished, and has turned up under another name.
    pub(super) fn retract(&mut self, path: &Path) {
        self.entries.retain(|entry| entry.path != path || entry.reason != Reason::Vanished || entry.bytes > 0);
    }

    pub(super) fn expire(&mut self, now_ns: i64) {
        self.entries.retain(|entry| now_ns.saturating_sub(entry.time_ns) < LISTED_NS);
    }

    pub(super) fn losses(&self) -> impl Iterator<Item = Loss> {
        self.entries.iter().map(|entry| Loss {
            source: if entry.path.as_os_str().is_empty() {
                "other files".to_owned()
            } else {
                entry.path.display().to_string()
            },
            pod: entry.pod.clone(),
            reason: entry.reason.word().to_owned(),
            bytes: entry.bytes,
            lines: None,
            detail: (!entry.is_exact).then(|| "more may be missing, which the agent could not measure".to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_ledger_keeps_every_byte() {
        let mut ledger = Ledger::default();
        for number in (0..1000).chain(990..1000) {
            ledger.add(
                Path::new(&format!("/{number}")),
                None,
                Lost { reason: Reason::Vanished, bytes: 3, is_exact: true },
                0,
            );
        }
        assert_eq!(ledger.entries.len(), ENTRIES_MAX + 1);
        assert_eq!((ledger.losses().map(|loss| loss.bytes).sum::<u64>(), ledger.totals[0]), (3030, 3030));
        ledger.expire(LISTED_NS);
        assert_eq!((ledger.entries.len(), ledger.totals[0]), (0, 3030));
    }
}
