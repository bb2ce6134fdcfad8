//! Sends log entries in frames.
use std::collections::HashMap;

use bytes::Bytes;
use trine_store::model::Labels;

use super::reply::Replies;
use crate::error::Result;
use crate::logql::answer::LogEntry;
use crate::logql::fragment::{Entries, Entry, FRAME_BYTES, Reply};

pub(super) fn send(replies: &mut Replies<'_, '_>, found: impl IntoIterator<Item = (Labels, LogEntry)>) -> Result<()> {
    let mut frame = Entries::default();
    let mut positions: HashMap<Labels, u32> = HashMap::new();
    let mut frame_bytes = 0;
    for (labels, entry) in found {
        let stream = *positions.entry(labels).or_insert_with_key(|labels| {
            frame_bytes += labels.as_bytes().len();
            frame.streams.push(Bytes::copy_from_slice(labels.as_bytes()));
            (frame.streams.len() - 1) as u32
        });
        frame_bytes += entry.line.len() + 32;
        let flat = |pairs: Vec<(String, String)>| pairs.into_iter().flat_map(|(n, v)| [n, v]).collect::<Vec<_>>();
        let (structured_metadata, parsed) = (flat(entry.structured_metadata), flat(entry.parsed));
        frame_bytes += structured_metadata.iter().chain(&parsed).map(|t| t.len() + 2).sum::<usize>();
        frame.entries.push(Entry { stream, time_ns: entry.time_ns, line: entry.line, structured_metadata, parsed });
        if frame_bytes >= FRAME_BYTES {
            replies.send(Reply::Entries(std::mem::take(&mut frame)))?;
            positions.clear();
            frame_bytes = 0;
        }
    }
    if frame.entries.is_empty() { Ok(()) } else { replies.send(Reply::Entries(frame)) }
}
