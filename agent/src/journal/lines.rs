//! The way from an entry to the stages: `matches`, the text of the line, and the labels `__journal_*`.
use std::collections::BTreeMap;
use std::io::Write;

use trine_collect::relabel::{LabelPairs, Rule};

use super::config::JournalConfig;
use super::entry::{Entry, VALUE_BYTES_MAX};
use crate::intake::labeller::Labeller;
use crate::intake::report::Report;
use crate::line::{Labels, Sink};
use crate::stage::Session;

const PREFIX: &str = "__journal_";
const PRIORITIES: [&str; 8] = ["emerg", "alert", "crit", "error", "warning", "notice", "info", "debug"];

/// The settings and the stages of a job, with buffers that serve all entries.
pub(super) struct Lines {
    config: JournalConfig,
    labeller: Labeller,
    pub(super) session: Session,
    labels: Labels,
    /// Names of the labels of one entry, one behind the other.
    names: String,
    json: Vec<u8>,
}

impl Lines {
    pub(super) fn new(config: JournalConfig, rules: Vec<Rule>, session: Session) -> Self {
        let labeller = Labeller::new(config.labels.clone(), rules);
        Self { config, labeller, session, labels: Labels::new(), names: String::new(), json: Vec::new() }
    }

    pub(super) fn feed(&mut self, entry: &Entry, now_ns: i64, sink: &mut dyn Sink, report: &Report) {
        report.received(1);
        let message = entry.value("MESSAGE");
        let cursor = entry.cursor;
        if entry.is_damaged && message.is_none() {
            return report.lost("damaged", 1, 0, format_args!("the message of the entry {cursor} cannot be read"));
        }
        if !self.config.matches.accept(entry) {
            return report.filtered("matches");
        }
        if !self.label(entry) {
            return report.filtered("relabelled");
        }
        if self.labels.is_empty() {
            return report.filtered("no_labels");
        }
        let (text, is_cut) = match message {
            _ if self.config.json => {
                let is_whole = write_json(entry, &mut self.json);
                (&self.json[..], entry.is_cut || !is_whole)
            }
            Some(message) => (message, entry.is_message_cut),
            None => return report.filtered("no_message"),
        };
        if is_cut {
            report.lost(
                "cut",
                1,
                0,
                format_args!("a field of the entry {cursor} was cut; the limit is {VALUE_BYTES_MAX} bytes"),
            );
        }
        let time_ns = i64::try_from(cursor.time_us).unwrap_or(i64::MAX).saturating_mul(1000);
        self.session.feed_with(&self.labels, &[], text, time_ns, now_ns, sink);
    }

    /// Sets `self.labels`. Returns `false` if a rule drops the entry.
    fn label(&mut self, entry: &Entry) -> bool {
        let mut pairs = LabelPairs::default();
        if self.labeller.has_rules() {
            self.names.clear();
            entry.fields().for_each(|(name, _)| self.names.extend([PREFIX, name]));
            self.names.make_ascii_lowercase();
            let mut rest = self.names.as_str();
            let fields = entry.fields().map(|(name, value)| {
                let label;
                (label, rest) = rest.split_at(PREFIX.len() + name.len());
                (label, String::from_utf8_lossy(value))
            });
            let keyword = entry.value("PRIORITY").map(|priority| match priority {
                [digit @ b'0'..=b'7'] => PRIORITIES[usize::from(digit - b'0')].into(),
                other => String::from_utf8_lossy(other),
            });
            pairs = fields.chain(keyword.map(|keyword| ("__journal_priority_keyword", keyword))).collect();
        }
        self.labeller.label(pairs, &mut self.labels)
    }
}

/// Writes all fields as an object, sorted by name. The last value of a name counts.
///
/// Returns `false` if values were cut, so that a node takes the line.
pub(super) fn write_json(entry: &Entry, out: &mut Vec<u8>) -> bool {
    let mut value_bytes_max = VALUE_BYTES_MAX;
    loop {
        write_object(entry, value_bytes_max, out);
        if out.len() <= VALUE_BYTES_MAX || value_bytes_max == 0 {
            return value_bytes_max == VALUE_BYTES_MAX;
        }
        value_bytes_max /= 4;
    }
}

fn write_object(entry: &Entry, value_bytes_max: usize, out: &mut Vec<u8>) {
    out.clear();
    out.shrink_to(VALUE_BYTES_MAX);
    out.push(b'{');
    for (index, (name, value)) in entry.fields().collect::<BTreeMap<_, _>>().into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_string(name, out);
        out.push(b':');
        write_string(&String::from_utf8_lossy(&value[..value.len().min(value_bytes_max)]), out);
    }
    out.push(b'}');
}

/// Escapes as Go does, HTML's characters included, so that line filters for Promtail's lines still match.
fn write_string(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => out.extend([b'\\', letter as u8]),
            '\n' => out.extend(b"\\n"),
            '\r' => out.extend(b"\\r"),
            '\t' => out.extend(b"\\t"),
            '\0'..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                write!(out, "\\u{:04x}", u32::from(letter)).expect("a vector takes all bytes");
            }
            _ => out.extend(letter.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    out.push(b'"');
}
