//! The values of one log line: its metadata, its fields in JSON or logfmt, and words that look like values.
use std::collections::BTreeSet;

use serde_json::Value;
use trine_store::model::Labels;

use crate::explain::names::has_word;
use crate::explain::rows::Term;
use crate::logql::templates::start_of;
use crate::logql::{LogEntry, logfmt_pairs};

/// Name of a word that has none.
pub(super) const WORD: &str = "word";
const JSON: &str = r#"| json | __error__="""#;
const LOGFMT: &str = "| logfmt";
/// Bytes of a line that is parsed, and of a text whose words count.
const LINE_BYTES_MAX: usize = 16 << 10;
const TEXT_BYTES_MAX: usize = 512;
const FIELDS_MAX: usize = 100;
const DELIMITERS: [char; 14] = [' ', '\t', '"', '\'', ',', ';', '|', '?', '[', ']', '(', ')', '{', '}'];

pub(super) fn terms(stream: &Labels, entry: &LogEntry) -> BTreeSet<Term> {
    let own = || entry.structured_metadata.iter().chain(&entry.parsed);
    let mut terms: BTreeSet<Term> = own().filter_map(|(name, value)| Term::of_line(name, value, false, "")).collect();
    let (line, mut fields) = (start_of(&entry.line, LINE_BYTES_MAX), Vec::new());
    let parser = if let Ok(object @ Value::Object(_)) = serde_json::from_str(line) {
        flatten("", object, &mut fields);
        JSON
    } else if line.split(' ').next().is_some_and(|first| first.contains('=')) {
        logfmt_pairs(line, |key, value| fields.push((key.to_owned(), value.to_owned())));
        LOGFMT
    } else {
        add_words(line, &mut terms);
        return terms;
    };
    for (key, value) in fields.iter().take(FIELDS_MAX) {
        let name = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if has_word(&name, &["msg", "message", "error", "err", "log"]) {
            add_words(value, &mut terms);
        } else if stream.get(&name).is_none() && !own().any(|(known, _)| *known == name) {
            terms.extend(Term::of_line(&name, value, false, parser));
        }
    }
    terms
}

fn flatten(name: &str, value: Value, fields: &mut Vec<(String, String)>) {
    match value {
        Value::Object(members) => {
            for (key, value) in members.into_iter().take(FIELDS_MAX.saturating_sub(fields.len())) {
                flatten(&if name.is_empty() { key } else { format!("{name}_{key}") }, value, fields);
            }
        }
        Value::String(text) => fields.push((name.to_owned(), text)),
        Value::Bool(_) | Value::Number(_) if !value.is_f64() => fields.push((name.to_owned(), value.to_string())),
        _ => {}
    }
}

/// Adds pairs, paths, addresses and names with digits. Prose and stack traces belong to the pattern, and times and sizes tell nothing.
fn add_words(text: &str, terms: &mut BTreeSet<Term>) {
    let (text, mut start, mut previous) = (start_of(text, TEXT_BYTES_MAX).lines().next().unwrap_or_default(), 0, "");
    let is_access_line = text.contains(" HTTP/");
    for piece in text.split(DELIMITERS) {
        let (first, end) = (start - usize::from(start > 0), text.len().min(start + piece.len() + 1));
        let literal = &text[first..end];
        start += piece.len() + 1;
        let word = piece.trim_end_matches([':', '.']);
        let is_time =
            word.as_bytes().windows(3).any(|w| w[0].is_ascii_digit() && w[1] == b':' && w[2].is_ascii_digit())
                && word.matches(':').count() > 1;
        let is_name = word.starts_with(|c: char| c.is_alphabetic() || c == '/')
            && (is_access_line || word.contains(|c: char| !c.is_alphabetic()));
        let is_owner = has_word(previous, &["customer", "tenant", "user", "account", "client", "org"])
            && previous.chars().all(char::is_alphabetic);
        terms.extend(match word.split_once('=') {
            Some((name, value)) => Term::of_word(name, value, literal),
            None if is_owner => {
                Term::of_word(previous, word, &text[text[..first].rfind(previous).unwrap_or(first)..end])
            }
            None if !is_time && (is_name || word.matches('.').count() > 1) => Term::of_word(WORD, word, literal),
            None => None,
        });
        previous = if word.is_empty() { previous } else { word };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pairs(line: &str) -> Vec<String> {
        let (stream, entry) =
            (Labels::from_pairs([("app", "a")]).unwrap(), LogEntry { line: line.to_owned(), ..LogEntry::default() });
        terms(&stream, &entry).into_iter().map(|term| format!("{}={}", term.label.name, term.label.value)).collect()
    }

    #[test]
    fn each_format_gives_its_values() {
        assert_eq!(pairs(r#"{"app":"b","req":{"a.b":7},"took":1.5,"msg":"lost db-3"}"#), ["req_a_b=7", "word=db-3"]);
        assert_eq!(pairs(r#"org="a b" __logql__=x"#), ["org=a b"]);
        assert_eq!(
            pairs("10:00:01,5 ERROR no quota for tenant 42 at 10.0.0.1 (plan=free)"),
            ["plan=free", "tenant=42", "word=10.0.0.1"]
        );
    }

    proptest! {
        #[test]
        fn any_line_has_few_values(line in "[a1=:. \"{}\\\\é]{0,900}") {
            prop_assert!(pairs(&line).len() <= TEXT_BYTES_MAX);
        }
    }
}
