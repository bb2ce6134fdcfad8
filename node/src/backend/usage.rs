//! The notes and blocks of all nodes, for the usage report.
use std::collections::HashMap;

use async_trait::async_trait;
use trine_actors::UsageNotes;
use trine_actors::blocks::{distinct_blocks, signal_of};
use trine_actors::meta::Setting;
use trine_actors::rpc::proto::BlockRecord;
use trine_api::Api;
use trine_api::backend::{BlockShare, Usage};
use trine_api::savings::usage;
use trine_query::rules::group::{Language, Rule};

use crate::backend::ClusterBackend;

/// The notes of this node's surfaces.
pub(crate) struct Notes(pub(crate) Api);

impl UsageNotes for Notes {
    fn note_rules(&self, tenant: &str, language: Language, rules: &[Rule]) {
        usage::note_rules(&self.0, tenant, language, rules);
    }

    fn tell(&self, tenant: &str) -> Vec<u8> {
        usage::tell(&self.0, tenant)
    }

    fn discard(&self, tenant: &str) {
        usage::discard(&self.0, tenant);
    }
}

#[async_trait]
impl Usage for ClusterBackend {
    async fn notes_of_others(&self, tenant: &str) -> Vec<(String, Option<Vec<u8>>)> {
        let answers = self.cluster.notes_of_others(tenant).await;
        answers.into_iter().map(|(node, answer)| (node, answer.ok().filter(|json| !json.is_empty()))).collect()
    }

    fn processors(&self, tenant: &str) -> String {
        let meta = self.cluster.meta();
        meta.settings
            .as_ref()
            .map(|table| table.rows.text(Some(tenant), Setting::GeneratorProcessors))
            .unwrap_or_default()
    }

    async fn block_shares(&self, tenant: &str) -> Vec<BlockShare> {
        distinct_blocks(self.cluster.blocks(Some(tenant)).await).iter().filter_map(share).collect()
    }

    async fn metric_weights(&self, tenant: &str) -> HashMap<String, (u64, u64)> {
        self.cluster.metric_weights(tenant).await
    }
}

fn share(block: &BlockRecord) -> Option<BlockShare> {
    Some(BlockShare {
        signal: signal_of(block.signal)?,
        bytes: block.bytes.saturating_sub(block.others_bytes),
        facts: block.facts,
        min_ms: block.min_time,
        max_ms: block.max_time,
    })
}
