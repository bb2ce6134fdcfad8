//! The memory of one job and client: a fixed part for each reader, and a pool for large batches and unfinished lines.
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Fixed part of a reader: the buffers of its connection, its state, the lines of one read, and [`OWN_BYTES`].
const READER_BYTES: usize = 64 << 10;
/// Memory for lines that a reader has without the pool.
const OWN_BYTES: usize = 16 << 10;
/// Max containers that are read at once. Each one takes a connection.
const READERS_MAX: usize = 1024;

pub(super) struct Room {
    pub(super) readers_max: usize,
    pool_bytes: usize,
    used_bytes: AtomicUsize,
}

/// The part of the pool that one reader has.
pub(super) struct Charge {
    room: Arc<Room>,
    bytes: usize,
}

impl Room {
    pub(super) fn new(bytes: usize) -> Arc<Self> {
        let readers_max = (bytes / 4 * 3 / READER_BYTES).clamp(1, READERS_MAX);
        let pool_bytes = bytes.saturating_sub(readers_max * READER_BYTES);
        Arc::new(Self { readers_max, pool_bytes, used_bytes: AtomicUsize::new(0) })
    }

    pub(super) fn charge(self: &Arc<Self>) -> Charge {
        Charge { room: self.clone(), bytes: 0 }
    }
}

impl Charge {
    /// Sets the memory of the reader's lines. Returns `false` and changes nothing if the pool lacks it.
    ///
    /// The only user of the pool gets any amount, so that a small pool cannot stop a long line for ever.
    pub(super) fn set(&mut self, bytes: usize) -> bool {
        let (before, wanted) = (self.bytes, bytes.saturating_sub(OWN_BYTES));
        let change = |used: usize| {
            let others = used - before;
            (wanted <= before || others == 0 || others + wanted <= self.room.pool_bytes).then_some(others + wanted)
        };
        let fits = wanted == before || self.room.used_bytes.try_update(Relaxed, Relaxed, change).is_ok();
        self.bytes = if fits { wanted } else { before };
        fits
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_share_the_pool_and_keep_their_own_part() {
        assert_eq!([0, 6 << 20, 48 << 20, 1 << 30].map(|bytes| Room::new(bytes).readers_max), [1, 72, 576, 1024]);
        let room = Room::new(4 << 20);
        let (mut one, mut other) = (room.charge(), room.charge());
        assert!(one.set(600 << 10) && other.set(400 << 10) && !other.set(600 << 10));
        drop(other);
        assert!(one.set(2 << 20));
        assert!(room.charge().set(OWN_BYTES) && !room.charge().set(OWN_BYTES + 1));
    }
}
