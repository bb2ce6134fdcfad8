//! Stores the events of Kubernetes as log lines. The leader of the shard with the first slot does that (ADR 0071).
//!
//! The position moves only behind stored lines, so a successor misses nothing. It repeats at most the last batch or an
//! unfinished list, and those lines equal the stored ones (P3). The same holds for an old leader that runs on.
mod position;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use trine_collect::kubernetes::Error;
use trine_collect::kubernetes::events::{self, EventBatch, EventLine, EventReader};
use trine_store::model::Slot;

use self::position::{Position, REGISTER_ID};
use crate::config::EventsConfig;
use crate::context::NodeContext;
use crate::error::chain;
use crate::host::level::Level;
use crate::jobs::cursor::{Cursor, Progress};
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Situation, Worker};

/// A restore brings the position, and a node of an earlier release would not take the job over.
const SPEC: JobSpec = JobSpec {
    name: "kubernetes_events",
    owner: Owner::ShardLeader,
    level: Level::FOURTH,
    in_restore: InRestore::WaitsForData,
};
/// A shard keeps its first slot through all splits, so the job never changes its shard.
const HOME: Slot = Slot(0);
/// Pause while a starting node has no sink yet.
const SINK_PAUSE: Duration = Duration::from_millis(100);
/// Min pause after a refusal that only an operator can end. Each one is a line in the API server's audit log.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);

/// Takes lines as the surfaces take a push: with the tenant's limits, log settings and drop rules, and for the ledger.
#[async_trait]
pub trait EventSink: Send + Sync {
    /// Returns once each line is stored, dropped by a rule, or counted as rejected. Safe to repeat.
    async fn store(&self, tenant: &str, lines: &[EventLine]) -> Result<(), EventsRefused>;
}

/// A batch that is not stored, or not known to be.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct EventsRefused {
    pub reason: String,
    pub retry_after: Duration,
}

/// The place for the sink, which exists only after the cluster has started.
pub(crate) type SharedSink = Arc<OnceLock<Arc<dyn EventSink>>>;

/// Starts the job, if the configuration asks for events.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>, sink: &SharedSink) {
    let Some(config) = context.config.kubernetes_events.clone() else { return };
    let (context, sink) = (context.clone(), sink.clone());
    let wanted = |now: &Situation| {
        let is_owner = now.led.iter().any(|led| led.shard == now.meta.shard_of(HOME));
        if is_owner { vec![()] } else { Vec::new() }
    };
    jobs.each_with(SPEC, wanted, move |()| Watcher {
        context: context.clone(),
        config: config.clone(),
        sink: sink.clone(),
        reading: None,
    });
}

struct Watcher {
    context: Arc<NodeContext>,
    config: EventsConfig,
    sink: SharedSink,
    /// `None` until the position is read, and again after a failure to save it.
    reading: Option<Reading>,
}

struct Reading {
    cursor: Cursor<Position>,
    reader: EventReader,
    /// A batch that waits for its next try. The reader reads no further meanwhile, which bounds the memory.
    refused: Option<EventBatch>,
}

impl Worker for Watcher {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Some(sink) = self.sink.get().cloned() else { return Ok(Next::After(SINK_PAUSE)) };
        let reading = match self.reading.take() {
            Some(reading) => reading,
            None => Reading::take_over(&self.context, &self.config).await?,
        };
        let reading = self.reading.insert(reading);
        let batch = match reading.refused.take() {
            Some(batch) => batch,
            None => reading.reader.read().await.map_err(|error| read_failure(&error))?,
        };
        if !batch.lines.is_empty() {
            let stored = sink.store(&self.config.tenant, &batch.lines).await;
            if let Err(refused) = stored {
                reading.refused = Some(batch);
                return Err(Failure::to("store the events", &refused).retry_after(refused.retry_after));
            }
        }
        let position = batch.version.map(|version| Position::new(&self.config.tenant, version));
        if let Some(position) = position.filter(|position| *position != reading.cursor.position) {
            let saved = reading.cursor.save(&self.context, position).await;
            if let Err(error) = saved {
                self.reading = None;
                return Err(Failure::to("save the position", &error));
            }
        }
        Ok(Next::Now)
    }
}

impl Reading {
    /// Continues at the saved position.
    async fn take_over(context: &Arc<NodeContext>, config: &EventsConfig) -> Result<Self, Failure> {
        let shard = context.meta().shard_of(HOME);
        let saved = Cursor::<Position>::read(context, shard, REGISTER_ID).await;
        let saved = saved.map_err(|error| Failure::to("read the position", &error))?;
        let cursor = saved.unwrap_or_else(|| Cursor::new(shard, REGISTER_ID, Position::default()));
        let reader = EventReader::new(config.kubeconfig_file.as_deref(), cursor.position.version_for(&config.tenant));
        Ok(Self { cursor, reader, refused: None })
    }
}

fn read_failure(error: &Error) -> Failure {
    let failure = match error {
        Error::NoPod => Failure::new("this node runs in no pod; set kubernetes_events.kubeconfig_file"),
        Error::Refused { code: 403, .. } => Failure::new(format!(
            "{}; bind the account to a ClusterRole with list and watch on events, as the chart does with \
             kubernetesEvents.enabled and rbac.create",
            chain(error)
        )),
        Error::Refused { code: 401, .. } => Failure::new(format!(
            "{}; check the token of the pod's account, or the credentials in kubernetes_events.kubeconfig_file",
            chain(error)
        )),
        _ => Failure::to("list and watch the events", error),
    };
    if error.is_final() {
        failure.lasting().retry_after(REFUSED_PAUSE)
    } else {
        failure.retry_after(error.retry_after())
    }
}

/// Reads bytes as answers of the API server, and as a position. It must not panic.
pub(crate) fn fuzz(bytes: &[u8]) {
    events::fuzz(bytes);
    let position = Position::from_register(bytes).unwrap_or_default();
    assert_eq!(Position::from_register(&position.to_register()).ok(), Some(position));
}
