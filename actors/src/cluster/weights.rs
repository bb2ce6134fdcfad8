//! The bytes that a sample of each metric takes in the newest blocks, for the usage report.
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::debug;
use trine_store::tsdb::Block;

use super::Cluster;
use crate::context::NodeContext;
use crate::context::ask::Numbered;
use crate::host::level::Level;

/// The newest blocks of a shard that are weighed.
const BLOCKS_MAX: usize = 4;
/// Time after which no further block is begun.
const WEIGHING_TIMEOUT: Duration = Duration::from_millis(1500);
/// Memory of the metrics in one reply. Further ones get the mean of these.
const REPLY_BYTES_MAX: usize = 8 << 20;
/// Memory of a metric besides its name.
const METRIC_BYTES: usize = 64;

/// Bytes and samples by the name of a metric.
type Weights = BTreeMap<String, (u64, u64)>;

/// Asks a node for the metrics of a tenant in the shards that it leads.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct WeighMetrics {
    tenant: String,
}

impl Numbered for WeighMetrics {
    const KIND: u32 = 13;
    const LEVEL: Level = Level::FOURTH;
    const TIMEOUT: Duration = Duration::from_secs(4);

    type Reply = Weights;
}

impl WeighMetrics {
    pub(super) async fn answer(&self, context: &NodeContext) -> Weights {
        let mut ranked = Vec::new();
        for handle in context.handles().values().filter(|handle| handle.group.leads()) {
            let view = handle.view();
            // A report must not wait for a bucket.
            let local = view.metrics.blocks.iter().filter(|block| !block.is_cold() && !block.is_lost());
            let mut blocks: Vec<_> =
                local.filter_map(|block| Some((block.tenant_summary(&self.tenant)?.3, Arc::clone(block)))).collect();
            blocks.sort_by_key(|(max_ms, _)| Reverse(*max_ms));
            ranked.extend(blocks.into_iter().take(BLOCKS_MAX).map(|(_, block)| block).enumerate());
        }
        // The newest block of each shard comes first, so a timeout leaves no shard out.
        ranked.sort_by_key(|(rank, _)| *rank);
        let tenant = self.tenant.clone();
        spawn_blocking(move || weigh(&tenant, ranked.iter().map(|(_, block)| block))).await.unwrap_or_default()
    }
}

fn weigh<'a>(tenant: &str, blocks: impl Iterator<Item = &'a Arc<Block>>) -> Weights {
    let began = Instant::now();
    let mut weights = Weights::new();
    let mut held_bytes = 0;
    for block in blocks.take_while(|_| began.elapsed() < WEIGHING_TIMEOUT) {
        let outcome = block.metric_weights(tenant, |name, bytes, samples| {
            if !weights.contains_key(name) && held_bytes < REPLY_BYTES_MAX {
                held_bytes += METRIC_BYTES + name.len();
                weights.insert(name.to_owned(), (0, 0));
            }
            if let Some(sums) = weights.get_mut(name) {
                *sums = (sums.0 + bytes.round() as u64, sums.1 + samples.round() as u64);
            }
        });
        if let Err(error) = outcome {
            debug!(%error, "the usage report leaves out a block");
        }
    }
    weights
}

impl Cluster {
    /// Returns bytes and samples by metric. Below feature level 4, only the shards that this node leads are weighed.
    pub async fn metric_weights(&self, tenant: &str) -> HashMap<String, (u64, u64)> {
        let question = WeighMetrics { tenant: tenant.to_owned() };
        let replies = self.context.ask_all(&question, question.answer(&self.context)).await;
        let mut all: HashMap<String, (u64, u64)> = HashMap::new();
        for (name, (bytes, samples)) in replies.into_iter().filter_map(|(_, reply)| reply.ok()).flatten() {
            let sums = all.entry(name).or_default();
            *sums = (sums.0.saturating_add(bytes), sums.1.saturating_add(samples));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::encode;

    #[test]
    fn the_question_and_its_reply_keep_their_bytes() {
        assert_eq!(encode(&WeighMetrics { tenant: "t".to_owned() }), b"\x01\x01t");
        assert_eq!(encode(&Weights::from([("up".to_owned(), (7, 9))])), b"\x01\x01\x02up\x07\x09");
    }
}
