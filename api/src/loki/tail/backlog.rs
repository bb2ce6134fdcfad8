//! The lines of a tail that wait for their delay or for the client, and the names of those that found no room.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::logql::TailLine;
use trine_store::model::Labels;

/// Bytes of waiting lines.
const BYTES_MAX: usize = 16 << 20;
/// Bytes of the names of dropped lines. The client does not learn of lines that are dropped beyond them.
const DROPPED_BYTES_MAX: usize = 4 << 20;
/// Size at which a frame is full.
const FRAME_BYTES: usize = 256 << 10;
/// Bytes that a line or a name needs beside its texts.
const OVERHEAD_BYTES: usize = 64;

/// Labels and time of a line that the client does not get.
pub(super) type Dropped = (Arc<Labels>, i64);

/// The content of one frame.
#[derive(Debug, Default)]
pub(super) struct Due {
    /// Oldest first.
    pub(super) lines: Vec<TailLine>,
    pub(super) dropped: Vec<Dropped>,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    delay_ns: i64,
    /// By time and arrival. A line from the future has the time of its arrival, so that it does not wait for ever.
    lines: BTreeMap<(i64, u64), TailLine>,
    arrived: u64,
    bytes: usize,
    dropped: Vec<Dropped>,
    dropped_bytes: usize,
}

fn weight(line: &TailLine) -> usize {
    let labels = line.entry.structured_metadata.iter().chain(&line.entry.parsed);
    let texts: usize = labels.map(|(name, value)| name.len() + value.len() + OVERHEAD_BYTES).sum();
    line.labels.as_bytes().len() + line.entry.line.len() + texts + 2 * OVERHEAD_BYTES
}

impl Backlog {
    pub(super) fn new(delay_ns: i64) -> Self {
        Self { delay_ns, ..Self::default() }
    }

    pub(super) fn add(&mut self, mut lines: Vec<TailLine>, now_ns: i64) {
        lines.sort_by_key(|line| line.entry.time_ns);
        for line in lines {
            if self.bytes >= BYTES_MAX {
                self.name_dropped(line.labels, line.entry.time_ns);
                continue;
            }
            self.bytes += weight(&line);
            self.arrived += 1;
            self.lines.insert((line.entry.time_ns.min(now_ns), self.arrived), line);
        }
    }

    pub(super) fn name_dropped(&mut self, labels: Arc<Labels>, time_ns: i64) {
        if self.dropped_bytes < DROPPED_BYTES_MAX {
            self.dropped_bytes += labels.as_bytes().len() + OVERHEAD_BYTES;
            self.dropped.push((labels, time_ns));
        }
    }

    /// Takes the content of the next frame, if there is any.
    pub(super) fn take_due(&mut self, now_ns: i64) -> Option<Due> {
        let mut due = Due { lines: Vec::new(), dropped: std::mem::take(&mut self.dropped) };
        self.dropped_bytes = 0;
        let before = self.bytes;
        while before - self.bytes < FRAME_BYTES
            && let Some(first) = self.lines.first_entry().filter(|first| first.key().0 <= now_ns - self.delay_ns)
        {
            self.bytes -= weight(first.get());
            due.lines.push(first.remove());
        }
        (!due.lines.is_empty() || !due.dropped.is_empty()).then_some(due)
    }
}

#[cfg(test)]
mod tests {
    use trine_query::logql::LogEntry;

    use super::*;

    fn lines(times_ns: impl IntoIterator<Item = i64>, bytes: usize) -> Vec<TailLine> {
        let labels = Arc::new(Labels::from_pairs([("app", "x")]).unwrap());
        let entry =
            |time_ns| LogEntry { time_ns, line: "x".repeat(bytes), structured_metadata: vec![], parsed: vec![] };
        times_ns.into_iter().map(|time_ns| TailLine { labels: labels.clone(), entry: entry(time_ns) }).collect()
    }

    fn times(due: Option<Due>) -> Vec<i64> {
        due.unwrap_or_default().lines.iter().map(|line| line.entry.time_ns).collect()
    }

    #[test]
    fn lines_wait_for_their_delay_and_leave_in_order() {
        let mut backlog = Backlog::new(10);
        backlog.add(lines([100, 98, 5000], 1), 101);
        assert_eq!(times(backlog.take_due(107)), [0; 0]);
        backlog.add(lines([99], 1), 107);
        assert_eq!(times(backlog.take_due(109)), [98, 99]);
        assert_eq!(times(backlog.take_due(111)), [100, 5000]);
    }

    #[test]
    fn each_line_leaves_once_or_is_named() {
        let mut backlog = Backlog::new(0);
        backlog.add(lines(0..300, 100 << 10), 300);
        let (mut sent, mut named) = (Vec::new(), Vec::new());
        while let Some(due) = backlog.take_due(300) {
            assert!(due.lines.len() <= 3);
            named.extend(due.dropped.iter().map(|(_, time_ns)| *time_ns));
            sent.extend(times(Some(due)));
        }
        assert!(!named.is_empty());
        assert_eq!([sent, named].concat(), (0..300).collect::<Vec<_>>());
    }
}
