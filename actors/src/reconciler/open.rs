//! Opening replicas: each by itself, and of use to others as soon as it is open, while the rest still replays its log.
use std::sync::Arc;

use tokio::task::{AbortHandle, Id, JoinError};
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use super::disk::{Condition, Loss};
use super::seed::stand;
use super::{Reconciler, Wanted, end_process, found};
use crate::error::{Error, chain};
use crate::host::healing::Kind;
use crate::meta::{Command, MetaState};
use crate::shard::{Failure, Replica};

/// A replica on its way.
#[derive(Debug)]
pub(super) struct Opening {
    wanted: Wanted,
    began: Instant,
    log_bytes: u64,
    task: AbortHandle,
}

impl Opening {
    pub(super) fn replica(&self) -> u64 {
        self.wanted.replica
    }
}

/// How an opening ended.
pub(super) type Arrived = Result<(Id, Result<Replica, Error>), JoinError>;

impl Reconciler {
    /// Begins to open what is to be open here and is not.
    pub(super) async fn open_missing(&mut self, state: &MetaState, wanted: Vec<Wanted>) {
        let now = Instant::now();
        let is_missing = |shard| !self.replicas.contains_key(&shard) && wanted.iter().any(|w| w.shard == shard);
        if self.relapses.clear_panics(is_missing) {
            self.publish_closed();
        }
        let closed = |w: &Wanted| self.damaged.get(&w.shard).is_some_and(|c| c.replica == w.replica);
        let here = |w: &Wanted| self.replicas.contains_key(&w.shard) || self.opening.contains_key(&w.shard);
        let missing: Vec<Wanted> =
            wanted.into_iter().filter(|w| !here(w) && !closed(w) && self.relapses.may_open(w.shard, now)).collect();
        if missing.is_empty() {
            return;
        }
        for wanted in self.whole(state, missing).await {
            let Wanted { shard, replica, .. } = wanted;
            let log_bytes = self.log.wal.bytes_from(replica, 0);
            let replayed = self.context.boot.begins(replica, log_bytes);
            let replica_context = self.replica_context.clone();
            let task =
                self.arriving.spawn(async move { Replica::open(&replica_context, shard, replica, replayed).await });
            self.opening.insert(shard, Opening { wanted, began: now, log_bytes, task });
        }
    }

    /// Takes in a replica that has been opened, or could not be.
    pub(super) async fn arrived(&mut self, arrived: Arrived) {
        let id = match &arrived {
            Ok((id, _)) => *id,
            Err(error) => error.id(),
        };
        let Some(shard) = self.opening.iter().find(|(_, o)| o.task.id() == id).map(|(shard, _)| *shard) else { return };
        let Some(Opening { wanted, began, log_bytes, .. }) = self.opening.remove(&shard) else { return };
        let Wanted { replica, founder, .. } = wanted;
        self.context.boot.ends(replica);
        match arrived.map(|(_, opened)| opened) {
            Ok(Ok(opened)) => {
                found(&opened.handle.group, replica, founder, self.context.node_id()).await;
                if self.seeding.candidates.remove(&replica) {
                    tokio::spawn(stand(opened.handle.group.clone()));
                }
                self.replicas.insert(shard, opened);
                self.publish();
                let (took_ms, open) = (began.elapsed().as_millis() as u64, self.replicas.len());
                info!(shard, replica, log_bytes, took_ms, open, opening = self.opening.len(), "replica opened");
            }
            Ok(Err(Error::Damaged { reason, detail, .. })) => {
                self.close_damaged(shard, replica, Loss { kind: Kind::Replica, reason, detail });
            }
            Ok(Err(error @ Error::LaterRelease { .. })) => {
                end_process(&self.context, &format!("the replica of shard {shard}"), &chain(&error));
            }
            Ok(Err(error @ Error::Panicked { .. })) => self.relapsed(shard, &Failure::Panic(chain(&error))),
            Ok(Err(error)) => {
                // Each try reads the log again, and what fails for want of files or room fails again at once.
                let pause = self.relapses.stopped(shard, &Failure::Storage(chain(&error)), Instant::now());
                self.publish_closed();
                warn!(shard, error = chain(&error), ?pause, "the replica could not be opened, retrying after a pause");
            }
            Err(error) => self.relapsed(shard, &Failure::Panic(format!("opening it: {error}"))),
        }
    }

    /// Those that can be opened now. New ones are born first, and noted in the metadata; lost ones are closed.
    async fn whole(&mut self, state: &MetaState, missing: Vec<Wanted>) -> Vec<Wanted> {
        let (mut whole, mut unborn) = (Vec::new(), Vec::new());
        for wanted in missing {
            let Wanted { shard, replica, .. } = wanted;
            // The metadata may have forgotten that the replica was opened. Its files must not be made again then.
            if state.origins.contains_key(&replica)
                && !(self.metadata_is_current && self.is_seeded(state, shard, replica).await)
            {
                continue;
            }
            match self.disk(replica).condition(shard, replica, state.opened.contains(&replica)) {
                Ok(Condition::Whole) => whole.push(wanted),
                Ok(Condition::Unborn) => unborn.push(wanted),
                Ok(Condition::Undecided) => debug!(shard, replica, "waits for the metadata log to be applied"),
                Ok(Condition::Lost(loss)) => self.close_damaged(shard, replica, loss),
                Err(error) => warn!(shard, replica, %error, "the replica's files cannot be read, retrying"),
            }
        }
        let born = self.give_birth(&unborn).await;
        if !born.is_empty()
            && let Err(error) = self.context.meta_submit(&Command::MarkOpened { replicas: born }).await
        {
            debug!(error = chain(&error), "new replicas are not in the metadata yet, trying again");
        }
        whole
    }

    /// Makes all replicas at once, so that they share their fsyncs. Returns those that exist now.
    async fn give_birth(&self, unborn: &[Wanted]) -> Vec<u64> {
        let births = unborn.iter().map(|&Wanted { shard, replica, .. }| {
            let disk = self.disk(replica);
            async move {
                let made = disk.give_birth(shard, replica).await;
                made.inspect_err(|error| warn!(shard, replica, %error, "the replica's files cannot be made, retrying"))
                    .map(|()| replica)
            }
        });
        futures::future::join_all(births).await.into_iter().flatten().collect()
    }

    pub(super) fn publish(&self) {
        let handles = self.replicas.iter().map(|(shard, r)| (*shard, r.handle.clone())).collect();
        self.context.handles.store(Arc::new(handles));
    }

    /// A replica has stopped by itself: it is opened again after a pause.
    pub(super) fn relapsed(&mut self, shard: u32, failure: &Failure) {
        self.counts.count_failure(failure);
        let (Failure::Storage(reason) | Failure::Panic(reason)) = failure;
        let pause_ms = self.relapses.stopped(shard, failure, Instant::now()).as_millis() as u64;
        error!(shard, reason, pause_ms, "a replica stopped by itself, opening it again after a pause");
        self.publish_closed();
    }
}
