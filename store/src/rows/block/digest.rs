//! The digest of a block's content. It does not depend on granules, encodings or compression.
use hashbrown::HashMap;
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_128};

use crate::codec::{put_bytes, put_uvarint};
use crate::model::attrs::put_column;
use crate::rows::error::Result;
use crate::rows::format::Version;
use crate::rows::row::{Row, ValueRef};

/// Hashes of shapes that are remembered.
const SHAPES_MAX: usize = 4096;

/// Takes the rows of a block, tenant by tenant. In version 2 the order of a tenant's rows does not count.
pub(super) struct Digest {
    version: Version,
    hash: Xxh3,
    /// Sum of the hashes of the current tenant's rows; `None` before its first row.
    sum: Option<u128>,
    /// Hash of the attributes' names, by piece and shape.
    shapes: HashMap<(u64, u32), u64>,
    buffer: Vec<u8>,
    /// The stream whose key is at the start of the buffer, and the end of that key.
    stream: Option<((u64, u32), usize)>,
}

impl Digest {
    pub(super) fn new(version: Version) -> Self {
        Self { version, hash: Xxh3::new(), sum: None, shapes: HashMap::new(), buffer: Vec::new(), stream: None }
    }

    pub(super) fn add(&mut self, tenant: &str, row: Row<'_>) -> Result<()> {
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
                let names = self.names_hash(row)?;
                self.buffer.extend_from_slice(&names.to_le_bytes());
                row.piece.for_each_raw_value(row.row, |value| put_value(&mut self.buffer, value))?;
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

    fn names_hash(&mut self, row: Row<'_>) -> Result<u64> {
        let shape = row.piece.shape_id(row.row)?;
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
