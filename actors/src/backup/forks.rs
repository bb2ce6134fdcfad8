//! The traces of two clusters with one id in a directory: their tickets, and the notes of halts (ADR 0059).

use std::path::PathBuf;

use trine_store::entry::Stamp;

use super::catalogue::Catalogue;
use super::directory::Directory;
use super::error::BackupError;
use crate::host::level::Level;
use crate::meta::Ticket;

pub(super) const WRITERS: &str = "writers";

impl Directory {
    pub(crate) fn ticket_path(&self, ticket: Ticket) -> PathBuf {
        self.root().join(WRITERS).join(ticket.to_string())
    }

    fn fork_name(&self) -> String {
        format!("fork-{:016x}", self.history())
    }

    /// Returns all tickets, and whether a cluster of this history has met another one.
    pub(crate) fn writers(&self) -> Result<(Vec<Ticket>, bool), BackupError> {
        let names = self.names(&self.root().join(WRITERS))?;
        Ok((names.iter().filter_map(|name| Ticket::parse(name)).collect(), names.contains(&self.fork_name())))
    }

    pub(crate) fn note_fork(&self) -> Result<(), BackupError> {
        self.write(&self.root().join(WRITERS).join(self.fork_name()), b"Two clusters with one id have met here.\n")
    }

    /// Whether the archive has another entry at one of a backup's marks than the backup itself. Only below level 4 can two
    /// clusters both write.
    pub(super) fn is_mixed(&self, backup: &Catalogue) -> Result<bool, BackupError> {
        if backup.level >= Level::FOURTH.number() {
            return Ok(false);
        }
        let of_nodes = BackupError::unless_outage(self.all_node_tails())?.unwrap_or_default();
        let differs = |shard: u32, index: u64| -> Result<bool, BackupError> {
            let marked_ms = self.read_manifest(&backup.id, shard)?.time_ms;
            let files = self.log_files(shard)?.into_iter().filter(|file| (file.first..file.end).contains(&index));
            let tail = self.furthest_tail(shard, &of_nodes)?.map(|tail| Ok(tail.log));
            for log in files.map(|file| self.read_log(file)).chain(tail) {
                let stamp = log?.entries().find(|(at, _)| *at == index).and_then(|(_, entry)| Stamp::read(entry));
                if stamp.is_some_and(|stamp| stamp.time_ms != marked_ms) {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        // Other checks name damaged files.
        let found = self.map(&backup.marks, |mark| BackupError::unless_outage(differs(mark.shard, mark.index)))?;
        Ok(found.into_iter().flatten().any(|differs| differs))
    }

    /// Whether a backup may be that of either of two clusters.
    pub(super) fn is_forked(&self, backup: &Catalogue) -> Result<bool, BackupError> {
        Ok(self.of(backup).writers()?.1 || self.is_mixed(backup)?)
    }
}
