//! Sends log entries in frames.
use std::collections::HashMap;

use bytes::Bytes;
use trine_store::model::Labels;

use super::first::Found;
use super::reply::Replies;
use crate::error::Result;
use crate::logql::answer::LogEntry;
use crate::logql::fragment::{Entries, Entry, FRAME_BYTES, Reply};

pub(super) fn send(replies: &mut Replies<'_, '_>, found: Vec<Found>) -> Result<()> {
    let mut framer = Framer::default();
    for Found { labels, entry, stream, .. } in found {
        framer.push(labels, entry, Some(stream));
        if framer.is_full() {
            replies.send(Reply::Entries(framer.take()))?;
        }
    }
    if framer.bytes() == 0 { Ok(()) } else { replies.send(Reply::Entries(framer.take())) }
}

/// A frame of entries while it grows.
#[derive(Default)]
pub(super) struct Framer {
    frame: Entries,
    positions: HashMap<Labels, u32>,
    bytes: usize,
}

impl Framer {
    pub(super) fn push(&mut self, labels: Labels, entry: LogEntry, stream_order: Option<u64>) {
        let Self { frame, positions, bytes } = self;
        let stream = *positions.entry(labels).or_insert_with_key(|labels| {
            *bytes += labels.as_bytes().len();
            frame.streams.push(Bytes::copy_from_slice(labels.as_bytes()));
            (frame.streams.len() - 1) as u32
        });
        *bytes += entry.line.len() + 32;
        let flat = |pairs: Vec<(String, String)>| pairs.into_iter().flat_map(|(n, v)| [n, v]).collect::<Vec<_>>();
        let (structured_metadata, parsed) = (flat(entry.structured_metadata), flat(entry.parsed));
        *bytes += structured_metadata.iter().chain(&parsed).map(|t| t.len() + 2).sum::<usize>();
        let (time_ns, line) = (entry.time_ns, entry.line);
        frame.entries.push(Entry { stream, time_ns, line, structured_metadata, parsed, stream_order });
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= FRAME_BYTES
    }

    /// Returns the frame, and begins the next one.
    pub(super) fn take(&mut self) -> Entries {
        std::mem::take(self).frame
    }
}
