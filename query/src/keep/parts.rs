//! Writes stored rows into parts of another tenant, with the bytes that they came with.
use hashbrown::HashMap;
use trine_store::codec::{put_bytes, put_ivarint};
use trine_store::model::attrs::put_column;
use trine_store::model::{SLOTS, Signal, Slot, key_hash};
use trine_store::part::{PART_BODY_BYTES_TARGET, RowsPartBuilder};
use trine_store::rows::{Row, ValueRef};

use super::{Found, Frame, Target};
use crate::error::Result;
use crate::fragment::Sink;
use crate::memory::{Account, Charge};

/// Max parts that grow at a time.
const OPEN_MAX: u32 = 32;

/// The encoded attributes of one row.
#[derive(Default)]
pub(crate) struct Encoded {
    count: u64,
    names: Vec<u8>,
    values: Vec<u8>,
}

impl Encoded {
    /// Takes the next row, and returns the bytes of its values.
    pub(crate) fn fill(&mut self, row: Row<'_>) -> Result<usize> {
        let Self { count, names, values } = self;
        *count = 0;
        names.clear();
        values.clear();
        row.for_each_attr(&mut |attr| {
            *count += 1;
            put_column(names, attr.scope, attr.value.value_type(), attr.key);
            match attr.value {
                ValueRef::Str(text) => put_bytes(values, text.as_bytes()),
                ValueRef::Bool(flag) => values.push(u8::from(flag)),
                ValueRef::Int(number) => put_ivarint(values, number),
                ValueRef::Double(number) => values.extend_from_slice(&number.to_le_bytes()),
                ValueRef::Bytes(bytes) => put_bytes(values, bytes),
                ValueRef::Nested(_, bytes) => values.extend_from_slice(bytes),
                ValueRef::Empty => {}
            }
        })?;
        Ok(values.len())
    }
}

struct Open {
    builder: RowsPartBuilder,
    streams: HashMap<Vec<u8>, u32>,
}

/// Sends each part once it is full.
pub(crate) struct Parts<'a, 's> {
    signal: Signal,
    pub(crate) tenant: &'a str,
    /// Traces that the next frame names.
    pub(crate) found: Vec<Found>,
    open: Vec<Option<Open>>,
    row: Encoded,
    sink: &'a mut Sink<'s>,
    _held: Charge,
}

impl<'a, 's> Parts<'a, 's> {
    pub(crate) fn new(signal: Signal, target: &'a Target, memory: &Account, sink: &'a mut Sink<'s>) -> Result<Self> {
        let open: Vec<Option<Open>> = (0..target.shards.clamp(1, OPEN_MAX)).map(|_| None).collect();
        let held = memory.charge((3 * open.len() * PART_BODY_BYTES_TARGET) as u64)?;
        Ok(Self { signal, tenant: &target.tenant, found: Vec::new(), open, row: Encoded::default(), sink, _held: held })
    }

    /// Adds a row whose copy has this slot.
    pub(crate) fn push(&mut self, slot: Slot, row: Row<'_>) -> Result<()> {
        let at = usize::from(slot.0) * self.open.len() / usize::from(SLOTS);
        let key = row.stream().key();
        let body: &[u8] = if self.signal == Signal::Logs { row.body()? } else { &[] };
        let bytes = self.row.fill(row)? + self.row.names.len() + key.len() + body.len();
        // A long row travels alone, as it did the first time.
        if self.open[at].as_ref().is_some_and(|open| open.builder.bytes_len() + bytes > PART_BODY_BYTES_TARGET) {
            self.send(at)?;
        }
        let (signal, tenant) = (self.signal, self.tenant);
        let new = || Open { builder: RowsPartBuilder::new(signal, tenant), streams: HashMap::new() };
        let Open { builder, streams } = self.open[at].get_or_insert_with(new);
        let stream = *streams.entry_ref(key).or_insert_with(|| builder.stream(key_hash(tenant, key), key));
        builder.encoded_row(stream, row.time_ns(), body, (self.row.count, &self.row.names, &self.row.values));
        Ok(())
    }

    /// Sends the rest.
    pub(crate) fn finish(mut self) -> Result<()> {
        (0..self.open.len()).try_for_each(|at| self.send(at))
    }

    fn send(&mut self, at: usize) -> Result<()> {
        let Some(open) = self.open[at].take() else { return Ok(()) };
        let frame =
            Frame { part: open.builder.finish().into(), found: std::mem::take(&mut self.found), ..Frame::default() };
        (self.sink)(frame.bytes())
    }
}
