//! Turns appended batches into the requests of one record.
use std::collections::BTreeMap;
use std::io;

use hashbrown::HashMap;
use trine_store::codec::Reader;
use xxhash_rust::xxh3::xxh3_64;

use super::batch::Content;
use super::protocol::Protocol;
use super::record::{ALL_STREAMS, Head, RecordBuilder};
use super::{push, streams};

/// Bytes of lines from which a record's streams are spread over several requests, which can travel at the same time.
/// Below it one request costs the receiver less.
const SPREAD_BYTES: usize = 256 << 10;
const SPREAD: u64 = 4;
/// Bytes in one record from which a stream may be over its rate.
const BUSY_BYTES: usize = 16 << 10;

/// The settings of a client that shape its pushes.
#[derive(Debug)]
pub(super) struct Encoder {
    pub(super) external_labels: BTreeMap<String, String>,
    /// Size of a push before compression. Only a push of a single line can be larger.
    pub(super) message_bytes_max: usize,
}

/// All lines of one stream in a record.
struct Stream<'a> {
    tenant: &'a str,
    labels: String,
    hash: u64,
    /// Rank by the chance that the receiver refuses the stream.
    risk: u8,
    /// Encoded entries and their number.
    runs: Vec<(&'a [u8], u64)>,
}

/// A push that is being filled.
#[derive(Default)]
struct Push {
    message: Vec<u8>,
    lines: u64,
    streams: u32,
}

impl Encoder {
    /// Adds the requests of all batches. The lines of a stream keep their order.
    pub(super) fn encode(
        &self,
        batches: &[Content],
        is_known: &dyn Fn(u64) -> bool,
        record: &mut RecordBuilder,
    ) -> io::Result<()> {
        let is_spread = batches.iter().map(|batch| batch.entries.len()).sum::<usize>() >= SPREAD_BYTES;
        let group = |stream: &Stream<'_>| if is_spread { stream.hash % SPREAD } else { 0 };
        let mut streams = self.streams(batches);
        // Loki answers only for the last stream of a push, and drops refused ones before it without a word. The
        // streams that a limit may refuse therefore come last: the busy ones, and behind them the new ones.
        for stream in &mut streams {
            let is_busy = stream.runs.iter().map(|(entries, _)| entries.len()).sum::<usize>() >= BUSY_BYTES;
            let key = streams::key(Protocol::LokiPush, stream.tenant, stream.labels.as_bytes());
            stream.risk = if is_known(key) { u8::from(is_busy) } else { 2 };
        }
        streams.sort_by_key(|stream| (stream.tenant, group(stream), stream.risk));
        let mut push = Push::default();
        for streams in streams.chunk_by(|a, b| a.tenant == b.tenant && group(a) == group(b)) {
            for stream in streams {
                let bit = if is_spread { 1 << (stream.hash % u64::from(u32::BITS)) } else { ALL_STREAMS };
                self.add(stream, bit, &mut push, record)?;
            }
            push.finish(streams[0].tenant, record)?;
        }
        for request in batches.iter().flat_map(|batch| &batch.requests) {
            let (protocol, items) = (request.protocol, request.items);
            record.add(&Head { protocol, streams: ALL_STREAMS, items, tenant: &request.tenant }, &request.protobuf)?;
        }
        Ok(())
    }

    /// Adds the runs of a stream, and finishes each push that has no room for the next run.
    fn add(&self, stream: &Stream<'_>, bit: u32, push: &mut Push, record: &mut RecordBuilder) -> io::Result<()> {
        let mut rest = &stream.runs[..];
        while !rest.is_empty() {
            let mut bytes = push::field_bytes(stream.labels.len());
            let mut count = 0;
            for (entries, _) in rest {
                let fits = push.message.len() + push::field_bytes(bytes + entries.len()) <= self.message_bytes_max;
                if !fits && (count > 0 || push.lines > 0) {
                    break;
                }
                bytes += entries.len();
                count += 1;
            }
            if count > 0 {
                push::put_head(&mut push.message, 1, bytes);
                push::put_field(&mut push.message, 1, stream.labels.as_bytes());
                push.streams |= bit;
            }
            for (entries, lines) in &rest[..count] {
                push.message.extend_from_slice(entries);
                push.lines += lines;
            }
            rest = &rest[count..];
            if !rest.is_empty() {
                push.finish(stream.tenant, record)?;
            }
        }
        Ok(())
    }

    /// The streams of all batches, in the order of their first lines.
    fn streams<'a>(&self, batches: &'a [Content]) -> Vec<Stream<'a>> {
        let mut streams = Vec::new();
        let mut by_key = HashMap::new();
        for batch in batches {
            let mut index = |key: &'a [u8]| {
                *by_key.entry(key).or_insert_with(|| {
                    streams.push(self.stream(key));
                    streams.len() - 1
                })
            };
            let indexes: Vec<usize> = batch.keys().map(&mut index).collect();
            for run in &batch.runs {
                streams[indexes[run.stream]].runs.push((&batch.entries[run.entries.clone()], run.lines));
            }
        }
        streams
    }

    fn stream<'a>(&self, key: &'a [u8]) -> Stream<'a> {
        let mut reader = Reader::new(key);
        let mut next = || reader.str("key of a stream").ok();
        let tenant = next().unwrap_or_default();
        let mut labels: BTreeMap<&str, &str> =
            self.external_labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        labels.extend(std::iter::from_fn(|| next().zip(next())));
        let labels = push::labels_text(labels);
        Stream { tenant, hash: xxh3_64(labels.as_bytes()), labels, risk: 0, runs: Vec::new() }
    }
}

impl Push {
    fn finish(&mut self, tenant: &str, record: &mut RecordBuilder) -> io::Result<()> {
        let head = Head { protocol: Protocol::LokiPush, streams: self.streams, items: self.lines, tenant };
        record.add(&head, &self.message)?;
        self.message.clear();
        self.lines = 0;
        self.streams = 0;
        Ok(())
    }
}
