//! The table of a granule's templates, which also puts the lines together again.
use super::split::{PLACEHOLDER, Template, push_start};
use super::variables::{NUMBERS_MAX, put_numbers, read_columns, read_numbers};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::rows::column::Blobs;
use crate::rows::columns::Mask;
use crate::rows::distinct::Span;
use crate::rows::region::REGION_RAW_BYTES_MAX;

pub(super) const TEMPLATES_MAX: usize = NUMBERS_MAX;
/// Short texts are copied with this length, because a fixed length needs no call.
const COPY_BYTES: usize = 32;

/// The templates of the lines of one granule.
#[derive(Debug, Default)]
pub struct Templates {
    pub(super) texts: Blobs,
    pub(super) alphabets: Vec<u64>,
    /// The column of each variable of each template, and where those of a template end.
    pub(super) columns: Vec<u32>,
    pub(super) column_ends: Vec<u32>,
    pub(super) column_count: usize,
    /// The number of each line's template.
    pub(super) lines: Vec<u32>,
    /// Bytes of all lines. Only a decoded table knows them.
    line_bytes: usize,
}

impl Templates {
    pub fn count(&self) -> u32 {
        self.texts.len() as u32
    }

    /// The template with a number below [`Self::count`].
    pub fn get(&self, number: u32) -> Template<'_> {
        Template {
            text: self.texts.get(number as usize).unwrap_or_default(),
            alphabet: self.alphabets[number as usize],
        }
    }

    /// The number of each line's template.
    pub fn lines(&self) -> &[u32] {
        &self.lines
    }

    pub(in crate::rows) fn memory_bytes(&self) -> usize {
        let numbers = self.texts.len() + self.columns.len() + self.column_ends.len() + self.lines.len();
        self.texts.bytes.len() + size_of_val(&self.alphabets[..]) + numbers * size_of::<u32>()
    }

    /// Bytes that [`Self::rebuild`] returns, and the most that it needs besides them and three times its input.
    pub(in crate::rows) fn rebuild_bytes(&self) -> (usize, usize) {
        let variables: usize = self.lines.iter().map(|number| self.columns_of(*number).len()).sum();
        (self.line_bytes + size_of_val(&self.lines[..]), variables * size_of::<Span>() + 4 * self.memory_bytes())
    }

    #[inline]
    fn variables_of(&self, number: u32) -> std::ops::Range<usize> {
        let start = number.checked_sub(1).map_or(0, |before| self.column_ends[before as usize]);
        start as usize..self.column_ends[number as usize] as usize
    }

    #[inline]
    pub(super) fn columns_of(&self, number: u32) -> &[u32] {
        &self.columns[self.variables_of(number)]
    }

    /// For each column and for the end, the number of all variables in the columns before it.
    pub(super) fn column_starts(&self) -> Vec<usize> {
        let (mut lines, mut starts) = (vec![0; self.texts.len()], vec![0; self.column_count + 1]);
        self.lines.iter().for_each(|number| lines[*number as usize] += 1);
        for (number, lines) in (0..).zip(lines) {
            self.columns_of(number).iter().for_each(|column| starts[*column as usize + 1] += lines);
        }
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        starts
    }

    /// Two parts: `count {text} {alphabet} {column}`, and the lines' numbers.
    pub(super) fn encode(&self) -> [Vec<u8>; 2] {
        let (mut table, mut lines) = (Vec::new(), Vec::new());
        put_uvarint(&mut table, self.texts.len() as u64);
        self.texts.iter().for_each(|text| put_bytes(&mut table, text));
        self.alphabets.iter().for_each(|alphabet| put_uvarint(&mut table, *alphabet));
        self.columns.iter().for_each(|column| put_uvarint(&mut table, u64::from(*column)));
        put_numbers(&self.lines, self.texts.len(), &mut lines);
        [table, lines]
    }

    /// Reads the table of `rows` lines that have `line_bytes` together.
    pub(in crate::rows) fn decode(raw: &[u8], rows: usize, line_bytes: usize) -> Result<Self, Error> {
        let (mut r, mut own, mut variables) = (Reader::new(raw), Self { line_bytes, ..Self::default() }, 0);
        for _ in 0..r.count(2, "templates count")? {
            let text = r.bytes("template")?;
            variables += memchr::memchr_iter(PLACEHOLDER, text).count();
            own.texts.push(text);
            own.column_ends.push(variables as u32);
        }
        own.alphabets = (0..own.texts.len()).map(|_| r.uvarint("alphabet of a template")).collect::<Result<_, _>>()?;
        for _ in 0..variables {
            // Columns are numbered in the order of their first use.
            let (at, column) = (r.position(), r.uvarint("column of a variable")?);
            if column > own.column_count as u64 {
                return Err(Error::Invalid { what: "column of a variable", at });
            }
            own.column_count += usize::from(column == own.column_count as u64);
            own.columns.push(column as u32);
        }
        own.lines = read_numbers(&mut r, rows, own.texts.len())?;
        let least_bytes: usize = own.lines.iter().map(|number| own.get(*number).text.len()).sum();
        if !r.is_empty() || least_bytes > line_bytes || line_bytes as u64 > REGION_RAW_BYTES_MAX {
            return Err(Error::Invalid { what: "templates of lines", at: r.position() });
        }
        Ok(own)
    }

    /// The lines, from the raw region of their variables.
    pub(in crate::rows) fn rebuild(&self, variables: &[u8]) -> Result<Blobs, Error> {
        let (mut buffer, mut next) = (self.texts.bytes.clone(), self.column_starts());
        let values = read_columns(variables, &mut next, &vec![true; self.column_count], &mut buffer)?;
        buffer.resize(buffer.len() + COPY_BYTES, 0);
        let (before, after) = self.constants();
        let mut lines =
            Blobs { bytes: vec![0; self.line_bytes + COPY_BYTES], ends: Vec::with_capacity(self.lines.len()) };
        let (invalid, mut end) = (|at| Error::Invalid { what: "bytes of lines", at }, 0);
        for number in &self.lines {
            let places = self.variables_of(*number);
            for (constant, column) in before[places.clone()].iter().zip(&self.columns[places]) {
                let next = &mut next[*column as usize];
                // The loads come first, because some processors let none pass a store to an unknown address.
                let (constant, value) = (*constant, values[*next]);
                *next += 1;
                end = copy(&buffer, constant, &mut lines.bytes, end).ok_or(invalid(end))?;
                end = copy(&buffer, value, &mut lines.bytes, end).ok_or(invalid(end))?;
            }
            end = copy(&buffer, after[*number as usize], &mut lines.bytes, end).ok_or(invalid(end))?;
            lines.ends.push(end as u32);
        }
        lines.bytes.truncate(end);
        if end == self.line_bytes { Ok(lines) } else { Err(invalid(end)) }
    }

    /// The same for some lines. The others are empty, and columns that only they have are not decoded.
    pub(in crate::rows) fn rebuild_only(&self, variables: &[u8], wanted: &Mask) -> Result<Blobs, Error> {
        let mut are_needed = vec![false; self.column_count];
        for number in wanted.ids(&self.lines, self.count()).iter() {
            self.columns_of(number).iter().for_each(|column| are_needed[*column as usize] = true);
        }
        let (mut buffer, mut next) = (self.texts.bytes.clone(), self.column_starts());
        let values = read_columns(variables, &mut next, &are_needed, &mut buffer)?;
        let (before, after) = self.constants();
        let mut bytes: Vec<u8> = Vec::with_capacity(self.line_bytes + COPY_BYTES);
        let mut ends = Vec::with_capacity(self.lines.len());
        let push = |text: Span, out: &mut Vec<u8>| push_start(&buffer[text.start as usize..], text.len as usize, out);
        for (number, row) in self.lines.iter().zip(0u32..) {
            let places = self.variables_of(*number);
            if wanted.contains(row) {
                for (constant, column) in before[places.clone()].iter().zip(&self.columns[places]) {
                    let (constant, value) = (*constant, values[next[*column as usize]]);
                    next[*column as usize] += 1;
                    push(constant, &mut bytes);
                    push(value, &mut bytes);
                    if bytes.len() > self.line_bytes {
                        return Err(Error::Invalid { what: "bytes of lines", at: bytes.len() });
                    }
                }
                push(after[*number as usize], &mut bytes);
            } else {
                self.columns[places].iter().for_each(|column| next[*column as usize] += 1);
            }
            ends.push(bytes.len() as u32);
        }
        Ok(Blobs { bytes, ends })
    }

    /// The places in the texts of the bytes before each variable, and of those after the last one of each template.
    fn constants(&self) -> (Vec<Span>, Vec<Span>) {
        let (mut before, mut after, mut from) = (Vec::new(), Vec::new(), 0);
        for text in self.texts.iter() {
            let start = from;
            for at in memchr::memchr_iter(PLACEHOLDER, text) {
                before.push(Span::new(from, start + at - from));
                from = start + at + 1;
            }
            after.push(Span::new(from, start + text.len() - from));
            from = start + text.len();
        }
        (before, after)
    }
}

/// Copies a text to `out[at..]` and returns its end. Both buffers have [`COPY_BYTES`] to spare.
#[inline]
fn copy(buffer: &[u8], text: Span, out: &mut [u8], at: usize) -> Option<usize> {
    let (start, len) = (text.start as usize, text.len as usize);
    if len <= COPY_BYTES {
        out.get_mut(at..at + COPY_BYTES)?.copy_from_slice(&buffer[start..start + COPY_BYTES]);
    } else {
        out.get_mut(at..at + len)?.copy_from_slice(text.of(buffer));
    }
    Some(at + len)
}

/// Runs the decoders over bytes that no checksum vouches for. They begin with the number of rows, the bytes of the lines and
/// the bytes of the table.
pub(crate) fn decode_templates(bytes: &[u8]) {
    let [rows, low, high, table_bytes, rest @ ..] = bytes else { return };
    let Some((table, variables)) = rest.split_at_checked(usize::from(*table_bytes)) else { return };
    let (rows, line_bytes) = (usize::from(*rows), usize::from(u16::from_le_bytes([*low, *high])));
    let Ok(table) = Templates::decode(table, rows, line_bytes) else { return };
    let mut wanted = Mask::all(rows as u32);
    wanted.retain(|row| table.lines[row as usize] > 0);
    drop(table.rebuild_only(variables, &wanted));
    if let Ok(lines) = table.rebuild(variables) {
        assert_eq!((lines.iter().count(), lines.bytes.len()), (rows, line_bytes), "lines of templates");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::build::tests::{blobs_of, stored};
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn garbage_never_panics(changes in prop::collection::vec((any::<prop::sample::Index>(), 0..50u8), 1..3)) {
            let line = |n: u32| format!("{n:02} {} {} {:08x}{}", n % 3, n * n, n + 0xa0, ["", " x"][n as usize % 2]);
            let lines = blobs_of(&(0..20).map(line).collect::<Vec<_>>());
            let (table, variables, _) = stored(&lines).unwrap();
            let [low, high] = (lines.bytes.len() as u16).to_le_bytes();
            let mut bytes = [&[20, low, high, table.len() as u8], &table[..], &variables].concat();
            changes.into_iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = byte);
            decode_templates(&bytes);
        }
    }
}
