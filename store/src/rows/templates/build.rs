//! Splits the lines of a granule, and sorts their variables into columns.
use hashbrown::hash_table::Entry;
use hashbrown::{HashMap, HashTable};

use super::split::{COPY_BYTES, PLACEHOLDER, split};
use super::table::{TEMPLATES_MAX, Templates};
use super::variables::VariableWriter;
use crate::rows::column::Blobs;
use crate::rows::distinct::Span;
use crate::rows::filter::value_hash;
use crate::rows::region::{Region, RegionWriter};

/// Columns have few long repeats, so a higher level gains little.
const ZSTD_LEVEL_MAX: i32 = 1;
/// Few lines have more than one variable in so many bytes.
const BYTES_PER_VARIABLE: usize = 9;
/// The list of variables grows by at least so many places.
const VARIABLES_STEP: usize = 1024;

/// The lines of one granule as templates and variables.
pub(crate) struct SplitLines<'a> {
    bytes: &'a [u8],
    templates: Templates,
    /// The variables of all lines, in their order.
    variables: Vec<Span>,
}

impl<'a> SplitLines<'a> {
    /// `None` if it does not pay: the templates would have more than half of the lines' number or bytes.
    pub(crate) fn new(lines: &'a Blobs) -> Option<Self> {
        let mut own = Self { bytes: &lines.bytes, templates: Templates::default(), variables: Vec::new() };
        let (mut numbers, mut columns) = (HashTable::new(), HashMap::new());
        own.variables.reserve(lines.bytes.len() / BYTES_PER_VARIABLE + VARIABLES_STEP);
        own.templates.lines.reserve(lines.len());
        let mut buffer: Vec<u8> = Vec::new();
        let (mut start, mut variable_count) = (0usize, 0usize);
        for line in lines.iter() {
            if buffer.len() < line.len() + COPY_BYTES {
                buffer.resize(line.len() + COPY_BYTES, 0);
            }
            let room = variable_count + line.len().div_ceil(2);
            if own.variables.len() < room {
                own.variables.resize(room + VARIABLES_STEP, Span::default());
            }
            let found =
                split(&lines.bytes, Span::new(start, line.len()), &mut buffer, &mut own.variables[variable_count..]);
            start += line.len();
            variable_count += found.variable_count;
            let text = &buffer[..found.template_len];
            let Templates { texts, .. } = &own.templates;
            let text_of = |number: &u32| texts.get(*number as usize).unwrap_or_default();
            let number = match numbers.entry(value_hash(text), |n| text_of(n) == text, |n| value_hash(text_of(n))) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(add_template(&mut own.templates, text, &mut columns)).get(),
            };
            let Templates { texts, alphabets, lines: of_lines, .. } = &mut own.templates;
            if texts.len() > TEMPLATES_MAX.min(lines.len() / 2) || texts.bytes.len() > lines.bytes.len() / 2 {
                return None;
            }
            alphabets[number as usize] |= found.alphabet;
            of_lines.push(number);
        }
        own.variables.truncate(variable_count);
        Some(own)
    }

    /// Returns the templates alone. `each` gets texts that have all words of the lines, and no others.
    pub(crate) fn into_templates(mut self, mut each: impl FnMut(&[u8])) -> Templates {
        self.templates.texts.iter().flat_map(|text| text.split(|byte| *byte == PLACEHOLDER)).for_each(&mut each);
        self.variables.iter().for_each(|variable| each(variable.of(self.bytes)));
        self.templates.lines.shrink_to_fit();
        self.templates.texts.bytes.shrink_to_fit();
        self.templates
    }

    /// Writes the templates and the variables, and returns their regions. `each` gets texts that have all words of the
    /// lines, and no others.
    pub(crate) fn put(&self, level: i32, out: &mut Vec<u8>, mut each: impl FnMut(&[u8])) -> (Region, Region) {
        self.templates.texts.iter().flat_map(|text| text.split(|byte| *byte == PLACEHOLDER)).for_each(&mut each);
        let starts = self.templates.column_starts();
        let (mut next, mut sorted) = (starts.clone(), vec![Span::default(); self.variables.len()]);
        let columns = self.templates.lines.iter().flat_map(|number| self.templates.columns_of(*number));
        for (column, variable) in columns.zip(&self.variables) {
            sorted[next[*column as usize]] = *variable;
            next[*column as usize] += 1;
        }
        let mut variables = VariableWriter::new(self.bytes);
        starts.windows(2).for_each(|ends| variables.add_column(&sorted[ends[0]..ends[1]], &mut each));
        let mut writer = RegionWriter::new(level.min(ZSTD_LEVEL_MAX));
        writer.out = std::mem::take(out);
        let templates = writer.put_parts(&self.templates.encode());
        writer.skip_short_matches();
        let regions = (templates, writer.put_parts(&variables.finish()));
        *out = writer.out;
        regions
    }
}

/// Returns the number of a new template. Templates share columns as far as they begin alike, as with a time and a level.
fn add_template(templates: &mut Templates, text: &[u8], known: &mut HashMap<(u32, u64), u32>) -> u32 {
    let (mut column, mut from) = (u32::MAX, 0);
    for at in memchr::memchr_iter(PLACEHOLDER, text) {
        let next = known.len() as u32;
        column = *known.entry((column, value_hash(&text[from..at]))).or_insert(next);
        templates.columns.push(column);
        from = at + 1;
    }
    templates.column_count = known.len();
    templates.column_ends.push(templates.columns.len() as u32);
    templates.alphabets.push(0);
    templates.texts.push(text);
    templates.texts.len() as u32 - 1
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::rows::columns::Mask;
    use crate::rows::filter::tokens;

    pub(in super::super) fn blobs_of(lines: &[String]) -> Blobs {
        let mut blobs = Blobs::default();
        lines.iter().for_each(|line| blobs.push(line.as_bytes()));
        blobs
    }

    type Words = BTreeSet<Vec<u8>>;

    /// The raw regions of templates and variables, and the words of the lines.
    pub(in super::super) fn stored(lines: &Blobs) -> Option<(Vec<u8>, Vec<u8>, Words)> {
        let (mut out, mut words) = (Vec::new(), BTreeSet::new());
        let each = |text: &[u8]| words.extend(tokens(text).map(|(_, token)| token.to_vec()));
        let (templates, variables) = SplitLines::new(lines)?.put(3, &mut out, each);
        let file = Bytes::from(out);
        Some((templates.read(&file, 0, "templates").unwrap(), variables.read(&file, 0, "variables").unwrap(), words))
    }

    #[test]
    fn lines_with_little_in_common_stay_whole() {
        let name = |n: u32| n.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect::<String>();
        assert!(stored(&blobs_of(&(0..100).map(|n| format!("user {}", name(n))).collect::<Vec<_>>())).is_none());
        assert!(stored(&blobs_of(&(0..100).map(|n| format!("user {n}")).collect::<Vec<_>>())).is_some());
    }

    proptest! {
        #[test]
        fn lines_come_back(
            forms in prop::collection::vec("[aé =\n#$%]{0,40}", 1..300),
            lines in prop::collection::vec((any::<prop::sample::Index>(), any::<u32>()), 900),
        ) {
            let line = |(form, n): &(prop::sample::Index, u32)| {
                let text = form.get(&forms).replace('#', &format!(" {n:08x} ")).replace('$', &format!(" x{:03} ", n % 400));
                text.replace('%', &format!(" {} ", n % 1000 * (n % 3)))
            };
            let lines = blobs_of(&lines.iter().map(line).collect::<Vec<_>>());
            let Some((templates, variables, words)) = stored(&lines) else { return Ok(()) };
            let table = Templates::decode(&templates, lines.len(), lines.bytes.len()).unwrap();
            let mut wanted = Mask::all(lines.len() as u32);
            wanted.retain(|row| row % 2 == 1 && table.lines[row as usize] % 3 == 1);
            let expected = lines.iter().zip(0u32..).map(|(line, row)| if wanted.contains(row) { line } else { &line[..0] });
            let some = table.rebuild_only(&variables, &wanted).unwrap();
            prop_assert!(some.iter().eq(expected));
            prop_assert!(some.bytes.capacity() <= some.bytes.len() + COPY_BYTES);
            let back = table.rebuild(&variables).unwrap();
            prop_assert_eq!((&back.bytes, &back.ends), (&lines.bytes, &lines.ends));
            prop_assert_eq!(words, lines.iter().flat_map(tokens).map(|(_, token)| token.to_vec()).collect());
        }
    }
}
