//! The stages that make a new text: `template`, `replace`, `output`, `pack` and `decolorize`.
use std::borrow::Cow;

use serde::Deserialize;
use sha2::Digest as _;
use trine_query::go::regex::GoRegex;
use trine_query::go::template::Zone;
use trine_query::logql::{ANSI, Digest, Host, StageScope, StageTemplate, TemplateError};

use super::entry::{Entry, as_text};
use super::error::Reason;
use super::json::write::write_string;
use super::limits::JOINED_BYTES_MAX;
use super::local_zone;
use super::options::{self, present, required};
use super::pairs::Pairs;
use super::registry::Trouble;
use super::step::{Context, Stage, Verdict};

/// The data of a template: the extracted values, `.Value` and `.Entry`.
struct Fields<'f> {
    extracted: &'f Pairs,
    value: Option<&'f str>,
    line: Option<&'f str>,
}

impl Host for Fields<'_> {
    fn variable(&self, name: &str) -> String {
        std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()).unwrap_or_default()
    }

    fn random(&self) -> u64 {
        rand::random()
    }
}

impl StageScope for Fields<'_> {
    fn field(&self, name: &str) -> Option<&str> {
        let own = match name {
            "Value" => self.value,
            "Entry" => self.line,
            _ => None,
        };
        own.or_else(|| self.extracted.get(name))
    }

    fn fields(&self, each: &mut dyn FnMut(&str, &str)) {
        let own = self.value.map(|value| ("Value", value)).into_iter().chain(self.line.map(|line| ("Entry", line)));
        self.extracted.iter().chain(own).for_each(|(name, value)| each(name, value));
    }

    fn local_zone(&self) -> &Zone {
        local_zone::get()
    }

    fn digest(&self, digest: Digest, text: &str) -> String {
        match digest {
            Digest::Sha1 => hex::encode(<sha1::Sha1 as sha1::Digest>::digest(text.as_bytes()).as_slice()),
            Digest::Sha256 => hex::encode(sha2::Sha256::digest(text)),
            Digest::Sha512 => hex::encode(sha2::Sha512::digest(text)),
            Digest::Sha3_256 => hex::encode(<sha3::Sha3_256 as sha3::Digest>::digest(text)),
        }
    }
}

/// A template, or a text without actions, which needs no rendering.
#[derive(Debug)]
enum Pattern {
    Constant(String),
    Template(Box<StageTemplate>),
}

impl Pattern {
    fn parse(text: &Option<String>) -> Result<Self, Reason> {
        let text = text.clone().unwrap_or_default();
        Ok(if text.contains("{{") {
            Self::Template(Box::new(StageTemplate::parse(&text)?))
        } else {
            Self::Constant(text)
        })
    }

    fn render(&self, fields: &Fields<'_>, now_ns: i64) -> Result<Cow<'_, str>, TemplateError> {
        match self {
            Self::Constant(text) => Ok(Cow::Borrowed(text)),
            Self::Template(template) => template.render(fields, now_ns).map(Cow::Owned),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct TemplateConfig {
    source: Option<String>,
    template: Option<String>,
}

#[derive(Debug)]
pub(super) struct Template {
    source: String,
    pattern: Pattern,
}

impl Template {
    pub(super) fn new(config: &TemplateConfig) -> Result<Self, Reason> {
        Ok(Self { source: required("source", &config.source)?, pattern: Pattern::parse(&config.template)? })
    }
}

impl Stage for Template {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        // A field that `json` has looked for in vain stays without a value, as in Promtail.
        if entry.extracted.is_null(&self.source) {
            return Verdict::Keep;
        }
        let line = as_text(&entry.text);
        let fields =
            Fields { extracted: &entry.extracted, value: entry.extracted.get(&self.source), line: Some(&line) };
        match self.pattern.render(&fields, context.now_ns) {
            Ok(text) if text.is_empty() => entry.extracted.remove(&self.source),
            Ok(text) => entry.extracted.set(&self.source, &text),
            Err(error) => context.reporter.note(Trouble::Template, &entry.labels, &error),
        }
        Verdict::Keep
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct ReplaceConfig {
    expression: Option<String>,
    source: Option<String>,
    replace: Option<String>,
}

/// Replaces each group of each match.
#[derive(Debug)]
pub(super) struct Replace {
    regex: GoRegex,
    source: Option<String>,
    pattern: Pattern,
}

impl Replace {
    pub(super) fn new(config: &ReplaceConfig) -> Result<Self, Reason> {
        let regex = options::regex("expression", &config.expression)?;
        Ok(Self { regex, source: present(&config.source), pattern: Pattern::parse(&config.replace)? })
    }

    /// Writes the new text to `out`, and extracts the named groups of the first match.
    fn replace(&self, text: &str, extracted: &mut Pairs, now_ns: i64, out: &mut String) -> Result<(), TemplateError> {
        let mut named = Vec::new();
        let mut copied = 0;
        out.clear();
        for (number, groups) in self.regex.captures_iter(text).enumerate() {
            for (position, group) in groups.iter().enumerate().skip(1) {
                let Some(group) = group else { continue };
                let fields = Fields { extracted, value: Some(group.as_str()), line: None };
                let replacement = self.pattern.render(&fields, now_ns)?;
                // A group inside another one has gone with it.
                if group.start() >= copied {
                    out.push_str(&text[copied..group.start()]);
                    out.push_str(&replacement);
                    copied = group.end();
                }
                if out.len() > text.len() + JOINED_BYTES_MAX {
                    return Err(TemplateError { message: format!("`replace` adds over {JOINED_BYTES_MAX} bytes") });
                }
                if number == 0 {
                    let name = self.regex.names().find(|(own, _)| *own == position);
                    named.extend(name.map(|(_, name)| (name, replacement)));
                }
            }
        }
        out.push_str(&text[copied..]);
        if let Some(source) = &self.source {
            extracted.set(source, out);
        }
        named.iter().for_each(|(name, value)| extracted.set(name, value));
        Ok(())
    }
}

impl Stage for Replace {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let scratch = &mut *context.scratch;
        if let Some((text, extracted)) = entry.input(self.source.as_deref(), &mut scratch.input)
            && self.regex.is_match(text)
        {
            match self.replace(text, extracted, context.now_ns, &mut scratch.output) {
                Ok(()) if self.source.is_none() => entry.set_text(scratch.output.as_bytes()),
                Ok(()) => {}
                Err(error) => context.reporter.note(Trouble::Template, &entry.labels, &error),
            }
        }
        Verdict::Keep
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct OutputConfig {
    source: Option<String>,
}

#[derive(Debug)]
pub(super) struct Output {
    source: String,
}

impl Output {
    pub(super) fn new(config: &OutputConfig) -> Result<Self, Reason> {
        Ok(Self { source: required("source", &config.source)? })
    }
}

impl Stage for Output {
    fn apply(&self, entry: &mut Entry, _: &mut Context<'_>) -> Verdict {
        if let Some(text) = entry.extracted.get(&self.source) {
            entry.text.clear();
            entry.text.extend_from_slice(text.as_bytes());
        }
        Verdict::Keep
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct PackConfig {
    labels: Vec<String>,
    ingest_timestamp: Option<bool>,
}

/// Puts values and the line into a JSON object, which LogQL's `unpack` takes apart.
#[derive(Debug)]
pub(super) struct Pack {
    /// Sorted.
    names: Vec<String>,
    sets_time: bool,
}

impl Pack {
    pub(super) fn new(config: &PackConfig) -> Self {
        let mut names = config.labels.clone();
        names.sort();
        names.dedup();
        Self { names, sets_time: config.ingest_timestamp.unwrap_or(true) }
    }
}

impl Stage for Pack {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        let out = &mut context.scratch.output;
        out.replace_range(.., "{");
        for (name, value) in self.names.iter().filter_map(|name| Some((name, entry.extracted.get(name)?))) {
            write_string(name, out);
            out.push(':');
            write_string(value, out);
            out.push(',');
            entry.labels.retain(|label| label != name);
        }
        out.push_str("\"_entry\":");
        write_string(&as_text(&entry.text), out);
        out.push('}');
        entry.set_text(out.as_bytes());
        if self.sets_time {
            entry.time_ns = context.now_ns;
        }
        Verdict::Keep
    }
}

/// Removes the sequences that control a terminal, as LogQL's `decolorize` does.
#[derive(Debug)]
pub(super) struct Decolorize(regex::bytes::Regex);

impl Decolorize {
    pub(super) fn new() -> Result<Self, Reason> {
        let refused = |error: regex::Error| Reason::Regex { key: "decolorize", message: error.to_string() };
        regex::bytes::Regex::new(ANSI).map(Self).map_err(refused)
    }
}

impl Stage for Decolorize {
    fn apply(&self, entry: &mut Entry, _: &mut Context<'_>) -> Verdict {
        if let Cow::Owned(plain) = self.0.replace_all(&entry.text, &b""[..]) {
            entry.text = plain;
        }
        Verdict::Keep
    }
}
