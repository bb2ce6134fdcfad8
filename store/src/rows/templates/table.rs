//! The table of a granule's templates, which also puts the lines together again.
use super::split::{COPY_BYTES, PLACEHOLDER, Template, copy_start};
use super::variables::{NUMBERS_MAX, put_numbers, read_columns, read_numbers};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::rows::column::Blobs;
use crate::rows::columns::Mask;
use crate::rows::distinct::Span;
use crate::rows::region::REGION_RAW_BYTES_MAX;

pub(super) const TEMPLATES_MAX: usize = NUMBERS_MAX;
/// Pairs of a constant and a variable that are looked up before they are copied. In one loop, each lookup would wait
/// for the copy before it, because some processors let no load pass a store to an unknown address.
const PAIRS_PER_COPY: usize = 256;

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
        (self.line_bytes + size_of_val(&self.lines[..]), variables * size_of::<Span>() + 6 * self.memory_bytes())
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
        let lines = self.rebuild_only(variables, &Mask::all(self.lines.len() as u32))?;
        let at = lines.bytes.len();
        if at == self.line_bytes { Ok(lines) } else { Err(Error::Invalid { what: "bytes of lines", at }) }
    }

    /// The same for some lines. The others are empty, and columns that only they have are not decoded.
    pub(in crate::rows) fn rebuild_only(&self, variables: &[u8], wanted: &Mask) -> Result<Blobs, Error> {
        let mut are_needed = vec![false; self.column_count];
        for number in wanted.ids(&self.lines, self.count()).iter() {
            self.columns_of(number).iter().for_each(|column| are_needed[*column as usize] = true);
        }
        let (mut buffer, mut next) = (self.texts.bytes.clone(), self.column_starts());
        let values = read_columns(variables, &mut next, &are_needed, &mut buffer)?;
        buffer.resize(buffer.len() + COPY_BYTES, 0);
        let (before, after) = self.constants();
        let mut bytes: Vec<u8> = Vec::with_capacity(self.line_bytes + COPY_BYTES);
        let mut ends = vec![0u32; self.lines.len()];
        let longest = (0..self.count()).map(|number| self.columns_of(number).len()).max().unwrap_or(0);
        let mut pairs = vec![[Span::default(); 2]; PAIRS_PER_COPY + longest];
        // A line that is left out must move only the needed columns on. Templates share their first columns.
        let needed_of = |number: u32| {
            let columns = self.columns_of(number);
            &columns[..columns.iter().rposition(|column| are_needed[*column as usize]).map_or(0, |at| at + 1)]
        };
        let to_move: Vec<&[u32]> = (0..self.count()).map(needed_of).collect();
        let (mut used, mut end) = (0usize, 0usize);
        for (row, &number) in self.lines.iter().enumerate() {
            if wanted.contains(row as u32) {
                let columns = self.columns_of(number);
                let last = after[number as usize];
                end += look_up(&before[self.variables_of(number)], columns, &values, &mut next, &mut pairs[used..]);
                end += last.len as usize;
                used += columns.len() + 1;
                pairs[used - 1] = [last, Span::default()];
                if end > self.line_bytes {
                    return Err(Error::Invalid { what: "bytes of lines", at: bytes.len() });
                }
            } else {
                to_move[number as usize].iter().for_each(|column| next[*column as usize] += 1);
            }
            ends[row] = end as u32;
            if used >= PAIRS_PER_COPY || row + 1 == self.lines.len() {
                let start = bytes.len();
                bytes.resize(end + COPY_BYTES, 0);
                copy_pairs(&buffer, &pairs[..used], &mut bytes[start..]);
                bytes.truncate(end);
                used = 0;
            }
        }
        bytes.shrink_to(end + COPY_BYTES);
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

/// Pairs each constant of a line with the next value of its column. Returns the bytes of all pairs.
#[inline(never)]
fn look_up(constants: &[Span], columns: &[u32], values: &[Span], next: &mut [usize], out: &mut [[Span; 2]]) -> usize {
    let mut bytes = 0usize;
    for ((&constant, &column), pair) in constants.iter().zip(columns).zip(out) {
        let value = values[next[column as usize]];
        next[column as usize] += 1;
        *pair = [constant, value];
        bytes += constant.len as usize + value.len as usize;
    }
    bytes
}

/// Copies texts of `buffer` one after the other.
#[inline(never)]
fn copy_pairs(buffer: &[u8], pairs: &[[Span; 2]], out: &mut [u8]) {
    let mut end = 0usize;
    for &[constant, value] in pairs {
        copy_start(&buffer[constant.start as usize..], constant.len as usize, &mut out[end..]);
        end += constant.len as usize;
        copy_start(&buffer[value.start as usize..], value.len as usize, &mut out[end..]);
        end += value.len as usize;
    }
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
