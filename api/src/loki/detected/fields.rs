//! The fields of many lines. Only those that the answer shows are kept, and they are charged to the query.
use std::collections::{BTreeMap, BTreeSet};

use trine_query::logql::LogEntry;
use trine_query::memory::{Account, Charge, Exceeded};
use trine_store::model::Labels;

use super::line::{self, Parser};
use super::value_type::ValueType;

/// A field besides its texts: its place in the map, and the first node of each of its sets.
const FIELD_BYTES: u64 = 640;
/// A text besides its bytes: its handle in a half-empty node, and the allocator's header.
const TEXT_BYTES: u64 = 64;
/// Memory of a parsed line with short keys, in lengths of the line.
const PARSED_FACTOR: u64 = 16;

/// A field over all lines. Fields of structured metadata have no parsers.
#[derive(Debug, Default)]
pub(super) struct Field {
    pub(super) values: BTreeSet<String>,
    pub(super) parsers: BTreeSet<Parser>,
    pub(super) path: Vec<String>,
    /// Type of the oldest value, and its time in ns.
    pub(super) value_type: Option<(i64, ValueType)>,
    bytes: u64,
}

pub(super) struct Fields {
    pub(super) by_name: BTreeMap<String, Field>,
    only: Option<String>,
    names_max: usize,
    held: Charge,
}

/// The value of a field in one line.
struct Found<'a> {
    name: &'a str,
    value: &'a str,
    parser: Option<Parser>,
    path: Vec<String>,
}

impl Fields {
    /// Keeps the first `names_max` fields by name, or only the one that `only` names.
    pub(super) fn new(only: Option<&str>, names_max: usize, memory: &Account) -> Self {
        let only = only.map(str::to_owned);
        Self { by_name: BTreeMap::new(), only, names_max, held: memory.open() }
    }

    pub(super) fn add_entry(&mut self, stream: &Labels, entry: &LogEntry) -> Result<(), Exceeded> {
        for (name, value) in &entry.structured_metadata {
            self.add(Found { name, value, parser: None, path: Vec::new() }, entry.time_ns)?;
        }
        let parsed_bytes = PARSED_FACTOR * entry.line.len() as u64;
        self.held.add(parsed_bytes)?;
        let (parser, of_line) = line::fields(&entry.line);
        let parser = Some(parser);
        for field in of_line {
            // The stream label keeps the name.
            let name = match stream.get(&field.name) {
                Some(_) => format!("{}_extracted", field.name),
                None => field.name,
            };
            self.add(Found { name: &name, value: &field.value, parser, path: field.path }, entry.time_ns)?;
        }
        self.held.sub(parsed_bytes);
        // Labels that the query makes, such as those of `pattern`, belong to the form of the line.
        for (name, value) in &entry.parsed {
            self.add(Found { name, value, parser, path: Vec::new() }, entry.time_ns)?;
        }
        Ok(())
    }

    fn add(&mut self, found: Found<'_>, time_ns: i64) -> Result<(), Exceeded> {
        let Found { name, value, parser, path } = found;
        if !self.shows(name) {
            return Ok(());
        }
        let field = self.by_name.entry(name.to_owned()).or_default();
        let mut bytes = if field.values.is_empty() { FIELD_BYTES + name.len() as u64 } else { 0 };
        if field.values.insert(value.to_owned()) {
            bytes += text_bytes(value);
        }
        if field.value_type.is_none_or(|(oldest_ns, _)| time_ns < oldest_ns) {
            field.value_type = Some((time_ns, ValueType::of(value)));
        }
        field.parsers.extend(parser);
        if field.path.is_empty() {
            bytes += path.iter().map(|key| text_bytes(key)).sum::<u64>();
            field.path = path;
        }
        field.bytes += bytes;
        self.held.add(bytes)?;
        if self.by_name.len() > self.names_max
            && let Some((_, last)) = self.by_name.pop_last()
        {
            self.held.sub(last.bytes);
        }
        Ok(())
    }

    /// Whether the answer may have the field. The last name of a full map only falls, so a dropped field never returns.
    fn shows(&self, name: &str) -> bool {
        let is_wanted =
            !name.is_empty() && !name.starts_with("__") && self.only.as_ref().is_none_or(|only| only == name);
        let has_room = self.by_name.len() < self.names_max;
        is_wanted && (has_room || self.by_name.last_key_value().is_some_and(|(last, _)| name <= last.as_str()))
    }
}

fn text_bytes(text: &str) -> u64 {
    TEXT_BYTES + text.len() as u64
}

#[cfg(test)]
mod tests {
    use trine_query::memory::QueryMemory;

    use super::*;

    /// Each of 50 lines has 500 keys of its own, as a map by user has, and the key `a`. The query may take 1 MiB.
    fn of_wide_lines(only: Option<&str>, names_max: usize) -> Result<Vec<(String, usize)>, Exceeded> {
        let mut fields = Fields::new(only, names_max, &QueryMemory::new(1 << 20, 1 << 20).account());
        for number in (0..50).rev() {
            let line = (0..500).map(|key| format!("u{number:02}_{key:03}=1 ")).collect::<String>();
            let entry = LogEntry { line: format!("{line}a={number}"), ..LogEntry::default() };
            fields.add_entry(&Labels::empty(), &entry)?;
        }
        Ok(fields.by_name.into_iter().map(|(name, field)| (name, field.values.len())).collect())
    }

    #[test]
    fn only_the_shown_fields_take_memory() {
        assert_eq!(of_wide_lines(None, 2).unwrap(), [("a".to_owned(), 50), ("u00_000".to_owned(), 1)]);
        assert_eq!(of_wide_lines(Some("u49_499"), 2).unwrap(), [("u49_499".to_owned(), 1)]);
        assert!(of_wide_lines(None, usize::MAX).is_err());
    }
}
