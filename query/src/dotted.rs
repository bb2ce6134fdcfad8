//! Advice for OpenTelemetry's names with dots, such as `service.name`, where only `service_name` works. Pure.

/// Longest name that gets advice.
const NAME_BYTES_MAX: usize = 200;

/// Advice for the first name with a dot outside the strings and comments of a query or label set.
fn advice(text: &str) -> Option<String> {
    let name = first_name(text)?;
    Some(format!("Names have underscores in place of dots: write {} for {name}", name.replace('.', "_")))
}

/// An error with the advice for a text behind it, if there is any.
pub fn advised(error: String, text: &str) -> String {
    match advice(text) {
        Some(advice) => format!("{error}. {advice}"),
        None => error,
    }
}

/// The error of a query, with advice if the query does not parse.
pub fn of_query(error: crate::Error, query: &str) -> crate::Error {
    match error {
        crate::Error::Parse { message } => crate::Error::Parse { message: advised(message, query) },
        other => other,
    }
}

fn first_name(text: &str) -> Option<&str> {
    let is_of_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.');
    let starts_name = |part: &str| part.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' | '\'' | '`' => string_length(rest, first),
            '#' => rest.find('\n').unwrap_or(rest.len()),
            _ if is_of_word(first) => rest.find(|c| !is_of_word(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        let is_name = is_of_word(first) && length <= NAME_BYTES_MAX && token.split('.').all(starts_name);
        if is_name && token.contains('.') {
            return Some(token);
        }
        rest = after;
    }
    None
}

/// Bytes of the string at the start of a text, with its quotes.
fn string_length(text: &str, quote: char) -> usize {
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
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_names_outside_strings_and_comments_count() {
        for (text, expected) in [
            (r#"up{service.name="a.b"}"#, Some("service.name")),
            ("sum by (k8s.pod.name) (up) > 1.5", Some("k8s.pod.name")),
            (r#"{a="x\".y.z", b=`\`, c.d="e"}"#, Some("c.d")),
            (r#"up{a="b.c"} * 1.e3 + .5 # see a.b"#, None),
            ("up.", None),
            ("é \"a.b", None),
        ] {
            assert_eq!(first_name(text), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn garbage_never_panics(text in r#"[a.1_"'`\\#é\n ]{0,20}"#) {
            prop_assert!(first_name(&text).is_none_or(|name| name.contains('.')));
        }
    }
}
