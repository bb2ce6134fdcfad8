//! The acknowledged checkpoints, and the progress of each queue. See docs/formats/agent-outbox.md.
//!
//! ```text
//! positions.a and positions.b, version 1, little-endian
//!   0   4  magic "TRAP"
//!   4   1  version
//!   5   3  zero
//!   8   4  crc32 of the bytes 0 to 7
//!  12   4  length of the fields
//!  16   4  crc32 of the fields
//!  20  ..  fields: generation (8), durable_end (8), folded_end (8),
//!                  count (varint) of: protocol (1), tenant (bytes), first waiting record (8),
//!                  count (varint) of: key (bytes), state (bytes),
//!                  and only if there are losses:
//!                  count (varint) of: protocol (1), reason (bytes), items and bytes (varints), time (8),
//!                                     detail (bytes),
//!                  count (varint) of: hash of a damage (8)
//!      ..  padding of any content
//! ```
use std::collections::BTreeMap;

use trine_store::codec::{self, Reader, put_bytes, put_uvarint};

use super::backlog::QueueKey;
use super::protocol::Protocol;
use super::record::Checkpoints;
use super::segment::{self, UnknownVersion};
use super::shared::{Losses, Lost};

/// The two generations. One is written only after the other is synced, so a power cut tears at most one.
pub(super) const NAMES: [&str; 2] = ["positions.a", "positions.b"];
const MAGIC: &[u8; 4] = b"TRAP";
const VERSION: u8 = 1;

/// Content of a positions file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Positions {
    /// Rises with each write.
    pub(super) generation: u64,
    /// All appends below this number were on disk.
    pub(super) durable_end: u64,
    /// The checkpoints are those of all appends below this number, and all of these are acknowledged.
    pub(super) folded_end: u64,
    /// The first record with an unacknowledged request, for each queue that had one.
    pub(super) waiting: BTreeMap<QueueKey, u64>,
    pub(super) checkpoints: Checkpoints,
    /// Saved with the progress of the queues, so that a request which a crash repeats is counted once.
    pub(super) losses: Losses,
    /// Hashes of the damaged places of segments that the losses include.
    pub(super) damages: Vec<u64>,
}

impl Positions {
    /// Whether the requests of a queue in this record need not be sent again.
    pub(super) fn is_acknowledged(&self, queue: &QueueKey, record: u64) -> bool {
        record < self.waiting.get(queue).copied().unwrap_or(self.durable_end)
    }

    /// All appends below this number were acknowledged.
    pub(super) fn acknowledged_end(&self) -> u64 {
        self.waiting.values().copied().min().unwrap_or(self.durable_end)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut fields = [self.generation, self.durable_end, self.folded_end].map(u64::to_le_bytes).concat();
        put_uvarint(&mut fields, self.waiting.len() as u64);
        for (queue, record) in &self.waiting {
            fields.push(queue.protocol as u8);
            put_bytes(&mut fields, queue.tenant.as_bytes());
            fields.extend(record.to_le_bytes());
        }
        put_uvarint(&mut fields, self.checkpoints.len() as u64);
        for (key, state) in &self.checkpoints {
            put_bytes(&mut fields, key.as_bytes());
            put_bytes(&mut fields, state);
        }
        if !self.losses.is_empty() {
            self.put_losses(&mut fields);
        }
        let frame = [fields.len() as u32, crc32fast::hash(&fields)].map(u32::to_le_bytes).concat();
        [segment::file_header(MAGIC, VERSION), frame, fields].concat()
    }

    fn put_losses(&self, fields: &mut Vec<u8>) {
        put_uvarint(fields, self.losses.len() as u64);
        for ((protocol, reason), lost) in &self.losses {
            fields.push(protocol.map_or(0, |protocol| protocol as u8));
            put_bytes(fields, reason.as_bytes());
            put_uvarint(fields, lost.items);
            put_uvarint(fields, lost.bytes);
            fields.extend(lost.time_ns.to_le_bytes());
            put_bytes(fields, lost.detail.as_bytes());
        }
        put_uvarint(fields, self.damages.len() as u64);
        fields.extend(self.damages.iter().flat_map(|hash| hash.to_le_bytes()));
    }

    /// Returns `None` for a torn, zeroed or damaged file.
    pub(super) fn decode(bytes: &[u8]) -> Result<Option<Self>, UnknownVersion> {
        let fields = || {
            let mut reader = Reader::new(&bytes[segment::HEADER_BYTES..]);
            let length = reader.u32("length").ok()? as usize;
            let checksum = reader.u32("checksum").ok()?;
            let fields = reader.take(length, "fields").ok().filter(|fields| crc32fast::hash(fields) == checksum)?;
            Self::decode_fields(fields).ok()
        };
        Ok(segment::has_header(bytes, MAGIC, VERSION)?.then(fields).flatten())
    }

    pub(super) fn decode_fields(bytes: &[u8]) -> Result<Self, codec::Error> {
        let mut reader = Reader::new(bytes);
        let generation = reader.u64("generation")?;
        let durable_end = reader.u64("durable end")?;
        let folded_end = reader.u64("folded end")?;
        let mut positions = Self { generation, durable_end, folded_end, ..Self::default() };
        for _ in 0..reader.count(10, "queues")? {
            let invalid = codec::Error::Invalid { what: "protocol", at: reader.position() };
            let protocol = Protocol::from_number(reader.u8("protocol")?).ok_or(invalid)?;
            let queue = QueueKey { protocol, tenant: reader.str("tenant")?.into() };
            positions.waiting.insert(queue, reader.u64("record")?);
        }
        for _ in 0..reader.count(2, "checkpoints")? {
            positions.checkpoints.insert(reader.str("key")?.into(), reader.bytes("state")?.into());
        }
        if !reader.is_empty() {
            positions.read_losses(&mut reader)?;
        }
        Ok(positions)
    }

    fn read_losses(&mut self, reader: &mut Reader<'_>) -> Result<(), codec::Error> {
        for _ in 0..reader.count(13, "losses")? {
            let key = (Protocol::from_number(reader.u8("protocol")?), reader.str("reason")?.to_owned().into());
            let (items, bytes, time_ns) = (reader.uvarint("items")?, reader.uvarint("bytes")?, reader.u64("time")?);
            let detail = reader.str("detail")?.to_owned();
            self.losses.insert(key, Lost { items, bytes, detail, time_ns: time_ns as i64 });
        }
        for _ in 0..reader.count(8, "damages")? {
            self.damages.push(reader.u64("damage")?);
        }
        Ok(())
    }
}
