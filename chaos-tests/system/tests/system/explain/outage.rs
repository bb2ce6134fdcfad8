//! A small service on three hosts. In the last three minutes, each request of the first host fails, and its queue is long.
use serde_json::{Value, json};
use trine_test_kit::{Pairs, now_ms};

use super::tenant::Tenant;

pub(super) const LENGTH_S: i64 = 180;
/// Time between two requests of a host.
const STEP_S: i64 = 6;
pub(super) const FAILED_COUNT: i64 = LENGTH_S / STEP_S;

pub(super) struct Outage {
    pub(super) service: &'static str,
    /// Name of the attribute of spans, and of the field of lines, that has the host.
    pub(super) key: &'static str,
    pub(super) host: &'static str,
    pub(super) start_s: i64,
    range: [String; 2],
}

pub(super) fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

pub(super) fn nanos(time_s: i64) -> String {
    format!("{time_s}000000000")
}

impl Outage {
    pub(super) fn plain() -> Self {
        Self::new("mailer", "host", "mx-a")
    }

    pub(super) fn new(service: &'static str, key: &'static str, host: &'static str) -> Self {
        // The cluster makes no metrics from spans of this age.
        let end_s = now_ms() / 1000 - 40;
        let start_s = end_s - LENGTH_S;
        Self { service, key, host, start_s, range: [start_s, end_s].map(|time_s| time_s.to_string()) }
    }

    /// Adds the times of the outage to the parameters.
    pub(super) fn during<'a>(&'a self, parameters: &Pairs<'a>) -> Vec<(&'a str, &'a str)> {
        [parameters, &[("start", &*self.range[0]), ("end", &*self.range[1])]].concat()
    }

    pub(super) async fn push(&self, tenant: Tenant<'_>) {
        let (mut spans, mut streams, mut points) = (Vec::new(), Vec::new(), Vec::new());
        for (offset_s, host) in (0..).zip([self.host, "mx-b", "mx-c"]) {
            let mut lines = Vec::new();
            // Requests of the other hosts lie exactly on the borders of the ranges.
            for time_s in (-7 * FAILED_COUNT..FAILED_COUNT).map(|n| self.start_s + n * STEP_S + 2 - offset_s) {
                let fails = host == self.host && time_s >= self.start_s;
                spans.push(self.span(time_s, host, fails));
                lines.push(json!([nanos(time_s), self.line(time_s, host, fails)]));
                let length = time_s % 5 + if fails { 900 } else { 100 };
                points.push(
                    json!({"timeUnixNano": nanos(time_s), "asDouble": length, "attributes": [attribute("host", host)]}),
                );
            }
            streams.push(json!({"stream": {"service_name": self.service, "host": host}, "values": lines}));
        }
        let resource = json!({"attributes": [attribute("service.name", self.service)]});
        let metrics = json!([{"metrics": [{"name": "queue_length", "gauge": {"dataPoints": points}}]}]);
        tenant
            .post("/v1/traces", json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}))
            .await;
        tenant.post("/loki/api/v1/push", json!({"streams": streams})).await;
        tenant.post("/v1/metrics", json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": metrics}]})).await;
    }

    fn span(&self, time_s: i64, host: &str, fails: bool) -> Value {
        json!({
            "traceId": format!("{time_s:032x}"),
            "spanId": format!("{time_s:016x}"),
            "name": format!("send by {}", self.service),
            "kind": 2,
            "startTimeUnixNano": nanos(time_s),
            "endTimeUnixNano": format!("{time_s}020000000"),
            "attributes": [attribute(self.key, host)],
            "status": {"code": if fails { 2 } else { 0 }},
        })
    }

    fn line(&self, time_s: i64, host: &str, fails: bool) -> String {
        let (level, message) =
            if fails { ("error", format!("relay {host} refused the mail")) } else { ("info", "sent".to_owned()) };
        json!({"level": level, "msg": message, self.key: host, "bytes": time_s % 977}).to_string()
    }
}
