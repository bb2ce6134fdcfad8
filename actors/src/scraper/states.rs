//! States of targets: those on this node, and those that the other nodes report.
use std::sync::Arc;

use async_trait::async_trait;
use tonic::Status;
use trine_collect::scrape::Scraper;
use trine_query::targets::{ActiveTarget, Targets, TargetsAsk};

use super::ClusterEnv;
use crate::context::ask::Question;
use crate::rpc::{Call, proto};

pub(crate) fn own_targets(scraper: &Scraper<ClusterEnv>, ask: &TargetsAsk) -> Vec<ActiveTarget> {
    let context = &scraper.env().context;
    scraper.own_targets(ask, &context.node_name(context.node_id()))
}

/// The targets of the cluster. A node that does not answer causes a warning.
pub(crate) async fn targets(scraper: &Arc<Scraper<ClusterEnv>>, ask: TargetsAsk) -> Targets {
    let context = &scraper.env().context;
    let others = if ask.with_active && scraper.has_jobs() { context.live_others() } else { Vec::new() };
    let (mut owned, mut warnings) = (own_targets(scraper, &ask), Vec::new());
    for (node, answer) in context.ask_each(others, &ask).await {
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

#[async_trait]
impl Question for TargetsAsk {
    type Reply = Vec<ActiveTarget>;

    async fn send(&self, mut call: Call) -> Result<Self::Reply, Status> {
        let unreadable = |error: serde_json::Error| Status::data_loss(format!("states of targets: {error}"));
        let request = proto::TargetsRequest { to: call.to, ask: serde_json::to_vec(self).map_err(unreadable)?.into() };
        let reply = call.client.targets(request).await?.into_inner();
        serde_json::from_slice(&reply.targets).map_err(unreadable)
    }
}
