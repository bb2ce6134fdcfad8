//! A value that is expensive to get, and that many callers ask for all the time.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};

/// Longest wait for a new value while there is an older one.
const PATIENCE: Duration = Duration::from_millis(700);

/// The latest value. Callers share one renewal at a time.
#[derive(Debug)]
pub(crate) struct Latest<T> {
    value: watch::Sender<Option<Arc<T>>>,
    renewing: Arc<Semaphore>,
}

impl<T> Default for Latest<T> {
    fn default() -> Self {
        Self { value: watch::Sender::new(None), renewing: Arc::new(Semaphore::new(1)) }
    }
}

impl<T: Send + Sync + 'static> Latest<T> {
    /// Returns a new value, or the one before if that takes long. `renewal` runs unless another one is under way.
    pub(crate) async fn get(&self, renewal: impl Future<Output = T> + Send + 'static) -> Option<Arc<T>> {
        let mut values = self.value.subscribe();
        if let Ok(turn) = Arc::clone(&self.renewing).try_acquire_owned() {
            let value = self.value.clone();
            tokio::spawn(async move {
                let new = Arc::new(renewal.await);
                // Before the value, so that no caller waits for a renewal that has ended.
                drop(turn);
                value.send_replace(Some(new));
            });
        }
        if values.borrow().is_some() {
            drop(tokio::time::timeout(PATIENCE, values.changed()).await);
        }
        values.wait_for(Option::is_some).await.ok().and_then(|value| value.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_renewal_that_hangs_leaves_the_value_before() {
        let latest = Latest::default();
        assert_eq!(latest.get(ready(1)).await.as_deref(), Some(&1));
        assert_eq!(latest.get(ready(2)).await.as_deref(), Some(&2));
        assert_eq!(latest.get(pending()).await.as_deref(), Some(&2));
        assert_eq!(latest.get(ready(3)).await.as_deref(), Some(&2), "one renewal runs at a time");
    }
}
