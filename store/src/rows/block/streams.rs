//! The table of streams of a section, in pages.
use std::sync::Arc;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::model::Signal;
use crate::rows::region::Region;
use crate::rows::stream::StreamInfo;

/// The place of some streams that follow each other in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StreamPage {
    /// Number of the first stream.
    pub(super) first: u32,
    pub(super) count: u32,
    pub(super) region: Region,
}

impl StreamPage {
    /// `count {streams region}`.
    pub(super) fn encode_all(pages: &[Self]) -> Vec<u8> {
        let mut out = Vec::new();
        put_uvarint(&mut out, pages.len() as u64);
        for page in pages {
            put_uvarint(&mut out, u64::from(page.count));
            page.region.encode(&mut out);
        }
        out
    }

    /// Reads the list of a table with so many streams.
    pub(super) fn decode_all(bytes: &[u8], streams_len: u32) -> Result<Vec<Self>, Error> {
        let mut r = Reader::new(bytes);
        let (mut pages, mut first) = (Vec::new(), 0);
        for _ in 0..r.count(9, "stream pages count")? {
            let (at, count) = (r.position(), r.uvarint("streams of a page")?);
            if count == 0 || count > u64::from(streams_len - first) {
                return Err(Error::Invalid { what: "streams of a page", at });
            }
            pages.push(Self { first, count: count as u32, region: Region::decode(&mut r)? });
            first += count as u32;
        }
        if first == streams_len { Ok(pages) } else { Err(Error::Invalid { what: "streams count", at: r.position() }) }
    }
}

/// Cuts streams into pages of about `page_bytes`, each with its number of streams. A stream is `slot(u16) hash(u64) key`.
pub(super) fn encode_streams(streams: &[Arc<StreamInfo>], page_bytes: usize) -> impl Iterator<Item = (u32, Vec<u8>)> {
    let mut streams = streams.iter();
    std::iter::from_fn(move || {
        let (mut count, mut out) = (0, Vec::new());
        while out.len() < page_bytes
            && let Some(stream) = streams.next()
        {
            out.extend_from_slice(&stream.slot().0.to_le_bytes());
            out.extend_from_slice(&stream.hash().to_le_bytes());
            put_bytes(&mut out, stream.key());
            count += 1;
        }
        (count > 0).then_some((count, out))
    })
}

/// Reads one page. The keys of log streams must rise.
pub(super) fn decode_streams(bytes: &[u8], count: u32, signal: Signal) -> Result<Vec<Arc<StreamInfo>>, Error> {
    let mut r = Reader::new(bytes);
    let mut streams: Vec<Arc<StreamInfo>> = Vec::with_capacity((count as usize).min(bytes.len() / 11));
    while !r.is_empty() {
        let at = r.position();
        let slot = r.u16("stream slot")?;
        let hash = r.u64("stream hash")?;
        let stream = StreamInfo::new(signal, hash, r.bytes("stream key")?)?;
        let is_unsorted = signal == Signal::Logs && streams.last().is_some_and(|last| last.key() >= stream.key());
        if stream.slot().0 != slot || is_unsorted {
            return Err(Error::Invalid { what: "stream order or slot", at });
        }
        streams.push(Arc::new(stream));
    }
    if streams.len() == count as usize {
        Ok(streams)
    } else {
        Err(Error::Invalid { what: "streams count", at: r.position() })
    }
}
