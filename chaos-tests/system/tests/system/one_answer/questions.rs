//! The questions about all three signals, over ranges that hold the whole hour, cut it, or lie between its data.
use std::fmt;

use serde_json::Value;

/// A request that reads something.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) path: String,
    pub(crate) params: Vec<(&'static str, String)>,
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path)?;
        self.params.iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// Seconds of the hour at which ranges begin and end.
const RANGES: [(i64, i64); 5] = [(0, 3600), (600, 1800), (1801, 1830), (2400, 2401), (-600, 60)];

/// Questions about logs: path behind `/loki/api/v1/`, and parameters.
const LOGS: [(&str, &[(&str, &str)]); 27] = [
    ("labels", &[]),
    ("labels", &[("query", r#"{app="cart"}"#)]),
    ("label/rare/values", &[]),
    ("label/env/values", &[("query", r#"{app=~"shop|late"}"#)]),
    ("series", &[("match[]", r#"{app!=""}"#)]),
    ("index/stats", &[("query", r#"{app=~".+"}"#)]),
    ("index/volume", &[("query", r#"{app=~".+"}"#)]),
    ("index/volume", &[("query", r#"{app=~".+"}"#), ("aggregateBy", "labels")]),
    ("index/volume", &[("query", r#"{env="prod"}"#), ("targetLabels", "app")]),
    ("index/volume_range", &[("query", r#"{app=~".+"}"#), ("step", "300")]),
    ("index/volume_range", &[("query", r#"{app=~".+"}"#), ("step", "77"), ("aggregateBy", "labels")]),
    ("detected_labels", &[]),
    ("detected_fields", &[("query", r#"{app="shop"}"#)]),
    ("detected_field/status/values", &[("query", r#"{app="cart"}"#)]),
    ("query_range", &[("query", r#"{app=~".+"}"#), ("limit", "5000")]),
    ("query_range", &[("query", r#"{app=~".+"}"#), ("limit", "7")]),
    ("query_range", &[("query", r#"{app=~".+"}"#), ("limit", "7"), ("direction", "forward")]),
    ("query_range", &[("query", r#"{app="shop"} |= "status" | json | status>=404"#), ("limit", "50")]),
    ("query_range", &[("query", r#"{app="shop"} | pod="p1""#), ("limit", "50")]),
    ("query_range", &[("query", r#"{app=~".+"} | at="m2" | logfmt | level="error""#), ("limit", "50")]),
    ("query_range", &[("query", r#"sum by (app) (count_over_time({app=~".+"}[1m]))"#), ("step", "60")]),
    ("query_range", &[("query", r#"sum by (pod, env) (bytes_over_time({app="cart"}[5m]))"#), ("step", "120")]),
    ("query_range", &[("query", r#"rate({app="mail"}[2m])"#), ("step", "60")]),
    (
        "query_range",
        &[
            ("query", r#"max_over_time({app="shop"} | logfmt | unwrap duration(took) | __error__="" [5m]) by (user)"#),
            ("step", "300"),
        ],
    ),
    (
        "query_range",
        &[
            ("query", r#"topk(2, sum by (status) (count_over_time({app=~".+"} | logfmt | __error__="" [10m])))"#),
            ("step", "600"),
        ],
    ),
    (
        "query_range",
        &[
            ("query", r#"first_over_time({app="shop"} | logfmt | unwrap status | __error__="" [10m]) by (pod)"#),
            ("step", "600"),
        ],
    ),
    ("query_range", &[("query", r#"absent_over_time({app="late"}[1m])"#), ("step", "60")]),
];

/// Questions about metrics: path behind `/api/v1/`, and parameters.
const METRICS: [(&str, &[(&str, &str)]); 13] = [
    ("labels", &[]),
    ("labels", &[("match[]", "rare_total")]),
    ("label/__name__/values", &[]),
    ("label/minute/values", &[]),
    ("label/instance/values", &[("match[]", r#"{job="j1"}"#)]),
    ("series", &[("match[]", r#"{__name__=~".+"}"#)]),
    ("query_range", &[("query", "up"), ("step", "60")]),
    ("query_range", &[("query", "sum by (job) (rate(requests_total[5m]))"), ("step", "60")]),
    ("query_range", &[("query", "count_over_time(rare_total[10m])"), ("step", "30")]),
    ("query_range", &[("query", "quantile(0.5, max_over_time(up[3m]))"), ("step", "45")]),
    ("query_range", &[("query", r#"absent(rare_total{minute="m1"})"#), ("step", "60")]),
    ("query_range", &[("query", r#"count({__name__=~".+"}) by (__name__)"#), ("step", "60")]),
    ("query_range", &[("query", "topk(1, requests_total)"), ("step", "60")]),
];

/// Questions about traces: path behind `/api/`, and parameters.
const TRACES: [(&str, &[(&str, &str)]); 15] = [
    ("search", &[("q", "{}"), ("limit", "100"), ("spss", "100")]),
    ("search", &[("q", r#"{ .http.status_code >= 404 && resource.service.name = "cart" }"#), ("limit", "100")]),
    ("search", &[("q", r#"{ name =~ "front.*" } >> { status = error }"#), ("limit", "100")]),
    ("search", &[("q", r#"{ event.event.kind = "pay" } | select(span.route)"#), ("limit", "100")]),
    ("search", &[("q", r#"{ resource.part = "p1" } | count() > 1"#), ("limit", "100")]),
    ("search", &[("tags", "service.name=pay"), ("limit", "100")]),
    ("search/tags", &[]),
    ("v2/search/tags", &[]),
    ("v2/search/tags", &[("scope", "span"), ("q", r#"{ resource.service.name = "pay" }"#)]),
    ("v2/search/tag/resource.part/values", &[]),
    ("v2/search/tag/name/values", &[]),
    ("v2/search/tag/.route/values", &[("q", r#"{ name = "cart 1" }"#)]),
    ("v2/search/tag/span.minute.3/values", &[]),
    ("search/tag/service.name/values", &[]),
    ("v2/search/tag/span.route/values", &[("limit", "2")]),
];

/// Every question over every range, and some traces as a whole.
pub(crate) fn questions(start_ms: i64) -> Vec<Question> {
    let mut all = Vec::new();
    let start_s = start_ms / 1000;
    for (from, to) in RANGES {
        // Loki takes numbers with more than ten digits for ns.
        let (from, to) = (start_s + from, start_s + to);
        let mut ask = |path: String, params: &[(&'static str, &str)]| {
            let range = [("start", from.to_string()), ("end", to.to_string())];
            let params = params.iter().map(|(name, value)| (*name, (*value).to_owned())).chain(range);
            all.push(Question { path, params: params.collect() });
        };
        LOGS.iter().for_each(|(path, params)| ask(format!("/loki/api/v1/{path}"), params));
        METRICS.iter().for_each(|(path, params)| ask(format!("/api/v1/{path}"), params));
        TRACES.iter().for_each(|(path, params)| ask(format!("/api/{path}"), params));
    }
    for trace in 1..6 {
        all.extend(
            ["/api/traces", "/api/v2/traces"]
                .map(|path| Question { path: format!("{path}/{trace:032x}"), params: Vec::new() }),
        );
    }
    all
}

/// Removes what a query cost, and how many pieces of storage it read.
pub(crate) fn without_costs(answer: &mut Value) {
    match answer {
        Value::Object(fields) => {
            let is_cost = |name: &str, value: &Value| {
                (name == "stats" || name == "metrics") && value.is_object() || (name == "chunks" && value.is_number())
            };
            fields.retain(|name, value| !is_cost(name, value));
            fields.values_mut().for_each(without_costs);
        }
        Value::Array(items) => items.iter_mut().for_each(without_costs),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
