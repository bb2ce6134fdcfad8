//! Reports the files of large folders in portions, so that the reader reads lines between them and sets the pace.
use std::collections::BTreeSet;
use std::fs::{self, ReadDir};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Cursors, Sight, Walk, WalkId, Walker, matching};
use crate::files::names;

/// The folders whose files one walk has not reported yet.
pub(super) struct Scan {
    pub(super) walk: Arc<Walk>,
    folders: BTreeSet<PathBuf>,
    /// The folder that is open, or was open last. The next one follows it, so that each gets its turn.
    folder: PathBuf,
    entries: Option<ReadDir>,
}

impl Walker {
    /// Notes that a walk must report all files of a folder again.
    pub(in crate::files) fn scan_later(&mut self, walk: &Arc<Walk>, folder: &Path) {
        if let Some(scan) = self.scans.iter_mut().find(|scan| scan.walk.id == walk.id) {
            scan.folders.insert(folder.to_owned());
        } else {
            let folders = BTreeSet::from([folder.to_owned()]);
            self.scans.push_back(Scan { walk: walk.clone(), folders, folder: PathBuf::new(), entries: None });
        }
    }

    /// The walks with files to report. The one that has waited longest comes first.
    pub(in crate::files) fn scanning(&self) -> impl Iterator<Item = WalkId> {
        self.scans.iter().map(|scan| scan.walk.id)
    }

    pub(in crate::files) fn is_scanning(&self) -> bool {
        !self.scans.is_empty()
    }

    /// Reports the next portion of a walk's files.
    pub(in crate::files) fn scan(&mut self, walk: WalkId) {
        let index = self.scans.iter().position(|scan| scan.walk.id == walk);
        let Some(mut scan) = index.and_then(|index| self.scans.remove(index)) else { return };
        let mut budget = self.listed_max;
        while budget > 0 {
            budget -= 1;
            if scan.entries.is_none() {
                let later = scan.folders.range::<Path, _>((Bound::Excluded(&*scan.folder), Bound::Unbounded)).next();
                let Some(next) = later.or(scan.folders.first()).cloned() else { return };
                scan.folders.remove(&next);
                scan.folder = next;
            }
            if let Err(error) = self.scan_folder(&mut scan, &mut budget)
                && !names::is_missing(&error)
            {
                self.news.unlisted.push((scan.folder.clone(), error));
            }
        }
        self.scans.push_back(scan);
    }

    /// Spends the budget on the entries of the scan's folder, and closes that folder at its end or at an error.
    fn scan_folder(&mut self, scan: &mut Scan, budget: &mut usize) -> io::Result<()> {
        let mut entries = scan.entries.take().map_or_else(|| fs::read_dir(&scan.folder), Ok)?;
        let cursors = self.folders.get(&scan.folder).into_iter().flat_map(|folder| &folder.cursors);
        let last = cursors.filter(|(cursor, walk)| walk.id == scan.walk.id && cursor.segments(walk).len() == 1);
        let cursors: Cursors = last.map(|(cursor, walk)| (*cursor, walk.clone())).collect();
        while *budget > 0 {
            let Some(entry) = entries.next() else { return Ok(()) };
            *budget -= 1;
            let name = entry?.file_name();
            let matching = matching(&cursors, &name.to_string_lossy());
            self.visit(&scan.folder.join(name), matching, Sight::Seen);
        }
        scan.entries = Some(entries);
        Ok(())
    }
}
