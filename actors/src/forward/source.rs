//! A shard that this node leads, as the source of one receiver: its position, and the series of its open stretch.
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use trine_store::memory::Exceeded;
use trine_store::shard::ShardView;
use trine_store::tsdb::{self, Batch, MetricsView};

use super::position::Position;
use super::receiver::Receiver;
use super::requests::Encoded;
use super::{Forwarder, encode};
use crate::context::registers::RegisterError;
use crate::error::{PeerError, chain};
use crate::jobs::cursor::{Cursor, ReadError};

/// A shard without a position goes back no further, besides the delay.
const START_MS_MAX: i64 = 10 * 60_000;
const READ_PAUSE: Duration = Duration::from_secs(1);
/// Time for which a shard waits for damaged blocks to heal. It then goes on without them.
const HEALING_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Memory of one batch for each receiver together. A batch that needs more is halved.
const BATCH_BYTES_MAX: u64 = 32 << 20;

pub(super) struct Source {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) receiver: Arc<Receiver>,
    pub(super) shard: u32,
}

/// Reason why a stretch is not complete. It stays open, and is sent again.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    #[error(transparent)]
    Register(#[from] RegisterError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Memory(#[from] Exceeded),
    #[error("the time of the cluster is not known yet")]
    NoClock,
    #[error("shard {shard} has no leader that gives its samples")]
    Unreachable { shard: u32, source: Option<PeerError> },
    #[error("shard {shard} was split or has a new leader")]
    Changed { shard: u32 },
    #[error("a shard has given unreadable series")]
    Unreadable,
}

impl Source {
    /// Reads the position of the shard, or saves its first one.
    pub(super) async fn take_over(&self) -> Result<Cursor<Position>, Stop> {
        if let Some(cursor) = Cursor::<Position>::read(&self.forwarder.context, self.shard, self.receiver.id).await? {
            self.publish(&cursor.position);
            return Ok(cursor);
        }
        let known_for_ms = (self.receiver.configured.elapsed().as_millis() as i64).min(START_MS_MAX);
        let now_ms = self.forwarder.now_ms().ok_or(Stop::NoClock)?;
        let position = Position::closed(now_ms - known_for_ms - self.forwarder.delay_ms());
        let mut cursor = Cursor::new(self.shard, self.receiver.id, position);
        self.save(&mut cursor, position).await?;
        Ok(cursor)
    }

    /// Once this entry is applied, the view has every write that was acknowledged before.
    pub(super) async fn save(&self, cursor: &mut Cursor<Position>, position: Position) -> Result<(), Stop> {
        debug_assert!(!position.is_open() || position.sent_ms == cursor.position.open_ms, "stretches leave no gap");
        cursor.save(&self.forwarder.context, position).await?;
        self.publish(&position);
        Ok(())
    }

    fn publish(&self, position: &Position) {
        self.receiver.state().sent_ms.insert(self.shard, position.sent_ms);
        if !self.receiver.is_skipped() {
            self.forwarder.late().read_up_to(self.shard, self.receiver.id, position.read_up_to());
        }
    }

    pub(super) async fn batches(&self, stretch: &Position) -> Result<Vec<Batch>, Stop> {
        let (range_ms, memory) = (stretch.range_ms(), self.forwarder.context.budget.queries.account());
        self.read(move |view, tenant| view.batches(tenant, range_ms, &memory)).await
    }

    /// Returns the halves of a batch that is too large.
    pub(super) async fn encode(&self, batch: Batch, stretch: &Position) -> Result<Result<Encoded, [Batch; 2]>, Stop> {
        let queries = &self.forwarder.context.budget.queries;
        let bytes_max = self.batch_bytes_max();
        let memory = if batch.halves().is_some() { queries.account_within(bytes_max) } else { queries.account() };
        let (receiver, stretch) = (self.receiver.clone(), Arc::new(*stretch));
        self.read(move |view, tenant| {
            let selected = view.select_batch(tenant, batch, stretch.range_ms(), &memory);
            match (selected.and_then(|set| encode::series(set, tenant, &stretch, &receiver, &memory)), batch.halves()) {
                (Err(tsdb::Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. })), Some(halves)) => {
                    Ok(Err(halves))
                }
                (encoded, _) => encoded.map(Ok),
            }
        })
        .await
    }

    /// Receivers that are down keep their batches, so all receivers share one bound.
    pub(super) fn batch_bytes_max(&self) -> u64 {
        let receivers = self.forwarder.configured.load().receivers.len().max(1) as u64;
        BATCH_BYTES_MAX.min(self.forwarder.context.budget.queries.bytes_max() / 16) / receivers
    }

    /// Runs a job on the newest view until it succeeds.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        job: impl Fn(&MetricsView, &str) -> tsdb::Result<T> + Clone + Send + 'static,
    ) -> Result<T, Stop> {
        loop {
            let mut view = self.view()?;
            let is_lost_for_good = {
                let lost_since = &mut self.receiver.state().lost_since;
                if view.lost().is_empty() {
                    lost_since.remove(&self.shard);
                }
                lost_since.get(&self.shard).is_some_and(|since| since.elapsed() > HEALING_TIMEOUT)
            };
            if is_lost_for_good {
                view = Arc::new(view.without_lost());
            }
            if !view.is_splitting() {
                let (job, forwarder) = (job.clone(), self.forwarder.clone());
                match tokio::task::spawn_blocking(move || job(&view.metrics, forwarder.tenant())).await? {
                    Ok(result) => return Ok(result),
                    Err(error) => {
                        self.receiver.state().lost_since.entry(self.shard).or_insert_with(Instant::now);
                        self.complain(&error);
                    }
                }
            }
            sleep(READ_PAUSE).await;
        }
    }

    pub(super) fn view(&self) -> Result<Arc<ShardView>, RegisterError> {
        Ok(self.forwarder.context.handles().get(&self.shard).ok_or(RegisterError::NotLeader)?.view())
    }

    pub(super) fn complain(&self, error: &(impl std::error::Error + 'static)) {
        self.receiver.complain(format!("cannot read shard {}: {}", self.shard, chain(error)));
    }
}
