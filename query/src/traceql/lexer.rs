//! Text to tokens, with Tempo's words for what goes wrong.
use trine_store::go_string::read_escape;

use crate::go::duration;
use crate::traceql::ast::{AttributeScope, Field, Intrinsic, Kind, Static, Status};

/// A token and the byte offset at which it starts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    pub(crate) at: usize,
}

impl Token {
    /// Whether Tempo puts the token together from several. Its messages then name line 0.
    pub(crate) fn is_composed(&self) -> bool {
        match &self.kind {
            TokenKind::Sign(sign) => sign.len() > 1,
            TokenKind::Static(value) => matches!(value, Static::Duration(_)),
            TokenKind::Field(Field::Attribute { scope, parent, .. }) => *parent || *scope != AttributeScope::Any,
            TokenKind::Field(Field::Intrinsic { scoped, .. }) => *scoped,
            TokenKind::Broken(error) => error.is_lineless,
            TokenKind::Word(_) | TokenKind::Unknown(_) | TokenKind::End => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TokenKind {
    Static(Static),
    Field(Field),
    /// A function, stage, or hint name.
    Word(String),
    /// A word or sign that means nothing.
    Unknown(String),
    /// Text that is no token. Nothing follows it.
    Broken(SyntaxError),
    /// Punctuation and operators, as spelled.
    Sign(&'static str),
    End,
}

impl TokenKind {
    /// What an error message calls the token.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Static(Static::Int(_)) => "INTEGER".to_owned(),
            Self::Static(Static::Float(_)) => "FLOAT".to_owned(),
            Self::Static(Static::Str(_)) => "STRING".to_owned(),
            Self::Static(Static::Duration(_)) => "DURATION".to_owned(),
            Self::Static(Static::Bool(b)) => b.to_string(),
            Self::Static(Static::Nil) => "nil".to_owned(),
            Self::Static(Static::Status(s)) => s.as_str().to_owned(),
            Self::Static(Static::Kind(k)) => k.as_str().to_owned(),
            Self::Field(f) => first_part(f),
            Self::Word(w) => w.clone(),
            Self::Unknown(_) => "IDENTIFIER".to_owned(),
            Self::Broken(error) => error.message.clone(),
            Self::Sign(s) => (*s).to_owned(),
            Self::End => "$end".to_owned(),
        }
    }
}

/// The part of a field that is a token by itself for Tempo.
fn first_part(field: &Field) -> String {
    match field {
        Field::Attribute { parent: true, .. } => "parent.".to_owned(),
        Field::Attribute { scope, .. } => format!("{}.", scope.as_str()),
        Field::Intrinsic { intrinsic, scoped } => match intrinsic.scoped().filter(|_| *scoped) {
            Some(name) => name[..name.find(':').map_or(name.len(), |colon| colon + 1)].to_owned(),
            None => intrinsic.plain().unwrap_or_default().to_owned(),
        },
    }
}

/// What is wrong, and at which byte offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    pub(crate) message: String,
    pub(crate) at: usize,
    /// The message names line 0; see [`Token::is_composed`].
    pub(crate) is_lineless: bool,
}

/// Longest first, so that `&>>` is not read as `&>`.
const SIGNS: [&str; 35] = [
    "!>>", "!<<", "&>>", "&<<", "&&", "||", ">>", "<<", "!>", "!<", "!~", "!=", "&>", "&<", "&~", ">=", "<=", "=~",
    "{", "}", "(", ")", "=", "<", ">", "~", "!", "|", ",", "+", "-", "*", "/", "%", "^",
];

/// Scopes of intrinsics, and the names that a message expects after them. A message lists at most four.
const INTRINSICS: [(&str, &str); 5] = [
    ("span", ""),
    ("trace", ", expecting duration or rootName or rootService or id"),
    ("event", ", expecting name or timeSinceStart"),
    ("link", ", expecting traceID or spanID"),
    ("instrumentation", ", expecting name or version"),
];

/// Words that only mean something where the parser looks for them.
const WORDS: [&str; 21] = [
    "childCount",
    "count",
    "avg",
    "min",
    "max",
    "sum",
    "by",
    "coalesce",
    "select",
    "with",
    "rate",
    "count_over_time",
    "min_over_time",
    "max_over_time",
    "avg_over_time",
    "sum_over_time",
    "quantile_over_time",
    "histogram_over_time",
    "compare",
    "topk",
    "bottomk",
];

/// Splits `text` into tokens, the last of which is [`TokenKind::End`] or [`TokenKind::Broken`].
pub(crate) fn tokens(text: &str) -> Vec<Token> {
    let mut lexer = Lexer { text, at: 0, after_with: 0 };
    let mut out = Vec::new();
    loop {
        let token = lexer.token().unwrap_or_else(|error| Token { at: error.at, kind: TokenKind::Broken(error) });
        let is_last = matches!(token.kind, TokenKind::End | TokenKind::Broken(_));
        out.push(token);
        if is_last {
            return out;
        }
    }
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
    /// Inside `with(…)` any word is a hint name: 0 outside, 1 after `with`, 2 inside.
    after_with: u8,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn error<T>(&self, at: usize, message: impl Into<String>) -> Result<T, SyntaxError> {
        Err(SyntaxError { message: message.into(), at, is_lineless: false })
    }

    fn token(&mut self) -> Result<Token, SyntaxError> {
        self.skip_blanks()?;
        let at = self.at;
        Ok(Token { kind: self.next()?, at })
    }

    fn skip_blanks(&mut self) -> Result<(), SyntaxError> {
        loop {
            let rest = self.rest();
            if let Some(tail) = rest.strip_prefix("//") {
                self.at += 2 + tail.find('\n').unwrap_or(tail.len());
            } else if let Some(tail) = rest.strip_prefix("/*") {
                match tail.find("*/") {
                    Some(end) => self.at += end + 4,
                    None => return self.error(self.at, "comment not terminated"),
                }
            } else {
                let trimmed = rest.trim_start();
                if trimmed.len() == rest.len() {
                    return Ok(());
                }
                self.at += rest.len() - trimmed.len();
            }
        }
    }

    fn next(&mut self) -> Result<TokenKind, SyntaxError> {
        let Some(c) = self.peek() else { return Ok(TokenKind::End) };
        match c {
            '"' | '`' => self.string(c),
            '\'' => Ok(self.character()),
            '0'..='9' => self.number(),
            '.' if self.rest()[1..].starts_with(|c: char| c.is_ascii_digit()) => self.number(),
            '.' => self.attribute(AttributeScope::Any, false, 1),
            c if c.is_ascii_alphabetic() || c == '_' => self.word(),
            _ => self.sign(c),
        }
    }

    /// Text in single quotes, up to the end of the line.
    fn character(&mut self) -> TokenKind {
        let line = self.rest().lines().next().unwrap_or_default();
        let len = line[1..].find('\'').map_or(line.len(), |end| end + 2);
        let text = line[..len].to_owned();
        self.at += len;
        TokenKind::Unknown(text)
    }

    fn sign(&mut self, c: char) -> Result<TokenKind, SyntaxError> {
        let Some(sign) = SIGNS.into_iter().find(|s| self.rest().starts_with(s)) else {
            self.at += c.len_utf8();
            return Ok(TokenKind::Unknown(c.to_string()));
        };
        self.after_with = match (self.after_with, sign) {
            (1, "(") => 2,
            (2, ")") | (1, _) => 0,
            (state, _) => state,
        };
        self.at += sign.len();
        Ok(TokenKind::Sign(sign))
    }

    fn word(&mut self) -> Result<TokenKind, SyntaxError> {
        let rest = self.rest();
        let is_tail = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let len = rest.find(|c| !is_tail(c)).unwrap_or(rest.len());
        let (word, tail) = rest.split_at(len);
        if self.after_with < 2 {
            let scope = INTRINSICS.iter().find(|(scope, _)| *scope == word);
            if let (Some((_, expected)), Some(name)) = (scope, tail.strip_prefix(':')) {
                let end = name.find(|c| !is_tail(c)).unwrap_or(name.len());
                return self.scoped_intrinsic(&rest[..len + 1 + end], expected);
            }
            if tail.starts_with('.')
                && let Some(field) = self.scoped_attribute(word, tail)
            {
                return field;
            }
        }
        if let Some(literal) = keyword(word) {
            self.at += len;
            return Ok(TokenKind::Static(literal));
        }
        if self.after_with == 2 || WORDS.contains(&word) {
            self.at += len;
            self.after_with = if word == "with" { 1 } else { self.after_with };
            return Ok(TokenKind::Word(word.to_owned()));
        }
        self.at += len;
        Ok(Intrinsic::parse(word).map_or_else(|| TokenKind::Unknown(word.to_owned()), TokenKind::Field))
    }

    /// The intrinsic that `text` spells, with its scope. `expected` are the names of the scope if a message lists them.
    fn scoped_intrinsic(&mut self, text: &str, expected: &str) -> Result<TokenKind, SyntaxError> {
        if let Some(field) = Intrinsic::parse(text) {
            self.at += text.len();
            return Ok(TokenKind::Field(field));
        }
        self.at += text.find(':').map_or(0, |colon| colon + 1);
        self.skip_blanks()?;
        let at = self.at;
        let unexpected = match self.scope() {
            Some(scope) => format!("{scope}:"),
            None => self.next()?.describe(),
        };
        self.error(at, format!("syntax error: unexpected {unexpected}{expected}"))
    }

    /// The scope of an intrinsic that is next.
    fn scope(&self) -> Option<&'static str> {
        let follows = |scope: &&str| self.rest().strip_prefix(*scope).is_some_and(|tail| tail.starts_with(':'));
        INTRINSICS.iter().map(|(scope, _)| *scope).find(follows)
    }

    /// `None` when the word is no scope.
    fn scoped_attribute(&mut self, word: &str, tail: &str) -> Option<Result<TokenKind, SyntaxError>> {
        if let Some(scope) = AttributeScope::NAMED.into_iter().find(|s| s.as_str() == word) {
            return Some(self.attribute(scope, false, word.len() + 1));
        }
        if word != "parent" {
            return None;
        }
        for scope in [AttributeScope::Span, AttributeScope::Resource] {
            if tail[1..].strip_prefix(scope.as_str()).is_some_and(|t| t.starts_with('.')) {
                return Some(self.attribute(scope, true, word.len() + scope.as_str().len() + 2));
            }
        }
        Some(self.attribute(AttributeScope::Any, true, word.len() + 1))
    }

    /// Reads the name after a prefix of `prefix` bytes: up to a blank or one of the ending signs, quoted parts verbatim.
    fn attribute(&mut self, scope: AttributeScope, parent: bool, prefix: usize) -> Result<TokenKind, SyntaxError> {
        let start = self.at;
        self.at += prefix;
        let mut name = String::new();
        while let Some(c) = self.peek() {
            if c == '"' {
                self.quoted_part(&mut name).map_err(|error| SyntaxError { at: start, is_lineless: true, ..error })?;
            } else if ends_name(c) {
                break;
            } else {
                name.push(c);
                self.at += c.len_utf8();
            }
        }
        if name.is_empty() {
            let message = "syntax error: unexpected END_ATTRIBUTE, expecting IDENTIFIER".to_owned();
            return Err(SyntaxError { message, at: start, is_lineless: prefix > 1 });
        }
        Ok(TokenKind::Field(Field::Attribute { scope, parent, name }))
    }

    fn quoted_part(&mut self, name: &mut String) -> Result<(), SyntaxError> {
        let start = self.at;
        self.at += 1;
        while let Some(c) = self.peek() {
            self.at += c.len_utf8();
            match c {
                '"' => return Ok(()),
                '\\' => match self.peek() {
                    Some(escaped @ ('"' | '\\')) => {
                        name.push(escaped);
                        self.at += 1;
                    }
                    _ => return self.error(self.at, "invalid escape sequence"),
                },
                c => name.push(c),
            }
        }
        self.error(start, "unexpected EOF, expecting \"")
    }

    fn string(&mut self, quote: char) -> Result<TokenKind, SyntaxError> {
        let start = self.at;
        self.at += 1;
        if quote == '`' {
            let Some(end) = self.rest().find('`') else {
                return self.error(start, "literal not terminated");
            };
            let text = self.rest()[..end].to_owned();
            self.at += end + 1;
            return Ok(TokenKind::Static(Static::Str(text)));
        }
        let mut bytes = Vec::new();
        loop {
            match self.peek() {
                None | Some('\n') => return self.error(start, "literal not terminated"),
                Some('"') => {
                    self.at += 1;
                    return Ok(TokenKind::Static(Static::Str(String::from_utf8_lossy(&bytes).into_owned())));
                }
                Some('\\') => self.escape(&mut bytes)?,
                Some(c) => {
                    bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += c.len_utf8();
                }
            }
        }
    }

    /// Decodes the escape at the cursor, whose backslash is next.
    fn escape(&mut self, out: &mut Vec<u8>) -> Result<(), SyntaxError> {
        match read_escape(&self.rest()[1..], '"', out) {
            Ok(read) => self.at += 1 + read,
            Err(_) => return self.error(self.at, "invalid char escape"),
        }
        Ok(())
    }

    /// An integer, a float, or a duration of one or more `number unit`.
    fn number(&mut self) -> Result<TokenKind, SyntaxError> {
        let start = self.at;
        let rest = self.rest();
        let len = number_len(rest);
        if rest.starts_with('0') && rest[1..].starts_with(['x', 'X', 'o', 'O', 'b', 'B']) {
            let len = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
            return self.error(start, format!("strconv.Atoi: parsing {:?}: invalid syntax", &rest[..len]));
        }
        let is_unit = |c: char| c.is_ascii_alphabetic() || c == 'µ' || c == 'μ';
        if rest[len..].starts_with(is_unit) {
            let more = rest[len..].find(|c: char| !(is_unit(c) || c.is_ascii_digit() || c == '.'));
            let end = more.map_or(rest.len(), |more| len + more);
            if let Some(ns) = duration::traceql_ns(&rest[..end]) {
                self.at += end;
                return Ok(TokenKind::Static(Static::Duration(ns)));
            }
        }
        self.at += len;
        let text = &rest[..len];
        let literal = if text.contains(['.', 'e', 'E']) {
            text.parse().ok().filter(|f: &f64| f.is_finite()).map(Static::Float)
        } else {
            text.parse().ok().map(Static::Int)
        };
        match literal {
            Some(literal) => Ok(TokenKind::Static(literal)),
            None => self.error(start, format!("strconv.Atoi: parsing {text:?}: value out of range")),
        }
    }
}

/// Whether an attribute name ends before `c`.
pub(crate) fn ends_name(c: char) -> bool {
    c.is_whitespace() || "{}()=~!<>&|^,".contains(c)
}

/// Bytes of the number at the start of `text`: digits, a fraction, an exponent.
fn number_len(text: &str) -> usize {
    let digits = |from: usize| text[from..].find(|c: char| !c.is_ascii_digit()).map_or(text.len(), |n| from + n);
    let mut end = digits(0);
    if text[end..].starts_with('.') && digits(end + 1) > end + 1 {
        end = digits(end + 1);
    }
    if text[end..].starts_with(['e', 'E']) {
        let from = end + 1 + usize::from(text[end + 1..].starts_with(['+', '-']));
        if digits(from) > from {
            end = digits(from);
        }
    }
    end
}

fn keyword(word: &str) -> Option<Static> {
    Some(match word {
        "true" => Static::Bool(true),
        "false" => Static::Bool(false),
        "nil" => Static::Nil,
        "minInt" => Static::Int(i64::MIN),
        "maxInt" => Static::Int(i64::MAX),
        _ => {
            let status = Status::ALL.into_iter().find(|s| s.as_str() == word).map(Static::Status);
            return status.or_else(|| Kind::ALL.into_iter().find(|k| k.as_str() == word).map(Static::Kind));
        }
    })
}
