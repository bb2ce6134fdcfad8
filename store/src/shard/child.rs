//! The files of the new shard of a split: hard links to the old shard's blocks, and a manifest at the split's position.
//!
//! They wait in the old replica's directory until the metadata has given the new shard a replica on this node.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::generator::Generator;
use crate::registers::Registers;
use crate::shard::files::{BLOCKS_DIR, FileError, io_error, sync_dir, write_manifest};
use crate::shard::{BlockEntry, Manifest, ManifestLimits};

/// Directory of new shards, in a replica's directory.
pub const CHILDREN_DIR: &str = "children";

/// State that the new shard takes from the old one.
#[derive(Debug)]
pub struct Child {
    pub shard: u32,
    pub(super) registers: Registers,
    pub(super) generator: Generator,
}

/// Directory of a new shard below that of the old shard's replica.
pub fn child_dir(dir: &Path, child: u32) -> PathBuf {
    dir.join(CHILDREN_DIR).join(child.to_string())
}

impl Child {
    /// Writes the directory anew, durably. `parent` is the manifest at the split.
    pub(super) fn write(&self, dir: &Path, parent: &Manifest) -> Result<(), FileError> {
        let to = child_dir(dir, self.shard);
        remove_dir(&to)?;
        link_blocks(dir, &to, &parent.blocks)?;
        let share = parent.limits.share.as_ref().map(|share| Arc::new(share.of_child()));
        let manifest = Manifest {
            shard: self.shard,
            membership: None,
            limits: ManifestLimits { share, ..parent.limits.clone() },
            ledger: parent.ledger.inherit(),
            registers: self.registers.clone(),
            generator: self.generator.save(),
            ..parent.clone()
        };
        write_manifest(&to, &manifest)?;
        sync_dir(&dir.join(CHILDREN_DIR))
    }
}

/// Links blocks into another replica's directory, durably. A block in quarantine is left out, so it is lost there, too.
pub fn link_blocks(from: &Path, to: &Path, blocks: &[BlockEntry]) -> Result<(), FileError> {
    let blocks_dir = to.join(BLOCKS_DIR);
    fs::create_dir_all(&blocks_dir).map_err(io_error("create", &blocks_dir))?;
    for block in blocks {
        let path = blocks_dir.join(&*block.local_file());
        match fs::hard_link(from.join(BLOCKS_DIR).join(&*block.local_file()), &path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error("link", &path)(error)),
            _ => {}
        }
    }
    sync_dir(&blocks_dir)
}

/// Removes a directory with all that is in it, if it is there.
pub fn remove_dir(dir: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error("remove", dir)(error)),
        _ => Ok(()),
    }
}
