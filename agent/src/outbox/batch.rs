//! Lines, requests and checkpoints that become durable together.
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashTable;
use trine_store::codec::put_bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::protocol::Protocol;
use super::push;
use super::record::Mark;
use crate::line::{self, Line, Sink};

/// Bytes of entries in one run. A body can end only between two runs.
const RUN_BYTES_MAX: usize = 32 << 10;
/// Memory of a mark or a request beside its bytes.
const ITEM_BYTES: usize = 64;

/// Collects what a source has read. It allocates nothing for a line once its buffers have grown.
///
/// A batch takes any amount. The source appends it once [`Batch::is_full`].
#[derive(Debug)]
pub struct Batch {
    content: Content,
    /// Indexes into the content's streams, by the hash of their keys.
    table: HashTable<usize>,
    full_bytes: usize,
    /// The time that the last line without one was given.
    stamped_ns: i64,
}

/// The part of a batch that an append hands over.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    /// Lines as the fields `entries` of a stream's message, in their order of arrival.
    pub(super) entries: Vec<u8>,
    pub(super) runs: Vec<Run>,
    /// For each stream the tenant and then names and values, each behind its length.
    keys: Vec<u8>,
    streams: Vec<Range<usize>>,
    pub(super) requests: Vec<Message>,
    pub(super) marks: Vec<Mark>,
    /// Memory of requests and marks.
    other_bytes: usize,
}

/// Neighbouring entries of one stream.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) stream: usize,
    pub(super) entries: Range<usize>,
    pub(super) lines: u64,
}

/// A request that a source has encoded itself.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) protocol: Protocol,
    /// Empty for the tenant of the client.
    pub(super) tenant: String,
    pub(super) protobuf: Arc<[u8]>,
    pub(super) items: u64,
}

impl Batch {
    pub(super) fn new(full_bytes: usize) -> Self {
        Self { content: Content::default(), table: HashTable::new(), full_bytes, stamped_ns: 0 }
    }

    /// Bytes of lines, labels, requests and checkpoints, before compression.
    pub fn bytes(&self) -> usize {
        self.content.bytes()
    }

    /// Number of lines.
    pub fn lines(&self) -> u64 {
        self.content.runs.iter().map(|run| run.lines).sum()
    }

    /// Whether it holds no line, no request and no checkpoint.
    pub fn is_empty(&self) -> bool {
        self.bytes() == 0
    }

    /// Whether it has reached the client's `batchsize`.
    pub fn is_full(&self) -> bool {
        self.bytes() >= self.full_bytes
    }

    /// Sets the checkpoint of a source. It must cover exactly the lines of this batch and of all earlier ones.
    pub fn mark(&mut self, key: &str, state: &[u8]) {
        self.content.other_bytes += ITEM_BYTES + key.len() + state.len();
        self.content.marks.push((key.into(), Some(state.into())));
    }

    /// Removes the checkpoint of a source that is gone.
    pub fn forget(&mut self, key: &str) {
        self.content.other_bytes += ITEM_BYTES + key.len();
        self.content.marks.push((key.into(), None));
    }

    /// Adds a request that is not compressed yet. `items` counts its samples, log records, data points or spans.
    pub fn add_request(&mut self, protocol: Protocol, tenant: Option<&str>, protobuf: &[u8], items: u64) {
        let tenant = tenant.unwrap_or_default().to_owned();
        self.content.other_bytes += ITEM_BYTES + tenant.len() + protobuf.len();
        self.content.requests.push(Message { protocol, tenant, protobuf: protobuf.into(), items });
    }

    /// Drops all that the batch holds.
    pub fn clear(&mut self) {
        let Content { entries, runs, keys, streams, requests, marks, other_bytes } = &mut self.content;
        entries.clear();
        // One huge line must not keep its memory.
        entries.shrink_to(2 * self.full_bytes);
        runs.clear();
        keys.clear();
        streams.clear();
        requests.clear();
        marks.clear();
        *other_bytes = 0;
        self.table.clear();
    }

    pub(super) fn content(&self) -> &Content {
        &self.content
    }

    /// Index of the line's stream, which is added if it is new.
    fn stream(&mut self, line: &Line<'_>) -> usize {
        let Content { keys, streams, runs, .. } = &mut self.content;
        let start = keys.len();
        put_bytes(keys, line.tenant.unwrap_or_default().as_bytes());
        for (name, value) in line.labels {
            put_bytes(keys, name.as_bytes());
            put_bytes(keys, value.as_bytes());
        }
        let key = &keys[start..];
        let is_it = |stream: &usize| keys[streams[*stream].clone()] == *key;
        // Most lines belong to the stream of the line before, which spares the hash.
        let known = runs.last().map(|run| run.stream).filter(is_it);
        if let Some(stream) = known.or_else(|| self.table.find(xxh3_64(key), is_it).copied()) {
            keys.truncate(start);
            return stream;
        }
        streams.push(start..keys.len());
        self.table.insert_unique(xxh3_64(key), streams.len() - 1, |stream| xxh3_64(&keys[streams[*stream].clone()]));
        streams.len() - 1
    }
}

impl Sink for Batch {
    fn push(&mut self, mut line: Line<'_>) {
        if line.time_ns == 0 {
            // Trine would give this line the time of each arrival, and so take a late repeat for a new line.
            self.stamped_ns = line::now_ns().max(self.stamped_ns.saturating_add(1));
            line.time_ns = self.stamped_ns;
        }
        let stream = self.stream(&line);
        let Content { entries, runs, .. } = &mut self.content;
        let start = entries.len();
        push::put_entry(entries, &line);
        let run_bytes_max = RUN_BYTES_MAX.min(self.full_bytes / 4);
        match runs.last_mut() {
            Some(run) if run.stream == stream && entries.len() - run.entries.start <= run_bytes_max => {
                run.entries.end = entries.len();
                run.lines += 1;
            }
            _ => runs.push(Run { stream, entries: start..entries.len(), lines: 1 }),
        }
    }
}

impl Content {
    pub(super) fn bytes(&self) -> usize {
        self.entries.len() + self.keys.len() + self.runs.len() * size_of::<Run>() + self.other_bytes
    }

    /// Keys of the streams, by their index.
    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.streams.iter().map(|key| &self.keys[key.clone()])
    }
}
