//! The structured metadata of a chunk, as far as a query reads it.
use std::borrow::Cow;

use hashbrown::HashMap;
use trine_store::model::{Scope, Value};
use trine_store::rows::{LogChunk, Row, ValueRef};

use crate::error::Result;
use crate::logql::metadata_name;
use crate::logql::pipeline::{EntryLabels, Wanted};

/// Lines are not grouped by more keys than this, because each key costs a pass over the chunk.
const GROUPED_KEYS_MAX: usize = 16;

pub(super) struct Metadata<'c> {
    /// The chunk's keys that matter, sorted, with the names under which they are shown.
    keys: Vec<(&'c str, Cow<'c, str>)>,
    reads_all: bool,
}

/// Sets of lines that have equal metadata.
pub(super) struct Groups {
    /// The group of each position; empty if all lines are in one.
    pub(super) ids: Vec<u32>,
    pub(super) count: u32,
}

impl<'c> Metadata<'c> {
    pub(super) fn of(chunk: &LogChunk<'c>, wanted: &Wanted) -> Self {
        let named = chunk.metadata_columns().into_iter().map(|(key, _)| (key, metadata_name(key)));
        let mut keys: Vec<_> = named.filter(|(_, name)| wanted.has(name)).collect();
        // A key with values of two types is there twice.
        keys.dedup();
        Self { keys, reads_all: matches!(wanted, Wanted::All) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether a key that matters is shown under this name.
    pub(super) fn has(&self, name: &str) -> bool {
        self.keys.iter().any(|(_, shown)| shown == name)
    }

    /// Begins an entry with the metadata of a line. Returns the metadata's bytes.
    pub(super) fn begin_entry(&self, chunk: &LogChunk<'_>, position: u32, labels: &mut EntryLabels) -> Result<u64> {
        labels.begin_entry();
        if self.keys.is_empty() {
            return Ok(0);
        }
        let row = chunk.row(position)?;
        if self.reads_all {
            return push_all(row, labels);
        }
        let mut bytes = 0;
        for (key, name) in &self.keys {
            if let Some(value) = row.attr(Scope::Record, key)? {
                bytes += push(name, value, labels)?;
            }
        }
        Ok(bytes)
    }

    /// Groups the lines of the chunk. `None` if each line must be read.
    pub(super) fn groups(&self, chunk: &LogChunk<'_>) -> Result<Option<Groups>> {
        let shares_name = |at: usize| self.keys[..at].iter().any(|(_, name)| *name == self.keys[at].1);
        // If two keys have one name, their order in the line decides.
        if self.keys.len() > GROUPED_KEYS_MAX || (0..self.keys.len()).any(shares_name) {
            return Ok(None);
        }
        let mut groups = Groups { ids: Vec::new(), count: 1 };
        for (key, _) in &self.keys {
            let (mut ids, mut count) = chunk.metadata_ids(key)?;
            if !groups.ids.is_empty() {
                let mut pairs = HashMap::new();
                for (id, before) in ids.iter_mut().zip(&groups.ids) {
                    let next = pairs.len() as u32;
                    *id = *pairs.entry((*id, *before)).or_insert(next);
                }
                count = pairs.len() as u32;
            }
            groups = Groups { ids, count };
        }
        Ok(Some(groups))
    }
}

/// Adds all metadata of a line, and returns its bytes.
pub(super) fn push_all(row: Row<'_>, labels: &mut EntryLabels) -> Result<u64> {
    let mut bytes = Ok(0);
    row.for_each_attr(&mut |attr| {
        if let (Scope::Record, Ok(before)) = (attr.scope, &bytes) {
            bytes = push(&metadata_name(attr.key), attr.value, labels).map(|more| before + more);
        }
    })?;
    bytes
}

fn push(name: &str, value: ValueRef<'_>, labels: &mut EntryLabels) -> Result<u64> {
    let text = match value {
        ValueRef::Str(text) => Cow::Borrowed(text),
        // Text and bytes stand without the quotes that they have inside arrays and maps.
        other => Cow::Owned(match json(&other.to_value()?) {
            serde_json::Value::String(text) => text,
            json => json.to_string(),
        }),
    };
    labels.push_metadata(name, &text);
    Ok((name.len() + text.len()) as u64)
}

/// A typed value as OTLP's text form has it: scalars plain, arrays and maps as JSON, bytes as hexadecimal digits.
fn json(value: &Value) -> serde_json::Value {
    match value {
        Value::Str(s) => serde_json::Value::from(s.as_str()),
        Value::Bool(b) => serde_json::Value::from(*b),
        Value::Int(i) => serde_json::Value::from(*i),
        Value::Double(d) => serde_json::Value::from(*d),
        Value::Bytes(b) => serde_json::Value::from(b.iter().map(|b| format!("{b:02x}")).collect::<String>()),
        Value::Array(items) => items.iter().map(json).collect(),
        Value::Map(pairs) => pairs.iter().map(|(k, v)| (k.clone(), json(v))).collect(),
        Value::Empty => serde_json::Value::from(""),
    }
}
