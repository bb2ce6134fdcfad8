//! A trunk is one stream to another node that carries the appends of many groups. All appends that wait go into one message.
//!
//! Each append has a number and its own reply, so a slow group delays no other. A trunk that fails drops all its appends, and
//! the next append opens a new one.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::Stream;
use prost::Message as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tonic::Status;

use crate::kept::kept;
use crate::wire::proto;

/// Bytes of the appends on one trunk that have no reply yet.
pub(crate) const WINDOW_BYTES: usize = 16 << 20;
/// Memory of an append beside its entries.
const APPEND_BYTES: usize = 1024;
/// A message takes no further append once it is this long.
const BATCH_BYTES: usize = 256 << 10;
/// A stream on which no append is answered for this long is given up. Above any sane fsync.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(3);
/// Time for which a trunk waits for the replies on the one that it replaces. One slow group must not hold up the others.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);

pub(crate) type Client = proto::raft_client::RaftClient<tonic::transport::Channel>;
type Reply = Result<proto::AppendReply, Status>;

/// The share of the window that an append takes. The largest ones take all of it.
pub(crate) fn weight(append: &proto::GroupAppend) -> usize {
    (append.encoded_len() + APPEND_BYTES).min(WINDOW_BYTES)
}

/// The sending end of a trunk. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Trunk {
    /// The window bounds it.
    queue: mpsc::UnboundedSender<proto::GroupAppend>,
    shared: Arc<Shared>,
    /// Its sender ends with the trunk.
    is_open: watch::Receiver<bool>,
}

#[derive(Debug)]
struct Shared {
    window: Arc<Semaphore>,
    owed: Mutex<Owed>,
}

#[derive(Debug, Default)]
struct Owed {
    last_id: u64,
    replies: HashMap<u64, (oneshot::Sender<Reply>, OwnedSemaphorePermit)>,
    failure: Option<Status>,
}

impl Shared {
    fn owed(&self) -> MutexGuard<'_, Owed> {
        self.owed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failure(&self) -> Status {
        self.owed().failure.clone().unwrap_or_else(|| Status::unavailable("the raft runtime stopped"))
    }
}

impl Trunk {
    /// Begins to open a trunk. `header` is a batch without appends, which names the other node.
    /// It sends nothing until `earlier` has drained, so that the appends of a group keep their order.
    pub(crate) fn open(client: Client, header: proto::AppendBatch, earlier: Option<Self>) -> Self {
        let (queue, queued) = mpsc::unbounded_channel();
        let (opened, is_open) = watch::channel(false);
        let shared = Arc::new(Shared { window: Arc::new(Semaphore::new(WINDOW_BYTES)), owed: Mutex::default() });
        let trunk = Self { queue, shared: shared.clone(), is_open };
        tokio::spawn(async move {
            if let Some(earlier) = earlier {
                drop(timeout(DRAIN_TIMEOUT, earlier.shared.window.acquire_many(WINDOW_BYTES as u32)).await);
            }
            let ended = run(client, batches(header, queued), &shared, &opened).await;
            let failure = ended.err().unwrap_or_else(|| Status::unavailable("the node has closed the stream"));
            *shared.owed() = Owed { failure: Some(failure), ..Owed::default() };
            shared.window.close();
        });
        trunk
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.shared.window.is_closed()
    }

    /// Waits until the other node has accepted the stream.
    pub(crate) async fn opened(mut self) -> Result<(), Status> {
        self.is_open.wait_for(|is_open| *is_open).await.map(drop).map_err(|_| self.shared.failure())
    }

    /// Waits for room in the window, and queues the append. Returns its future reply.
    pub(crate) async fn send(self, mut append: proto::GroupAppend) -> impl Future<Output = Reply> {
        let (sender, reply) = oneshot::channel();
        if let Ok(room) = self.shared.window.clone().acquire_many_owned(weight(&append) as u32).await {
            let mut owed = self.shared.owed();
            owed.last_id += 1;
            append.id = owed.last_id;
            let id = append.id;
            if owed.failure.is_none() && self.queue.send(append).is_ok() {
                owed.replies.insert(id, (sender, room));
            }
        }
        let shared = self.shared;
        async move { reply.await.unwrap_or_else(|_| Err(shared.failure())) }
    }
}

fn batches(
    header: proto::AppendBatch,
    queued: mpsc::UnboundedReceiver<proto::GroupAppend>,
) -> impl Stream<Item = proto::AppendBatch> + Send + 'static {
    futures::stream::unfold((header, queued), |(header, mut queued)| async move {
        let first = queued.recv().await?;
        // The other groups of the same write or beat are ready to run.
        tokio::task::yield_now().await;
        let (mut bytes, mut appends) = (first.encoded_len(), vec![first]);
        while bytes < BATCH_BYTES
            && let Ok(append) = queued.try_recv()
        {
            bytes += append.encoded_len();
            appends.push(append);
        }
        Some((proto::AppendBatch { appends, ..header.clone() }, (header, queued)))
    })
}

/// Hands out the replies until the stream ends.
async fn run(
    mut client: Client,
    batches: impl Stream<Item = proto::AppendBatch> + Send + 'static,
    shared: &Shared,
    opened: &watch::Sender<bool>,
) -> Result<(), Status> {
    let stalled = || Status::deadline_exceeded(format!("no reply for {STALLED_AFTER:?}"));
    let (_keeper, batches) = kept(Box::pin(batches));
    let mut messages = timeout(STALLED_AFTER, client.trunk(batches)).await.map_err(|_| stalled())??.into_inner();
    opened.send_replace(true);
    loop {
        let is_owed = !shared.owed().replies.is_empty();
        let message = match timeout(STALLED_AFTER, messages.message()).await {
            Ok(message) => message?,
            Err(_) if is_owed => return Err(stalled()),
            Err(_) => continue,
        };
        let Some(message) = message else { return Ok(()) };
        let mut owed = shared.owed();
        for proto::GroupReply { id, reply, refusal } in message.replies {
            if let Some((sender, _room)) = owed.replies.remove(&id) {
                // The caller may have given up.
                drop(sender.send(reply.ok_or_else(|| Status::unavailable(refusal))));
            }
        }
    }
}
