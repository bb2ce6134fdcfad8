//! A stretch of a shard's log as one file of a backup. Byte table: `docs/formats/backup.md`.
//!
//! ```text
//! magic "TRNL" version(u8 = 1) shard first_index count raw_bytes zstd(entry*) crc32(u32)
//! ```
//! Numbers are uvarints, and entries have their length in front. An entry of raft itself is empty.

use crate::codec::{Error, Reader, put_bytes, put_uvarint};

const MAGIC: &[u8; 4] = b"TRNL";
const VERSION: u8 = 1;
/// The archive keeps up with the writes of a leader, so speed counts more than size.
const ZSTD_LEVEL: i32 = 1;
/// Most bytes of the entries of one file. Writers close a file far below it.
const RAW_BYTES_MAX: u64 = 64 << 20;

/// Entries that follow each other in one shard's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedLog {
    pub shard: u32,
    pub first_index: u64,
    count: u64,
    raw: Vec<u8>,
}

impl ArchivedLog {
    pub fn new(shard: u32, first_index: u64) -> Self {
        Self { shard, first_index, count: 0, raw: Vec::new() }
    }

    pub fn push(&mut self, entry: &[u8]) {
        put_bytes(&mut self.raw, entry);
        self.count += 1;
    }

    /// Index behind the last entry.
    pub fn end_index(&self) -> u64 {
        self.first_index.saturating_add(self.count)
    }

    pub fn raw_bytes(&self) -> usize {
        self.raw.len()
    }

    /// The entries with their indexes.
    pub fn entries(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let mut r = Reader::new(&self.raw);
        (self.first_index..self.end_index()).map_while(move |index| Some((index, r.bytes("entry").ok()?)))
    }

    pub fn encode(&self) -> std::io::Result<Vec<u8>> {
        let mut out = [MAGIC.as_slice(), &[VERSION]].concat();
        for number in [u64::from(self.shard), self.first_index, self.count, self.raw.len() as u64] {
            put_uvarint(&mut out, number);
        }
        put_bytes(&mut out, &zstd::bulk::compress(&self.raw, ZSTD_LEVEL)?);
        let crc = crc32fast::hash(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        Ok(out)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let invalid = |what, at| Error::Invalid { what, at };
        let (body, crc) = bytes.split_last_chunk().ok_or(Error::Truncated { what: "archived log", at: bytes.len() })?;
        if crc32fast::hash(body) != u32::from_le_bytes(*crc) {
            return Err(invalid("checksum of an archived log", body.len()));
        }
        let mut r = Reader::new(body);
        if r.take(4, "magic")? != MAGIC {
            return Err(invalid("magic of an archived log", 0));
        }
        let version = r.u8("version")?;
        if version != VERSION {
            return Err(Error::Unknown { what: "version of an archived log", value: u64::from(version), at: 4 });
        }
        let shard = u32::try_from(r.uvarint("shard")?).map_err(|_| invalid("shard", 5))?;
        let (first_index, count) = (r.uvarint("first index")?, r.uvarint("entries count")?);
        let at = r.position();
        let raw_bytes = r.uvarint("bytes of entries")?.min(RAW_BYTES_MAX) as usize;
        let raw = zstd::bulk::decompress(r.bytes("entries")?, raw_bytes).map_err(|_| invalid("entries", at))?;
        let log = Self { shard, first_index, count, raw };
        if log.entries().count() as u64 == count { Ok(log) } else { Err(invalid("entries count", at)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_come_back_and_every_changed_byte_is_noticed() {
        let mut log = ArchivedLog::new(3, 70);
        [&b"one"[..], b"", b"three"].into_iter().for_each(|entry| log.push(entry));
        let bytes = log.encode().unwrap();
        let read = ArchivedLog::decode(&bytes).unwrap();
        assert_eq!(read.entries().collect::<Vec<_>>(), [(70, &b"one"[..]), (71, b""), (72, b"three")]);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x55;
            assert!(ArchivedLog::decode(&damaged).is_err(), "byte {at}");
            // With a right checksum, the decoder still must not panic.
            let (body, crc) = damaged.split_last_chunk_mut().unwrap();
            *crc = crc32fast::hash(body).to_le_bytes();
            drop(ArchivedLog::decode(&damaged));
        }
    }
}
