//! Log lines around a midnight, and the check that a tenant has exactly these.
use std::collections::BTreeMap;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http};

use crate::moving::{run, trine};

pub(super) const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
pub(super) const SECOND_NS: i64 = 1_000_000_000;

type Pairs = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    pub(super) time_ns: i64,
    pub(super) text: String,
    labels: Pairs,
    metadata: Pairs,
}

pub(super) struct Lines(pub(super) Vec<Line>);

fn line(midnight_ms: i64, after_ns: i64, text: &str, labels: &[(&str, &str)], metadata: &[(&str, &str)]) -> Line {
    let [labels, metadata] =
        [labels, metadata].map(|pairs| pairs.iter().map(|&(name, value)| (name.into(), value.into())).collect());
    Line { time_ns: midnight_ms * 1_000_000 + after_ns, text: text.to_owned(), labels, metadata }
}

impl Lines {
    /// `count` lines of two streams, evenly within the two hours around midnight.
    pub(super) fn steady(midnight_ms: i64, count: i64) -> Self {
        let one = |number: i64| {
            let labels = [("app", "shop"), ("pod", ["a", "b"][number as usize % 2])];
            let metadata = [("user", ["ann", "bo", "cy"][number as usize % 3])];
            line(midnight_ms, 7200 * SECOND_NS / count * number - 3600 * SECOND_NS, "GET /", &labels, &metadata)
        };
        Self((0..count).map(one).collect())
    }

    /// Lines of one stream and one nanosecond.
    pub(super) fn crowd(midnight_ms: i64, after_ns: i64, count: i64) -> Self {
        let one = |number| line(midnight_ms, after_ns, &format!("\"ä\\ {number}"), &[("app", "batch")], &[]);
        Self((0..count).map(one).collect())
    }

    /// Lines that only the old system has.
    pub(super) fn history(midnight_ms: i64) -> Self {
        let mut lines =
            [Self::steady(midnight_ms, 12_000).0, Self::crowd(midnight_ms, -3000 * SECOND_NS, 6000).0].concat();
        for (after_ns, text) in [(-7200 * SECOND_NS, "first"), (-1, "two\nlines\t\u{1b}"), (0, ""), (1, " <&> 🌍 ")] {
            lines.push(line(midnight_ms, after_ns, text, &[("odd", "\"a\"\\")], &[("note", "{x=ä, y}")]));
        }
        lines.push(line(midnight_ms, 7200 * SECOND_NS + 999_999, "last", &[("app", "edge")], &[]));
        lines.push(line(midnight_ms, 5, "retried", &[("app", "busy")], &[]));
        Self(lines)
    }

    /// An hour that agents send to both systems. Loki 3.4 and Trine find different levels in most of these lines.
    pub(super) fn of_agents(midnight_ms: i64) -> Self {
        let texts = ["a terror film", "error in the info page", "level=warn slow", "{\"a\":{\"level\":\"fatal\"}}"];
        let one = |number: i64| {
            let metadata = [("zone", "b"), ("order", "7")];
            let after_ns = (number * 10 - 1800) * SECOND_NS;
            line(midnight_ms, after_ns, texts[number as usize % 4], &[("app", "cart")], &metadata)
        };
        Self((0..360).map(one).collect())
    }

    /// The same hour in OTLP. Only Trine makes a label of the environment's name.
    pub(super) fn of_sdks(midnight_ms: i64) -> Self {
        let metadata = [("severity_number", "17"), ("severity_text", "Oops"), ("scope_name", "db"), ("user_id", "7")];
        let one = |number: i64| line(midnight_ms, (number * 60 - 1800) * SECOND_NS, "paid", &[], &metadata);
        Self((0..60).map(one).collect())
    }

    /// Loki's own statistics: with the label `level` as up to 3.4, without it, and a pattern.
    pub(super) fn of_loki(midnight_ms: i64) -> Self {
        Self(vec![
            line(midnight_ms, 5, "count=7", &[("__aggregated_metric__", "shop"), ("level", "info")], &[]),
            line(midnight_ms, -5, "count=8", &[("__aggregated_metric__", "shop")], &[("level", "info")]),
            line(midnight_ms, 6, "GET <_>", &[("__pattern__", "shop")], &[]),
        ])
    }

    /// A line again in another shard of its stream, and lines just outside the range.
    pub(super) fn left_out(midnight_ms: i64) -> Self {
        Self(vec![
            line(midnight_ms, 5, "retried", &[("app", "busy"), ("__stream_shard__", "1")], &[]),
            line(midnight_ms, -7200 * SECOND_NS - 1, "early", &[("app", "outside")], &[]),
            line(midnight_ms, 7200 * SECOND_NS + 1_000_000, "late", &[("app", "outside")], &[]),
        ])
    }

    /// More bytes than one message between the parts of a Loki may have.
    pub(super) fn long(midnight_ms: i64) -> Self {
        let text = "x".repeat(100_000);
        Self((0..120).map(|number| line(midnight_ms, number, &text, &[("app", "dump")], &[])).collect())
    }

    pub(super) fn all(midnight_ms: i64) -> Self {
        Self([Self::history, Self::of_agents, Self::of_sdks].map(|lines| lines(midnight_ms).0).concat())
    }

    pub(super) fn only(&self, keeps: impl Fn(&Line) -> bool) -> Self {
        Self(self.0.iter().filter(|line| keeps(line)).cloned().collect())
    }

    /// The rows of a complete import.
    pub(super) fn by_day(&self) -> Vec<[u64; 2]> {
        let mut days = BTreeMap::new();
        self.0.iter().for_each(|line| *days.entry(line.time_ns / 1_000_000 / DAY_MS).or_default() += 1);
        days.into_values().map(|count| [count; 2]).collect()
    }

    pub(super) async fn push(&self, http: &Http, tenant: &str) {
        for lines in self.0.chunks(1_000_000 / (self.0[0].text.len() + 200)) {
            let mut streams = BTreeMap::<_, Vec<_>>::new();
            for line in lines {
                // Agents do not sort the metadata.
                let metadata: Value = line.metadata.clone().into_iter().rev().collect();
                streams.entry(&line.labels).or_default().push(json!([line.time_ns.to_string(), line.text, metadata]));
            }
            let streams: Value =
                streams.iter().map(|(labels, values)| json!({"stream": labels, "values": values})).collect();
            post(http, "/loki/api/v1/push", tenant, json!({"streams": streams})).await;
        }
    }

    /// Sends the lines of [`Self::of_sdks`].
    pub(super) async fn push_otlp(&self, http: &Http) {
        let record = |line: &Line| {
            json!({"timeUnixNano": line.time_ns.to_string(), "severityNumber": 17, "severityText": "Oops",
                "body": {"stringValue": line.text}, "attributes": [{"key": "user.id", "value": {"intValue": "7"}}]})
        };
        let attributes = [("service.name", "pay"), ("deployment.environment.name", "test")]
            .map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}));
        let scope = json!({"scope": {"name": "db"}, "logRecords": self.0.iter().map(record).collect::<Value>()});
        let request = json!({"resourceLogs": [{"resource": {"attributes": attributes}, "scopeLogs": [scope]}]});
        post(http, "/otlp/v1/logs", "default", request).await;
    }

    /// Compares times, texts, labels and metadata, except the names that each system has its own rules for.
    pub(super) async fn assert_stored(&self, node: &Cluster, tenant: &str) {
        let pairs = |json: &Value| {
            let mut pairs: Pairs = serde_json::from_value(json.clone()).unwrap();
            pairs.retain(|name, _| {
                !["detected_level", "service_name", "deployment_environment_name"].contains(&&**name)
            });
            pairs
        };
        let read = |json: &Value| Line {
            time_ns: json["timestamp"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_nanosecond() as i64,
            text: json["line"].as_str().unwrap().to_owned(),
            labels: pairs(&json["labels"]),
            metadata: pairs(&json["metadata"]),
        };
        let mut stored: Vec<_> = export(node, tenant).await.iter().map(read).collect();
        let mut expected = self.0.clone();
        stored.sort();
        expected.sort();
        assert_eq!(stored.iter().zip(&expected).find(|(stored, expected)| stored != expected), None, "{tenant}");
        assert_eq!(stored.len(), expected.len(), "{tenant}");
    }
}

async fn post(http: &Http, path: &str, tenant: &str, body: Value) {
    let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
    http.post(path, &headers, body.to_string().into()).await.success().unwrap();
}

pub(super) async fn export(node: &Cluster, tenant: &str) -> Vec<Value> {
    let line = format!("export --signal logs --start 2026-01-01 --tenant {tenant} --url {}", node.url);
    let text = run(trine(node.dir(), &line), 0).await;
    text.lines().filter(|line| line.starts_with('{')).map(|line| serde_json::from_str(line).unwrap()).collect()
}
