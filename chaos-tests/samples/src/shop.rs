//! Traces of a web shop: a customer's journey over two services.
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::outside;

const TRACES: usize = 300;
const MS: u64 = 1_000_000;
/// Start of the first journey, ns since 1970.
const START_NS: u64 = 1_795_220_900_000 * MS;
const SERVICES: [&str; 3] = ["load", "shop", "stock"];

/// Returns requests for `/v1/traces`, one OTLP/JSON document per line: a recording of the outside corpora, or made-up ones.
///
/// Both have 300 traces. Each is a `user journey` that looks items up in the service `stock` and pays in the service `shop`.
#[track_caller]
pub fn shop() -> String {
    let Some(path) = outside("data/otlp/shop.jsonl", "used made-up traces") else { return made_up() };
    std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("read {}: {e}", path.display()))
}

/// Spans of the three services, in the order of [`SERVICES`].
type Spans = [Vec<Value>; 3];

fn made_up() -> String {
    let mut random = StdRng::seed_from_u64(7);
    let mut lines = Vec::new();
    for first in (0..TRACES).step_by(20) {
        let mut spans = Spans::default();
        (first..first + 20).for_each(|n| journey(START_NS + n as u64 * 150 * MS, &mut random, &mut spans));
        let resources: Vec<Value> =
            SERVICES.iter().zip(spans).map(|(service, spans)| resource(service, &spans)).collect();
        lines.push(json!({"resourceSpans": resources}).to_string());
    }
    lines.join("\n")
}

fn resource(service: &str, spans: &[Value]) -> Value {
    let attributes = attributes(&[("telemetry.sdk.language", json!("python")), ("service.name", json!(service))]);
    json!({"resource": {"attributes": attributes}, "scopeSpans": [{"scope": {"name": service}, "spans": spans}]})
}

fn attributes(pairs: &[(&str, Value)]) -> Value {
    let value = |value: &Value| match value {
        Value::Number(number) if number.is_f64() => json!({"doubleValue": number}),
        Value::Number(number) => json!({"intValue": number.to_string()}),
        Value::Null | Value::Bool(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => {
            json!({"stringValue": value})
        }
    };
    pairs.iter().map(|(key, v)| json!({"key": key, "value": value(v)})).collect()
}

/// A span in the making: trace id, start, and the stretch of time that its children may use.
struct Parent<'a> {
    trace: &'a str,
    span: String,
    start_ns: u64,
}

impl Parent<'_> {
    /// Makes a span that begins `after_ns` behind its parent.
    fn child(
        &self,
        id: u64,
        name: &str,
        kind: u8,
        (after_ns, length_ns): (u64, u64),
        pairs: &[(&str, Value)],
    ) -> Value {
        let start_ns = self.start_ns + after_ns;
        json!({
            "traceId": self.trace, "spanId": format!("{id:016x}"), "parentSpanId": self.span, "name": name, "kind": kind,
            "startTimeUnixNano": start_ns.to_string(), "endTimeUnixNano": (start_ns + length_ns).to_string(),
            "attributes": attributes(pairs), "status": {},
        })
    }
}

/// Adds a trace: a root, one or two look-ups of two levels each with a database query below, and a payment.
fn journey(start_ns: u64, random: &mut StdRng, [load, shop, stock]: &mut Spans) {
    let trace = format!("{:032x}", random.random::<u128>() | 1);
    let (lookups, is_slow, fails) = (random.random_range(1..3), random.random_ratio(1, 3), random.random_ratio(1, 8));
    let mut id = || random.random::<u64>() | 1;
    let root = id();
    let unit_ns = if is_slow { 30 * MS } else { 2 * MS } + id() % MS;
    let below = |span: u64, start_ns: u64| Parent { trace: &trace, span: format!("{span:016x}"), start_ns };
    let status = |span: &mut Value| {
        span["attributes"].as_array_mut().into_iter().for_each(|all| {
            all.push(json!({"key": "http.status_code", "value": {"intValue": if fails { "500" } else { "200" }}}));
        });
        if fails {
            span["status"] = json!({"code": 2});
        }
    };
    let mut top = Parent { trace: &trace, span: String::new(), start_ns }.child(
        root,
        "user journey",
        1,
        (0, (lookups + 1) * unit_ns),
        &[("user.id", json!(id() % 50))],
    );
    top.as_object_mut().map(|fields| fields.remove("parentSpanId"));
    load.push(top);
    for n in 0..lookups {
        let (client, server, query) = (id(), id(), id());
        let at = start_ns + n * unit_ns;
        let get = [("http.method", json!("GET"))];
        load.push(below(root, at).child(client, "GET", 3, (0, unit_ns), &get));
        let mut answer = below(client, at).child(server, "GET /stock", 2, (unit_ns / 8, unit_ns * 3 / 4), &get);
        status(&mut answer);
        stock.push(answer);
        let rows = [("db.system", json!("sqlite")), ("db.rows", json!(id() % 4))];
        stock.push(below(server, at).child(query, "SELECT stock", 3, (unit_ns / 4, unit_ns / 4), &rows));
    }
    let (client, server, price) = (id(), id(), id());
    let at = start_ns + lookups * unit_ns;
    let post = [("http.method", json!("POST"))];
    load.push(below(root, at).child(client, "POST", 3, (0, unit_ns), &post));
    let mut answer = below(client, at).child(server, "POST /checkout", 2, (unit_ns / 8, unit_ns * 3 / 4), &post);
    status(&mut answer);
    if fails {
        let message = attributes(&[("exception.message", json!("the card was declined"))]);
        answer["events"] = json!([{"timeUnixNano": at.to_string(), "name": "exception", "attributes": message}]);
    }
    shop.push(answer);
    let mut priced =
        below(server, at).child(price, "price", 1, (unit_ns / 4, unit_ns / 4), &[("items", json!(lookups))]);
    let total = attributes(&[("total", json!(id() as f64 % 100.0 + 0.5))]);
    priced["events"] = json!([{"timeUnixNano": at.to_string(), "name": "priced", "attributes": total}]);
    shop.push(priced);
}
