//! One shard and one receiver: opens a stretch of time in the register, sends its samples, and closes it.
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{debug, warn};
use trine_store::memory::Exceeded;
use trine_store::shard::ShardView;
use trine_store::tsdb::{self, Batch, MetricsView};

use super::horizon::FRESH_FOR;
use super::position::{self, Position};
use super::receiver::Receiver;
use super::requests::Encoded;
use super::{Forwarder, encode};
use crate::context::registers::{RegisterChange, RegisterError};
use crate::error::chain;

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

pub(super) struct Drive {
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) receiver: Arc<Receiver>,
    pub(super) shard: u32,
}

#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error(transparent)]
    Register(#[from] RegisterError),
    #[error(transparent)]
    Position(#[from] trine_store::codec::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
    #[error("the time of the cluster is not known yet")]
    NoClock,
}

impl Drive {
    /// Runs until the shard has another leader, or a change of the register fails. The forwarder then starts a new task.
    pub(super) async fn run(self) {
        let Err(stop) = self.forward().await;
        match stop {
            Stop::Position(_) | Stop::Thread(_) | Stop::Register(RegisterError::Full) => self.complain(&stop),
            Stop::Register(_) | Stop::NoClock => debug!(shard = self.shard, %stop, "forwarding of a shard has stopped"),
        }
    }

    async fn forward(&self) -> Result<Infallible, Stop> {
        let (mut position, mut version) = self.take_over().await?;
        let mut metadata_due = Instant::now();
        loop {
            // The last leader may have delivered any part of a stretch that it left open.
            let is_repeat = position.is_open();
            if !is_repeat {
                position = self.next(position.sent_ms).await;
                // Once this entry is applied, the view has every write that was acknowledged before.
                version = self.save(position, version).await?;
            }
            self.send(position, is_repeat).await?;
            position = Position::closed(position.open_ms);
            version = self.save(position, version).await?;

            let config = &self.receiver.config.metadata_config;
            if config.send && Instant::now() >= metadata_due && !self.receiver.is_skipped() {
                metadata_due = Instant::now() + Duration::from_millis(config.send_interval.0);
                let families_max = config.max_samples_per_send as usize;
                let _turn = self.receiver.turns.acquire().await;
                let memory = self.forwarder.context.budget.queries.account();
                let requests = self.read(move |view, tenant| encode::metadata(view, tenant, families_max)).await?;
                match memory.charge(requests.iter().map(|(request, _)| request.capacity() as u64).sum()) {
                    Ok(_held) => self.receiver.send_metadata(requests).await,
                    Err(error) => debug!(shard = self.shard, %error, "metadata waits for the next interval"),
                }
            }
        }
    }

    /// Returns the position of the shard, and the version of its register.
    async fn take_over(&self) -> Result<(Position, u64), Stop> {
        if let Some(register) = self.forwarder.registers.read(self.shard, &position::key(self.receiver.id)).await?.pop()
        {
            let position = Position::decode(&register.value)?;
            self.publish(position);
            return Ok((position, register.version));
        }
        let known_for_ms = (self.receiver.configured.elapsed().as_millis() as i64).min(START_MS_MAX);
        let now_ms = self.forwarder.now_ms().ok_or(Stop::NoClock)?;
        let position = Position::closed(now_ms - known_for_ms - self.forwarder.delay_ms());
        Ok((position, self.save(position, 0).await?))
    }

    /// Waits until the next stretch is complete. All shards end their stretches at the same times, and share one horizon.
    async fn next(&self, sent_ms: i64) -> Position {
        let queue = &self.receiver.config.queue_config;
        loop {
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
                return Position::closed(now_ms - delay_ms);
            }
            let early_ms = now_ms.map_or(0, |now_ms| floor(sent_ms) + step_ms + delay_ms - now_ms).max(0);
            if early_ms == 0
                && let Some(horizon_ms) = self.forwarder.horizon_ms(self.receiver.id).await
            {
                let open_ms = floor(horizon_ms.clamp(sent_ms, sent_ms + STRETCH_MS_MAX));
                if open_ms > sent_ms {
                    return Position { sent_ms, open_ms, samples_max: queue.max_samples_per_send };
                }
            }
            sleep(Duration::from_millis(early_ms as u64).clamp(FRESH_FOR, SLEEP_MAX)).await;
        }
    }

    async fn save(&self, position: Position, replaces: u64) -> Result<u64, Stop> {
        let slot = position::slot(&*self.view()?);
        let change = RegisterChange { key: position::key(self.receiver.id), slot, replaces, value: position.encode() };
        let version = self.forwarder.registers.write(self.shard, change).await?;
        self.publish(position);
        Ok(version)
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
