//! The stages that find values in a text: `regex`, `logfmt` and `eventlogmessage`.
use serde::Deserialize;
use trine_query::go::regex::GoRegex;
use trine_query::logql::logfmt_pairs;
use trine_store::model::labels::is_label_name;

use super::entry::Entry;
use super::error::Reason;
use super::options::{self, Mapping, check_label_name, present};
use super::step::{Context, Stage, Verdict};

/// Most values that one message of the event log gives, because each costs a search among the others.
const EVENT_VALUES_MAX: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct RegexConfig {
    expression: Option<String>,
    source: Option<String>,
}

#[derive(Debug)]
pub(super) struct RegexStage {
    regex: GoRegex,
    source: Option<String>,
}

impl RegexStage {
    pub(super) fn new(config: &RegexConfig) -> Result<Self, Reason> {
        Ok(Self { regex: options::regex("expression", &config.expression)?, source: present(&config.source) })
    }
}

impl Stage for RegexStage {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        if let Some((text, extracted)) = entry.input(self.source.as_deref(), &mut context.scratch.input)
            && let Some(groups) = self.regex.captures(text)
        {
            // The last group of a name counts even if it has not matched, as in Promtail.
            for (number, name) in self.regex.names() {
                extracted.set(name, groups.get(number).map_or("", |group| group.as_str()));
            }
        }
        Verdict::Keep
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct LogfmtConfig {
    mapping: Mapping,
    source: Option<String>,
}

#[derive(Debug)]
pub(super) struct Logfmt {
    /// Names of extracted values with their keys in the line.
    mapping: Vec<(String, String)>,
    source: Option<String>,
}

impl Logfmt {
    pub(super) fn new(config: &LogfmtConfig) -> Result<Self, Reason> {
        if config.mapping.is_empty() {
            return Err(Reason::Missing { key: "mapping" });
        }
        Ok(Self { mapping: options::resolve(&config.mapping), source: present(&config.source) })
    }
}

impl Stage for Logfmt {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        if let Some((text, extracted)) = entry.input(self.source.as_deref(), &mut context.scratch.input) {
            // Each line of a block is a record of its own.
            for record in text.split('\n') {
                logfmt_pairs(record, |key, value| {
                    let names = self.mapping.iter().filter(|(_, wanted)| wanted == key);
                    names.for_each(|(name, _)| extracted.set(name, value));
                });
            }
        }
        Verdict::Keep
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct EventLogConfig {
    source: Option<String>,
    overwrite_existing: bool,
    drop_invalid_labels: bool,
}

/// Reads the `Key: value` lines in a message of Windows' event log.
#[derive(Debug)]
pub(super) struct EventLog {
    source: String,
    overwrites: bool,
    drops_invalid_names: bool,
}

impl EventLog {
    pub(super) fn new(config: &EventLogConfig) -> Result<Self, Reason> {
        let source = config.source.clone().unwrap_or_else(|| "message".to_owned());
        check_label_name(&source)?;
        Ok(Self { source, overwrites: config.overwrite_existing, drops_invalid_names: config.drop_invalid_labels })
    }
}

impl Stage for EventLog {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let scratch = &mut *context.scratch;
        let Some((text, extracted)) = entry.input(Some(&self.source), &mut scratch.input) else { return Verdict::Keep };
        for (key, value) in text.split("\r\n").filter_map(|line| line.split_once(':')).take(EVENT_VALUES_MAX) {
            if self.drops_invalid_names && !is_label_name(key) {
                continue;
            }
            let name = &mut scratch.output;
            name.clear();
            let is_allowed = |index: usize, c: char| c.is_ascii_alphabetic() || (index > 0 && c.is_ascii_digit());
            name.extend(key.char_indices().map(|(index, c)| if is_allowed(index, c) { c } else { '_' }));
            if name.is_empty() {
                name.push('_');
            }
            if !self.overwrites && extracted.get(name).is_some() {
                name.push_str("_extracted");
            }
            extracted.set(name, value.trim());
        }
        Verdict::Keep
    }
}
