//! Columns of the events of a granule's spans. They are a granule of their own, with one row for each event.
use crate::codec::{self, Reader};
use crate::model::attrs::read_column;
use crate::model::{Scope, Signal, intrinsic};
use crate::rows::columns::{Chunk, Mask};
use crate::rows::error::{Error, Result};
use crate::rows::granule::GranuleBuilder;
use crate::rows::row::{AttrRef, ValueRef};
use crate::rows::tail::read_value;

/// Longer values, such as stack traces, are not stored a second time.
const VALUE_BYTES_MAX: usize = 128;
/// A granule whose events have more distinct attributes gets no columns of events.
const COLUMNS_MAX: usize = 256;

/// The events of a chunk. A row has the event's attributes, and its name as the intrinsic [`intrinsic::NAME`].
/// [`ValueRef::Empty`] stands for any value that only the span has.
#[derive(Debug)]
pub struct EventColumns<'a> {
    pub chunk: Chunk<'a>,
    /// For each event, the row of its span.
    pub spans: Vec<u32>,
}

impl<'a> EventColumns<'a> {
    pub(super) fn open(chunk: Chunk<'a>, span_count: u32) -> Result<Self> {
        let spans = chunk.times()?.iter().map(|row| u32::try_from(*row).ok().filter(|row| *row < span_count));
        let spans = spans.collect::<Option<_>>().ok_or(Error::Mismatch { region: "events" })?;
        Ok(Self { chunk, spans })
    }

    /// The events of some spans.
    pub fn of_spans(&self, spans: &Mask) -> Mask {
        let mut events = Mask::all(self.chunk.rows());
        events.retain(|event| spans.contains(self.spans[event as usize]));
        events
    }
}

/// Collects the events of a chunk's spans; `None` if they get no columns.
pub(super) fn collect(spans: &Chunk<'_>, zstd_level: i32) -> Result<Option<GranuleBuilder>> {
    let encoded = spans.values(Scope::Intrinsic, intrinsic::EVENTS)?;
    if encoded.count() == 1 {
        return Ok(None);
    }
    let mut builder = GranuleBuilder::new(Signal::Logs, zstd_level);
    for row in 0..spans.rows() {
        // Bytes that are no events must not stop a seal. The query that reads them reports them.
        if push_events(row, encoded.bytes(row), &mut builder).is_err() || builder.column_count() > COLUMNS_MAX {
            return Ok(None);
        }
    }
    Ok((builder.rows() > 0).then_some(builder))
}

/// Reads the form of [`crate::model::events::encode_events`] without allocating.
fn push_events(row: u32, encoded: &[u8], builder: &mut GranuleBuilder) -> std::result::Result<(), codec::Error> {
    let mut events = Reader::new(encoded);
    while !events.is_empty() {
        events.ivarint("event time")?;
        let name = ValueRef::Str(events.str("event name")?);
        events.uvarint("event dropped count")?;
        builder.begin_row(0, i64::from(row), [0; 16], &[]);
        builder.push_attr(AttrRef { scope: Scope::Intrinsic, key: intrinsic::NAME, value: short(name) });
        let bytes = events.bytes("event attributes")?;
        let mut attrs = Reader::new(bytes);
        while !attrs.is_empty() {
            let (_, value_type, key) = read_column(&mut attrs)?;
            let value = short(read_value(&mut attrs, bytes, value_type)?);
            builder.push_attr(AttrRef { scope: Scope::Event, key, value });
        }
        builder.end_row();
    }
    Ok(())
}

fn short(value: ValueRef<'_>) -> ValueRef<'_> {
    match value {
        ValueRef::Str(text) if text.len() > VALUE_BYTES_MAX => ValueRef::Empty,
        ValueRef::Bytes(bytes) | ValueRef::Nested(_, bytes) if bytes.len() > VALUE_BYTES_MAX => ValueRef::Empty,
        value => value,
    }
}
