//! Reads `key=value key="quoted value"` lines.
use std::borrow::Cow;

use super::super::units::unquote;
use super::labels::push_sanitized;
use super::{EntryLabels, Wanted};

const LOGFMT_ERROR: &str = "LogfmtParserErr";

/// What the scanner met.
enum Item<'a> {
    Pair { key: &'a str, value: Value<'a> },
    Broken(Broken),
}

/// A token that is no pair.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("logfmt syntax error at pos {position} : {reason}")]
struct Broken {
    /// From 1 on, in bytes.
    position: usize,
    reason: &'static str,
}

#[derive(Clone, Copy)]
enum Value<'a> {
    Plain(&'a str),
    /// Between the quotes, escapes unresolved.
    Quoted(&'a str),
}

impl<'a> Value<'a> {
    /// The value with its escapes resolved, or `None` when one is not known.
    fn text(self) -> Option<Cow<'a, str>> {
        match self {
            Self::Quoted(text) if text.contains('\\') => unquote(text).map(Cow::Owned),
            Self::Plain(text) | Self::Quoted(text) => Some(Cow::Borrowed(text)),
        }
    }
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

fn is_blank(c: char) -> bool {
    c <= ' '
}

impl<'a> Scanner<'a> {
    fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// Moves to the first character that `ends`, and returns what stands before it.
    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let rest = &self.text[self.at..];
        let passed = &rest[..rest.find(ends).unwrap_or(rest.len())];
        self.at += passed.len();
        passed
    }

    fn next_char(&self) -> Option<char> {
        self.text[self.at..].chars().next()
    }

    fn broken(&self, reason: &'static str) -> Broken {
        Broken { position: self.at + 1, reason }
    }

    /// The error that the next sign has no place here. The rest of the token is passed over.
    fn unexpected(&mut self, sign: char) -> Item<'a> {
        let broken = self.broken(if sign == '=' { "unexpected '='" } else { "unexpected '\"'" });
        self.until(is_blank);
        Item::Broken(broken)
    }

    fn next(&mut self) -> Option<Item<'a>> {
        self.until(|c| !is_blank(c));
        self.next_char()?;
        let key = self.until(|c| is_blank(c) || c == '=' || c == '"');
        Some(match self.next_char() {
            Some('=') if !key.is_empty() => {
                self.at += 1;
                self.value(key)
            }
            Some(sign @ ('=' | '"')) => self.unexpected(sign),
            _ => Item::Pair { key, value: Value::Plain("") },
        })
    }

    fn value(&mut self, key: &'a str) -> Item<'a> {
        if self.next_char() != Some('"') {
            let value = self.until(|c| is_blank(c) || c == '=' || c == '"');
            return match self.next_char() {
                Some(sign @ ('=' | '"')) => self.unexpected(sign),
                _ => Item::Pair { key, value: Value::Plain(value) },
            };
        }
        self.at += 1;
        let start = self.at;
        let mut escaped = false;
        for (i, c) in self.text[start..].char_indices() {
            match c {
                _ if escaped => escaped = false,
                '\\' => escaped = true,
                '"' => {
                    self.at = start + i + 1;
                    return Item::Pair { key, value: Value::Quoted(&self.text[start..start + i]) };
                }
                _ => {}
            }
        }
        self.at = self.text.len();
        Item::Broken(self.broken("unterminated quoted value"))
    }
}

/// A pair with its text, or the error of its quoted value.
fn read<'a>(scanner: &Scanner<'a>, item: Item<'a>) -> Result<(&'a str, Cow<'a, str>), Broken> {
    match item {
        Item::Pair { key, value } => {
            let text = value.text().ok_or_else(|| scanner.broken("invalid quoted value"))?;
            Ok((key, text))
        }
        Item::Broken(broken) => Err(broken),
    }
}

/// Calls `each` with every key and value of a line, up to the first token that is no pair.
pub fn logfmt_pairs(line: &str, mut each: impl FnMut(&str, &str)) {
    let mut scanner = Scanner::new(line);
    while let Some(Ok((key, value))) = scanner.next().map(|item| read(&scanner, item)) {
        each(key, &value);
    }
}

/// `| logfmt`: a label for every pair that is wanted.
pub(super) fn extract_all(line: &str, strict: bool, keep_empty: bool, wanted: &Wanted, labels: &mut EntryLabels) {
    let mut scanner = Scanner::new(line);
    let mut name = String::new();
    while let Some(item) = scanner.next() {
        let (key, value) = match read(&scanner, item) {
            Ok(pair) => pair,
            Err(broken) if strict => {
                labels.set_error(LOGFMT_ERROR, &broken.to_string());
                return;
            }
            Err(_) => continue,
        };
        name.clear();
        push_sanitized(&mut name, key);
        if (value.is_empty() && !keep_empty) || !wanted.has(&name) {
            continue;
        }
        labels.set_parsed(&name, &value);
        if wanted.is_satisfied(labels) {
            return;
        }
    }
}

/// `| logfmt a="key"`: a label for every expression, with the last value of its key. It is empty without one, and for a value
/// with a replacement character.
pub(super) fn extract_fields(
    line: &str,
    strict: bool,
    fields: &[(String, String)],
    wanted: &Wanted,
    labels: &mut EntryLabels,
) {
    if wanted.is_nothing() {
        return;
    }
    let mut found: Vec<Option<Cow<'_, str>>> = vec![None; fields.len()];
    let mut scanner = Scanner::new(line);
    while let Some(item) = scanner.next() {
        match read(&scanner, item) {
            Ok((key, value)) => {
                let value = if value.contains(char::REPLACEMENT_CHARACTER) { Cow::Borrowed("") } else { value };
                for ((_, wanted), slot) in fields.iter().zip(&mut found) {
                    if wanted == key {
                        *slot = Some(value.clone());
                    }
                }
            }
            Err(broken) if strict => {
                labels.set_error(LOGFMT_ERROR, &broken.to_string());
                break;
            }
            Err(_) => {}
        }
    }
    for ((label, _), value) in fields.iter().zip(found) {
        match value {
            Some(value) => labels.set_listed(label, &value),
            None => labels.set_missing(label),
        }
    }
}
