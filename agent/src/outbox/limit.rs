//! The limit behind a 429. Receivers give one status to limits that pass with time and to limits that do not.
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::backlog::QueueKey;
use super::refusal;

/// Time for which a size of requests is kept. It is short, because a busy tenant looks like a small burst.
const BURST_PERIOD: Duration = Duration::from_mins(1);
/// Least size that is kept for further requests.
const BURST_BYTES_MIN: usize = 16 << 10;
const BURSTS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    /// The tenant has too many streams. The lines of its existing streams are stored.
    Streams {
        /// Whether the receiver counts the lines that it refuses, as Trine does. Loki answers only for the last stream.
        is_counted: bool,
        /// Whether the count shows that all streams of the request are refused.
        is_all: bool,
    },
    /// One stream is over its rate or its burst. The other streams are stored.
    StreamRate,
    /// The tenant has too many series. The samples of its existing series are stored.
    Series,
    /// The tenant is over its rate, or the request is larger than its burst. Loki has the same words for both.
    RateOrBurst,
    /// The same request passes later.
    Rate,
}

/// Largest message of each queue whose receiver has lately seemed to have a small burst.
#[derive(Debug, Default)]
pub(super) struct Bursts(BTreeMap<QueueKey, (usize, Instant)>);

impl Limit {
    /// Reads the words of a 429 to a request with so many `items`.
    pub(super) fn from_answer(text: &str, items: u64, has_retry_after: bool) -> Self {
        let count = refusal::rejected_count(text);
        // Trine leaves its sentence about streams out of an answer that is full of others.
        let is_counted = count.is_some() || refusal::is_cut(text);
        if refusal::reason(text) == refusal::SERIES_LIMIT {
            Self::Series
        } else if is_counted || text.contains("aximum active stream limit exceeded") {
            // A further sentence means that the count includes lines with other faults.
            Self::Streams { is_counted, is_all: count == Some(items) && text.trim_end().lines().count() == 2 }
        } else if text.contains("er stream rate limit exceeded") {
            Self::StreamRate
        } else if text.contains("reduce log volume") || text.contains("ngestion rate limit") && !has_retry_after {
            Self::RateOrBurst
        } else {
            // Trine lets a request of any size pass, and says when.
            Self::Rate
        }
    }
}

impl Bursts {
    pub(super) fn bytes_max(&self, queue: &QueueKey, now: Instant) -> usize {
        self.0.get(queue).filter(|(_, until)| now < *until).map_or(usize::MAX, |(bytes, _)| *bytes)
    }

    pub(super) fn lower(&mut self, queue: &QueueKey, bytes: usize, now: Instant) {
        self.0.retain(|_, (_, until)| now < *until);
        if self.0.len() < BURSTS_MAX {
            self.0.insert(queue.clone(), (bytes.max(BURST_BYTES_MIN), now + BURST_PERIOD));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_tell_the_limit() {
        let streams = |is_counted, is_all| Limit::Streams { is_counted, is_all };
        let trine = "maximum active stream limit exceeded when trying to create stream {a=\"b\"}, user u has 3 active";
        for (text, has_retry_after, expected) in [
            (format!("{trine}\n2 of 2 entries rejected\n"), true, streams(true, true)),
            (format!("{trine}\n1 of 2 entries rejected, the others are stored"), true, streams(true, false)),
            (format!("a line is too old\n{trine}\n2 of 2 entries rejected"), true, streams(true, false)),
            ("a line is too old… (70 bytes more)".to_owned(), true, streams(true, false)),
            ("Maximum active stream limit exceeded, reduce the number".to_owned(), false, streams(false, false)),
            ("ingestion rate limit exceeded for user u (limit: 9 bytes/sec)".to_owned(), true, Limit::Rate),
            ("RATE_LIMITED: ingestion rate limit (local: 9 bytes/s)".to_owned(), false, Limit::RateOrBurst),
            ("exceeded the active series limit (err-mimir-max-active-series)".to_owned(), false, Limit::Series),
            ("<html>Too Many Requests</html>".to_owned(), false, Limit::Rate),
        ] {
            assert_eq!(Limit::from_answer(&text, 2, has_retry_after), expected, "{text}");
        }
    }
}
