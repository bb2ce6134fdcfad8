//! Regular expressions of rules, and templates that are filled with their groups.
use std::borrow::Cow;
use std::fmt;

use regex::Captures;
use serde::de::MapAccess;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use trine_query::go::regex::{GoRegex, Reference};

use crate::names::NameScheme;
use crate::section::{Field, Invalid};

/// Expression that accepts every text, with the text as its only group.
const ANYTHING: &str = "(.*)";

/// A regular expression in RE2's syntax that must match the whole text. The dot matches line breaks, too.
#[derive(Clone)]
pub struct Regex {
    text: String,
    matcher: Matcher,
}

#[derive(Clone)]
enum Matcher {
    Anything,
    /// The expression is a plain text.
    Text,
    Regex(GoRegex),
}

/// Groups of a match.
pub(super) enum Groups<'t> {
    /// No template needs a group.
    None,
    /// Group 0 is the text.
    Text(&'t str),
    /// Groups 0 and 1 are the text.
    Anything(&'t str),
    Captures(&'t GoRegex, Captures<'t>),
}

impl Regex {
    /// Compiles an expression. The error is in Go's words.
    pub fn new(text: &str) -> Result<Self, Invalid> {
        let is_plain = text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'/' | b':' | b','));
        let matcher = match text {
            ANYTHING => Matcher::Anything,
            _ if is_plain => Matcher::Text,
            _ => Matcher::Regex(GoRegex::new(&format!("^(?s:{text})$")).map_err(|why| Invalid(why.to_string()))?),
        };
        Ok(Self { text: text.to_owned(), matcher })
    }

    /// The expression as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn is_match(&self, text: &str) -> bool {
        match &self.matcher {
            Matcher::Anything => true,
            Matcher::Text => self.text == text,
            Matcher::Regex(regex) => regex.is_match(text),
        }
    }

    /// Groups that the templates need; `None` if the text does not match.
    pub(super) fn groups<'t>(&'t self, text: &'t str, templates: &[&Template]) -> Option<Groups<'t>> {
        // The search for groups allocates, so a search without groups comes first.
        if !self.is_match(text) {
            return None;
        }
        let needs_groups = templates.iter().any(|template| template.has_groups);
        match &self.matcher {
            Matcher::Anything => Some(Groups::Anything(text)),
            Matcher::Regex(regex) if needs_groups => {
                regex.captures(text).map(|captures| Groups::Captures(regex, captures))
            }
            Matcher::Text if needs_groups => Some(Groups::Text(text)),
            Matcher::Text | Matcher::Regex(_) => Some(Groups::None),
        }
    }
}

impl Default for Regex {
    fn default() -> Self {
        Self { text: ANYTHING.to_owned(), matcher: Matcher::Anything }
    }
}

impl fmt::Debug for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl PartialEq for Regex {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl<'de> Deserialize<'de> for Regex {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

impl Serialize for Regex {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl Field for Regex {
    fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}

/// A text in which `$1`, `${1}` and `${name}` stand for groups of a match, and `$$` for a dollar sign.
#[derive(Clone, Default)]
pub struct Template {
    text: String,
    parts: Vec<Part>,
    has_groups: bool,
}

#[derive(Clone, Debug)]
enum Part {
    Text(String),
    Group(usize),
    Name(String),
}

impl Template {
    pub fn new(text: &str) -> Self {
        let mut parts = Vec::new();
        let mut rest = text;
        let mut literal = String::new();
        while let Some((before, after)) = rest.split_once('$') {
            literal.push_str(before);
            match Reference::read(after) {
                Some((reference, behind)) => {
                    if !literal.is_empty() {
                        parts.push(Part::Text(std::mem::take(&mut literal)));
                    }
                    parts.push(match reference {
                        Reference::Number(number) => Part::Group(number),
                        Reference::Name(name) => Part::Name(name.to_owned()),
                    });
                    rest = behind;
                }
                None => {
                    literal.push('$');
                    rest = after.strip_prefix('$').unwrap_or(after);
                }
            }
        }
        literal.push_str(rest);
        if !literal.is_empty() {
            parts.push(Part::Text(literal));
        }
        let has_groups = parts.iter().any(|part| !matches!(part, Part::Text(_)));
        Self { text: text.to_owned(), parts, has_groups }
    }

    /// The template as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn expand(&self, groups: &Groups<'_>) -> Cow<'_, str> {
        if let [Part::Text(text)] = self.parts.as_slice() {
            return Cow::Borrowed(text);
        }
        self.parts.iter().map(|part| groups.value(part)).collect::<String>().into()
    }

    /// Whether the result can be the name of a label.
    pub(super) fn can_name(&self, names: NameScheme) -> bool {
        if names == NameScheme::Utf8 || !self.has_groups {
            return names.is_label(&self.text);
        }
        self.parts.iter().enumerate().all(|(position, part)| match part {
            Part::Text(text) if position == 0 => names.is_label(text),
            // A digit may stand behind the first part.
            Part::Text(text) => text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_'),
            Part::Group(_) | Part::Name(_) => true,
        })
    }
}

impl<'t> Groups<'t> {
    fn value<'v>(&'v self, part: &'v Part) -> &'v str
    where
        't: 'v,
    {
        match (part, self) {
            (Part::Text(text), _) => text,
            (Part::Group(0), Groups::Text(text)) | (Part::Group(0 | 1), Groups::Anything(text)) => text,
            (Part::Group(number), Groups::Captures(_, captures)) => captures.get(*number).map_or("", |m| m.as_str()),
            (Part::Name(name), Groups::Captures(regex, captures)) => regex.named(captures, name).unwrap_or_default(),
            (Part::Group(_) | Part::Name(_), Groups::None | Groups::Text(_) | Groups::Anything(_)) => "",
        }
    }
}

impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl PartialEq for Template {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl<'de> Deserialize<'de> for Template {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self::new(&text))
    }
}

impl Serialize for Template {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// An empty text is a value: it removes labels.
impl Field for Template {
    fn read<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Self>, A::Error> {
        map.next_value().map(Some)
    }

    fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}
