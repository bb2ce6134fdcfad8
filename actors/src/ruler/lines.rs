//! One waiting line for each tenant, so that thousands of its groups do not all watch a shared condition.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) struct Lines {
    /// Groups of a tenant that are at the front at a time.
    width: usize,
    tenants: Mutex<HashMap<Arc<str>, Weak<Semaphore>>>,
}

impl Lines {
    pub(super) fn new(width: usize) -> Self {
        Self { width, tenants: Mutex::default() }
    }

    /// Waits for a place at the front, which lasts until the result is dropped. Safe to cancel.
    pub(super) async fn front(&self, tenant: &str) -> Option<OwnedSemaphorePermit> {
        // No semaphore is ever closed.
        self.line(tenant).acquire_owned().await.ok()
    }

    fn line(&self, tenant: &str) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = tenants.get(tenant).and_then(Weak::upgrade) {
            return known;
        }
        tenants.retain(|_, line| line.strong_count() > 0);
        let line = Arc::new(Semaphore::new(self.width));
        tenants.insert(tenant.into(), Arc::downgrade(&line));
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tenants_without_groups_are_forgotten() {
        let lines = Lines::new(1);
        drop(lines.front("a").await);
        drop(lines.front("b").await);
        assert_eq!(lines.tenants.lock().unwrap().len(), 1);
    }
}
