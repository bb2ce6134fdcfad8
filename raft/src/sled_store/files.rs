//! Syncs the files that sled writes and never syncs.
//!
//! sled puts each value or page above 128 KiB into a file of its own in `blobs/`, and a pointer to it into `db`. After a
//! power cut, it ends its log at a blob that is empty, and skips one that is missing. So a blob must be durable before its
//! pointer is.
use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The files of an open database.
#[derive(Debug)]
pub(super) struct Files {
    db: File,
    blobs: PathBuf,
    /// Name and length of each synced blob. A reader may split a page, and be halfway through its blob.
    synced: HashSet<(OsString, u64)>,
}

impl Files {
    /// Syncs all files that are there. They may never have been synced, as after a kill.
    pub(super) fn open(dir: &Path) -> io::Result<Self> {
        let mut files = Self { db: File::open(dir.join("db"))?, blobs: dir.join("blobs"), synced: HashSet::new() };
        files.sync_blobs()?;
        files.db.sync_data()?;
        unless_removed(sync_path(&dir.join("conf")))?;
        sync_directory(dir)?;
        Ok(files)
    }

    /// Applies a batch. Its pointers stay in memory until the next batch or [`Self::sync`].
    pub(super) fn apply(&mut self, db: &sled::Db, batch: sled::Batch) -> io::Result<()> {
        self.sync_blobs()?;
        db.apply_batch(batch)?;
        self.sync_blobs()
    }

    /// Makes all writes so far durable.
    pub(super) fn sync(&mut self, db: &sled::Db) -> io::Result<()> {
        self.sync_blobs()?;
        db.flush()?;
        self.db.sync_data()
    }

    fn sync_blobs(&mut self) -> io::Result<()> {
        let mut present = HashSet::with_capacity(self.synced.len());
        for entry in unless_removed(fs::read_dir(&self.blobs))?.into_iter().flatten() {
            let entry = entry?;
            present.extend(unless_removed(entry.metadata())?.map(|metadata| (entry.file_name(), metadata.len())));
        }
        if !present.is_subset(&self.synced) {
            for (name, _) in present.difference(&self.synced) {
                unless_removed(sync_path(&self.blobs.join(name)))?;
            }
            sync_path(&self.blobs)?;
        }
        self.synced = present;
        Ok(())
    }
}

/// Makes the names of new files durable, and the directory's own.
pub(super) fn sync_directory(dir: &Path) -> io::Result<()> {
    sync_path(dir)?;
    dir.parent().filter(|parent| !parent.as_os_str().is_empty()).map_or(Ok(()), sync_path)
}

fn sync_path(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// sled removes blobs that it has replaced at any time.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
