//! The digest of a block's content. It does not depend on granules, encodings or compression.
use hashbrown::HashMap;
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_128};

use crate::codec::{Reader, put_bytes, put_uvarint};
use crate::model::ValueType;
use crate::model::attrs::put_column;
use crate::rows::column::Column;
use crate::rows::error::{Result, decoding};
use crate::rows::format::Version;
use crate::rows::granule::OpenGranule;
use crate::rows::piece::{Piece, Rows};
use crate::rows::row::{Row, ValueRef};
use crate::rows::tail::{TailBatch, read_value};

/// Hashes of shapes that are remembered.
const SHAPES_MAX: usize = 4096;
/// Short values are copied with this length, because a fixed length needs no call.
const COPY_BYTES: usize = 32;

/// Takes the rows of a block, tenant by tenant. In version 2 the order of a tenant's rows does not count.
pub(super) struct Digest {
    version: Version,
    hash: Xxh3,
    /// Sum of the hashes of the current tenant's rows; `None` before its first row.
    sum: Option<u128>,
    /// Hash of the attributes' names, by piece and shape.
    shapes: HashMap<(u64, u32), u64>,
    /// The entry of `shapes` for the last row.
    last_shape: Option<((u64, u32), u64)>,
    buffer: Vec<u8>,
    /// The stream whose key is at the start of the buffer, and the end of that key.
    stream: Option<((u64, u32), usize)>,
}

impl Digest {
    pub(super) fn new(version: Version) -> Self {
        Self {
            version,
            hash: Xxh3::new(),
            sum: None,
            shapes: HashMap::new(),
            last_shape: None,
            buffer: Vec::new(),
            stream: None,
        }
    }

    pub(super) fn add(&mut self, tenant: &str, row: Row<'_>) -> Result<()> {
        self.add_row(tenant, row, None)
    }

    /// Adds all rows of a piece in their stored order. This is faster than adding each one.
    pub(super) fn add_piece(&mut self, tenant: &str, piece: &Piece) -> Result<()> {
        let mut values = match &piece.rows {
            Rows::Granule(granule) => Some(GranuleValues::new(granule)?),
            Rows::Tail(_) => None,
        };
        (0..piece.len() as u32).try_for_each(|row| self.add_row(tenant, Row { piece, row }, values.as_mut()))
    }

    fn add_row(&mut self, tenant: &str, row: Row<'_>, values: Option<&mut GranuleValues>) -> Result<()> {
        let sum = *self.sum.get_or_insert_with(|| {
            self.hash.update(&(tenant.len() as u64).to_le_bytes());
            self.hash.update(tenant.as_bytes());
            0
        });
        let id = row.piece.stream_id(row.row);
        match self.stream {
            Some((last, end)) if last == id => self.buffer.truncate(end),
            _ => {
                self.buffer.clear();
                put_bytes(&mut self.buffer, row.stream().key());
                self.stream = Some((id, self.buffer.len()));
            }
        }
        self.buffer.extend_from_slice(&row.time_ns().to_le_bytes());
        put_bytes(&mut self.buffer, row.body()?);
        match self.version {
            Version::First => {
                row.for_each_attr(&mut |attr| {
                    put_column(&mut self.buffer, attr.scope, attr.value.value_type(), attr.key);
                    put_value(&mut self.buffer, attr.value);
                })?;
                let length = self.buffer.len() as u64;
                put_uvarint(&mut self.buffer, length);
                self.hash.update(&self.buffer);
            }
            Version::Second | Version::Third => {
                let shape = row.piece.shape_id(row.row)?;
                let names = match self.last_shape {
                    Some((last, names)) if last == shape => names,
                    _ => self.names_hash(row, shape)?,
                };
                self.last_shape = Some((shape, names));
                self.buffer.extend_from_slice(&names.to_le_bytes());
                let out = &mut self.buffer;
                match (&row.piece.rows, values) {
                    (Rows::Tail(batch), _) => put_tail_values(out, batch, row.row)?,
                    (Rows::Granule(granule), None) => granule.for_each_raw_value(row.row, |v| put_value(out, v))?,
                    (Rows::Granule(granule), Some(values)) => {
                        values.put_next(out, &granule.shapes()?.shapes[shape.1 as usize])
                    }
                }
                self.sum = Some(sum.wrapping_add(xxh3_128(&self.buffer)));
            }
        }
        Ok(())
    }

    pub(super) fn end_tenant(&mut self) {
        if let (Some(sum), Version::Second | Version::Third) = (self.sum.take(), self.version) {
            self.hash.update(&sum.to_le_bytes());
        }
    }

    pub(super) fn finish(&self) -> u128 {
        self.hash.digest128()
    }

    fn names_hash(&mut self, row: Row<'_>, shape: (u64, u32)) -> Result<u64> {
        if let Some(known) = self.shapes.get(&shape) {
            return Ok(*known);
        }
        if self.shapes.len() == SHAPES_MAX {
            self.shapes.clear();
        }
        let mut names = Vec::new();
        row.for_each_attr(&mut |attr| put_column(&mut names, attr.scope, attr.value.value_type(), attr.key))?;
        Ok(*self.shapes.entry(shape).or_insert(xxh3_64(&names)))
    }
}

/// All values of a granule in the form of [`put_value`]. An entry of a dictionary is encoded only once.
struct GranuleValues {
    bytes: Vec<u8>,
    /// Start and length of each value in `bytes`, column by column.
    places: Vec<(u32, u32)>,
    /// Position in `places` of each column's next value.
    next: Vec<usize>,
}

impl GranuleValues {
    fn new(granule: &OpenGranule) -> Result<Self> {
        let mut bytes: Vec<u8> = Vec::new();
        let mut put = |value: ValueRef<'_>| {
            let start = bytes.len();
            put_value(&mut bytes, value);
            (start as u32, (bytes.len() - start) as u32)
        };
        let mut places: Vec<(u32, u32)> = Vec::new();
        let mut next = Vec::new();
        for at in 0..granule.granule.meta.columns.len() {
            next.push(places.len());
            // Opening a column checks its count against the shapes, and its ids against the dictionary.
            match granule.column(at)? {
                Column::Dict(entries, ids) => {
                    let entries: Vec<_> = entries.iter().map(|entry| put(ValueRef::Bytes(entry))).collect();
                    places.extend(ids.iter().map(|id| entries[*id as usize]));
                }
                column => {
                    places.extend((0..column.len()).filter_map(|i| column.value(i, ValueType::Bytes)).map(&mut put));
                }
            }
        }
        Ok(Self { bytes, places, next })
    }

    /// Appends the values of the next row.
    fn put_next(&mut self, out: &mut Vec<u8>, shape: &[(u32, u32)]) {
        for (column, _) in shape {
            let next = &mut self.next[*column as usize];
            let (start, len) = self.places[*next];
            *next += 1;
            let (rest, len) = (&self.bytes[start as usize..], len as usize);
            match rest.first_chunk::<COPY_BYTES>() {
                Some(chunk) if len <= COPY_BYTES => {
                    let end = out.len() + len;
                    out.extend_from_slice(chunk);
                    out.truncate(end);
                }
                _ => out.extend_from_slice(&rest[..len]),
            }
        }
    }
}

/// Appends the values of a row. Short texts have the same bytes in a part, so neighbours are copied together.
fn put_tail_values(out: &mut Vec<u8>, batch: &TailBatch, row: u32) -> Result<()> {
    let values = batch.values(row);
    let (mut from, mut end) = (0usize, 0usize);
    for column in batch.shape(row) {
        let value_type = if column.value_type == ValueType::Str { ValueType::Bytes } else { column.value_type };
        if let (ValueType::Bytes, Some(len @ 0..0x80)) = (value_type, values.get(end).copied()) {
            end += 1 + usize::from(len);
            continue;
        }
        out.extend_from_slice(&values[from..end]);
        let rest = &values[end..];
        let mut r = Reader::new(rest);
        put_value(out, read_value(&mut r, rest, value_type).map_err(decoding("tail row"))?);
        end += r.position();
        from = end;
    }
    out.extend_from_slice(&values[from..end]);
    Ok(())
}

#[inline(always)]
fn put_value(out: &mut Vec<u8>, value: ValueRef<'_>) {
    match value {
        ValueRef::Str(s) => put_bytes(out, s.as_bytes()),
        ValueRef::Bytes(b) | ValueRef::Nested(_, b) => put_bytes(out, b),
        ValueRef::Bool(b) => out.push(u8::from(b)),
        ValueRef::Int(i) => out.extend_from_slice(&i.to_le_bytes()),
        ValueRef::Double(d) => out.extend_from_slice(&d.to_bits().to_le_bytes()),
        ValueRef::Empty => {}
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::{Labels, Scope, Signal, Value};
    use crate::part::{PartRef, RowsPartBuilder};
    use crate::rows::config::HeadConfig;
    use crate::rows::head::RowsHead;

    /// Digests of a head, row by row and piece by piece.
    fn digests(head: &mut RowsHead) -> [u128; 2] {
        let mut both = [Version::Third; 2].map(Digest::new);
        for source in head.view().sources("t") {
            for closed in source.pieces.iter() {
                let piece = closed.open(&source.streams, &Arc::default()).unwrap();
                (0..closed.rows()).for_each(|row| both[0].add("t", Row { piece: &piece, row }).unwrap());
                both[1].add_piece("t", &piece).unwrap();
            }
        }
        both.iter_mut().for_each(Digest::end_tenant);
        both.map(|digest| digest.finish())
    }

    #[test]
    fn values_of_all_types_have_one_digest_in_a_tail_and_in_granules() {
        let config = HeadConfig { tail_bytes_max: 1_000, granule_rows_max: 70, ..HeadConfig::default() };
        let mut head = RowsHead::new(Signal::Logs, config);
        let tenant: Arc<str> = Arc::from("t");
        let labels = Labels::from_pairs([("a", "b")]).unwrap();
        let stream = head.resolve(&tenant, 1, labels.as_bytes()).unwrap();
        let mut part = RowsPartBuilder::new(Signal::Logs, &tenant);
        let number = part.stream(1, labels.as_bytes());
        for n in 1..300usize {
            let attrs = [
                ("long", Value::Str("x".repeat(n))),
                ("twice", Value::Str("é".repeat(n % 3))),
                ("bytes", Value::Bytes(vec![0xff; n % 40])),
                ("int", Value::Int(-100 * n as i64)),
                ("empty", Value::Empty),
                ("double", Value::Double(n as f64)),
                ("bool", Value::Bool(n > 100)),
                ("array", Value::Array(vec![Value::Int(n as i64)])),
                ("twice", Value::Str("y".repeat(n % 2))),
            ];
            let attrs = attrs[..n / 2 % 10].iter().map(|(key, value)| (Scope::Record, *key, value));
            part.row(number, n as i64, b"line", attrs);
        }
        head.append(&tenant, 1, &[stream], PartRef::decode(&part.finish()).unwrap().body, 0).unwrap();
        let of_tail = digests(&mut head);
        let frozen = head.freeze_job().unwrap().run().unwrap();
        head.install(frozen);
        assert_ne!(of_tail[0], Digest::new(Version::Third).finish());
        assert_eq!([of_tail, digests(&mut head)], [[of_tail[0]; 2]; 2]);
    }
}
