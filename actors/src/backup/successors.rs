//! The file `successors`, which tells a restore that newer backups are in other directories. From level 4 on.

use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::error::BackupError;
use crate::host::level::Level;
use crate::meta::TaskKind;

pub(super) const FILE: &str = "successors";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Successors {
    /// Id of the newest backup. A later one makes the note void, so a returning schedule need not remove it.
    after: String,
    to: Vec<String>,
}

impl Directory {
    /// A damaged note counts as none.
    fn read_successors(&self) -> Result<Option<Successors>, BackupError> {
        Ok(BackupError::unless_outage(self.try_read_document::<Successors>(&self.root().join(FILE)))?.ok().flatten())
    }

    /// The note that names these directories, unless this one has it already or needs none.
    pub(crate) fn missing_note(&self, to: Vec<String>) -> Result<Option<Successors>, BackupError> {
        let Some(newest) = self.newest(1)?.pop().filter(|_| !to.is_empty()) else { return Ok(None) };
        let note = Some(Successors { after: newest.id, to });
        Ok(if note == self.read_successors()? { None } else { note })
    }

    pub(crate) fn write_successors(&self, note: &Successors) -> Result<(), BackupError> {
        self.write_document(&self.root().join(FILE), Level::FOURTH.number(), note)
    }

    /// The directories that got the cluster's backups and logs after the newest backup here.
    pub(super) fn successors(&self) -> Result<Vec<String>, BackupError> {
        let Some(newest) = self.newest(1)?.pop() else { return Ok(Vec::new()) };
        if let Some(note) = self.read_successors()?.filter(|note| note.after == newest.id) {
            return Ok(note.to);
        }
        // A single backup beside a schedule has no note. Its operation has the name that the cluster gave this directory.
        let Ok(export) = BackupError::unless_outage(self.read_export(&self.metadata(&newest.id)))? else {
            return Ok(Vec::new());
        };
        let own = export
            .state
            .open_tasks()
            .find_map(|(_, kind)| if let TaskKind::Backup { to, .. } = kind { Some(to) } else { None });
        Ok(own.map(|to| export.state.successors_of(to)).unwrap_or_default())
    }
}
