//! Reads JSON lines without building them: one pass, nested objects flattened, arrays skipped, only wanted values copied.
use super::labels::push_sanitized;
use super::{Checked, EntryLabels, Refused, Wanted};

const JSON_ERROR: &str = "JSONParserErr";
/// Key of the original line in a packed one.
const ENTRY_KEY: &str = "_entry";
/// Deepest nesting that is followed.
const DEPTH_MAX: usize = 128;

/// The end of a scan before the end of the text.
#[derive(Clone, Copy, Debug)]
enum Halt {
    /// The reason why the text is not JSON.
    Broken(&'static str),
    /// Nothing more is wanted.
    Done,
}

type Scanned<T> = Result<T, Halt>;

/// The reasons, in Loki's words.
const MALFORMED: Halt = Halt::Broken("Malformed JSON error");
const OPEN_STRING: Halt = Halt::Broken("Value is string, but can't find closing '\"' symbol");
const OPEN_ARRAY: Halt = Halt::Broken("Value is array, but can't find closing ']' symbol");
const OPEN_OBJECT: Halt = Halt::Broken("Value looks like object, but can't find closing '}' symbol");
const UNKNOWN_TYPE: Halt = Halt::Broken("Unknown value type");

struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

/// A value where it stands.
#[derive(Clone, Copy)]
enum Raw<'a> {
    /// Between the quotes, escapes unresolved.
    Str(&'a str),
    /// A number, `true` or `false`.
    Plain(&'a str),
    Null,
    Object(&'a str),
    Array(&'a str),
}

impl<'a> Scanner<'a> {
    fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Moves past blanks and returns the byte behind them.
    fn peek(&mut self) -> Option<u8> {
        while matches!(self.byte(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.byte()
    }

    fn eat(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    /// The text between the quotes; the opening quote is next.
    fn string(&mut self) -> Scanned<&'a str> {
        let start = self.at + 1;
        let mut i = start;
        loop {
            let rest = self.text.as_bytes().get(i..).ok_or(OPEN_STRING)?;
            i += memchr::memchr2(b'"', b'\\', rest).ok_or(OPEN_STRING)?;
            if self.text.as_bytes()[i] == b'"' {
                break;
            }
            i += 2;
        }
        self.at = i + 1;
        self.text.get(start..i).ok_or(OPEN_STRING)
    }

    /// The next value, skipped over as a whole.
    fn value(&mut self) -> Scanned<Raw<'a>> {
        let first = self.peek().ok_or(MALFORMED)?;
        let start = self.at;
        match first {
            b'"' => self.string().map(Raw::Str),
            b'{' => {
                self.skip_nested().ok_or(OPEN_OBJECT)?;
                Ok(Raw::Object(&self.text[start..self.at]))
            }
            b'[' => {
                self.skip_nested().ok_or(OPEN_ARRAY)?;
                Ok(Raw::Array(&self.text[start..self.at]))
            }
            _ => {
                while self.byte().is_some_and(|b| !matches!(b, b',' | b'}' | b']' | b' ' | b'\t' | b'\n' | b'\r')) {
                    self.at += 1;
                }
                match &self.text[start..self.at] {
                    "null" => Ok(Raw::Null),
                    truth @ ("true" | "false") => Ok(Raw::Plain(truth)),
                    number if number.starts_with(|c: char| c.is_ascii_digit() || c == '-') => Ok(Raw::Plain(number)),
                    _ => Err(UNKNOWN_TYPE),
                }
            }
        }
    }

    /// Moves past an object or array, minding strings. `None` if it has no end.
    fn skip_nested(&mut self) -> Option<()> {
        let mut open = 0;
        loop {
            match self.byte()? {
                b'"' => {
                    self.string().ok()?;
                    continue;
                }
                b'{' | b'[' => open += 1,
                b'}' | b']' => open -= 1,
                _ => {}
            }
            self.at += 1;
            if open == 0 {
                return Some(());
            }
        }
    }

    /// Calls `each` with key and value of every member of the object that is next.
    fn members(&mut self, each: &mut dyn FnMut(&'a str, Raw<'a>) -> Scanned<()>) -> Scanned<()> {
        if !self.eat(b'{') {
            return Err(OPEN_OBJECT);
        }
        self.peek().ok_or(MALFORMED)?;
        loop {
            match self.peek().ok_or(OPEN_ARRAY)? {
                b'}' => {
                    self.at += 1;
                    return Ok(());
                }
                b'"' => {}
                _ => return Err(OPEN_OBJECT),
            }
            let key = self.string().map_err(|_| MALFORMED)?;
            if !self.eat(b':') {
                return Err(MALFORMED);
            }
            let value = self.value()?;
            each(key, value)?;
            match self.peek().ok_or(OPEN_ARRAY)? {
                b',' => self.at += 1,
                b'}' => {}
                _ => return Err(OPEN_OBJECT),
            }
        }
    }

    /// Moves to the value of a key of the object that is next, if there is one. What stands behind it is not looked at, so it
    /// may be cut off, and what is no key is passed over.
    fn seek_member(&mut self, wanted: &str) -> bool {
        if !self.eat(b'{') {
            return false;
        }
        let mut plain = String::new();
        while let Some(byte) = self.peek() {
            match byte {
                b'}' => return false,
                b'{' | b'[' => {
                    if self.skip_nested().is_none() {
                        return false;
                    }
                }
                b'"' => {
                    let Ok(key) = self.string() else { return false };
                    if self.eat(b':') && unescape(key, &mut plain) && plain == wanted {
                        return true;
                    }
                }
                _ => self.at += 1,
            }
        }
        false
    }

    /// Moves to an element of the array that is next, if it has as many.
    fn seek_element(&mut self, index: usize) -> bool {
        if !self.eat(b'[') {
            return false;
        }
        for _ in 0..index {
            if self.value().is_err() || !self.eat(b',') {
                return false;
            }
        }
        self.peek().is_some_and(|byte| byte != b']')
    }
}

/// Resolves escapes into `out`. `false` with an empty `out` for an escape that JSON does not have.
fn unescape(text: &str, out: &mut String) -> bool {
    out.clear();
    let mut rest = text;
    while let Some((plain, escape)) = rest.split_once('\\') {
        out.push_str(plain);
        let (c, used) = match escape.bytes().next() {
            Some(b'n') => ('\n', 1),
            Some(b't') => ('\t', 1),
            Some(b'r') => ('\r', 1),
            Some(b'b') => ('\u{8}', 1),
            Some(b'f') => ('\u{c}', 1),
            Some(c @ (b'"' | b'\\' | b'/')) => (char::from(c), 1),
            Some(b'u') => match unicode_escape(&escape[1..]) {
                Some((c, used)) => (c, used + 1),
                None => ('\0', 0),
            },
            _ => ('\0', 0),
        };
        if used == 0 {
            out.clear();
            return false;
        }
        out.push(c);
        rest = &escape[used..];
    }
    out.push_str(rest);
    true
}

/// The character after `\u`, and how many bytes of `rest` it took; surrogate pairs take two escapes.
fn unicode_escape(rest: &str) -> Option<(char, usize)> {
    let unit = |from: usize| rest.get(from..from + 4).and_then(|h| u32::from_str_radix(h, 16).ok());
    let first = unit(0)?;
    if (0xd800..0xdc00).contains(&first) && rest.get(4..6) == Some("\\u") {
        let second = unit(6).filter(|s| (0xdc00..0xe000).contains(s))?;
        return char::from_u32(0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00)).map(|c| (c, 10));
    }
    char::from_u32(first).map(|c| (c, 4))
}

/// `| json`: a label for every leaf that is wanted.
pub(super) fn extract_all(line: &str, wanted: &Wanted, labels: &mut EntryLabels) {
    let mut flatten = Flatten { wanted, labels, name: String::new(), text: String::new() };
    if let Err(Halt::Broken(reason)) = flatten.object(line, 0) {
        labels.set_error(JSON_ERROR, reason);
    }
}

struct Flatten<'l> {
    wanted: &'l Wanted,
    labels: &'l mut EntryLabels,
    name: String,
    text: String,
}

impl Flatten<'_> {
    fn object(&mut self, text: &str, depth: usize) -> Scanned<()> {
        if depth > DEPTH_MAX {
            return Err(Halt::Broken("nesting is too deep"));
        }
        let mut scanner = Scanner::new(text);
        scanner.members(&mut |key, value| {
            let prefix = self.name.len();
            if prefix > 0 {
                self.name.push('_');
            }
            if key.contains('\\') {
                let mut plain = String::new();
                unescape(key, &mut plain);
                push_sanitized(&mut self.name, plain.trim());
            } else {
                push_sanitized(&mut self.name, key.trim());
            }
            let done = self.leaf(value, depth);
            self.name.truncate(prefix);
            done
        })
    }

    fn leaf(&mut self, value: Raw<'_>, depth: usize) -> Scanned<()> {
        if let Raw::Object(inner) = value {
            return self.object(inner, depth + 1);
        }
        if !self.wanted.has(&self.name) {
            return Ok(());
        }
        match value {
            Raw::Str(text) => {
                unescape(text, &mut self.text);
                self.labels.set_parsed(&self.name, &self.text);
            }
            Raw::Plain(text) => self.labels.set_parsed(&self.name, text),
            Raw::Null | Raw::Object(_) | Raw::Array(_) => return Ok(()),
        }
        if self.wanted.is_satisfied(self.labels) { Err(Halt::Done) } else { Ok(()) }
    }
}

/// A path into a JSON value: `a.b[0]["c d"]`.
#[derive(Debug)]
pub(super) struct JsonPath(Vec<Segment>);

#[derive(Debug)]
enum Segment {
    Key(String),
    Index(usize),
}

impl JsonPath {
    pub(super) fn parse(text: &str) -> Checked<Self> {
        let broken = || Refused(format!("cannot parse expression [{text}]"));
        let mut segments = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            if let Some(inner) = rest.strip_prefix("[\"") {
                let (key, after) = inner.split_once("\"]").ok_or_else(broken)?;
                segments.push(Segment::Key(key.to_owned()));
                rest = after;
            } else if let Some(inner) = rest.strip_prefix('[') {
                let (index, after) = inner.split_once(']').ok_or_else(broken)?;
                segments.push(Segment::Index(index.parse().map_err(|_| broken())?));
                rest = after;
            } else {
                let key = if segments.is_empty() { rest } else { rest.strip_prefix('.').ok_or_else(broken)? };
                let end = key.find(['.', '[']).unwrap_or(key.len());
                if end == 0 {
                    return Err(broken());
                }
                segments.push(Segment::Key(key[..end].to_owned()));
                rest = &key[end..];
            }
        }
        if segments.is_empty() { Err(broken()) } else { Ok(Self(segments)) }
    }

    /// The key in the outermost object, if the path begins with one.
    pub(super) fn first_key(&self) -> Option<&str> {
        if let Some(Segment::Key(key)) = self.0.first() { Some(key) } else { None }
    }

    /// Whether the path has one step.
    pub(super) fn is_flat(&self) -> bool {
        self.0.len() == 1
    }
}

/// `| json a="path"`: a label for every expression; empty when the path leads nowhere.
pub(super) fn extract_fields(line: &str, fields: &[(String, JsonPath)], wanted: &Wanted, labels: &mut EntryLabels) {
    if line.is_empty() || wanted.is_nothing() {
        return;
    }
    if !line.starts_with(['{', '[', '"']) {
        labels.set_error(JSON_ERROR, "");
        return;
    }
    let mut text = String::new();
    for (label, path) in fields {
        let found = lookup(line, &path.0);
        if let Err(Halt::Broken(reason)) = found {
            labels.set_error(JSON_ERROR, reason);
        }
        match found {
            Ok(Some(Raw::Str(raw))) => {
                unescape(raw, &mut text);
                labels.set_listed(label, &text);
            }
            Ok(Some(Raw::Plain(raw) | Raw::Object(raw) | Raw::Array(raw))) => labels.set_listed(label, raw),
            Ok(Some(Raw::Null)) => labels.set_listed(label, ""),
            // What an earlier stage has set stays.
            Ok(None) | Err(_) => {
                if labels.get(label).is_none() {
                    labels.set_missing(label);
                }
            }
        }
    }
}

/// The value at the end of a path. Only this value must be whole.
fn lookup<'a>(line: &'a str, path: &[Segment]) -> Scanned<Option<Raw<'a>>> {
    let mut scanner = Scanner::new(line);
    let is_there = path.iter().all(|segment| match segment {
        Segment::Key(key) => scanner.seek_member(key),
        Segment::Index(index) => scanner.seek_element(*index),
    });
    match scanner.value() {
        _ if !is_there => Ok(None),
        // An element that is cut off counts as missing.
        Err(Halt::Broken(_)) if matches!(path.last(), Some(Segment::Index(_))) => Ok(None),
        value => value.map(Some),
    }
}

/// `| unpack`: labels from the strings of a flat object; returns what replaces the line.
pub(super) fn unpack(line: &str, labels: &mut EntryLabels) -> Option<String> {
    if line.is_empty() {
        return None;
    }
    if !line.starts_with('{') {
        labels.set_error(JSON_ERROR, "expecting json object(6), but it is not");
        return None;
    }
    let mut pairs: Vec<(String, String)> = Vec::new();
    let parsed = Scanner::new(line).members(&mut |key, value| {
        if let Raw::Str(raw) = value {
            let (mut name, mut text) = (String::new(), String::new());
            unescape(key, &mut name);
            unescape(raw, &mut text);
            pairs.push((name, text));
        }
        Ok(())
    });
    if let Err(Halt::Broken(reason)) = parsed {
        labels.set_error(JSON_ERROR, reason);
        return None;
    }
    // Only an agent's `pack` stage writes lines with this key; all others stay as they are.
    let entry = pairs.iter().position(|(key, _)| key == ENTRY_KEY)?;
    let (_, entry) = pairs.remove(entry);
    let mut name = String::new();
    for (key, value) in pairs {
        name.clear();
        push_sanitized(&mut name, &key);
        labels.set_parsed(&name, &value);
    }
    Some(entry)
}
