//! A log line on its way from a pipeline to an outbox.
use std::collections::BTreeMap;

/// Labels of a target or of a message, before the stages.
pub type Labels = BTreeMap<String, String>;

/// A line that has passed all stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// Sorted by name, without names that begin with `__`. A client adds its `external_labels`.
    pub labels: &'a [(&'a str, &'a str)],
    /// Tenant that a stage or the label `__tenant_id__` has chosen. `None` leaves the choice to the client.
    pub tenant: Option<&'a str>,
    /// Unix ns.
    pub time_ns: i64,
    /// Any bytes, without the end of the line.
    pub text: &'a [u8],
    pub metadata: &'a [(&'a str, &'a str)],
}

/// Receiver of finished lines. It copies them, and never waits.
pub trait Sink {
    fn push(&mut self, line: Line<'_>);
}

impl<F: FnMut(Line<'_>)> Sink for F {
    fn push(&mut self, line: Line<'_>) {
        self(line);
    }
}

/// The clock of the host in Unix ns. It may jump.
#[expect(clippy::disallowed_methods, reason = "this function owns the clock of the crate")]
pub fn now_ns() -> i64 {
    i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(i64::MAX)
}
