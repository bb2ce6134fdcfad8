//! Spans, log lines and exemplars of a tenant from which links are tried.
use std::collections::{BTreeMap, BTreeSet};

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use regex::Regex;
use reqwest::{Method, StatusCode};
use serde_json::Value as Json;
use trine_protocol::links::Links;

use super::link::{self, TRACE_ID, TRACE_ID_PATTERN};
use crate::client::{Client, Failure};

/// Most starts from which one way is tried.
const TRIES_MAX: usize = 8;
/// Lines of one query, among which the starts are chosen.
const LINES_MAX: &str = "200";
/// Metrics whose exemplars are read, and the time before the newest span in which they are searched.
const EXEMPLAR_METRICS_MAX: usize = 8;
const EXEMPLARS_MS: i64 = 5 * 60_000;
const DURATIONS: &str = r#"{__name__=~".*(duration|latency).*", __name__!~".*_(sum|count|total)"}"#;

/// Values of the variables of a link, at a time.
#[derive(Clone, Debug)]
pub(super) struct Start {
    pub(super) time_ms: i64,
    pub(super) variables: BTreeMap<String, String>,
}

#[derive(Debug)]
pub(super) struct Line {
    pub(super) time_ms: i64,
    /// Labels and structured metadata.
    pub(super) labels: Json,
    text: String,
}

#[derive(Debug, Default)]
pub(super) struct Starts {
    /// One span for each resource of some traces.
    pub(super) spans: Vec<Start>,
    pub(super) lines: Vec<Line>,
    /// Labels of exemplars.
    exemplars: Vec<Json>,
}

impl Starts {
    pub(super) async fn read(client: &Client, links: &Links, range_ms: (i64, i64)) -> Result<Self, Failure> {
        let mut starts = Self::default();
        let field = links.trace_id.log_field.as_deref();
        if let Some(all) = link::all_lines(links) {
            // Lines with trace ids are asked for apart, because they may be rare.
            let filters = [String::new(), format!("|~ `{TRACE_ID_PATTERN}`")];
            for filter in filters.into_iter().chain(field.map(|field| format!("| {field}!=\"\""))) {
                starts.lines.extend(lines(client, &format!("{all} {filter}"), range_ms, LINES_MAX).await?);
            }
        }
        // Traces that lines name come first, because only they can show that the way back works.
        let mut ids = starts.ids_in_lines(field);
        ids.extend(field.map(|_| starts.ids_in_lines(None)).unwrap_or_default());
        ids.extend(newest_traces(client, range_ms).await?);
        for id in ids {
            starts.spans.extend(spans_of(client, &id).await?);
        }
        if let Some(newest_ms) = starts.spans.iter().map(|span| span.time_ms).max() {
            starts.exemplars =
                exemplars(client, (newest_ms - EXEMPLARS_MS, range_ms.1.min(newest_ms + 60_000))).await?;
        }
        Ok(starts)
    }

    /// Some trace ids that lines have in a field, or else in their text.
    pub(super) fn ids_in_lines(&self, field: Option<&str>) -> Vec<String> {
        match field {
            Some(field) => some_ids(self.lines.iter().filter_map(|line| line.labels[field].as_str())),
            None => {
                let pattern = Regex::new(TRACE_ID_PATTERN).ok();
                some_ids(
                    self.lines.iter().filter_map(|line| Some(pattern.as_ref()?.captures(&line.text)?.get(1)?.as_str())),
                )
            }
        }
    }

    pub(super) fn ids_in_exemplars(&self, label: &str) -> Vec<String> {
        some_ids(self.exemplars.iter().filter_map(|labels| labels[label].as_str()))
    }
}

/// Some of the items, evenly spread, because neighbours are alike: the newest lines may all be ahead of their traces.
pub(super) fn some_of<T>(items: Vec<T>) -> Vec<T> {
    let step = items.len().div_ceil(TRIES_MAX).max(1);
    items.into_iter().step_by(step).collect()
}

fn some_ids<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let is_id = |text: &&str| (1..=32).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    some_of(texts.filter(is_id).filter(|id| seen.insert(*id)).map(str::to_owned).collect())
}

pub(super) fn seconds(time_ms: i64) -> String {
    format!("{:.3}", time_ms as f64 / 1000.0)
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

pub(super) async fn lines(
    client: &Client,
    query: &str,
    range_ms: (i64, i64),
    limit: &str,
) -> Result<Vec<Line>, Failure> {
    let (start, end) = (seconds(range_ms.0), seconds(range_ms.1));
    let parameters = [("query", query), ("start", &start), ("end", &end), ("limit", limit)];
    let answer: Json = client.get("/loki/api/v1/query_range", &parameters).await?;
    let entries =
        items(&answer["data"]["result"]).flat_map(|stream| items(&stream["values"]).map(move |entry| (stream, entry)));
    let line = |(stream, entry): (&Json, &Json)| {
        let time_ms = entry[0].as_str()?.parse::<i64>().ok()? / 1_000_000;
        Some(Line { time_ms, labels: stream["stream"].clone(), text: entry[1].as_str()?.to_owned() })
    };
    Ok(entries.filter_map(line).collect())
}

async fn newest_traces(client: &Client, (start_ms, end_ms): (i64, i64)) -> Result<Vec<String>, Failure> {
    let (start, end) = ((start_ms / 1000).to_string(), (end_ms / 1000 + 1).to_string());
    let found: Json =
        client.get("/api/search", &[("q", "{}"), ("start", &start), ("end", &end), ("limit", "100")]).await?;
    let ids: Vec<String> =
        items(&found["traces"]).filter_map(|t| Some(format!("{:0>32}", t["traceID"].as_str()?))).collect();
    Ok(some_ids(ids.iter().map(String::as_str)))
}

/// One span for each resource of a trace. None if no trace has the id, which must be hexadecimal.
pub(super) async fn spans_of(client: &Client, id: &str) -> Result<Vec<Start>, Failure> {
    let request = client.request(Method::GET, &format!("/api/traces/{id}")).header("accept", "application/protobuf");
    let trace: TracesData = match client.send(request).await {
        Err(failure) if failure.has_status(StatusCode::NOT_FOUND) => return Ok(Vec::new()),
        answer => answer?.protobuf()?,
    };
    let mut starts = Vec::new();
    for resource in trace.resource_spans {
        let Some(span) = resource.scope_spans.iter().flat_map(|scope| &scope.spans).next() else { continue };
        let mut variables = BTreeMap::from([(TRACE_ID.to_owned(), id.to_ascii_lowercase())]);
        for attribute in resource.resource.iter().flat_map(|resource| &resource.attributes) {
            if let Some(Value::StringValue(text)) = attribute.value.as_ref().and_then(|any| any.value.as_ref()) {
                variables.insert(link::span_variable(&attribute.key), text.clone());
            }
        }
        starts.push(Start { time_ms: (span.start_time_unix_nano / 1_000_000) as i64, variables });
    }
    Ok(starts)
}

async fn exemplars(client: &Client, range_ms: (i64, i64)) -> Result<Vec<Json>, Failure> {
    let (start, end) = (seconds(range_ms.0), seconds(range_ms.1.max(range_ms.0)));
    let names: Json = client
        .get("/api/v1/label/__name__/values", &[("match[]", DURATIONS), ("start", &start), ("end", &end)])
        .await?;
    let mut names: Vec<&Json> = items(&names["data"]).collect();
    // Metrics from traces come first, because they always have exemplars.
    names.sort_by_key(|name| !name.as_str().is_some_and(|name| name.starts_with("traces_spanmetrics_")));
    let mut found = Vec::new();
    for name in names.into_iter().take(EXEMPLAR_METRICS_MAX) {
        let query = format!("{{__name__={name}}}");
        let answer: Json =
            client.get("/api/v1/query_exemplars", &[("query", &query), ("start", &start), ("end", &end)]).await?;
        let all = items(&answer["data"]).flat_map(|series| items(&series["exemplars"]));
        found.extend(some_of(all.collect()).into_iter().map(|exemplar| exemplar["labels"].clone()));
    }
    Ok(found)
}
