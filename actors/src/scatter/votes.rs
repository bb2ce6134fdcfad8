//! The count of the votes for one scatter, which confirms the leaders in their place (ADR 0073).
use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::watch;
use trine_query::Result;
use trine_raft::VoteCount;

use super::Reply;
use super::cover::Route;
use crate::context::NodeContext;
use crate::meta::MetaState;

/// Time limit for a node's report and its majorities. A leader's own confirmation has the same.
const TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct Votes {
    count: watch::Sender<VoteCount>,
    /// The known bug `read-without-votes`.
    #[cfg(debug_assertions)]
    believes_claims: bool,
}

impl Votes {
    #[cfg_attr(not(debug_assertions), expect(unused_variables, reason = "only debug builds have known bugs"))]
    pub(super) fn new(context: &NodeContext) -> Self {
        Self {
            count: watch::Sender::default(),
            #[cfg(debug_assertions)]
            believes_claims: context.virtual_host.as_ref().is_some_and(|host| host.bugs().has("read-without-votes")),
        }
    }

    /// Takes the report with which a node's replies begin. Returns whether the other replies count (P2).
    pub(super) async fn confirm(&self, replies: &mut BoxStream<'static, Result<Reply>>) -> bool {
        let confirmed = async {
            let Some(Ok(Reply::Votes(report))) = replies.next().await else { return false };
            self.count.send_modify(|count| count.add(&report));
            #[cfg(debug_assertions)]
            if self.believes_claims {
                return true;
            }
            let mut verdict = None;
            let is_decided = |count: &VoteCount| {
                verdict = count.verdict(&report);
                verdict.is_some()
            };
            drop(self.count.subscribe().wait_for(is_decided).await);
            verdict == Some(true)
        };
        tokio::time::timeout(TIMEOUT, confirmed).await.unwrap_or(false)
    }
}

/// The nodes that are asked only for their votes: they have a replica of some shard of the route, and read none.
pub(super) fn other_voters(meta: &MetaState, route: &Route) -> BTreeSet<u64> {
    let records = route.values().flatten().filter_map(|shard| meta.shards.get(shard));
    records.flat_map(|record| record.nodes()).filter(|node| !route.contains_key(node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{ReplicaRecord, ShardRecord};

    #[test]
    fn each_node_with_a_replica_is_called_once() {
        for shards_count in [16, 100, 400] {
            let nodes_of = |shard: u64| [0, 33, 67].map(|step| (shard * 7 + step) % 100 + 1);
            let record = |shard: u32| ShardRecord {
                replicas: nodes_of(shard.into()).map(|node| ReplicaRecord { replica: node, node }).to_vec(),
                ..ShardRecord::default()
            };
            let meta =
                MetaState { shards: (0..shards_count).map(|s| (s, record(s))).collect(), ..MetaState::default() };
            let mut route = Route::new();
            (0..shards_count).for_each(|shard| route.entry(nodes_of(shard.into())[0]).or_default().push(shard));
            let mut called: Vec<u64> = other_voters(&meta, &route).into_iter().chain(route.into_keys()).collect();
            called.sort_unstable();
            let holders: BTreeSet<u64> = meta.shards.values().flat_map(ShardRecord::nodes).collect();
            assert_eq!(called, Vec::from_iter(holders));
        }
    }
}
