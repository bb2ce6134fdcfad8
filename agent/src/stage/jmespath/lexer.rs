//! Cuts an expression into tokens.
use serde_json::Value;

use super::Fault;

/// Most tokens of an expression. They bound the depth of its tree, and so the stack.
const TOKENS_MAX: usize = 256;

/// Longer signs come before those that they begin with.
const SIGNS: [&str; 24] = [
    "[?", "[]", "||", "&&", "==", "!=", "<=", ">=", "<", ">", "!", "&", "|", ".", "*", "@", ",", ":", "[", "]", "{",
    "}", "(", ")",
];

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Name(String),
    Number(i64),
    Literal(Value),
    Sign(&'static str),
    End,
}

/// The tokens with their positions, from 1. The last is [`Token::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<(usize, Token)>, Fault> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let position = text.len() - rest.len() + 1;
        let (token, bytes) = token(rest).ok_or(Fault::Unexpected { position })?;
        tokens.push((position, token));
        if tokens.len() > TOKENS_MAX {
            return Err(Fault::TooLong);
        }
        rest = rest[bytes..].trim_start();
    }
    tokens.push((text.len() + 1, Token::End));
    Ok(tokens)
}

/// The first token and its length.
fn token(text: &str) -> Option<(Token, usize)> {
    let length = |goes_on: fn(&u8) -> bool| 1 + text.bytes().skip(1).take_while(goes_on).count();
    match *text.as_bytes().first()? {
        b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
            let bytes = length(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
            Some((Token::Name(text[..bytes].to_owned()), bytes))
        }
        b'-' | b'0'..=b'9' => {
            let bytes = length(u8::is_ascii_digit);
            Some((Token::Number(text[..bytes].parse().ok()?), bytes))
        }
        quote @ (b'"' | b'\'' | b'`') => {
            let mut end = 1;
            while *text.as_bytes().get(end)? != quote {
                end += if text.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            let token = match quote {
                b'"' => Token::Name(serde_json::from_str(&text[..=end]).ok()?),
                b'\'' => Token::Literal(text[1..end].replace("\\'", "'").into()),
                _ => Token::Literal(serde_json::from_str(&text[1..end].replace("\\`", "`")).ok()?),
            };
            Some((token, end + 1))
        }
        _ => SIGNS.iter().find(|sign| text.starts_with(**sign)).map(|sign| (Token::Sign(sign), sign.len())),
    }
}
