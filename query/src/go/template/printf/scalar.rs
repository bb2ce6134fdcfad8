//! Texts and numbers in the forms of `printf`'s verbs.
use std::sync::LazyLock;

use regex::Regex;
use trine_store::go_string;

use super::Form;
use crate::go::template::value::{shortest, with_go_exponent};

/// A text by its verb; `None` if texts do not have the verb.
pub(super) fn text(form: &Form, text: &str) -> Option<String> {
    let cut = form.precision.and_then(|count| text.char_indices().nth(count)).map_or(text, |(end, _)| &text[..end]);
    let fits_backquotes =
        || !cut.contains(|c: char| matches!(c, '`' | '\u{feff}') || (c.is_ascii_control() && c != '\t'));
    Some(form.pad(match form.verb {
        'v' if form.go_syntax => quote(cut),
        'v' | 's' => cut.to_owned(),
        'q' if form.sharp && fits_backquotes() => format!("`{cut}`"),
        'q' => quoted(cut, form.plus),
        'x' | 'X' => {
            let mut out = String::new();
            for byte in text.bytes().take(form.precision.unwrap_or(usize::MAX)) {
                let is_first = out.is_empty();
                out.push_str(if form.blank && !is_first { " " } else { "" });
                out.push_str(if form.sharp && (form.blank || is_first) { "0x" } else { "" });
                out.push_str(&format!("{byte:02x}"));
            }
            form.in_case(out)
        }
        _ => return None,
    }))
}

/// A text as a literal of Go.
pub(crate) fn quote(text: &str) -> String {
    quoted(text, false)
}

fn quoted(text: &str, only_ascii: bool) -> String {
    let literal = go_string::quote(text);
    if literal.is_ascii() {
        return literal;
    }
    let mut out = String::with_capacity(literal.len());
    for c in literal.chars() {
        match u32::from(c) {
            _ if c.is_ascii() || (!only_ascii && is_printable(c)) => out.push(c),
            code @ ..=0xffff => out.push_str(&format!("\\u{code:04x}")),
            code => out.push_str(&format!("\\U{code:08x}")),
        }
    }
    out
}

/// Go's `unicode.IsPrint`.
fn is_printable(c: char) -> bool {
    static PRINTABLE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"[ \pL\pM\pN\pP\pS]").expect("the pattern is valid"));
    c.is_ascii_graphic() || PRINTABLE.is_match(c.encode_utf8(&mut [0; 4]))
}

/// An integer by its verb; `None` if integers do not have the verb.
pub(super) fn integer(form: &Form, int: i64) -> Option<String> {
    let size = int.unsigned_abs();
    let character = u32::try_from(int).ok().and_then(char::from_u32).unwrap_or(char::REPLACEMENT_CHARACTER);
    let (prefix, digits) = match form.verb {
        'v' | 'd' => ("", size.to_string()),
        'b' => ("0b", format!("{size:b}")),
        'o' => ("0", format!("{size:o}")),
        'O' => ("0o", format!("{size:o}")),
        'x' => ("0x", format!("{size:x}")),
        'X' => ("0X", format!("{size:X}")),
        'c' => return Some(form.pad(character.into())),
        'q' => return Some(form.pad(quoted_character(character, form.plus))),
        'U' if form.sharp && is_printable(character) => return Some(form.pad(format!("U+{size:04X} '{character}'"))),
        'U' => return Some(form.pad(format!("U+{size:04X}"))),
        _ => return None,
    };
    let sign = form.sign(int < 0);
    let width = form.precision.unwrap_or(if form.zero { form.width.saturating_sub(sign.len()) } else { 0 });
    let digits = format!("{digits:0>width$}");
    let has_prefix = form.verb == 'O' || (form.sharp && !(form.verb == 'o' && digits.starts_with('0')));
    Some(form.pad_with(format!("{sign}{}{digits}", if has_prefix { prefix } else { "" }), " "))
}

/// A character as Go writes it: `'a'`.
fn quoted_character(c: char, only_ascii: bool) -> String {
    match c {
        '\'' => r"'\''".to_owned(),
        '"' => "'\"'".to_owned(),
        c => format!("'{}'", quoted(&c.to_string(), only_ascii).trim_matches('"')),
    }
}

/// A float by its verb; `None` if floats do not have the verb.
pub(super) fn float(form: &Form, value: f64) -> Option<String> {
    if !matches!(form.verb, 'v' | 'e' | 'E' | 'f' | 'F' | 'g' | 'G') {
        return None;
    }
    if !value.is_finite() {
        let sign = if value.is_nan() { form.sign(false) } else { "" };
        return Some(form.pad_with(format!("{sign}{}", shortest(value)), " "));
    }
    let size = value.abs();
    let digits = form.precision.unwrap_or(6);
    let digits = form.in_case(match (form.verb, form.precision) {
        ('f' | 'F', _) => format!("{size:.digits$}"),
        ('e' | 'E', _) => with_go_exponent(&format!("{size:.digits$e}")),
        (_, None) => shortest(size),
        (_, Some(precision)) => general(size, precision.max(1)),
    });
    let sign = form.sign(value.is_sign_negative());
    let width = if form.zero { form.width.saturating_sub(sign.len()) } else { 0 };
    Some(form.pad(format!("{sign}{digits:0>width$}")))
}

/// `%g` with a precision: significant digits without zeros at the end.
pub(in crate::go::template) fn general(value: f64, precision: usize) -> String {
    let scientific = format!("{value:.*e}", precision - 1);
    let exponent: i64 = scientific.split_once('e').and_then(|(_, exponent)| exponent.parse().ok()).unwrap_or(0);
    let trim = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    if exponent < -4 || exponent >= precision as i64 {
        let (mantissa, _) = scientific.split_once('e').unwrap_or((&scientific, ""));
        return with_go_exponent(&format!("{}e{exponent}", trim(mantissa)));
    }
    trim(&format!("{value:.*}", usize::try_from(precision as i64 - 1 - exponent).unwrap_or(0)))
}
