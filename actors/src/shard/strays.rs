//! Removes a replica's block files that its manifest does not name: inputs of compactions, blocks from before a snapshot, and
//! the rests of copies and merges. Running queries keep their open files.
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use actix::{ActorFutureExt, Addr, AsyncContext, Handler, Message, WrapFuture};
use tokio::sync::oneshot;
use trine_store::model::Signal;
use trine_store::shard::{BLOCKS_DIR, MERGES_DIR, Manifest};

use super::actor::ShardActor;
use super::error::WorkError;
use super::fetch::INCOMING_DIR;
use super::handle::ShardHandle;
use super::healer::COPIES_DIR;

/// Whether a file is a block of the signal, its outline, or a part of either.
pub(crate) fn is_file_of(signal: Signal, name: &str) -> bool {
    name.split(['-', '.']).any(|word| word == signal.as_str())
}

impl ShardHandle {
    /// Returns `false` while the replica works on its files.
    pub(crate) async fn remove_strays(&self, signal: Signal) -> Result<bool, WorkError> {
        RemoveStrays::ask(&self.addr, signal).await
    }
}

#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct RemoveStrays {
    signal: Signal,
    /// A busy actor drops it.
    done: oneshot::Sender<Result<(), WorkError>>,
}

impl RemoveStrays {
    pub(super) async fn ask(addr: &Addr<ShardActor>, signal: Signal) -> Result<bool, WorkError> {
        let (done, outcome) = oneshot::channel();
        addr.send(Self { signal, done }).await.map_err(|_| WorkError::Stopped)?;
        Ok(outcome.await.ok().transpose()?.is_some())
    }
}

impl Handler<RemoveStrays> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: RemoveStrays, ctx: &mut Self::Context) {
        let RemoveStrays { signal, done } = msg;
        let is_merging = self.merging.is_some() || !self.merged.is_empty();
        let is_healing = !self.repairs.is_empty()
            || self.observed.lost.load().iter().any(|(file, lost)| is_file_of(signal, file) && !lost.hopeless);
        if self.writing || self.installs > 0 || self.removals > 0 || is_merging || is_healing {
            return;
        }
        let Ok(files) = self.files.clone().try_acquire_owned() else { return };
        let Ok(merge_files) = self.merge_files.clone().try_acquire_owned() else { return };
        self.writing = true;
        self.unretire_all(|file| is_file_of(signal, file));
        let (dir, manifest, pool) = (self.dir.clone(), self.observed.manifest.load_full(), self.pool.clone());
        let work = async move {
            let removed = pool.run(move || {
                let _held = (files, merge_files);
                remove(&dir, &manifest, signal)
            });
            removed.await.unwrap_or_else(|error| Err(error.into()))
        };
        ctx.spawn(work.into_actor(self).map(move |removed, actor: &mut Self, ctx| {
            actor.writing = false;
            actor.start_writing(ctx);
            // The caller may have given up.
            done.send(removed).ok();
        }));
    }
}

fn remove(dir: &Path, in_use: &Manifest, signal: Signal) -> Result<(), WorkError> {
    // A failed install or swap may have left a newer manifest, which the next start would use.
    let on_disk = trine_store::shard::read_manifest(dir)?;
    let blocks = on_disk.iter().chain([in_use]).flat_map(|manifest| &manifest.blocks);
    let named: BTreeSet<_> = blocks.map(|block| dir.join(BLOCKS_DIR).join(&*block.local_file())).collect();
    for folder in [BLOCKS_DIR, MERGES_DIR, INCOMING_DIR, COPIES_DIR].map(|name| dir.join(name)) {
        let files = match fs::read_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            files => files?,
        };
        for file in files {
            let file = file?;
            if is_file_of(signal, &file.file_name().to_string_lossy()) && !named.contains(&file.path()) {
                fs::remove_file(file.path())?;
            }
        }
        fs::File::open(&folder)?.sync_all()?;
    }
    Ok(())
}
