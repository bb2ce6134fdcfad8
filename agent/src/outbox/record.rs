//! One record of a segment: checkpoints and requests under one checksum. See docs/formats/agent-outbox.md.
//!
//! ```text
//! record, little-endian
//!   0   4  magic "TRAR"
//!   4   1  kind            0 changes, 1 snapshot: the marks replace all checkpoints
//!   5   3  appends         count of the appends in it
//!   8   8  number          of its first append
//!  16   4  written         Unix seconds
//!  20   4  payload_bytes
//!  24   4  crc32           of the payload
//!  28   4  crc32           of the segment's number (8), the record's offset (8) and the bytes 0 to 27
//!  32  ..  payload         count (varint), marks, then requests up to the end
//!
//! mark     key (bytes), 0 for a removal or 1 and the state (bytes)        bytes: length (varint), content
//! request  length (4) and crc32 (4) of the rest, protocol (1), streams (4), items (varint), tenant (bytes), body
//! ```
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use trine_store::codec::{self, Reader, put_bytes, put_uvarint};

use super::protocol::Protocol;

pub(super) const MAGIC: &[u8; 4] = b"TRAR";
pub(super) const HEADER_BYTES: usize = 32;
/// Streams of a request that no other request of its queue may overtake or pass.
pub(super) const ALL_STREAMS: u32 = u32::MAX;

/// A new state of a checkpoint, or its removal.
pub(super) type Mark = (Arc<str>, Option<Arc<[u8]>>);
/// States of the sources by their keys.
pub(super) type Checkpoints = BTreeMap<Arc<str>, Arc<[u8]>>;

/// Fields of a record's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) is_snapshot: bool,
    /// Number of the first append.
    pub(super) number: u64,
    /// Number behind that of the last append. A snapshot has no append.
    pub(super) end: u64,
    pub(super) written_s: u32,
}

/// All that a record says about a request, but for its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head<'a> {
    pub(super) protocol: Protocol,
    /// One bit for each stream, by its hash. Requests without a common bit have no common stream.
    pub(super) streams: u32,
    pub(super) items: u64,
    /// Empty for the tenant of the client.
    pub(super) tenant: &'a str,
}

/// A decoded payload.
#[derive(Debug, Default)]
pub(super) struct Payload<'a> {
    marks: Vec<(&'a str, Option<&'a [u8]>)>,
    /// Each request with its place, counted from the start of the record.
    pub(super) requests: Vec<(Head<'a>, Range<usize>)>,
}

/// Bytes of a record that is being made.
#[derive(Debug)]
pub(super) struct RecordBuilder {
    bytes: Vec<u8>,
}

impl RecordBuilder {
    pub(super) fn new<'a>(marks: impl ExactSizeIterator<Item = (&'a str, Option<&'a [u8]>)>) -> Self {
        let mut bytes = vec![0; HEADER_BYTES];
        put_uvarint(&mut bytes, marks.len() as u64);
        for (key, state) in marks {
            put_bytes(&mut bytes, key.as_bytes());
            bytes.push(u8::from(state.is_some()));
            state.into_iter().for_each(|state| put_bytes(&mut bytes, state));
        }
        Self { bytes }
    }

    /// Compresses a message and adds it.
    pub(super) fn add(&mut self, head: &Head<'_>, message: &[u8]) -> io::Result<()> {
        let bytes = &mut self.bytes;
        let start = bytes.len();
        bytes.extend([0; 8]);
        bytes.push(head.protocol as u8);
        bytes.extend(head.streams.to_le_bytes());
        put_uvarint(bytes, head.items);
        put_bytes(bytes, head.tenant.as_bytes());
        head.protocol.compress(message, bytes)?;
        let (frame, rest) = bytes[start..].split_at_mut(8);
        frame[..4].copy_from_slice(&length(rest)?.to_le_bytes());
        frame[4..].copy_from_slice(&crc32fast::hash(rest).to_le_bytes());
        Ok(())
    }

    /// Adds a request of another record as it is. Returns its offset in this record.
    pub(super) fn copy(&mut self, request: &[u8]) -> usize {
        self.bytes.extend_from_slice(request);
        self.bytes.len() - request.len()
    }

    /// The record for one place. It is valid nowhere else, so a log line cannot pose as a record.
    pub(super) fn finish(mut self, header: Header, segment: u64, offset: u64) -> io::Result<Vec<u8>> {
        let (head, payload) = self.bytes.split_at_mut(HEADER_BYTES);
        head[..4].copy_from_slice(MAGIC);
        head[4] = u8::from(header.is_snapshot);
        head[5..8].copy_from_slice(&(header.end - header.number).to_le_bytes()[..3]);
        head[8..16].copy_from_slice(&header.number.to_le_bytes());
        head[16..20].copy_from_slice(&header.written_s.to_le_bytes());
        head[20..24].copy_from_slice(&length(payload)?.to_le_bytes());
        head[24..28].copy_from_slice(&crc32fast::hash(payload).to_le_bytes());
        let checksum = header_checksum(&head[..28], segment, offset);
        head[28..].copy_from_slice(&checksum.to_le_bytes());
        Ok(self.bytes)
    }
}

/// Length of a request or a payload. Half of the field's range leaves room for the offsets of a segment.
fn length(bytes: &[u8]) -> io::Result<u32> {
    i32::try_from(bytes.len()).map(i32::unsigned_abs).map_err(|_| io::ErrorKind::FileTooLarge.into())
}

fn header_checksum(header: &[u8], segment: u64, offset: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&segment.to_le_bytes());
    hasher.update(&offset.to_le_bytes());
    hasher.update(header);
    hasher.finalize()
}

/// Size of the record whose header is at the start of `bytes`. `None` if there is no whole header.
pub(super) fn size(bytes: &[u8], segment: u64, offset: u64) -> Option<usize> {
    let header = bytes.get(..HEADER_BYTES).filter(|header| header.starts_with(MAGIC))?;
    let payload_bytes = Reader::new(&header[20..]).u32("length").ok()? as usize;
    let is_whole = header[28..] == header_checksum(&header[..28], segment, offset).to_le_bytes();
    HEADER_BYTES.checked_add(payload_bytes).filter(|_| is_whole)
}

/// Reads the record at the start of `bytes`, and gives its size. `None` if there is no whole record.
pub(super) fn decode(bytes: &[u8], segment: u64, offset: u64) -> Option<(Header, Payload<'_>, usize)> {
    let size = size(bytes, segment, offset)?;
    let mut reader = Reader::new(&bytes[MAGIC.len()..]);
    let [kind, low, middle, high] = reader.array::<4>("kind").ok()?;
    let number = reader.u64("number").ok()?;
    let written_s = reader.u32("time").ok()?;
    reader.u32("length").ok()?;
    let checksum = reader.u32("checksum").ok()?;
    let payload = bytes.get(HEADER_BYTES..size).filter(|payload| crc32fast::hash(payload) == checksum)?;
    let end = number.checked_add(u32::from_le_bytes([low, middle, high, 0]).into())?;
    let header = Header { is_snapshot: kind == 1, number, end, written_s };
    Some((header, Payload::decode(payload).ok()?, size))
}

impl<'a> Payload<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, codec::Error> {
        let mut reader = Reader::new(bytes);
        let mut payload = Self::default();
        for _ in 0..reader.count(2, "marks")? {
            let key = reader.str("key")?;
            let state = if reader.u8("kind of mark")? == 0 { None } else { Some(reader.bytes("state")?) };
            payload.marks.push((key, state));
        }
        while !reader.is_empty() {
            let start = HEADER_BYTES + reader.position();
            let length = reader.u32("length of a request")? as usize;
            reader.u32("checksum of a request")?;
            let head = Head::decode(&mut Reader::new(reader.take(length, "request")?))?;
            payload.requests.push((head, start..HEADER_BYTES + reader.position()));
        }
        Ok(payload)
    }

    /// Brings checkpoints to their state behind this record.
    pub(super) fn apply(&self, header: Header, checkpoints: &mut Checkpoints) {
        if header.is_snapshot {
            checkpoints.clear();
        }
        for (key, state) in &self.marks {
            match state {
                Some(state) => checkpoints.insert((*key).into(), (*state).into()),
                None => checkpoints.remove(*key),
            };
        }
    }
}

impl<'a> Head<'a> {
    fn decode(reader: &mut Reader<'a>) -> Result<Self, codec::Error> {
        let number = reader.u8("protocol")?;
        let unknown = codec::Error::Unknown { what: "protocol", value: number.into(), at: 0 };
        let protocol = Protocol::from_number(number).ok_or(unknown)?;
        let streams = reader.u32("streams")?;
        let items = reader.uvarint("items")?;
        Ok(Self { protocol, streams, items, tenant: reader.str("tenant")? })
    }
}

/// Reads one request by itself. Returns the offset of its body, or `None` if it is damaged.
pub(super) fn decode_request(bytes: &[u8]) -> Option<(Head<'_>, usize)> {
    let mut reader = Reader::new(bytes);
    let length = reader.u32("length").ok()? as usize;
    let checksum = reader.u32("checksum").ok()?;
    if length != reader.remaining() || crc32fast::hash(&bytes[8..]) != checksum {
        return None;
    }
    Some((Head::decode(&mut reader).ok()?, reader.position()))
}

/// Applies the marks of a batch.
pub(super) fn apply(marks: &[Mark], checkpoints: &mut Checkpoints) {
    for (key, state) in marks {
        match state {
            Some(state) => checkpoints.insert(key.clone(), state.clone()),
            None => checkpoints.remove(key),
        };
    }
}
