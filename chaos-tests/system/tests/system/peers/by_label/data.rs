//! The data of the differential tests, spread over three teams. Hidden names, values and lines have a marker.
use std::collections::BTreeMap;

use rand::rngs::StdRng;
use serde_json::{Value, json};
use trine_protocol::remote_write::{Exemplar, Label, Metadata, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Http, now_ms};

use crate::{differential, differential_logs, differential_traces};

/// Names of the tenants. They occur in no data.
pub(super) const SHARED: &str = "tenant-shared";
pub(super) const SOLO: &str = "tenant-solo";
pub(super) const MARKER: &str = "zq7hidden";
/// The first team is visible. The last one lacks the label of the selectors.
pub(super) const TEAMS: [(&str, &str); 3] = [("team", "shop"), ("team", "shop-zq7hidden"), ("zq7hidden", "shop")];

/// For the id of each trace, the team and the start in ns of its first span. A visible span goes before the hidden ones.
type Traces = BTreeMap<String, (usize, i64)>;

fn tenants_of(team: usize) -> &'static [&'static str] {
    if team == 0 { &[SHARED, SOLO] } else { &[SHARED] }
}

/// Adds the marker to a text of a hidden team.
pub(super) fn marked(team: usize, text: &str) -> String {
    if team == 0 { text.to_owned() } else { format!("{text}_{MARKER}") }
}

pub(super) async fn post(http: &Http, team: usize, path: &str, body: &Value) {
    for tenant in tenants_of(team) {
        let headers = [("x-scope-orgid", *tenant), ("content-type", "application/json")];
        http.post(path, &headers, body.to_string().into()).await.success().expect(path);
    }
}

pub(super) async fn post_samples(http: &Http, team: usize, mut request: WriteRequest) {
    for series in &mut request.timeseries {
        series.labels.push(Label::new(TEAMS[team].0, TEAMS[team].1));
        series.labels.sort_by(|a, b| a.name.cmp(&b.name));
    }
    for tenant in tenants_of(team) {
        let headers =
            [("x-scope-orgid", *tenant), ("content-encoding", "snappy"), ("content-type", "application/x-protobuf")];
        http.post("/api/v1/write", &headers, snappy::body(&request)).await.success().unwrap();
    }
}

/// Writes all signals from `start_s` on, and returns the ids of the traces.
pub(super) async fn write(http: &Http, start_s: i64, rng: &mut StdRng) -> Vec<String> {
    let traces = write_spans(http, start_s, rng).await;
    for team in 0..TEAMS.len() {
        write_samples(http, team, start_s * 1000, rng).await;
        write_lines(http, team, start_s * 1_000_000_000, &traces, rng).await;
    }
    traces.into_keys().collect()
}

async fn write_samples(http: &Http, team: usize, start_ms: i64, rng: &mut StdRng) {
    let all = differential::data::generate(start_ms, rng);
    for slice in differential::data::slices(&all, start_ms, 2) {
        post_samples(http, team, WriteRequest::of(slice)).await;
    }
    let own = marked(team, "orders");
    let series = [&own, "traced"].into_iter().flat_map(|name| {
        [start_ms + 60_000, now_ms()].map(|timestamp| {
            let labels = [("__name__", name), ("app", "traced"), ("service", "shop"), ("pod", &marked(team, "p"))];
            let exemplar = Exemplar { labels: vec![Label::new("trace_id", &marked(team, "1"))], value: 1.0, timestamp };
            TimeSeries { exemplars: vec![exemplar], ..TimeSeries::of(&labels, 1.0, timestamp) }
        })
    });
    // A gauge has no series with a suffix, so the visible `requests_total` must not reveal the hidden `requests`.
    let families = [own.clone()].into_iter().chain((team > 0).then(|| "requests".to_owned()));
    let metadata =
        families.map(|name| Metadata { kind: 2, name, help: marked(team, "help"), unit: String::new() }).collect();
    post_samples(http, team, WriteRequest { timeseries: series.collect(), metadata }).await;
}

async fn write_lines(http: &Http, team: usize, start_ns: i64, traces: &Traces, rng: &mut StdRng) {
    let mut streams = Vec::new();
    for mut stream in differential_logs::data::generate(start_ns, rng).into_iter().flat_map(|batch| batch.streams) {
        stream.labels.insert(TEAMS[team].0.to_owned(), TEAMS[team].1.to_owned());
        let values = stream.entries.into_iter().map(|mut entry| {
            if team > 0 {
                // Only the labels of the stream count.
                entry.metadata.extend([("team".to_owned(), "shop".to_owned()), (marked(1, "key"), MARKER.to_owned())]);
                entry.line = format!("{} team=shop {MARKER}={MARKER}", entry.line);
            }
            json!([entry.time_ns.to_string(), entry.line, entry.metadata])
        });
        streams.push(json!({"stream": stream.labels, "values": Vec::from_iter(values)}));
    }
    // Only lines near their trace are kept with it. At the time of a visible span, hidden spans do not decide that.
    let lines = traces
        .iter()
        .skip(team)
        .step_by(2)
        .map(|(id, (_, time_ns))| json!([time_ns.to_string(), marked(team, "order paid"), {"trace_id": id}]));
    let labels =
        json!({"app": "traced", "service_name": "shop", "pod": marked(team, "p"), TEAMS[team].0: TEAMS[team].1});
    streams.push(json!({"stream": labels, "values": Vec::from_iter(lines)}));
    for some in streams.chunks(100) {
        post(http, team, "/loki/api/v1/push", &json!({"streams": some})).await;
    }
}

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

/// Gives each span to a team by its id, so that most traces cross teams.
async fn write_spans(http: &Http, start_s: i64, rng: &mut StdRng) -> Traces {
    let mut traces = Traces::new();
    for request in differential_traces::spans::requests(start_s * 1000, 0.9, rng) {
        for (team, (_, namespace)) in TEAMS.into_iter().enumerate() {
            let mut request = request.clone();
            for resource in request["resourceSpans"].as_array_mut().unwrap() {
                let key = if team == 2 { MARKER } else { "k8s.namespace.name" };
                let attributes = resource["resource"]["attributes"].as_array_mut().unwrap();
                attributes.push(attribute(key, namespace));
                if team == 1 {
                    attributes[0] = attribute("service.name", MARKER);
                }
                let spans = resource["scopeSpans"][0]["spans"].as_array_mut().unwrap();
                spans.retain(|span| team_of(span) == team);
                for span in spans.iter() {
                    let place = (team, span["startTimeUnixNano"].as_str().unwrap().parse().unwrap());
                    let first = traces.entry(span["traceId"].as_str().unwrap().to_owned()).or_insert(place);
                    *first = place.min(*first);
                }
                spans.iter_mut().filter(|_| team > 0).for_each(hide);
            }
            post(http, team, "/v1/traces", &request).await;
        }
    }
    traces
}

/// Some traces are wholly hidden, and some wholly visible.
fn team_of(span: &Value) -> usize {
    let id = usize::from_str_radix(span["spanId"].as_str().unwrap(), 16).unwrap();
    match (id >> 8) % 10 {
        0 => 1,
        1 | 2 => 0,
        _ => [0, 1, 0, 0, 2, 0, 0][id % 7],
    }
}

fn hide(span: &mut Value) {
    // Only the attributes of the resource count.
    let attributes = [attribute("k8s.namespace.name", "shop"), attribute("team", "shop"), attribute(MARKER, MARKER)];
    span["attributes"].as_array_mut().unwrap().extend(attributes);
    let event =
        json!({"timeUnixNano": span["startTimeUnixNano"], "name": MARKER, "attributes": [attribute(MARKER, "1")]});
    span["events"].as_array_mut().unwrap().push(event);
    if span["name"] == "query" {
        (span["name"], span["status"]["message"]) = (MARKER.into(), MARKER.into());
    }
}
