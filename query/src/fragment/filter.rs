//! The syntax of a filter across signals: a reserved label whose value is another query (ADR 0050).
use trine_store::index::{MatchOp, Matcher};
use trine_store::model::labels::is_label_name;

use super::Language;
use crate::error::{Error, Result};

/// Usual names of a trace id in a log line, the likeliest first.
pub const TRACE_ID_LABELS: [&str; 5] = ["trace_id", "traceID", "traceId", "traceid", "TraceID"];
/// A selector that compares this label with the empty text does not count as a read.
pub(crate) const IGNORE_USAGE: &str = "__ignore_usage__";
/// The key of a filter without `on`.
pub(crate) const TRACE_ID: &str = "trace:id";

/// A filter without its operator. Equal ones share a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Language of the inner query.
    pub language: Language,
    pub query: String,
    /// The key in the outer and in the inner query, as it is written.
    pub(crate) outer: String,
    pub(crate) inner: String,
}

impl Language {
    /// The label of filters whose inner query has this language.
    pub fn label(self) -> &'static str {
        match self {
            Self::PromQl => "__promql__",
            Self::LogQl => "__logql__",
            Self::TraceQl => "__traceql__",
        }
    }

    pub fn of_label(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|language| language.label() == name)
    }

    pub(crate) fn misuse(self, reason: impl std::fmt::Display) -> Error {
        Error::Parse { message: format!("the filter {} {reason}", self.label()) }
    }
}

impl Filter {
    /// Reads `query`, `on(key) query` or `on(outer=inner) query`.
    pub(crate) fn parse(language: Language, text: &str) -> Result<Self> {
        let (mut outer, mut inner, mut query) = (TRACE_ID, TRACE_ID, text.trim());
        if let Some(rest) = query.strip_prefix("on").and_then(|rest| rest.trim_start().strip_prefix('(')) {
            let wrong = || language.misuse("takes one key; write on(pod), or on(outer=inner) for different names");
            let keys;
            (keys, query) = split_unquoted(rest, ')').ok_or_else(wrong)?;
            (outer, inner) = split_unquoted(keys, '=').unwrap_or((keys, keys));
            if outer.is_empty() || inner.is_empty() || split_unquoted(keys, ',').is_some() {
                return Err(wrong());
            }
        }
        if query.is_empty() {
            return Err(language.misuse("has no query; write one in backquotes"));
        }
        Ok(Self { language, query: query.to_owned(), outer: outer.to_owned(), inner: inner.to_owned() })
    }

    /// `None` for an ordinary matcher.
    pub(crate) fn of_matcher(matcher: &Matcher) -> Result<Option<Self>> {
        let Some(language) = Language::of_label(&matcher.name) else { return Ok(None) };
        if !matches!(matcher.op, MatchOp::Eq | MatchOp::NotEq) {
            return Err(language.misuse(ONLY_EQUALITY));
        }
        Self::parse(language, &matcher.value).map(Some)
    }

    /// The filters of a selector.
    pub(crate) fn of_selector(matchers: &[Matcher]) -> Result<Vec<Self>> {
        let filters = matchers.iter().filter_map(|matcher| Self::of_matcher(matcher).transpose());
        filters.map(|filter| filter.and_then(|filter| filter.label(&filter.outer).map(drop).map(|()| filter))).collect()
    }

    /// Whether the values are trace ids, whose case and leading zeros do not count.
    pub(crate) fn has_ids(&self) -> bool {
        self.outer == TRACE_ID || self.inner == TRACE_ID
    }

    /// The label of a series or stream that a key names.
    pub(crate) fn label<'k>(&self, key: &'k str) -> Result<&'k str> {
        match key.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) => Ok(quoted),
            None if is_label_name(key) => Ok(key),
            None if key == TRACE_ID => Err(self.language.misuse(
                "needs a key such as on(pod), because series and streams have no trace id; only spans have one, and the lines behind a | of LogQL",
            )),
            None => Err(self.language.misuse(format_args!(
                "has the key {key:?}, which is no label name; name both sides with on(outer=inner), and quote a label with dots"
            ))),
        }
    }

    /// The labels of a log line that a key names. The first one with a value counts.
    pub(crate) fn line_labels(&self, key: &str) -> Result<Vec<String>> {
        Ok(if key == TRACE_ID { TRACE_ID_LABELS.map(str::to_owned).into() } else { vec![self.label(key)?.to_owned()] })
    }
}

pub(crate) const ONLY_EQUALITY: &str = "takes only = or !=, and then a query in backquotes";

pub fn is_filter(matcher: &Matcher) -> bool {
    Language::of_label(&matcher.name).is_some()
}

/// Whether the text of a query may have a filter.
pub(crate) fn may_have_filter(text: &str) -> bool {
    text.contains("ql__") && Language::ALL.iter().any(|language| text.contains(language.label()))
}

/// The error for a filter in a `place`, such as "a tail".
pub fn not_allowed(language: Language, place: &str) -> Error {
    language.misuse(format_args!("is not allowed in {place}; run its query first, and select the values that it finds"))
}

/// Fails if a selector has a filter.
pub fn refuse_in(matchers: &[Matcher], place: &str) -> Result<()> {
    let found = matchers.iter().find_map(|matcher| Language::of_label(&matcher.name));
    found.map_or(Ok(()), |language| Err(not_allowed(language, place)))
}

/// The trimmed texts around the first `separator` outside of quotes.
fn split_unquoted(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut is_quoted = false;
    let (before, after) = text.split_once(|c| {
        is_quoted ^= c == '"';
        c == separator && !is_quoted
    })?;
    Some((before.trim(), after.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_read_with_blanks_and_quotes() {
        for (text, parts) in [
            ("online > 0", [TRACE_ID, TRACE_ID, "online > 0"]),
            ("\n on ( pod )up", ["pod", "pod", "up"]),
            (r#"on(span."a=(b), c" = pod) (up)"#, [r#"span."a=(b), c""#, "pod", "(up)"]),
        ] {
            let filter = Filter::parse(Language::PromQl, text).unwrap();
            assert_eq!([filter.outer, filter.inner, filter.query], parts);
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_gives_an_error_or_three_parts(text in r#"(on ?\()?[aé"=,() ]{0,12}"#) {
            if let Ok(filter) = Filter::parse(Language::LogQl, &text) {
                assert!(![&filter.outer, &filter.inner, &filter.query].contains(&&String::new()));
                assert!(text.trim().ends_with(&filter.query));
            }
        }
    }
}
