//! A tail batch: applied parts as they came, with light columns over their bytes.
use std::sync::Arc;

use hashbrown::HashMap;

use super::demand::Demand;
use super::granule::RowHeads;
use super::row::{AttrRef, ValueRef};
use super::scan::AttrCondition;
use super::stream::StreamRef;
use crate::block_cache::BlockCache;
use crate::codec::{Error, Reader};
use crate::model::{Scope, Signal, Value, ValueType, intrinsic};
use crate::part::{RowRef, RowsBody, ShapeColumn};

/// Memory of a part besides its body.
const PART_BYTES: usize = 48;
/// A join copies parts that are smaller on average into one buffer, because each costs a cache miss in every later pass.
const SHARED_BYTES_MIN: usize = 4 << 10;
/// A part looks for its shapes among so many of the newest batches' shapes.
const KNOWN_SHAPES_MAX: usize = 64;

/// The place of one row in its part's body. The values follow the line.
#[derive(Clone, Copy, Debug)]
struct TailRow {
    time_ns: i64,
    stream: u32,
    shape: u32,
    part: u32,
    body_at: u32,
    body_len: u32,
    values_len: u32,
}

/// The rows of some parts of one tenant, unsorted. Values were checked when it was built.
#[derive(Debug)]
pub(crate) struct TailBatch {
    pub(crate) tenant: Arc<str>,
    parts: Vec<Arc<[u8]>>,
    raw_bytes: usize,
    shapes: Vec<Arc<[ShapeColumn]>>,
    rows: Vec<TailRow>,
    /// One a row for traces, else empty.
    trace_ids: Vec<[u8; 16]>,
    pub(crate) min_ns: i64,
    pub(crate) max_ns: i64,
    /// Latest end of a span. For log rows, this is the greatest time.
    pub(crate) end_ns: i64,
    /// Names the batch in the cache.
    pub(crate) id: u64,
    /// A small batch is not worth an index.
    pub(crate) demand: Option<Demand>,
}

impl TailBatch {
    /// Decodes and checks a whole part body; `refs` gives the stream of each of its definitions. The batch shares
    /// shapes with the last ones of `tail`.
    pub(crate) fn decode(
        signal: Signal,
        tenant: &Arc<str>,
        refs: &[StreamRef],
        body: &[u8],
        assigned_ns: i64,
        tail: &[Arc<Self>],
    ) -> Result<Self, Error> {
        let too_long = |_| Error::Invalid { what: "part body length", at: 0 };
        u32::try_from(body.len()).map_err(too_long)?;
        let defs = u32::try_from(refs.len()).map_err(too_long)?;
        let mut walk = RowsBody::without_keys(body, defs)?;
        let shapes = walk.shared_shapes(tail.iter().rev().flat_map(|batch| &batch.shapes).take(KNOWN_SHAPES_MAX))?;
        let head_len =
            |shape: &Arc<[ShapeColumn]>| shape.iter().rposition(|c| c.scope == Scope::Intrinsic).map_or(0, |at| at + 1);
        let heads: Vec<usize> = shapes.iter().map(head_len).collect();
        let mut rows = Vec::new();
        let mut trace_ids = Vec::new();
        let (mut min_ns, mut max_ns) = (i64::MAX, i64::MIN);
        let mut end_ns = i64::MIN;
        while let Some(row) = walk.next_row()? {
            let (trace_id, duration_ns) = span_head(&row, &shapes[row.shape as usize][..heads[row.shape as usize]])?;
            if signal == Signal::Traces {
                trace_ids.push(trace_id);
            }
            let time_ns = if row.time_ns == 0 { assigned_ns } else { row.time_ns };
            (min_ns, max_ns) = (min_ns.min(time_ns), max_ns.max(time_ns));
            end_ns = end_ns.max(time_ns.saturating_add(duration_ns));
            rows.push(TailRow {
                time_ns,
                stream: refs[row.stream as usize].0,
                shape: row.shape,
                part: 0,
                body_at: offset_in(body, row.body),
                body_len: row.body.len() as u32,
                values_len: row.values.len() as u32,
            });
        }
        walk.finish()?;
        rows.shrink_to_fit();
        Ok(Self {
            tenant: tenant.clone(),
            parts: vec![body.into()],
            raw_bytes: body.len(),
            shapes,
            rows,
            trace_ids,
            min_ns,
            max_ns,
            end_ns,
            id: BlockCache::register(),
            demand: None,
        })
    }

    /// One batch with the rows of several, in their order. It shares the bytes of large parts.
    pub(crate) fn join(tenant: &Arc<str>, batches: &[Arc<Self>]) -> Self {
        let mut all = Self {
            tenant: tenant.clone(),
            parts: Vec::with_capacity(batches.iter().map(|batch| batch.parts.len()).sum()),
            raw_bytes: 0,
            shapes: Vec::new(),
            rows: Vec::with_capacity(batches.iter().map(|batch| batch.len()).sum()),
            trace_ids: Vec::with_capacity(batches.iter().map(|batch| batch.trace_ids.len()).sum()),
            min_ns: i64::MAX,
            max_ns: i64::MIN,
            end_ns: i64::MIN,
            id: BlockCache::register(),
            demand: None,
        };
        let mut known = HashMap::new();
        let mut numbers = Vec::new();
        for batch in batches {
            numbers.clear();
            for shape in &batch.shapes {
                numbers.push(*known.entry(shape).or_insert_with(|| {
                    all.shapes.push(shape.clone());
                    all.shapes.len() as u32 - 1
                }));
            }
            let first = all.parts.len() as u32;
            let moved = |row: &TailRow| TailRow { part: first + row.part, shape: numbers[row.shape as usize], ..*row };
            all.rows.extend(batch.rows.iter().map(moved));
            all.parts.extend_from_slice(&batch.parts);
            all.trace_ids.extend_from_slice(&batch.trace_ids);
            all.raw_bytes += batch.raw_bytes;
            all.min_ns = all.min_ns.min(batch.min_ns);
            all.max_ns = all.max_ns.max(batch.max_ns);
            all.end_ns = all.end_ns.max(batch.end_ns);
        }
        if all.raw_bytes < all.parts.len() * SHARED_BYTES_MIN {
            all.pack();
        }
        all
    }

    /// Copies all parts into one.
    fn pack(&mut self) {
        let mut bytes: Vec<u8> = Vec::with_capacity(self.raw_bytes);
        for of_part in self.rows.chunk_by_mut(|a, b| a.part == b.part) {
            let start = bytes.len() as u32;
            bytes.extend_from_slice(&self.parts[of_part[0].part as usize]);
            for row in of_part {
                row.part = 0;
                row.body_at += start;
            }
        }
        self.parts = vec![bytes.into()];
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Bytes held.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.raw_bytes
            + self.parts.len() * PART_BYTES
            + self.rows.len() * size_of::<TailRow>()
            + self.trace_ids.len() * 16
    }

    /// Bytes of the parts' bodies.
    pub(crate) fn raw_bytes(&self) -> usize {
        self.raw_bytes
    }

    pub(crate) fn stream_ref(&self, row: u32) -> u32 {
        self.rows[row as usize].stream
    }

    pub(crate) fn time_ns(&self, row: u32) -> i64 {
        self.rows[row as usize].time_ns
    }

    pub(crate) fn trace_id(&self, row: u32) -> [u8; 16] {
        self.trace_ids.get(row as usize).copied().unwrap_or_default()
    }

    pub(crate) fn body(&self, row: u32) -> &[u8] {
        let row = &self.rows[row as usize];
        &self.parts[row.part as usize][row.body_at as usize..][..row.body_len as usize]
    }

    pub(crate) fn shape(&self, row: u32) -> &[ShapeColumn] {
        &self.shapes[self.rows[row as usize].shape as usize]
    }

    /// Position of the row's shape in [`Self::shapes`].
    pub(crate) fn shape_number(&self, row: u32) -> u32 {
        self.rows[row as usize].shape
    }

    pub(crate) fn shapes(&self) -> &[Arc<[ShapeColumn]>] {
        &self.shapes
    }

    /// Encoded values in the order of the shape.
    pub(crate) fn values(&self, row: u32) -> &[u8] {
        let row = &self.rows[row as usize];
        &self.parts[row.part as usize][(row.body_at + row.body_len) as usize..][..row.values_len as usize]
    }

    /// The trace id of each span.
    pub(crate) fn trace_ids(&self) -> &[[u8; 16]] {
        &self.trace_ids
    }

    pub(crate) fn heads(&self) -> RowHeads {
        let mut streams: Vec<u32> = self.rows.chunk_by(|a, b| a.stream == b.stream).map(|run| run[0].stream).collect();
        streams.sort_unstable();
        streams.dedup();
        let places =
            self.rows.iter().map(|row| streams.partition_point(|stream| *stream < row.stream) as u32).collect();
        RowHeads { times: self.rows.iter().map(|row| row.time_ns).collect(), places, streams }
    }

    /// Reference, first time and last time of each stream with rows here.
    pub(crate) fn stream_times(&self) -> Vec<(u32, i64, i64)> {
        let of_run = |run: &[TailRow]| {
            let widen = |(stream, first_ns, last_ns): (u32, i64, i64), row: &TailRow| {
                (stream, first_ns.min(row.time_ns), last_ns.max(row.time_ns))
            };
            run.iter().fold((run[0].stream, i64::MAX, i64::MIN), widen)
        };
        let mut times: Vec<_> = self.rows.chunk_by(|a, b| a.stream == b.stream).map(of_run).collect();
        times.sort_unstable();
        times.dedup_by(|later, kept| {
            let is_same = later.0 == kept.0;
            if is_same {
                kept.2 = kept.2.max(later.2);
            }
            is_same
        });
        times
    }

    /// Whether some row has an attribute.
    pub(crate) fn has(&self, scope: Scope, key: &str) -> bool {
        self.shapes.iter().flat_map(|shape| shape.iter()).any(|column| column.scope == scope && column.key == key)
    }

    /// Whether the rows have the attributes that some alternative tests. No alternatives: yes.
    pub(crate) fn may_satisfy(&self, alternatives: &[Vec<AttrCondition>]) -> bool {
        let may_have = |c: &AttrCondition| !c.is_of_rows() || c.scope.is_some_and(|scope| self.has(scope, &c.key));
        alternatives.is_empty() || alternatives.iter().any(|all| all.iter().all(may_have))
    }

    /// Calls `each` for the row's values in their order. Strings come as bytes, which saves checking them again.
    #[inline]
    pub(crate) fn for_each_raw_value(&self, row: u32, mut each: impl FnMut(ValueRef<'_>)) -> Result<(), Error> {
        let values = self.values(row);
        let mut r = Reader::new(values);
        for column in self.shape(row) {
            each(read_raw_value(&mut r, values, column.value_type)?);
        }
        Ok(())
    }

    /// The value at a position of the row's shape, in the form of [`Self::for_each_raw_value`].
    pub(crate) fn raw_value(&self, row: u32, position: usize) -> Result<ValueRef<'_>, Error> {
        let values = self.values(row);
        let mut r = Reader::new(values);
        let mut value = ValueRef::Empty;
        for column in self.shape(row).iter().take(position + 1) {
            value = read_raw_value(&mut r, values, column.value_type)?;
        }
        Ok(value)
    }

    /// Calls `each` in order until it returns false.
    pub(crate) fn walk_attrs<'a>(&'a self, row: u32, each: &mut dyn FnMut(AttrRef<'a>) -> bool) -> Result<(), Error> {
        let values = self.values(row);
        let mut r = Reader::new(values);
        for column in self.shape(row) {
            let value = read_value(&mut r, values, column.value_type)?;
            if !each(AttrRef { scope: column.scope, key: &column.key, value }) {
                break;
            }
        }
        Ok(())
    }
}

/// Offset of `inner`, a subslice of `outer`.
fn offset_in(outer: &[u8], inner: &[u8]) -> u32 {
    (inner.as_ptr() as usize - outer.as_ptr() as usize) as u32
}

/// Reads one value without copying. `all` is what `r` reads.
#[inline(always)]
pub(crate) fn read_value<'a>(r: &mut Reader<'a>, all: &'a [u8], t: ValueType) -> Result<ValueRef<'a>, Error> {
    Ok(match t {
        ValueType::Str => ValueRef::Str(r.str("string value")?),
        ValueType::Bool => ValueRef::Bool(r.u8("bool value")? != 0),
        ValueType::Int => ValueRef::Int(r.ivarint("int value")?),
        ValueType::Double => ValueRef::Double(f64::from_bits(r.u64("double value")?)),
        ValueType::Bytes => ValueRef::Bytes(r.bytes("bytes value")?),
        ValueType::Array | ValueType::Map => {
            let from = r.position();
            Value::skip(r, t)?;
            ValueRef::Nested(t, &all[from..r.position()])
        }
        ValueType::Empty => ValueRef::Empty,
    })
}

/// The same with strings as bytes.
#[inline(always)]
fn read_raw_value<'a>(r: &mut Reader<'a>, all: &'a [u8], t: ValueType) -> Result<ValueRef<'a>, Error> {
    match t {
        ValueType::Str | ValueType::Bytes => r.bytes("value").map(ValueRef::Bytes),
        _ => read_value(r, all, t),
    }
}

/// Trace id and duration of a span. `shape` may end after the last intrinsic.
fn span_head(row: &RowRef<'_>, shape: &[ShapeColumn]) -> Result<([u8; 16], i64), Error> {
    let mut r = Reader::new(row.values);
    let mut trace_id = None;
    let mut duration_ns = 0;
    for column in shape {
        let value = read_value(&mut r, row.values, column.value_type)?;
        if let (ValueRef::Bytes(id), Scope::Intrinsic, None) = (value, column.scope, trace_id)
            && column.key == intrinsic::TRACE_ID
        {
            trace_id = Some(id.try_into().unwrap_or_default());
        }
        if let (ValueRef::Int(ns), Scope::Intrinsic) = (value, column.scope)
            && column.key == intrinsic::DURATION_NS
        {
            duration_ns = duration_ns.max(ns);
        }
    }
    Ok((trace_id.unwrap_or_default(), duration_ns))
}
