//! Names and values of attributes in a time range, for completion. Directories and dictionaries tell them; rows are looked at
//! only in pieces that the range cuts.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::error::{Result, decoding};
use super::granule::{Granule, OpenGranule, StreamSpan};
use super::piece::{ClosedPiece, Source};
use super::presence::present;
use super::reading::Reading;
use super::row::AttrRef;
use super::scan::{RowScan, overlaps};
use super::spans::{PIECES_AHEAD, SpanSource, stream_values};
use super::stream::StreamRef;
use super::tail::TailBatch;
use crate::memory::Charge;
use crate::model::{Scope, Value, ValueType};

type Columns = BTreeSet<(Scope, String, ValueType)>;

/// Attributes of rows in the time range of a scan and of their streams, sorted.
pub(crate) fn attr_columns(scan: &RowScan, sources: &[Source]) -> Result<Vec<(Scope, String, ValueType)>> {
    let range = (scan.min_ns, scan.max_ns);
    let reading = Reading::new(&scan.memory, None);
    let mut found = Columns::new();
    let mut cut = Vec::new();
    for piece in pieces(sources, range) {
        match piece {
            ClosedPiece::Granule(granule) if is_within(piece, range) => all_columns(granule, &mut found),
            ClosedPiece::Granule(granule) => cut.push(granule),
            ClosedPiece::Tail(batch) => {
                let rows = (0..batch.len() as u32).filter(|row| contains(range, batch.time_ns(*row)));
                let shapes: BTreeSet<u32> = rows.map(|row| batch.shape_number(row)).collect();
                let columns = shapes.into_iter().flat_map(|shape| batch.shapes()[shape as usize].iter());
                columns.for_each(|c| add(&mut found, c.scope, &c.key, c.value_type));
            }
        }
    }
    for granule in cut {
        let mut columns = granule.meta.columns.iter();
        if columns.all(|c| found.contains(&(c.scope, c.key.clone(), c.value_type))) {
            continue;
        }
        let open = OpenGranule::open(granule.clone(), reading.clone())?;
        let is_present = open.columns_of((0..open.len() as u32).filter(|row| contains(range, open.time_ns(*row))))?;
        for (column, _) in granule.meta.columns.iter().zip(is_present).filter(|(_, is)| *is) {
            add(&mut found, column.scope, &column.key, column.value_type);
        }
    }
    for stream in present(scan, sources)? {
        stream.attrs().iter().for_each(|a| add(&mut found, a.scope, &a.key, a.value.value_type()));
    }
    Ok(found.into_iter().collect())
}

fn all_columns(granule: &Granule, found: &mut Columns) {
    granule.meta.columns.iter().for_each(|c| add(found, c.scope, &c.key, c.value_type));
}

fn add(found: &mut Columns, scope: Scope, key: &str, value_type: ValueType) {
    found.insert((scope, key.to_owned(), value_type));
}

/// The first `limit` distinct values of one attribute, in the order of their encoding. Holds one source at a time.
pub(crate) fn attr_values(
    sources: impl Iterator<Item = Result<SpanSource>>,
    (scope, key): (Scope, &str),
    range: (i64, i64),
    limit: usize,
    reading: &Arc<Reading>,
) -> Result<Vec<Value>> {
    let mut found = Distinct { limit, values: BTreeMap::new(), held: reading.memory.open() };
    for source in sources {
        let source = source?;
        if let Some(values) = stream_values(&source, (scope, key), range, reading)? {
            values.into_iter().try_for_each(|value| found.add(value))?;
            continue;
        }
        let mut seen = RoaringBitmap::new();
        let from = |first: usize| {
            (first..source.outlines.len()).filter(|at| overlaps(source.outlines[*at].times(), range.0, range.1))
        };
        let mut announced = 0;
        for number in from(0) {
            let piece = source.piece(number)?;
            if number >= announced
                && matches!(&piece, ClosedPiece::Granule(granule) if granule.meta.columns.iter().any(|c| c.is(scope, key)))
            {
                source.read_ahead(from(number))?;
                announced = number + PIECES_AHEAD;
            }
            let new = streams_in(&piece, range, &seen, reading)?;
            let table = source.streams(new.iter())?;
            for stream in new.iter().filter_map(|stream| table.get(StreamRef(stream))) {
                let mut values = stream.attrs_with_key(key).filter(|(of, _)| *of == scope);
                values.try_for_each(|(_, value)| found.add(value))?;
            }
            seen |= new;
            match &piece {
                ClosedPiece::Granule(granule) => granule_values(granule, (scope, key), range, reading, &mut found)?,
                ClosedPiece::Tail(batch) if !batch.has(scope, key) => {}
                ClosedPiece::Tail(batch) => tail_values(batch, (scope, key), range, &mut found)?,
            }
        }
    }
    Ok(found.values.into_values().collect())
}

/// References of the streams that have rows of a piece in the range, and that were not seen before.
fn streams_in(
    piece: &ClosedPiece,
    range: (i64, i64),
    seen: &RoaringBitmap,
    reading: &Arc<Reading>,
) -> Result<RoaringBitmap> {
    let found: RoaringBitmap = match piece {
        ClosedPiece::Tail(batch) => {
            let rows = (0..batch.len() as u32).filter(|row| contains(range, batch.time_ns(*row)));
            rows.map(|row| batch.stream_ref(row)).collect()
        }
        ClosedPiece::Granule(granule) => {
            let is_new = |span: &&StreamSpan| {
                !seen.contains(span.stream) && overlaps((span.min_ns, span.max_ns), range.0, range.1)
            };
            let new = || granule.meta.spans.iter().filter(is_new);
            if granule.meta.has_no_gap_for(range)
                || new().all(|span| contains(range, span.min_ns) || contains(range, span.max_ns))
            {
                return Ok(new().map(|span| span.stream).collect());
            }
            let open = OpenGranule::open(granule.clone(), reading.clone())?;
            let rows = (0..open.len() as u32).filter(|row| contains(range, open.time_ns(*row)));
            rows.map(|row| open.stream_ref(row)).collect()
        }
    };
    Ok(found - seen)
}

fn granule_values(
    granule: &Arc<Granule>,
    (scope, key): (Scope, &str),
    range: (i64, i64),
    reading: &Arc<Reading>,
    found: &mut Distinct,
) -> Result<()> {
    let columns: Vec<_> = granule.meta.columns.iter().enumerate().filter(|(_, c)| c.is(scope, key)).collect();
    if columns.is_empty() {
        return Ok(());
    }
    let open = OpenGranule::open(granule.clone(), reading.clone())?;
    for (at, column) in columns {
        if contains(range, granule.meta.min_ns) && contains(range, granule.meta.max_ns) {
            for value in open.column(at)?.candidates(column.value_type) {
                found.add(value.to_value()?)?;
            }
            continue;
        }
        for row in (0..open.len() as u32).filter(|row| contains(range, open.time_ns(*row))) {
            for value in open.values_of(at, row)? {
                found.add(value.to_value()?)?;
            }
        }
    }
    Ok(())
}

fn tail_values(batch: &TailBatch, (scope, key): (Scope, &str), range: (i64, i64), found: &mut Distinct) -> Result<()> {
    for row in (0..batch.len() as u32).filter(|row| contains(range, batch.time_ns(*row))) {
        let mut added = Ok(());
        let mut each = |attr: AttrRef<'_>| {
            if attr.scope == scope
                && attr.key == key
                && let Ok(value) = attr.value.to_value()
            {
                added = found.add(value);
            }
            added.is_ok()
        };
        batch.walk_attrs(row, &mut each).map_err(decoding("tail row"))?;
        added?;
    }
    Ok(())
}

/// Bytes of a value and its place in the set, besides its text.
const VALUE_BYTES: u64 = 112;

/// The first distinct values in the order of their encoding, whatever order they come in.
struct Distinct {
    limit: usize,
    values: BTreeMap<Vec<u8>, Value>,
    held: Charge,
}

impl Distinct {
    fn add(&mut self, value: Value) -> Result<()> {
        let mut encoded = vec![value.value_type() as u8];
        value.encode(&mut encoded);
        let is_full = self.values.len() >= self.limit;
        let is_beyond = is_full && self.values.last_key_value().is_none_or(|(last, _)| *last < encoded);
        if is_beyond || self.values.contains_key(&encoded) {
            return Ok(());
        }
        let weight = |encoded: &[u8]| 2 * encoded.len() as u64 + VALUE_BYTES;
        if is_full && let Some((last, _)) = self.values.pop_last() {
            self.held.sub(weight(&last));
        }
        self.held.add(weight(&encoded))?;
        self.values.insert(encoded, value);
        Ok(())
    }
}

/// Pieces with rows that may be in the time range.
fn pieces(sources: &[Source], (min_ns, max_ns): (i64, i64)) -> impl Iterator<Item = &ClosedPiece> {
    sources.iter().flat_map(|s| s.pieces.iter()).filter(move |p| overlaps(p.times(), min_ns, max_ns))
}

fn contains((min_ns, max_ns): (i64, i64), time_ns: i64) -> bool {
    overlaps((time_ns, time_ns), min_ns, max_ns)
}

/// Whether all rows of a piece are in the range.
fn is_within(piece: &ClosedPiece, range: (i64, i64)) -> bool {
    let (first_ns, last_ns) = piece.times();
    contains(range, first_ns) && contains(range, last_ns)
}
