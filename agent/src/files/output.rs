//! The reader's side of an outbox, and its clock. Tests put their own in the place of both.
use std::time::{Duration, Instant};

use crate::line::{self, EqualLines, Line, Sink};
use crate::outbox::{Batch, Outbox};

/// One batch of lines and checkpoints, with the outbox that takes it.
pub(super) trait Output: Sink {
    fn bytes(&self) -> usize;
    fn is_full(&self) -> bool;
    fn mark(&mut self, key: &str, state: &[u8]);
    fn forget(&mut self, key: &str);
    fn has_room(&self) -> bool;
    /// Hands the whole batch over, or nothing. Returns whether it did.
    fn append(&mut self) -> bool;
    /// The same with the outbox's reserve.
    fn append_to_reserve(&mut self) -> bool;
    /// Whether all batches that were handed over would survive a power cut.
    fn is_durable(&self) -> bool;
}

pub(super) struct Lane {
    outbox: Outbox,
    batch: Batch,
    equal_lines: EqualLines,
}

impl Lane {
    pub(super) fn new(outbox: Outbox) -> Self {
        let equal_lines = EqualLines::resume(&outbox.checkpoints(EqualLines::PREFIX));
        Self { batch: outbox.batch(), outbox, equal_lines }
    }

    fn mark_equal_lines(&mut self) {
        self.equal_lines.save(&mut |key, state| match state {
            Some(state) => self.batch.mark(key, state),
            None => self.batch.forget(key),
        });
    }
}

impl Sink for Lane {
    fn push(&mut self, line: Line<'_>) {
        self.batch.push(line);
    }

    fn equal_lines(&mut self) -> Option<&mut EqualLines> {
        Some(&mut self.equal_lines)
    }
}

impl Output for Lane {
    fn bytes(&self) -> usize {
        self.batch.bytes()
    }

    fn is_full(&self) -> bool {
        self.batch.is_full()
    }

    fn mark(&mut self, key: &str, state: &[u8]) {
        self.batch.mark(key, state);
    }

    fn forget(&mut self, key: &str) {
        self.batch.forget(key);
    }

    fn has_room(&self) -> bool {
        self.outbox.has_room()
    }

    fn append(&mut self) -> bool {
        self.mark_equal_lines();
        self.outbox.try_append(&mut self.batch).is_ok()
    }

    fn append_to_reserve(&mut self) -> bool {
        self.mark_equal_lines();
        self.outbox.append_last(&mut self.batch).is_ok()
    }

    fn is_durable(&self) -> bool {
        // The receipt of an empty batch stands for all earlier ones.
        self.outbox.try_append(&mut self.outbox.batch()).is_ok_and(|receipt| receipt.is_durable())
    }
}

/// One moment on both clocks. All waits of the reader use the steady one, so a jump of the host's clock changes none.
#[derive(Clone, Copy, Debug)]
pub(super) struct Time {
    pub(super) steady: Instant,
    /// Unix ns.
    pub(super) wall_ns: i64,
}

impl Time {
    pub(super) fn now() -> Self {
        Self { steady: Instant::now(), wall_ns: line::now_ns() }
    }

    /// The steady time for a deadline of the stages. It is at most a second away, because their clock may jump.
    pub(super) fn deadline(self, wall_ns: i64) -> Instant {
        self.steady + Duration::from_nanos(wall_ns.saturating_sub(self.wall_ns).clamp(0, 1_000_000_000) as u64)
    }
}
