//! The first entries of a log query's direction, out of all that a node finds.
use std::cmp::Ordering;

use trine_store::model::Labels;

use crate::error::Result;
use crate::logql::answer::{Direction, LogEntry, labels_text, order_ties};
use crate::memory::{Charge, labels_bytes};

/// Entries that may wait beyond the limit before they are sorted and cut.
const SLACK: usize = 4096;

/// An entry that passed, with the labels of its stream that are left.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) labels: Labels,
    pub(super) entry: LogEntry,
    /// [`crate::logql::answer::stream_order`] of the stream.
    pub(super) stream: u64,
    /// Place in the order of arrival among entries of one stream and time.
    arrival: u64,
}

impl Found {
    fn weight(&self) -> u64 {
        self.entry.weight() + labels_bytes(&self.labels)
    }

    fn cmp(&self, other: &Self, direction: Direction) -> Ordering {
        let forward = (self.entry.time_ns.cmp(&other.entry.time_ns), self.arrival.cmp(&other.arrival));
        let (by_time, by_arrival) = match direction {
            Direction::Forward => forward,
            // Backward is forward turned round, also among the entries of a stream with one time.
            Direction::Backward => (forward.0.reverse(), forward.1.reverse()),
        };
        by_time.then(self.stream.cmp(&other.stream)).then(by_arrival)
    }
}

/// Keeps at most `limit` entries, and a few more until the next cut.
#[derive(Debug)]
pub(super) struct First {
    direction: Direction,
    limit: usize,
    found: Vec<Found>,
    held: Charge,
}

impl First {
    pub(super) fn new(direction: Direction, limit: usize, held: Charge) -> Self {
        Self { direction, limit, found: Vec::new(), held }
    }

    /// Adds an entry. `stream` is its [`crate::logql::answer::stream_order`], and `arrival` its place among the entries of
    /// its stream and time.
    pub(super) fn add(&mut self, labels: Labels, entry: LogEntry, (stream, arrival): (u64, u64)) -> Result<()> {
        let found = Found { labels, entry, stream, arrival };
        self.held.add(found.weight())?;
        self.found.push(found);
        self.cut_if_long()
    }

    fn cut_if_long(&mut self) -> Result<()> {
        if self.found.len() > self.limit.saturating_mul(2).saturating_add(SLACK) { self.cut() } else { Ok(()) }
    }

    fn cut(&mut self) -> Result<()> {
        self.found.sort_unstable_by(|a, b| a.cmp(b, self.direction));
        order_ties(
            &mut self.found,
            |a, b| (a.entry.time_ns, a.stream) == (b.entry.time_ns, b.stream),
            |found| labels_text(&found.labels, &found.entry),
            |a, b| a.labels == b.labels && a.entry.has_labels_of(&b.entry),
        );
        self.found.truncate(self.limit);
        Ok(self.held.set(self.found.iter().map(Found::weight).sum())?)
    }

    /// Adds the entries of another thread.
    pub(super) fn absorb(&mut self, other: Self) -> Result<()> {
        self.found.extend(other.found);
        self.held.absorb(other.held);
        self.cut_if_long()
    }

    /// The entries in the query's direction, and their charge.
    pub(super) fn finish(mut self) -> Result<(Vec<Found>, Charge)> {
        self.cut()?;
        Ok((self.found, self.held))
    }
}
