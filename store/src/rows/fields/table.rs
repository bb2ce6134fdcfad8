//! The table of a granule's fields: their keys, and the keys that each line has.
use bytes::Bytes;

use super::split::{NESTING, Syntax};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::rows::granule::{decode_optional, encode_optional};
use crate::rows::region::Region;

/// Most keys of a table, and most shapes. Their numbers have one byte.
pub(super) const ENTRIES_MAX: usize = 255;

/// The fields of the lines of one granule.
#[derive(Debug, Default)]
pub struct Fields {
    pub keys: Vec<FieldKey>,
    pub shapes: Vec<FieldShape>,
    /// For each line, the number of its shape from 1 on. Odd lines have 0, and the table says nothing about them.
    pub lines: Vec<u8>,
    /// The regions of the columns, if no block has them.
    pub(in crate::rows) regions: Bytes,
}

/// A key that some lines have.
#[derive(Debug)]
pub struct FieldKey {
    pub(super) path: String,
    pub(in crate::rows) column: Option<Region>,
}

/// All keys of a line. No key is there twice.
#[derive(Debug)]
pub struct FieldShape {
    pub syntax: Syntax,
    /// Positions in [`Fields::keys`], in the order of the line.
    pub keys: Vec<u8>,
}

impl FieldKey {
    /// The keys of the objects around the field, outermost first, and then its own key.
    pub fn path(&self) -> impl Iterator<Item = &str> + Clone {
        // A search for one character has a set-up that short keys do not repay.
        self.path.split([char::from(NESTING)])
    }

    /// The key, if it is not nested and has only letters and underscores. Parsers then take it as the label's name.
    #[inline]
    pub fn as_word(&self) -> Option<&str> {
        self.path.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_').then_some(&self.path)
    }

    /// Whether a column has the values. Otherwise only the lines have them.
    pub fn has_column(&self) -> bool {
        self.column.is_some()
    }
}

impl Fields {
    /// The lines that have a key, rising.
    pub(in crate::rows) fn lines_with(&self, key: u8) -> Vec<u32> {
        let mut has_key = [false; ENTRIES_MAX + 1];
        self.shapes.iter().zip(&mut has_key[1..]).for_each(|(shape, has)| *has = shape.keys.contains(&key));
        (0..).zip(&self.lines).filter(|(_, shape)| has_key[usize::from(**shape)]).map(|(line, _)| line).collect()
    }

    /// Bytes in memory besides those of the encoded table.
    pub(in crate::rows) fn overhead_bytes(&self) -> usize {
        size_of_val(&self.keys[..]) + size_of_val(&self.shapes[..]) + self.regions.len()
    }

    /// `count {key column} count {syntax keys} lines`.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_uvarint(&mut out, self.keys.len() as u64);
        for key in &self.keys {
            put_bytes(&mut out, key.path.as_bytes());
            encode_optional(key.column.as_ref(), &mut out);
        }
        put_uvarint(&mut out, self.shapes.len() as u64);
        for shape in &self.shapes {
            out.push(shape.syntax as u8);
            put_bytes(&mut out, &shape.keys);
        }
        out.extend_from_slice(&self.lines);
        out
    }

    pub(in crate::rows) fn decode(bytes: &[u8], rows: usize) -> Result<Self, Error> {
        let mut r = Reader::new(bytes);
        let mut fields = Self::default();
        for _ in 0..entry_count(&mut r, "field keys count")? {
            fields.keys.push(FieldKey { path: r.str("field key")?.to_owned(), column: decode_optional(&mut r)? });
        }
        for _ in 0..entry_count(&mut r, "field shapes count")? {
            let at = r.position();
            let (syntax, keys) = (Syntax::from_u8(r.u8("field syntax")?), r.bytes("field shape")?);
            let are_known = keys.len() <= fields.keys.len() && keys.iter().all(|k| usize::from(*k) < fields.keys.len());
            let syntax = syntax.filter(|_| are_known).ok_or(Error::Invalid { what: "field shape", at })?;
            fields.shapes.push(FieldShape { syntax, keys: keys.to_vec() });
        }
        let at = r.position();
        fields.lines = r.take(rows, "shapes of lines")?.to_vec();
        if !r.is_empty() || usize::from(fields.lines.iter().copied().max().unwrap_or_default()) > fields.shapes.len() {
            return Err(Error::Invalid { what: "shapes of lines", at });
        }
        Ok(fields)
    }
}

fn entry_count(r: &mut Reader<'_>, what: &'static str) -> Result<usize, Error> {
    let at = r.position();
    Some(r.count(2, what)?).filter(|count| *count <= ENTRIES_MAX).ok_or(Error::Invalid { what, at })
}

/// Runs the decoder and the splitter over bytes that no checksum vouches for. The first byte is the number of rows.
pub(crate) fn decode_fields(bytes: &[u8]) {
    super::split::Split::default().read(bytes);
    let Some((rows, bytes)) = bytes.split_first() else { return };
    let Ok(fields) = Fields::decode(bytes, usize::from(*rows)) else { return };
    for key in fields.shapes.iter().flat_map(|shape| &shape.keys) {
        assert!(usize::from(*key) < fields.keys.len(), "key of a shape");
        assert!(fields.lines_with(*key).len() <= usize::from(*rows), "lines with a key");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TABLE: [u8; 18] = [3, 2, 1, b'a', 0, 1, b'b', 0, 2, 1, 2, 0, 1, 2, 0, 2, 0, 1];

    #[test]
    fn a_table_comes_back() {
        let fields = Fields::decode(&TABLE[1..], 3).unwrap();
        assert_eq!((fields.encode(), fields.lines_with(1)), (TABLE[1..].to_vec(), vec![2]));
    }

    proptest! {
        #[test]
        fn garbage_never_panics(changes in prop::collection::vec((0..TABLE.len(), 0..5u8), 0..4), line in r#"[{}\[\]":,\\= a1]{0,24}"#) {
            let mut bytes = TABLE;
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            decode_fields(&bytes);
            for start in ["", r#"{"a":"#, "a="] {
                decode_fields(format!("{start}{line}").as_bytes());
            }
        }
    }
}
