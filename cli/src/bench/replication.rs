//! The cost of being a cluster: applied entries, and bytes between nodes.
use serde::Serialize;

use super::target::Target;

/// Counters of all Trine nodes together, or their increase.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Replication {
    pub(super) applied_entries: f64,
    pub(super) sent_bytes: f64,
    /// The part of `sent_bytes` that went to other zones.
    pub(super) zone_bytes: f64,
}

impl Replication {
    /// `None` for other servers, and for releases without these counters.
    pub(super) async fn read(client: &reqwest::Client, target: &Target) -> Option<Self> {
        let sum = async |series: &str| target.trine_metric(client, series).await.into_iter().reduce(|a, b| a + b);
        let sent = async |zone: &str| sum(&format!(r#"trine_peer_sent_bytes_total{{zone="{zone}"}}"#)).await;
        let zone_bytes = sent("other").await?;
        Some(Self {
            applied_entries: sum("trine_raft_applied_entries_total").await?,
            sent_bytes: zone_bytes + sent("same").await? + sent("unknown").await?,
            zone_bytes,
        })
    }

    pub(super) fn since(self, before: Self) -> Self {
        Self {
            applied_entries: self.applied_entries - before.applied_entries,
            sent_bytes: self.sent_bytes - before.sent_bytes,
            zone_bytes: self.zone_bytes - before.zone_bytes,
        }
    }
}
