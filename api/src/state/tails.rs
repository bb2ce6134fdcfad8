//! Counts the open tails of a node.
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::ApiError;

/// Tails of one tenant on one node, as in Loki.
const TENANT_MAX: usize = 10;
/// Tails of all tenants on one node. Each may hold a full backlog.
const NODE_MAX: usize = 100;

/// The tenant of each open tail.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places(Arc<Mutex<Vec<Arc<str>>>>);

/// The place of one tail. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct Place(Places, Arc<str>);

impl Places {
    fn open(&self) -> MutexGuard<'_, Vec<Arc<str>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn take(&self, tenant: &Arc<str>) -> Result<Place, ApiError> {
        let mut open = self.open();
        let own = open.iter().filter(|other| *other == tenant).count();
        for (count, max, whose) in [(own, TENANT_MAX, "tenant"), (open.len(), NODE_MAX, "node")] {
            if count >= max {
                return Err(ApiError::BadRequest(format!(
                    "max concurrent tail requests limit exceeded, count > limit ({} > {max}); close another tail of this {whose}",
                    count + 1
                )));
            }
        }
        open.push(tenant.clone());
        Ok(Place(self.clone(), tenant.clone()))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut open = self.0.open();
        if let Some(at) = open.iter().position(|tenant| *tenant == self.1) {
            open.swap_remove(at);
        }
    }
}
