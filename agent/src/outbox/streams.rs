//! The streams in a request for logs, and the streams that the receiver has lately taken.
//!
//! A stream of OTLP is a resource here, because receivers take the labels from its attributes.
use std::collections::HashSet;
use std::time::{Duration, Instant};

use trine_api::decode::wire::Field;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::backlog::QueueKey;
use super::protocol::Protocol;
use super::{push, split};

/// A stream is known for one or two of these periods. Trine keeps an idle stream for 20 minutes, and Loki for 30.
const PERIOD: Duration = Duration::from_mins(9);
/// Streams of one period. A table of this size is just full.
const KNOWN_MAX: usize = 14 << 10;

/// The lines of one stream in a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part<'a> {
    pub(super) key: u64,
    /// Content of the field 1 of the message.
    content: &'a [u8],
}

/// Keys of the streams in recent requests that got a success. A limit on streams does not refuse these.
#[derive(Debug)]
pub(super) struct Known {
    /// The current period first.
    periods: [HashSet<u64>; 2],
    began: Instant,
}

/// The key of the stream with these labels, or with this resource.
pub(super) fn key(protocol: Protocol, tenant: &str, labels: &[u8]) -> u64 {
    xxh3_64_with_seed(labels, xxh3_64(tenant.as_bytes()) ^ protocol as u64)
}

/// The streams of a message in their order. Metrics, traces and unreadable messages have none.
pub(super) fn parts<'a>(queue: &QueueKey, message: &'a [u8]) -> Vec<Part<'a>> {
    let part = |content: &'a [u8]| {
        let labels = push::first_two(content).ok()?[0].and_then(Field::bytes).unwrap_or_default();
        Some(Part { key: key(queue.protocol, &queue.tenant, labels), content })
    };
    let separated = queue.protocol.has_streams().then(|| split::separate(message, 1)).flatten();
    separated.and_then(|(_, contents)| contents.into_iter().map(part).collect()).unwrap_or_default()
}

pub(super) fn keys(queue: &QueueKey, message: &[u8]) -> Vec<u64> {
    parts(queue, message).iter().map(|part| part.key).collect()
}

/// Appends messages of one stream to a message. A push gets them as one stream, because Loki answers only for the last.
pub(super) fn put_joined(protocol: Protocol, messages: &[Vec<u8>], out: &mut Vec<u8>) {
    let mut joined = Vec::new();
    for message in messages {
        let content = push::first_two(message).ok().and_then(|[stream, _]| stream?.bytes());
        match content.filter(|_| protocol == Protocol::LokiPush).and_then(|content| split::separate(content, 2)) {
            Some((labels, entries)) => {
                if joined.is_empty() {
                    joined = labels;
                }
                entries.iter().for_each(|entry| push::put_field(&mut joined, 2, entry));
            }
            None => out.extend_from_slice(message),
        }
    }
    if !joined.is_empty() {
        push::put_field(out, 1, &joined);
    }
}

impl Part<'_> {
    /// Appends the stream to a message.
    pub(super) fn put(&self, message: &mut Vec<u8>) {
        push::put_field(message, 1, self.content);
    }
}

impl Known {
    pub(super) fn new(now: Instant) -> Self {
        Self { periods: Default::default(), began: now }
    }

    pub(super) fn contains(&self, key: u64, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.began).as_secs() / PERIOD.as_secs();
        self.periods.iter().take(2_u64.saturating_sub(passed) as usize).any(|period| period.contains(&key))
    }

    pub(super) fn add(&mut self, keys: &[u64], now: Instant) {
        for key in keys {
            let age = now.saturating_duration_since(self.began);
            if age >= PERIOD || self.periods[0].len() >= KNOWN_MAX {
                let last = std::mem::take(&mut self.periods[0]);
                self.periods[1] = if age < 2 * PERIOD { last } else { HashSet::new() };
                self.began = if (PERIOD..2 * PERIOD).contains(&age) { self.began + PERIOD } else { now };
            }
            self.periods[0].insert(*key);
        }
    }

    pub(super) fn forget(&mut self, keys: &[u64]) {
        for key in keys {
            for period in &mut self.periods {
                period.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_forgotten_before_a_receiver_forgets_it() {
        let start = Instant::now();
        let minute = |count| start + Duration::from_mins(count);
        let mut known = Known::new(start);
        known.add(&[1], start);
        known.add(&[2], minute(17));
        assert_eq!([17, 18].map(|count| known.contains(1, minute(count))), [true, false]);
        assert_eq!([26, 27].map(|count| known.contains(2, minute(count))), [true, false]);
        known.add(&(10..100_000).collect::<Vec<_>>(), minute(17));
        assert!(known.periods.iter().all(|period| period.len() <= KNOWN_MAX) && known.contains(99_999, minute(17)));
    }
}
