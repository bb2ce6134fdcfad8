//! The directory entry of a granule: its regions and statistics.
use crate::codec::{Error, Reader, put_bytes, put_ivarint, put_uvarint};
use crate::model::attrs::{put_column, read_column};
use crate::model::{Scope, ValueType, intrinsic};
use crate::rows::piece::Outline;
use crate::rows::region::Region;

/// Flag in the last part of an entry: the longest gap follows.
const HAS_GAP: u8 = 4;

/// Rows of one stream in a granule. In a granule of logs they follow each other, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamSpan {
    pub(crate) stream: u32,
    pub(crate) rows: u32,
    pub(crate) min_ns: i64,
    pub(crate) max_ns: i64,
    pub(crate) body_bytes: u64,
}

/// Least and greatest value of a column, where its type has an order that readers ask for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ColumnStats {
    None,
    Ints(i64, i64),
    /// Without NaN; none when there are only NaN.
    Doubles(f64, f64),
    /// Only when both are short.
    Strs(String, String),
}

/// One column of a granule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ColumnMeta {
    pub(crate) scope: Scope,
    pub(crate) value_type: ValueType,
    pub(crate) key: String,
    /// Values, over the rows that have it.
    pub(crate) count: u32,
    pub(crate) stats: ColumnStats,
    pub(crate) data: Region,
    /// Hashes of the distinct values of strings and ids.
    pub(crate) filter: Option<Region>,
}

/// Everything a reader knows before it reads a region of the granule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct GranuleMeta {
    pub(crate) rows: u32,
    pub(crate) min_ns: i64,
    pub(crate) max_ns: i64,
    /// Traces: least and greatest trace id; logs: zeros.
    pub(crate) min_id: [u8; 16],
    pub(crate) max_id: [u8; 16],
    pub(crate) spans: Vec<StreamSpan>,
    pub(crate) times: Region,
    pub(crate) shapes: Region,
    /// Traces: which span of `spans` each row belongs to.
    pub(crate) stream_ids: Option<Region>,
    pub(crate) body: Region,
    /// Filter over the tokens of the lines; none when no row has a body, and for log lines of version 2.
    pub(crate) tokens: Option<Region>,
    pub(crate) columns: Vec<ColumnMeta>,
    /// Only sealed spans of version 2 have them.
    pub(crate) derived: Option<Derived>,
    /// Only log lines of version 2 have them.
    pub(crate) of_lines: Option<LineRegions>,
    /// No stream pauses for longer between two of its rows. Only version 3 has it.
    pub(crate) gap_ns_max: Option<u64>,
}

/// Regions that follow from log lines.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LineRegions {
    /// The table of fields, which names their columns. There is none if all lines are odd.
    pub(crate) fields: Option<Region>,
    /// Stored bytes of the table and its columns.
    pub(crate) field_bytes: u32,
    /// The table of templates. With it, the granule's body has the variables of the lines.
    pub(crate) templates: Option<Region>,
    /// The slices of the word filter, until the writer moves them into pages.
    pub(crate) word_slices: Vec<u8>,
}

impl LineRegions {
    fn encode(&self, gap_ns_max: Option<u64>, out: &mut Vec<u8>) {
        encode_flags(u8::from(self.fields.is_some()) | u8::from(self.templates.is_some()) << 1, gap_ns_max, out);
        self.fields.iter().chain(&self.templates).for_each(|region| region.encode(out));
        put_uvarint(out, u64::from(self.field_bytes));
    }

    /// Reads the end of the entry of a granule of logs in version 2.
    pub(crate) fn decode(r: &mut Reader<'_>, gap_ns_max: &mut Option<u64>) -> Result<Self, Error> {
        let present = decode_flags(r, "regions of lines", gap_ns_max)?;
        let fields = (present & 1 != 0).then(|| Region::decode(r)).transpose()?;
        let templates = (present & 2 != 0).then(|| Region::decode(r)).transpose()?;
        Ok(Self { fields, templates, field_bytes: r.uvarint_u32("bytes of fields")?, word_slices: Vec::new() })
    }
}

/// Regions that follow from the columns of spans.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Derived {
    pub(crate) traces: Region,
    pub(crate) parents: Region,
    /// Offset and entry of the granule of events.
    pub(crate) events: Option<(u64, Box<GranuleMeta>)>,
}

impl Derived {
    fn encode(&self, gap_ns_max: Option<u64>, out: &mut Vec<u8>) {
        self.traces.encode(out);
        self.parents.encode(out);
        encode_flags(u8::from(self.events.is_some()), gap_ns_max, out);
        if let Some((offset, events)) = &self.events {
            put_uvarint(out, *offset);
            events.encode(out);
        }
    }

    /// Reads what follows a granule's entry in version 2.
    pub(crate) fn decode(r: &mut Reader<'_>, gap_ns_max: &mut Option<u64>) -> Result<Self, Error> {
        let traces = Region::decode(r)?;
        let parents = Region::decode(r)?;
        let events = match decode_flags(r, "presence of events", gap_ns_max)? {
            0 => None,
            _ => Some((r.uvarint("offset of events")?, Box::new(GranuleMeta::decode(r, 1)?))),
        };
        Ok(Self { traces, parents, events })
    }
}

fn encode_flags(flags: u8, gap_ns_max: Option<u64>, out: &mut Vec<u8>) {
    out.push(flags | gap_ns_max.map_or(0, |_| HAS_GAP));
    gap_ns_max.into_iter().for_each(|gap_ns| put_uvarint(out, gap_ns));
}

/// Returns the flags besides [`HAS_GAP`].
fn decode_flags(r: &mut Reader<'_>, what: &'static str, gap_ns_max: &mut Option<u64>) -> Result<u8, Error> {
    let (at, flags) = (r.position(), r.u8(what)?);
    if flags >= 2 * HAS_GAP {
        return Err(Error::Unknown { what, value: u64::from(flags), at });
    }
    *gap_ns_max = (flags & HAS_GAP != 0).then(|| r.uvarint("longest gap")).transpose()?;
    Ok(flags & !HAS_GAP)
}

impl GranuleMeta {
    /// Whether each stream with rows on both sides of a half-open range also has one within.
    pub(crate) fn has_no_gap_for(&self, (min_ns, max_ns): (i64, i64)) -> bool {
        min_ns < max_ns && self.gap_ns_max.is_some_and(|gap_ns| gap_ns <= max_ns.abs_diff(min_ns))
    }

    /// No span ends later. For log rows, this is the greatest time.
    pub(crate) fn end_ns(&self) -> i64 {
        let longest_ns = self.columns.iter().find_map(|column| match column.stats {
            ColumnStats::Ints(_, max) if column.is(Scope::Intrinsic, intrinsic::DURATION_NS) => Some(max.max(0)),
            _ => None,
        });
        self.max_ns.saturating_add(longest_ns.unwrap_or_default())
    }

    /// The outline, without an id.
    pub(crate) fn outline(&self) -> Outline {
        let Self { rows, min_ns, max_ns, min_id, .. } = *self;
        let streams = || self.spans.iter().map(|span| span.stream);
        let streams = (streams().min().unwrap_or_default(), streams().max().unwrap_or_default());
        Outline { rows, min_ns, max_ns, end_ns: self.end_ns(), streams, min_id, ..Outline::default() }
    }

    /// Estimate of the memory that it points to.
    pub(crate) fn memory_bytes(&self) -> usize {
        /// The allocations of a column's key and statistics.
        const TEXTS_BYTES: usize = 96;
        size_of_val(&self.spans[..]) + self.columns.len() * (size_of::<ColumnMeta>() + TEXTS_BYTES)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, u64::from(self.rows));
        put_ivarint(out, self.min_ns);
        put_ivarint(out, self.max_ns);
        out.extend_from_slice(&self.min_id);
        out.extend_from_slice(&self.max_id);
        put_uvarint(out, self.spans.len() as u64);
        for span in &self.spans {
            put_uvarint(out, u64::from(span.stream));
            put_uvarint(out, u64::from(span.rows));
            put_ivarint(out, span.min_ns.wrapping_sub(self.min_ns));
            put_ivarint(out, span.max_ns.wrapping_sub(span.min_ns));
            put_uvarint(out, span.body_bytes);
        }
        self.times.encode(out);
        self.shapes.encode(out);
        encode_optional(self.stream_ids.as_ref(), out);
        self.body.encode(out);
        encode_optional(self.tokens.as_ref(), out);
        put_uvarint(out, self.columns.len() as u64);
        for column in &self.columns {
            column.encode(out);
        }
        if let Some(derived) = &self.derived {
            derived.encode(self.gap_ns_max, out);
        }
        if let Some(regions) = &self.of_lines {
            regions.encode(self.gap_ns_max, out);
        }
    }

    /// `streams_len` bounds the stream references.
    pub(crate) fn decode(r: &mut Reader<'_>, streams_len: u32) -> Result<Self, Error> {
        let start = r.position();
        let rows = r.uvarint_u32("granule rows")?;
        let (min_ns, max_ns) = (r.ivarint("granule min time")?, r.ivarint("granule max time")?);
        let (min_id, max_id) = (r.array("granule min id")?, r.array("granule max id")?);
        let spans = decode_spans(r, min_ns, streams_len)?;
        if spans.iter().map(|s| u64::from(s.rows)).sum::<u64>() != u64::from(rows) {
            return Err(Error::Invalid { what: "granule rows", at: start });
        }
        let times = Region::decode(r)?;
        let shapes = Region::decode(r)?;
        let stream_ids = decode_optional(r)?;
        let body = Region::decode(r)?;
        let tokens = decode_optional(r)?;
        let n = r.count(12, "granule columns")?;
        let columns = (0..n).map(|_| ColumnMeta::decode(r)).collect::<Result<_, _>>()?;
        Ok(Self {
            rows,
            min_ns,
            max_ns,
            min_id,
            max_id,
            spans,
            times,
            shapes,
            stream_ids,
            body,
            tokens,
            columns,
            derived: None,
            of_lines: None,
            gap_ns_max: None,
        })
    }
}

fn decode_spans(r: &mut Reader<'_>, granule_min_ns: i64, streams_len: u32) -> Result<Vec<StreamSpan>, Error> {
    let n = r.count(5, "granule streams")?;
    let mut spans = Vec::with_capacity(n);
    for _ in 0..n {
        let at = r.position();
        let stream = r.uvarint_u32("granule stream")?;
        if stream >= streams_len {
            return Err(Error::Invalid { what: "granule stream", at });
        }
        let rows = r.uvarint_u32("stream rows")?;
        let min_ns = granule_min_ns.wrapping_add(r.ivarint("stream min time")?);
        let max_ns = min_ns.wrapping_add(r.ivarint("stream max time")?);
        let body_bytes = r.uvarint("stream bytes")?;
        if max_ns < min_ns || body_bytes > u64::from(u32::MAX) {
            return Err(Error::Invalid { what: "granule stream", at });
        }
        spans.push(StreamSpan { stream, rows, min_ns, max_ns, body_bytes });
    }
    Ok(spans)
}

impl ColumnMeta {
    #[inline]
    pub(crate) fn is(&self, scope: Scope, key: &str) -> bool {
        self.scope == scope && self.key == key
    }

    /// Bytes of the decoded values at most: numbers widen to eight bytes, and blobs get an end and an id each.
    pub(crate) fn decoded_bytes(&self) -> usize {
        self.data.raw_len as usize + self.count as usize * size_of::<u64>()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_column(out, self.scope, self.value_type, &self.key);
        put_uvarint(out, u64::from(self.count));
        match &self.stats {
            ColumnStats::None => out.push(0),
            ColumnStats::Ints(min, max) => {
                out.push(1);
                put_ivarint(out, *min);
                put_ivarint(out, *max);
            }
            ColumnStats::Doubles(min, max) => {
                out.push(2);
                out.extend_from_slice(&min.to_bits().to_le_bytes());
                out.extend_from_slice(&max.to_bits().to_le_bytes());
            }
            ColumnStats::Strs(min, max) => {
                out.push(3);
                put_bytes(out, min.as_bytes());
                put_bytes(out, max.as_bytes());
            }
        }
        self.data.encode(out);
        encode_optional(self.filter.as_ref(), out);
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let (scope, value_type, key) = read_column(r)?;
        let key = key.to_owned();
        let count = r.uvarint_u32("column count")?;
        let at = r.position();
        let stats = match r.u8("column statistics")? {
            0 => ColumnStats::None,
            1 => ColumnStats::Ints(r.ivarint("least int")?, r.ivarint("greatest int")?),
            2 => {
                let double = |bits| f64::from_bits(bits);
                ColumnStats::Doubles(double(r.u64("least double")?), double(r.u64("greatest double")?))
            }
            3 => ColumnStats::Strs(r.str("least string")?.to_owned(), r.str("greatest string")?.to_owned()),
            other => return Err(Error::Unknown { what: "column statistics", value: u64::from(other), at }),
        };
        Ok(Self { scope, value_type, key, count, stats, data: Region::decode(r)?, filter: decode_optional(r)? })
    }
}

pub(crate) fn encode_optional(region: Option<&Region>, out: &mut Vec<u8>) {
    out.push(u8::from(region.is_some()));
    if let Some(region) = region {
        region.encode(out);
    }
}

pub(crate) fn decode_optional(r: &mut Reader<'_>) -> Result<Option<Region>, Error> {
    Ok(if r.u8("presence of a region")? == 0 { None } else { Some(Region::decode(r)?) })
}
