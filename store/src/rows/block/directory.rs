//! The granule directory of a section: an outline of each granule, and pages with their whole entries.
use std::ops::Range;

use crate::codec::{Error, Reader, put_ivarint, put_uvarint};
use crate::model::Signal;
use crate::rows::format::Version;
use crate::rows::granule::{Derived, GranuleMeta, LineRegions};
use crate::rows::piece::Outline;
use crate::rows::region::Region;
use crate::rows::words::PageGroup;

/// Max number of granules in a section.
pub(super) const GRANULES_MAX: usize = 1 << 24;

/// First key and region of each page of a trace index.
pub(crate) type TracePages = Vec<(u64, Region)>;

/// The part of a directory that a reader keeps in one piece.
#[derive(Debug, Default)]
pub(super) struct Directory {
    pub(super) outlines: Vec<Outline>,
    /// Number of the page and offset in it, of each granule's entry.
    pub(super) places: Vec<(u32, u32)>,
    pub(super) pages: Vec<Region>,
    /// Only spans in version 2 have them here.
    pub(super) trace_pages: Option<TracePages>,
    /// The word filter of log lines, from version 2 on.
    pub(super) words: Vec<PageGroup>,
}

impl Directory {
    /// Reads the table in `region`. Before version 3 it has the whole entries, so it is its own only page.
    pub(super) fn decode(
        bytes: &[u8],
        region: Region,
        streams_len: u32,
        form: (Signal, Version),
    ) -> Result<Self, Error> {
        let mut r = Reader::new(bytes);
        let mut directory = Self::default();
        if form.1 >= Version::Third {
            for page in 0..r.count(9, "directory pages count")? as u32 {
                directory.pages.push(Region::decode(&mut r)?);
                for _ in 0..r.count(7, "granules count")? {
                    directory.places.push((page, r.uvarint_u32("offset of an entry")?));
                    directory.outlines.push(decode_outline(&mut r)?);
                }
            }
        } else {
            directory.pages.push(region);
            for _ in 0..r.count(48, "granules count")? {
                directory.places.push((0, r.position() as u32));
                directory.outlines.push(decode_entry(&mut r, streams_len, form)?.1.outline());
            }
        }
        if directory.outlines.len() > GRANULES_MAX {
            return Err(Error::Invalid { what: "granules count", at: r.position() });
        }
        if form == (Signal::Traces, Version::Second) {
            directory.trace_pages = Some(decode_trace_pages(&mut r)?);
        }
        if form.0 == Signal::Logs && form.1 >= Version::Second {
            directory.words = PageGroup::decode_all(&mut r, directory.outlines.len())?;
        }
        Ok(directory)
    }
}

/// Reads the offset of a granule in its section, and its entry.
pub(super) fn decode_entry(
    r: &mut Reader<'_>,
    streams_len: u32,
    form: (Signal, Version),
) -> Result<(u64, GranuleMeta), Error> {
    let base = r.uvarint("granule offset")?;
    let mut meta = GranuleMeta::decode(r, streams_len)?;
    match form {
        (_, Version::First) => {}
        (Signal::Traces, _) => meta.derived = Some(Derived::decode(r, &mut meta.gap_ns_max)?),
        _ => meta.of_lines = Some(LineRegions::decode(r, &mut meta.gap_ns_max)?),
    }
    Ok((base, meta))
}

fn decode_outline(r: &mut Reader<'_>) -> Result<Outline, Error> {
    let rows = r.uvarint_u32("granule rows")?;
    let min_ns = r.ivarint("granule min time")?;
    let max_ns = min_ns.wrapping_add(r.ivarint("granule max time")?);
    let end_ns = max_ns.wrapping_add(r.ivarint("granule end time")?);
    let streams = (r.uvarint_u32("first stream")?, r.uvarint_u32("last stream")?);
    Ok(Outline { rows, min_ns, max_ns, end_ns, streams, ..Outline::default() })
}

/// `count {key region}`.
pub(super) fn encode_trace_pages(pages: &TracePages, out: &mut Vec<u8>) {
    put_uvarint(out, pages.len() as u64);
    for (first_key, region) in pages {
        put_uvarint(out, *first_key);
        region.encode(out);
    }
}

pub(super) fn decode_trace_pages(r: &mut Reader<'_>) -> Result<TracePages, Error> {
    (0..r.count(9, "index pages count")?).map(|_| Ok((r.uvarint("first key")?, Region::decode(r)?))).collect()
}

/// Collects the entries of a section's granules in their stored form.
#[derive(Debug, Default)]
pub(super) struct DirectoryWriter {
    pub(super) entries: Vec<u8>,
    /// The outline of each granule, and the place of its entry.
    pub(super) granules: Vec<(Outline, Range<usize>)>,
}

impl DirectoryWriter {
    /// Adds a granule that lies at `base` in the section.
    pub(super) fn push(&mut self, base: u64, meta: &GranuleMeta) {
        let start = self.entries.len();
        put_uvarint(&mut self.entries, base);
        meta.encode(&mut self.entries);
        self.granules.push((meta.outline(), start..self.entries.len()));
    }

    /// The start of the table before version 3: `count {base entry}`.
    pub(super) fn whole(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_uvarint(&mut out, self.granules.len() as u64);
        out.extend_from_slice(&self.entries);
        out
    }

    /// The start of the table from version 3 on. `put` writes each page of about `page_bytes`.
    pub(super) fn paged<E>(
        &self,
        page_bytes: usize,
        mut put: impl FnMut(&[u8]) -> Result<Region, E>,
    ) -> Result<Vec<u8>, E> {
        let pages = || self.granules.chunk_by(|a, b| a.1.start / page_bytes == b.1.start / page_bytes);
        let mut out = Vec::new();
        put_uvarint(&mut out, pages().count() as u64);
        for page in pages() {
            let (start, end) = (page[0].1.start, page[page.len() - 1].1.end);
            put(&self.entries[start..end])?.encode(&mut out);
            put_uvarint(&mut out, page.len() as u64);
            for (outline, entry) in page {
                put_uvarint(&mut out, (entry.start - start) as u64);
                put_uvarint(&mut out, u64::from(outline.rows));
                put_ivarint(&mut out, outline.min_ns);
                put_ivarint(&mut out, outline.max_ns.wrapping_sub(outline.min_ns));
                put_ivarint(&mut out, outline.end_ns.wrapping_sub(outline.max_ns));
                put_uvarint(&mut out, u64::from(outline.streams.0));
                put_uvarint(&mut out, u64::from(outline.streams.1));
            }
        }
        Ok(out)
    }
}
