//! Takes the values out of a query. A search may quote a secret, and no deletion reaches a log that is written.

/// A number with more digits may identify a person. Shorter ones are mostly thresholds, status codes and durations.
const DIGITS_MAX: usize = 3;

/// Replaces the strings and long numbers of PromQL or TraceQL by `?`, and drops comments. The text may be cut anywhere.
pub(super) fn without_values(query: &str) -> String {
    let (mut masked, mut rest) = (String::new(), query);
    while let Some(first) = rest.chars().next() {
        let (len, shown) = match first {
            '"' | '\'' | '`' => (string_len(rest, first), "\"?\""),
            _ if first == '#' || rest.starts_with("//") => (rest.find('\n').unwrap_or(rest.len()), ""),
            _ if rest.starts_with("/*") => (rest[2..].find("*/").map_or(rest.len(), |end| end + 4), " "),
            _ => {
                let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '.').unwrap_or(rest.len());
                let word = &rest[..end.max(first.len_utf8())];
                let is_number = word.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit());
                let is_long = word.bytes().filter(u8::is_ascii_digit).count() > DIGITS_MAX;
                (word.len(), if is_number && is_long { "?" } else { word })
            }
        };
        masked.push_str(shown);
        rest = &rest[len..];
    }
    masked
}

/// Bytes of the string that begins a text, with its quotes.
fn string_len(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (offset, c) in text.char_indices().skip(1) {
        if c == quote && !is_escaped {
            return offset + 1;
        }
        is_escaped = c == '\\' && quote != '`' && !is_escaped;
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_keeps_its_shape_and_loses_its_values() {
        for (query, expected) in [
            (
                r#"rate(http_2000_total{a="x\"y",b='z\\'}[5m]) > 0.99"#,
                r#"rate(http_2000_total{a="?",b="?"}[5m]) > 0.99"#,
            ),
            (r"{ .a = `x\` && .card = 41111111 && .code = 500 }", r#"{ .a = "?" && .card = ? && .code = 500 }"#),
            ("# don't\nup{a=\"it's\"}", "\nup{a=\"?\"}"),
            ("{/* \" */.é = \"é\"} // x", "{ .é = \"?\"} "),
            ("€ { .a = \"cut", "€ { .a = \"?\""),
        ] {
            assert_eq!(without_values(query), expected);
        }
    }
}
