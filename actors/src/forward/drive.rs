//! One shard and one receiver: opens a stretch of time in the register, sends its samples, and closes it.
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;
use trine_query::panics::Panicked;
use trine_store::model::{SLOTS, Slot};

use super::horizon::Step;
use super::position::Position;
use super::receiver::{Receiver, Stretch};
use super::source::{Source, Stop};
use super::{Forwarder, encode, gather};
use crate::context::registers::RegisterError;
use crate::error::chain;
use crate::jobs::cursor::{Cursor, ReadError};
use crate::jobs::{Failure, Led, Next, Worker};

/// Pause of a shard whose samples another one's leader sends.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// The key of a task. A changed entry keeps its id, but has a new receiver and so a new task.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) receiver: Arc<Receiver>,
    pub(super) led: Led,
}

impl Ord for Route {
    fn cmp(&self, other: &Self) -> Ordering {
        let identity = |route: &Self| (route.receiver.id, route.receiver.configured, route.led);
        identity(self).cmp(&identity(other))
    }
}

impl PartialOrd for Route {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Route {}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {} to {}", self.led.shard, self.receiver.config.shown_url())
    }
}

pub(super) struct Drive {
    source: Source,
    /// `None` at first and after a failure, because a failed save may have been applied.
    cursor: Option<Cursor<Position>>,
    /// Position of all shards, if this task gathers them.
    gathered_ms: Option<i64>,
    metadata_due: Instant,
}

impl Worker for Drive {
    async fn step(&mut self) -> Result<Next, Failure> {
        let stop = match self.forward().await {
            Ok(next) => return Ok(next),
            Err(Stop::Thread(error)) if error.is_panic() => {
                self.source.complain(&Panicked);
                std::panic::resume_unwind(error.into_panic())
            }
            Err(stop) => stop,
        };
        match stop {
            Stop::Read(ReadError::Position(_)) | Stop::Register(RegisterError::Full) => self.source.complain(&stop),
            Stop::Memory(_) | Stop::Unreachable { .. } | Stop::Unreadable => {
                self.source.receiver.complain(format!("cannot gather the shards: {}", chain(&stop)));
            }
            _ => {}
        }
        Err(stop.into())
    }
}

impl Drive {
    pub(super) fn new(forwarder: Arc<Forwarder>, Route { receiver, led }: Route) -> Self {
        let source = Source { forwarder, receiver, shard: led.shard };
        Self { source, cursor: None, gathered_ms: None, metadata_due: Instant::now() }
    }

    async fn forward(&mut self) -> Result<Next, Stop> {
        let Source { forwarder, receiver, shard } = &self.source;
        if !receiver.config.changes_labels() || !forwarder.has_fourth_level() {
            return self.forward_alone().await;
        }
        // The ids spread the entries over the nodes.
        let sender = forwarder.context.shard_of(Slot((receiver.id % u64::from(SLOTS)) as u16));
        let next = if sender == *shard {
            gather::forward(&self.source, &mut self.gathered_ms).await?
        } else {
            Next::After(IDLE_PAUSE)
        };
        self.send_metadata().await?;
        Ok(next)
    }

    /// Sends one stretch of this shard, if one is complete.
    async fn forward_alone(&mut self) -> Result<Next, Stop> {
        let source = &self.source;
        let mut cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => source.take_over().await?,
        };
        // The last leader may have delivered any part of a stretch that it left open.
        let is_repeat = cursor.position.is_open();
        if !is_repeat {
            let next = match source.forwarder.next_step(&source.receiver, cursor.position.sent_ms).await {
                Step::Open(open_ms) => {
                    let ages = source.forwarder.ages().await;
                    cursor.position.open(open_ms, source.receiver.config.queue_config.max_samples_per_send, &ages)
                }
                Step::GoBack(sent_ms) => Position::closed(sent_ms),
                Step::Wait(pause) => {
                    self.cursor = Some(cursor);
                    return Ok(Next::After(pause));
                }
            };
            source.save(&mut cursor, next).await?;
        }
        self.send(&cursor.position, is_repeat).await?;
        let closed = cursor.position.close();
        source.save(&mut cursor, closed).await?;
        self.cursor = Some(cursor);
        self.send_metadata().await?;
        Ok(Next::Now)
    }

    /// Sends a stretch, one batch of series at a time. No view is kept while the receiver takes its time.
    async fn send(&self, position: &Position, is_repeat: bool) -> Result<(), Stop> {
        let receiver = &self.source.receiver;
        if !position.is_open() || receiver.is_skipped() {
            return Ok(());
        }
        let _turn = receiver.turns.acquire().await;
        let stretch = Stretch { end_ms: position.open_ms, samples_max: position.samples_max, is_repeat };
        let mut batches = self.source.batches(position).await?;
        while let Some(batch) = batches.pop().filter(|_| !receiver.is_skipped()) {
            match self.source.encode(batch, position).await? {
                Ok(encoded) => receiver.deliver(encoded, stretch).await?,
                Err(halves) => batches.extend(halves),
            }
        }
        Ok(())
    }

    async fn send_metadata(&mut self) -> Result<(), Stop> {
        let Source { forwarder, receiver, shard } = &self.source;
        let config = &receiver.config.metadata_config;
        if config.send && Instant::now() >= self.metadata_due && !receiver.is_skipped() {
            self.metadata_due = Instant::now() + Duration::from_millis(config.send_interval.0);
            let families_max = config.max_samples_per_send as usize;
            let _turn = receiver.turns.acquire().await;
            let memory = forwarder.context.budget.queries.account();
            let requests = self.source.read(move |view, tenant| encode::metadata(view, tenant, families_max)).await?;
            match memory.charge(requests.iter().map(|(request, _)| request.capacity() as u64).sum()) {
                Ok(_held) => receiver.send_metadata(requests).await,
                Err(error) => debug!(shard, %error, "metadata waits for the next interval"),
            }
        }
        Ok(())
    }
}
