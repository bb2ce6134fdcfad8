//! The body of a logs or traces part: rows with typed attributes, their keys spelled out once a part.
use std::sync::Arc;

use super::{BUFFER_BYTES_MIN, Envelope};
use crate::codec::{Error, Reader, put_bytes, put_ivarint, put_uvarint};
use crate::model::attrs::{Scope, put_column, read_scope};
use crate::model::value::{Value, ValueType, read_type};
use crate::model::{Attr, Signal};

/// A column of a shape: the scope, key and type of one attribute, in the order in which the row has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShapeColumn {
    pub scope: Scope,
    pub value_type: ValueType,
    pub key: String,
}

/// A value that a row can have. Decoders implement it for values that borrow from a request.
pub trait RowValue: Copy {
    fn value_type(self) -> ValueType;

    /// Appends the bytes that [`Value::encode`] would.
    fn encode(self, out: &mut Vec<u8>);
}

impl RowValue for &Value {
    fn value_type(self) -> ValueType {
        Value::value_type(self)
    }

    fn encode(self, out: &mut Vec<u8>) {
        Value::encode(self, out);
    }
}

impl RowValue for &str {
    fn value_type(self) -> ValueType {
        ValueType::Str
    }

    fn encode(self, out: &mut Vec<u8>) {
        put_bytes(out, self.as_bytes());
    }
}

/// Builds a part of log entries or spans. Rows of one part with the same attribute names share a *shape*.
#[derive(Debug)]
pub struct RowsPartBuilder {
    envelope: Envelope,
    shapes: Vec<u8>,
    shape_ids: hashbrown::HashMap<Vec<u8>, u32>,
    rows: Vec<u8>,
    last_ns: i64,
    scratch: Vec<u8>,
}

impl RowsPartBuilder {
    /// `signal` is logs or traces.
    pub fn new(signal: Signal, tenant: &str) -> Self {
        Self {
            envelope: Envelope::new(signal, tenant),
            shapes: Vec::new(),
            shape_ids: hashbrown::HashMap::new(),
            rows: Vec::with_capacity(BUFFER_BYTES_MIN),
            last_ns: 0,
            scratch: Vec::with_capacity(BUFFER_BYTES_MIN),
        }
    }

    /// Gives the part an origin. Parts of the same content count as one repeated write only if they have the same one.
    pub(super) fn with_origin(mut self, origin: u128) -> Self {
        self.envelope.origin = origin;
        self
    }

    /// Adds a stream by its key (canonical labels, or resource and scope attributes) and returns its position.
    pub fn stream(&mut self, hash: u64, key: &[u8]) -> u32 {
        self.envelope.define(hash, key)
    }

    /// Gives the time to rows pushed with `time_ns` 0. Not part of the digest.
    pub fn assign_time(&mut self, assigned_ns: i64) {
        self.envelope.assigned_ns = assigned_ns;
    }

    /// Adds a row: `time_ns` is the entry's time or the span's start; `body` the raw line (empty for spans).
    pub fn row<'v>(
        &mut self,
        stream: u32,
        time_ns: i64,
        body: &[u8],
        attrs: impl Iterator<Item = (Scope, &'v str, &'v Value)> + Clone,
    ) {
        self.borrowed_row(stream, time_ns, body, attrs);
    }

    /// The same for values of any form.
    pub fn borrowed_row<'v>(
        &mut self,
        stream: u32,
        time_ns: i64,
        body: &[u8],
        attrs: impl Iterator<Item = (Scope, &'v str, impl RowValue)> + Clone,
    ) {
        self.scratch.clear();
        let columns = attrs.clone().count();
        put_uvarint(&mut self.scratch, columns as u64);
        for (scope, key, value) in attrs.clone() {
            put_column(&mut self.scratch, scope, value.value_type(), key);
        }
        self.begin_row(stream, time_ns, body);
        for (_, _, value) in attrs {
            value.encode(&mut self.rows);
        }
    }

    /// The same for `count` attributes that [`put_column`] has written to `names`, and [`Value::encode`] to `values`.
    pub fn encoded_row(&mut self, stream: u32, time_ns: i64, body: &[u8], (count, names, values): (u64, &[u8], &[u8])) {
        self.scratch.clear();
        put_uvarint(&mut self.scratch, count);
        self.scratch.extend_from_slice(names);
        self.begin_row(stream, time_ns, body);
        self.rows.extend_from_slice(values);
    }

    /// Writes a row up to its values. Its shape is in `scratch`.
    fn begin_row(&mut self, stream: u32, time_ns: i64, body: &[u8]) {
        let shape = match self.shape_ids.get(&self.scratch) {
            Some(&id) => id,
            None => {
                let id = self.shape_ids.len() as u32;
                self.shapes.extend_from_slice(&self.scratch);
                self.shape_ids.insert(self.scratch.clone(), id);
                id
            }
        };
        put_uvarint(&mut self.rows, u64::from(stream));
        put_uvarint(&mut self.rows, u64::from(shape));
        put_ivarint(&mut self.rows, time_ns.wrapping_sub(self.last_ns));
        self.last_ns = time_ns;
        put_bytes(&mut self.rows, body);
        self.envelope.facts_count += 1;
    }

    /// Bytes of definitions, shapes and rows so far.
    #[inline]
    pub fn bytes_len(&self) -> usize {
        self.envelope.defs_len() + self.shapes.len() + self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.envelope.facts_count == 0
    }

    /// The encoded part ([`super::PartRef`]).
    pub fn finish(mut self) -> Vec<u8> {
        let mut head = self.scratch;
        head.clear();
        put_uvarint(&mut head, self.shape_ids.len() as u64);
        head.extend_from_slice(&self.shapes);
        put_uvarint(&mut head, u64::from(self.envelope.facts_count));
        self.envelope.finish(&[&head, &self.rows])
    }
}

/// One row, borrowing from the part. Values are decoded on demand, in the order of the shape's columns.
#[derive(Clone, Debug)]
pub struct RowRef<'a> {
    /// Position in the part's definitions.
    pub stream: u32,
    /// Position in [`RowsBody::shapes`].
    pub shape: u32,
    /// 0 when the server assigns the part's time.
    pub time_ns: i64,
    pub body: &'a [u8],
    /// Encoded values, one after the other, without types.
    pub values: &'a [u8],
}

impl RowRef<'_> {
    /// The row's attributes. `shape` is the row's shape.
    pub fn attrs(&self, shape: &[ShapeColumn]) -> Result<Vec<Attr>, Error> {
        let mut r = Reader::new(self.values);
        shape
            .iter()
            .map(|c| Ok(Attr { scope: c.scope, key: c.key.clone(), value: Value::decode(&mut r, c.value_type)? }))
            .collect()
    }
}

/// Iterates the rows of a body; `defs_count` bounds the stream positions.
#[derive(Clone, Debug)]
pub struct RowsBody<'a> {
    pub shapes: Vec<Vec<ShapeColumn>>,
    reader: Reader<'a>,
    all: &'a [u8],
    left: usize,
    defs_count: u32,
    last_ns: i64,
}

impl<'a> RowsBody<'a> {
    /// Decodes the shapes.
    pub fn new(body: &'a [u8], defs_count: u32) -> Result<Self, Error> {
        Self::open(body, defs_count, |r| r.str("attribute key").map(str::to_owned))
    }

    /// The same with empty keys in the shapes, which needs no copies.
    pub(crate) fn without_keys(body: &'a [u8], defs_count: u32) -> Result<Self, Error> {
        Self::open(body, defs_count, |r| r.skip_str("attribute key").map(|()| String::new()))
    }

    /// The shapes with their keys. One that is among `known` is shared, and not copied.
    pub(crate) fn shared_shapes<'k>(
        &self,
        known: impl Iterator<Item = &'k Arc<[ShapeColumn]>> + Clone,
    ) -> Result<Vec<Arc<[ShapeColumn]>>, Error> {
        let mut r = Reader::new(self.all);
        let mut shapes: Vec<Arc<[ShapeColumn]>> = Vec::with_capacity(self.shapes.len());
        let mut columns: Vec<(Scope, ValueType, &[u8])> = Vec::new();
        for _ in 0..r.count(1, "shapes count")? {
            columns.clear();
            for _ in 0..r.count(3, "columns count")? {
                columns.push((read_scope(&mut r)?, read_type(&mut r)?, r.bytes("attribute key")?));
            }
            // The first columns of all spans are alike, so the comparison begins at the end.
            let found = known.clone().find(|shape| {
                let mut pairs = shape.iter().zip(&columns).rev();
                shape.len() == columns.len() && pairs.all(|(c, own)| (c.scope, c.value_type, c.key.as_bytes()) == *own)
            });
            let copies = columns.iter().map(|&(scope, value_type, key)| ShapeColumn {
                scope,
                value_type,
                key: String::from_utf8_lossy(key).into_owned(),
            });
            shapes.push(found.cloned().unwrap_or_else(|| copies.collect()));
        }
        Ok(shapes)
    }

    fn open(
        body: &'a [u8],
        defs_count: u32,
        key: impl Fn(&mut Reader<'a>) -> Result<String, Error>,
    ) -> Result<Self, Error> {
        let mut r = Reader::new(body);
        let n = r.count(1, "shapes count")?;
        let mut shapes = Vec::with_capacity(n);
        for _ in 0..n {
            let columns = r.count(3, "columns count")?;
            let mut shape = Vec::with_capacity(columns);
            for _ in 0..columns {
                shape.push(ShapeColumn {
                    scope: read_scope(&mut r)?,
                    value_type: read_type(&mut r)?,
                    key: key(&mut r)?,
                });
            }
            shapes.push(shape);
        }
        let left = r.count(4, "rows count")?;
        Ok(Self { shapes, reader: r, all: body, left, defs_count, last_ns: 0 })
    }

    /// Walks the whole body once, so that a later walk cannot fail half-way.
    pub fn check(body: &'a [u8], defs_count: u32) -> Result<(), Error> {
        Self::oldest_ns(body, defs_count, 0).map(drop)
    }

    /// Checks a body and returns the time of its oldest row. Rows without a time have `assigned_ns`.
    pub(super) fn oldest_ns(body: &'a [u8], defs_count: u32, assigned_ns: i64) -> Result<i64, Error> {
        const CACHE_LINE_BYTES: usize = 64;
        // Another thread wrote the body. The walk would wait for each row's memory, whereas these loads overlap.
        std::hint::black_box(body.iter().step_by(CACHE_LINE_BYTES).fold(0u8, |all, byte| all ^ byte));
        let mut walk = Self::without_keys(body, defs_count)?;
        let mut oldest = i64::MAX;
        while let Some(row) = walk.next_row()? {
            oldest = oldest.min(if row.time_ns == 0 { assigned_ns } else { row.time_ns });
        }
        walk.finish().map(|()| oldest)
    }

    /// Checks that nothing follows the last row. Call it after [`Self::next_row`] has returned `None`.
    pub fn finish(&self) -> Result<(), Error> {
        if self.left == 0 && self.reader.is_empty() {
            Ok(())
        } else {
            Err(Error::Invalid { what: "bytes after the last row", at: self.reader.position() })
        }
    }

    /// The next row, or `None` at the end.
    pub fn next_row(&mut self) -> Result<Option<RowRef<'a>>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        let r = &mut self.reader;
        let at = r.position();
        let stream = r.uvarint("stream position")?;
        let shape = r.uvarint("shape position")?;
        if stream >= u64::from(self.defs_count) || shape >= self.shapes.len() as u64 {
            return Err(Error::Invalid { what: "stream or shape position", at });
        }
        self.last_ns = self.last_ns.wrapping_add(r.ivarint("row time")?);
        let body = r.bytes("row body")?;
        let from = r.position();
        let columns = &self.shapes[shape as usize];
        match values_len(&self.all[from..], columns) {
            Some(len) => r.take(len, "row values").map(drop)?,
            None => skip_values(r, columns)?,
        }
        let values = &self.all[from..r.position()];
        Ok(Some(RowRef { stream: stream as u32, shape: shape as u32, time_ns: self.last_ns, body, values }))
    }
}

/// Length of the values of a row at the start of `bytes`. `None` if [`skip_values`] would fail.
#[inline]
fn values_len(bytes: &[u8], shape: &[ShapeColumn]) -> Option<usize> {
    // A length below 128 is ASCII, so one check covers all short texts that follow each other.
    let is_text = |texts: &&[u8]| texts.is_empty() || texts.is_ascii() || std::str::from_utf8(texts).is_ok();
    let (mut texts_at, mut end) = (0usize, 0usize);
    for column in shape {
        if let (ValueType::Str, Some(len @ 0..0x80)) = (column.value_type, bytes.get(end).copied()) {
            end += 1 + usize::from(len);
            continue;
        }
        bytes.get(texts_at..end).filter(is_text)?;
        let mut r = Reader::new(&bytes[end..]);
        Value::skip(&mut r, column.value_type).ok()?;
        end += r.position();
        texts_at = end;
    }
    bytes.get(texts_at..end).filter(is_text).map(|_| end)
}

/// Checks the values of a row one by one, which names the bad one.
#[cold]
fn skip_values(r: &mut Reader<'_>, shape: &[ShapeColumn]) -> Result<(), Error> {
    shape.iter().try_for_each(|column| Value::skip(r, column.value_type))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::part::PartRef;

    #[test]
    fn rows_come_back_and_share_shapes() {
        let mut b = RowsPartBuilder::new(Signal::Logs, "t");
        let s = b.stream(5, b"\x03app\x01x");
        let values = [Value::Str("a".into()), Value::Int(-3)];
        let attrs = || [(Scope::Record, "k", &values[0]), (Scope::Record, "n", &values[1])].into_iter();
        b.row(s, 100, b"one", attrs());
        b.row(s, 90, b"two", attrs());
        let bytes = b.finish();
        let part = PartRef::decode(&bytes).unwrap();
        let mut body = RowsBody::new(part.body, 1).unwrap();
        assert_eq!(body.shapes.len(), 1);
        let one = body.next_row().unwrap().unwrap();
        assert_eq!((one.time_ns, one.body), (100, &b"one"[..]));
        let two = body.next_row().unwrap().unwrap();
        assert_eq!(two.time_ns, 90);
        assert_eq!(two.attrs(&body.shapes[0]).unwrap()[1].value, Value::Int(-3));
        assert!(body.next_row().unwrap().is_none());
    }

    #[test]
    fn only_equal_shapes_are_shared() {
        let mut b = RowsPartBuilder::new(Signal::Logs, "t");
        let s = b.stream(5, b"\x03app\x01x");
        let (int, empty) = (Value::Int(1), Value::Empty);
        for (key, value, count) in [("a", &int, 1), ("b", &int, 1), ("a", &empty, 1), ("a", &int, 2), ("a", &int, 0)] {
            b.row(s, 1, b"", std::iter::repeat_n((Scope::Record, key, value), count));
        }
        let bytes = b.finish();
        let body = RowsBody::new(PartRef::decode(&bytes).unwrap().body, 1).unwrap();
        let known: Arc<[ShapeColumn]> = body.shapes[0].clone().into();
        let shapes = body.shared_shapes(std::iter::once(&known)).unwrap();
        assert!(Arc::ptr_eq(&shapes[0], &known));
        assert_eq!(shapes.iter().map(|shape| shape.to_vec()).collect::<Vec<_>>(), body.shapes);
    }

    #[test]
    fn the_digest_leaves_assigned_times_out() {
        let digest = |ns| {
            let mut b = RowsPartBuilder::new(Signal::Logs, "t");
            let s = b.stream(5, b"\x03app\x01x");
            b.assign_time(ns);
            b.row(s, 0, b"line", std::iter::empty());
            let bytes = b.finish();
            let part = PartRef::decode(&bytes).unwrap();
            (part.digest, part.assigned_ns)
        };
        assert_eq!(digest(7).0, digest(8).0);
        assert_eq!(digest(8).1, 8);
    }

    proptest! {
        #[test]
        fn texts_are_checked_together_as_one_by_one(
            texts in prop::collection::vec(prop::option::of("[aé]{0,3}|[aé]{80,90}"), 0..6),
            damage in any::<Option<(prop::sample::Index, u8)>>(),
        ) {
            let mut bytes = Vec::new();
            let mut shape = Vec::new();
            for value in texts.into_iter().map(|text| text.map_or(Value::Int(300), Value::Str)) {
                value.encode(&mut bytes);
                shape.push(ShapeColumn { scope: Scope::Record, value_type: value.value_type(), key: String::new() });
            }
            bytes.push(0xa9);
            if let Some((at, byte)) = damage {
                *at.get_mut(&mut bytes) = byte;
            }
            let mut r = Reader::new(&bytes);
            let expected = skip_values(&mut r, &shape).ok().map(|()| r.position());
            prop_assert_eq!(values_len(&bytes, &shape), expected);
        }

        #[test]
        fn garbage_never_panics(bytes: Vec<u8>) {
            let _unchecked = RowsBody::check(&bytes, 3);
        }
    }
}
