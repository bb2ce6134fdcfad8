//! The connection between the job of Kubernetes events and the surfaces, which check all log lines.
use std::sync::Arc;

use super::Cluster;
use crate::kubernetes_events::EventSink;

impl Cluster {
    /// Lets the job store its lines. Only the first call counts.
    pub fn share_event_sink(&self, sink: Arc<dyn EventSink>) {
        drop(self.services.event_sink.set(sink));
    }
}
