//! Blocks that a backup cannot read on their leader: it has them healed, and waits for that.

use std::path::Path;
use std::time::Duration;

use trine_store::shard::{FileCheck, entry_of};

use super::blocking;
use crate::backup::BackupError;
use crate::shard::{Complaint, ShardHandle};

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Longest wait for a healing. The shard may have another leader by then.
const PATIENCE: Duration = Duration::from_secs(30);

/// Whether a block is damaged, and no replica has a sound copy.
pub(super) fn is_hopeless(handle: &ShardHandle, file: &str) -> bool {
    handle.observed().lost.load().get(file).is_some_and(|lost| lost.hopeless)
}

/// Returns once the block at `path` is sound, gone or beyond hope, or after [`PATIENCE`].
pub(super) async fn heal(handle: &ShardHandle, file: &str, path: &Path) {
    let healed = async {
        while !is_hopeless(handle, file) {
            let Some(entry) = entry_of(&handle.observed().manifest.load(), file).cloned() else { return };
            if !handle.observed().lost.load().contains_key(file) {
                if entry.cold.is_some() {
                    return handle.complain(Complaint::unreadable(file, "a backup could not read it")).await;
                }
                let path = path.to_owned();
                let checked = blocking(move || FileCheck::run(&path, &entry).map_err(BackupError::io("read", &path)));
                let Ok(Err(damage)) = checked.await else { return };
                handle.complain(Complaint::Damage(damage)).await;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    // The next try of the backup meets the damage again if it is still there.
    tokio::time::timeout(PATIENCE, healed).await.unwrap_or_default();
}
