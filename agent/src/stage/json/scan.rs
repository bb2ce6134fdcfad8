//! Checks JSON and finds values in it, without building them.
//!
//! LogQL's reader does not fit here: it takes the first of two equal keys, and accepts a line that is cut off.
use super::write;

/// Deepest nesting, which is also that of `serde_json`.
const DEPTH_MAX: u32 = 127;

/// A checked value as it stands in the text.
#[derive(Clone, Copy, Debug)]
pub(in crate::stage) struct Raw<'t> {
    text: &'t str,
    /// Set for a string with an escape.
    has_escapes: bool,
}

/// Calls `each` with the keys and values of an object. `None` unless the whole text is an object or `null`.
pub(in crate::stage) fn document<'t>(text: &'t str, mut each: impl FnMut(Raw<'t>, Raw<'t>)) -> Option<()> {
    let mut scanner = Scanner { text, offset: 0 };
    match scanner.peek()? {
        b'{' => scanner.members(0, &mut each)?,
        b'n' => scanner.word("null")?,
        _ => return None,
    }
    scanner.peek().is_none().then_some(())
}

impl<'t> Raw<'t> {
    pub(in crate::stage) const NULL: Self = Self { text: "null", has_escapes: false };

    /// Compares a key, which is a string.
    #[inline]
    pub(in crate::stage) fn is(self, name: &str) -> bool {
        if self.has_escapes {
            return self.text(&mut String::new()) == Some(name);
        }
        self.text.len() == name.len() + 2 && &self.text.as_bytes()[1..=name.len()] == name.as_bytes()
    }

    /// The last value of a key in an object, or null.
    pub(super) fn member(self, name: &str) -> Self {
        let mut found = Self::NULL;
        let scanned = document(self.text, |key, value| found = if key.is(name) { value } else { found });
        scanned.map_or(Self::NULL, |()| found)
    }

    /// An element of an array, or null.
    pub(super) fn element(self, index: usize) -> Self {
        let mut found = Self::NULL;
        let mut count = 0;
        let scanned = Scanner { text: self.text, offset: 0 }.elements(0, &mut |value| {
            found = if count == index { value } else { found };
            count += 1;
        });
        scanned.map_or(Self::NULL, |()| found)
    }

    /// The value as stages see it, or `None` for null. Whole numbers keep all their digits.
    pub(in crate::stage) fn text<'b>(self, buffer: &'b mut String) -> Option<&'b str>
    where
        't: 'b,
    {
        let Self { text, has_escapes } = self;
        buffer.clear();
        match text.as_bytes().first()? {
            b'n' => return None,
            b'"' if has_escapes => unescape(&text[1..text.len() - 1], buffer),
            b'"' => return Some(&text[1..text.len() - 1]),
            b'{' | b'[' => match serde_json::from_str(text) {
                Ok(tree) => write::write_value(&tree, buffer),
                Err(_) => return Some(text),
            },
            b'-' | b'0'..=b'9' if text.contains(['.', 'e', 'E']) => match text.parse::<f64>() {
                Ok(number) if number.is_finite() => buffer.push_str(&number.to_string()),
                _ => return Some(text),
            },
            _ => return Some(text),
        }
        Some(buffer)
    }
}

struct Scanner<'t> {
    text: &'t str,
    offset: usize,
}

impl<'t> Scanner<'t> {
    #[inline]
    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    /// Moves past blanks, and returns the byte behind them.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.byte()? {
                b' ' | b'\t' | b'\n' | b'\r' => self.offset += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline]
    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.offset += usize::from(is_next);
        is_next
    }

    fn word(&mut self, word: &str) -> Option<()> {
        self.text.as_bytes()[self.offset..].starts_with(word.as_bytes()).then(|| self.offset += word.len())
    }

    fn members(&mut self, depth: u32, each: &mut impl FnMut(Raw<'t>, Raw<'t>)) -> Option<()> {
        (depth < DEPTH_MAX && self.eat(b'{')).then_some(())?;
        if self.eat(b'}') {
            return Some(());
        }
        loop {
            (self.peek()? == b'"').then_some(())?;
            let key = self.string()?;
            self.eat(b':').then_some(())?;
            each(key, self.value(depth + 1)?);
            if !self.eat(b',') {
                return self.eat(b'}').then_some(());
            }
        }
    }

    fn elements(&mut self, depth: u32, each: &mut dyn FnMut(Raw<'t>)) -> Option<()> {
        (depth < DEPTH_MAX && self.eat(b'[')).then_some(())?;
        if self.eat(b']') {
            return Some(());
        }
        loop {
            each(self.value(depth + 1)?);
            if !self.eat(b',') {
                return self.eat(b']').then_some(());
            }
        }
    }

    #[inline]
    fn value(&mut self, depth: u32) -> Option<Raw<'t>> {
        if self.peek()? == b'"' { self.string() } else { self.other_value(depth) }
    }

    fn other_value(&mut self, depth: u32) -> Option<Raw<'t>> {
        let start = self.offset;
        match self.byte()? {
            b'{' => self.members(depth, &mut |_, _| {})?,
            b'[' => self.elements(depth, &mut |_| {})?,
            b't' => self.word("true")?,
            b'f' => self.word("false")?,
            b'n' => self.word("null")?,
            _ => self.number()?,
        }
        Some(Raw { text: self.text.get(start..self.offset)?, has_escapes: false })
    }

    fn number(&mut self) -> Option<()> {
        self.offset += usize::from(self.byte() == Some(b'-'));
        if self.byte()? == b'0' {
            self.offset += 1;
        } else {
            self.digits()?;
        }
        if self.byte() == Some(b'.') {
            self.offset += 1;
            self.digits()?;
        }
        if matches!(self.byte(), Some(b'e' | b'E')) {
            self.offset += 1;
            self.offset += usize::from(matches!(self.byte(), Some(b'+' | b'-')));
            self.digits()?;
        }
        Some(())
    }

    fn digits(&mut self) -> Option<()> {
        let count = self.text.as_bytes()[self.offset..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        (count > 0).then(|| self.offset += count)
    }

    /// The string whose quote is next. Control characters in it are accepted, because loggers write them.
    #[inline]
    fn string(&mut self) -> Option<Raw<'t>> {
        let bytes = self.text.as_bytes();
        let start = self.offset;
        let mut offset = start + 1;
        let mut has_escapes = false;
        loop {
            offset += find_quote_or_backslash(bytes.get(offset..)?)?;
            if bytes[offset] == b'"' {
                self.offset = offset + 1;
                return Some(Raw { text: self.text.get(start..self.offset)?, has_escapes });
            }
            has_escapes = true;
            offset += match bytes.get(offset + 1)? {
                b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => 2,
                b'u' if bytes.get(offset + 2..offset + 6)?.iter().all(u8::is_ascii_hexdigit) => 6,
                _ => return None,
            };
        }
    }
}

/// Most strings are short, and for those two words of 8 bytes are searched sooner than `memchr` is called.
#[inline]
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 0xff;
    let zeros = |word: u64| word.wrapping_sub(ONES) & !word & (ONES * 0x80);
    let mut passed = 0;
    for chunk in bytes.as_chunks::<8>().0.iter().take(2) {
        let word = u64::from_le_bytes(*chunk);
        let found = zeros(word ^ (ONES * u64::from(b'"'))) | zeros(word ^ (ONES * u64::from(b'\\')));
        if found != 0 {
            return Some(passed + found.trailing_zeros() as usize / 8);
        }
        passed += 8;
    }
    memchr::memchr2(b'"', b'\\', &bytes[passed..]).map(|offset| passed + offset)
}

/// Resolves escapes that have been checked. Half a surrogate pair becomes U+FFFD.
fn unescape(mut text: &str, out: &mut String) {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    while let Some(start) = find_quote_or_backslash(text.as_bytes()) {
        out.push_str(&text[..start]);
        text = &text[start..];
        let (c, bytes) = match text.as_bytes()[1] {
            b'b' => ('\u{8}', 2),
            b'f' => ('\u{c}', 2),
            b'n' => ('\n', 2),
            b'r' => ('\r', 2),
            b't' => ('\t', 2),
            b'u' => match char::decode_utf16(unit(text).into_iter().chain(unit(&text[6..]))).next() {
                Some(Ok(c)) => (c, 6 * c.len_utf16()),
                _ => (char::REPLACEMENT_CHARACTER, 6),
            },
            other => (char::from(other), 2),
        };
        out.push(c);
        text = &text[bytes..];
    }
    out.push_str(text);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    #[test]
    fn half_a_surrogate_pair_and_deep_nesting_do_no_harm() {
        let mut text = None;
        document(r#"{"\u0061":"\ud83dx\ude92"}"#, |key, value| {
            text = value.text(&mut String::new()).filter(|_| key.is("a")).map(str::to_owned);
        });
        assert_eq!(text.unwrap(), "\u{fffd}x\u{fffd}");
        assert!(document(&format!("{{\"a\":{}", "[".repeat(100_000)), |_, _| {}).is_none());
    }

    proptest! {
        #[test]
        fn the_scanner_accepts_the_same_texts_as_serde_json(
            value in r#"(\{|\}|\[|\]|"a"|"é\\n"|"|:|,| |-|0|12|\.5|e1|true|null|\\){0,6}"#,
        ) {
            let text = format!("{{\"k\":{value}}}");
            let is_json = serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok();
            prop_assert_eq!(document(&text, |_, _| {}).is_some(), is_json, "{}", text);
        }

        #[test]
        fn any_string_is_read_back(text in r#"(.|["\\<\n\x00]){0,40}"#) {
            let mut written = String::new();
            write::write_string(&text, &mut written);
            prop_assert_eq!(serde_json::from_str::<Value>(&written).unwrap(), Value::from(text.as_str()));
            let mut read = None;
            document(&format!("{{\"k\":{written}}}"), |_, value| read = value.text(&mut String::new()).map(str::to_owned));
            prop_assert_eq!(read, Some(text));
        }
    }
}
