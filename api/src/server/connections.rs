//! Bound on client connections, so that the node keeps file descriptors for its own files.
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::request::connection::Activity;

/// Interval between warnings about missing room.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

/// While all connections are in use, those without work for this time end.
const IDLE_MAX: Duration = Duration::from_secs(2);
/// Interval between two calls to idle connections to end.
const CROWDED_INTERVAL: Duration = Duration::from_millis(500);

/// Least age at which a connection ends. Some live up to twice as long.
const AGE_MIN: Duration = Duration::from_secs(300);

/// Connections that all listeners of a node may have together.
#[derive(Clone, Debug)]
pub struct Connections {
    free: Arc<Semaphore>,
    count_max: usize,
    /// Changes again and again while a client waits for room.
    crowded: watch::Sender<()>,
    warned: Arc<Mutex<Option<Instant>>>,
    /// Least age at which a connection ends.
    age_min: Duration,
    /// Turns true when each connection is to end after its next answer.
    ending: Option<watch::Receiver<bool>>,
}

/// Room for one connection, until dropped. It is never `None`, because the semaphore is never closed.
pub(crate) type Slot = Option<OwnedSemaphorePermit>;

impl Connections {
    /// Allows `count_max` connections.
    pub fn new(count_max: usize) -> Self {
        let count_max = count_max.min(Semaphore::MAX_PERMITS);
        Self {
            free: Arc::new(Semaphore::new(count_max)),
            count_max,
            crowded: watch::Sender::new(()),
            warned: Arc::default(),
            age_min: AGE_MIN,
            ending: None,
        }
    }

    /// Ends each connection after its next answer, once `ending` is true. Clients then connect anew, and a load balancer sends
    /// them to another node.
    pub fn ending(self, ending: watch::Receiver<bool>) -> Self {
        Self { ending: Some(ending), ..self }
    }

    /// The time at which a connection that begins now ends, between two requests. Clients then connect anew, so that nodes which
    /// are new behind a load balancer get some. The times differ, or all clients would return at once.
    pub(super) fn end_of_new(&self) -> Instant {
        Instant::now() + self.age_min.mul_f64(rand::random_range(1.0..2.0))
    }

    pub(crate) fn count_max(&self) -> usize {
        self.count_max
    }

    /// Whether connections end after their next answer.
    pub(super) fn are_ending(&self) -> bool {
        self.ending.as_ref().is_some_and(|ending| *ending.borrow())
    }

    #[cfg(test)]
    pub(super) fn with_age(self, age_min: Duration) -> Self {
        Self { age_min, ..self }
    }

    /// Waits for room for a connection that is accepted already. A listener must not ask ahead, because the wait ends idle
    /// connections, and a request may be on its way over each of them.
    pub(crate) async fn slot(&self) -> Slot {
        if let Ok(slot) = Arc::clone(&self.free).try_acquire_owned() {
            return Some(slot);
        }
        self.warn();
        let mut free = std::pin::pin!(Arc::clone(&self.free).acquire_owned());
        loop {
            self.crowded.send_replace(());
            if let Ok(slot) = tokio::time::timeout(CROWDED_INTERVAL, &mut free).await {
                return slot.ok();
            }
        }
    }

    /// Returns once another client needs the room of this connection, which is idle or stalled.
    pub(super) async fn displaces(&self, activity: &Activity) {
        let mut crowded = self.crowded.subscribe();
        while crowded.changed().await.is_ok() && activity.idle_time() < IDLE_MAX {}
    }

    fn warn(&self) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.is_none_or(|at| at.elapsed() > WARN_INTERVAL) {
            *warned = Some(Instant::now());
            let connections = self.count_max;
            tracing::warn!(
                connections,
                "all client connections are in use, new ones wait and idle ones end; raise the limit of open files"
            );
        }
    }
}

impl Default for Connections {
    /// Allows any number.
    fn default() -> Self {
        Self::new(Semaphore::MAX_PERMITS)
    }
}
