//! Differences from Tempo 3.0 that are right: by rule, never by query.
//!
//! Data sent to Tempo ([`super::without_repeated`]):
//! - **repeated**: Tempo's search counts a span twice that was sent twice: it gets each span once.
//!
//! Questions that are asked ([`super::questions`]):
//! - **arrays**: Tempo's `!=` and `!~` hold for an array if one element differs: arrays are asked for equality and order.
//! - **negation**: Tempo's search finds nothing with `!(…)`: it is not asked.
//! - **numbers**: Tempo's search does not compare integers with floats: an attribute is asked for numbers of its type.
//! - **absence**: Tempo's `.x = nil` holds for every span, and makes other conditions on `x` hold: it is asked with a
//!   scope, once a question, of an attribute that nothing else is asked of.
//! - **alternatives**: Tempo's search looks at single events and links only where a query has one filter without `||`: only
//!   there they are asked for.
//! - **unions**: Tempo's `&>>` and its kin miss some of the spans that `>>` finds: they are not asked.
//! - **failures**: Tempo's search answers 500 to some queries with regular expressions: these are left out.
//!
//! Comparison of the answers (here):
//! - **events**: Tempo's search misses spans of which a later event or link fulfils several conditions, or one with `!=`:
//!   what Tempo finds must be there.
//! - **last second**: Trine's ranges end with the last second, Tempo's before it: traces that begin in it are left out.
//! - **unscoped**: Tempo shows the resource's attribute for `.x` where the span has one, too: the value of `both` is not
//!   compared.
//! - **shown**: Tempo shows an attribute of a condition only where this condition holds, of an array only the element, and
//!   `nil` where there is none. Of several events or links it shows any. Trine shows more.
//! - **elements**: Tempo also shows the elements of an array that fulfil a condition on another attribute. Trine shows only
//!   those that fulfil one on the array, and leaves the array out if none does.
//! - **types**: Trine shows an array as a text, and all values of a name as texts if their types differ: these are
//!   compared by their texts.
//! - **siblings**: Tempo numbers siblings as they arrived, Trine by time: nested-set numbers are not compared.
//! - **rootless**: Tempo sees no relation between spans of a trace whose root has not arrived: such traces are left out of
//!   the answers to structural queries.
use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::answer::Answer;
use super::questions::Question;

/// Part of a query that a rule speaks of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Feature {
    /// Fields of events or links.
    Event,
    /// Relations between spans, and a span's place in its trace.
    Structure,
    /// `topk` or `bottomk`.
    Rank,
    /// The function `compare`.
    Compare,
    /// Arithmetic between series.
    Arithmetic,
}

/// Outcome of a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Same,
    /// They differ; how.
    Different(String),
}

/// Compares two answers to a question.
pub(crate) fn judge(question: &Question, ours: &Answer, theirs: &Answer) -> Verdict {
    if question.is_metrics() {
        return super::series::judge(question, ours, theirs);
    }
    let is_structural = question.features.contains(&Feature::Structure);
    let is_of_events = question.features.contains(&Feature::Event) && question.is_search();
    let keys: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();
    for key in keys {
        let both = [ours.get(key), theirs.get(key)];
        let is_excused = |trace: &&Value| is_structural && is_rootless(trace) || begins_last(trace, question);
        let is_same = match both {
            _ if both.iter().flatten().any(is_excused) => true,
            [ours, None] if is_of_events => ours.is_some(),
            [Some(ours), Some(theirs)] if is_of_events => has_spans(ours, theirs),
            [Some(ours), Some(theirs)] => is_same(ours, theirs, question),
            _ => false,
        };
        if !is_same {
            let shown = both.map(|trace| trace.map_or("nothing".to_owned(), Value::to_string));
            return Verdict::Different(format!("{key}:\n  Trine: {}\n  Tempo: {}", shown[0], shown[1]));
        }
    }
    Verdict::Same
}

/// Whether ours has all spans of theirs.
fn has_spans(ours: &Value, theirs: &Value) -> bool {
    let spans = |trace: &Value| trace["sets"][0]["spans"].as_object().cloned().unwrap_or_default();
    let ours = spans(ours);
    spans(theirs).keys().all(|id| ours.contains_key(id))
}

/// Whether a trace begins in the last second of the question's range.
fn begins_last(trace: &Value, question: &Question) -> bool {
    let end_s = question.parameters.iter().find(|(name, _)| name == "end").map_or("", |(_, value)| value.as_str());
    !end_s.is_empty() && trace["start"].as_str().is_some_and(|start| start.starts_with(end_s))
}

fn is_rootless(trace: &Value) -> bool {
    trace["root"][0] == "<root span not yet received>"
}

/// Whether two values are the same but for what spans show.
fn is_same(ours: &Value, theirs: &Value, question: &Question) -> bool {
    match (ours, theirs) {
        (Value::Object(ours), Value::Object(theirs)) => {
            ours.len() == theirs.len()
                && ours.iter().all(|(key, ours_value)| match (key.as_str(), theirs.get(key)) {
                    (_, None) => false,
                    ("shown", Some(Value::Object(theirs))) => shows(ours_value, theirs, question),
                    ("attributes", Some(Value::Object(theirs))) if question.is_search() => {
                        ours_value.as_object().is_some_and(|ours| ours.len() == theirs.len())
                            && theirs.iter().all(|(key, theirs)| is_shown_as(&ours_value[key], theirs))
                    }
                    (_, Some(theirs)) => is_same(ours_value, theirs, question),
                })
        }
        // Span sets are sorted by their attributes, whose types may differ.
        (Value::Array(ours), Value::Array(theirs)) if ours.iter().any(|set| set.get("matched").is_some()) => {
            ours.len() == theirs.len() && theirs.iter().all(|b| ours.iter().any(|a| is_same(a, b, question)))
        }
        (Value::Array(ours), Value::Array(theirs)) => {
            ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| is_same(a, b, question))
        }
        (ours, theirs) => ours == theirs,
    }
}

/// Whether a span of ours shows what theirs does (rules `shown`, `elements` and `siblings`).
fn shows(ours: &Value, theirs: &Map<String, Value>, question: &Question) -> bool {
    let of_events = |key: &str| {
        question.features.contains(&Feature::Event) && (["a", "code"].contains(&key) || key.starts_with("event:"))
    };
    let is_element = |ours: &Value, theirs: &Value| {
        let array = serde_json::from_str::<Vec<Value>>(ours["stringValue"].as_str().unwrap_or_default());
        let ours = array.map_or_else(|_| vec![scalar_text(ours)], |array| array.iter().map(text).collect());
        match theirs["arrayValue"]["values"].as_array() {
            Some(theirs) => {
                let theirs: Vec<String> = theirs.iter().map(scalar_text).collect();
                let is_part = |part: &[String], whole: &[String]| part.iter().all(|element| whole.contains(element));
                is_part(&theirs, &ours) || is_part(&ours, &theirs)
            }
            None => ours.contains(&scalar_text(theirs)),
        }
    };
    theirs.iter().all(|(key, theirs)| {
        let ours = &ours[key];
        theirs["stringValue"] == "nil"
            || key.starts_with("nestedSet")
            || key == "both"
            || of_events(key)
            || is_shown_as(ours, theirs)
            || is_element(ours, theirs)
            || ours.is_null() && fails_all_conditions(key, theirs, question)
    })
}

/// Whether the query has conditions on the array `key`, and no element that Tempo shows fulfils one (rule `elements`).
fn fails_all_conditions(key: &str, shown: &Value, question: &Question) -> bool {
    static CONDITION: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"span\.(list|numbers) (=~|=|<|>) "?(\w+)"#).unwrap());
    let query = question.parameters.iter().find(|(name, _)| name == "q").map_or("", |(_, query)| query);
    let conditions = CONDITION.captures_iter(query).map(|found| found.extract::<3>().1);
    let conditions: Vec<[&str; 3]> = conditions.filter(|[name, ..]| *name == key).collect();
    let elements = shown["arrayValue"]["values"].as_array().map_or(std::slice::from_ref(shown), Vec::as_slice);
    // All numbers have one digit, so their texts have their order.
    let fulfils = |element: String| {
        conditions.iter().any(|&[_, operator, value]| match operator {
            "<" => element.as_str() < value,
            ">" => element.as_str() > value,
            _ => element == value,
        })
    };
    !conditions.is_empty() && !elements.iter().map(scalar_text).any(fulfils)
}

/// Whether our value is theirs, or its text (rule `types`).
fn is_shown_as(ours: &Value, theirs: &Value) -> bool {
    ours == theirs || ours["stringValue"] == scalar_text(theirs)
}

/// The text of a value in OTLP's JSON.
fn scalar_text(value: &Value) -> String {
    value.as_object().and_then(|typed| typed.values().next()).map(text).unwrap_or_default()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[test]
fn an_array_may_be_left_out_only_if_no_element_fulfils_a_condition() {
    let theirs = serde_json::json!({"numbers": {"arrayValue": {"values": [{"intValue": "0"}, {"intValue": "1"}]}}});
    for (query, is_excused) in [
        ("{ span.numbers > 1 || span.a != 5 }", true),
        ("{ span.numbers > 1 || span.numbers = 0 }", false),
        ("{ span.numbers < 1 }", false),
        ("{ span.a != 5 } | select(span.numbers)", false),
    ] {
        let parameters = vec![("q".to_owned(), query.to_owned())];
        let question = Question { path: "/api/search".to_owned(), parameters, features: Vec::new() };
        assert_eq!(shows(&Value::Null, theirs.as_object().unwrap(), &question), is_excused, "{query}");
    }
}
