//! The reader on whose behalf a thread fetches cold blocks, and the chunks that are fetched ahead of it.
//!
//! The reader is a property of the thread, so the code between a query and its files does not pass it along.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::sync::Arc;

use trine_store::read_at::ReadAhead;
use trine_store::rows::{LogChunk, LogChunks};

use crate::error::Result;

/// Bounds of one window. Two windows may be ahead of the reader.
const WINDOW_CHUNKS_MAX: usize = 256;
pub(crate) const WINDOW_BYTES_MAX: u64 = 32 << 20;
/// The first window of a query that may end early: the newest chunk of each of the default shards.
const WINDOW_CHUNKS_MIN: usize = 16;
/// Chunks that a window may rule out for each one that it fetches.
const SKIPPED_MAX: usize = 32;

thread_local! {
    static READER: RefCell<Option<Arc<dyn ColdReader>>> = const { RefCell::new(None) };
    static ON_MISS: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// One fragment's access to the bucket.
pub trait ColdReader: Any + Send + Sync {
    /// Counts the reads of objects, from the first one on that the cache could not serve.
    fn demand(&self) -> u64;

    /// Whether it needs the bucket while such fragments keep all cores busy. It then leaves the helpers to other queries.
    fn is_crowded(&self) -> bool;

    /// Runs `work` at a low priority. It must start no thread, because that would inherit the priority.
    fn in_background(&self, work: &mut (dyn FnMut() + Send));
}

/// Runs `work` on behalf of a reader. Helping threads inherit it.
pub fn with_reader<T>(reader: Option<Arc<dyn ColdReader>>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Arc<dyn ColdReader>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            READER.set(self.0.take());
        }
    }
    let _restore = Restore(READER.replace(reader));
    work()
}

/// The reader of this thread.
pub fn reader() -> Option<Arc<dyn ColdReader>> {
    READER.with_borrow(Clone::clone)
}

/// Runs `announce` before this thread first waits for the bucket, unless the guard is dropped by then.
pub(crate) fn on_first_miss(announce: impl FnOnce() + 'static) -> impl Drop {
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            ON_MISS.set(None);
        }
    }
    ON_MISS.set(reader().map(|_| Box::new(announce) as _));
    Guard
}

/// Tells the job of this thread that a read is about to wait for the bucket.
pub fn report_miss() {
    if let Some(announce) = ON_MISS.take() {
        announce();
    }
}

/// Opens the chunks of lines that are needed in turn, and fetches cold ones ahead.
pub(crate) fn in_turn(
    chunks: &LogChunks,
    is_needed: impl Fn(&LogChunk<'_>) -> Result<bool>,
) -> impl Iterator<Item = Result<LogChunk<'_>>> {
    let open = move |at| -> Result<_> {
        let chunk = chunks.chunk(at)?;
        Ok(is_needed(&chunk)?.then_some(chunk))
    };
    let (count, mut windows) = (chunks.times().count(), Windows::new(false));
    (0..count).filter_map(move |at| {
        if let Some(reader) = reader() {
            windows.advance(&*reader, at..count, |window| {
                while let Some(at) = window.next_chunk() {
                    // A chunk that cannot be announced fails again when it is read.
                    if chunks.is_cold(at) && matches!(open(at), Ok(Some(_))) {
                        drop(chunks.announce(at, &mut window.ahead));
                    }
                }
            });
        }
        open(at).transpose()
    })
}

/// The chunks of a job that are fetched together.
#[derive(Debug)]
pub(crate) struct Window {
    chunks: std::ops::Range<usize>,
    count: usize,
    pub(crate) ahead: ReadAhead,
}

impl Window {
    /// The chunks that may still become a part of it.
    pub(crate) fn candidates(&self) -> std::ops::Range<usize> {
        self.chunks.clone()
    }

    /// Returns the next chunk to announce, unless the window is full.
    pub(crate) fn next_chunk(&mut self) -> Option<usize> {
        let has_room = self.ahead.ranges_count() < self.count && self.ahead.bytes() < WINDOW_BYTES_MAX;
        has_room.then(|| self.chunks.next())?
    }
}

/// Decides on the windows of a job. A job that needs nothing from the bucket gets none.
#[derive(Debug)]
pub(crate) struct Windows {
    count: usize,
    /// End of the last window.
    end: usize,
    /// The next window is due at this chunk.
    due: usize,
    demand: u64,
}

impl Windows {
    pub(crate) fn new(may_end_early: bool) -> Self {
        Self { count: if may_end_early { WINDOW_CHUNKS_MIN } else { WINDOW_CHUNKS_MAX }, end: 0, due: 0, demand: 0 }
    }

    /// Has `fill` announce the next window, if it is due before the first of the chunks that are left.
    pub(crate) fn advance(
        &mut self,
        reader: &dyn ColdReader,
        left: std::ops::Range<usize>,
        fill: impl FnOnce(&mut Window),
    ) {
        if left.start < self.due || reader.demand() == self.demand {
            return;
        }
        let start = self.end.max(left.start);
        let chunks = start..left.end.min(start + self.count * SKIPPED_MAX);
        let mut window = Window { chunks, count: self.count, ahead: ReadAhead::default() };
        fill(&mut window);
        window.ahead.start();
        let end = window.chunks.start;
        *self = Self {
            count: (4 * self.count).min(WINDOW_CHUNKS_MAX),
            end,
            due: start.midpoint(end),
            demand: reader.demand(),
        };
    }
}
