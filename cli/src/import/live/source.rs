//! The duties of a reader of a running system.
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Feed;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::import::tally::Signal;
use crate::transfer::Range;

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
}
