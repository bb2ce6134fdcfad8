//! The place that blocks come from: a bucket, or folders on a disk.
use std::cell::Cell;
use std::fs::File;
use std::io;

use crate::error::Error;
use crate::import::block::Folder;

/// The inner error of a read says that this file is absent or refused. The outer one ends the import.
pub(in crate::import) trait Store: Sync {
    /// Name of the kind, as in `the bucket`.
    fn noun(&self) -> &'static str;

    /// The place as messages show it.
    fn name(&self) -> String;

    /// Text that changes with the choice of data, so that an old position is not used for other blocks.
    fn identity(&self) -> String;

    /// Whether [`Self::ids`] finds the blocks that a compactor makes during the import.
    fn is_live(&self) -> bool;

    /// Lists the blocks, in the order in which they were made.
    fn ids(&self) -> Result<Vec<String>, Error>;

    /// The block's folder as messages show it.
    fn path(&self, id: &str) -> String;

    /// Reads the first `bytes_max` bytes of a block's file.
    fn read(&self, id: &str, name: &str, bytes_max: u64) -> Result<io::Result<Vec<u8>>, Error>;

    fn open(&self, id: &str, name: &str) -> Result<io::Result<File>, Error>;
}

/// One block of a store.
pub(super) struct Stored<'a> {
    store: &'a dyn Store,
    id: &'a str,
    is_gone: Cell<bool>,
}

impl<'a> Stored<'a> {
    pub(super) fn new(store: &'a dyn Store, id: &'a str) -> Self {
        Self { store, id, is_gone: false.into() }
    }

    /// Whether the reading has ended because the old system has deleted the block.
    pub(super) fn is_gone(&self) -> bool {
        self.is_gone.get()
    }
}

impl Folder for Stored<'_> {
    fn open(&self, name: &str) -> Result<io::Result<File>, Error> {
        let Self { store, id, .. } = *self;
        let file = store.open(id, name)?;
        // A compactor deletes `meta.json` first.
        if store.is_live() && is_absent(&file) && is_absent(&store.read(id, "meta.json", 0)?) {
            self.is_gone.set(true);
            return Err(Error::Import(format!("{id} was deleted meanwhile; any block that replaces it is read later")));
        }
        Ok(file)
    }
}

pub(super) fn is_absent<T>(read: &io::Result<T>) -> bool {
    read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}
