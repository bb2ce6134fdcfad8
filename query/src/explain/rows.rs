//! Texts of queries. Stored names and values enter a query only here, quoted by the rules of its language.
use trine_store::go_string::quote;
use trine_store::index::{MatchOp, Matcher};
use trine_store::model::Value;
use trine_store::model::labels::is_label_name;

use super::report::{Label, Query, Signal};
use super::steps::label;
use super::times::{Range, duration};
use crate::error::{Error, Result};
use crate::logql;
use crate::traceql::SpanHit;
use crate::traceql::ast::{AttributeScope, Field, Kind, Static};

pub(super) const SERVICE: &str = "resource.service.name";
pub(super) const PER_TRACE: &str = "with (per_trace=true)";
/// Longer names and values are not compared.
const TERM_BYTES_MAX: usize = 256;

/// Some spans or lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rows {
    pub(super) signal: Signal,
    /// A log query, a pipeline of span sets, or nothing.
    head: String,
    /// Further stages of LogQL, or conditions of TraceQL.
    parts: Vec<String>,
}

impl Rows {
    pub(super) fn new(signal: Signal, head: String) -> Self {
        Self { signal, head, parts: Vec::new() }
    }

    pub(super) fn of_services(services: &[String]) -> Self {
        Self::new(Signal::Spans, String::new()).and(&match services {
            [one] => equals(SERVICE, one),
            several => format!("{SERVICE} =~ {}", quote(&alternatives(several))),
        })
    }

    pub(super) fn and(&self, part: &str) -> Self {
        let mut rows = self.clone();
        if !part.is_empty() && !rows.parts.iter().any(|known| known == part) {
            rows.parts.push(part.to_owned());
        }
        rows
    }

    /// The spans of `other` in a structural relation to these, such as `>>`.
    pub(super) fn related(&self, relation: &str, other: &Self) -> Self {
        Self::new(Signal::Spans, format!("{} {relation} {}", self.text(), other.text()))
    }

    pub(super) fn with(&self, term: &Term) -> Self {
        self.and(term.parser).and(&term.condition)
    }

    pub(super) fn conditions(&self) -> String {
        self.parts.join(" && ")
    }

    pub(super) fn text(&self) -> String {
        match self.signal {
            _ if self.parts.is_empty() => self.head.clone(),
            Signal::Spans if self.head.is_empty() => format!("{{ {} }}", self.conditions()),
            Signal::Spans => format!("{} | {{ {} }}", self.head, self.conditions()),
            _ => format!("{} {}", self.head, self.parts.join(" ")),
        }
    }

    pub(super) fn unit(&self) -> &'static str {
        if self.signal == Signal::Spans { "traces" } else { "lines" }
    }

    /// Counts the traces or lines of each step, by some labels.
    pub(super) fn count(&self, by: &str, step_ms: i64) -> String {
        let by = if by.is_empty() { String::new() } else { format!(" by ({by})") };
        match self.signal {
            Signal::Spans => format!("{} | count_over_time(){by} {PER_TRACE}", self.text()),
            _ => format!("sum(count_over_time({} [{}])){by}", self.text(), duration(step_ms)),
        }
    }
}

pub(super) fn query(query: String, range: Range) -> Query {
    Query { query, start_ms: range.start_ms, end_ms: range.end_ms }
}

/// A value of an attribute or field, with the filter that selects it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Term {
    pub(super) label: Label,
    /// Whether it belongs to the resource or stream.
    pub(super) is_of_source: bool,
    condition: String,
    parser: &'static str,
}

impl Term {
    /// Reads a label of `compare()`.
    pub(super) fn of_span(name: &str, value: &Value) -> Option<Self> {
        let constant = match value {
            Value::Str(text) if name == "kind" => {
                Static::Kind(Kind::ALL.into_iter().find(|kind| kind.as_str() == text)?)
            }
            Value::Str(text) => Static::Str(text.clone()),
            Value::Int(int) => Static::Int(*int),
            Value::Bool(flag) => Static::Bool(*flag),
            _ => return None,
        };
        let (field, bare) = match name.split_once('.') {
            Some((scope, bare)) => {
                let scope = AttributeScope::NAMED.into_iter().find(|known| known.as_str() == scope)?;
                (Field::Attribute { scope, parent: false, name: bare.to_owned() }.to_string(), bare)
            }
            None if matches!(name, "status" | "span:childCount") => return None,
            None => (name.to_owned(), name),
        };
        Self::new(
            label(bare, &text_of(value)),
            name.starts_with("resource."),
            format!("{field} = {}", literal(constant)),
            "",
        )
    }

    /// A label of a line, which `parser` may have to extract.
    pub(super) fn of_line(name: &str, value: &str, is_of_source: bool, parser: &'static str) -> Option<Self> {
        Self::new(label(name, value), is_of_source, format!("| {name}={}", quote(value)), parser)
            .filter(|_| is_label_name(name))
    }

    /// A word of a line. `literal` has the delimiters around it, too, unless the word ends its text.
    pub(super) fn of_word(name: &str, value: &str, literal: &str) -> Option<Self> {
        let condition = match literal.ends_with(|c: char| c.is_ascii_alphanumeric()) {
            true => format!("|~ {}", quote(&format!(r"{}\b", regex::escape(literal)))),
            false => format!("|= {}", quote(literal)),
        };
        Self::new(label(name, value), false, condition, "")
    }

    /// Whether the filter parses. A field may be named like a keyword of LogQL.
    pub(super) fn is_valid(&self, signal: Signal) -> bool {
        signal != Signal::Logs || logql::parse(&format!(r#"{{a="a"}} {}"#, self.condition)).is_ok()
    }

    /// Whether the query of some rows asks for this value already.
    pub(super) fn is_in(&self, rows: &Rows) -> bool {
        rows.head.contains(self.condition.split_once('.').map_or(self.condition.as_str(), |(_, bare)| bare))
    }

    fn new(label: Label, is_of_source: bool, condition: String, parser: &'static str) -> Option<Self> {
        let fits = |text: &str| (1..=TERM_BYTES_MAX).contains(&text.len());
        (fits(&label.name) && fits(&label.value) && !is_reserved(&label.name)).then_some(Self {
            label,
            is_of_source,
            condition,
            parser,
        })
    }
}

/// Whether a name may have a meaning in a query. Under `__logql__`, a stored value would run as a filter across signals.
pub(super) fn is_reserved(name: &str) -> bool {
    name.starts_with("__") && name.ends_with("__")
}

/// A text that a search shows on a span, or "".
pub(super) fn attribute<'a>(span: &'a SpanHit, name: &str) -> &'a str {
    match span.attrs.iter().find(|(known, _)| known == name) {
        Some((_, Value::Str(text))) => text,
        _ => "",
    }
}

pub(super) fn text_of(value: &Value) -> String {
    match value {
        Value::Str(text) => text.clone(),
        Value::Int(int) => int.to_string(),
        Value::Double(double) => double.to_string(),
        Value::Bool(flag) => flag.to_string(),
        _ => String::new(),
    }
}

/// Control characters are escaped, so that the query can be copied from a terminal.
fn literal(constant: Static) -> String {
    match constant {
        Static::Str(text) if text.contains(char::is_control) => quote(&text),
        plain => plain.to_string(),
    }
}

/// A condition of TraceQL.
pub(super) fn equals(field: &str, value: &str) -> String {
    format!("{field} = {}", literal(Static::Str(value.to_owned())))
}

pub(super) fn differs(field: &str, value: &str) -> String {
    format!("{field} != {}", literal(Static::Str(value.to_owned())))
}

pub(super) fn alternatives(values: &[String]) -> String {
    values.iter().map(|value| regex::escape(value).replace("\\-", "-")).collect::<Vec<_>>().join("|")
}

pub(super) fn matcher(name: &str, op: MatchOp, value: &str) -> Result<Matcher> {
    Matcher::new(name, op, value).map_err(|error| Error::Limit { message: error.reason })
}

pub(super) fn one_of(name: &str, values: &[String]) -> Result<Matcher> {
    if let [one] = values {
        Ok(Matcher::equal(name, one))
    } else {
        matcher(name, MatchOp::Regex, &alternatives(values))
    }
}

pub(super) fn matchers_of(labels: &[Label]) -> Vec<Matcher> {
    let usable = labels.iter().filter(|label| label.name == "__name__" || !is_reserved(&label.name));
    usable.map(|label| Matcher::equal(&label.name, &label.value)).collect()
}

/// The name of a label in PromQL.
pub(super) fn label_name(name: &str) -> String {
    if is_label_name(name) { name.to_owned() } else { quote(name) }
}

/// A selector of PromQL or LogQL.
pub(super) fn selector(matchers: &[Matcher]) -> String {
    // Keywords such as `offset` are no names of metrics, and have no two underscores.
    let is_plain = |name: &str| is_label_name(name) && name.matches('_').count() > 1;
    let metric = matchers.iter().find(|m| m.name == "__name__").filter(|m| m.op == MatchOp::Eq && is_plain(&m.value));
    let pairs = matchers
        .iter()
        .filter(|m| Some(*m) != metric)
        .map(|m| format!("{}{}{}", label_name(&m.name), m.op.as_str(), quote(&m.value)));
    format!("{}{{{}}}", metric.map_or("", |m| &m.value), pairs.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::traceql::ast::{BinaryOp, Body, FieldExpr, Pipeline, SpansetExpr, Stage};
    use crate::{promql, traceql};

    proptest! {
        #[test]
        fn stored_text_stays_one_name_and_one_value(name in "[a.\"`{}|&= \\\\é]{1,8}", value in "[a\"`{}|&=\n\\\\é-]{1,8}") {
            let term = Term::of_span(&format!("span.{name}"), &Value::Str(value.clone())).unwrap();
            let left = Box::new(FieldExpr::Field(Field::Attribute { scope: AttributeScope::Span, parent: false, name: name.clone() }));
            let test = FieldExpr::Binary { op: BinaryOp::Eq, left, right: Box::new(FieldExpr::Static(Static::Str(value.clone()))) };
            let parsed = traceql::parser::parse(&Rows::new(Signal::Spans, String::new()).with(&term).text()).unwrap();
            prop_assert_eq!(parsed.body, Body::Spans(Pipeline { stages: vec![Stage::Spanset(SpansetExpr::Filter(Some(test)))] }));

            let matchers = matchers_of(&[label(&name, &value), label("__logql__", &value)]);
            prop_assert_eq!(promql::parse_selector(&selector(&matchers)).unwrap(), [Matcher::equal(&name, &value)]);
            let streams = logql::parse_selector(&selector(&[one_of("a", &[name.clone(), value.clone()]).unwrap()])).unwrap();
            prop_assert!(streams[0].matches(&name) && streams[0].matches(&value) && !streams[0].matches("b"));
            prop_assert!(Term::of_line("__promql__", &value, false, "").is_none());
        }
    }
}
