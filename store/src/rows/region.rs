//! Regions: compressed, checksummed byte ranges, the unit in which granules and blocks are read.
use std::cell::RefCell;

use super::error::{Error, Result};
use crate::codec::{self, Reader, put_uvarint};
use crate::read_at::{ReadAt, ReadError};

/// Most raw bytes of one region; a bigger one is damage. Granules stay far below, tables of some million streams as well.
pub(crate) const REGION_RAW_BYTES_MAX: u64 = 1 << 30;
/// The highest bound that zstd takes for its shortest match.
const LONG_MATCH_BYTES: u32 = 7;

thread_local! {
    /// Making a context takes longer than decompressing most regions.
    static DECOMPRESSOR: RefCell<zstd::bulk::Decompressor<'static>> = RefCell::default();
}

/// How a region is stored. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Codec {
    Raw = 0,
    Zstd = 1,
}

/// Where a region lies, relative to a base that its owner knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Region {
    pub(crate) at: u64,
    pub(crate) len: u32,
    pub(crate) raw_len: u32,
    pub(crate) codec: Codec,
    /// CRC-32 (IEEE) of the stored bytes.
    pub(crate) crc: u32,
}

impl Region {
    /// `at len raw_len codec crc`.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.at);
        put_uvarint(out, u64::from(self.len));
        put_uvarint(out, u64::from(self.raw_len));
        out.push(self.codec as u8);
        out.extend_from_slice(&self.crc.to_le_bytes());
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> std::result::Result<Self, codec::Error> {
        let start = r.position();
        let invalid = |what| codec::Error::Invalid { what, at: start };
        let at = r.uvarint("region offset")?;
        let len = u32::try_from(r.uvarint("region length")?).map_err(|_| invalid("region length"))?;
        let raw_len = r.uvarint("region raw length")?;
        if raw_len > REGION_RAW_BYTES_MAX {
            return Err(invalid("region raw length"));
        }
        let codec = match r.u8("region codec")? {
            0 => Codec::Raw,
            1 => Codec::Zstd,
            other => return Err(codec::Error::Unknown { what: "region codec", value: u64::from(other), at: start }),
        };
        Ok(Self { at, len, raw_len: raw_len as u32, codec, crc: r.u32("region checksum")? })
    }

    /// Reads and checks the stored bytes.
    pub(crate) fn read_stored(&self, file: &dyn ReadAt, base: u64, name: &'static str) -> Result<Vec<u8>> {
        let at = base.saturating_add(self.at);
        file.read_checked(at, self.len, self.crc, name).map_err(|error| match error {
            ReadError::Io(source) => Error::Read { region: name, at, source },
            ReadError::Checksum { .. } => Error::Checksum { region: name, at },
        })
    }

    /// Its place in the file.
    pub(crate) fn range(&self, base: u64) -> std::ops::Range<u64> {
        let at = base.saturating_add(self.at);
        at..at.saturating_add(u64::from(self.len))
    }

    /// Reads, checks and decompresses the region.
    pub(crate) fn read(&self, file: &dyn ReadAt, base: u64, name: &'static str) -> Result<Vec<u8>> {
        let at = base.saturating_add(self.at);
        let stored = self.read_stored(file, base, name)?;
        let raw = match self.codec {
            Codec::Raw => stored,
            Codec::Zstd => DECOMPRESSOR
                .with_borrow_mut(|zstd| zstd.decompress(&stored, self.raw_len as usize))
                .map_err(|_| Error::Decompress { region: name, at })?,
        };
        if raw.len() != self.raw_len as usize {
            return Err(Error::Decompress { region: name, at });
        }
        Ok(raw)
    }
}

/// Appends regions to a buffer.
pub(crate) struct RegionWriter {
    zstd: Option<zstd::bulk::Compressor<'static>>,
    /// The latest frame.
    packed: Vec<u8>,
    pub(crate) out: Vec<u8>,
}

impl std::fmt::Debug for RegionWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegionWriter").field("out", &self.out.len()).finish_non_exhaustive()
    }
}

impl RegionWriter {
    /// Compresses with zstd at `level`; stores raw should the compressor not start.
    pub(crate) fn new(level: i32) -> Self {
        Self { zstd: zstd::bulk::Compressor::new(level).ok(), packed: Vec::new(), out: Vec::new() }
    }

    /// Changes the level for later regions.
    pub(crate) fn set_level(&mut self, level: i32) {
        if self.zstd.as_mut().is_some_and(|zstd| zstd.set_compression_level(level).is_err()) {
            self.zstd = None;
        }
    }

    /// Makes later regions ignore short repeats. Among digits, these are mostly chance, cost time and save nothing.
    pub(crate) fn skip_short_matches(&mut self) {
        let parameter = zstd::zstd_safe::CParameter::MinMatch(LONG_MATCH_BYTES);
        if self.zstd.as_mut().is_some_and(|zstd| zstd.set_parameter(parameter).is_err()) {
            self.zstd = None;
        }
    }

    /// Appends `raw`, compressed when that makes it smaller.
    pub(crate) fn put(&mut self, raw: &[u8]) -> Region {
        let start = self.out.len();
        if raw.len() > 32 && self.push_frame(raw) && self.out.len() - start < raw.len() {
            return self.region_from(start, raw.len(), Codec::Zstd);
        }
        self.out.truncate(start);
        self.put_raw(raw)
    }

    /// Appends the parts as one region. Each is a frame of its own, with codes that fit its bytes.
    pub(crate) fn put_parts(&mut self, parts: &[Vec<u8>]) -> Region {
        let start = self.out.len();
        let raw_len: usize = parts.iter().map(Vec::len).sum();
        if parts.iter().all(|part| part.is_empty() || self.push_frame(part)) && self.out.len() - start < raw_len {
            return self.region_from(start, raw_len, Codec::Zstd);
        }
        self.out.truncate(start);
        self.put_raw(&parts.concat())
    }

    /// Appends `raw` as it is.
    pub(crate) fn put_raw(&mut self, raw: &[u8]) -> Region {
        let start = self.out.len();
        self.out.extend_from_slice(raw);
        self.region_from(start, raw.len(), Codec::Raw)
    }

    /// Appends one zstd frame. Returns `false` if the compressor fails.
    fn push_frame(&mut self, raw: &[u8]) -> bool {
        let Some(compressor) = &mut self.zstd else { return false };
        let bound = zstd::zstd_safe::compress_bound(raw.len());
        if self.packed.capacity() < bound {
            self.packed = Vec::with_capacity(bound);
        }
        self.packed.clear();
        if compressor.compress_to_buffer(raw, &mut self.packed).is_err() {
            return false;
        }
        self.out.extend_from_slice(&self.packed);
        true
    }

    /// The region from `start` to the end of the buffer.
    fn region_from(&self, start: usize, raw_len: usize, codec: Codec) -> Region {
        let stored = &self.out[start..];
        Region {
            at: start as u64,
            len: stored.len() as u32,
            raw_len: raw_len as u32,
            codec,
            crc: crc32fast::hash(stored),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn a_frame_that_does_not_pay_leaves_no_bytes() {
        let noise: Vec<u8> = (0..=u8::MAX).collect();
        let text = vec![b'a'; 1000];
        let mut writer = RegionWriter::new(1);
        let cases = [
            (writer.put(&text), Codec::Zstd, text.clone()),
            (writer.put(&noise), Codec::Raw, noise.clone()),
            (writer.put_parts(&[noise.clone(), Vec::new()]), Codec::Raw, noise.clone()),
            (writer.put_parts(&[text.clone(), noise.clone()]), Codec::Zstd, [text, noise].concat()),
        ];
        let file = Bytes::from(writer.out);
        let mut end = 0u64;
        for (region, codec, raw) in cases {
            assert_eq!((region.at, region.codec, region.read(&file, 0, "test").unwrap()), (end, codec, raw));
            end += u64::from(region.len);
        }
    }
}
