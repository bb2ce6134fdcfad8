//! The duties of a reader of a running system.
use reqwest::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Feed;
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::import::tally::Signal;
use crate::out;
use crate::transfer::{Range, time_text};

/// The data to import.
pub(in crate::import) struct Task {
    pub(in crate::import) old: Remote,
    /// `None` in a dry run.
    pub(in crate::import) trine: Option<Remote>,
    /// The range of the whole import, as its first run has fixed it.
    pub(in crate::import) range: Range,
    pub(in crate::import) selectors: Vec<String>,
    pub(in crate::import) drop_labels: Vec<String>,
    pub(in crate::import) keep_labels: Vec<String>,
}

/// The facts of one day.
#[derive(Clone, Copy)]
pub(in crate::import) struct Counts {
    /// The old system's count.
    pub(in crate::import) old: u64,
    /// Facts that it has returned. `None` if a part of the day has expired.
    pub(in crate::import) read: Option<u64>,
}

pub(in crate::import) trait Source: Sized {
    const SIGNAL: Signal;
    /// Name of the system.
    const NAME: &'static str;
    /// Unit of the counts by day.
    const COUNTED: &'static str = Self::SIGNAL.noun();
    /// A place within one day. The default is its start.
    type Cursor: Default + Serialize + DeserializeOwned;

    /// Checks the task.
    async fn open(task: Task) -> Result<Self, Error>;

    /// Delivers one day in UTC, or the part of it that lies in the range. An error ends the run, and keeps the position.
    async fn read(&mut self, day: Range, from: Self::Cursor, feed: &Feed) -> Result<(), Error>;

    /// Counts a day in the old system and in Trine. All runs together have delivered `read` facts of it.
    async fn count(&mut self, day: Range, read: u64, trine: &Remote) -> Result<[u64; 2], Error>;

    /// Checks a day whose counts agree by another way than the one by which it was read. Returns a sign of missing data.
    async fn doubt(&mut self, _day: Range, _counts: Counts, _trine: &Remote) -> Result<Option<String>, Error> {
        Ok(None)
    }
}

/// Whether the old system has listed the `contents` of its index for a day. Warns if it never will, as behind some gateways.
pub(in crate::import) fn has_listed(outcome: Result<(), Failure>, contents: &str, day: Range) -> Result<bool, Error> {
    match outcome {
        Ok(()) => Ok(true),
        Err(failure) if failure.is_temporary() || failure.has_status(StatusCode::INTERNAL_SERVER_ERROR) => {
            Err(failure.into())
        }
        Err(failure) => {
            let start = time_text(day.start_ms);
            out::note(format_args!("warning: from {start} on, the list of {contents} is not checked: {failure}"))?;
            Ok(false)
        }
    }
}
