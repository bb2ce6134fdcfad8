//! The actor's part in a seal: it hands the closed head to the pool, and puts the blocks in.
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::{AsyncContext, Context, Handler, Message, WrapFuture};
use tracing::{error, info, warn};
use trine_store::entry::SealReason;
use trine_store::shard::{SealJob, Sealed};

use super::ShardActor;
use crate::error::chain;
use crate::shard::error::{Failed, WorkError};

/// Between two tries to write a block on a full disk.
const FULL_PAUSE: Duration = Duration::from_secs(1);

impl ShardActor {
    pub(super) fn start_seal(&mut self, job: Arc<SealJob>, ctx: &mut Context<Self>) {
        self.writing = true;
        let (dir, before, pool) = (self.dir.clone(), self.observed.manifest.load_full(), self.pool.clone());
        let (addr, resets) = (ctx.address(), self.resets);
        let (shard, files, budget, observed) =
            (self.shard, self.files.clone(), self.budget.clone(), self.observed.clone());
        let leader_blocks = self.leader_blocks.clone();
        let wanted = leader_blocks.of_seal(&job, &self.hurry);
        let work = async move {
            let mut fetched = leader_blocks.fetch(wanted, &files).await;
            let result = loop {
                let mut fetched = std::mem::take(&mut fetched);
                let leader_blocks = leader_blocks.clone();
                let (sealing, dir, before) = (job.clone(), dir.clone(), before.clone());
                let held = files.clone().acquire_owned().await;
                // Until its head is gone, or it has to wait for room on the disk.
                let shrinking = budget.shrinking();
                let room = budget.room_for_seal(job.metrics.stats().seal_bytes).await;
                let done = pool.run(move || {
                    let _held = (held, room);
                    let accepted = fetched.accept(|offer| sealing.accept(offer));
                    let sealed = sealing.run_with(&dir, &before, &accepted);
                    sealed.inspect(|new| leader_blocks.report(&fetched, &new.manifest.blocks[before.blocks.len()..]))
                });
                let done = done.await;
                match done {
                    // The head is in memory and its log on disk: wait, it is written once there is room.
                    Ok(Err(error)) if error.is_disk_full() => {
                        drop(shrinking);
                        // Once: it may be tried for hours.
                        if !observed.no_room.swap(true, Ordering::Relaxed) {
                            warn!(shard, error = chain(&error), "no disk space for a seal, retrying until there is");
                        }
                        tokio::time::sleep(FULL_PAUSE).await;
                    }
                    done => break (shrinking, done.map_err(WorkError::from).and_then(|r| Ok(r?))),
                }
            };
            let (_shrinking, result) = result;
            if observed.no_room.swap(false, Ordering::Relaxed) {
                info!(shard, "the seal that waited for disk space is done");
            }
            let sent = addr.send(SealDone { resets, reason: job.reason, result: result.map(Box::new) }).await;
            if sent.is_err() {
                info!("seal finished after its shard had stopped");
            }
        };
        ctx.spawn(work.into_actor(self));
    }
}

#[derive(Debug, Message)]
#[rtype(result = "()")]
struct SealDone {
    resets: u64,
    reason: SealReason,
    result: Result<Box<Sealed>, WorkError>,
}

impl Handler<SealDone> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: SealDone, ctx: &mut Self::Context) {
        if msg.resets != self.resets {
            // A snapshot came in between: the manifest is another one now.
            return;
        }
        self.writing = false;
        match msg.result {
            Ok(sealed) => {
                let Sealed { manifest, added } = *sealed;
                self.state.sealed(added);
                self.state.forget_unneeded(&manifest);
                self.sealing_bytes.pop_front();
                self.sealing_at.pop_front();
                let (index, epoch) = (manifest.position.index, manifest.epoch);
                let facts: u64 = manifest.blocks.iter().map(|b| b.facts).sum();
                for (tenant, signal, books) in manifest.ledger.imbalances() {
                    let signal = signal.as_str();
                    error!(
                        shard = self.shard,
                        epoch,
                        tenant,
                        signal,
                        ?books,
                        "the ledger does not balance after a seal"
                    );
                }
                let manifest = Arc::new(manifest);
                if msg.reason == SealReason::Mark {
                    self.observed.marks.manifest.send_replace(Some(manifest.clone()));
                }
                self.observed.manifest.store(manifest);
                self.observed.carried_out.notify_waiters();
                self.publish();
                // A seal of one signal leaves the position, and the log behind it, as they were.
                self.sealed.send_if_modified(|sealed| std::mem::replace(sealed, index) != index);
                info!(shard = self.shard, epoch, index, facts, "sealed");
                self.start_writing(ctx);
                self.start_merge(ctx);
            }
            // The old manifest and the log are still in force; going on would only grow memory.
            Err(error) => self.fail(Failed::Seal { source: Arc::new(error) }, ctx),
        }
    }
}
