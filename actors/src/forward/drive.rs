//! One shard and one receiver: opens a stretch of time in the register, sends its samples, and closes it.
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{debug, warn};
use trine_query::panics::Panicked;
use trine_store::memory::Exceeded;
use trine_store::shard::ShardView;
use trine_store::tsdb::{self, Batch, MetricsView};

use super::horizon::FRESH_FOR;
use super::position::Position;
use super::receiver::Receiver;
use super::requests::Encoded;
use super::{Forwarder, encode};
use crate::context::registers::RegisterError;
use crate::error::chain;
use crate::jobs::cursor::{Cursor, ReadError};
use crate::jobs::{Failure, Led, Next, Worker};

/// Length of a stretch while a shard catches up. A longer one would make larger requests, because a series is never cut.
const STRETCH_MS_MAX: i64 = 2 * 60_000;
/// A shard without a position goes back no further, besides the delay.
const START_MS_MAX: i64 = 10 * 60_000;
/// A position that is further in the future was written with a wrong clock.
const AHEAD_MS_MAX: i64 = 5 * 60_000;
/// Longest sleep, so that a new delay soon applies.
const SLEEP_MAX: Duration = Duration::from_secs(5);
const READ_PAUSE: Duration = Duration::from_secs(1);
/// Time for which a shard waits for damaged blocks to heal. It then goes on without them.
const HEALING_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Memory of one batch for each receiver together. A batch that needs more is halved.
const BATCH_BYTES_MAX: u64 = 32 << 20;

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
    forwarder: Arc<Forwarder>,
    receiver: Arc<Receiver>,
    shard: u32,
    /// `None` at first and after a failure, because a failed save may have been applied.
    cursor: Option<Cursor<Position>>,
    metadata_due: Instant,
}

#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error(transparent)]
    Register(#[from] RegisterError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
    #[error("the time of the cluster is not known yet")]
    NoClock,
}

impl Worker for Drive {
    async fn step(&mut self) -> Result<Next, Failure> {
        match self.forward().await {
            Ok(next) => Ok(next),
            Err(Stop::Thread(error)) if error.is_panic() => {
                self.complain(&Panicked);
                std::panic::resume_unwind(error.into_panic())
            }
            Err(stop @ (Stop::Read(ReadError::Position(_)) | Stop::Register(RegisterError::Full))) => {
                self.complain(&stop);
                Err(stop.into())
            }
            Err(stop) => Err(stop.into()),
        }
    }
}

impl Drive {
    pub(super) fn new(forwarder: Arc<Forwarder>, Route { receiver, led }: Route) -> Self {
        Self { forwarder, receiver, shard: led.shard, cursor: None, metadata_due: Instant::now() }
    }

    /// Sends one stretch, if one is complete.
    async fn forward(&mut self) -> Result<Next, Stop> {
        let mut cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => self.take_over().await?,
        };
        // The last leader may have delivered any part of a stretch that it left open.
        let is_repeat = cursor.position.is_open();
        if !is_repeat {
            let next = self.next(cursor.position.sent_ms).await;
            match next {
                // Once this entry is applied, the view has every write that was acknowledged before.
                Ok(stretch) => self.save(&mut cursor, stretch).await?,
                Err(pause) => {
                    self.cursor = Some(cursor);
                    return Ok(Next::After(pause));
                }
            }
        }
        let stretch = cursor.position;
        self.send(stretch, is_repeat).await?;
        self.save(&mut cursor, Position::closed(stretch.open_ms)).await?;
        self.cursor = Some(cursor);
        self.send_metadata().await?;
        Ok(Next::Now)
    }

    async fn send_metadata(&mut self) -> Result<(), Stop> {
        let config = &self.receiver.config.metadata_config;
        if config.send && Instant::now() >= self.metadata_due && !self.receiver.is_skipped() {
            self.metadata_due = Instant::now() + Duration::from_millis(config.send_interval.0);
            let families_max = config.max_samples_per_send as usize;
            let _turn = self.receiver.turns.acquire().await;
            let memory = self.forwarder.context.budget.queries.account();
            let requests = self.read(move |view, tenant| encode::metadata(view, tenant, families_max)).await?;
            match memory.charge(requests.iter().map(|(request, _)| request.capacity() as u64).sum()) {
                Ok(_held) => self.receiver.send_metadata(requests).await,
                Err(error) => debug!(shard = self.shard, %error, "metadata waits for the next interval"),
            }
        }
        Ok(())
    }

    /// Reads the position of the shard, or saves its first one.
    async fn take_over(&self) -> Result<Cursor<Position>, Stop> {
        if let Some(cursor) = Cursor::<Position>::read(&self.forwarder.context, self.shard, self.receiver.id).await? {
            self.publish(cursor.position);
            return Ok(cursor);
        }
        let known_for_ms = (self.receiver.configured.elapsed().as_millis() as i64).min(START_MS_MAX);
        let now_ms = self.forwarder.now_ms().ok_or(Stop::NoClock)?;
        let position = Position::closed(now_ms - known_for_ms - self.forwarder.delay_ms());
        let mut cursor = Cursor::new(self.shard, self.receiver.id, position);
        self.save(&mut cursor, position).await?;
        Ok(cursor)
    }

    /// Returns the next stretch, or the pause until it may be complete.
    ///
    /// All shards end their stretches at the same times, and share one horizon.
    async fn next(&self, sent_ms: i64) -> Result<Position, Duration> {
        let queue = &self.receiver.config.queue_config;
        let delay_ms = self.forwarder.delay_ms();
        // Most of the work is for each series, and not for each sample. So short stretches are expensive.
        let step_ms = (queue.batch_send_deadline.0 as i64).max(delay_ms / 2).min(STRETCH_MS_MAX / 2);
        let floor = |time_ms: i64| time_ms - time_ms.rem_euclid(step_ms);
        let now_ms = self.forwarder.now_ms();
        if let Some(now_ms) = now_ms.filter(|now_ms| sent_ms > now_ms + AHEAD_MS_MAX)
            && self.forwarder.context.clocks.jump_ms() == 0
        {
            warn!(shard = self.shard, "remote_write goes back to the present, because a clock was ahead");
            self.forwarder.scraper.env().router.late.forget();
            return Ok(Position::closed(now_ms - delay_ms));
        }
        let early_ms = now_ms.map_or(0, |now_ms| floor(sent_ms) + step_ms + delay_ms - now_ms).max(0);
        if early_ms == 0
            && let Some(horizon_ms) = self.forwarder.horizon_ms(self.receiver.id).await
        {
            let open_ms = floor(horizon_ms.clamp(sent_ms, sent_ms + STRETCH_MS_MAX));
            if open_ms > sent_ms {
                return Ok(Position { sent_ms, open_ms, samples_max: queue.max_samples_per_send });
            }
        }
        Err(Duration::from_millis(early_ms as u64).clamp(FRESH_FOR, SLEEP_MAX))
    }

    async fn save(&self, cursor: &mut Cursor<Position>, position: Position) -> Result<(), Stop> {
        debug_assert!(!position.is_open() || position.sent_ms == cursor.position.open_ms, "stretches leave no gap");
        cursor.save(&self.forwarder.context, position).await?;
        self.publish(position);
        Ok(())
    }

    fn publish(&self, position: Position) {
        self.receiver.state().sent_ms.insert(self.shard, position.sent_ms);
        if !self.receiver.is_skipped() {
            self.forwarder.scraper.env().router.late.read_up_to(self.shard, position.open_ms);
        }
    }

    /// Sends a stretch, one batch of series at a time. No view is kept while the receiver takes its time.
    async fn send(&self, stretch: Position, is_repeat: bool) -> Result<(), Stop> {
        if !stretch.is_open() || self.receiver.is_skipped() {
            return Ok(());
        }
        let _turn = self.receiver.turns.acquire().await;
        let memory = self.forwarder.context.budget.queries.account();
        let mut batches = self
            .read(move |view, tenant| view.batches(tenant, (stretch.sent_ms + 1, stretch.open_ms), &memory))
            .await?;
        while let Some(batch) = batches.pop().filter(|_| !self.receiver.is_skipped()) {
            match self.encode(batch, stretch).await? {
                Ok(encoded) => self.receiver.deliver(encoded, stretch, is_repeat).await?,
                Err(halves) => batches.extend(halves),
            }
        }
        Ok(())
    }

    /// Returns the halves of a batch that is too large.
    async fn encode(&self, batch: Batch, stretch: Position) -> Result<Result<Encoded, [Batch; 2]>, Stop> {
        let queries = &self.forwarder.context.budget.queries;
        // Receivers that are down keep their batches, so all receivers share one bound.
        let receivers = self.forwarder.configured.load().receivers.len().max(1) as u64;
        let bytes_max = BATCH_BYTES_MAX.min(queries.bytes_max() / 16) / receivers;
        let memory = if batch.halves().is_some() { queries.account_within(bytes_max) } else { queries.account() };
        let receiver = self.receiver.clone();
        self.read(move |view, tenant| {
            let selected = view.select_batch(tenant, batch, (stretch.sent_ms + 1, stretch.open_ms), &memory);
            match (selected.and_then(|set| encode::series(set, tenant, &receiver, &memory)), batch.halves()) {
                (Err(tsdb::Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. })), Some(halves)) => {
                    Ok(Err(halves))
                }
                (encoded, _) => encoded.map(Ok),
            }
        })
        .await
    }

    /// Runs a job on the newest view until it succeeds.
    async fn read<T: Send + 'static>(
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

    fn view(&self) -> Result<Arc<ShardView>, RegisterError> {
        Ok(self.forwarder.context.handles().get(&self.shard).ok_or(RegisterError::NotLeader)?.view())
    }

    fn complain(&self, error: &(impl std::error::Error + 'static)) {
        self.receiver.complain(format!("cannot read shard {}: {}", self.shard, chain(error)));
    }
}
