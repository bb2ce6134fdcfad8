//! The table of streams of a section, in pages.
use std::sync::Arc;

use bytes::Bytes;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::model::Signal;
use crate::rows::region::{Region, RegionWriter};
use crate::rows::stream::StreamInfo;

/// A larger table of version 1 or 2 is cut into pages of this size when it is read.
pub(super) const WHOLE_TABLE_BYTES_MAX: u32 = 128 << 10;

/// The pages of a table.
#[derive(Debug)]
pub(super) struct StreamPages {
    pub(super) list: Vec<StreamPage>,
    /// The compressed pages, if the file has the table in one region.
    pub(super) copy: Option<Bytes>,
}

impl StreamPages {
    /// Cuts a whole table of so many streams into pages in memory. Readers then decode only the pages that they need.
    pub(super) fn cut(table: &[u8], streams_len: u32) -> Result<Self, Error> {
        let mut r = Reader::new(table);
        let mut writer = RegionWriter::new(1);
        let mut list = Vec::new();
        let mut next = 0;
        while !r.is_empty() {
            let (first, start) = (next, r.position());
            while !r.is_empty() && r.position() - start < WHOLE_TABLE_BYTES_MAX as usize {
                decode_stream(&mut r)?;
                next += 1;
            }
            list.push(StreamPage { first, count: next - first, region: writer.put(&table[start..r.position()]) });
        }
        if next != streams_len {
            return Err(Error::Invalid { what: "streams count", at: r.position() });
        }
        Ok(Self { list, copy: Some(writer.out.into_boxed_slice().into()) })
    }

    /// Regions of the pages that lie in the block's file.
    pub(super) fn in_file(&self) -> impl Iterator<Item = Region> {
        self.list.iter().filter(|_| self.copy.is_none()).map(|page| page.region)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.list[..]) + self.copy.as_ref().map_or(0, Bytes::len)
    }
}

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

fn decode_stream<'a>(r: &mut Reader<'a>) -> Result<(u16, u64, &'a [u8]), Error> {
    Ok((r.u16("stream slot")?, r.u64("stream hash")?, r.bytes("stream key")?))
}

/// Reads one page. The keys of log streams must rise.
pub(super) fn decode_streams(bytes: &[u8], count: u32, signal: Signal) -> Result<Vec<Arc<StreamInfo>>, Error> {
    let mut r = Reader::new(bytes);
    let mut streams: Vec<Arc<StreamInfo>> = Vec::with_capacity((count as usize).min(bytes.len() / 11));
    while !r.is_empty() {
        let at = r.position();
        let (slot, hash, key) = decode_stream(&mut r)?;
        let stream = StreamInfo::new(signal, hash, key)?;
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
