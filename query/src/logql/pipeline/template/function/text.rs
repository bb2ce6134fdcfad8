//! Functions of texts.
use super::super::encoding;
use super::{Called, LineFunction, Value, check_length, text_of};
use crate::go::template::{lower, title, upper, url_encode};

/// Applies a function of texts.
pub(super) fn apply(function: LineFunction, arguments: &[Value]) -> Called<Value> {
    let text = |at: usize| text_of(arguments, at);
    let int = |at: usize| arguments[at].to_int();
    let made = match function {
        LineFunction::Contains => return Ok(Value::Bool(text(1)?.contains(text(0)?))),
        LineFunction::HasPrefix => return Ok(Value::Bool(text(1)?.starts_with(text(0)?))),
        LineFunction::HasSuffix => return Ok(Value::Bool(text(1)?.ends_with(text(0)?))),
        LineFunction::Lower => lower(text(0)?),
        LineFunction::Upper => upper(text(0)?),
        LineFunction::Title => title(text(0)?),
        LineFunction::TrimSpace => text(0)?.trim().to_owned(),
        LineFunction::TrimAll => trim(text(1)?, text(0)?, true, true),
        LineFunction::OldTrim => trim(text(0)?, text(1)?, true, true),
        LineFunction::OldTrimLeft => trim(text(0)?, text(1)?, true, false),
        LineFunction::OldTrimRight => trim(text(0)?, text(1)?, false, true),
        LineFunction::TrimPrefix => without_prefix(text(1)?, text(0)?),
        LineFunction::OldTrimPrefix => without_prefix(text(0)?, text(1)?),
        LineFunction::TrimSuffix => without_suffix(text(1)?, text(0)?),
        LineFunction::OldTrimSuffix => without_suffix(text(0)?, text(1)?),
        LineFunction::Replace => replace(text(2)?, text(0)?, text(1)?, -1)?,
        LineFunction::OldReplace => replace(text(0)?, text(1)?, text(2)?, int(3))?,
        LineFunction::Truncate => truncate(int(0), text(1)?),
        LineFunction::Substring => substring(int(0), int(1), text(2)?)?,
        LineFunction::Repeat => repeat(text(1)?, int(0))?,
        LineFunction::Indent => indent(int(0), text(1)?)?,
        LineFunction::IndentOnNewLine => format!("\n{}", indent(int(0), text(1)?)?),
        LineFunction::AlignLeft => align(int(0), text(1)?, true)?,
        LineFunction::AlignRight => align(int(0), text(1)?, false)?,
        LineFunction::UrlDecode => url_decode(text(0)?)?,
        LineFunction::UrlEncode => url_encode(text(0)?),
        LineFunction::Base64Encode => encoding::to_base64(text(0)?.as_bytes()),
        LineFunction::Base64Decode => encoding::from_base64(&padded(text(0)?)),
        // The functions of numbers, times and regular expressions have had their turn.
        other => return Err(format!("{other:?} is no function of texts")),
    };
    Ok(Value::Text(made))
}

fn trim(text: &str, cut: &str, left: bool, right: bool) -> String {
    let text = if left { text.trim_start_matches(|c| cut.contains(c)) } else { text };
    (if right { text.trim_end_matches(|c| cut.contains(c)) } else { text }).to_owned()
}

fn without_prefix(text: &str, prefix: &str) -> String {
    text.strip_prefix(prefix).unwrap_or(text).to_owned()
}

fn without_suffix(text: &str, suffix: &str) -> String {
    text.strip_suffix(suffix).unwrap_or(text).to_owned()
}

/// Replaces the first `count` occurrences, all for a negative count.
fn replace(text: &str, from: &str, to: &str, count: i64) -> Called<String> {
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let found = text.matches(from).take(count).count();
    if found > 0 {
        check_length(found.saturating_mul(to.len()).saturating_add(text.len()))?;
    }
    Ok(text.replacen(from, to, count))
}

fn repeat(text: &str, count: i64) -> Called<String> {
    let count = usize::try_from(count).map_err(|_| "negative Repeat count".to_owned())?;
    check_length(text.len().saturating_mul(count))?;
    Ok(text.repeat(count))
}

/// The first `count` bytes, or the last for a negative count, cut at characters.
fn truncate(count: i64, text: &str) -> String {
    let bytes = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if bytes >= text.len() {
        return text.to_owned();
    }
    if count < 0 {
        return text[text.ceil_char_boundary(text.len() - bytes)..].to_owned();
    }
    text[..text.floor_char_boundary(bytes)].to_owned()
}

/// Bytes `start..end`, cut at characters. A negative start means 0, a negative or too large end means the text's end.
fn substring(start: i64, end: i64, text: &str) -> Called<String> {
    let from = usize::try_from(start).unwrap_or(0);
    let to = usize::try_from(end).ok().filter(|end| *end <= text.len()).unwrap_or(text.len());
    if from > to {
        return Err(format!("runtime error: slice bounds out of range [{from}:{to}]"));
    }
    let (from, to) = (text.ceil_char_boundary(from), text.floor_char_boundary(to));
    Ok(text.get(from..to).unwrap_or("").to_owned())
}

fn indent(blanks: i64, text: &str) -> Called<String> {
    let pad = repeat(" ", blanks)?;
    Ok(pad.clone() + &replace(text, "\n", &format!("\n{pad}"), -1)?)
}

/// Fills up or cuts the text to `width` characters.
fn align(width: i64, text: &str, left: bool) -> Called<String> {
    let Some(width) = usize::try_from(width).ok() else { return Ok(text.to_owned()) };
    check_length(width)?;
    let count = text.chars().count();
    Ok(match left {
        true => text.chars().chain(std::iter::repeat(' ')).take(width).collect(),
        false => std::iter::repeat_n(' ', width.saturating_sub(count))
            .chain(text.chars().skip(count.saturating_sub(width)))
            .collect(),
    })
}

pub(in super::super) fn url_decode(text: &str) -> Called<String> {
    let mut out = Vec::with_capacity(text.len());
    let bytes = text.as_bytes();
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        at += 1;
        match byte {
            b'+' => out.push(b' '),
            b'%' => {
                let hex = text.get(at..at + 2).filter(|hex| hex.bytes().all(|b| b.is_ascii_hexdigit()));
                let code = hex.and_then(|hex| u8::from_str_radix(hex, 16).ok());
                let shown = || text.get(at - 1..(at + 2).min(text.len())).unwrap_or("%").to_owned();
                out.push(code.ok_or_else(|| format!("invalid URL escape {:?}", shown()))?);
                at += 2;
            }
            other => out.push(*other),
        }
    }
    Ok(String::from_utf8_lossy(&out).into_owned())
}

/// Loki adds the padding that a text lacks, as the parts of a JSON web token do.
fn padded(text: &str) -> String {
    text.to_owned() + ["", "", "==", "="][text.len() % 4]
}
