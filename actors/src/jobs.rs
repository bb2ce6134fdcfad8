//! Runs the background work of a node: starts and ends tasks, retries failures, and restarts after a panic (ADR 0061).
//!
//! The frame only schedules. An old leader may run on for a while, so safety comes from raft and compare-and-swap.
//! Work must bear being cancelled at any `.await`, and being repeated.
mod backoff;
pub(crate) mod cursor;
mod provoke;
mod situation;
mod status;
mod tasks;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::backoff::{Backoff, Failure};
pub(crate) use self::provoke::provoke;
pub(crate) use self::situation::{Led, Situation};
pub(crate) use self::status::{Board, Job};
use crate::context::NodeContext;
use crate::host::level::Level;

/// The conditions under which a job runs. There is no default, because each job must decide.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobSpec {
    /// A unique name in snake case. It is a label of metrics, so a release freezes it.
    pub(crate) name: &'static str,
    pub(crate) owner: Owner,
    /// The job does not start while the cluster has a lower feature level.
    pub(crate) level: Level,
    pub(crate) in_restore: InRestore,
}

impl JobSpec {
    /// A job of every node, at every level, and also during a restore.
    pub(crate) const fn always(name: &'static str) -> Self {
        Self { name, owner: Owner::EveryNode, level: Level::FIRST, in_restore: InRestore::Runs }
    }
}

/// The nodes that run a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    EveryNode,
    /// The node that leads the metadata and hears a majority. Each term has new tasks.
    MetadataLeader,
    /// Each node that leads a shard. A task whose key contains a [`Led`] ends with that leadership.
    ShardLeader,
}

/// The behaviour of a job in a cluster that is restored from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InRestore {
    Runs,
    /// The job waits until the shards are filled.
    WaitsForData,
    /// The job waits for the operator's confirmation, because the backup's cluster may still do the same work.
    WaitsForConfirmation,
}

/// The time of the step after a successful one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Now,
    After(Duration),
    /// The [`Situation`] has changed since this step began.
    OnChange,
    /// The work is done. It begins again only if its key or its owner comes anew.
    Never,
}

/// Work that keeps a state between its steps. The state outlives a failure, but not a panic.
pub(crate) trait Worker: Send + 'static {
    /// Does one piece of the work. After a failure, the next step follows with a [`Backoff`].
    fn step(&mut self) -> impl Future<Output = Result<Next, Failure>> + Send;
}

/// A worker without a state.
struct Stateless<S>(S);

impl<S, F> Worker for Stateless<S>
where
    S: Fn() -> F + Send + 'static,
    F: Future<Output = Result<Next, Failure>> + Send,
{
    fn step(&mut self) -> impl Future<Output = Result<Next, Failure>> + Send {
        (self.0)()
    }
}

/// The jobs of a node. Dropping it aborts all their tasks.
pub(crate) struct Jobs {
    board: Arc<Board>,
    situation: watch::Receiver<Situation>,
    tasks: Mutex<JoinSet<()>>,
}

impl Jobs {
    /// Begins to follow the metadata and the leaders. The metadata group must be open.
    pub(crate) fn new(context: &Arc<NodeContext>, board: Arc<Board>) -> Self {
        let (sender, situation) = watch::channel(Situation::read(context));
        let jobs = Self { board, situation, tasks: Mutex::default() };
        jobs.supervise_with(JobSpec::always("leaders"), context.clone(), move |context, job| {
            situation::follow(context, sender.clone(), job)
        });
        jobs
    }

    /// Returns the handle of a job, also before its start.
    pub(crate) fn job(&self, spec: JobSpec) -> Job {
        self.board.job(spec)
    }

    /// Runs a service that has its own loop, and calls `run` again after a panic. A service that returns is done.
    ///
    /// The future must own its child tasks, so that they end with it. It passes their panics on, or contains them
    /// and has them counted by [`Job::adopt`].
    pub(crate) fn supervise<F>(&self, spec: JobSpec, run: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.repeat(spec, move || {
            let service = Box::pin(run());
            async move {
                service.await;
                Ok(Next::Never)
            }
        });
    }

    /// Does the same as [`Self::supervise`]. Each run gets a clone of `shared`, and the handle to report its rounds.
    pub(crate) fn supervise_with<S, F>(
        &self,
        spec: JobSpec,
        shared: S,
        run: impl Fn(S, Job) -> F + Send + Sync + 'static,
    ) where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let job = self.job(spec);
        self.supervise(spec, move || run(shared.clone(), job.clone()));
    }

    /// Runs one task that takes step after step.
    pub(crate) fn repeat<F>(&self, spec: JobSpec, step: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<Next, Failure>> + Send + 'static,
    {
        self.each(spec, |_| vec![()], move |()| step());
    }

    /// Runs one task for each wanted key, and aborts it once the key is no longer wanted.
    ///
    /// `wanted` is called after each change of the situation, and after [`Job::wake`]. It bounds the number of tasks.
    /// A step may still begin just after its key has gone. Keys appear in the log, so they must hold no secret.
    pub(crate) fn each<K, F>(
        &self,
        spec: JobSpec,
        wanted: impl Fn(&Situation) -> Vec<K> + Send + Sync + 'static,
        step: impl Fn(K) -> F + Send + Sync + 'static,
    ) where
        K: Clone + Debug + Ord + Send + Sync + 'static,
        F: Future<Output = Result<Next, Failure>> + Send + 'static,
    {
        let step = Arc::new(step);
        self.each_with(spec, wanted, move |key: K| {
            let step = step.clone();
            Stateless(move || step(key.clone()))
        });
    }

    /// Does the same as [`Self::each`], with a worker for each key.
    pub(crate) fn each_with<K, W: Worker>(
        &self,
        spec: JobSpec,
        wanted: impl Fn(&Situation) -> Vec<K> + Send + Sync + 'static,
        worker: impl Fn(K) -> W + Send + Sync + 'static,
    ) where
        K: Clone + Debug + Ord + Send + Sync + 'static,
    {
        let (job, situation) = (self.job(spec), self.situation.clone());
        job.claim();
        let follow = tasks::follow_keys(job, situation, Box::new(wanted), Arc::new(worker));
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner).spawn(follow);
    }
}
