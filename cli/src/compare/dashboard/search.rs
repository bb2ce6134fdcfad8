//! Makes TraceQL of the filters that Grafana's search editor saves instead of a query.
use serde_json::Value as Json;
use trine_query::traceql::ast::Intrinsic;

use super::{items, text, texts};

pub(super) fn traceql(filters: &Json) -> String {
    let is_of_trace = items(filters).any(|filter| filter["id"] == "duration-type" && filter["value"] == "trace");
    let conditions: Vec<_> = items(filters).filter_map(|filter| condition(filter, is_of_trace)).collect();
    format!("{{{}}}", conditions.join(" && "))
}

/// `None` for a filter that is not filled in.
fn condition(filter: &Json, is_duration_of_trace: bool) -> Option<String> {
    let operator = filter["operator"].as_str()?;
    let field = match (text(&filter["scope"]), filter["tag"].as_str()?) {
        (_, "duration") if is_duration_of_trace => "traceDuration".to_owned(),
        (_, tag) if Intrinsic::parse(tag).is_some() => tag.to_owned(),
        ("" | "unscoped", tag) => format!(".{tag}"),
        (scope, tag) => format!("{scope}.{tag}"),
    };
    let is_regex = operator.ends_with('~');
    let term = |value: &String| {
        let value = if is_regex || filter["valueType"] == "string" { format!("{value:?}") } else { value.clone() };
        format!("{field}{operator}{value}")
    };
    match texts(&filter["value"]).as_slice() {
        [] => None,
        [value] => (!value.is_empty()).then(|| term(value)),
        values if is_regex => Some(term(&values.join("|"))),
        values => {
            let terms: Vec<_> = values.iter().map(term).collect();
            Some(format!("({})", terms.join(if operator == "!=" { " && " } else { " || " })))
        }
    }
}
