//! Levels of log entries, found in Loki's order: named fields, then the line as JSON, logfmt, or plain words.

/// The structured metadata that carries it.
pub(crate) const DETECTED_LEVEL: &str = "detected_level";
/// What is said of a line that tells nothing.
pub(crate) const UNKNOWN: &str = "unknown";

/// Structured metadata with OpenTelemetry's number of a level.
const SEVERITY_NUMBER: &str = "severity_number";

/// Levels with the values of fields that mean them.
const VALUES: [(&str, &[&str]); 7] = [
    ("trace", &["trace", "trc"]),
    ("debug", &["debug", "dbg"]),
    ("info", &["info", "inf", "information"]),
    ("warn", &["warn", "wrn", "warning"]),
    ("error", &["error", "err"]),
    ("critical", &["critical"]),
    ("fatal", &["fatal"]),
];
/// Levels with the words of a line that mean them. Short forms are left out, because they also mean other things.
const WORDS: [(&str, &[&str]); 7] = [
    ("trace", &["trace"]),
    ("debug", &["debug"]),
    ("info", &["info"]),
    ("warn", &["warn", "warning"]),
    ("error", &["error", "err"]),
    ("critical", &["critical"]),
    ("fatal", &["fatal"]),
];

/// Places of a line that are searched for a level word at once.
const LANES: usize = 16;

/// The names of the fields that tell a level, prepared for many lines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldNames<'a> {
    pub(crate) all: &'a [String],
    /// The [`ending`] of each name.
    endings: u32,
}

impl<'a> FieldNames<'a> {
    pub(crate) fn new(all: &'a [String]) -> Self {
        Self { all, endings: all.iter().fold(0u32, |bits, name| bits | ending(name.as_bytes())) }
    }
}

/// One bit for the last letter of a text, in any case.
fn ending(text: &[u8]) -> u32 {
    text.last().map_or(0, |letter| 1u32 << (letter % 32))
}

/// The level that `text` means by a table, in any case.
fn level_of(table: &[(&'static str, &[&str])], text: &str) -> Option<&'static str> {
    table.iter().find(|(_, words)| words.iter().any(|word| word.eq_ignore_ascii_case(text))).map(|(level, _)| *level)
}

/// A level given explicitly: its canonical spelling, or as it is.
pub(crate) fn normalize(text: &str) -> &str {
    level_of(&VALUES, text).unwrap_or(text)
}

/// The level that labels or structured metadata name. The order of `fields` decides, not that of the pairs.
pub(crate) fn of_pairs<'a>(
    fields: &[String],
    pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone,
) -> Option<&'a str> {
    let value = |wanted: &String| pairs.clone().find(|(name, value)| name == wanted && !value.is_empty());
    fields.iter().find_map(value).map(|(_, value)| normalize(value))
}

/// The level of an entry that names none: by OpenTelemetry's number in its metadata, or by its line.
pub(crate) fn detect<'a>(
    fields: FieldNames<'_>,
    mut metadata: impl Iterator<Item = (&'a str, &'a str)>,
    line: &str,
) -> &'static str {
    let number = metadata.find(|(name, value)| *name == SEVERITY_NUMBER && !value.is_empty());
    number.map_or_else(|| of_line(fields, line), |(_, number)| of_severity_number(number))
}

/// The level that OpenTelemetry's severity number stands for. Loki takes any other text for `info`.
fn of_severity_number(number: &str) -> &'static str {
    match number.parse() {
        Ok(0 | 25..) => UNKNOWN,
        Ok(..=4) => "trace",
        Ok(5..=8) => "debug",
        Ok(9..=12) | Err(_) => "info",
        Ok(13..=16) => "warn",
        Ok(17..=20) => "error",
        Ok(21..=24) => "fatal",
    }
}

/// The level that a line tells, or `unknown`.
fn of_line(fields: FieldNames<'_>, line: &str) -> &'static str {
    let text = line.trim_ascii();
    let is_json = text.starts_with('{') && text.ends_with('}');
    let field = if is_json {
        json_field(fields.all, text)
    } else if may_have_pair(fields, line) {
        logfmt_field(fields.all, line)
    } else {
        None
    };
    field.and_then(|value| level_of(&VALUES, value)).or_else(|| first_word(line)).unwrap_or(UNKNOWN)
}

/// The first string under a level name, at depth one or two.
fn json_field<'a>(fields: &[String], line: &'a str) -> Option<&'a str> {
    let bytes = line.as_bytes();
    let (mut at, mut depth) = (0, 0u32);
    let mut name: Option<&str> = None;
    while at < bytes.len() {
        match bytes[at] {
            b'{' | b'[' => {
                depth += 1;
                name = None;
            }
            b'}' | b']' if depth <= 1 => return None,
            b'}' | b']' => depth -= 1,
            b',' => name = None,
            b'"' => {
                let from = at + 1;
                at = from;
                while at < bytes.len() && bytes[at] != b'"' {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                let text = line.get(from..at.min(line.len()))?;
                if let Some(found) = name.take() {
                    if fields.iter().any(|field| field == found) {
                        return Some(text);
                    }
                } else if depth <= 2 && line.get(at + 1..)?.trim_start().starts_with(':') {
                    name = Some(text);
                }
            }
            b'-' | b'0'..=b'9' => {
                let is_in_number = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
                at += bytes[at..].iter().take_while(is_in_number).count() - 1;
                name = None;
            }
            b'a'..=b'z' | b'A'..=b'Z' => {
                let word =
                    ["true", "false", "null"].into_iter().find(|word| bytes[at..].starts_with(word.as_bytes()))?;
                at += word.len() - 1;
                name = None;
            }
            _ => {}
        }
        at += 1;
    }
    None
}

/// Whether a level name stands before an `=`. Most other lines are no logfmt, and need not be parsed.
fn may_have_pair(fields: FieldNames<'_>, line: &str) -> bool {
    let bytes = line.as_bytes();
    memchr::memchr_iter(b'=', bytes).filter(|end| ending(&bytes[..*end]) & fields.endings != 0).any(|end| {
        fields.all.iter().any(|name| bytes[end.saturating_sub(name.len())..end].eq_ignore_ascii_case(name.as_bytes()))
    })
}

/// The value of the best level name, in any case, among the pairs up to the first mistake.
fn logfmt_field<'a>(fields: &[String], line: &'a str) -> Option<&'a str> {
    let rank = |key: &str| fields.iter().position(|name| name.eq_ignore_ascii_case(key));
    let mut best: Option<(usize, &str)> = None;
    let mut rest = line;
    while !matches!(best, Some((0, _)))
        && let Some((key, value, behind)) = logfmt_pair(rest)
    {
        rest = behind;
        if let Some(rank) = rank(key).filter(|rank| best.is_none_or(|(best, _)| *rank < best)) {
            best = Some((rank, value));
        }
    }
    best.map(|(_, value)| value)
}

/// The next pair and the text behind it. A key may stand alone. `None` at the end and at a mistake.
fn logfmt_pair(text: &str) -> Option<(&str, &str, &str)> {
    let word_len = |text: &str| text.bytes().take_while(|byte| !matches!(byte, 0..=b' ' | b'=' | b'"')).count();
    let text = &text[text.bytes().take_while(|byte| *byte <= b' ').count()..];
    let (key, behind) = text.split_at(word_len(text));
    if key.is_empty() || behind.starts_with('"') {
        return None;
    }
    let Some(behind) = behind.strip_prefix('=') else { return Some((key, "", behind)) };
    if let Some(quoted) = behind.strip_prefix('"') {
        let end = end_of_quoted(quoted)?;
        return Some((key, &quoted[..end], &quoted[end + 1..]));
    }
    let (value, behind) = behind.split_at(word_len(behind));
    (!behind.starts_with(['=', '"'])).then_some((key, value, behind))
}

/// Place of the quote that ends a value.
fn end_of_quoted(text: &str) -> Option<usize> {
    let mut escaped = false;
    text.bytes().position(|byte| {
        let is_end = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        is_end
    })
}

/// The level that the first level word means.
fn first_word(line: &str) -> Option<&'static str> {
    for from in (0..line.len()).step_by(LANES) {
        let rest = &line.as_bytes()[from..];
        let mut padded = [0; LANES + 2];
        let mut starts = beginnings(rest.first_chunk().unwrap_or_else(|| {
            padded[..rest.len()].copy_from_slice(rest);
            &padded
        }));
        while starts != 0 {
            if let Some(level) = word_at(line, from + starts.trailing_zeros() as usize / 8) {
                return Some(level);
            }
            starts &= starts - 1;
        }
    }
    None
}

/// One byte for each place, which is 1 if the first three letters of a level stand there. The words of a level begin
/// alike. The loop has no branch, so the compiler uses vector instructions.
fn beginnings(bytes: &[u8; LANES + 2]) -> u128 {
    let mut found = [0; LANES];
    for (at, found) in found.iter_mut().enumerate() {
        for (level, _) in &WORDS {
            let has = |nth: usize| bytes[at + nth] | 0x20 == level.as_bytes()[nth];
            *found |= u8::from(has(0) & has(1) & has(2));
        }
    }
    u128::from_le_bytes(found)
}

/// The level of the word that begins at `start`.
///
/// A word inside a path or a name, as in `/var/log/error.log`, is none. So only certain signs may stand beside it.
fn word_at(line: &str, start: usize) -> Option<&'static str> {
    let bytes = line.as_bytes();
    if start > 0 && !is_before_word(bytes[start - 1]) {
        return None;
    }
    let end = start + bytes[start..].iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
    let is_word = bytes.get(end).is_none_or(|sign| is_behind_word(*sign));
    line.get(start..end).filter(|_| is_word).and_then(|word| level_of(&WORDS, word))
}

fn is_before_word(sign: u8) -> bool {
    b" \t\n[({\"'=|".contains(&sign)
}

fn is_behind_word(sign: u8) -> bool {
    b" \t\n[](){}\"':,!=|".contains(&sign)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::backend::LogPolicy;

    fn of_line(line: &str) -> &'static str {
        super::of_line(FieldNames::new(&LogPolicy::usual().level_fields), line)
    }

    #[test]
    fn fields_of_a_line_tell_its_level() {
        for (line, level) in [
            (r#"{"msg":"x","level":"WARN"}"#, "warn"),
            (r#"{"log":{"severity":"Error"},"level":"info"}"#, "error"),
            (r#"{"a":{"b":{"level":"error"}},"x":"y"}"#, "error"),
            (r#"{"msg":"the level","n":1}"#, "unknown"),
            (r#"{"duration":5e-07,"error":"","level":"info"}"#, "info"),
            (r#"{"severity":"NOTICE"}"#, "unknown"),
            (r#"ts=1 level=debug msg="an error""#, "debug"),
            (r#"ts=1 lvl="inf" msg=x"#, "info"),
            ("level=custom x", "unknown"),
            ("level=notice", "unknown"),
            ("level=50", "unknown"),
            ("level=50 msg=\"an error\"", "error"),
        ] {
            assert_eq!(of_line(line), level, "{line}");
        }
        assert_eq!(["WARNING", "notice", "Information", "crit"].map(normalize), ["warn", "notice", "info", "crit"]);
    }

    #[test]
    fn names_count_by_their_order() {
        let fields = LogPolicy::default().level_fields;
        for (pairs, level) in [
            (&[("severity", "error"), ("level", "WARNING")][..], Some("warn")),
            (&[("level", ""), ("Lvl", "notice")], Some("notice")),
            (&[("log_level", "error"), ("loglevel", "error")], None),
        ] {
            assert_eq!(of_pairs(&fields, pairs.iter().copied()), level, "{pairs:?}");
        }
        for (line, level) in [
            ("lvl=debug severity=error level=info", "info"),
            ("info Level=debug level=error", "debug"),
            ("info x=\"y z\" level=err", "error"),
            ("info x=y\"z level=err", "info"),
            ("info level lvl=error", "info"),
            (r#"{"msg":"info","lvl":"debug","level":"error"}"#, "debug"),
            (r#"{"msg":"info","level":5,"lvl":"error"}"#, "error"),
            (r#"{"msg":"info","level":"error"#, "info"),
            (r#"{"msg":"info"} {"level":"error"}"#, "info"),
        ] {
            assert_eq!(of_line(line), level, "{line}");
        }
        let names = FieldNames::new(&fields);
        for (number, level) in [("9", "info"), ("17", "error"), ("0", "unknown"), ("25", "unknown")] {
            assert_eq!(detect(names, [("severity_number", number)].into_iter(), "warn"), level, "{number}");
        }
        assert_eq!(detect(names, [("a", "9")].into_iter(), "warn"), "warn");
    }

    #[test]
    fn only_free_words_tell_a_level() {
        for (line, level) in [
            ("2024 [ERROR] broke", "error"),
            ("Warning: hot", "warn"),
            ("Fatal, giving up", "fatal"),
            ("|err| (info)", "error"),
            ("it's an 'error'!", "error"),
            ("GET /error 200", "unknown"),
            ("GET /var/log/error.log", "unknown"),
            ("nginx-error-log rotated", "unknown"),
            ("misc:error", "unknown"),
            ("terror errors error2 error_x error.", "unknown"),
            ("v=+Inf", "unknown"),
            ("[INF] [WRN] [DBG] crit Information", "unknown"),
            ("", "unknown"),
        ] {
            assert_eq!(of_line(line), level, "{line}");
        }
    }

    proptest! {
        #[test]
        fn filters_lose_no_level(line in r#"( |=|"|é|x{1,20}|level=|LVL=|lvl|Trace|debug|INFO|warn|err|critical|fatal){0,20}"#) {
            prop_assert_eq!(first_word(&line), (0..line.len()).find_map(|start| word_at(&line, start)));
            let fields = &LogPolicy::usual().level_fields;
            let may_have = may_have_pair(FieldNames::new(fields), &line);
            prop_assert!(may_have || logfmt_field(fields, &line).is_none_or(str::is_empty));
        }

        #[test]
        fn garbage_never_panics(line in r#"[{}\[\]"\\:,=level é\n]{0,40}"#) {
            let _unchecked = of_line(&line);
        }
    }
}
