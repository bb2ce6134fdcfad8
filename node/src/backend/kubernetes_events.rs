//! The way of Kubernetes events from their job into the checks of log lines.
use std::time::Duration;

use async_trait::async_trait;
use trine_actors::{EventSink, EventsRefused};
use trine_api::{Api, ApiError, OwnLine, store_own_lines};
use trine_collect::kubernetes::events::EventLine;

/// The surfaces of this node.
pub(crate) struct Sink(pub(crate) Api);

#[async_trait]
impl EventSink for Sink {
    async fn store(&self, tenant: &str, lines: &[EventLine]) -> Result<(), EventsRefused> {
        let own = |line: &EventLine| OwnLine { labels: line.labels(), time_ns: line.time_ns, text: line.text.clone() };
        let lines: Vec<OwnLine> = lines.iter().map(own).collect();
        store_own_lines(&self.0, tenant, "kubernetes_events", lines).await.map_err(|error| {
            let retry_after_s = match &error {
                ApiError::Busy { retry_after_s, .. } | ApiError::OverLimit { retry_after_s, .. } => *retry_after_s,
                _ => 0,
            };
            EventsRefused { reason: error.to_string(), retry_after: Duration::from_secs(retry_after_s) }
        })
    }
}
