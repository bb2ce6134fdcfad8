//! A leader's part of a backup: the blocks that the directory lacks, and then each manifest.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use trine_bucket::Client;
use trine_store::objects::Objects;
use trine_store::shard::{BLOCKS_DIR, BlockEntry, MERGES_DIR, Manifest, Offer};

use super::heal::is_hopeless;
use crate::backup::{BackupError, Directory, Meter, Stored};
use crate::shard::ShardHandle;

/// Blocks that one try of a backup has healed on a node.
const UNREAD_MAX: usize = 64;

/// A shard at its mark.
pub(super) struct Marked {
    pub(super) handle: ShardHandle,
    pub(super) dir: PathBuf,
    pub(super) manifest: Manifest,
    /// Whether the backup goes into the tier's folder, where it need not copy cold blocks.
    pub(super) names_objects: bool,
}

/// A block that is damaged or being healed, or whose replica has moved.
pub(super) struct Unread {
    pub(super) handle: ShardHandle,
    pub(super) file: String,
    pub(super) path: PathBuf,
    pub(super) error: BackupError,
}

/// Describes each block that has an object as a cold one.
pub(super) fn name_objects(manifest: &mut Manifest) {
    for block in &mut manifest.blocks {
        if let Some(object) = manifest.objects.get(&block.file) {
            *block = object.evicted();
        }
    }
}

/// A cold block whose object was dropped needs a copy, like a local one.
fn is_named(block: &BlockEntry, objects: &Objects, names_objects: bool) -> bool {
    names_objects && block.cold.is_some() && objects.get(&block.file).is_some()
}

/// Leaves out blocks that no replica has any more.
pub(super) fn copy_shards(
    (target, store): (&Directory, Option<&Client>),
    backup: &str,
    shards: Vec<Marked>,
    meter: &Meter,
) -> Result<Vec<Unread>, BackupError> {
    let (mut stored, mut unread) = (Stored::list(target)?, Vec::new());
    let blocks = shards.iter().flat_map(|shard| {
        shard.manifest.blocks.iter().filter(|block| !is_named(block, &shard.manifest.objects, shard.names_objects))
    });
    let missing = blocks.filter(|block| stored.find(target, block).is_none()).map(|block| block.whole().bytes).sum();
    meter.bytes.store(missing, Ordering::Relaxed);
    for Marked { handle, dir, mut manifest, names_objects } in shards {
        for block in manifest.blocks.iter_mut().filter(|block| !is_named(block, &manifest.objects, names_objects)) {
            if let Some(copy) = stored.find(target, block) {
                *block = copy;
                continue;
            }
            let path = block
                .cold
                .as_ref()
                .map_or_else(|| dir.join(BLOCKS_DIR).join(&block.file), |object| object.path().into());
            let copied = match &block.cold {
                None => target.store_block(&path, block, meter),
                Some(object) => {
                    let fetched = Offer {
                        path: dir.join(MERGES_DIR).join(format!("{backup}-{}", block.file)),
                        entry: object.block.clone(),
                    };
                    Directory::new(&object.folder, store)?
                        .fetch_object(object, &fetched.entry, &fetched.path, &Meter::new(0))
                        .and_then(|()| target.store_block(&fetched.path, &fetched.entry, meter))
                }
            };
            *block = BlockEntry::clone(block.whole());
            match copied {
                Ok(()) => stored.add(block),
                Err(error) if error.file() != Some(path.as_path()) => return Err(error),
                Err(_) if is_hopeless(&handle, &block.file) || unread.len() >= UNREAD_MAX => {}
                Err(error) => unread.push(Unread { handle: handle.clone(), file: block.file.clone(), path, error }),
            }
        }
        target.write_manifest(backup, manifest)?;
    }
    Ok(unread)
}
