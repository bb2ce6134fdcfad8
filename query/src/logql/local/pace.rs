//! Pauses in loops over lines, so that other queries get the core.
use crate::error::Result;
use crate::stop::Stop;

/// A slow regular expression takes about a millisecond for each KiB.
const BYTES_PER_CHECK: usize = 4 << 10;
/// The work for a line besides its text, in bytes of text.
const LINE_BYTES: usize = 32;

/// Checks a [`Stop`] by the bytes of the lines that pass. The check may pause the thread, so the caller must hold no lock.
pub(super) struct LinePace<'a> {
    stop: &'a Stop,
    unchecked_bytes: usize,
}

impl<'a> LinePace<'a> {
    pub(super) fn new(stop: &'a Stop) -> Self {
        Self { stop, unchecked_bytes: 0 }
    }

    /// Counts the line that comes next.
    #[inline]
    pub(super) fn line(&mut self, bytes: usize) -> Result<()> {
        self.unchecked_bytes += bytes + LINE_BYTES;
        if self.unchecked_bytes < BYTES_PER_CHECK {
            return Ok(());
        }
        self.unchecked_bytes = 0;
        self.stop.check()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn pauses_follow_bytes() {
        let ended = Stop::at(Instant::now());
        let lines_before_check = |bytes: usize| {
            let mut pace = LinePace::new(&ended);
            (0..1000).take_while(|_| pace.line(bytes).is_ok()).count()
        };
        assert_eq!([0, 224, 100_000].map(lines_before_check), [127, 15, 0]);
    }
}
