//! Lines, spans and samples of one hour, as clients send them: in order, late, repeated, and with many at one time.
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::Http;

/// Rounds that a tenant writes, with a flush behind each.
const ROUNDS: usize = 3;
/// Requests of each signal in a round.
const REQUESTS: i64 = 4;
const SECOND_NS: i64 = 1_000_000_000;

/// A request that writes something.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    path: &'static str,
    headers: &'static [(&'static str, &'static str)],
    body: Vec<u8>,
}

/// Requests by round, in the order in which they are sent.
#[derive(Debug)]
pub(crate) struct Data(Vec<Vec<Request>>);

impl Data {
    pub(crate) fn generate(start_ms: i64, rng: &mut StdRng) -> Self {
        let mut rounds = Vec::new();
        for round in 0..ROUNDS as i64 {
            let mut requests: Vec<Request> = Vec::new();
            for number in 0..REQUESTS {
                // Each request has some minutes of the hour, and overlaps with its neighbours.
                let second = (round * REQUESTS + number) * 240;
                requests.push(json_request("/loki/api/v1/push", &logs(start_ms, second, rng)));
                requests.push(json_request("/v1/traces", &spans(start_ms, second, rng)));
                requests.push(samples(start_ms, second, rng));
                if rng.random_range(0..3) == 0 {
                    requests.push(requests[rng.random_range(0..requests.len())].clone());
                }
            }
            rounds.push(requests);
        }
        Self(rounds)
    }

    pub(crate) fn rounds(&self) -> impl Iterator<Item = &Vec<Request>> {
        self.0.iter()
    }
}

pub(crate) async fn send(http: &Http, tenant: &str, request: &Request) {
    let headers: Vec<(&str, &str)> =
        [("x-scope-orgid", tenant)].into_iter().chain(request.headers.iter().copied()).collect();
    let reply = http.post(request.path, &headers, request.body.clone()).await;
    assert!((200..300).contains(&reply.status), "{}: {} {}", request.path, reply.status, reply.text());
}

fn json_request(path: &'static str, body: &Value) -> Request {
    Request { path, headers: &[("content-type", "application/json")], body: body.to_string().into_bytes() }
}

/// Whole seconds of a request, in no order; some come more than once.
fn seconds(from: i64, count: usize, rng: &mut StdRng) -> Vec<i64> {
    (0..count).map(|_| (from + rng.random_range(-60..300)).clamp(0, 3599)).collect()
}

fn logs(start_ms: i64, from: i64, rng: &mut StdRng) -> Value {
    let streams: Vec<Value> = (0..4)
        .map(|n| {
            let app = ["shop", "cart", "mail", "late"][n];
            // One stream has a label of its own in some requests only, and one comes now and then.
            let env = ["prod", "dev"][rng.random_range(0..2)];
            let mut labels = json!({"app": app, "env": env});
            if from % 960 == 0 && n == 1 {
                labels["rare"] = json!(format!("r{from}"));
            }
            let count = if n == 3 { 1 } else { 12 };
            let lines = seconds(from, count, rng).into_iter().map(|second| {
                let time = start_ms * 1_000_000 + second * SECOND_NS;
                let (status, took) = ([200, 404, 500][rng.random_range(0..3)], rng.random_range(1..900));
                let line = match rng.random_range(0..3) {
                    0 => json!({"status": status, "took": format!("{took}ms"), "level": "info"}).to_string(),
                    1 => format!("level=error status={status} took={took}ms user=u{}", rng.random_range(0..5)),
                    _ => format!("GET /item/{} {status}", rng.random_range(0..9)),
                };
                json!([time.to_string(), line, {"pod": format!("p{}", rng.random_range(0..4)), "at": format!("m{}", second / 600)}])
            });
            json!({"stream": labels, "values": lines.collect::<Vec<_>>()})
        })
        .collect();
    json!({ "streams": streams })
}

fn text(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

fn spans(start_ms: i64, from: i64, rng: &mut StdRng) -> Value {
    let resources: Vec<Value> = (0..3)
        .map(|n| {
            let service = ["front", "cart", "pay"][n];
            let spans = seconds(from, 8, rng).into_iter().map(|second| {
                let time = start_ms * 1_000_000 + second * SECOND_NS + rng.random_range(0..SECOND_NS);
                let trace = rng.random_range(1..40u8);
                let status = [200, 404, 500][rng.random_range(0..3)];
                let mut attributes = vec![
                    json!({"key": "http.status_code", "value": {"intValue": status.to_string()}}),
                    text("route", ["/a", "/b", "/c"][rng.random_range(0..3)]),
                ];
                // An attribute that spans have only in some minutes.
                attributes.push(text(&format!("minute.{}", second / 600), "x"));
                json!({
                    "traceId": format!("{trace:032x}"), "spanId": format!("{:016x}", rng.random::<u64>() | 1),
                    "name": format!("{service} {}", rng.random_range(0..4)), "kind": rng.random_range(1..5),
                    "startTimeUnixNano": time.to_string(), "endTimeUnixNano": (time + rng.random_range(1..SECOND_NS)).to_string(),
                    "attributes": attributes, "status": {"code": rng.random_range(0..3)},
                    "events": [{"timeUnixNano": time.to_string(), "name": "e", "attributes": [text("event.kind", service)]}],
                })
            });
            let spans: Vec<Value> = spans.collect();
            let resource = json!({"attributes": [text("service.name", service), text("part", &format!("p{}", from / 960))]});
            json!({"resource": resource, "scopeSpans": [{"scope": {"name": "lib", "version": "1"}, "spans": spans}]})
        })
        .collect();
    json!({ "resourceSpans": resources })
}

fn samples(start_ms: i64, from: i64, rng: &mut StdRng) -> Request {
    let mut timeseries = Vec::new();
    for (name, step_s, series) in [("up", 15, 3), ("requests_total", 30, 4), ("rare_total", 900, 2)] {
        for n in 0..series {
            let pairs = [("__name__", name.to_owned()), ("instance", format!("i{n}")), ("job", format!("j{}", n % 2))];
            let mut labels: Vec<Label> =
                pairs.into_iter().map(|(name, value)| Label { name: name.into(), value }).collect();
            if name == "rare_total" {
                labels.push(Label { name: "minute".into(), value: format!("m{}", from / 600) });
            }
            let times = (from..from + 240).filter(|second| second % step_s == 0);
            let samples = times
                .map(|second| Sample { value: rng.random_range(0..1000).into(), timestamp: start_ms + second * 1000 });
            timeseries.push(TimeSeries { labels, samples: samples.collect(), ..TimeSeries::default() });
        }
    }
    timeseries.retain(|series| !series.samples.is_empty());
    let body = snappy::body(&WriteRequest::of(timeseries));
    let headers = &[("content-type", "application/x-protobuf"), ("content-encoding", "snappy")];
    Request { path: "/api/v1/write", headers, body }
}
