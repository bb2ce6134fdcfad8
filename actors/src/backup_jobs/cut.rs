//! One consistent cut over all shards.
//!
//! Each leader proposes a mark, and holds back its acknowledgements until all shards have theirs. A write behind a mark is
//! therefore acknowledged only after every mark, so no write that began after it can lie before one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};

use super::steps::{Done, Step, ask};
use crate::backup::{BackupError, Mark, SLACK_MS};
use crate::balancer::status::statuses;
use crate::context::NodeContext;
use crate::meta::MetaState;

/// Longest time for which acknowledgements wait. With the write itself, a client pauses for less than a second.
pub(super) const HOLD_MAX: Duration = Duration::from_millis(750);
/// Time limit for leaders to confirm that they have led all along.
const RELEASE_PATIENCE: Duration = Duration::from_secs(3);

/// The marks of all shards, by the nodes that lead them.
pub(super) struct Cut {
    pub(super) marks: BTreeMap<u64, Vec<Mark>>,
    /// The metadata whose slots the marks agree with.
    pub(super) meta: Arc<MetaState>,
    /// Latest time of a mark, Unix ms.
    pub(super) time_ms: u64,
}

/// Tries once. [`BackupError::Interrupted`] asks for another try.
pub(super) async fn cut(context: &NodeContext) -> Result<Cut, BackupError> {
    let leaders = leaders(context).await?;
    let meta = context.meta();
    if !meta.splits.pending.is_empty() || leaders.values().map(Vec::len).sum::<usize>() != meta.shards.len() {
        return Err(BackupError::interrupted("a shard is being split"));
    }
    let hold = rand::random();
    let marking = leaders.iter().map(|(node, shards)| {
        let slots = |shard: &u32| meta.slots_of(*shard).map(|slots| (*shard, slots.end));
        ask(context, *node, Step::Mark { hold, shards: shards.iter().filter_map(slots).collect() }, Some(HOLD_MAX))
    });
    let marked = try_join_all(marking).await;
    let agreed_ms = context.stamp_ms();
    let releasing = leaders.iter().map(|(node, shards)| {
        ask(context, *node, Step::Release { hold, shards: shards.clone() }, Some(RELEASE_PATIENCE))
    });
    let released: Result<Vec<Done>, _> = join_all(releasing).await.into_iter().collect();

    let mut cut = Cut { marks: BTreeMap::new(), meta, time_ms: 0 };
    for (node, done) in leaders.keys().zip(marked?) {
        let Done::Marked { marks, time_ms } = done else { return Err(done.unexpected()) };
        cut.marks.insert(*node, marks);
        // A node of an older release answers with its own clock.
        cut.time_ms = cut.time_ms.max(if time_ms.abs_diff(agreed_ms) > SLACK_MS { agreed_ms } else { time_ms });
    }
    released.map(|_| cut)
}

/// The shards that each node leads. No write waits for a cut that cannot succeed.
async fn leaders(context: &NodeContext) -> Result<BTreeMap<u64, Vec<u32>>, BackupError> {
    let statuses = statuses(context).await;
    let mut leaders: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    for shard in context.meta().shards.keys() {
        let claims = statuses.iter().filter_map(|(node, status)| {
            let replica = status.as_ref().ok()?.replicas.iter().find(|held| held.shard == *shard && held.leads)?;
            Some((replica.term, *node))
        });
        let (_, node) = claims.max().ok_or_else(|| BackupError::interrupted(format!("shard {shard} has no leader")))?;
        leaders.entry(node).or_default().push(*shard);
    }
    Ok(leaders)
}
