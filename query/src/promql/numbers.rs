//! Texts of literals to values and back: numbers and quoted strings.
use trine_store::go_string;

/// A number literal as Prometheus reads it: Go's integer syntax first, then its float syntax.
pub(super) fn parse_number(text: &str) -> Option<f64> {
    let plain: String = text.chars().filter(|c| *c != '_').collect();
    let lower = plain.to_ascii_lowercase();
    match lower.as_str() {
        "inf" | "+inf" => return Some(f64::INFINITY),
        "-inf" => return Some(f64::NEG_INFINITY),
        "nan" => return Some(f64::NAN),
        _ => {}
    }
    if let Some(hex) = lower.strip_prefix("0x") {
        return u64::from_str_radix(hex, 16).ok().map(|v| v as f64);
    }
    let is_octal = lower.len() > 1 && lower.starts_with('0') && lower.bytes().all(|b| (b'0'..=b'7').contains(&b));
    if is_octal {
        return u64::from_str_radix(&lower, 8).ok().map(|v| v as f64);
    }
    lower.parse().ok().filter(|v: &f64| v.is_finite())
}

/// Shortest decimal without exponent, as Go's `FormatFloat(v, 'f', -1, 64)`.
pub(super) fn format_number(value: f64) -> String {
    if value.is_nan() {
        "NaN".to_owned()
    } else if value.is_infinite() {
        if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned()
    } else {
        value.to_string()
    }
}

/// Go's `%g`: shortest digits, with an exponent below 1e-4 and from 1e21 on.
pub(super) fn format_general(value: f64) -> String {
    let magnitude = value.abs();
    if !value.is_finite() || magnitude == 0.0 || (1e-4..1e21).contains(&magnitude) {
        return format_number(value);
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{digits}e{sign}{:02}", exponent.abs())
}

/// The text of a quoted string; `None` if an escape is not one or the bytes are not UTF-8.
pub(super) fn unquote(quoted: &str) -> Option<String> {
    let quote = quoted.chars().next()?;
    let inner = quoted.strip_prefix(quote)?.strip_suffix(quote)?;
    if quote == '`' || !inner.contains('\\') {
        return Some(inner.to_owned());
    }
    String::from_utf8(go_string::unquote(inner, quote)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings() {
        for (quoted, text) in [(r#""a\n\x41\u00e4\101""#, "a\nAäA"), (r"`a\n`", r"a\n"), (r"'it\'s'", "it's")] {
            assert_eq!(unquote(quoted).as_deref(), Some(text));
        }
    }

    #[test]
    fn numbers() {
        assert_eq!(parse_number("0x1F"), Some(31.0));
        assert_eq!(parse_number("1_000"), Some(1000.0));
        assert_eq!(parse_number("017"), Some(15.0));
        assert_eq!(parse_number("1e3"), Some(1000.0));
        assert_eq!(format_general(1e-7), "1e-07");
        assert_eq!(format_general(1.5), "1.5");
    }
}
