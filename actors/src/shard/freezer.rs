//! The actor's part in compressing the tails of heads: it hands the work to the pool, and puts the results in.
use std::sync::Arc;

use actix::{AsyncContext, Context, Handler, Message, WrapFuture};
use tracing::info;
use trine_store::model::Signal;
use trine_store::{rows, tsdb};

use super::actor::ShardActor;
use super::error::{Failed, WorkError};

/// Counts how often the head of each signal was replaced. Work that the pool did for an older head is thrown away.
#[derive(Debug, Default)]
pub(super) struct Freezes([u64; Signal::ALL.len()]);

impl Freezes {
    /// Notes that the head of one signal was replaced, or those of all.
    pub(super) fn forget(&mut self, only: Option<Signal>) {
        for signal in Signal::ALL.into_iter().filter(|signal| only.is_none_or(|only| only == *signal)) {
            self.0[signal as usize - 1] += 1;
        }
    }

    fn generation(&self, signal: Signal) -> u64 {
        self.0[signal as usize - 1]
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
        if let Some(job) = self.state.logs.freeze_job() {
            self.spawn_freeze(Signal::Logs, move || Ok(Frozen::Logs(job.run()?)), ctx);
        }
        if let Some(job) = self.state.traces.freeze_job() {
            self.spawn_freeze(Signal::Traces, move || Ok(Frozen::Traces(job.run()?)), ctx);
        }
    }

    fn spawn_freeze(
        &mut self,
        signal: Signal,
        job: impl FnOnce() -> Result<Frozen, WorkError> + Send + 'static,
        ctx: &mut Context<Self>,
    ) {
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
