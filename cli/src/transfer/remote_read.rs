//! Requests for samples, and the labels that remote read adds to its answers.
use std::collections::BTreeMap;

use reqwest::RequestBuilder;
use serde::Deserialize;
use serde_json::Value as Json;
use trine_protocol::remote_read::{LabelMatcher, Query, ReadRequest};
use trine_protocol::snappy;
use trine_store::index::{MatchOp, Matcher};

use super::Range;

/// Form of the answer to a remote read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Form {
    Samples = 0,
    StreamedChunks = 1,
}

/// Makes a `POST` to `/api/v1/read` ask for the series of each set of matchers.
pub(crate) fn request(post: RequestBuilder, sets: &[Vec<Matcher>], range: Range, form: Form) -> RequestBuilder {
    let matcher = |m: &Matcher| LabelMatcher { kind: kind(m.op), name: m.name.clone(), value: m.value.clone() };
    let query = |set: &Vec<Matcher>| Query {
        start_timestamp_ms: range.start_ms,
        end_timestamp_ms: range.end_ms,
        matchers: set.iter().map(matcher).collect(),
    };
    let message = ReadRequest { queries: sets.iter().map(query).collect(), accepted_response_types: vec![form as i32] };
    post.header("content-type", "application/x-protobuf")
        .header("content-encoding", "snappy")
        .header("x-prometheus-remote-read-version", "0.1.0")
        .body(snappy::body(&message))
}

fn kind(op: MatchOp) -> i32 {
    match op {
        MatchOp::Eq => 0,
        MatchOp::NotEq => 1,
        MatchOp::Regex => 2,
        MatchOp::NotRegex => 3,
    }
}

/// A range as parameters of Prometheus' HTTP API.
pub(crate) fn times(range: Range) -> Vec<(&'static str, String)> {
    vec![("start", seconds(range.start_ms)), ("end", seconds(range.end_ms))]
}

pub(crate) fn seconds(time_ms: i64) -> String {
    format!("{:.3}", time_ms as f64 / 1000.0)
}

/// Matchers in PromQL, which has all escapes of JSON's strings.
pub(crate) fn selector(matchers: &[Matcher]) -> String {
    let name = |name: &str| if is_plain(name) { name.to_owned() } else { Json::from(name).to_string() };
    let text = |m: &Matcher| format!("{}{}{}", name(&m.name), m.op.as_str(), Json::from(m.value.as_str()));
    format!("{{{}}}", matchers.iter().map(text).collect::<Vec<_>>().join(","))
}

/// Whether the name of a label needs neither quotes nor escapes.
pub(crate) fn is_plain(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Labels that a configuration of Prometheus adds to all series.
pub(crate) fn external_labels(yaml: &str) -> Vec<(String, String)> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Configuration {
        global: Global,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Global {
        external_labels: BTreeMap<String, String>,
    }
    // Prometheus prints `global` first. The other sections may be larger than the parser's limits.
    let starts_section = |offset: &usize| yaml[offset + 1..].starts_with(|c: char| c.is_ascii_alphabetic());
    let end = yaml.match_indices('\n').map(|(offset, _)| offset).find(starts_section);
    let end = end.filter(|_| yaml.starts_with("global:")).map_or(yaml.len(), |offset| offset + 1);
    let configuration: Configuration = trine_query::go::yaml::read(&yaml[..end]).unwrap_or_default();
    configuration.global.external_labels.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_are_added_are_known() {
        let yaml = "global:\n  scrape_interval: 1m\n  external_labels:\n    \"cluster\": \"ea\\\"st\"\n    \"b\": \"\"\nother: x\n";
        let pairs = [("b", ""), ("cluster", "ea\"st")].map(|(n, v)| (n.to_owned(), v.to_owned()));
        assert_eq!(external_labels(yaml), pairs);
        assert_eq!(external_labels("global:\n  scrape_interval: 1m\n"), []);
    }

    #[test]
    fn any_text_stays_text_in_a_selector() {
        let text = "\"} or {a=\\\n\r\u{1b}ä😀";
        let matchers = [Matcher::equal("k8s.pod", text), Matcher::any_of("b", [text, "a|b"])];
        assert_eq!(trine_query::promql::parse_selector(&selector(&matchers)).unwrap(), matchers);
    }
}
