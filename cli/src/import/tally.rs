//! The position of an import, and its counts of the data that is stored, left out or missing.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;

use crate::error::Error;
use crate::transfer::Range;

/// Max gaps that are listed. Further ones widen the last one.
const GAPS_MAX: usize = 1000;

/// A signal. Its number is the position in lists that have a value for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Metrics,
    Logs,
    Traces,
}

impl Signal {
    pub(super) const ALL: [Self; 3] = [Self::Metrics, Self::Logs, Self::Traces];

    pub(super) fn name(self) -> &'static str {
        ["metrics", "logs", "traces"][self as usize]
    }

    /// Name of its facts.
    pub(super) const fn noun(self) -> &'static str {
        ["samples", "lines", "spans"][self as usize]
    }

    /// The noun for [`counted`].
    pub(super) fn unit(self) -> &'static str {
        ["sample[s]", "line[s]", "span[s]"][self as usize]
    }
}

/// A place between two units of an input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    /// In a block: offset of a series in the index.
    pub(super) offset: u64,
    /// Number of the lines, groups of spans, or chunks of that series that come before the place.
    pub(super) units: u64,
}

/// The cluster has answered for everything before this position.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Position {
    /// Times such as `-1d` keep the meaning that they had in the first run.
    pub(super) range: Range,
    /// Number of the inputs, or of the days of a running system, that are complete.
    pub(super) input: usize,
    pub(super) place: Place,
    /// The place of a reader that needs more than a [`Place`].
    #[serde(default)]
    pub(super) state: serde_json::Value,
    /// Share of all bytes, from 0 to 1.
    pub(super) share: f64,
    pub(super) tally: Tally,
}

impl Position {
    pub(super) fn new(range: Range) -> Self {
        Self {
            range,
            input: 0,
            place: Place::default(),
            state: serde_json::Value::Null,
            share: 0.0,
            tally: Tally::default(),
        }
    }
}

/// The facts of one input that lie in the range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) facts: u64,
    pub(super) times: Option<Range>,
}

/// Facts of one day that need not be sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeftOut {
    /// Any time of the day.
    pub(super) time_ms: i64,
    /// Lines that the cluster has.
    pub(super) stored: u64,
    /// Further copies of facts that the old system has several times.
    pub(super) twice: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tally {
    /// Facts that are taken, by signal.
    pub(super) facts: [u64; 3],
    pub(super) exemplars: u64,
    /// Facts that have reached the end of their retention since the import began.
    pub(super) expired: u64,
    /// Samples of blocks that a tombstone covers.
    pub(super) deleted: u64,
    /// Counts by a text with the unit and the reason, such as `damaged line[s]`.
    pub(super) missing: BTreeMap<String, u64>,
    /// Ranges that a running system has not returned completely, with the reasons.
    gaps: Vec<(Range, String)>,
    /// Facts that are taken or need not be sent, by the start of their day in ms.
    pub(super) days: BTreeMap<i64, u64>,
    /// The sum of [`LeftOut::stored`].
    pub(super) stored: u64,
    /// The sums of [`LeftOut::twice`], by the start of their day in ms.
    pub(super) twice: BTreeMap<i64, u64>,
    /// Lines of Loki's own statistics, by the start of their day in ms.
    pub(super) own: BTreeMap<i64, u64>,
}

impl Tally {
    /// Adds a gap. Returns false if it only widens another one.
    pub(super) fn gap(&mut self, range: Range, reason: &str) -> bool {
        let is_full = self.gaps.len() >= GAPS_MAX;
        let near = Range { start_ms: range.start_ms.saturating_sub(1), end_ms: range.end_ms.saturating_add(1) };
        let Some((other, _)) = self.gaps.iter_mut().rfind(|(other, _)| is_full || other.overlap(near).is_some()) else {
            self.gaps.push((range, reason.to_owned()));
            return true;
        };
        *other = Range { start_ms: other.start_ms.min(range.start_ms), end_ms: other.end_ms.max(range.end_ms) };
        false
    }

    pub(super) fn miss(&mut self, count: u64, reason: &str) {
        *self.missing.entry(reason.to_owned()).or_default() += count;
    }

    /// The lines at the end of an import.
    pub(super) fn text(&self, verb: &str) -> String {
        let [samples, lines, spans] = self.facts;
        let mut text = format!(
            "{verb} {}, {}, {} and {}\n",
            counted(samples, "sample[s]"),
            counted(self.exemplars, "exemplar[s]"),
            counted(lines, "line[s]"),
            counted(spans, "span[s]")
        );
        let unit = if samples > 0 { Signal::Metrics } else { Signal::Logs }.unit();
        for (count, reason) in [
            (self.deleted, "sample[s] that Prometheus has deleted"),
            (self.stored, "line[s] that the cluster had already"),
            (self.twice.values().sum(), format!("duplicate {unit} of the old system").as_str()),
            (self.own.values().sum(), "line[s] of Loki's own statistics"),
            (
                self.expired,
                "sample[s], line[s] or span[s] that reached the end of [its|their] retention during the import",
            ),
        ] {
            if count > 0 {
                text.push_str(&format!("left out: {}\n", counted(count, reason)));
            }
        }
        text.extend(self.missing.iter().map(|(reason, count)| format!("missing: {}\n", counted(count, reason))));
        text.extend(self.gaps.iter().map(|(range, reason)| format!("not read: {}: {reason}\n", range.flags())));
        text
    }

    /// Fails with `text` if anything is missing.
    pub(super) fn complete(&self, text: &str) -> Result<(), Error> {
        if self.missing.is_empty() && self.gaps.is_empty() { Ok(()) } else { Err(Error::Import(text.to_owned())) }
    }
}
