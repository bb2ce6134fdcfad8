//! Scrubs in the words of the admin API.
use async_trait::async_trait;
use trine_actors::cluster::ScrubView;
use trine_actors::rpc::proto::ScrubFinding;
use trine_api::admin::scrub::ScrubAdmin;
use trine_protocol::admin::{AdminScrub, AdminScrubFinding, AdminScrubNode};

use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl ScrubAdmin for ClusterBackend {
    async fn scrub(&self, start: bool) -> AdminScrub {
        let mut nodes: Vec<_> = self.cluster.scrub(start).await.into_iter().map(scrub_node).collect();
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        AdminScrub { nodes }
    }
}

fn scrub_node(view: ScrubView) -> AdminScrubNode {
    let node = view.record.name;
    let p = match view.progress {
        Ok(progress) => progress,
        Err(error) => {
            let unreachable = Some(chain(&error));
            return AdminScrubNode { node, unreachable, ..AdminScrubNode::default() };
        }
    };
    let finding = |f: ScrubFinding| AdminScrubFinding { shard: f.shard, file: f.file, text: f.text };
    let time = |ms: u64| (ms != 0).then_some(ms);
    AdminScrubNode {
        node,
        unreachable: None,
        running: p.running,
        scheduled: p.scheduled,
        started_unix_ms: time(p.started_unix_ms),
        finished_unix_ms: time(p.finished_unix_ms),
        shards_total: p.shards_total,
        shards_done: p.shards_done,
        blocks_total: p.blocks_total,
        blocks_done: p.blocks_done,
        bytes_total: p.bytes_total,
        bytes_done: p.bytes_done,
        damaged: p.damaged,
        disagreeing: p.disagreeing,
        runs: p.runs,
        findings: p.findings.into_iter().map(finding).collect(),
        errors: p.errors,
    }
}
