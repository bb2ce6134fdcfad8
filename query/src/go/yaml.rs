//! YAML as users of Prometheus and Loki write it. A scalar keeps its text where the field is a text, and an error names the
//! line and, for an unknown word, the likely correction.
mod invisible;
mod spelling;
mod text;

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use invisible::invisible_in;
pub use text::{decode, first_document};

/// Edits that turn a misspelt word into the one that was probably meant.
const EDITS_MAX: usize = 3;

/// Known words that an error lists.
const LISTED_MAX: usize = 12;

/// Errors that are reported for one document.
const ERRORS_MAX: usize = 30;

/// Keys and values of one document, aliases included.
const NODES_MAX: usize = 5_000_000;
/// Unknown fields that are ignored in one document.
const IGNORED_MAX: usize = 1_000;
/// Text that is read again because of spellings that only Go takes. Each float in place of a whole number costs one reading.
const REREAD_BYTES_MAX: usize = 64 << 20;

const STRAY_TEXT: &str = "expected `name: value` after the comma; put a text with a comma into quotes";

/// A text that is not the document that it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// From 1; 0 if the error has no place.
    pub line: u64,
    pub column: u64,
    pub message: String,
}

impl Error {
    pub fn new((line, column): (u64, u64), message: impl Into<String>) -> Self {
        Self { line, column, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line, column, message } = self;
        if *line == 0 { f.write_str(message) } else { write!(f, "line {line}, column {column}: {message}") }
    }
}

impl std::error::Error for Error {}

/// Settings of the parser: a large file of an operator has many nodes, and one anchor for all of its jobs.
fn options() -> serde_saphyr::Options {
    serde_saphyr::options! {
        null_as_string: true,
        emit_comments: false,
        budget: serde_saphyr::budget! {
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            enforce_alias_anchor_ratio: false,
        },
    }
}

/// Reads one document. An empty text is an empty mapping.
pub fn read<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    parse(text).map_err(|error| error_of(&error, text))
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Box<serde_saphyr::Error>> {
    let mut text = Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text));
    let mut read_bytes = 0;
    loop {
        let error = match serde_saphyr::from_str_with_options(&text, options()) {
            Ok(document) => return Ok(document),
            Err(error) => error,
        };
        match spelling::respell(&text, &error).filter(|_| read_bytes < REREAD_BYTES_MAX) {
            Some(respelt) => text = respelt.into(),
            None => return Err(Box::new(error)),
        }
        read_bytes += text.len();
    }
}

/// Reads one document and finds all errors of its fields. The value lacks the fields with errors; there is none if the text is no
/// YAML, or no such document.
pub fn read_all<T: DeserializeOwned>(text: &str) -> (Option<T>, Vec<Error>) {
    let mut lines: Vec<&str> = text.lines().collect();
    let mut errors: Vec<Error> = Vec::new();
    loop {
        let error = match parse(&lines.join("\n")) {
            Ok(document) => return (Some(document), errors),
            Err(error) => error,
        };
        let is_field = is_about_a_field(error.without_snippet());
        let error = error_of(&error, text);
        // The removal of a field may leave a text that is no YAML, or a list with an empty item.
        let follows = errors.last().is_some_and(|last| !is_field || error.line <= last.line);
        let (line, can_continue) = (error.line, is_field && !follows && errors.len() < ERRORS_MAX);
        if !follows {
            errors.push(error);
        }
        let indent = (line as usize).checked_sub(1).and_then(|line| lines.get(line)?.find(|c| !matches!(c, ' ' | '-')));
        let Some(indent) = indent.filter(|_| can_continue) else { return (None, errors) };
        remove_field(&mut lines, line, indent as u64 + 1);
    }
}

/// Whether the text around an error can be read without the field.
fn is_about_a_field(error: &serde_saphyr::Error) -> bool {
    use serde_saphyr::Error as E;
    matches!(
        error,
        E::SerdeUnknownField { .. }
            | E::SerdeUnknownVariant { .. }
            | E::SerdeInvalidType { .. }
            | E::SerdeInvalidValue { .. }
            | E::InvalidScalar { .. }
            | E::Unexpected { .. }
            | E::Message { .. }
    )
}

/// Reads one document and ignores fields that it does not know, except inside braces.
pub fn read_lenient<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let mut lines: Vec<&str> = text.lines().collect();
    for _ in 0..IGNORED_MAX {
        let error = match parse(&lines.join("\n")) {
            Ok(document) => return Ok(document),
            Err(error) => error,
        };
        let is_unknown = matches!(error.without_snippet(), serde_saphyr::Error::SerdeUnknownField { .. });
        let error = error_of(&error, text);
        if !is_unknown || !remove_field(&mut lines, error.line, error.column) {
            return Err(error);
        }
    }
    Err(Error::new((0, 0), format!("more than {IGNORED_MAX} unknown fields")))
}

/// Empties the lines of the field that begins at a place; `false` if other fields may stand on its line.
fn remove_field(lines: &mut [&str], line: u64, column: u64) -> bool {
    let (Some(first), indent) = ((line as usize).checked_sub(1), column.saturating_sub(1) as usize) else {
        return false;
    };
    let Some(before) = lines.get(first).and_then(|text| text.get(..indent)) else { return false };
    if !before.bytes().all(|b| matches!(b, b' ' | b'-')) {
        return false;
    }
    lines[first] = before;
    for text in &mut lines[first + 1..] {
        let content = text.trim_start_matches(' ');
        let depth = text.len() - content.len();
        // A list may begin at the column of the field that it belongs to.
        if !content.is_empty() && (depth < indent || depth == indent && !content.starts_with('-')) {
            break;
        }
        *text = "";
    }
    true
}

/// Writes one document.
pub fn write<T: Serialize>(value: &T) -> Result<String, Error> {
    serde_saphyr::to_string(value).map_err(|error| Error::new((0, 0), error.to_string()))
}

fn error_of(error: &serde_saphyr::Error, text: &str) -> Error {
    let mut error = worded(error, text);
    error.message.push_str(&invisible::invisible_near(text, error.line));
    error
}

fn worded(error: &serde_saphyr::Error, text: &str) -> Error {
    let error = error.without_snippet();
    let place = error.location().map_or((0, 0), |at| (at.line(), at.column()));
    // The parser's own text for an error behind an alias would quote the whole name.
    if let serde_saphyr::Error::SerdeUnknownField { field, expected, .. } = error.original_error() {
        if may_be_rest_of_value(field, text, place.0) {
            return Error::new(place, STRAY_TEXT);
        }
        return Error::new(place, unknown("field", &without_value(field), expected.iter().copied()));
    }
    let message = match error {
        serde_saphyr::Error::SerdeUnknownVariant { variant, expected, .. } => {
            unknown("value", variant, expected.iter().copied())
        }
        serde_saphyr::Error::DuplicateMappingKey { key: Some(key), .. } => format!("field {key:?} is repeated"),
        serde_saphyr::Error::SerdeMissingField { field, .. } => format!("field {field:?} is missing"),
        other => expected(other.original_error()).map_or_else(|| text_of(other), |form| format!("expected {form}")),
    };
    Error::new(place, message)
}

/// Whether the name of a field may be a part of a secret. In braces, `password: ab,cd` has the field `cd`.
fn may_be_rest_of_value(name: &str, text: &str, line: u64) -> bool {
    let is_bare = |piece: &str| piece.trim_start().strip_prefix(name).is_some_and(|rest| !rest.starts_with(':'));
    let has_bare = |text: &str| text.split(',').skip(1).any(is_bare);
    let line = text.lines().nth(line.saturating_sub(1) as usize).unwrap_or_default();
    // The line of an alias does not have the field.
    has_bare(if line.contains(&format!("{name}:")) { line } else { text })
}

/// The form that a value should have, in the words of a user. The parser names types of Rust and its own events.
fn expected(error: &serde_saphyr::Error) -> Option<&'static str> {
    let (serde_saphyr::Error::InvalidScalar { ty: name, .. } | serde_saphyr::Error::Unexpected { expected: name, .. }) =
        error
    else {
        return None;
    };
    Some(match *name {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" => "a whole number, 0 or more, without quotes or a unit",
        "i8" | "i16" | "i32" | "i64" => "a whole number, without quotes or a unit",
        "floating point" => "a number, without quotes or a unit",
        "boolean" => "true or false, without quotes",
        "mapping start" => "fields in the form `name: value`",
        "sequence start" => "a list, such as [a, b], or lines that begin with `- `",
        "string scalar" => "a single value; put a text that begins with [ or { into quotes",
        _ => return None,
    })
}

/// The error's text without its place, which [`Error`] has.
fn text_of(error: &serde_saphyr::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(" at line ") {
        Some((message, place)) if place.starts_with(|c: char| c.is_ascii_digit()) => message.to_owned(),
        _ => text,
    }
}

/// Cuts a value off a name. A missing separator joins them, as in `password:hush`, and the value may be a secret.
pub fn without_value(name: &str) -> String {
    name.find([':', '=', ' ', '\t']).map_or_else(|| name.to_owned(), |end| format!("{}…", &name[..=end]))
}

/// Says that a word is unknown, and names the known word that was probably meant, or all if none is near and they are few.
pub fn unknown<'k>(kind: &str, word: &str, known: impl Iterator<Item = &'k str> + Clone) -> String {
    match nearest(word, known.clone()) {
        Some((_, near)) => format!("unknown {kind} {word:?}, did you mean {near:?}?"),
        None if (1..=LISTED_MAX).contains(&known.clone().count()) => {
            format!("unknown {kind} {word:?}, expected one of {}", known.collect::<Vec<_>>().join(", "))
        }
        None => format!("unknown {kind} {word:?}"),
    }
}

/// The known word that a misspelt one probably means, with the number of edits between them.
pub fn nearest<'k>(word: &str, known: impl Iterator<Item = &'k str>) -> Option<(usize, &'k str)> {
    let near = known.map(|known| (strsim::osa_distance(word, known), known)).min();
    near.filter(|(edits, _)| *edits <= EDITS_MAX.min(word.chars().count().max(2) / 2))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, Deserialize, PartialEq)]
    #[serde(default, deny_unknown_fields)]
    struct Document {
        regex: String,
        count: u32,
        labels: BTreeMap<String, String>,
    }

    #[test]
    fn a_scalar_keeps_its_text_where_the_field_is_a_text() {
        let text = "\u{feff}regex: true\r\ncount: 3\r\nlabels: {build: 3.20, mask: 0b11, empty: , version: 1_000}\r\n";
        let document: Document = read(text).unwrap();
        assert_eq!((document.regex.as_str(), document.count), ("true", 3));
        let labels: Vec<&str> = document.labels.values().map(String::as_str).collect();
        assert_eq!(labels, ["3.20", "", "0b11", "1_000"]);
        assert_eq!(read::<Document>("").unwrap(), Document::default());
    }

    #[test]
    fn all_errors_of_fields_are_found_at_once() {
        let text = "regexp: a\ncount: many\nlabels:\n  a: [1]\n  b: c\ncont: 5\n";
        let (document, errors) = read_all::<Document>(text);
        let lines: Vec<u64> = errors.iter().map(|error| error.line).collect();
        assert_eq!(lines, [1, 2, 4, 6], "{errors:?}");
        assert_eq!(document.unwrap().labels["b"], "c");
        let (document, errors) = read_all::<Document>("regex: a\nlabels: {a: b\n");
        assert!(document.is_none() && errors.len() == 1, "{errors:?}");
    }

    #[test]
    fn an_error_names_the_place_and_the_likely_correction() {
        for (text, expected) in [
            ("count: 1\nregexp: a\n", "line 2, column 1: unknown field \"regexp\", did you mean \"regex\"?"),
            ("thing: 1", "line 1, column 1: unknown field \"thing\", expected one of regex, count, labels"),
        ] {
            assert_eq!(read::<Document>(text).unwrap_err().to_string(), expected);
        }
        let error = read::<Document>("regex: a\nregex: b").unwrap_err();
        assert_eq!(error.line, 2, "{error}");
        assert!(error.message.contains("regex") && !error.message.contains("line"), "{error}");
    }

    #[test]
    fn an_error_says_which_form_a_value_needs() {
        for (text, expected) in [
            ("count: many", "line 1, column 8: expected a whole number from 0 to 4294967295"),
            ("labels: [a]", "line 1, column 9: expected fields in the form `name: value`"),
            ("regex: [a]", "line 1, column 8: expected a single value; put a text that begins with [ or { into quotes"),
        ] {
            assert_eq!(read::<Document>(text).unwrap_err().to_string(), expected);
        }
        assert!(read::<Vec<u8>>("a: 1").unwrap_err().message.starts_with("expected a list, such as"));
        assert_eq!(read::<bool>("'true'").unwrap_err().message, "expected true or false, without quotes");
    }

    #[test]
    fn an_error_does_not_quote_the_rest_of_a_value_behind_a_comma() {
        for text in [
            "{regex: ab,hush}",
            "{regex: ab, hush,more, count: 1}",
            "{regex: ab,hush:more}",
            "{regex: ab,ex}",
            "{regex: ab,\n  hush}",
            "labels: &a {regex: ab,hush}\n<<: *a",
        ] {
            assert_eq!(read::<Document>(text).unwrap_err().message, STRAY_TEXT, "{text}");
            assert_eq!(read_all::<Document>(text).1[0].message, STRAY_TEXT, "{text}");
        }
        for text in ["{regex: a,cont: 1}", "regex: a,cont\ncont: 1"] {
            let error = read::<Document>(text).unwrap_err();
            assert!(error.message.contains("did you mean \"count\""), "{text}: {error}");
        }
    }
}
