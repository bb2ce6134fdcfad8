//! The labels of the entry that is being processed: those of its stream, its structured metadata, and what stages made.
//!
//! Names that clash get a suffix: the stream's label keeps its name, then structured metadata, then what a parser finds.
use trine_store::model::Labels;

use super::super::answer::LogEntry;
use super::pool::{Pool, Slot};
use super::{ERROR_DETAILS_LABEL, ERROR_LABEL};
use crate::memory::{Account, Charge, Exceeded};

/// Suffix of a parsed label whose name the stream or the structured metadata already has.
pub(super) const EXTRACTED: &str = "_extracted";

/// Reused from entry to entry; strings keep their allocations.
#[derive(Debug)]
pub(in super::super) struct EntryLabels {
    stream: Labels,
    metadata: Pool,
    parsed: Pool,
    /// For the line that a stage has rendered.
    line: Charge,
    /// Names that the stream and the metadata no longer have.
    deleted: Pool,
    /// Names that stages made and removed again.
    dropped: Pool,
    error: Option<&'static str>,
    error_details: String,
    /// A filter has looked for the error, and the entry has passed.
    error_is_wanted: bool,
    /// Scratch for names with the suffix of a clash.
    suffixed: String,
}

impl EntryLabels {
    /// `memory` is charged for labels and rendered lines.
    pub(in super::super) fn new(memory: &Account) -> Self {
        Self {
            stream: Labels::empty(),
            metadata: Pool::new(memory),
            parsed: Pool::new(memory),
            line: memory.open(),
            deleted: Pool::new(memory),
            dropped: Pool::new(memory),
            error: None,
            error_details: String::new(),
            error_is_wanted: false,
            suffixed: String::new(),
        }
    }

    /// [`Exceeded`] once a label did not fit.
    pub(super) fn check(&self) -> Result<(), Exceeded> {
        self.metadata
            .refused
            .or(self.parsed.refused)
            .or(self.deleted.refused)
            .or(self.dropped.refused)
            .map_or(Ok(()), Err)
    }

    /// The charge of the line that a stage has rendered in place of the entry's.
    pub(super) fn line_charge(&mut self) -> &mut Charge {
        &mut self.line
    }

    /// The account that pays for labels and lines.
    pub(super) fn memory(&self) -> &Account {
        self.line.account()
    }

    /// Starts the entries of another stream.
    pub(in super::super) fn begin_stream(&mut self, labels: &Labels) {
        // Threads share the labels' counter of references, so it is changed only when the stream changes.
        if !std::ptr::eq(self.stream.as_bytes(), labels.as_bytes()) {
            self.stream = labels.clone();
        }
    }

    /// Starts another entry of the stream.
    pub(in super::super) fn begin_entry(&mut self) {
        self.metadata.clear();
        self.parsed.clear();
        self.deleted.clear();
        self.dropped.clear();
        self.error = None;
        self.error_details.clear();
        self.error_is_wanted = false;
    }

    /// Adds structured metadata. A name that the stream has gets a suffix, unless another entry has the name with the suffix.
    /// Otherwise the first of a name wins.
    pub(in super::super) fn push_metadata(&mut self, name: &str, value: &str) {
        if value.is_empty() {
            return;
        }
        let mut suffixed = std::mem::take(&mut self.suffixed);
        let clashes = self.stream.get(name).is_some();
        let name = if clashes { with_suffix(name, &mut suffixed) } else { name };
        let is_renamed = || name.strip_suffix(EXTRACTED).is_some_and(|base| self.stream.get(base).is_some());
        match self.metadata.find(name) {
            Some(at) if !clashes && is_renamed() => {
                self.metadata.remove(at);
                self.metadata.push(name, value, false);
            }
            Some(_) => {}
            None => self.metadata.push(name, value, false),
        }
        self.suffixed = suffixed;
    }

    /// The visible value of a label.
    pub(in super::super) fn get(&self, name: &str) -> Option<&str> {
        if let Some(slot) = self.parsed.get(name) {
            return Some(&slot.value);
        }
        if name == ERROR_LABEL {
            return self.error;
        }
        if name == ERROR_DETAILS_LABEL {
            return Some(self.error_details.as_str()).filter(|details| !details.is_empty());
        }
        if self.is_deleted(name) {
            return None;
        }
        let metadata = self.metadata.get(name).map(|s| s.value.as_str());
        metadata.or_else(|| self.stream.get(name))
    }

    /// The first value that one of some labels has, or an empty one.
    pub(in super::super) fn first_of(&self, names: &[String]) -> &str {
        names.iter().filter_map(|name| self.get(name)).find(|value| !value.is_empty()).unwrap_or_default()
    }

    /// Whether a parser has found the label under this name. One of the stream or the metadata does not count, because the line
    /// may have the name, too.
    pub(super) fn is_parsed(&self, name: &str) -> bool {
        self.parsed.get(name).is_some_and(|slot| slot.by_parser)
    }

    fn is_deleted(&self, name: &str) -> bool {
        self.deleted.find(name).is_some()
    }

    fn base_has(&self, name: &str) -> bool {
        self.stream.get(name).is_some() || self.metadata.find(name).is_some()
    }

    /// Sets a label as `label_format` does: it hides the stream's and the metadata's label for good.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        if name == ERROR_LABEL || name == ERROR_DETAILS_LABEL {
            return;
        }
        self.delete(name);
        self.parsed.push(name, value, false);
    }

    /// Sets a label that a parser finds, unless a stage has set or removed it before. It gets a suffix when the entry came with
    /// the name.
    pub(super) fn set_parsed(&mut self, name: &str, value: &str) {
        let is_free =
            |labels: &mut Self, name: &str| labels.parsed.find(name).is_none() && labels.dropped.find(name).is_none();
        self.set_found(name, value, is_free);
    }

    /// Sets a label that a parser was asked for by name, whatever stages before have done to it.
    pub(super) fn set_listed(&mut self, name: &str, value: &str) {
        self.set_found(name, value, |labels, name| {
            if let Some(at) = labels.parsed.find(name) {
                labels.parsed.remove(at);
            }
            true
        });
    }

    /// `claim` gets the final name, and returns whether that name is free now.
    fn set_found(&mut self, name: &str, value: &str, claim: impl Fn(&mut Self, &str) -> bool) {
        if name.is_empty() {
            return;
        }
        let mut suffixed = std::mem::take(&mut self.suffixed);
        let clashes = self.base_has(name);
        let name = if clashes { with_suffix(name, &mut suffixed) } else { name };
        if claim(self, name) {
            if value.contains(char::REPLACEMENT_CHARACTER) {
                self.parsed.push(name, &value.replace(char::REPLACEMENT_CHARACTER, " "), !clashes);
            } else {
                self.parsed.push(name, value, !clashes);
            }
        }
        self.suffixed = suffixed;
    }

    /// Sets a label that a parser was asked for and did not find. It is empty, unless the entry came with the name.
    pub(super) fn set_missing(&mut self, name: &str) {
        if !self.base_has(name) {
            self.set_listed(name, "");
        }
    }

    /// Removes a label from all layers.
    pub(super) fn delete(&mut self, name: &str) {
        match name {
            ERROR_LABEL => self.error = None,
            ERROR_DETAILS_LABEL => self.error_details.clear(),
            _ => {}
        }
        if let Some(at) = self.parsed.find(name) {
            self.parsed.remove(at);
            self.dropped.push(name, "", false);
        }
        if self.base_has(name) && !self.is_deleted(name) {
            self.deleted.push(name, "", false);
        }
    }

    /// Keeps the labels for which `keep` holds; error labels always stay.
    pub(super) fn retain(&mut self, keep: impl Fn(&str, &str) -> bool) {
        let mut gone: Vec<String> = Vec::new();
        self.for_each(&mut |name, value| {
            if name != ERROR_LABEL && name != ERROR_DETAILS_LABEL && !keep(name, value) {
                gone.push(name.to_owned());
            }
        });
        for name in gone {
            self.delete(&name);
        }
    }

    /// Notes that the query asks for entries with this error.
    pub(super) fn want_error(&mut self) {
        self.error_is_wanted = true;
    }

    /// Whether a filter has kept the entry for its error.
    pub(in super::super) fn error_is_wanted(&self) -> bool {
        self.error_is_wanted
    }

    pub(super) fn has_error(&self) -> bool {
        self.error.is_some()
    }

    /// Records an error in place of an earlier one. Without details, those of the earlier one stay.
    pub(in super::super) fn set_error(&mut self, error: &'static str, details: &str) {
        self.error = Some(error);
        if !details.is_empty() {
            self.error_details.clear();
            self.error_details.push_str(details);
        }
    }

    pub(in super::super) fn error(&self) -> Option<&'static str> {
        self.error
    }

    /// Calls `each` with every visible label, in no order, error labels included.
    pub(in super::super) fn for_each(&self, each: &mut dyn FnMut(&str, &str)) {
        for slot in self.parsed.iter() {
            each(&slot.name, &slot.value);
        }
        for slot in self.metadata.iter() {
            if !self.is_deleted(&slot.name) && self.parsed.find(&slot.name).is_none() {
                each(&slot.name, &slot.value);
            }
        }
        for (name, value) in self.stream.iter() {
            if !self.is_deleted(name) && self.parsed.find(name).is_none() && self.metadata.find(name).is_none() {
                each(name, value);
            }
        }
        if let Some(error) = self.error {
            each(ERROR_LABEL, error);
        }
        if !self.error_details.is_empty() {
            each(ERROR_DETAILS_LABEL, &self.error_details);
        }
    }

    /// The stream's labels that are left, or `None` when all are.
    pub(in super::super) fn changed_stream(&self) -> Option<Labels> {
        if !self.stream.iter().any(|(n, _)| self.is_deleted(n)) {
            return None;
        }
        let left = self.stream.iter().filter(|(n, _)| !self.is_deleted(n));
        Labels::from_pairs(left).ok()
    }

    /// The entry as it is answered.
    pub(in super::super) fn to_entry(&self, time_ns: i64, line: &str) -> LogEntry {
        let pair = |s: &Slot| (s.name.clone(), s.value.clone());
        let is_visible = |s: &&Slot| !self.is_deleted(&s.name) && self.parsed.find(&s.name).is_none();
        let mut structured_metadata: Vec<_> = self.metadata.iter().filter(is_visible).map(pair).collect();
        let mut parsed: Vec<_> = self.parsed.iter().map(pair).collect();
        if let Some(error) = self.error {
            parsed.push((ERROR_LABEL.to_owned(), error.to_owned()));
        }
        if !self.error_details.is_empty() {
            parsed.push((ERROR_DETAILS_LABEL.to_owned(), self.error_details.clone()));
        }
        structured_metadata.sort();
        parsed.sort();
        LogEntry { time_ns, line: line.to_owned(), structured_metadata, parsed }
    }
}

/// `name` with the suffix of a clash, written to `out`.
fn with_suffix<'o>(name: &str, out: &'o mut String) -> &'o str {
    out.clear();
    out.push_str(name);
    out.push_str(EXTRACTED);
    out
}

/// Appends `key` to `out` with what label names cannot have replaced by `_`; a leading digit gets one before it.
pub(super) fn push_sanitized(out: &mut String, key: &str) {
    if out.is_empty() && key.starts_with(|c: char| c.is_ascii_digit()) {
        out.push('_');
    }
    // Most keys are valid names, and one copy is faster than a push for each character.
    if key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return out.push_str(key);
    }
    out.extend(key.chars().map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '_' }));
}
