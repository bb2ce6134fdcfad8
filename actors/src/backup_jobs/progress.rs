//! Progress of this node's work for a task. Other nodes ask for it; no log entry has it.

use std::sync::Arc;

use crate::backup::Meter;
use crate::context::NodeContext;

/// Shows a meter in the node's status, and cancels the work behind it when it is dropped.
pub(super) struct Shown<'c> {
    context: &'c NodeContext,
    meter: Arc<Meter>,
}

impl<'c> Shown<'c> {
    /// The work keeps to the rate at which this node copies replicas.
    pub(super) fn new(context: &'c NodeContext, id: &str) -> Self {
        let meter = Arc::new(Meter::new(context.config.fetch_bytes_per_second));
        context.work().meters.push((id.to_owned(), meter.clone()));
        Self { context, meter }
    }

    pub(super) fn meter(&self) -> Arc<Meter> {
        self.meter.clone()
    }
}

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        self.meter.cancel();
        self.context.work().meters.retain(|(_, meter)| !Arc::ptr_eq(meter, &self.meter));
    }
}
