//! Pauses in long loops, so that other queries and requests get the thread.
use crate::error::Result;
use crate::stop::Stop;

/// A slow regular expression takes about a millisecond for each KiB.
const BYTES_PER_CHECK: usize = 4 << 10;
/// The work for a line besides its text, in bytes of text.
const LINE_BYTES: usize = 32;
/// Decoding and merging this much takes about a millisecond.
const BYTES_PER_YIELD: usize = 256 << 10;
/// Results up to this size are sorted on a thread of the runtime.
pub(crate) const SORTED_INLINE_BYTES_MAX: u64 = 1 << 20;

/// Checks a [`Stop`] by the bytes of the lines that pass. The check may pause the thread, so the caller must hold no lock.
pub(crate) struct LinePace<'a> {
    stop: &'a Stop,
    unchecked_bytes: usize,
}

impl<'a> LinePace<'a> {
    pub(crate) fn new(stop: &'a Stop) -> Self {
        Self { stop, unchecked_bytes: 0 }
    }

    /// Counts the line that comes next.
    #[inline]
    pub(crate) fn line(&mut self, bytes: usize) -> Result<()> {
        self.unchecked_bytes += bytes + LINE_BYTES;
        if self.unchecked_bytes < BYTES_PER_CHECK {
            return Ok(());
        }
        self.unchecked_bytes = 0;
        self.stop.check()
    }
}

/// Lets other tasks run while frames are merged. A stream whose frames are all ready would never do so.
#[derive(Default)]
pub(crate) struct FramePace {
    merged_bytes: usize,
}

impl FramePace {
    pub(crate) async fn merged(&mut self, bytes: usize) {
        self.merged_bytes += bytes;
        if self.merged_bytes >= BYTES_PER_YIELD {
            self.merged_bytes = 0;
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use futures::FutureExt;

    use super::*;

    #[test]
    fn pauses_follow_bytes() {
        let ended = Stop::at(Instant::now());
        let lines_before_check = |bytes: usize| {
            let mut pace = LinePace::new(&ended);
            (0..1000).take_while(|_| pace.line(bytes).is_ok()).count()
        };
        assert_eq!([0, 224, 100_000].map(lines_before_check), [127, 15, 0]);
        let mut pace = FramePace::default();
        let yields = [1, BYTES_PER_YIELD, 1].map(|bytes| pace.merged(bytes).now_or_never().is_none());
        assert_eq!(yields, [false, true, false]);
    }
}
