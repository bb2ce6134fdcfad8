//! The files of a block in a bucket. Each is fetched when it is needed, into a file without a name, so a kill leaves nothing.
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;

use super::meta::Block;
use super::store::{Store, is_absent};
use crate::error::Error;
use crate::import::block::Folder;

pub(super) struct Fetched<'a> {
    store: &'a Store,
    block: &'a Block,
    is_gone: Cell<bool>,
}

impl<'a> Fetched<'a> {
    pub(super) fn new(store: &'a Store, block: &'a Block) -> Self {
        Self { store, block, is_gone: Cell::new(false) }
    }

    /// Whether the reading has ended because the old system has deleted the block.
    pub(super) fn is_gone(&self) -> bool {
        self.is_gone.get()
    }
}

impl Folder for Fetched<'_> {
    fn open(&self, name: &str) -> Result<io::Result<File>, Error> {
        let id = &self.block.id;
        let fetched = self.store.read(&format!("{id}/{name}"), |object| {
            let mut file = unnamed_file()?;
            io::copy(object, &mut file).map(|_| file)
        })?;
        // A compactor deletes `meta.json` first.
        if is_absent(&fetched) && is_absent(&self.store.read(&format!("{id}/meta.json"), |_| Ok(()))?) {
            self.is_gone.set(true);
            return Err(Error::Import(format!("{id} was deleted meanwhile; any block that replaces it is read later")));
        }
        Ok(fetched)
    }

    fn labels(&self) -> &[(String, String)] {
        &self.block.labels
    }
}

fn unnamed_file() -> io::Result<File> {
    let path = std::env::temp_dir().join(format!("trine-import-{:032x}", rand::random::<u128>()));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    std::fs::remove_file(path).map(|()| file)
}
