//! Tokens of the two text formats.
//!
//! The grammar calls the method for the place in a line at which it stands. Tokens begin and end where those of
//! Prometheus do, because its error texts quote them.
use super::ParseError;
use super::quote::{SHOWN_BYTES_MAX, quote};

/// One of the two text formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Text,
    OpenMetrics,
}

/// Kind of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    Invalid,
    End,
    Linebreak,
    Help,
    Type,
    Unit,
    EofWord,
    /// A comment of Prometheus' text, or the start of an exemplar in OpenMetrics.
    Comment,
    MetricName,
    Quoted,
    BraceOpen,
    BraceClose,
    LabelName,
    LabelValue,
    Comma,
    Equal,
    Timestamp,
    Value,
}

impl Token {
    /// The name in Prometheus' error texts.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Invalid => "INVALID",
            Self::End => "EOF",
            Self::Linebreak => "LINEBREAK",
            Self::Help => "HELP",
            Self::Type => "TYPE",
            Self::Unit => "UNIT",
            Self::EofWord => "EOFWORD",
            Self::Comment => "COMMENT",
            Self::MetricName => "MNAME",
            Self::Quoted => "QSTRING",
            Self::BraceOpen => "BOPEN",
            Self::BraceClose => "BCLOSE",
            Self::LabelName => "LNAME",
            Self::LabelValue => "LVALUE",
            Self::Comma => "COMMA",
            Self::Equal => "EQUAL",
            Self::Timestamp => "TIMESTAMP",
            Self::Value => "VALUE",
        }
    }
}

const LABEL: u8 = 1;
const METRIC: u8 = 2;

/// The kinds of name in which each byte may stand without quotes.
static NAMES: [u8; 256] = {
    let mut table = [0; 256];
    let mut byte = 0u8;
    while byte < 128 {
        if byte.is_ascii_alphanumeric() || byte == b'_' {
            table[byte as usize] = LABEL | METRIC;
        }
        byte += 1;
    }
    table[b':' as usize] = METRIC;
    table
};

/// A position in a page. A page in Prometheus' text reads as if a line break followed it.
pub(super) struct Lexer<'a> {
    pub(super) dialect: Dialect,
    page: &'a [u8],
    /// The page up to its first invalid byte. One check of the page is cheaper than one of each label.
    valid: &'a str,
    line_start: usize,
    token_start: usize,
    offset: usize,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(dialect: Dialect, page: &'a [u8]) -> Self {
        let valid = str::from_utf8(page).or_else(|why| str::from_utf8(&page[..why.valid_up_to()])).unwrap_or_default();
        Self { dialect, page, valid, line_start: 0, token_start: 0, offset: 0 }
    }

    /// A lexer for bytes whose encoding was checked or does not matter.
    pub(super) fn for_line(dialect: Dialect, page: &'a [u8]) -> Self {
        Self { dialect, page, valid: "", line_start: 0, token_start: 0, offset: 0 }
    }

    #[inline]
    pub(super) fn is_open_metrics(&self) -> bool {
        self.dialect == Dialect::OpenMetrics
    }

    /// The bytes of the last token.
    #[inline]
    pub(super) fn token(&self) -> &'a [u8] {
        &self.page[self.token_start..self.offset]
    }

    /// The last token, if it is valid UTF-8.
    #[inline]
    pub(super) fn token_str(&self) -> Option<&'a str> {
        self.valid.get(self.token_start..self.offset).or_else(|| str::from_utf8(self.token()).ok())
    }

    /// The page from the start of the last token.
    #[inline]
    pub(super) fn page_from_token(&self) -> &'a [u8] {
        &self.page[self.token_start..]
    }

    /// The page after the last token.
    #[inline]
    pub(super) fn rest(&self) -> &'a [u8] {
        &self.page[self.offset..]
    }

    /// Reads the first token of a line.
    #[inline]
    pub(super) fn at_line_start(&mut self) -> Token {
        self.line_start = self.offset;
        match self.begin() {
            None => Token::End,
            Some(b'#') if self.is_open_metrics() => self.open_metrics_keyword(),
            Some(b'#') => self.text_keyword(),
            Some(b'{') => self.take(1, Token::BraceOpen),
            Some(_) if self.name(METRIC) => Token::MetricName,
            Some(_) if self.is_open_metrics() => Token::Invalid,
            Some(b'\n') if !self.rest().is_empty() => self.take(1, Token::Linebreak),
            Some(b'\n' | 0) => Token::End,
            Some(_) => Token::Invalid,
        }
    }

    /// Reads the name after `HELP`, `TYPE` or `UNIT`.
    #[inline]
    pub(super) fn at_family(&mut self) -> Token {
        match self.begin() {
            None => Token::End,
            Some(b'"') => self.quoted(true, Token::MetricName),
            Some(_) if self.name(METRIC) => Token::MetricName,
            Some(_) => Token::Invalid,
        }
    }

    /// Reads the text after the name of a family, and leaves the line break. The first byte is a separator.
    #[inline]
    pub(super) fn at_family_text(&mut self) -> bool {
        let rest = self.rest();
        let length = match (self.dialect, memchr::memchr(b'\n', rest)) {
            (Dialect::Text, length) => length.unwrap_or(rest.len()),
            (Dialect::OpenMetrics, Some(length)) if rest[0] == b' ' => length,
            (Dialect::OpenMetrics, _) => return false,
        };
        let is_blank = !self.is_open_metrics() && rest[..length].iter().all(|byte| matches!(byte, b' ' | b'\t'));
        self.token_start = self.offset + if is_blank { length } else { 1 };
        self.offset += length;
        true
    }

    /// Moves to the start of the next line.
    #[inline]
    pub(super) fn skip_line(&mut self) {
        let rest = self.rest();
        self.offset += match rest {
            [b'\n', ..] => 1,
            _ => memchr::memchr(b'\n', rest).map_or(rest.len(), |length| length + 1),
        };
    }

    /// Reads a token between braces, other than a value.
    #[inline]
    pub(super) fn in_labels(&mut self) -> Token {
        match self.begin() {
            None => Token::End,
            Some(b'=') => self.take(1, Token::Equal),
            Some(b',') => self.take(1, Token::Comma),
            Some(b'}') => self.take(1, Token::BraceClose),
            Some(b'"') => self.quoted(true, Token::Quoted),
            Some(_) if self.name(LABEL) => Token::LabelName,
            Some(_) => Token::Invalid,
        }
    }

    /// Reads the token after `=`.
    #[inline]
    pub(super) fn at_label_value(&mut self) -> Token {
        match self.begin() {
            None => Token::End,
            Some(b'"') => self.quoted(!self.is_open_metrics(), Token::LabelValue),
            Some(_) => Token::Invalid,
        }
    }

    /// Reads the token after a name or a closing brace.
    #[inline]
    pub(super) fn at_value(&mut self) -> Token {
        match self.begin() {
            None => Token::End,
            Some(b'{') => self.take(1, Token::BraceOpen),
            Some(_) if self.is_open_metrics() => self.spaced_word(Token::Value),
            Some(_) => self.run(Token::Value, |byte| !matches!(byte, b'{' | b' ' | b'\t' | b'\n' | 0)),
        }
    }

    /// Reads a token after a value.
    #[inline]
    pub(super) fn after_value(&mut self) -> Token {
        match self.begin() {
            None => Token::End,
            Some(b'\n') => self.take(self.rest().len().min(1), Token::Linebreak),
            Some(_) if !self.is_open_metrics() => self.run(Token::Timestamp, |byte| byte.is_ascii_digit()),
            Some(_) if self.rest().starts_with(b" # {") => self.take(4, Token::Comment),
            Some(_) if self.rest().starts_with(b" # ") => self.take(3, Token::Invalid),
            Some(_) => self.spaced_word(Token::Timestamp),
        }
    }

    /// The error for a token that may not stand here. It shows one byte more than the token has.
    #[cold]
    pub(super) fn unexpected(&self, expected: &str, token: Token) -> ParseError {
        let show = |start: usize| {
            let added_break = (!self.is_open_metrics()).then_some(&b'\n');
            let length = (self.offset + 1 - start).min(SHOWN_BYTES_MAX + 1);
            quote(&self.page[start..].iter().chain(added_break).take(length).copied().collect::<Vec<u8>>())
        };
        let (got, name, line) = (show(self.token_start), token.name(), show(self.line_start));
        ParseError(format!("expected {expected}, got {got} (\"{name}\") while parsing: {line}"))
    }

    /// An error with the line up to the end of the last token.
    #[cold]
    pub(super) fn error(&self, reason: &str) -> ParseError {
        ParseError(format!("{reason} while parsing: {}", quote(&self.page[self.line_start..self.offset])))
    }

    /// Starts a token and returns its first byte. The last token stays at the end of a page in OpenMetrics.
    #[inline]
    fn begin(&mut self) -> Option<u8> {
        loop {
            let byte = match (self.page.get(self.offset), self.dialect) {
                (Some(b' ' | b'\t'), Dialect::Text) => {
                    self.offset += 1;
                    continue;
                }
                (Some(byte), _) => *byte,
                (None, Dialect::Text) => b'\n',
                (None, Dialect::OpenMetrics) => return None,
            };
            self.token_start = self.offset;
            return Some(byte);
        }
    }

    #[inline]
    fn take(&mut self, length: usize, token: Token) -> Token {
        self.offset += length;
        token
    }

    /// Reads one or more bytes of a class.
    #[inline]
    fn run(&mut self, token: Token, belongs: impl Fn(u8) -> bool) -> Token {
        let rest = self.rest();
        let length = rest.iter().position(|byte| !belongs(*byte)).unwrap_or(rest.len());
        self.take(length, if length == 0 { Token::Invalid } else { token })
    }

    #[inline]
    fn name(&mut self, kind: u8) -> bool {
        !self.rest().first().is_some_and(u8::is_ascii_digit)
            && self.run(Token::LabelName, |byte| NAMES[usize::from(byte)] & kind != 0) != Token::Invalid
    }

    /// Reads a space and a word. The space belongs to the token.
    #[inline]
    fn spaced_word(&mut self, token: Token) -> Token {
        if self.rest().first() != Some(&b' ') {
            return Token::Invalid;
        }
        self.offset += 1;
        self.run(token, |byte| !matches!(byte, b' ' | b'\n' | 0))
    }

    #[inline]
    fn quoted(&mut self, may_span_lines: bool, token: Token) -> Token {
        let forbidden = if may_span_lines { b'"' } else { b'\n' };
        self.offset += 1;
        loop {
            let rest = self.rest();
            self.offset += memchr::memchr3(b'"', b'\\', forbidden, rest).unwrap_or(rest.len());
            match self.rest() {
                [b'"', ..] => return self.take(1, token),
                [b'\\'] | [b'\\', b'\n', ..] => return self.take(1, Token::Invalid),
                [b'\\', ..] => self.offset += 2,
                _ => return Token::Invalid,
            }
        }
    }

    #[inline]
    fn text_keyword(&mut self) -> Token {
        self.offset += 1;
        if self.run(Token::Comment, |byte| matches!(byte, b' ' | b'\t')) == Token::Invalid {
            return Token::Comment;
        }
        match self.rest() {
            [b'H', b'E', b'L', b'P', b' ' | b'\t', ..] => self.take(5, Token::Help),
            [b'T', b'Y', b'P', b'E', b' ' | b'\t', ..] => self.take(5, Token::Type),
            _ => Token::Comment,
        }
    }

    #[inline]
    fn open_metrics_keyword(&mut self) -> Token {
        const WORDS: [(&[u8], Token); 5] = [
            (b"# HELP ", Token::Help),
            (b"# TYPE ", Token::Type),
            (b"# UNIT ", Token::Unit),
            (b"# EOF\n", Token::EofWord),
            (b"# EOF", Token::EofWord),
        ];
        let rest = self.rest();
        if let Some((word, token)) = WORDS.iter().find(|(word, _)| rest.starts_with(word)) {
            return self.take(word.len(), *token);
        }
        let common = WORDS.iter().map(|(word, _)| word.iter().zip(rest).take_while(|(a, b)| a == b).count());
        self.take(common.max().unwrap_or(0), Token::Invalid)
    }
}
