//! The checkpoints that the reader keeps in the outbox. docs/formats/agent-files.md has the same tables.
//!
//! Each begins with the version, 1. Numbers are LEB128, times are zigzag, hashes are 8 bytes little-endian, and texts
//! follow their length. The outbox's record gives the magic and the checksum.
//!
//! ```text
//! files/job/NAME    first start, time of lost positions, hash of the boot id
//! files/name/HASH   job, matched path, path without links, pod, count and pairs of labels
//! files/place/HASH  1 if dormant, floor time, count and kubelet's time stamps, count and files, state of the stages
//!   a file          flags, packing, device, inode, birth, path, head, tail, offset, size, finished length, last write
//! files/losses      4 totals, count and entries: path, pod, reason, bytes, 1 if exact, time
//! files/idle        number and valid length of the file of idle logs
//! ```
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use trine_store::codec::{Error, Reader, put_bytes, put_ivarint, put_uvarint};

use super::chain::{Chain, Start};
use super::format::Packing;
use super::handle::Identity;
use super::idle_file::Extent;
use super::ledger::{Entry, Ledger};
use super::names;
use super::record::{Digest, HEAD_BYTES, Record, TAIL_BYTES};
use super::trouble::Reason;
use crate::line::Labels;

pub(super) const PREFIX: &str = "files/";
pub(super) const JOB: &str = "files/job/";
pub(super) const NAME: &str = "files/name/";
pub(super) const PLACE: &str = "files/place/";
pub(super) const LOSSES: &str = "files/losses";
pub(super) const IDLE: &str = "files/idle";
const VERSION: u8 = 1;

/// The part of a log's checkpoint that seldom changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) job: String,
    /// The path that a pattern has matched. It is the label `filename`.
    pub(super) path: PathBuf,
    pub(super) real: PathBuf,
    pub(super) pod: Option<String>,
    pub(super) labels: Labels,
}

/// The part of a log's checkpoint that each batch with its lines carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) is_dormant: bool,
    pub(super) floor_ns: i64,
    pub(super) settled: Vec<u64>,
    pub(super) records: Vec<Record>,
    pub(super) session: Vec<u8>,
}

impl Name {
    /// The end of both keys of the log.
    pub(super) fn hash(&self) -> String {
        let bytes = [self.job.as_bytes(), b"\0", self.real.as_os_str().as_bytes()].concat();
        format!("{:032x}", xxhash_rust::xxh3::xxh3_128(&bytes))
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        put_bytes(out, self.job.as_bytes());
        put_path(out, &self.path);
        put_path(out, &self.real);
        put_bytes(out, self.pod.as_deref().unwrap_or_default().as_bytes());
        put_uvarint(out, self.labels.len() as u64);
        self.labels.iter().flat_map(|(name, value)| [name, value]).for_each(|text| put_bytes(out, text.as_bytes()));
    }

    pub(super) fn read(bytes: &[u8]) -> Result<Self, Error> {
        let mut reader = open(bytes)?;
        let job = reader.str("job")?.to_owned();
        let (path, real) = (read_path(&mut reader)?, read_path(&mut reader)?);
        let pod = read_pod(&mut reader)?;
        let count = reader.count(2, "count of labels")?;
        let label = |_| Ok((reader.str("label name")?.to_owned(), reader.str("label value")?.to_owned()));
        Ok(Self { job, path, real, pod, labels: (0..count).map(label).collect::<Result<_, Error>>()? })
    }
}

impl Place {
    /// Writes all but the state of the stages, which the caller appends.
    pub(super) fn write(chain: &Chain, is_dormant: bool, out: &mut Vec<u8>) {
        out.extend([VERSION, u8::from(is_dormant)]);
        put_ivarint(out, chain.floor_ns);
        put_uvarint(out, chain.settled.len() as u64);
        chain.settled.iter().for_each(|stamp| put_uvarint(out, *stamp));
        put_uvarint(out, chain.generations.len() as u64);
        for generation in &chain.generations {
            let record = &generation.record;
            if generation.is_binary {
                // Its bytes are no lines, so they must not count as lost if the file is gone after a restart.
                put_record(out, &Record { size: record.offset, ..record.clone() }, &chain.real);
            } else {
                put_record(out, record, &chain.real);
            }
        }
    }

    pub(super) fn read(bytes: &[u8], real: &Path) -> Result<Self, Error> {
        let mut reader = open(bytes)?;
        let is_dormant = reader.u8("mode")? == 1;
        let floor_ns = reader.ivarint("floor")?;
        let count = reader.count(1, "count of time stamps")?;
        let settled = (0..count).map(|_| reader.uvarint("time stamp")).collect::<Result<_, _>>()?;
        let count = reader.count(16, "count of files")?;
        let records = (0..count).map(|_| read_record(&mut reader, real)).collect::<Result<_, _>>()?;
        Ok(Self { is_dormant, floor_ns, settled, records, session: bytes[reader.position()..].to_vec() })
    }
}

fn put_record(out: &mut Vec<u8>, record: &Record, real: &Path) {
    let flags = [record.is_size_final, record.is_released, record.has_little_endian_mark];
    out.push(flags.iter().enumerate().map(|(bit, &is_set)| u8::from(is_set) << bit).sum());
    out.push(match record.packing {
        None => 0,
        Some(Packing::Gzip) => 1,
        Some(Packing::Zlib) => 2,
        Some(Packing::Bzip2) => 3,
    });
    put_uvarint(out, record.identity.device);
    put_uvarint(out, record.identity.inode);
    put_ivarint(out, record.identity.born_ns);
    put_path(out, record.path.strip_prefix(names::folder_of(real)).unwrap_or(&record.path));
    for digest in [record.head, record.tail] {
        put_uvarint(out, digest.bytes as u64);
        out.extend(digest.hash.to_le_bytes());
    }
    [record.offset, record.size, record.finished_bytes].into_iter().for_each(|number| put_uvarint(out, number));
    put_ivarint(out, record.modified_ns);
}

fn read_record(reader: &mut Reader<'_>, real: &Path) -> Result<Record, Error> {
    let at = reader.position();
    let flags = reader.u8("flags")?;
    let packing = match reader.u8("packing")? {
        0 => None,
        1 => Some(Packing::Gzip),
        2 => Some(Packing::Zlib),
        3 => Some(Packing::Bzip2),
        value => return Err(Error::Unknown { what: "packing", value: value.into(), at }),
    };
    let (device, inode) = (reader.uvarint("device")?, reader.uvarint("inode")?);
    let record = Record {
        identity: Identity { device, inode, born_ns: reader.ivarint("birth")? },
        path: names::folder_of(real).join(read_path(reader)?),
        packing,
        head: read_digest(reader, HEAD_BYTES)?,
        tail: read_digest(reader, TAIL_BYTES)?,
        offset: reader.uvarint("offset")?,
        size: reader.uvarint("size")?,
        finished_bytes: reader.uvarint("finished length")?,
        modified_ns: reader.ivarint("last write")?,
        is_size_final: flags & 1 != 0,
        is_released: flags & 2 != 0,
        has_little_endian_mark: flags & 4 != 0,
    };
    if record.tail.bytes as u64 > record.offset || record.offset.max(record.size) > i64::MAX as u64 {
        return Err(Error::Invalid { what: "offset", at });
    }
    Ok(record)
}

fn read_digest(reader: &mut Reader<'_>, bytes_max: usize) -> Result<Digest, Error> {
    let at = reader.position();
    let bytes = usize::try_from(reader.uvarint("digest")?).ok().filter(|&bytes| bytes <= bytes_max);
    Ok(Digest { bytes: bytes.ok_or(Error::Invalid { what: "digest", at })?, hash: reader.u64("hash")? })
}

pub(super) fn write_job(start: Start, boot: u64) -> Vec<u8> {
    let mut out = vec![VERSION];
    put_ivarint(&mut out, start.since_ns);
    put_ivarint(&mut out, start.blind_ns);
    out.extend(boot.to_le_bytes());
    out
}

pub(super) fn read_job(bytes: &[u8]) -> Result<(Start, u64), Error> {
    let mut reader = open(bytes)?;
    let start = Start { since_ns: reader.ivarint("first start")?, blind_ns: reader.ivarint("time of loss")? };
    Ok((start, reader.u64("boot")?))
}

pub(super) fn write_extent(extent: Extent) -> Vec<u8> {
    let mut out = vec![VERSION];
    put_uvarint(&mut out, extent.number);
    put_uvarint(&mut out, extent.bytes.into());
    out
}

pub(super) fn read_extent(bytes: &[u8]) -> Result<Extent, Error> {
    let mut reader = open(bytes)?;
    let number = reader.uvarint("number")?;
    let invalid = Error::Invalid { what: "length", at: reader.position() };
    Ok(Extent { number, bytes: u32::try_from(reader.uvarint("length")?).map_err(|_| invalid)? })
}

pub(super) fn write_ledger(ledger: &Ledger, out: &mut Vec<u8>) {
    out.push(VERSION);
    ledger.totals.iter().for_each(|total| put_uvarint(out, *total));
    put_uvarint(out, ledger.entries.len() as u64);
    for entry in &ledger.entries {
        put_path(out, &entry.path);
        put_bytes(out, entry.pod.as_deref().unwrap_or_default().as_bytes());
        out.push(entry.reason as u8);
        put_uvarint(out, entry.bytes);
        out.push(u8::from(entry.is_exact));
        put_ivarint(out, entry.time_ns);
    }
}

pub(super) fn read_ledger(bytes: &[u8]) -> Result<Ledger, Error> {
    let mut reader = open(bytes)?;
    let mut ledger = Ledger::default();
    for total in &mut ledger.totals {
        *total = reader.uvarint("total")?;
    }
    for _ in 0..reader.count(6, "count of losses")? {
        let path = read_path(&mut reader)?;
        let pod = read_pod(&mut reader)?;
        let unknown = Error::Invalid { what: "reason", at: reader.position() };
        let reason = *Reason::ALL.get(usize::from(reader.u8("reason")?)).ok_or(unknown)?;
        let bytes = reader.uvarint("bytes")?;
        let is_exact = reader.u8("exactness")? == 1;
        ledger.entries.push(Entry { path, pod, reason, bytes, is_exact, time_ns: reader.ivarint("time")? });
    }
    Ok(ledger)
}

fn open(bytes: &[u8]) -> Result<Reader<'_>, Error> {
    let mut reader = Reader::new(bytes);
    match reader.u8("version")? {
        VERSION => Ok(reader),
        value => Err(Error::Unknown { what: "version", value: value.into(), at: 0 }),
    }
}

fn put_path(out: &mut Vec<u8>, path: &Path) {
    put_bytes(out, path.as_os_str().as_bytes());
}

fn read_path(reader: &mut Reader<'_>) -> Result<PathBuf, Error> {
    Ok(OsStr::from_bytes(reader.bytes("path")?).into())
}

fn read_pod(reader: &mut Reader<'_>) -> Result<Option<String>, Error> {
    Ok(Some(reader.str("pod")?.to_owned()).filter(|pod| !pod.is_empty()))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_place_keeps_its_bytes_and_a_cut_one_is_refused() {
        let real = PathBuf::from("/a/0.log");
        let record = Record {
            identity: Identity { device: 1, inode: 2, born_ns: 3 },
            path: "/a/0.log.1.gz".into(),
            packing: Some(Packing::Gzip),
            head: Digest { bytes: 4, hash: 5 },
            tail: Digest { bytes: 6, hash: 7 },
            offset: 8,
            size: 9,
            is_size_final: true,
            finished_bytes: 10,
            modified_ns: 11,
            is_released: false,
            has_little_endian_mark: true,
        };
        let mut bytes = Vec::new();
        Place::write(
            &Chain::restore(real.clone(), vec![record.clone()], vec![12], 13, Instant::now()),
            true,
            &mut bytes,
        );
        let expected = "01011a010c0105010102060a302e6c6f672e312e677a04050000000000000006070000000000000008090a16";
        assert_eq!(hex::encode(&bytes), expected);
        let place = Place { is_dormant: true, floor_ns: 13, settled: vec![12], records: vec![record], session: vec![] };
        assert_eq!(Place::read(&bytes, &real), Ok(place));
        assert!((0..bytes.len()).all(|length| Place::read(&bytes[..length], &real).is_err()));
    }

    #[test]
    fn an_extent_keeps_its_bytes() {
        let extent = Extent { number: 2, bytes: 300 };
        let bytes = write_extent(extent);
        assert_eq!((hex::encode(&bytes).as_str(), read_extent(&bytes)), ("0102ac02", Ok(extent)));
        // Release 0.2.0 reads an unknown key as a job. It must take it for lost positions, or it would repeat lines.
        assert!(read_job(&write_extent(Extent { number: 1 << 14, bytes: u32::MAX })).is_err());
    }
}
