//! Collects the fields of a granule's lines, and writes the columns that cost little.
use hashbrown::HashMap;

use super::split::{KEY_END, Split, Syntax};
use super::table::{ENTRIES_MAX, FieldKey, FieldShape, Fields};
use crate::rows::column::{Blobs, encode_numbered};
use crate::rows::distinct::{Distinct, Span};
use crate::rows::region::{Region, RegionWriter};

/// Columns are short and have few repeats, so a higher level gains little.
const ZSTD_LEVEL: i32 = 1;
/// A column's distinct values may have this many bytes for each of its lines. Ids and times have more.
const DISTINCT_BYTES_PER_LINE: usize = 12;
/// The stored columns may have one byte for this many raw bytes of the lines that are not odd.
const LINE_BYTES_PER_COLUMN_BYTE: usize = 16;
/// Allowance on top of both limits, for granules with few lines.
const SPARE_BYTES: usize = 256;

/// Appends the columns and the table of the lines' fields. Returns the table's region, or `None` if all lines are odd.
pub(crate) fn put_fields(lines: &Blobs, out: &mut Vec<u8>) -> Option<Region> {
    let mut collector = Collector::default();
    let mut split = Split::default();
    let mut start = 0usize;
    for line in lines.iter() {
        collector.add(line, start, &mut split);
        start += line.len();
    }
    if collector.fields.shapes.is_empty() {
        return None;
    }
    let mut writer = RegionWriter::new(ZSTD_LEVEL);
    collector.put_columns(&lines.bytes, &mut writer, out);
    writer.out = std::mem::take(out);
    let table = writer.put(&collector.fields.encode());
    *out = writer.out;
    Some(table)
}

#[derive(Default)]
struct Collector {
    fields: Fields,
    key_numbers: HashMap<Vec<u8>, u8>,
    /// Shape numbers by signature.
    shape_numbers: HashMap<Vec<u8>, u8>,
    /// The places of the values of each key, in the bytes of all lines.
    columns: Vec<Vec<Span>>,
    /// Bytes of the lines that are not odd.
    line_bytes: usize,
}

impl Collector {
    fn add(&mut self, line: &[u8], start: usize, split: &mut Split) {
        let number = if split.read(line) { self.shape_number(&split.signature) } else { None };
        self.fields.lines.push(number.unwrap_or_default());
        let Some(number) = number else { return };
        self.line_bytes += line.len();
        for (key, value) in self.fields.shapes[usize::from(number) - 1].keys.iter().zip(&split.values) {
            self.columns[usize::from(*key)].push(Span::new(start + value.start, value.len()));
        }
    }

    /// `None` if a key is there twice, or if the table is full.
    fn shape_number(&mut self, signature: &[u8]) -> Option<u8> {
        if let Some(known) = self.shape_numbers.get(signature) {
            return Some(*known);
        }
        if self.fields.shapes.len() == ENTRIES_MAX {
            return None;
        }
        let (syntax, paths) = signature.split_first()?;
        let mut shape = FieldShape { syntax: Syntax::from_u8(*syntax)?, keys: Vec::new() };
        for path in paths.split_inclusive(|byte| *byte == KEY_END) {
            let key = self.key_number(&path[..path.len() - 1]).filter(|key| !shape.keys.contains(key))?;
            shape.keys.push(key);
        }
        self.fields.shapes.push(shape);
        let number = self.fields.shapes.len() as u8;
        self.shape_numbers.insert(signature.to_vec(), number);
        Some(number)
    }

    fn key_number(&mut self, path: &[u8]) -> Option<u8> {
        if let Some(known) = self.key_numbers.get(path) {
            return Some(*known);
        }
        if self.columns.len() == ENTRIES_MAX {
            return None;
        }
        let number = self.columns.len() as u8;
        self.fields.keys.push(FieldKey { path: std::str::from_utf8(path).ok()?.to_owned(), column: None });
        self.columns.push(Vec::new());
        self.key_numbers.insert(path.to_vec(), number);
        Some(number)
    }

    /// Compresses the columns with `writer`, and appends the smallest ones to `out` as long as they fit the limit.
    fn put_columns(&mut self, bytes: &[u8], writer: &mut RegionWriter, out: &mut Vec<u8>) {
        let mut packed: Vec<(usize, Region)> = Vec::new();
        let mut raw = Vec::new();
        let mut found = Distinct::default();
        for (key, values) in self.columns.iter().enumerate().filter(|(_, values)| !values.is_empty()) {
            if found.find_within(bytes, values.iter().copied(), values.len() * DISTINCT_BYTES_PER_LINE + SPARE_BYTES) {
                let mut distinct = Blobs::default();
                found.texts.iter().for_each(|text| distinct.push(text.of(bytes)));
                raw.clear();
                encode_numbered(&distinct, &found.numbers, &mut raw);
                packed.push((key, writer.put(&raw)));
            }
        }
        packed.sort_by_key(|(_, region)| region.len);
        let mut room = self.line_bytes / LINE_BYTES_PER_COLUMN_BYTE + SPARE_BYTES;
        for (key, region) in packed {
            let Some(left) = room.checked_sub(region.len as usize) else { break };
            room = left;
            self.fields.keys[key].column = Some(Region { at: out.len() as u64, ..region });
            out.extend_from_slice(&writer.out[region.at as usize..][..region.len as usize]);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn fields_of(lines: impl Iterator<Item = String>) -> Option<(Fields, usize)> {
        let (mut blobs, mut out) = (Blobs::default(), Vec::new());
        lines.for_each(|line| blobs.push(line.as_bytes()));
        let table = put_fields(&blobs, &mut out)?;
        let bytes = out.len();
        Some((Fields::decode(&table.read(&Bytes::from(out), 0, "fields").unwrap(), blobs.len()).unwrap(), bytes))
    }

    fn random(seed: usize) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes())
    }

    #[test]
    fn ids_get_no_column_and_plain_text_gets_no_table() {
        let (fields, _) = fields_of((0..1000).map(|n| format!("id={:016x} status={}", random(n), n % 5))).unwrap();
        assert_eq!(fields.keys.iter().map(FieldKey::has_column).collect::<Vec<_>>(), [false, true]);
        assert!(fields_of((0..10).map(|n| format!("user {n} logged in"))).is_none());
    }

    #[test]
    fn columns_stay_within_their_share() {
        let line =
            |n: usize| (0..20).map(|k| format!("k{k:02}={:04} ", random(n * 20 + k) % 10_000)).collect::<String>();
        let (fields, bytes) = fields_of((0..1000).map(line)).unwrap();
        assert!(fields.keys.iter().any(FieldKey::has_column));
        assert!(bytes < 1000 * line(0).len() / 15, "{bytes}");
    }

    #[test]
    fn repeated_keys_and_a_full_table_make_lines_odd() {
        let lines =
            ["a=1 a=2".to_owned()].into_iter().chain((0..300).map(|n| format!("k{n}=1"))).chain(["k0=2".into()]);
        let (fields, _) = fields_of(lines).unwrap();
        assert_eq!([0, 1, 254, 255, 301].map(|line| fields.lines[line]), [0, 1, 254, 0, 1]);
    }
}
