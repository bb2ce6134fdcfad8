//! Splits a line into keys and values. A line is *odd* unless it is JSON or logfmt beyond doubt.
use std::ops::Range;

/// Separates the keys of nested objects. No key has it, because keys have no escapes.
pub(super) const NESTING: u8 = b'"';
/// Ends each key in a signature. No key has a control character.
pub(super) const KEY_END: u8 = b'\n';
/// Longest key, with the keys of the objects around it.
const KEY_BYTES_MAX: usize = 128;
const FIELDS_MAX: usize = 128;
const DEPTH_MAX: usize = 8;

/// The notation of a line's fields. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Syntax {
    Json = 1,
    Logfmt = 2,
}

impl Syntax {
    pub(super) fn from_u8(number: u8) -> Option<Self> {
        [Self::Json, Self::Logfmt].into_iter().find(|syntax| *syntax as u8 == number)
    }
}

/// The fields of one line. The buffers serve line after line.
#[derive(Debug, Default)]
pub(super) struct Split {
    /// The syntax, and then each key with [`KEY_END`]. Lines of one shape have one signature.
    pub(super) signature: Vec<u8>,
    /// The place of each value in the line, with its quotes.
    pub(super) values: Vec<Range<usize>>,
    /// Keys of the objects that are open.
    path: Vec<u8>,
}

impl Split {
    /// Reads a line. `false` means that it is odd. Repeated keys are left to the caller.
    pub(super) fn read(&mut self, line: &[u8]) -> bool {
        self.signature.clear();
        self.values.clear();
        self.path.clear();
        let is_whole = if line.first() == Some(&b'{') {
            self.signature.push(Syntax::Json as u8);
            self.object(line, 0, 0).is_some_and(|end| skip_blanks(line, end) == line.len())
        } else {
            self.signature.push(Syntax::Logfmt as u8);
            self.pairs(line).is_some() && !self.values.is_empty()
        };
        is_whole && (line.is_ascii() || std::str::from_utf8(line).is_ok())
    }

    fn push(&mut self, key: &[u8], value: Range<usize>) -> Option<()> {
        if self.values.len() == FIELDS_MAX || self.path.len() + key.len() > KEY_BYTES_MAX {
            return None;
        }
        if !self.path.is_empty() {
            self.signature.extend_from_slice(&self.path);
        }
        self.signature.extend_from_slice(key);
        self.signature.push(KEY_END);
        self.values.push(value);
        Some(())
    }

    /// Reads the object that opens at `start`, and returns its end.
    fn object(&mut self, line: &[u8], start: usize, depth: usize) -> Option<usize> {
        if let Some(end) = empty_object_end(line, start) {
            return Some(end);
        }
        let mut at = start;
        loop {
            let key_start = after(line, at + 1, b'"')?;
            let key_end = find_quote_or(line, key_start, b'\\', b' ');
            if *line.get(key_end)? != b'"' {
                return None;
            }
            let value_start = skip_blanks(line, after(line, key_end + 1, b':')?);
            at = skip_blanks(line, self.member(line, &line[key_start..key_end], value_start, depth)?);
            match line.get(at)? {
                b',' => {}
                b'}' => return Some(at + 1),
                _ => return None,
            }
        }
    }

    /// Reads the value of a key, and returns its end. Arrays and empty objects are values, other objects have fields.
    fn member(&mut self, line: &[u8], key: &[u8], start: usize, depth: usize) -> Option<usize> {
        let end = match line.get(start)? {
            b'"' => string_end(line, start)?,
            b'[' => array_end(line, start)?,
            b'{' => match empty_object_end(line, start) {
                Some(end) => end,
                None => return self.nested(line, key, start, depth),
            },
            _ => word_end(line, start)?,
        };
        self.push(key, start..end).map(|()| end)
    }

    fn nested(&mut self, line: &[u8], key: &[u8], start: usize, depth: usize) -> Option<usize> {
        if depth == DEPTH_MAX || key.len() > KEY_BYTES_MAX {
            return None;
        }
        let outer = self.path.len();
        self.path.extend_from_slice(key);
        self.path.push(NESTING);
        let end = self.object(line, start, depth + 1);
        self.path.truncate(outer);
        end
    }

    /// Reads a line that has nothing but `key=value` and blanks.
    fn pairs(&mut self, line: &[u8]) -> Option<()> {
        let end_of_word = |from: usize| find_quote_or(line, from, b'=', b' ' + 1);
        let mut at = find(line, 0, |byte| byte > b' ');
        while at < line.len() {
            let key_end = end_of_word(at);
            if key_end == at || *line.get(key_end)? != b'=' {
                return None;
            }
            let start = key_end + 1;
            let end = if line.get(start) == Some(&b'"') { quoted_end(line, start)? } else { end_of_word(start) };
            if line.get(end).is_some_and(|byte| *byte > b' ') {
                return None;
            }
            self.push(&line[at..key_end], start..end)?;
            at = find(line, end, |byte| byte > b' ');
        }
        Some(())
    }
}

/// The first place from `from` on whose byte passes, or else the end of the line.
#[inline]
fn find(line: &[u8], from: usize, passes: impl Fn(u8) -> bool) -> usize {
    let rest = line.get(from..).unwrap_or_default();
    rest.iter().position(|byte| passes(*byte)).map_or(line.len(), |offset| from + offset)
}

/// The same for a quote, `sign`, or a byte below `least`, which is ASCII. It tests eight bytes at once.
#[inline(always)]
fn find_quote_or(line: &[u8], mut from: usize, sign: u8, least: u8) -> usize {
    let eight_of = |byte: u8| u64::from_le_bytes([byte; 8]);
    // A borrow may mark a later byte, too, but the first mark is right.
    let below = |eight: u64, bound: u8| eight.wrapping_sub(eight_of(bound)) & !eight & eight_of(0x80);
    while let Some(eight) = line.get(from..).and_then(|rest| rest.first_chunk::<8>()) {
        let eight = u64::from_le_bytes(*eight);
        let marks = below(eight ^ eight_of(b'"'), 1) | below(eight ^ eight_of(sign), 1) | below(eight, least);
        if marks != 0 {
            return from + marks.trailing_zeros() as usize / 8;
        }
        from += 8;
    }
    find(line, from, |byte| byte == b'"' || byte == sign || byte < least)
}

#[inline]
fn skip_blanks(line: &[u8], from: usize) -> usize {
    find(line, from, |byte| !matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))
}

/// The place behind `sign`, if only blanks stand before it.
#[inline]
fn after(line: &[u8], from: usize, sign: u8) -> Option<usize> {
    let at = skip_blanks(line, from);
    (*line.get(at)? == sign).then_some(at + 1)
}

fn empty_object_end(line: &[u8], start: usize) -> Option<usize> {
    after(line, start + 1, b'}')
}

/// The end of a string of JSON.
fn string_end(line: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        at = find_quote_or(line, at, b'\\', 0);
        match line.get(at)? {
            b'"' => return Some(at + 1),
            _ => at += 2,
        }
    }
}

/// The place behind the bracket that closes an array. Its elements are not checked.
fn array_end(line: &[u8], start: usize) -> Option<usize> {
    let (mut at, mut open) = (start, 0usize);
    loop {
        match line.get(at)? {
            b'"' => at = string_end(line, at)? - 1,
            b'[' | b'{' => open += 1,
            b']' | b'}' if open == 1 => return Some(at + 1),
            b']' | b'}' => open -= 1,
            _ => {}
        }
        at += 1;
    }
}

/// The end of a number, `true`, `false` or `null`.
fn word_end(line: &[u8], start: usize) -> Option<usize> {
    let end = find(line, start, |byte| !byte.is_ascii_alphanumeric() && !matches!(byte, b'+' | b'-' | b'.'));
    matches!(&line[start..end], [b'0'..=b'9' | b'-', ..] | b"true" | b"false" | b"null").then_some(end)
}

/// The end of a quoted value of logfmt. Only the escapes that every reader knows are taken.
fn quoted_end(line: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        at = find_quote_or(line, at, b'\\', b' ');
        match line[at..] {
            [b'"', ..] => return Some(at + 1),
            [b'\\', b'"' | b'\\' | b'n' | b't' | b'r', ..] => at += 2,
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(line: &[u8]) -> Option<String> {
        let mut split = Split::default();
        split.read(line).then(|| {
            let keys = split.signature[1..].split(|byte| *byte == KEY_END);
            let pairs = keys.zip(&split.values).map(|(key, value)| [key, b"=", &line[value.clone()], b";"].concat());
            String::from_utf8(pairs.flatten().collect()).unwrap()
        })
    }

    #[test]
    fn each_byte_is_found_at_each_place() {
        for (byte, at) in (0..=u8::MAX).flat_map(|byte| (0..20usize).map(move |at| (byte, at))) {
            let mut line = [b'#'; 20];
            line[at] = byte;
            for least in [0, b' '] {
                let expected = find(&line, 1, |byte| byte == b'"' || byte == b'=' || byte < least);
                assert_eq!(find_quote_or(&line, 1, b'=', least), expected, "{byte} at {at}");
            }
        }
    }

    #[test]
    fn values_keep_their_spelling() {
        for (line, expected) in [
            ("{}", ""),
            (r#"{ "a" : "x\"y" , "b":-1.5e3,"c":null } "#, r#"a="x\"y";b=-1.5e3;c=null;"#),
            (r#"{"a":{"b":{"c":true},"d":[{"e":"]"}]},"f":{ }}"#, r#"a"b"c=true;a"d=[{"e":"]"}];f={ };"#),
            (r#" a=1  b="x \"y\"" c= d="" "#, r#"a=1;b="x \"y\"";c=;d="";"#),
        ] {
            assert_eq!(fields(line.as_bytes()).as_deref(), Some(expected), "{line}");
        }
    }

    #[test]
    fn doubtful_lines_are_odd() {
        let deep = format!("{}1{}", r#"{"a":"#.repeat(20), "}".repeat(20));
        let json = [r#"{"a":1"#, r#"{"a":1,}"#, r#"{"a":1} x"#, r#" {"a":1}"#, r#"{"\u0061":1}"#, r#"{"a":x}"#, &deep];
        let logfmt = ["", "a", "a=1 b", "a=b=c", "=1", r#"a="x"y"#, r#"a="x"#, r#"a="\x41""#, r#"a="\"#];
        for line in json.into_iter().chain(logfmt) {
            assert_eq!(fields(line.as_bytes()), None, "{line}");
        }
        assert_eq!(fields(b"a=\xff"), None);
    }
}
