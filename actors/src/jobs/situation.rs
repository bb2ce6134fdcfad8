//! The facts that decide which tasks a node runs. One task reads them for all jobs, so an idle job needs no timer.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trine_protocol::admin::JobState;

use super::{InRestore, Job, JobSpec, Owner};
use crate::context::NodeContext;
use crate::meta::MetaState;

/// Interval between two looks at the leaders. A group's status changes with each entry, so watching it would cost
/// more. And no event tells a leader that it is cut off.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// One leadership of a shard. An election, a new replica and a split each begin another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Led {
    pub(crate) shard: u32,
    replica: u64,
    term: u64,
    slots_end: Option<u16>,
}

/// The metadata and the leaderships of this node at one moment.
#[derive(Clone, Default)]
pub(crate) struct Situation {
    pub(crate) meta: Arc<MetaState>,
    /// The shards that this node leads, as far as it knows.
    pub(crate) led: Vec<Led>,
    /// The term in which this node leads the metadata.
    pub(super) meta_term: Option<u64>,
}

impl Situation {
    pub(super) fn read(context: &NodeContext) -> Self {
        let mut led = Vec::new();
        for handle in context.handles().values() {
            let Some(term) = handle.group.with_status(|status| status.is_leader.then_some(status.term)) else {
                continue;
            };
            let view = handle.view();
            // Until this node knows of a split, it would look for data and registers in the wrong shard.
            if context.knows_splits_of(&view) {
                let slots_end = view.share().map(|share| share.slots().end);
                led.push(Led { shard: handle.shard, replica: handle.replica, term, slots_end });
            }
        }
        let meta_term = context.meta.get().filter(|meta| meta.group.leads()).map(|meta| meta.group.term());
        Self { meta: context.meta(), led, meta_term }
    }

    /// Returns the term that a job's tasks belong to, or the reason why it has none here.
    pub(super) fn admit(&self, spec: JobSpec) -> Result<u64, JobState> {
        let term = match spec.owner {
            Owner::EveryNode => Some(0),
            Owner::MetadataLeader => self.meta_term,
            Owner::ShardLeader => (!self.led.is_empty()).then_some(0),
        };
        let term = term.ok_or(JobState::NotLeader)?;
        if self.meta.level < spec.level {
            Err(JobState::WaitsForUpgrade)
        } else if spec.in_restore != InRestore::Runs && self.meta.open_restore().is_some() {
            Err(JobState::WaitsForRestore)
        } else if spec.in_restore == InRestore::WaitsForConfirmation && self.meta.is_unconfirmed() {
            Err(JobState::WaitsForConfirmation)
        } else {
            Ok(term)
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.meta, &other.meta) && self.led == other.led && self.meta_term == other.meta_term
    }
}

/// Publishes each change of the situation, until the metadata closes.
pub(super) async fn follow(context: Arc<NodeContext>, sender: watch::Sender<Situation>, job: Job) {
    let Some(mut metadata) = context.meta.get().map(|meta| meta.state.clone()) else { return };
    loop {
        let now = Situation::read(&context);
        let is_same = sender.borrow().is_same(&now);
        if !is_same {
            sender.send_replace(now);
        }
        job.succeed();
        if let Ok(Err(_)) = tokio::time::timeout(LOOK_EVERY, metadata.changed()).await {
            return;
        }
    }
}
