//! Splits a template into texts and the tokens of its actions.
//!
//! A fault is a token, too, so that the parser reports the first fault of the text, be it one of tokens or of syntax.
use trine_store::go_string;

use crate::go;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    /// Text outside of actions.
    Plain(String),
    /// `{{`.
    Open,
    /// `}}`.
    Close,
    /// `.` alone.
    Dot,
    /// `.name`.
    Field(String),
    /// `$name`; `$` is the empty name.
    Variable(String),
    /// A keyword, a function or a constant.
    Word(String),
    Text(String),
    Int(i64),
    Float(f64),
    /// `(`, `)`, `|`, `,`, `=` or `:=`.
    Sign(&'static str),
    /// A character that begins no token.
    Other,
    End,
    /// Text that cannot be split, and why.
    Bad(String),
}

/// A token and its bytes in the template.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) token: Token,
    pub(super) start: usize,
    pub(super) end: usize,
    /// Whether a blank stands before it: `.a.b` is one value, `.a .b` are two.
    pub(super) after_blank: bool,
}

/// Returns the strings in the actions of a template.
pub(crate) fn constant_texts(text: &str) -> impl Iterator<Item = String> {
    items(text).into_iter().filter_map(|item| if let Token::Text(text) = item.token { Some(text) } else { None })
}

/// Splits a template. Trim markers have done their work, and comments are gone. The last token is [`Token::End`] or
/// [`Token::Bad`].
pub(super) fn items(text: &str) -> Vec<Item> {
    let mut lexer = Lexer { text, at: 0, items: Vec::new() };
    let last = match lexer.whole() {
        Ok(()) => Token::End,
        Err(why) => Token::Bad(why),
    };
    let at = lexer.at.min(text.len());
    lexer.push(last, at, false);
    lexer.items
}

struct Lexer<'t> {
    text: &'t str,
    /// Start of what is left.
    at: usize,
    items: Vec<Item>,
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

fn is_word(c: char) -> bool {
    c == '_' || c.is_alphanumeric()
}

impl<'t> Lexer<'t> {
    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn push(&mut self, token: Token, start: usize, after_blank: bool) {
        self.items.push(Item { token, start, end: self.at, after_blank });
    }

    /// Skips blanks, and says whether there were any.
    fn skip_blanks(&mut self) -> bool {
        let rest = self.rest();
        let blanks = rest.len() - rest.trim_start_matches(is_blank).len();
        self.at += blanks;
        blanks > 0
    }

    fn whole(&mut self) -> Result<(), String> {
        let mut trims = false;
        loop {
            if trims {
                self.skip_blanks();
            }
            let start = self.at;
            let rest = self.rest();
            let open = rest.find("{{");
            let inner = open.map_or("", |open| &rest[open + 2..]);
            let trims_before = inner.strip_prefix('-').is_some_and(|after| after.starts_with(is_blank));
            let plain = &rest[..open.unwrap_or(rest.len())];
            let plain = if trims_before { plain.trim_end_matches(is_blank) } else { plain };
            self.at += open.unwrap_or(rest.len());
            if !plain.is_empty() {
                self.push(Token::Plain(plain.to_owned()), start, false);
            }
            if open.is_none() {
                return Ok(());
            }
            trims = self.action(trims_before)?;
        }
    }

    /// An action or a comment from its `{{` on. Says whether its end trims the text behind it.
    fn action(&mut self, has_marker: bool) -> Result<bool, String> {
        let start = self.at;
        let opening = 2 + usize::from(has_marker);
        let inner = self.text[start + opening..].trim_start_matches(is_blank);
        if let Some(comment) = inner.strip_prefix("/*") {
            let (_, after) = comment.split_once("*/").ok_or("unclosed comment")?;
            self.at = self.text.len() - after.len();
            return self.closing().ok_or_else(|| "comment ends before closing delimiter".to_owned());
        }
        self.at += opening;
        self.push(Token::Open, start, false);
        let mut open_count = 0usize;
        loop {
            let before_blanks = self.at;
            let after_blank = self.skip_blanks();
            let start = self.at;
            self.at = before_blanks;
            if let Some(trims) = self.closing() {
                if open_count > 0 {
                    return Err("unclosed left paren".to_owned());
                }
                self.push(Token::Close, start, after_blank);
                return Ok(trims);
            }
            self.at = start;
            let token = self.token()?;
            match token {
                Token::Sign("(") => open_count += 1,
                Token::Sign(")") => open_count = open_count.saturating_sub(1),
                _ => {}
            }
            self.push(token, start, after_blank);
        }
    }

    /// Passes the end of an action, if it is next, and says whether it trims.
    fn closing(&mut self) -> Option<bool> {
        let rest = self.rest();
        let trimmed = rest.trim_start_matches(is_blank);
        let marked = trimmed.strip_prefix("-}}").filter(|_| trimmed.len() < rest.len());
        let after = marked.or_else(|| trimmed.strip_prefix("}}"))?;
        self.at = self.text.len() - after.len();
        Some(marked.is_some())
    }

    fn word(&mut self) -> String {
        let rest = self.rest();
        let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
        self.at += end;
        rest[..end].to_owned()
    }

    /// Fails unless a name can end here.
    fn end_of_name(&self) -> Result<(), String> {
        match self.rest().chars().next() {
            Some(c) if !is_blank(c) && !matches!(c, '.' | ',' | '|' | ':' | '(' | ')' | '=') => {
                if self.rest().starts_with("}}") {
                    Ok(())
                } else {
                    Err(format!("bad character U+{:04X} '{c}'", u32::from(c)))
                }
            }
            _ => Ok(()),
        }
    }

    fn token(&mut self) -> Result<Token, String> {
        let rest = self.rest();
        let first = rest.chars().next().ok_or("unclosed action")?;
        for sign in ["(", ")", "|", ",", ":=", "="] {
            if rest.starts_with(sign) {
                self.at += sign.len();
                return Ok(Token::Sign(sign));
            }
        }
        let is_number = |from: usize| rest.as_bytes().get(from).is_some_and(u8::is_ascii_digit);
        match first {
            ':' => return Err("expected :=".to_owned()),
            '"' | '`' | '\'' => return self.quoted(first),
            '+' | '-' | '0'..='9' => return self.number(),
            '.' if is_number(1) => return self.number(),
            _ => {}
        }
        let named = match first {
            '.' | '$' => {
                self.at += 1;
                let name = self.word();
                match (first, name.is_empty()) {
                    ('.', true) => Token::Dot,
                    ('.', false) => Token::Field(name),
                    _ => Token::Variable(name),
                }
            }
            c if is_word(c) => Token::Word(self.word()),
            c if c.is_ascii_graphic() => {
                self.at += 1;
                return Ok(Token::Other);
            }
            c => return Err(format!("unrecognized character in action: U+{:04X} '{c}'", u32::from(c))),
        };
        self.end_of_name()?;
        Ok(named)
    }

    fn quoted(&mut self, quote: char) -> Result<Token, String> {
        let text = self.rest();
        let mut escaped = false;
        let end = text.char_indices().skip(1).find(|(_, c)| {
            let is_end = !escaped && *c == quote;
            escaped = !escaped && *c == '\\' && quote != '`';
            is_end || (*c == '\n' && quote != '`')
        });
        let Some((end, _)) = end.filter(|(end, _)| text[*end..].starts_with(quote)) else {
            return Err(match quote {
                '`' => "unterminated raw quoted string",
                '"' => "unterminated quoted string",
                _ => "unterminated character constant",
            }
            .to_owned());
        };
        self.at += end + 1;
        let inner = &text[1..end];
        if quote == '`' {
            return Ok(Token::Text(inner.replace('\r', "")));
        }
        let bytes = go_string::unquote(inner, quote).ok_or("invalid syntax")?;
        let value = String::from_utf8_lossy(&bytes).into_owned();
        if quote == '"' {
            return Ok(Token::Text(value));
        }
        let mut chars = value.chars();
        match (chars.next(), chars.next()) {
            (Some(c), None) => Ok(Token::Int(i64::from(u32::from(c)))),
            _ => Err(format!("malformed character constant: {}", &text[..=end])),
        }
    }

    fn number(&mut self) -> Result<Token, String> {
        let text = self.rest();
        let is_part = |(at, c): (usize, char)| {
            let is_sign = (c == '+' || c == '-') && (at == 0 || text[..at].ends_with(['e', 'E', 'p', 'P']));
            is_word(c) || c == '.' || is_sign
        };
        let end = text.char_indices().find(|part| !is_part(*part)).map_or(text.len(), |(at, _)| at);
        self.at += end;
        let digits = &text[..end];
        if let Some(int) = go::values::integer(digits) {
            return Ok(Token::Int(int));
        }
        match go::values::number(digits) {
            Ok(float) if digits.contains(|c: char| c.is_ascii_digit()) => Ok(Token::Float(float)),
            _ => Err(format!("bad number syntax: {digits:?}")),
        }
    }
}
