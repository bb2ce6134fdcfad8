//! The progress of one append.
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::error::Error;
use super::shared::{Shared, State};

/// Stands for an append and for all earlier ones. It is cheap to clone, and may be dropped at any time.
#[derive(Clone)]
pub struct Receipt {
    shared: Arc<Shared>,
    /// Number behind that of the append.
    end: u64,
}

impl Receipt {
    pub(super) fn new(shared: Arc<Shared>, end: u64) -> Self {
        Self { shared, end }
    }

    /// Whether the batch would survive a power cut.
    pub fn is_durable(&self) -> bool {
        self.shared.lock().durable_end >= self.end
    }

    /// Whether the receiver has taken, or refused for its content, all of this batch and of all earlier ones.
    ///
    /// It is `false` while any stream is parked.
    pub fn is_acknowledged(&self) -> bool {
        self.shared.lock().is_acknowledged(self.end)
    }

    /// Blocks until the batch is durable or the outbox has stopped, or for `timeout`. Returns whether it is durable.
    pub fn wait_durable(&self, timeout: Duration) -> bool {
        self.hurry();
        self.shared.wait(timeout, |state| self.is_decided(state)) && self.is_durable()
    }

    /// Waits until the batch is durable, also through a full disk. It is cancel-safe.
    pub async fn durable(&self) -> Result<(), Error> {
        self.hurry();
        self.shared.until(|state| self.is_decided(state)).await;
        if self.is_durable() { Ok(()) } else { Err(Error::Stopped) }
    }

    /// Waits until [`Self::is_acknowledged`] or the outbox has stopped, and returns the former. It is cancel-safe.
    pub async fn acknowledged(&self) -> bool {
        self.hurry();
        self.shared.until(|state| state.is_closed || state.is_acknowledged(self.end)).await;
        self.is_acknowledged()
    }

    fn is_decided(&self, state: &State) -> bool {
        state.is_closed || state.durable_end >= self.end
    }

    /// Tells the writer not to wait for further batches.
    fn hurry(&self) {
        let mut state = self.shared.lock();
        state.awaited_end = state.awaited_end.max(self.end);
        self.shared.wake_writer();
    }
}

impl fmt::Debug for Receipt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Receipt").field("end", &self.end).finish_non_exhaustive()
    }
}
