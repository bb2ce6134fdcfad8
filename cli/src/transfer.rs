//! Parts that `trine export` and `trine import` share: the progress bar, the saved position, readers, and request bodies.
pub(crate) mod bar;
pub(crate) mod body;
pub(crate) mod checkpoint;
pub(crate) mod logs;
pub(crate) mod remote_read;
pub(crate) mod remote_write;
pub(crate) mod traces;

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

use crate::client::Failure;
use crate::client::remote::Remote;
use crate::moment::utc;

/// Flags for work that continues after an interruption.
#[derive(Debug, Args)]
pub(crate) struct Resume {
    /// Start afresh, even after an interruption.
    #[arg(long)]
    pub(crate) restart: bool,
    /// File with the position of unfinished work [default: beside the output, or else in ~/.local/state/trine].
    #[arg(long, value_name = "FILE")]
    pub(crate) progress_file: Option<PathBuf>,
}

/// First and last time, both included, in Unix ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Range {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
}

/// Length below which a range is not split.
const WINDOW_MS_MIN: i64 = 60_000;
pub(crate) const DAY_MS: i64 = 86_400_000;

impl Range {
    /// Its two halves, unless it is short.
    pub(crate) fn halves(self) -> Option<[Self; 2]> {
        let span = self.end_ms.saturating_sub(self.start_ms);
        let middle = self.start_ms.saturating_add(span / 2);
        (span >= 2 * WINDOW_MS_MIN)
            .then_some([Self { end_ms: middle, ..self }, Self { start_ms: middle.saturating_add(1), ..self }])
    }

    /// The times that both ranges have.
    pub(crate) fn overlap(self, other: Self) -> Option<Self> {
        let (start_ms, end_ms) = (self.start_ms.max(other.start_ms), self.end_ms.min(other.end_ms));
        (start_ms <= end_ms).then_some(Self { start_ms, end_ms })
    }

    /// The range with a margin on both sides.
    pub(crate) fn widened(self, margin_ms: i64) -> Self {
        Self { start_ms: self.start_ms.saturating_sub(margin_ms), end_ms: self.end_ms.saturating_add(margin_ms) }
    }

    /// Its part of each day in UTC, oldest first.
    pub(crate) fn days(self) -> impl Iterator<Item = Self> {
        let from = move |start_ms| self.overlap(Self { start_ms, end_ms: day_of(start_ms).saturating_add(DAY_MS - 1) });
        std::iter::successors(from(self.start_ms), move |day| from(day.end_ms.checked_add(1)?))
    }

    /// The flags that select exactly this range.
    pub(crate) fn flags(self) -> String {
        let [start, end] = [self.start_ms, self.end_ms].map(|time_ms| utc(time_ms, "%Y-%m-%dT%H:%M:%S%.fZ"));
        format!("--start {start} --end {end}")
    }

    /// Share of the range that lies before a time, from 0 to 1.
    pub(crate) fn share_before(self, time_ms: i64) -> f64 {
        ((time_ms as f64 - self.start_ms as f64) / (self.end_ms as f64 - self.start_ms as f64 + 1.0)).clamp(0.0, 1.0)
    }
}

/// Asks a server for a range, or for its halves if the server refuses that.
pub(crate) async fn in_parts(
    server: &Remote,
    range: Range,
    mut ask: impl AsyncFnMut(Remote, Range) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut left = vec![range];
    while let Some(part) = left.pop() {
        if let Err(failure) = ask(server.hasty(part.halves().is_some()), part).await {
            left.extend(part.halves().filter(|_| failure.wants_less()).ok_or(failure)?);
        }
    }
    Ok(())
}

/// The start of the day in UTC that has a time.
pub(crate) fn day_of(time_ms: i64) -> i64 {
    time_ms.saturating_sub(time_ms.rem_euclid(DAY_MS))
}

/// A time as messages show it.
pub(crate) fn time_text(time_ms: i64) -> String {
    utc(time_ms, "%Y-%m-%dT%H:%M:%SZ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_split_without_a_gap() {
        let range = Range { start_ms: 0, end_ms: 600_000 };
        let [a, b] = range.halves().unwrap();
        assert_eq!((a.start_ms, a.end_ms + 1, b.end_ms), (0, b.start_ms, 600_000));
        assert_eq!(Range { start_ms: 5, end_ms: 60_000 }.halves(), None);
        assert!(Range { start_ms: i64::MIN, end_ms: i64::MAX }.halves().is_some());
    }

    #[test]
    fn days_end_at_midnight() {
        let days: Vec<_> = Range { start_ms: 1000, end_ms: DAY_MS }.days().map(Range::flags).collect();
        let first = "--start 1970-01-01T00:00:01Z --end 1970-01-01T23:59:59.999Z";
        assert_eq!(days, [first, "--start 1970-01-02T00:00:00Z --end 1970-01-02T00:00:00Z"]);
    }

    #[test]
    fn shares_stay_between_nothing_and_all() {
        let range = Range { start_ms: 100, end_ms: 199 };
        assert_eq!([0, 100, 125, 200, i64::MAX].map(|time_ms| range.share_before(time_ms)), [0.0, 0.0, 0.25, 1.0, 1.0]);
    }
}
