//! Puts the values of variables into a text, with the syntax, formats and escapes of Grafana.
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::interval::Intervals;
use super::question::{Language, Skip};

/// Copies of a repeated panel that are compared.
const REPEATS_MAX: usize = 3;
const QUERY_BYTES_MAX: usize = 1 << 20;

/// `$name`, `${name:format}` and `[[name:format]]`.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$([[:word:]]+)|\$\{([[:word:]]+)(?::([^}]+))?\}|\[\[([[:word:]]+)(?::([[:word:]]+))?\]\]")
        .expect("the pattern is valid")
});

/// The selection of one variable.
#[derive(Clone, Debug, Default)]
pub(super) struct Value {
    pub(super) selected: Vec<String>,
    /// The dashboard's own text for "All", if that is selected. It is never escaped.
    pub(super) all: Option<String>,
    /// Whether the variable allows several values, and so stands in a regular expression.
    pub(super) is_multi: bool,
    /// Whether the values are stored data, whose quotes must not end a string.
    pub(super) is_data: bool,
}

/// Selections by name. A query is skipped if it uses a variable whose values are unknown.
#[derive(Clone, Debug, Default)]
pub(super) struct Values(BTreeMap<String, Result<Rc<Value>, Skip>>);

impl Values {
    pub(super) fn set(&mut self, name: &str, value: Result<Value, Skip>) {
        self.0.insert(name.to_owned(), value.map(Rc::new));
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)?.as_deref().ok()
    }

    /// Fills a query. Unknown names stay, because `$1` and the variables of templates look the same.
    pub(super) fn fill(&self, text: &str, language: Language, intervals: &Intervals) -> Result<String, Skip> {
        let timed = |text: &str| replace(text, |name, format| Ok(intervals.value(name, format)));
        replace(text, |name, format| match self.0.get(name) {
            Some(Ok(value)) if value.is_data => Ok(Some(value.text(format, language))),
            // A list of intervals may offer `$__rate_interval`.
            Some(Ok(value)) => timed(&value.text(format, language)).map(Some),
            Some(Err(skip)) => Err(skip.clone()),
            None => Ok(intervals.value(name, format)),
        })
    }

    /// Fills a text that is no query, such as a title.
    pub(super) fn fill_plain(&self, text: &str) -> String {
        replace(text, |name, _| Ok(self.get(name).map(Value::shown))).unwrap_or_else(|_| text.to_owned())
    }

    /// Fills the regular expression of a variable.
    pub(super) fn fill_regex(&self, text: &str) -> Result<String, Skip> {
        replace(text, |name, _| Ok(self.get(name).map(|value| value.text("regex", Language::Metrics))))
    }

    /// The values for each copy of a panel that is repeated by these variables.
    pub(super) fn repeated(&self, names: &[String]) -> Vec<Cow<'_, Self>> {
        let repeats = || names.iter().filter_map(|name| Some((name, self.get(name)?)));
        let count = repeats().map(|(_, value)| value.selected.len()).max().unwrap_or(1);
        let copy = |index: usize| {
            let mut values = Cow::Borrowed(self);
            for (name, value) in repeats() {
                let selected = value.selected.get(index).or(value.selected.last()).into_iter().cloned().collect();
                values.to_mut().set(name, Ok(Value { selected, all: None, ..*value }));
            }
            values
        };
        (0..count.clamp(1, REPEATS_MAX)).map(copy).collect()
    }

    /// The selections as a report shows them.
    pub(super) fn shown(&self) -> BTreeMap<String, String> {
        self.0.keys().filter_map(|name| Some((name.clone(), self.get(name)?.shown()))).collect()
    }
}

impl Value {
    fn shown(&self) -> String {
        match (&self.all, self.selected.as_slice()) {
            (Some(_), _) => "All".to_owned(),
            (None, [first, rest @ ..]) if rest.len() > 3 => format!("{first} and {} more", rest.len()),
            (None, selected) => selected.join(" + "),
        }
    }

    fn text(&self, format: &str, language: Language) -> String {
        if let Some(all) = &self.all {
            return all.clone();
        }
        let each = |write: &dyn Fn(&str) -> String| self.selected.iter().map(|value| write(value)).collect::<Vec<_>>();
        let is_one = self.selected.len() <= 1;
        let group = |texts: Vec<String>| if is_one { texts.concat() } else { format!("({})", texts.join("|")) };
        match (format, language) {
            ("raw" | "csv", _) => self.selected.join(","),
            ("pipe", _) => self.selected.join("|"),
            ("text", _) => self.selected.join(" + "),
            ("regex", _) => group(each(&literal)),
            ("doublequote", _) => each(&|value| format!("\"{}\"", in_string(value))).join(","),
            ("singlequote", _) => each(&|value| format!("'{}'", value.replace('\'', "\\'"))).join(","),
            ("json", _) if is_one => serde_json::json!(self.selected.concat()).to_string(),
            ("json", _) => serde_json::json!(self.selected).to_string(),
            ("", Language::Metrics) if self.is_multi => group(each(&|value| in_string(&literal(value)))),
            ("", Language::Logs) if self.is_multi => each(&|value| in_string(&literal(value))).join("|"),
            ("", _) if self.is_data => each(&in_string).join("|"),
            ("", Language::Metrics) => self.selected.concat().replace('\\', "\\\\"),
            ("", _) => self.selected.join("|"),
            _ if is_one => self.selected.concat(),
            _ => match format.strip_prefix("join:") {
                Some(separator) => self.selected.join(separator),
                None => format!("{{{}}}", self.selected.join(",")),
            },
        }
    }
}

/// The names of the variables in a text.
pub(super) fn names(text: &str) -> impl Iterator<Item = &str> {
    let names = REFERENCE.captures_iter(text).map(|found| name_and_format(&found).0);
    names.filter(|name| !name.starts_with(|c: char| c.is_ascii_digit()))
}

fn name_and_format<'t>(found: &Captures<'t>) -> (&'t str, &'t str) {
    let mut parts = found.iter().skip(1).flatten().map(|part| part.as_str());
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

fn replace(text: &str, value: impl Fn(&str, &str) -> Result<Option<String>, Skip>) -> Result<String, Skip> {
    let mut filled = String::new();
    let mut done = 0;
    for found in REFERENCE.captures_iter(text) {
        let (name, format) = name_and_format(&found);
        let Some((value, whole)) = value(name, format)?.zip(found.get(0)) else { continue };
        filled.extend([&text[done..whole.start()], &value]);
        done = whole.end();
        if filled.len() > QUERY_BYTES_MAX {
            return Err(Skip::Failed(format!("${name} makes the query longer than 1 MiB; choose a value with --var")));
        }
    }
    Ok(filled + &text[done..])
}

/// A regular expression that matches the text.
fn literal(text: &str) -> String {
    text.chars().flat_map(|c| r"\$^*{}[]+?.()|".contains(c).then_some('\\').into_iter().chain([c])).collect()
}

/// The text as it stands between double quotes.
fn in_string(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::interval::Timing;
    use crate::transfer::Range;

    #[test]
    fn values_are_written_as_grafana_writes_them() {
        let mut values = Values::default();
        let value =
            |texts: &[&str]| Value { selected: texts.iter().map(|&text| text.into()).collect(), ..Value::default() };
        values.set("pod", Ok(Value { is_multi: true, ..value(&["a.1", "b"]) }));
        values.set("pods", Ok(Value { all: Some(".+".into()), is_multi: true, ..value(&["a"]) }));
        values.set("path", Ok(Value { is_data: true, ..value(&[r#"C:\"$__to"#]) }));
        values.set("filter", Ok(value(&[r#"job="a""#])));
        values.set("window", Ok(value(&["$__rate_interval"])));
        values.set("long", Ok(value(&[&"x".repeat(600_000)])));
        let intervals = Timing { range: Range { start_ms: 0, end_ms: 86_400_000 }, scrape_ms: 15_000 }.intervals();
        for (language, text, filled) in [
            (Language::Metrics, "$pod $pods ${pod}s [[pod:csv]]", r"(a\\.1|b) .+ (a\\.1|b)s a.1,b"),
            (Language::Logs, "$pod ${pod:regex} ${pod:doublequote}", r#"a\\.1|b (a\.1|b) "a.1","b""#),
            (Language::Traces, "$pod ${pod:glob} ${pod:json}", r#"a.1|b {a.1,b} ["a.1","b"]"#),
            (Language::Metrics, "$path $filter $1 ${1} $other", r#"C:\\\"$__to job="a" $1 ${1} $other"#),
            (Language::Metrics, "[[[window]]] $__interval $__interval_ms", "[1m15s] 1m 60000"),
            (Language::Logs, "$__range ${__range_s}s $__auto ${__to:date:seconds}", "86400s 86400s 1d 86400"),
        ] {
            assert_eq!(values.fill(text, language, &intervals).unwrap(), filled);
        }
        assert!(values.fill("$long$long", Language::Logs, &intervals).is_err());
        let copies = values.repeated(&["pod".into(), "pods".into()]);
        assert_eq!(copies.iter().map(|copy| copy.fill_plain("$pod $pods")).collect::<Vec<_>>(), ["a.1 a", "b a"]);
    }
}
