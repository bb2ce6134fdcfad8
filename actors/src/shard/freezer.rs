//! The actor's part in compressing the tails of heads: it hands the work to the pool, and puts the results in.
use std::ops::Range;
use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use tracing::info;
use trine_store::model::Signal;
use trine_store::{rows, tsdb};

use super::actor::ShardActor;
use super::error::{Failed, WorkError};
use crate::host::level::Level;

/// Sizes of a head of lines or spans at which a follower may leave its tail as it is. A leader's head gets as large.
const PUT_OFF_BYTES: Range<u64> = (1 << 20)..(64 << 20);
/// Max batches of such a tail, because each view copies their list.
const PUT_OFF_BATCHES_MAX: usize = 256;
/// A head that has had so many jobs puts none off any more, so that its runs are merged, too.
const PUT_OFF_JOBS_MAX: u64 = 8;

/// The jobs of a replica's heads, by signal.
#[derive(Debug, Default)]
pub(super) struct Freezes {
    /// Counts how often each head was replaced. Work that the pool did for an older head is thrown away.
    generations: [u64; Signal::ALL.len()],
    /// Jobs that were started for the open heads.
    pub(super) jobs: [u64; Signal::ALL.len()],
    /// Whether memory pressure wakes the actor for the jobs that it has put off.
    awaits_pressure: bool,
}

impl Freezes {
    /// Notes that the head of one signal was replaced, or those of all.
    pub(super) fn forget(&mut self, only: Option<Signal>) {
        for signal in Signal::ALL.into_iter().filter(|signal| only.is_none_or(|only| only == *signal)) {
            self.generations[signal as usize - 1] += 1;
            self.jobs[signal as usize - 1] = 0;
        }
    }

    fn generation(&self, signal: Signal) -> u64 {
        self.generations[signal as usize - 1]
    }
}

/// A run that the pool has made of a head's tail.
#[derive(Debug)]
enum Frozen {
    Metrics(tsdb::Frozen),
    Logs(rows::Frozen),
    Traces(rows::Frozen),
}

impl ShardActor {
    /// Starts the jobs that the heads have. A head has one at a time.
    pub(super) fn start_freezes(&mut self, ctx: &mut Context<Self>) {
        if let Some(job) = self.state.metrics.freeze_job() {
            self.spawn_freeze(Signal::Metrics, move || Ok(Frozen::Metrics(job.run()?)), ctx);
        }
        if !self.puts_off(Signal::Logs, ctx)
            && let Some(job) = self.state.logs.freeze_job()
        {
            self.spawn_freeze(Signal::Logs, move || Ok(Frozen::Logs(job.run()?)), ctx);
        }
        if !self.puts_off(Signal::Traces, ctx)
            && let Some(job) = self.state.traces.freeze_job()
        {
            self.spawn_freeze(Signal::Traces, move || Ok(Frozen::Traces(job.run()?)), ctx);
        }
    }

    /// Whether the jobs of a head of lines or spans can wait. Queries read these at the leader, so a follower's runs only
    /// save memory (ADR 0044).
    fn puts_off(&mut self, signal: Signal, ctx: &mut Context<Self>) -> bool {
        let head = if signal == Signal::Logs { &mut self.state.logs } else { &mut self.state.traces };
        let can_wait = PUT_OFF_BYTES.contains(&head.stats().bytes)
            && head.view().tail_len() < PUT_OFF_BATCHES_MAX
            && self.freezes.jobs[signal as usize - 1] < PUT_OFF_JOBS_MAX
            && self.budget.facts_bytes() < self.budget.shares.heads_soft / 2
            && self.state.level() >= Level::THIRD
            && self.leader_blocks.leader().is_some();
        // Other shards may need the memory while this one gets no entry.
        if can_wait && !std::mem::replace(&mut self.freezes.awaits_pressure, true) {
            let budget = self.budget.clone();
            let pressure = async move { budget.next_pressure().await };
            ctx.spawn(pressure.into_actor(self).map(|(), actor: &mut Self, ctx| {
                actor.freezes.awaits_pressure = false;
                actor.start_freezes(ctx);
            }));
        }
        can_wait
    }

    fn spawn_freeze(
        &mut self,
        signal: Signal,
        job: impl FnOnce() -> Result<Frozen, WorkError> + Send + 'static,
        ctx: &mut Context<Self>,
    ) {
        self.freezes.jobs[signal as usize - 1] += 1;
        let (addr, generation) = (ctx.address(), self.freezes.generation(signal));
        // Behind the seals of all shards, the tail would grow for seconds, and every query would pay for it.
        let pool = self.pool.urgent();
        let shrinking = self.budget.shrinking();
        let work = async move {
            let _until_installed = shrinking;
            let result = pool.run(job).await.unwrap_or_else(|e| Err(e.into()));
            if addr.send(FreezeDone { signal, generation, result }).await.is_err() {
                info!("freeze finished after its shard had stopped");
            }
        };
        ctx.spawn(work.into_actor(self));
    }
}

#[derive(Debug, Message)]
#[rtype(result = "()")]
struct FreezeDone {
    signal: Signal,
    generation: u64,
    result: Result<Frozen, WorkError>,
}

impl Handler<FreezeDone> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: FreezeDone, ctx: &mut Self::Context) {
        if msg.generation != self.freezes.generation(msg.signal) {
            return;
        }
        match msg.result {
            Ok(Frozen::Metrics(done)) => self.state.metrics.install(done),
            Ok(Frozen::Logs(done)) => self.state.logs.install(done),
            Ok(Frozen::Traces(done)) => self.state.traces.install(done),
            Err(error) => return self.fail(Failed::Freeze { source: Arc::new(error) }, ctx),
        }
        self.publish();
        self.start_freezes(ctx);
    }
}
