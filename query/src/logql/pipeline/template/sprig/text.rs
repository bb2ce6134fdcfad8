//! Sprig's functions of texts and regular expressions.
use std::sync::Arc;

use super::super::encoding;
use super::{ITEMS_MAX, case, list_of, words};
use crate::go::regex::GoRegex;
use crate::go::template::{Called, Compiled, Value, check_length, functions, quote, regex_of, text_of};

functions! {
    /// Functions that make a text.
    TextFunction {
        Quote = "quote", [Many];
        SingleQuote = "squote", [Many];
        Concatenate = "cat", [Many];
        Join = "join", [Text, Any];
        WithoutBlanks = "nospace", [Text];
        Abbreviate = "abbrev", [Int, Text];
        AbbreviateBoth = "abbrevboth", [Int, Int, Text];
        Initials = "initials", [Text];
        Untitle = "untitle", [Text];
        SwapCase = "swapcase", [Text];
        SnakeCase = "snakecase", [Text];
        KebabCase = "kebabcase", [Text];
        CamelCase = "camelcase", [Text];
        Wrap = "wrap", [Int, Text];
        WrapWith = "wrapWith", [Int, Text, Text];
        Plural = "plural", [Text, Text, Int];
        ToText = "toString", [Any];
        Base64Decode = "b64dec", [Text];
        Base32Encode = "b32enc", [Text];
        Base32Decode = "b32dec", [Text];
        Adler32 = "adler32sum", [Text];
        QuoteMeta = "regexQuoteMeta", [Text];
        Hello = "hello", [];
    }
}

functions! {
    /// Functions that take a text apart.
    SplitFunction {
        Split = "split", [Text, Text];
        Counted = "splitn", [Text, Int, Text];
        List = "splitList", [Text, Text];
    }
}

functions! {
    /// Functions whose first argument is a regular expression.
    RegexFunction {
        Match = "regexMatch", [Text, Text];
        MustMatch = "mustRegexMatch", [Text, Text];
        Find = "regexFind" | "mustRegexFind", [Text, Text];
        FindAll = "regexFindAll" | "mustRegexFindAll", [Text, Text, Int];
        Split = "regexSplit" | "mustRegexSplit", [Text, Text, Int];
    }
}

impl TextFunction {
    pub(crate) fn apply(self, arguments: &[Value]) -> Called<String> {
        let text = |at: usize| text_of(arguments, at);
        let size = |at: usize| usize::try_from(arguments[at].to_int()).unwrap_or(0);
        let each = |show: fn(String) -> String| {
            let present = arguments.iter().filter(|value| **value != Value::Nil);
            present.map(|value| show(value.to_string())).collect::<Vec<_>>().join(" ")
        };
        Ok(match self {
            Self::Quote => each(|word| quote(&word)),
            Self::SingleQuote => each(|word| format!("'{word}'")),
            Self::Concatenate => each(|word| word),
            Self::Join => {
                let words = words(&arguments[1]);
                check_length(words.len().saturating_mul(text(0)?.len()))?;
                words.join(text(0)?)
            }
            Self::WithoutBlanks => text(0)?.split_whitespace().collect(),
            Self::Abbreviate => abbreviate(text(1)?, 0, size(0)),
            Self::AbbreviateBoth => abbreviate(text(2)?, size(0), size(1)),
            Self::Initials => text(0)?.split_whitespace().filter_map(|word| word.chars().next()).collect(),
            Self::Untitle => case::untitled(text(0)?),
            Self::SwapCase => case::swapped(text(0)?),
            Self::SnakeCase => case::connected(text(0)?, '_'),
            Self::KebabCase => case::connected(text(0)?, '-'),
            Self::CamelCase => case::camel(text(0)?),
            Self::Wrap => wrap(text(1)?, size(0), "\n", false)?,
            Self::WrapWith => wrap(text(2)?, size(0), text(1)?, true)?,
            Self::Plural => text(usize::from(size(2) != 1))?.to_owned(),
            Self::ToText => arguments[0].shown(),
            Self::Base64Decode => encoding::from_base64(text(0)?),
            Self::Base32Encode => encoding::to_base32(text(0)?.as_bytes()),
            Self::Base32Decode => encoding::from_base32(text(0)?),
            Self::Adler32 => adler32(text(0)?).to_string(),
            Self::QuoteMeta => {
                let escape = |c: char| r"\.+*?()|[]{}^$".contains(c).then_some('\\');
                text(0)?.chars().flat_map(|c| escape(c).into_iter().chain([c])).collect()
            }
            Self::Hello => "Hello!".to_owned(),
        })
    }
}

impl SplitFunction {
    pub(crate) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let separator = text_of(arguments, 0)?;
        let text = text_of(arguments, arguments.len() - 1)?;
        let count = if self == Self::Counted { count(&arguments[1]) } else { ITEMS_MAX };
        let mut parts: Vec<&str> = match separator {
            "" => text.split_inclusive(|_| true).take(count).collect(),
            _ => text.splitn(count, separator).collect(),
        };
        // The last part has the rest of the text.
        if let ("", Some((last, others))) = (separator, parts.split_last_mut()) {
            *last = &text[others.iter().map(|part| part.len()).sum::<usize>()..];
        }
        if self == Self::List {
            return texts(&parts);
        }
        let numbered = parts.iter().enumerate().map(|(at, part)| (format!("_{at}"), Value::Text((*part).to_owned())));
        Ok(Value::Map(Arc::new(numbered.collect())))
    }
}

impl RegexFunction {
    pub(crate) fn apply(self, arguments: &[Value], constant: Option<&Compiled>) -> Called<Value> {
        let text = text_of(arguments, 1)?;
        let regex = regex_of(arguments, constant);
        match self {
            Self::Match => Ok(Value::Bool(regex.is_ok_and(|regex| regex.is_match(text)))),
            Self::MustMatch => Ok(Value::Bool(regex?.is_match(text))),
            Self::Find => Ok(Value::Text(regex?.find(text).map_or("", |found| found.as_str()).to_owned())),
            Self::FindAll => {
                let regex = regex?;
                let found: Vec<&str> =
                    regex.find_iter(text).take(count(&arguments[2])).map(|found| found.as_str()).collect();
                texts(&found)
            }
            Self::Split => texts(&split(&*regex?, text, count(&arguments[2]))),
        }
    }
}

/// A negative count means all.
fn count(value: &Value) -> usize {
    usize::try_from(value.to_int()).unwrap_or(ITEMS_MAX).min(ITEMS_MAX)
}

fn texts(parts: &[&str]) -> Called<Value> {
    list_of(&mut parts.iter().map(|part| Value::Text((*part).to_owned())))
}

/// At most `count` parts between the matches. An empty match at either end of the text makes no part.
fn split<'t>(regex: &GoRegex, text: &'t str, count: usize) -> Vec<&'t str> {
    let Some(cuts_max) = count.checked_sub(1) else { return Vec::new() };
    let cuts = regex.find_iter(text).filter(|found| found.end() > 0 && found.start() < text.len());
    let mut start = 0;
    let mut parts = Vec::new();
    for cut in cuts.take(cuts_max) {
        parts.push(&text[start..cut.start()]);
        start = cut.end();
    }
    parts.push(&text[start..]);
    parts
}

/// At most `width` bytes that include the byte `from`, with three dots at each end that is cut.
fn abbreviate(text: &str, from: usize, width: usize) -> String {
    if width < 4 || (from > 0 && width < 7) || text.len() <= width {
        return text.to_owned();
    }
    match from.min(text.len() - (width - 3)) {
        ..=4 => format!("{}...", &text[..text.floor_char_boundary(width - 3)]),
        from => format!("...{}", abbreviate(&text[text.ceil_char_boundary(from)..], 0, width - 3)),
    }
}

/// Breaks the text at blanks into lines of `width` characters. A longer word is cut only if `cuts_words`.
fn wrap(text: &str, width: usize, line_break: &str, cuts_words: bool) -> Called<String> {
    let width = width.max(1);
    let line_break = if line_break.is_empty() { "\n" } else { line_break };
    let characters: Vec<char> = text.chars().collect();
    let mut rest = characters.as_slice();
    let mut out = String::new();
    while rest.len() > width {
        if let [' ', others @ ..] = rest {
            rest = others;
            continue;
        }
        let next_blank = || if cuts_words { None } else { rest.iter().position(|c| *c == ' ') };
        let (line, behind) = match rest[..=width].iter().rposition(|c| *c == ' ').or_else(next_blank) {
            Some(blank) => (&rest[..blank], &rest[blank + 1..]),
            None if cuts_words => rest.split_at(width),
            None => break,
        };
        out.extend(line);
        out.push_str(line_break);
        check_length(out.len())?;
        rest = behind;
    }
    out.extend(rest);
    Ok(out)
}

/// The checksum of RFC 1950.
fn adler32(text: &str) -> u32 {
    const PRIME: u32 = 65_521;
    let (low, high) = text.bytes().fold((1, 0), |(low, high): (u32, u32), byte| {
        let low = (low + u32::from(byte)) % PRIME;
        (low, (high + low) % PRIME)
    });
    high << 16 | low
}
