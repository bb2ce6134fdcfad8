//! Builds a granule from rows in their final order.
use std::ops::Range;

use hashbrown::{HashMap, HashTable};

use super::dictionary::Dictionary;
use super::meta::{ColumnMeta, ColumnStats, GranuleMeta, LineRegions, StreamSpan};
use crate::codec::{put_ivarint, put_uvarint};
use crate::model::{Scope, Signal, ValueType, intrinsic};
use crate::rows::column::{Blobs, Column, encode_blobs, encode_plain};
use crate::rows::error::Result;
use crate::rows::fields::put_fields;
use crate::rows::filter::{KeySet, add_line, build_filter, value_hash};
use crate::rows::format::Version;
use crate::rows::region::{Region, RegionWriter};
use crate::rows::row::{AttrRef, Row, ValueRef};
use crate::rows::templates::SplitLines;
use crate::rows::words::WordKeys;

/// Longest string kept in statistics, in bytes.
const STAT_BYTES_MAX: usize = 64;
/// Max zstd level for the columns of spans that are mostly numbers or random ids. A higher one finds little more.
const NUMBERS_LEVEL: i32 = 1;

#[derive(Debug)]
struct ColumnBuild {
    scope: Scope,
    value_type: ValueType,
    key: String,
    /// Stays empty for the types that are in `blobs`.
    values: Column,
    blobs: Dictionary,
}

impl ColumnBuild {
    /// Appends a value of the column's type and returns its raw bytes.
    #[inline(always)]
    fn push(&mut self, value: ValueRef<'_>) -> usize {
        let blob = match value {
            ValueRef::Str(text) => text.as_bytes(),
            ValueRef::Bytes(bytes) | ValueRef::Nested(_, bytes) => bytes,
            _ => return self.values.push(value),
        };
        self.blobs.push(blob);
        blob.len()
    }

    /// Whether texts take more room than their numbers. Ids of traces and spans are no texts.
    fn is_mostly_text(&self) -> bool {
        let ids = [intrinsic::TRACE_ID, intrinsic::SPAN_ID, intrinsic::PARENT_SPAN_ID];
        self.blobs.distinct.bytes.len() > self.blobs.numbers.len()
            && (self.scope != Scope::Intrinsic || !ids.contains(&self.key.as_str()))
    }
}

/// Collects the rows of one granule; reusable after [`Self::finish`].
#[derive(Debug)]
pub(crate) struct GranuleBuilder {
    signal: Signal,
    writer: RegionWriter,
    times: Vec<i64>,
    spans: Vec<StreamSpan>,
    span_of: HashMap<u32, u32>,
    gap_ns_max: u64,
    stream_ids: Vec<u32>,
    ids: Option<([u8; 16], [u8; 16])>,
    body: Blobs,
    /// Buffer for the encoded column of plain lines.
    plain: Vec<u8>,
    columns: Vec<ColumnBuild>,
    column_table: HashTable<u32>,
    shape_ids: Vec<u32>,
    shapes: HashMap<Vec<u32>, u32>,
    /// Columns of the row being pushed, and of the one before as a guess.
    shape: Vec<u32>,
    last_shape: Vec<u32>,
    /// For each shape of a piece that rows came from: its shape here, and its columns as a range of `copied_columns`.
    copied: HashMap<(u64, u32), (u32, Range<usize>)>,
    copied_columns: Vec<u32>,
    /// The entry of `copied` that was found last.
    last_copied: Option<((u64, u32), u32, Range<usize>)>,
    raw_bytes: usize,
    version: Version,
    level: i32,
    /// Whether log lines stay whole, without templates, fields and filter.
    is_plain: bool,
    words: WordKeys,
}

fn column_hash(scope: Scope, value_type: ValueType, key: &str) -> u64 {
    value_hash(key.as_bytes()) ^ ((scope as u64) << 8 | value_type as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl GranuleBuilder {
    pub(crate) fn new(signal: Signal, level: i32) -> Self {
        Self {
            signal,
            writer: RegionWriter::new(level),
            times: Vec::new(),
            spans: Vec::new(),
            span_of: HashMap::new(),
            gap_ns_max: 0,
            stream_ids: Vec::new(),
            ids: None,
            body: Blobs::default(),
            plain: Vec::new(),
            columns: Vec::new(),
            column_table: HashTable::new(),
            shape_ids: Vec::new(),
            shapes: HashMap::new(),
            shape: Vec::new(),
            last_shape: Vec::new(),
            copied: HashMap::new(),
            copied_columns: Vec::new(),
            last_copied: None,
            raw_bytes: 0,
            version: Version::First,
            level,
            is_plain: false,
            words: WordKeys::default(),
        }
    }

    /// The same for another version than the first.
    pub(crate) fn with_version(self, version: Version) -> Self {
        Self { version, ..self }
    }

    /// The same with or without plain log lines, which only runs may have.
    pub(crate) fn with_plain_lines(mut self, is_plain: bool) -> Self {
        if is_plain && self.signal == Signal::Logs {
            self.writer.skip_short_matches();
        }
        Self { is_plain, ..self }
    }

    pub(crate) fn column_count(&self) -> usize {
        self.columns.len()
    }

    pub(crate) fn rows(&self) -> usize {
        self.times.len()
    }

    pub(crate) fn raw_bytes(&self) -> usize {
        self.raw_bytes
    }

    /// Starts a row. Its attributes follow by [`Self::push_attr`], then [`Self::end_row`].
    pub(crate) fn begin_row(&mut self, stream: u32, time_ns: i64, trace_id: [u8; 16], body: &[u8]) {
        let at = if self.spans.last().is_some_and(|span| span.stream == stream) {
            self.spans.len() as u32 - 1
        } else {
            *self.span_of.entry(stream).or_insert_with(|| {
                self.spans.push(StreamSpan { stream, rows: 0, min_ns: i64::MAX, max_ns: i64::MIN, body_bytes: 0 });
                self.spans.len() as u32 - 1
            })
        };
        let span = &mut self.spans[at as usize];
        if span.rows > 0 {
            // A row between earlier ones can only shorten a gap.
            self.gap_ns_max = self.gap_ns_max.max(time_ns.abs_diff(time_ns.max(span.min_ns).min(span.max_ns)));
        }
        span.rows += 1;
        span.min_ns = span.min_ns.min(time_ns);
        span.max_ns = span.max_ns.max(time_ns);
        span.body_bytes += body.len() as u64;
        if self.signal == Signal::Traces {
            self.stream_ids.push(at);
            let (min, max) = self.ids.get_or_insert((trace_id, trace_id));
            (*min, *max) = ((*min).min(trace_id), (*max).max(trace_id));
        }
        self.times.push(time_ns);
        self.body.push(body);
        self.raw_bytes += body.len() + 16;
    }

    /// Copies the attributes of a row and ends it. Columns are looked up once for each shape of the row's piece.
    pub(crate) fn copy_attrs(&mut self, row: Row<'_>) -> Result<()> {
        let source_shape = row.piece.shape_id(row.row)?;
        if self.last_copied.as_ref().is_none_or(|last| last.0 != source_shape) {
            self.last_copied = self.copied.get(&source_shape).map(|found| (source_shape, found.0, found.1.clone()));
        }
        if let Some((_, shape, columns)) = &self.last_copied {
            self.shape_ids.push(*shape);
            let mut columns = self.copied_columns[columns.clone()].iter();
            return row.piece.for_each_raw_value(row.row, |value| {
                if let Some(&at) = columns.next() {
                    self.raw_bytes += self.columns[at as usize].push(value);
                }
            });
        }
        row.for_each_attr(&mut |attr| self.push_attr(attr))?;
        let first = self.copied_columns.len();
        self.copied_columns.extend_from_slice(&self.shape);
        let shape = self.end_row();
        self.copied.insert(source_shape, (shape, first..self.copied_columns.len()));
        Ok(())
    }

    pub(crate) fn push_attr(&mut self, attr: AttrRef<'_>) {
        let value_type = attr.value.value_type();
        let is_it = |c: &ColumnBuild| c.scope == attr.scope && c.value_type == value_type && c.key == attr.key;
        let guess = self.last_shape.get(self.shape.len()).filter(|&&c| is_it(&self.columns[c as usize]));
        let at = match guess {
            Some(&at) => at,
            None => {
                let hash = column_hash(attr.scope, value_type, attr.key);
                match self.column_table.find(hash, |&c| is_it(&self.columns[c as usize])) {
                    Some(&at) => at,
                    None => self.add_column(attr.scope, value_type, attr.key, hash),
                }
            }
        };
        self.raw_bytes += self.columns[at as usize].push(attr.value);
        self.shape.push(at);
    }

    fn add_column(&mut self, scope: Scope, value_type: ValueType, key: &str, hash: u64) -> u32 {
        let at = self.columns.len() as u32;
        let values = Column::new(value_type);
        self.columns.push(ColumnBuild { scope, value_type, key: key.to_owned(), values, blobs: Dictionary::default() });
        let columns = &self.columns;
        self.column_table.insert_unique(hash, at, |&c| {
            let c = &columns[c as usize];
            column_hash(c.scope, c.value_type, &c.key)
        });
        at
    }

    /// Ends a row and returns the number of its shape.
    pub(crate) fn end_row(&mut self) -> u32 {
        let next = self.shapes.len() as u32;
        let shape = *self.shapes.entry_ref(&self.shape[..]).or_insert(next);
        self.shape_ids.push(shape);
        std::mem::swap(&mut self.shape, &mut self.last_shape);
        self.shape.clear();
        shape
    }

    /// The directory entry and the regions' bytes; the builder is empty afterwards.
    pub(crate) fn finish(&mut self) -> (GranuleMeta, Vec<u8>) {
        let times = self.writer.put(&encode_times(&self.times));
        let shapes = self.put_shapes();
        let stream_ids = (self.signal == Signal::Traces).then(|| {
            let mut raw = Vec::new();
            put_runs(&self.stream_ids, &mut raw);
            self.writer.put(&raw)
        });
        let (body, tokens, of_lines) = if self.is_plain {
            self.plain.clear();
            encode_plain(&self.body, &mut self.plain);
            (self.writer.put(&self.plain), None, None)
        } else if self.signal == Signal::Logs && self.version >= Version::Second {
            let (body, regions) = self.put_lines();
            (body, None, Some(regions))
        } else {
            let (body, distinct) = self.put_body();
            (body, self.put_tokens(&distinct), None)
        };
        self.body.bytes.clear();
        self.body.ends.clear();
        let (min_id, max_id) = self.ids.take().unwrap_or_default();
        let columns = std::mem::take(&mut self.columns).into_iter().map(|c| self.put_attr_column(c)).collect();
        self.writer.set_level(self.level);
        let meta = GranuleMeta {
            rows: self.times.len() as u32,
            min_ns: self.times.iter().copied().min().unwrap_or_default(),
            max_ns: self.times.iter().copied().max().unwrap_or_default(),
            min_id,
            max_id,
            spans: std::mem::take(&mut self.spans),
            times,
            shapes,
            stream_ids,
            body,
            tokens,
            columns,
            derived: None,
            of_lines,
            gap_ns_max: (self.version >= Version::Third).then_some(self.gap_ns_max),
        };
        self.times.clear();
        self.span_of.clear();
        self.gap_ns_max = 0;
        self.stream_ids.clear();
        self.column_table.clear();
        self.shape_ids.clear();
        self.shapes.clear();
        self.last_shape.clear();
        self.copied.clear();
        self.copied_columns.clear();
        self.last_copied = None;
        self.raw_bytes = 0;
        (meta, std::mem::take(&mut self.writer.out))
    }

    /// `count`, then each shape's columns, then runs of (shape, rows).
    fn put_shapes(&mut self) -> Region {
        let mut raw = Vec::new();
        let mut shapes: Vec<(&Vec<u32>, &u32)> = self.shapes.iter().collect();
        shapes.sort_by_key(|(_, id)| **id);
        put_uvarint(&mut raw, shapes.len() as u64);
        for (columns, _) in shapes {
            put_uvarint(&mut raw, columns.len() as u64);
            columns.iter().for_each(|&c| put_uvarint(&mut raw, u64::from(c)));
        }
        put_runs(&self.shape_ids, &mut raw);
        self.writer.put(&raw)
    }

    /// Writes log lines in version 2, as templates and variables if that pays.
    fn put_lines(&mut self) -> (Region, LineRegions) {
        let start = self.writer.out.len();
        let fields = put_fields(&self.body, &mut self.writer.out);
        let field_bytes = (self.writer.out.len() - start) as u32;
        let (templates, body) = match SplitLines::new(&self.body) {
            Some(split) => {
                let (templates, body) = split.put(self.level, &mut self.writer.out, |text| self.words.add_text(text));
                (Some(templates), body)
            }
            None => {
                let (body, distinct) = self.put_body();
                distinct.iter().for_each(|line| self.words.add_text(line));
                (None, body)
            }
        };
        self.words.add_escapes(&self.body);
        (body, LineRegions { fields, field_bytes, templates, word_slices: self.words.take_slices() })
    }

    /// Writes the bodies as one column, and returns the distinct ones.
    fn put_body(&mut self) -> (Region, Blobs) {
        let mut raw = Vec::new();
        let distinct = encode_blobs(&self.body, &mut raw);
        (self.writer.put(&raw), distinct)
    }

    /// Writes the token filter. Filters stay raw, so that a check decompresses nothing.
    fn put_tokens(&mut self, bodies: &Blobs) -> Option<Region> {
        (!bodies.bytes.is_empty()).then(|| {
            let mut keys = KeySet::default();
            bodies.iter().for_each(|line| add_line(&mut keys, line));
            self.writer.put_raw(&build_filter(keys.into_iter()))
        })
    }

    fn put_attr_column(&mut self, column: ColumnBuild) -> ColumnMeta {
        let is_quick = self.signal == Signal::Traces && !column.is_mostly_text();
        self.writer.set_level(if is_quick { self.level.min(NUMBERS_LEVEL) } else { self.level });
        let ColumnBuild { scope, value_type, key, values, blobs } = column;
        let count = (values.len() + blobs.numbers.len()) as u32;
        let mut raw = Vec::new();
        if !matches!(values, Column::Blobs(_)) {
            values.encode(&mut raw);
            let data = self.writer.put(&raw);
            return ColumnMeta { scope, value_type, key, count, stats: column_stats(&values), data, filter: None };
        }
        blobs.encode(&mut raw);
        let distinct = blobs.distinct;
        let data = self.writer.put(&raw);
        let stats = if value_type == ValueType::Str { string_stats(&distinct) } else { ColumnStats::None };
        // Readers ask no filter of other bytes than trace ids, but version 1 has them.
        let has_filter = value_type == ValueType::Str
            || value_type == ValueType::Bytes && (self.version == Version::First || key == intrinsic::TRACE_ID);
        let filter = has_filter.then(|| self.writer.put_raw(&build_filter(distinct.iter().map(value_hash))));
        ColumnMeta { scope, value_type, key, count, stats, data, filter }
    }
}

/// `first(zigzag) divisor`, then the zigzag deltas divided by it: times often are whole milliseconds or seconds.
fn encode_times(times: &[i64]) -> Vec<u8> {
    let delta = |pair: &[i64]| pair[1].wrapping_sub(pair[0]);
    let divisor =
        times.windows(2).map(delta).fold(0u64, |g, d| if g == 1 { g } else { gcd(g, d.unsigned_abs()) }).max(1);
    // A divisor beyond i64 is a lone difference of 2^63, which no i64 division can express.
    let divisor = i64::try_from(divisor).unwrap_or(1);
    let mut out = Vec::with_capacity(5 * times.len() + 16);
    put_ivarint(&mut out, times.first().copied().unwrap_or_default());
    put_uvarint(&mut out, divisor as u64);
    times.windows(2).for_each(|pair| put_ivarint(&mut out, delta(pair) / divisor));
    out
}

fn gcd(mut a: u64, mut b: u64) -> u64 {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

/// Repeated `value run_length`.
fn put_runs(values: &[u32], out: &mut Vec<u8>) {
    for run in values.chunk_by(|a, b| a == b) {
        put_uvarint(out, u64::from(run[0]));
        put_uvarint(out, run.len() as u64);
    }
}

fn column_stats(values: &Column) -> ColumnStats {
    match values {
        Column::Ints(all) => match (all.iter().min(), all.iter().max()) {
            (Some(&min), Some(&max)) => ColumnStats::Ints(min, max),
            _ => ColumnStats::None,
        },
        Column::Doubles(all) => {
            let numbers = || all.iter().copied().filter(|v| !v.is_nan());
            match (numbers().reduce(f64::min), numbers().reduce(f64::max)) {
                (Some(min), Some(max)) => ColumnStats::Doubles(min, max),
                _ => ColumnStats::None,
            }
        }
        _ => ColumnStats::None,
    }
}

fn string_stats(distinct: &Blobs) -> ColumnStats {
    let text = |b: Option<&[u8]>| std::str::from_utf8(b?).ok().filter(|s| s.len() <= STAT_BYTES_MAX).map(str::to_owned);
    match (text(distinct.iter().min()), text(distinct.iter().max())) {
        (Some(min), Some(max)) => ColumnStats::Strs(min, max),
        _ => ColumnStats::None,
    }
}
