//! States of targets: those on this node, and those that the other nodes report.
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use trine_collect::scrape::Scraper;
use trine_query::targets::{ActiveTarget, Targets, TargetsAsk};

use super::ClusterEnv;
use crate::context::NodeContext;
use crate::error::PeerError;
use crate::rpc::{answer, proto};

/// Time limit for another node's answer.
const PATIENCE: Duration = Duration::from_secs(3);

pub(crate) fn own_targets(scraper: &Scraper<ClusterEnv>, ask: &TargetsAsk) -> Vec<ActiveTarget> {
    let context = &scraper.env().context;
    scraper.own_targets(ask, &context.node_name(context.node_id()))
}

/// The targets of the cluster. A node that does not answer causes a warning.
pub(crate) async fn targets(scraper: &Arc<Scraper<ClusterEnv>>, ask: TargetsAsk) -> Targets {
    let (context, asked) = (&scraper.env().context, &ask);
    let is_asked = |node: &u64| *node != context.node_id() && ask.with_active && scraper.has_jobs();
    let asks = context
        .live()
        .into_keys()
        .filter(is_asked)
        .map(|node| async move { (node, ask_node(context, node, asked).await) });
    let (mut owned, mut warnings) = (own_targets(scraper, &ask), Vec::new());
    for (node, answer) in join_all(asks).await {
        match answer {
            Ok(states) => owned.extend(states),
            Err(error) => {
                warnings.push(format!("the targets of node {} have no state: {error}", context.node_name(node)))
            }
        }
    }
    let scraper = scraper.clone();
    let mut targets = tokio::task::spawn_blocking(move || scraper.targets(&ask, owned))
        .await
        .unwrap_or_else(|error| Targets { warnings: vec![format!("list the targets: {error}")], ..Targets::default() });
    targets.warnings.append(&mut warnings);
    targets
}

async fn ask_node(context: &NodeContext, node: u64, ask: &TargetsAsk) -> Result<Vec<ActiveTarget>, PeerError> {
    let unreadable = |error| PeerError::from(tonic::Status::data_loss(format!("states of targets: {error}")));
    let ask = serde_json::to_vec(ask).map_err(unreadable)?.into();
    let mut client = context.peers.client(node)?;
    let reply = answer(PATIENCE, client.targets(proto::TargetsRequest { to: context.peers.to(node), ask })).await?;
    serde_json::from_slice(&reply.targets).map_err(unreadable)
}
