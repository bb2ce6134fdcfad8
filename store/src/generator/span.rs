//! Reads the values that a plan needs from the spans of a part (`docs/formats/part.md`).
//!
//! The part was checked before, so one pass suffices. It copies no key and checks no text again.
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::labels::Cell;
use super::plan::{DURATION, KIND, SPAN_ID, STATUS, Slot, Slots, TRACE_ID, TRACE_STATE};
use crate::codec::{Error, Reader};
use crate::model::value::read_type;
use crate::model::{Scope, ValueType, sampling};

/// A longer duration comes from a start that was never set. It counts as 0, as a negative one does.
const DURATION_NS_MAX: i64 = 365 * 86_400 * 1_000_000_000;
const KINDS: [&str; 6] = [
    "SPAN_KIND_UNSPECIFIED",
    "SPAN_KIND_INTERNAL",
    "SPAN_KIND_SERVER",
    "SPAN_KIND_CLIENT",
    "SPAN_KIND_PRODUCER",
    "SPAN_KIND_CONSUMER",
];
const STATUSES: [&str; 3] = ["STATUS_CODE_UNSET", "STATUS_CODE_OK", "STATUS_CODE_ERROR"];
/// Bytes that OTLP needs beyond the values: for times and status, for a field, and for an attribute beside its key.
const OTLP_SPAN_BYTES: usize = 15;
const OTLP_FIELD_BYTES: usize = 1;
const OTLP_ATTRIBUTE_BYTES: usize = 7;

/// One span with its resource. Both have a value for each slot.
#[derive(Debug)]
pub(super) struct Span<'s, 'a> {
    /// Key of the stream.
    pub(super) stream: &'a [u8],
    /// Position of the stream in the part.
    pub(super) stream_position: usize,
    pub(super) resource: &'s [Cell<'a>],
    pub(super) own: &'s [Cell<'a>],
    start_ns: i64,
    /// Estimate of the span's size in OTLP.
    pub(super) bytes: usize,
}

impl<'a> Span<'_, 'a> {
    /// The resource's value, or else the span's.
    pub(super) fn get(&self, slot: Slot) -> Cell<'a> {
        self.resource[slot].or(self.own[slot])
    }

    /// The value of the first slot that has one.
    pub(super) fn first(&self, slots: &[Slot]) -> Cell<'a> {
        slots.iter().map(|slot| self.get(*slot)).find(Cell::is_set).unwrap_or_default()
    }

    pub(super) fn trace_id(&self) -> [u8; 16] {
        self.own[TRACE_ID].id().unwrap_or_default()
    }

    /// Hash of the natural key: trace id, span id and kind.
    pub(super) fn identity(&self) -> u64 {
        self.hash(self.own[SPAN_ID].id().unwrap_or_default(), self.own[KIND].int())
    }

    /// Hash of the trace id and the span id in `slot`.
    pub(super) fn link(&self, slot: Slot) -> Option<u64> {
        self.own[slot].id().map(|id| self.hash(id, 0))
    }

    fn hash(&self, span_id: [u8; 8], kind: i64) -> u64 {
        let mut ids = [0; 32];
        ids[..16].copy_from_slice(&self.trace_id());
        ids[16..24].copy_from_slice(&span_id);
        ids[24..].copy_from_slice(&kind.to_le_bytes());
        xxh3_64(&ids)
    }

    /// The end, or the start if that is later.
    pub(super) fn end_ns(&self) -> i64 {
        self.start_ns.saturating_add(self.own[DURATION].int().max(0))
    }

    pub(super) fn duration_ns(&self) -> i64 {
        plausible_ns(self.own[DURATION].int())
    }

    pub(super) fn kind_name(&self) -> &'static str {
        KINDS.get(self.own[KIND].int() as usize).unwrap_or(&KINDS[0])
    }

    pub(super) fn status_name(&self) -> &'static str {
        STATUSES.get(self.own[STATUS].int() as usize).unwrap_or(&STATUSES[0])
    }

    /// Number of spans that this one stands for, by its trace state or else by an attribute with the sampling ratio.
    pub(super) fn weight(&self, by_threshold: bool, ratio: Option<Slot>) -> f64 {
        let from_state = match self.own[TRACE_STATE] {
            Cell::Text(state) if by_threshold => std::str::from_utf8(state).ok().and_then(sampling::threshold_ratio),
            _ => None,
        };
        let ratio = from_state.or_else(|| match self.own[ratio?].or(self.resource[ratio?]) {
            Cell::Double(ratio) => Some(ratio),
            _ => None,
        });
        sampling::weight(ratio)
    }
}

/// The duration, or 0 for one that no span has.
pub(super) fn plausible_ns(duration_ns: i64) -> i64 {
    if (0..=DURATION_NS_MAX).contains(&duration_ns) { duration_ns } else { 0 }
}

/// Reads the number of a column's scope, its type and its key.
pub(super) fn column<'a>(r: &mut Reader<'a>) -> Result<(u8, ValueType, &'a [u8]), Error> {
    Ok((r.u8("attribute scope")?, read_type(r)?, r.bytes("attribute key")?))
}

/// Columns of all shapes of a part.
#[derive(Debug, Default)]
struct Shapes {
    columns: Vec<(ValueType, Option<Slot>)>,
    /// Each shape's columns, and the bytes that OTLP adds to their values.
    shapes: Vec<(Range<usize>, usize)>,
}

impl Shapes {
    fn read(r: &mut Reader<'_>, slots: &Slots) -> Result<Self, Error> {
        let mut all = Self::default();
        for _ in 0..r.count(1, "shapes count")? {
            let first = all.columns.len();
            let mut bytes = OTLP_SPAN_BYTES;
            for _ in 0..r.count(3, "columns count")? {
                let (scope, value_type, key) = column(r)?;
                let is_field = scope == Scope::Intrinsic as u8;
                bytes += if is_field { OTLP_FIELD_BYTES } else { OTLP_ATTRIBUTE_BYTES + key.len() };
                all.columns.push((value_type, slots.find(scope, key)));
            }
            all.shapes.push((first..all.columns.len(), bytes));
        }
        Ok(all)
    }
}

fn read_resource<'a>(stream: &'a [u8], slots: &Slots, cells: &mut [Cell<'a>]) -> Result<(), Error> {
    cells.fill(Cell::Absent);
    let mut r = Reader::new(stream);
    while !r.is_empty() {
        let (scope, value_type, key) = column(&mut r)?;
        let cell = Cell::read(&mut r, value_type)?;
        if let Some(slot) = slots.find(scope, key) {
            cells[slot] = cells[slot].or(cell);
        }
    }
    Ok(())
}

/// Visits the spans of a body in their order.
pub(super) fn for_each<'a>(
    slots: &Slots,
    streams: &[&'a [u8]],
    body: &'a [u8],
    mut visit: impl FnMut(&Span<'_, 'a>),
) -> Result<(), Error> {
    let mut r = Reader::new(body);
    let Shapes { columns, shapes } = Shapes::read(&mut r, slots)?;
    let mut cells = vec![Cell::Absent; 2 * slots.count()];
    let (resource, own) = cells.split_at_mut(slots.count());
    let mut last_stream = None;
    let mut start_ns = 0i64;
    for _ in 0..r.count(4, "rows count")? {
        let at = r.position();
        let stream_position = r.uvarint("stream position")? as usize;
        let found = streams.get(stream_position).zip(shapes.get(r.uvarint("shape position")? as usize));
        let (&stream, (shape, added_bytes)) = found.ok_or(Error::Invalid { what: "stream or shape position", at })?;
        // Spans of one resource come in a row.
        if last_stream.replace(stream_position) != Some(stream_position) {
            read_resource(stream, slots, resource)?;
        }
        start_ns = start_ns.wrapping_add(r.ivarint("row time")?);
        r.bytes("row body")?;
        let values_at = r.position();
        own.fill(Cell::Absent);
        for (value_type, slot) in &columns[shape.clone()] {
            // Most values are texts that no plan needs.
            if slot.is_none() && *value_type == ValueType::Str {
                r.bytes("string value")?;
                continue;
            }
            let cell = Cell::read(&mut r, *value_type)?;
            if let Some(slot) = *slot {
                own[slot] = own[slot].or(cell);
            }
        }
        let bytes = r.position() - values_at + added_bytes;
        visit(&Span { stream, stream_position, resource, own, start_ns, bytes });
    }
    Ok(())
}
