//! Sealing every shard of the cluster at once.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::Cluster;
use crate::context::ask::{LeaderQuestion, LeaderReplies, Tally};
use crate::error::chain;
use crate::rpc::{FLUSH_TIMEOUT, proto};

/// Result of a flush.
#[derive(Clone, Debug, Default)]
pub struct Flushed {
    pub shards_sealed: u32,
    pub errors: Vec<String>,
    /// Log index of each shard's seal. Leaders before 0.3.0 do not name it.
    pub(super) indexes: BTreeMap<u32, u64>,
}

impl Cluster {
    /// Seals every shard of the cluster and waits until all blocks are durable on their leaders. A node that is down
    /// does not matter as long as its shards are led by others; what moves meanwhile is asked for again.
    pub async fn flush(&self) -> Flushed {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        let shards: BTreeSet<u32> = self.context.meta().shards.keys().copied().collect();
        let asked = self.context.ask_leaders(shards, &proto::FlushRequest::default(), deadline).await;
        let errors = unsealed(&asked);
        let indexes = asked.replies.into_iter().flat_map(|reply| reply.shards_sealed.into_iter().zip(reply.indexes));
        Flushed { shards_sealed: asked.done.len() as u32, errors, indexes: indexes.collect() }
    }
}

impl LeaderQuestion for proto::FlushRequest {
    const PAUSE: Duration = Duration::from_millis(100);
    /// An election would be over by then, so the operator learns the reasons early.
    const STALL_MAX: Duration = Duration::from_secs(10);

    fn for_shards(&self, shards: Vec<u32>) -> Self {
        Self { to: None, shards }
    }

    fn tally(reply: &proto::FlushReply) -> Tally<'_> {
        Tally { done: &reply.shards_sealed, children: &[], errors: &reply.errors }
    }
}

/// Lists the shards that were not sealed, with the reasons; nothing if all were.
fn unsealed(asked: &LeaderReplies<proto::FlushReply>) -> Vec<String> {
    if asked.left.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![format!("not sealed: {}", shards_text(asked.left.iter().copied()))];
    lines.extend(asked.hindrances.iter().map(|(node, errors)| match errors {
        Ok(errors) => format!("{node}: {}", errors.join("; ")),
        Err(error) => format!("{node}: {}", chain(error)),
    }));
    if asked.hindrances.is_empty() {
        lines.push("no node says that it leads them".to_owned());
    }
    lines
}

/// `shard 3`, or `shards 3, 4`.
fn shards_text(shards: impl Iterator<Item = u32>) -> String {
    let all: Vec<String> = shards.map(|s| s.to_string()).collect();
    format!("shard{} {}", if all.len() == 1 { "" } else { "s" }, all.join(", "))
}

/// Lists the shards that a node could not seal, one line per reason.
pub(super) fn grouped(reasons: impl IntoIterator<Item = (u32, String)>) -> Vec<String> {
    let mut by_reason: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
    for (shard, reason) in reasons {
        by_reason.entry(reason).or_default().insert(shard);
    }
    by_reason.into_iter().map(|(reason, shards)| format!("{}: {reason}", shards_text(shards.into_iter()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::PeerError;

    #[test]
    fn every_cause_is_told_once() {
        let mut asked = LeaderReplies::new(BTreeSet::from([7]));
        assert_eq!(unsealed(&asked), ["not sealed: shard 7", "no node says that it leads them"]);
        let errors = grouped([(3, "its disk is full".to_owned()), (0, "its disk is full".to_owned())]);
        asked.hindrances = BTreeMap::from([("n1".to_owned(), Ok(errors)), ("n2".to_owned(), Err(PeerError::Silent))]);
        asked.left = BTreeSet::from([0, 3]);
        let wanted = ["not sealed: shards 0, 3", "n1: shards 0, 3: its disk is full", "n2: does not answer"];
        assert_eq!(unsealed(&asked), wanted);
        asked.left.clear();
        assert!(unsealed(&asked).is_empty());
    }
}
