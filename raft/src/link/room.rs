//! The bound on the memory of compressed connections.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Memory of one end of a compressed connection.
const END_BYTES: u64 = 1_600_000;

/// Each open connection holds a clone of one of the two tickets, so their counts of references are the counts of connections.
#[derive(Debug, Default)]
pub(super) struct Room {
    bytes_max: AtomicU64,
    compressed: Ticket,
    refused: Ticket,
}

pub(super) type Ticket = Arc<()>;

impl Room {
    pub(super) fn set_bytes_max(&self, bytes_max: u64) {
        self.bytes_max.store(bytes_max, Ordering::Relaxed);
    }

    /// The ticket of a connection that another node has compressed. It cannot be refused.
    pub(super) fn take(&self) -> Ticket {
        Arc::clone(&self.compressed)
    }

    /// The ticket of a new compressed connection, or that of one which must stay plain.
    pub(super) fn try_take(&self) -> Result<Ticket, Ticket> {
        let ticket = self.take();
        let fits = self.bytes() <= self.bytes_max.load(Ordering::Relaxed);
        if fits { Ok(ticket) } else { Err(Arc::clone(&self.refused)) }
    }

    pub(super) fn bytes(&self) -> u64 {
        (Arc::strong_count(&self.compressed) as u64 - 1) * END_BYTES
    }

    pub(super) fn refused_count(&self) -> usize {
        Arc::strong_count(&self.refused) - 1
    }
}
