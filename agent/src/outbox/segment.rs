//! One file of records. See docs/formats/agent-outbox.md.
//!
//! ```text
//! segment, version 1, little-endian; its name is its number as 16 hexadecimal digits and ".segment"
//!   0   4  magic "TRAO"
//!   4   1  version
//!   5   3  zero
//!   8   4  crc32 of the bytes 0 to 7
//!  12  ..  records, the first of which is a snapshot unless the segment is compacted
//! ```
use std::ops::Range;

use super::record::{self, Header, Payload};

const MAGIC: &[u8; 4] = b"TRAO";
const VERSION: u8 = 1;
pub(super) const HEADER_BYTES: usize = 12;
const SUFFIX: &str = ".segment";

/// A stretch of a segment.
#[derive(Debug)]
pub(super) enum Stretch<'a> {
    Record {
        header: Header,
        payload: Payload<'a>,
        place: Range<usize>,
    },
    /// Bytes that are no record: a torn write or damage.
    Unreadable(Range<usize>),
}

/// A whole file header with a version that this release does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnknownVersion(pub(super) u8);

pub(super) fn name(number: u64) -> String {
    format!("{number:016x}{SUFFIX}")
}

/// Number of the segment with this file name.
pub(super) fn number(file_name: &str) -> Option<u64> {
    let number = u64::from_str_radix(file_name.strip_suffix(SUFFIX)?, 16).ok()?;
    // The numbers of appends follow it, and must not overflow.
    (name(number) == file_name && number < 1 << 62).then_some(number)
}

pub(super) fn header() -> Vec<u8> {
    file_header(MAGIC, VERSION)
}

/// The first bytes of a segment or a positions file.
pub(super) fn file_header(magic: &[u8; 4], version: u8) -> Vec<u8> {
    let mut bytes = [&magic[..], &[version, 0, 0, 0]].concat();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Whether a file begins with a whole header.
pub(super) fn has_header(bytes: &[u8], magic: &[u8; 4], known: u8) -> Result<bool, UnknownVersion> {
    match bytes.get(4).filter(|version| bytes.starts_with(&file_header(magic, **version))) {
        Some(version) if *version != known => Err(UnknownVersion(*version)),
        found => Ok(found.is_some()),
    }
}

/// Divides the bytes of a segment into records and the stretches between them.
pub(super) fn scan(number: u64, bytes: &[u8]) -> Result<Vec<Stretch<'_>>, UnknownVersion> {
    let mut stretches = Vec::new();
    let mut end = if has_header(bytes, MAGIC, VERSION)? { HEADER_BYTES } else { 0 };
    let mut start = end;
    let finder = memchr::memmem::Finder::new(record::MAGIC);
    while let Some(skipped) = finder.find(&bytes[start..]) {
        start += skipped;
        let Some((header, payload, size)) = record::decode(&bytes[start..], number, start as u64) else {
            start += 1;
            continue;
        };
        if start > end {
            stretches.push(Stretch::Unreadable(end..start));
        }
        end = start + size;
        stretches.push(Stretch::Record { header, payload, place: start..end });
        start = end;
    }
    if end < bytes.len() {
        stretches.push(Stretch::Unreadable(end..bytes.len()));
    }
    Ok(stretches)
}
