//! The common tick of small writes (ADR 0041). Writes that overlap wait for it, and then share messages, entries and syncs.
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message as _;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::transport::Channel;

use super::ANSWER_PATIENCE;
use super::window::next_multiple;
use crate::error::PeerError;
use crate::rpc::proto::node_client::NodeClient;
use crate::rpc::proto::{SubmitManyRequest, SubmitReply, SubmitRequest};

/// Interval of the tick. It follows the wall clock, so the parts of all nodes reach a leader together.
const TICK: Duration = Duration::from_millis(4);
/// A larger write pays for its own messages, and leaves at once.
pub(super) const SMALL_BYTES: usize = 64 << 10;
/// A message to one node leaves before the tick once it is this long.
const BATCH_BYTES: usize = 1 << 20;

type Caller = oneshot::Sender<Result<SubmitReply, PeerError>>;

/// The small writes of a node.
#[derive(Default)]
pub(super) struct Tick {
    writes: AtomicUsize,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    due: Option<Instant>,
    by_node: HashMap<u64, Batch>,
}

#[derive(Default)]
struct Batch {
    requests: Vec<SubmitRequest>,
    callers: Vec<Option<Caller>>,
    bytes: usize,
}

/// A small write in progress.
pub(super) struct SmallWrite<'t> {
    tick: &'t Tick,
    /// The tick that it waits for. A lone write has none.
    pub(super) due: Option<Instant>,
}

impl Drop for SmallWrite<'_> {
    fn drop(&mut self) {
        self.tick.writes.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Tick {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a write of this length until the result is dropped. `None` for a large one.
    pub(super) fn enter(&self, bytes: usize) -> Option<SmallWrite<'_>> {
        (bytes <= SMALL_BYTES).then(|| {
            let is_lone = self.writes.fetch_add(1, Ordering::Relaxed) == 0;
            SmallWrite { tick: self, due: (!is_lone).then(|| self.next()) }
        })
    }

    fn next(&self) -> Instant {
        let (now, mut waiting) = (Instant::now(), self.waiting());
        let due = waiting.due.filter(|due| *due > now).unwrap_or_else(|| next_multiple(now, TICK));
        *waiting.due.insert(due)
    }

    /// Sends `request` at `due`, in one message with all others for `node`. Needs feature level 3.
    pub(super) async fn submit(
        self: &Arc<Self>,
        (node, client): (u64, NodeClient<Channel>),
        request: SubmitRequest,
        due: Instant,
    ) -> Result<SubmitReply, PeerError> {
        let (caller, reply) = oneshot::channel();
        {
            let mut waiting = self.waiting();
            let batch = waiting.by_node.entry(node).or_default();
            batch.bytes += request.encoded_len();
            batch.requests.push(request);
            batch.callers.push(Some(caller));
            if batch.bytes >= BATCH_BYTES {
                tokio::spawn(std::mem::take(batch).send(client));
            } else if batch.requests.len() == 1 {
                tokio::spawn(self.clone().send_at(due, node, client));
            }
        }
        reply.await.unwrap_or(Err(PeerError::Late))
    }

    async fn send_at(self: Arc<Self>, due: Instant, node: u64, client: NodeClient<Channel>) {
        sleep_until(due).await;
        let batch = self.waiting().by_node.remove(&node);
        if let Some(batch) = batch.filter(|batch| !batch.requests.is_empty()) {
            batch.send(client).await;
        }
    }
}

impl Batch {
    /// Each request gets its reply as soon as it is stored, so a shard without a majority delays no write to other shards.
    async fn send(self, mut client: NodeClient<Channel>) {
        let Self { requests, mut callers, .. } = self;
        let call = async {
            let mut replies = client.submit_many(SubmitManyRequest { requests }).await?.into_inner();
            while let Some(done) = replies.message().await? {
                if let Some(caller) = callers.get_mut(done.index as usize).and_then(Option::take) {
                    // Its client may have hung up.
                    drop(caller.send(Ok(SubmitReply { results: done.results })));
                }
            }
            Ok::<(), tonic::Status>(())
        };
        if let Ok(Err(status)) = timeout(ANSWER_PATIENCE, call).await {
            callers.into_iter().flatten().for_each(|caller| drop(caller.send(Err(status.clone().into()))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_small_writes_that_overlap_wait_and_they_share_one_tick() {
        let tick = Tick::default();
        assert_eq!(tick.enter(100).unwrap().due, None);
        let writes = [100, 100, SMALL_BYTES].map(|bytes| tick.enter(bytes).unwrap());
        assert!(tick.enter(SMALL_BYTES + 1).is_none());
        let due = writes[1].due.unwrap();
        assert_eq!([writes[0].due, writes[2].due], [None, Some(due)]);
        assert!(due > Instant::now() && due <= Instant::now() + TICK);
        sleep_until(due).await;
        assert!(tick.enter(100).unwrap().due > Some(due));
        drop(writes);
        assert_eq!(tick.enter(100).unwrap().due, None);
    }
}
