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
pub(crate) fn other_voters(meta: &MetaState, route: &Route) -> BTreeSet<u64> {
    let records = route.values().flatten().filter_map(|shard| meta.shards.get(shard));
    records.flat_map(|record| record.nodes()).filter(|node| !route.contains_key(node)).collect()
}
