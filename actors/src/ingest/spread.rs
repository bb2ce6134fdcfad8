//! Spreading hot log streams over several slots: keeps the time before which places are settled ahead of the entries
//! that come, and asks for streams to be spread that take too much for long. The table itself is in the metadata
//! (`meta::StreamPlaces`), what it means in `store::model::spread`, why it is right in ADR 0012.
mod slots;

use std::sync::Arc;
use std::time::Duration;

use slots::wanted_slots;
use tracing::{debug, info, warn};
use trine_store::model::tenant::is_companion;
use trine_store::model::{Labels, Spreads};

use crate::config::ClusterConfig;
use crate::context::{COMMAND_PATIENCE, NodeContext};
use crate::error::chain;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ns;
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::meta::{self, Command, Reply, StreamPlaces};
use crate::shard::{Hot, HotStreams};

const NS_PER_MS: i64 = 1_000_000;
/// Between two looks at the horizon, at most; less when it is kept only a little ahead.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(1);
/// Between two tries to settle the place of an entry that waits.
const TRY_AGAIN: Duration = Duration::from_millis(100);
/// How long an entry waits for its place: through an election of the metadata group, and short enough for the write
/// itself to follow within what clients usually wait.
const SETTLE_PATIENCE: Duration = Duration::from_secs(5);

/// Entries of a time whose place is not settled: they cannot be stored yet.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the place of log entries at {time_ns} ns is not settled")]
pub struct NotSettled {
    pub time_ns: i64,
    pub source: meta::Error,
}

fn ns_of(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(NS_PER_MS)
}

impl ClusterConfig {
    /// Newest entry time that surfaces accept now, in ns.
    fn newest_ns(&self) -> i64 {
        unix_ns().saturating_add(ns_of(self.future_ms_max))
    }
}

/// Whether the metadata leader raises the horizon now, and to what: it is raised when half of the lead is used up.
fn raise_to(horizon_ns: i64, newest_ns: i64, lead_ns: i64) -> Option<i64> {
    (horizon_ns < newest_ns.saturating_add(lead_ns / 2)).then(|| newest_ns.saturating_add(lead_ns))
}

/// The service that settles the places of log entries and spreads hot streams.
pub(crate) struct Spreader {
    context: Arc<NodeContext>,
    /// Counts of what leaders on this node take.
    hot: Arc<HotStreams>,
    /// Held by the one request that has the places of entries settled.
    settling: tokio::sync::Mutex<()>,
}

/// Starts the job that spreads hot log streams.
pub(crate) fn start(jobs: &Jobs, spreader: &Arc<Spreader>) {
    jobs.supervise_with(JobSpec::always("spread"), spreader.clone(), Spreader::run);
}

impl Spreader {
    pub(crate) fn new(context: Arc<NodeContext>, hot: Arc<HotStreams>) -> Self {
        Self { context, hot, settling: tokio::sync::Mutex::new(()) }
    }

    /// Runs until the node stops.
    async fn run(self: Arc<Self>, job: Job) {
        let lead = Duration::from_millis(self.context.config.spread_lead_ms);
        let mut ticks = tokio::time::interval((lead / 8).clamp(TRY_AGAIN, LOOK_EVERY_MAX));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut stopping = self.context.stopping.subscribe();
        let mut backoff = job.backoff("");
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                _ = stopping.wait_for(|stopping| *stopping) => return,
            }
            backoff.note(self.keep_horizon().await);
            for hot in self.hot.close_window(self.context.config.spread_bytes_per_second) {
                self.spread_hot(&hot).await;
            }
        }
    }

    /// Where log entries go, as far as this node has applied the metadata.
    pub(crate) fn spreads(&self) -> Spreads {
        self.context.spreads()
    }

    async fn keep_horizon(&self) -> Result<(), Failure> {
        if !self.context.meta.get().is_some_and(|m| m.group.is_leader()) || self.context.meta().cluster.is_empty() {
            return Ok(());
        }
        // The horizon never moves back. Lines that need a later one ask for it themselves.
        if self.context.clocks.is_disproved() || self.context.clocks.wrong_s().is_some() {
            return Ok(());
        }
        let horizon_ns = self.context.meta().places.horizon_ns;
        let Some(to_ns) =
            raise_to(horizon_ns, self.context.config.newest_ns(), ns_of(self.context.config.spread_lead_ms))
        else {
            return Ok(());
        };
        let raise = Command::RaiseHorizon { to_ns };
        let raised = tokio::time::timeout(COMMAND_PATIENCE, self.context.meta_propose(&raise)).await;
        let action = "settle the slots of new log entries";
        let raised = raised.map_err(|_| Failure::new(format!("{action}: the metadata group takes no commands")))?;
        raised.map_err(|error| Failure::to(action, &error))?;
        debug!(to_ns, "settled the slots of log entries before this time");
        Ok(())
    }

    /// Returns once the place of entries at `time_ns` is settled and this node knows it. The metadata leader is asked
    /// for that if need be: it usually is ahead, unless clocks disagree or it has just begun.
    pub(crate) async fn settle(&self, time_ns: i64) -> Result<(), NotSettled> {
        let Some(meta) = self.context.meta.get() else {
            return Err(NotSettled { time_ns, source: Refusal::NoCluster.into() });
        };
        let mut spreads = meta.spreads.clone();
        let mut last_error = meta::Error::Late;
        let settled = async {
            // One asks, the others find it done.
            let _asking = self.settling.lock().await;
            let to_ns =
                time_ns.saturating_add(ns_of(self.context.config.spread_lead_ms)).max(time_ns.saturating_add(1));
            while spreads.borrow_and_update().final_before_ns() <= time_ns {
                if let Err(error) = self.context.meta_submit(&Command::RaiseHorizon { to_ns }).await {
                    last_error = error;
                }
                // The answer may be here before the entry is applied here.
                let known = spreads.wait_for(|s| s.final_before_ns() > time_ns);
                if matches!(tokio::time::timeout(TRY_AGAIN, known).await, Ok(Err(_))) {
                    return;
                }
            }
        };
        let in_time = tokio::time::timeout(SETTLE_PATIENCE, settled).await.is_ok();
        match in_time && self.spreads().final_before_ns() > time_ns {
            true => Ok(()),
            false => Err(NotSettled { time_ns, source: last_error }),
        }
    }

    /// Spreads a stream from `from_ns` on, or as early as possible when that is 0; gives the beginning.
    pub(crate) async fn spread(
        &self,
        tenant: &str,
        stream: &[u8],
        slots: u16,
        from_ns: i64,
    ) -> Result<i64, meta::Error> {
        let command = Command::SpreadStream {
            tenant: tenant.to_owned(),
            stream: stream.to_vec(),
            from_ns,
            slots,
            earliest_ns: self.context.config.newest_ns(),
        };
        match self.context.meta_command(&command).await? {
            Reply::SpreadFrom(from_ns) => Ok(from_ns),
            other => Err(meta::Error::unexpected(other)),
        }
    }

    async fn spread_hot(&self, hot: &Hot) {
        // Copies come in bursts and have old times, to which a new spread does not apply.
        if is_companion(&hot.tenant) {
            return;
        }
        let meta = self.context.meta();
        let rate = self.context.config.spread_bytes_per_second;
        let Some(slots) = wanted_slots(hot, &meta.places, unix_ns(), meta.shards.len(), rate) else { return };
        let stream = text_of(&hot.stream);
        match self.spread(&hot.tenant, &hot.stream, slots, 0).await {
            Ok(from_ns) => info!(
                tenant = hot.tenant,
                stream,
                bytes_per_second = hot.bytes_per_second,
                shard = hot.shard,
                slots,
                from_ns,
                "a log stream is too busy for one shard, spreading it"
            ),
            Err(error) => warn!(
                tenant = hot.tenant,
                stream,
                error = chain(&error),
                "a log stream is too busy for one shard and could not be spread"
            ),
        }
    }
}

/// A stream's canonical labels as people read them.
pub fn text_of(stream: &[u8]) -> String {
    Labels::decode(stream).map_or_else(|e| format!("{e}"), |labels| labels.to_string())
}

/// The table of spread streams, as a node shows it.
#[derive(Clone, Debug)]
pub struct SpreadView {
    pub places: StreamPlaces,
    /// A spread that is asked for now begins no earlier than this, in ns.
    pub earliest_ns: i64,
    pub now_ns: i64,
}

impl SpreadView {
    pub(crate) fn of(context: &NodeContext) -> Self {
        let places = context.meta().places.clone();
        let earliest_ns = places.horizon_ns.max(context.config.newest_ns());
        Self { places, earliest_ns, now_ns: unix_ns() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_horizon_is_raised_when_half_of_the_lead_is_used_up() {
        for (horizon_ns, raised) in [
            (i64::MIN, Some(1_100)),
            (0, Some(1_100)),
            (1_049, Some(1_100)),
            (1_050, None),
            (1_100, None),
            (i64::MAX, None),
        ] {
            assert_eq!(raise_to(horizon_ns, 1_000, 100), raised, "{horizon_ns}");
        }
        assert_eq!(raise_to(0, i64::MAX, i64::MAX), Some(i64::MAX));
    }
}
