//! A model of Tempo's search, lookup and list of services. Like a Tempo before 2.10, it answers searches in JSON.
use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use trine_test_kit::now_ms;
use xxhash_rust::xxh3::xxh3_64;

use super::data::{NS, Part, encoded};
use super::number;
use crate::switching::source::{Answer, Request, Source};

/// A part is found from this long before its end on.
const SLACK_NS: u64 = 120 * NS;
/// Newest time that searches leave out.
const CUTOFF_S: u64 = 30;

pub(super) struct Model {
    /// The parts of each trace, oldest first. The hash of the id keeps pages from having an order of time.
    traces: BTreeMap<(u64, String), Vec<Part>>,
    /// Size to which pages are cut without a word.
    pub(super) hidden_limit: u64,
}

fn key(id: &str) -> (u64, String) {
    (xxh3_64(id.as_bytes()), id.to_owned())
}

impl Model {
    pub(super) fn of(parts: Vec<Part>) -> Self {
        let mut traces: BTreeMap<_, Vec<Part>> = BTreeMap::new();
        for part in parts {
            traces.entry(key(hex::encode(&part.spans[0].trace_id).trim_start_matches('0'))).or_default().push(part);
        }
        Self { traces, hidden_limit: u64::MAX }
    }

    pub(super) async fn serve(self) -> Source {
        Source::answering(move |request| {
            let mut body = Vec::new();
            match request.target.strip_prefix("/api/v2/traces/") {
                Some(id) => prost::encoding::bytes::encode(1, &encoded(&self.traces[&key(id)]), &mut body),
                None if request.target.starts_with("/api/v2/search/tag/") => body = self.services(request).into(),
                None => body = self.search(request).into(),
            }
            Answer { status: 200, headers: Vec::new(), body }
        })
        .await
    }

    fn services(&self, request: &Request) -> String {
        let times_ns = number(request, "start") * NS..=number(request, "end") * NS;
        let is_in_range = |part: &&Part| part.spans.iter().any(|span| times_ns.contains(&span.start_time_unix_nano));
        let names: BTreeSet<_> = self.traces.values().flatten().filter(is_in_range).map(|part| part.service).collect();
        let values: Vec<_> = names.iter().map(|name| json!({"type": "string", "value": name})).collect();
        json!({"tagValues": values}).to_string()
    }

    fn search(&self, request: &Request) -> String {
        let from_ns = number(request, "start") * NS;
        let to_ns = number(request, "end").min(now_ms() as u64 / 1000 - CUTOFF_S) * NS;
        let query = request.parameter("q").unwrap();
        let listed = |id: &str, part: &Part| {
            let start_ns = part.spans.iter().map(|span| span.start_time_unix_nano).min()?;
            let end_ns = part.spans.iter().map(|span| span.end_time_unix_nano).max()?;
            (start_ns.max(end_ns - SLACK_NS) <= to_ns && end_ns >= from_ns && matches(&query, id, part.service)).then(
                || json!({"traceID": id, "rootServiceName": part.service, "startTimeUnixNano": start_ns.to_string()}),
            )
        };
        let traces = self.traces.iter().filter_map(|((_, id), parts)| parts.iter().find_map(|part| listed(id, part)));
        let traces: Vec<_> = traces.take(number(request, "limit").min(self.hidden_limit) as usize).collect();
        json!({"traces": traces, "metrics": {"completedJobs": 3, "totalJobs": 3}}).to_string()
    }
}

/// Whether a trace fulfils all conditions on its id and its service.
fn matches(query: &str, id: &str, service: &str) -> bool {
    query.trim_matches(['{', '}', ' ']).split_terminator(" && ").all(|condition| {
        let (left, text) = condition.split_once("= ").unwrap();
        let value = if left.starts_with("trace:id") { id } else { service };
        (serde_json::from_str::<String>(text).unwrap() == value) != left.ends_with('!')
    })
}
