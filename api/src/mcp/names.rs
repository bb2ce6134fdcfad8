//! The tools that list metrics, labels, attributes, their values, and services.
use std::collections::BTreeMap;

use serde_json::{Value, json};
use trine_query::traceql::{TagType, TagValue};
use trine_query::{logql, promql};

use super::answer::{Answer, text};
use super::arguments::Arguments;
use crate::decode::time::bad_parameter;
use crate::error::ApiError;
use crate::request::query_limits;
use crate::{loki, prom, tempo};

const ADVICE: &str = "narrow the list with the argument contains";
const TRUNCATED: &str = "results beyond the limit of a lookup; filter, or shorten the range";

pub(super) async fn list(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let kind = arguments.values.required("kind")?;
    let label = match kind {
        "services" => return services(arguments).await,
        "metrics" => Some("__name__"),
        "values" => Some(arguments.values.required("label")?),
        _ => None,
    };
    if kind != "metrics" && arguments.values.get("signal") == Some("logs") {
        let found = in_logs(arguments, label).await?;
        return Ok(names(begin(&found.completeness.warnings(), false), arguments, &found.value));
    }
    let found = in_metrics(arguments, label).await?;
    Ok(names(begin(&found.completeness.warnings(), found.truncated), arguments, &found.value))
}

async fn in_metrics(arguments: &Arguments<'_>, label: Option<&str>) -> Result<promql::Metadata<Vec<String>>, ApiError> {
    let call = arguments.request(arguments.range()?, &[("match[]", arguments.text("selector"))]);
    prom::series::find_names(&call, &call.context(None), label).await
}

async fn in_logs(arguments: &Arguments<'_>, label: Option<&str>) -> Result<logql::Metadata<Vec<String>>, ApiError> {
    let call = arguments.request(arguments.range()?, &[("query", arguments.text("selector"))]);
    loki::metadata::find_names(&call, &query_limits::context(&call)?, label).await
}

async fn services(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    const KEYS: [&str; 3] = ["resource.service.name", "service_name", "job"];
    if arguments.values.get("selector").is_some() {
        return Err(bad_parameter("selector", "services take none; list the values of a label instead"));
    }
    let call = arguments.search_request(&[])?;
    let (spans, logs, metrics) = tokio::try_join!(
        tempo::tags::find_values(&call, KEYS[0]),
        in_logs(arguments, Some(KEYS[1])),
        in_metrics(arguments, Some(KEYS[2])),
    )?;
    let all = spans.values.iter().map(|found| (&found.value, "spans"));
    let all = all.chain(logs.value.iter().map(|name| (name, "logs")));
    let all = all.chain(metrics.value.iter().map(|name| (name, "metrics")));
    let is_wanted = wanted(arguments);
    let mut signals: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, signal) in all.filter(|(name, _)| is_wanted(name)) {
        signals.entry(name).or_default().push(signal);
    }
    let mut warnings = [&spans.completeness, &logs.completeness, &metrics.completeness].map(|c| c.warnings()).concat();
    warnings.sort();
    warnings.dedup();
    let mut answer = begin(&warnings, spans.truncated || metrics.truncated);
    answer.set("keys", json!({"spans": KEYS[0], "logs": KEYS[1], "metrics": KEYS[2]}));
    let items = signals.iter().map(|(name, signals)| json!({"name": text(name), "in": signals}));
    Ok(answer.list("services", signals.len(), items, ADVICE))
}

pub(super) async fn attributes(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let found = tempo::tags::find_names(&arguments.search_request(&[("scope", arguments.text("scope"))])?).await?;
    let scoped = |scope: &str, tag: &str| if scope == "intrinsic" { tag.to_owned() } else { format!("{scope}.{tag}") };
    let all: Vec<String> = found.scopes.iter().flat_map(|s| s.tags.iter().map(|tag| scoped(s.scope, tag))).collect();
    Ok(names(begin(&found.completeness.warnings(), found.truncated), arguments, &all))
}

pub(super) async fn attribute_values(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let call = arguments.search_request(&[("q", arguments.text("filter-query"))])?;
    let found = tempo::tags::find_values(&call, &arguments.text("name")).await?;
    let is_wanted = wanted(arguments);
    let values = || found.values.iter().filter(|found| is_wanted(&found.value));
    let answer = begin(&found.completeness.warnings(), found.truncated);
    Ok(answer.list("values", values().count(), values().map(typed), ADVICE))
}

/// Keeps the type of a value, because `500` and `"500"` differ in TraceQL.
fn typed(found: &TagValue) -> Value {
    let is_bare = matches!(found.tag_type, TagType::Int | TagType::Float | TagType::Bool);
    is_bare.then(|| found.value.parse().ok()).flatten().unwrap_or_else(|| text(&found.value))
}

fn begin(warnings: &[String], is_truncated: bool) -> Answer {
    let mut answer = Answer::new(warnings);
    if is_truncated {
        answer.lacks(TRUNCATED);
    }
    answer
}

fn names(answer: Answer, arguments: &Arguments<'_>, all: &[String]) -> Answer {
    let is_wanted = wanted(arguments);
    let names = || all.iter().filter(|name| is_wanted(name));
    answer.list("names", names().count(), names().map(|name| text(name)), ADVICE)
}

/// Returns the test of the argument `contains`.
fn wanted(arguments: &Arguments<'_>) -> impl Fn(&str) -> bool {
    let part = arguments.text("contains").to_lowercase();
    move |name: &str| part.is_empty() || name.to_lowercase().contains(&part)
}
