//! Spellings that Go's reader takes and YAML 1.2 refuses. A text is respelt only after it has failed, and keeps its lines.
use serde_saphyr::granit_parser::ErrorKind;
use serde_saphyr::{Error, ExternalMessageSource};

/// Returns the text with the cause of an error respelt, or `None` if Go's reader refuses it, too.
pub(super) fn respell(text: &str, error: &Error) -> Option<String> {
    match error.original_error() {
        _ if is_null(text) => Some("{}".to_owned()),
        error @ Error::InvalidScalar { ty, .. } if ty.starts_with(['u', 'i']) => whole_number(text, error.location()?),
        Error::ExternalMessage { source, .. } => {
            let ExternalMessageSource::Parser(cause) = &**source else { return None };
            if matches!(cause.kind(), ErrorKind::PlainScalarStartsWithDashFlowIndicator) {
                let (before, rest) = text.split_at(offset(text, error.location()?)?);
                return Some(format!("{before}'-'{}", rest.strip_prefix('-')?));
            }
            let is_about_spaces = matches!(
                cause.kind(),
                ErrorKind::CommentNotSeparated
                    | ErrorKind::TabInBlockIndentation
                    | ErrorKind::TabInPlainScalar
                    | ErrorKind::TabNotAllowed
            );
            is_about_spaces.then(|| with_spaces(text)).filter(|new| new != text)
        }
        _ => None,
    }
}

/// Whether the whole document is `null`, which templates write for a configuration without fields.
fn is_null(text: &str) -> bool {
    let words = text.lines().flat_map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#')));
    let mut words = words.filter(|word| *word != "---");
    matches!((words.next(), words.next()), (Some("null" | "Null" | "NULL" | "~"), None))
}

fn offset(text: &str, at: serde_saphyr::Location) -> Option<usize> {
    let lines_before = usize::try_from(at.line()).ok()?.checked_sub(1)?;
    let line: usize = text.split_inclusive('\n').take(lines_before).map(str::len).sum();
    Some(line + text[line..].char_indices().nth(usize::try_from(at.column()).ok()?.checked_sub(1)?)?.0)
}

/// Cuts the float at a place to a whole number. Helm writes a million as `1e+06`.
fn whole_number(text: &str, at: serde_saphyr::Location) -> Option<String> {
    let start = offset(text, at)?;
    let rest = text[start..].trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "+-._".contains(c));
    let float = &text[start..text.len() - rest.len()];
    let number = float.replace('_', "").parse::<f64>().ok().filter(|_| float.contains(['.', 'e', 'E']))?;
    (number.abs() < u64::MAX as f64).then(|| format!("{}{}{rest}", &text[..start], number as i128))
}

/// Puts a space before each comment that lacks one, and spaces in place of tabs between the items of `[…]` and `{…}`.
fn with_spaces(text: &str) -> String {
    let mut scanner = Scanner::default();
    text.split_inclusive('\n').for_each(|line| scanner.line(line));
    scanner.out
}

/// A reader that knows just enough of YAML to leave the contents of scalars alone.
#[derive(Default)]
struct Scanner {
    out: String,
    /// Brackets and braces that are open.
    depth: usize,
    /// The quote that began a scalar that has not ended.
    quote: Option<char>,
    /// Column of the last key or dash outside of brackets.
    parent: usize,
    /// Whether the lines that are indented beyond `parent` belong to a scalar.
    is_in_scalar: bool,
}

impl Scanner {
    fn line(&mut self, line: &str) {
        let indent = line.len() - line.trim_start_matches(' ').len();
        if self.is_in_scalar && (indent > self.parent || line.trim().is_empty()) {
            return self.out.push_str(line);
        }
        self.is_in_scalar = false;
        let (mut rest, mut node) = (line, indent);
        while let Some(first) = rest.chars().next() {
            let column = line.len() - rest.len();
            let is_indicator = rest[first.len_utf8()..].chars().next().is_none_or(char::is_whitespace);
            let mut length = first.len_utf8();
            match first {
                _ if self.quote.is_some() => length = self.quoted(rest),
                '\t' if self.depth > 0 => {
                    self.out.push(' ');
                    rest = &rest[1..];
                    continue;
                }
                ' ' | '\t' | '\r' | '\n' => {}
                '#' => {
                    if line[..column].ends_with(|c| !matches!(c, ' ' | '\t')) {
                        self.out.push(' ');
                    }
                    length = rest.len();
                }
                '\'' | '"' => (self.quote, node) = (Some(first), column),
                '[' | '{' => self.depth += 1,
                ']' | '}' => self.depth = self.depth.saturating_sub(1),
                ',' | ':' if self.depth > 0 => {}
                ':' if is_indicator => (self.parent, self.is_in_scalar) = (node, false),
                '-' | '?' if is_indicator && self.depth == 0 => self.parent = column,
                '|' | '>' if self.depth == 0 => {
                    self.is_in_scalar = true;
                    length += rest[1..].find(|c: char| !c.is_ascii_digit() && !"+-".contains(c)).unwrap_or(0);
                }
                '&' | '!' => {
                    length = rest.find(|c: char| c.is_whitespace() || ",[]{}".contains(c)).unwrap_or(rest.len());
                }
                _ => {
                    length = self.plain(rest);
                    (self.is_in_scalar, node) = (self.depth == 0 && !line.starts_with("---"), column);
                }
            }
            self.out.push_str(&rest[..length]);
            rest = &rest[length..];
        }
    }

    /// Length of the part of a quoted scalar on this line. A doubled `'` ends one scalar and begins the next.
    fn quoted(&mut self, rest: &str) -> usize {
        let mut chars = rest.char_indices();
        while let Some((offset, c)) = chars.next() {
            if c == '\\' && self.quote == Some('"') {
                chars.next();
            } else if Some(c) == self.quote {
                self.quote = None;
                return offset + 1;
            }
        }
        rest.len()
    }

    /// Length of the part of a plain scalar on this line.
    fn plain(&self, rest: &str) -> usize {
        let ends = |&(offset, c): &(usize, char)| match c {
            ':' => rest[offset + 1..].chars().next().is_none_or(char::is_whitespace),
            ' ' | '\t' => rest[offset + 1..].starts_with('#'),
            ',' | '[' | ']' | '{' | '}' => self.depth > 0,
            _ => false,
        };
        rest.char_indices().skip(1).find(ends).map_or(rest.len(), |(offset, _)| offset)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::super::{read, read_all};
    use super::with_spaces;

    #[test]
    fn floats_are_whole_numbers_where_the_field_is_one() {
        let text = "\u{feff}é: 1e+06\r\nb: &n 1000.0\r\nc: *n\r\nd: 1.5e3 # e\r\ne: 1_0.9\r\nf: 1E2\r\n";
        let numbers: BTreeMap<String, u64> = read(text).unwrap();
        assert_eq!(numbers.into_values().collect::<Vec<_>>(), [1000, 1000, 1500, 10, 100, 1_000_000]);
        assert_eq!(read::<(i32, String, u16)>("[-1.0, 1.0, 2.0]").unwrap(), (-1, "1.0".to_owned(), 2));
        for text in ["[1e30]", "[-1.0]", "['1.0']", "[7e4]", "[.nan]", "[1.0x]", "[one]"] {
            let error = read::<Vec<u16>>(text).unwrap_err();
            assert_eq!(error.to_string(), "line 1, column 2: expected a whole number from 0 to 65535", "{text}");
        }
    }

    #[test]
    fn comments_need_no_space_and_lists_may_have_tabs() {
        for (text, expected) in [
            ("a: ['h:1']#c\nb: 'x'#c\n", json!({"a": ["h:1"], "b": "x"})),
            ("a: [#c\n  'h:1',#d\n  b]\n", json!({"a": ["h:1", "b"]})),
            ("a:\n- b: [\n\t'h:1',\n\t\th:2,\n\t]\n", json!({"a": [{"b": ["h:1", "h:2"]}]})),
            ("---\na:\n  b: {\r\n\tc: d\r\n\t}\r\n", json!({"a": {"b": {"c": "d"}}})),
            ("a: |-#c\n  x\n", json!({"a": "x"})),
        ] {
            assert_eq!(read::<Value>(text), Ok(expected), "{text}");
        }
        assert_eq!(read::<Value>("a:\n\tb: c\n").unwrap_err().line, 2, "tabs do not indent a mapping");
    }

    #[test]
    fn a_lone_dash_in_brackets_is_a_text() {
        let expected = json!({"é": ["-"], "b": {"c": "-", "d": "[-]", "e": "-"}});
        assert_eq!(read::<Value>("é: [-]\nb: {c: -, d: '[-]', e: -}\n"), Ok(expected));
    }

    #[test]
    fn scalars_keep_their_text_beside_a_respelt_comment() {
        let scalars = "a: x#y\nb: 'it''s]#z'\nc: \"q\\\"#\n  \\t[#\"\nd:\n- e: |\n    'x'#y\n    [\n    \tz\n  f: rate(x\n    [5m]#)\n\
                       g: [\"a\tb\", it's, c#d]\n";
        let respelt: Value = read(&format!("{scalars}h: []#c\n")).unwrap();
        assert_eq!(respelt, read::<Value>(&format!("{scalars}h: []\n")).unwrap());
    }

    #[test]
    fn errors_behind_a_respelt_line_keep_their_place() {
        let (_, errors) = read_all::<BTreeMap<String, Vec<u64>>>("a: [1e3,\n\t2]#c\nb: [x]\n");
        assert_eq!(errors.iter().map(|error| (error.line, error.column)).collect::<Vec<_>>(), [(3, 5)]);
    }

    proptest! {
        #[test]
        fn only_spaces_change(text in "[-a é\t\r\n#:'\"\\\\\\[\\]{},|>&!?1.]{0,40}") {
            let letters = |text: &str| text.replace([' ', '\t'], "");
            prop_assert_eq!(letters(&with_spaces(&text)), letters(&text));
            drop(read::<BTreeMap<String, Vec<u8>>>(&text));
        }
    }
}
