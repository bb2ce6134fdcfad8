//! Keeps releases apart that must not run in one cluster: this one and 0.1.0, and any release below the cluster's level.
//!
//! The node that comes later ends, and keeps its data. If both run already, the release with fewer nodes ends, so that one
//! wrong binary never stops a cluster.
use futures::future::join_all;
use tracing::{error, warn};

use super::EXIT_GONE;
use crate::context::NodeContext;
use crate::context::ask::ASK_TIMEOUT;
use crate::error::wire_text::Refusal;
use crate::host::level::{Level, is_first_release, release_of};
use crate::meta::NodeRecord;
use crate::rpc::proto;

const NEVER_BESIDE: &str = "this release never runs beside 0.1.0; upgrade all nodes to 0.2.0 first, or stop all nodes \
                            and start them all with this release";

/// The running nodes of a cluster, as gossip shows them.
struct Census {
    of_first_release: Vec<NodeRecord>,
    others_count: usize,
}

impl Census {
    /// An empty `cluster` stands for the nodes that have none.
    fn take(context: &NodeContext, cluster: &str) -> Self {
        let nodes = context.live().into_values().filter(|peer| peer.cluster == cluster).map(|peer| peer.node);
        let (of_first_release, others): (Vec<_>, Vec<_>) = nodes.partition(|node| is_first_release(&node.version));
        Self { of_first_release, others_count: others.len() }
    }

    fn is_first_release_outnumbered(&self) -> bool {
        self.of_first_release.len() < self.others_count
    }
}

/// Ends the process, unless there are no such nodes.
fn end_beside<'a>(context: &NodeContext, of_first_release: impl IntoIterator<Item = &'a NodeRecord>) {
    let names: Vec<&str> = of_first_release.into_iter().map(|node| node.name.as_str()).collect();
    if !names.is_empty() {
        error!(nodes = names.join(", "), "other nodes run 0.1.0, ending the process: {NEVER_BESIDE}");
        context.exit(EXIT_GONE);
    }
}

/// Ends a new node before it joins `cluster` beside 0.1.0. A node that is about to found one gives an empty text.
pub(super) fn check_before_joining(context: &NodeContext, cluster: &str) {
    end_beside(context, &Census::take(context, cluster).of_first_release);
}

/// Ends a member before it opens its replicas beside 0.1.0. It asks the nodes, because their records may be outdated.
pub(super) async fn check_before_returning(context: &NodeContext, nodes: &[NodeRecord]) {
    let asks = nodes.iter().map(|node| async move { runs_first_release(context, node).await.then_some(node) });
    end_beside(context, join_all(asks).await.into_iter().flatten());
}

async fn runs_first_release(context: &NodeContext, node: &NodeRecord) -> bool {
    // A node of another cluster may have the address by now. It does not know this node's standing.
    if !is_first_release(&node.version) || context.standing(std::slice::from_ref(node)).await.is_none() {
        return false;
    }
    let Ok(mut client) = context.peers.connect(&node.address()) else { return false };
    let answer = tokio::time::timeout(ASK_TIMEOUT, client.upgrade(proto::UpgradeRequest::default())).await;
    matches!(answer, Ok(Err(status)) if status.code() == tonic::Code::Unimplemented)
}

/// Looks for nodes of 0.1.0 that have appeared since the start.
pub(super) fn check_while_running(context: &NodeContext) {
    let members = Census::take(context, &context.cluster_id());
    if context.meta().level == Level::FIRST && !members.is_first_release_outnumbered() {
        end_beside(context, &members.of_first_release);
    }
    for node in members.of_first_release.iter().chain(&Census::take(context, "").of_first_release) {
        warn!(node = node.name, "a node runs 0.1.0 and is refused: {NEVER_BESIDE}");
    }
}

/// Refuses a node of 0.1.0 that asks to join. At level 1, the metadata would accept it.
pub(super) fn check_newcomer(node: &proto::NodeRecord) -> Result<(), Refusal> {
    if is_first_release(&node.version) { Err(below(&node.name, &node.version, Level::SECOND)) } else { Ok(()) }
}

/// The refusal of a member whose release is too old. Every release ends on it, and changes none of its data.
pub(super) fn refusal(context: &NodeContext, request: &proto::StandingRequest) -> Option<Refusal> {
    let meta = context.meta();
    let record = meta.nodes.get(&request.node)?;
    // Releases up to 0.2.0 name no level.
    if request.level.max(Level::SECOND.number()) < meta.level.number() {
        return Some(below(&record.name, &record.version, meta.level));
    }
    let members = Census::take(context, &request.cluster);
    let node = members.of_first_release.iter().find(|node| node.id == request.node && request.level == 0)?;
    members.is_first_release_outnumbered().then(|| below(&node.name, &node.version, Level::SECOND))
}

fn below(name: &str, version: &str, level: Level) -> Refusal {
    Refusal::BelowLevel { name: name.to_owned(), version: release_of(version).to_owned(), level: level.number() }
}
