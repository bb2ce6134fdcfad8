//! The lines of a tail that wait for their delay or for the client, and the names of those that found no room.
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use trine_query::logql::TailLine;
use trine_store::model::Labels;

/// Bytes of waiting lines.
const BYTES_MAX: usize = 16 << 20;
/// Bytes of the names of dropped lines. The client does not learn of lines that are dropped beyond them.
const DROPPED_BYTES_MAX: usize = 4 << 20;
/// Bytes of names that stay in a full pool, so that each client learns that it has lost lines.
const DROPPED_BYTES_MIN: usize = 4 << 10;
/// The send buffer of a tail's socket. It holds three of the largest TCP segments, so that no delayed ACK stops the stream.
pub(crate) const SOCKET_BYTES: usize = 192 << 10;
/// Size at which a frame is full.
const FRAME_BYTES: usize = 64 << 10;
/// Bytes that a line or a name needs beside its texts.
const OVERHEAD_BYTES: usize = 64;

/// Labels and time of a line that the client does not get.
pub(crate) type Dropped = (Arc<Labels>, i64);

/// The content of one frame.
#[derive(Debug, Default)]
pub(crate) struct Due {
    /// Oldest first.
    pub(crate) lines: Vec<TailLine>,
    pub(crate) dropped: Vec<Dropped>,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    delay_ns: i64,
    /// By time and arrival. A line from the future has the time of its arrival, so that it does not wait for ever.
    lines: BTreeMap<(i64, u64), TailLine>,
    arrived: u64,
    bytes: usize,
    dropped: VecDeque<Dropped>,
    dropped_bytes: usize,
    /// Bytes of the frame that is being sent.
    sending_bytes: usize,
}

fn weight(line: &TailLine) -> usize {
    let labels = line.entry.structured_metadata.iter().chain(&line.entry.parsed);
    let texts: usize = labels.map(|(name, value)| name.len() + value.len() + OVERHEAD_BYTES).sum();
    line.labels.as_bytes().len() + line.entry.line.len() + texts + 2 * OVERHEAD_BYTES
}

fn name_weight(labels: &Labels) -> usize {
    labels.as_bytes().len() + OVERHEAD_BYTES
}

impl Backlog {
    pub(super) fn new(delay_ns: i64) -> Self {
        Self { delay_ns, ..Self::default() }
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.bytes + self.dropped_bytes
    }

    /// Bytes of lines and names, with the frame in flight, the WebSocket's copy of it, and the socket's buffer.
    pub(super) fn held_bytes(&self) -> u64 {
        match self.waiting_bytes() + self.sending_bytes {
            0 => 0,
            bytes => (bytes + FRAME_BYTES + SOCKET_BYTES) as u64,
        }
    }

    pub(super) fn can_shed(&self) -> bool {
        !self.lines.is_empty() || (self.dropped_bytes > DROPPED_BYTES_MIN && self.dropped.len() > 1)
    }

    /// Frees about a frame: the newest lines first, and then the newest names. Returns the number of dropped lines.
    pub(super) fn shed(&mut self) -> u64 {
        let (goal, mut count) = (self.waiting_bytes().saturating_sub(FRAME_BYTES), 0);
        while self.waiting_bytes() > goal && self.can_shed() {
            if let Some((_, line)) = self.lines.pop_last() {
                self.bytes -= weight(&line);
                self.name_dropped(line.labels, line.entry.time_ns);
                count += 1;
            } else if let Some((labels, _)) = self.dropped.pop_back() {
                self.dropped_bytes -= name_weight(&labels);
            }
        }
        self.shrink_names();
        count
    }

    /// The weight of a name pays for four places in the list.
    fn shrink_names(&mut self) {
        if self.dropped.capacity() > 4 * self.dropped.len() {
            self.dropped.shrink_to_fit();
        }
    }

    pub(super) fn add(&mut self, lines: Vec<TailLine>, now_ns: i64) {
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
            self.dropped_bytes += name_weight(&labels);
            self.dropped.push_back((labels, time_ns));
        }
    }

    /// Takes the content of the next frame, if there is any.
    pub(super) fn take_due(&mut self, now_ns: i64) -> Option<Due> {
        let (mut due, waiting) = (Due::default(), self.waiting_bytes());
        while waiting - self.waiting_bytes() < FRAME_BYTES
            && let Some(name) = self.dropped.pop_front()
        {
            self.dropped_bytes -= name_weight(&name.0);
            due.dropped.push(name);
        }
        self.shrink_names();
        let before = self.bytes;
        while before - self.bytes < FRAME_BYTES
            && let Some(first) = self.lines.first_entry().filter(|first| first.key().0 <= now_ns - self.delay_ns)
        {
            self.bytes -= weight(first.get());
            due.lines.push(first.remove());
        }
        self.sending_bytes = waiting - self.waiting_bytes();
        (!due.lines.is_empty() || !due.dropped.is_empty()).then_some(due)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use trine_query::logql::LogEntry;

    use super::*;

    pub(crate) fn lines(times_ns: impl IntoIterator<Item = i64>, bytes: usize) -> Vec<TailLine> {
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
