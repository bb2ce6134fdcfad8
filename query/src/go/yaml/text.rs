//! Files as editors save them: byte order marks, UTF-16, several documents in one file.
use std::borrow::Cow;

use super::Error;

/// Text of a file in UTF-8 or UTF-16. The error names the line of the first byte that is no text.
pub fn decode(bytes: Vec<u8>) -> Result<String, Error> {
    let wide = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => Some((rest, u16::from_le_bytes as fn([u8; 2]) -> u16)),
        [0xfe, 0xff, rest @ ..] => Some((rest, u16::from_be_bytes as _)),
        // A file begins with an ASCII character, so the other half of a wide one is 0.
        [first, 0, ..] if *first != 0 => Some((bytes.as_slice(), u16::from_le_bytes as _)),
        [0, second, ..] if *second != 0 => Some((bytes.as_slice(), u16::from_be_bytes as _)),
        _ => None,
    };
    if let Some((rest, unit)) = wide {
        let units = rest.as_chunks().0.iter().copied().map(unit);
        let text: Result<String, _> = char::decode_utf16(units).collect();
        return text.map_err(|_| Error::new((0, 0), "the file is neither UTF-8 nor UTF-16"));
    }
    String::from_utf8(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = before.iter().filter(|b| **b == b'\n').count() as u64 + 1;
        let start = before.iter().rposition(|b| *b == b'\n').map_or(0, |end| end + 1);
        let column = String::from_utf8_lossy(&before[start..]).chars().count() as u64 + 1;
        Error::new((line, column), "the file is not UTF-8")
    })
}

/// The first document with content, at its lines of the file, and the line at which another one begins.
pub fn first_document(text: &str) -> (Cow<'_, str>, Option<u64>) {
    let mut has_content = false;
    // Markers without a document behind them.
    let mut markers: Vec<usize> = Vec::new();
    let mut start = 0;
    for (line, content) in text.split_inclusive('\n').enumerate() {
        let content_start = start;
        start += content.len();
        let is = |marker| {
            content.strip_prefix(marker).is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace))
        };
        let is_end = is("...") || is("---");
        if is_end && has_content {
            let is_blank = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
            let has_more = text[start..].lines().any(|line| !is_blank(line) && line.trim_end() != "---");
            let (document, next) = (&text[..content_start], has_more.then_some(line as u64 + 1));
            return (without(document, &markers), next);
        }
        let content = content.trim_start_matches('\u{feff}').trim();
        if content == "---" || content == "..." {
            markers.push(content_start);
        } else if !content.is_empty() && !content.starts_with(['#', '%']) {
            has_content = true;
        }
    }
    (without(text, &markers), None)
}

/// The text with all but the last of its markers as comments.
fn without<'t>(text: &'t str, markers: &[usize]) -> Cow<'t, str> {
    let Some((_, empty)) = markers.split_last().filter(|(_, empty)| !empty.is_empty()) else { return text.into() };
    let mut out = text.to_owned();
    for start in empty {
        let marker = start + out[*start..].find(['-', '.']).unwrap_or_default();
        out.replace_range(marker..marker + 3, "#  ");
    }
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_other_editors_are_texts() {
        let wide = |text: &str, mark: bool, bytes: fn(u16) -> [u8; 2]| {
            text.encode_utf16().skip(usize::from(!mark)).flat_map(bytes).collect::<Vec<u8>>()
        };
        for mark in [true, false] {
            for bytes in [u16::to_le_bytes as fn(u16) -> [u8; 2], u16::to_be_bytes] {
                let text = decode(wide("\u{feff}a: é\r\n", mark, bytes)).unwrap();
                assert_eq!(text, "a: é\r\n");
            }
        }
        assert_eq!(decode("\u{feff}a: é".into()).unwrap(), "\u{feff}a: é");
        assert_eq!(decode(Vec::new()).unwrap(), "");
        let error = decode(b"a: 1\nb: \xe9\n".to_vec()).unwrap_err();
        assert_eq!((error.line, error.column), (2, 4));
    }

    #[test]
    fn only_the_first_document_with_content_counts() {
        let check = |text: &str, expected: &str, next: Option<u64>| {
            assert_eq!(first_document(text), (expected.into(), next), "{text:?}");
        };
        check("a: 1\n", "a: 1\n", None);
        check("# c\n---\na: 1\n", "# c\n---\na: 1\n", None);
        check("---\na: 1\n---\nb: 2\n", "---\na: 1\n", Some(3));
        check("a: 1\n...\n# end\n---\n", "a: 1\n", None);
        check("---\r\n# none\r\n---\r\na: 1\r\n", "#  \r\n# none\r\n---\r\na: 1\r\n", None);
        check("a: |\n  ---\n  x\n----\n", "a: |\n  ---\n  x\n----\n", None);
    }
}
