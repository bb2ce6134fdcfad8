//! Functions of templates: names, parameters, and the border between Go's own and those of a dialect.
use std::borrow::Cow;

use super::builtin::Builtin;
use super::time::Zone;
use super::value::Value;
use crate::go::regex::{GoRegex, RegexError};
use crate::memory::{Account, Exceeded};

/// Longest text that a function makes, in bytes.
pub(crate) const TEXT_MAX: usize = 1 << 20;

/// Result of a function; the error is in the words for the user.
pub(crate) type Called<T> = Result<T, String>;

/// A constant regular expression, which is compiled once. A broken one fails the call, not the template.
pub(crate) type Compiled = Result<GoRegex, RegexError>;

/// Type that a parameter takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Any,
    Text,
    Int,
    Time,
    Duration,
    /// Result of a query.
    Samples,
    Sample,
    /// Any number of further values. Only the last parameter has it.
    Many,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Any | Self::Many => "interface {}",
            Self::Text => "string",
            Self::Int => "int",
            Self::Time => "time.Time",
            Self::Duration => "time.Duration",
            Self::Samples => "template.queryResult",
            Self::Sample => "*template.sample",
        }
    }

    /// The value of a constant for a parameter of this kind: `28800e9` is an integer where one is needed.
    pub(super) fn converted(self, constant: Value) -> Value {
        let fits = |float: f64| float.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&float);
        match (self, constant) {
            (Self::Int | Self::Duration, Value::Float(float)) if fits(float) => Value::Int(float as i64),
            (_, constant) => constant,
        }
    }

    pub(super) fn takes(self, value: &Value) -> bool {
        match self {
            Self::Any | Self::Many => true,
            Self::Text => matches!(value, Value::Text(_)),
            Self::Int => matches!(value, Value::Int(_)),
            Self::Time => matches!(value, Value::Time(_)),
            // A constant number is one of nanoseconds.
            Self::Duration => matches!(value, Value::Duration(_) | Value::Int(_)),
            Self::Samples => matches!(value, Value::Samples(_)),
            Self::Sample => matches!(value, Value::Record(record) if record.kind == self.name()),
        }
    }
}

/// Functions that a dialect adds to Go's.
pub(crate) trait Functions: Copy + std::fmt::Debug + PartialEq + 'static {
    /// The function of this name, which may also be one of Go's.
    fn from_name(name: &str) -> Option<Function<Self>>;

    fn parameters(self) -> &'static [Kind];

    /// Whether the first argument is a regular expression.
    fn takes_regex(self) -> bool {
        false
    }

    /// Whether the function changes the map that is its first argument. Its result is the changed map.
    fn changes_map(self) -> bool {
        false
    }

    /// Advice for a function that the dialect's original has, and the dialect lacks.
    fn advice(_name: &str) -> Option<&'static str> {
        None
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function<F> {
    Builtin(Builtin),
    Own(F),
}

impl<F: Functions> Function<F> {
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        F::from_name(name).or_else(|| Builtin::from_own_name(name).map(Self::Builtin))
    }

    pub(super) fn parameters(self) -> &'static [Kind] {
        match self {
            Self::Builtin(builtin) => builtin.parameters(),
            Self::Own(own) => own.parameters(),
        }
    }

    pub(super) fn takes_regex(self) -> bool {
        matches!(self, Self::Own(own) if own.takes_regex())
    }
}

/// Data of one rendering, and what the dialect's functions do.
pub(crate) trait Scope {
    type Function: Functions;

    /// Charged for what the template makes.
    fn memory(&self) -> &Account;

    /// Longest text that the template may make, in bytes.
    fn output_bytes_max(&self) -> usize;

    /// The zone that `Local` stands for.
    fn local_zone(&self) -> Zone {
        Zone::UTC
    }

    /// The outermost dot.
    fn dot(&self) -> Value;

    /// A field of the outermost dot that is a text, if the scope has it at hand.
    fn text_field(&self, name: &str) -> Option<&str>;

    /// Applies a function to arguments of the kinds that it takes; a piped one is the last. `regex` is the first
    /// argument if it is constant and a pattern.
    fn call(&mut self, function: Self::Function, arguments: &[Value], regex: Option<&Compiled>) -> Called<Value>;
}

/// The reason why a template gives no text.
#[derive(Debug)]
pub(crate) enum Failed {
    /// In the words for the user.
    Template(String),
    Memory(Exceeded),
}

impl From<Exceeded> for Failed {
    fn from(exceeded: Exceeded) -> Self {
        Self::Memory(exceeded)
    }
}

/// Defines an enum of functions with their names and parameters.
macro_rules! functions {
    ($(#[$doc:meta])* $type:ident { $($function:ident = $($name:literal)|+, [$($kind:ident),*];)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $type { $($function),+ }

        impl $type {
            /// Names of all functions.
            #[allow(dead_code, reason = "only some dialects are listed for clients")]
            pub(crate) const NAMES: &'static [&'static str] = &[$($($name),+),+];

            pub(crate) fn named(name: &str) -> Option<Self> {
                match name {
                    $($($name)|+ => Some(Self::$function),)+
                    _ => None,
                }
            }

            pub(crate) fn kinds(self) -> &'static [$crate::go::template::Kind] {
                match self { $(Self::$function => &[$($crate::go::template::Kind::$kind),*]),+ }
            }
        }
    };
}
pub(crate) use functions;

/// Fails for a length beyond [`TEXT_MAX`], because functions in a chain multiply.
pub(crate) fn check_length(bytes: usize) -> Called<()> {
    if bytes <= TEXT_MAX { Ok(()) } else { Err("text is too long".to_owned()) }
}

/// The argument as text. Kinds of parameters have been checked, so another type is one that a lenient function takes.
pub(crate) fn text_of(arguments: &[Value], at: usize) -> Called<&str> {
    match arguments.get(at) {
        Some(Value::Text(text)) => Ok(text),
        Some(other) => Err(format!("wrong type for value; expected string; got {}", other.kind())),
        None => Err("missing argument".to_owned()),
    }
}

/// The regular expression that is the first argument.
pub(crate) fn regex_of<'r>(arguments: &[Value], constant: Option<&'r Compiled>) -> Called<Cow<'r, GoRegex>> {
    match constant {
        Some(compiled) => compiled.as_ref().map(Cow::Borrowed).map_err(ToString::to_string),
        None => GoRegex::new(text_of(arguments, 0)?).map(Cow::Owned).map_err(|error| error.to_string()),
    }
}

/// `text` with each match of `regex` replaced; `$1` and `${name}` stand for groups if `expands`.
pub(crate) fn replace_matches(regex: &GoRegex, text: &str, replacement: &str, expands: bool) -> Called<String> {
    // This bounds the work, too, because a reference may give no text.
    check_length(replacement.len().saturating_mul(regex.find_iter(text).count()))?;
    if !expands || !replacement.contains('$') {
        return Ok(regex.replace_all(text, regex::NoExpand(replacement)).into_owned());
    }
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for captures in regex.captures_iter(text) {
        let whole = captures.get(0).map_or(copied..copied, |whole| whole.range());
        out.push_str(&text[copied..whole.start]);
        copied = whole.end;
        for piece in regex.expand(&captures, replacement) {
            check_length(out.len() + piece.len())?;
            out.push_str(piece);
        }
    }
    Ok(out + &text[copied..])
}

/// The text in upper case. Like Go, it changes letter by letter: `ß` has no single capital and stays.
pub(crate) fn upper(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_uppercase() } else { text.chars().map(upper_letter).collect() }
}

/// The text in lower case, letter by letter.
pub(crate) fn lower(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(lower_letter).collect() }
}

pub(crate) fn lower_letter(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

pub(crate) fn upper_letter(c: char) -> char {
    let mut upper = c.to_uppercase();
    match (upper.next(), upper.next()) {
        (Some(one), None) => one,
        _ => c,
    }
}

/// The text with the first letter of each word in upper case. Only letters, digits and `_` continue a word.
pub(crate) fn title(text: &str) -> String {
    let mut starts = true;
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        out.push(if starts { upper_letter(c) } else { c });
        starts = match c {
            '_' => false,
            c if c.is_ascii() => !c.is_ascii_alphanumeric(),
            c => !c.is_alphanumeric() && c.is_whitespace(),
        };
    }
    out
}

/// The text as part of a URL's query.
pub fn url_encode(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => out.push(char::from(byte)),
            b' ' => out.push('+'),
            _ => out.push_str(&format!("%{byte:02X}")),
        }
    }
    out
}
