//! The nodes of a cluster as an engine for scripts.
use std::cell::Cell;
use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use trine_conformance::logql::runner::{Answer, Engine, Refusal, Series};
use trine_conformance::logql::script::{Entry, Pairs, When};
use trine_test_kit::{Cluster, Http, now_ms};

use crate::harness::cold;

const HOUR_MS: i64 = 3_600_000;
/// The last time that a script asks for, and time for the run itself.
const SCRIPT_MS: i64 = HOUR_MS / 2;
/// Labels that a push adds by itself. They are pushed with fixed values, which answers leave out.
const SERVICE: (&str, &str) = ("service_name", "s");
const LEVEL: (&str, &str) = ("detected_level", "unknown");

/// Every `clear` begins a tenant of its own, so that the nodes run on.
pub(crate) struct HttpEngine {
    nodes: Vec<Http>,
    tenant: usize,
    /// Queries so far; they go to the nodes in turn.
    asked: Cell<usize>,
    /// Time 0 of the scripts: a full hour.
    start_ms: i64,
}

impl HttpEngine {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let start_ms = (now_ms() - SCRIPT_MS) / HOUR_MS * HOUR_MS;
        Self { nodes: cluster.nodes.iter().map(|n| n.http.clone()).collect(), tenant: 0, asked: Cell::new(0), start_ms }
    }

    fn tenant(&self) -> String {
        format!("scripts-{}", self.tenant)
    }

    async fn ask(&self, path: &str, parameters: &[(&str, String)]) -> Result<Answer, Refusal> {
        let turn = self.asked.replace(self.asked.get() + 1);
        let node = &self.nodes[turn % self.nodes.len()];
        let tenant = self.tenant();
        let query: Vec<(&str, &str)> = parameters.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let reply = node.get_with(path, &query, &[("x-scope-orgid", &tenant)]).await;
        if (400..500).contains(&reply.status) {
            let text = reply.text();
            return Err(Refusal { text });
        }
        Ok(self.answer(&reply.json()["data"]))
    }

    fn answer(&self, data: &Json) -> Answer {
        let result = &data["result"];
        if data["resultType"] == "scalar" {
            return Answer::Scalar(self.point(result).1);
        }
        let series = |json: &Json| Series {
            labels: labels(&json["metric"]),
            points: match json.get("value") {
                Some(point) => vec![self.point(point)],
                None => json["values"].as_array().unwrap().iter().map(|point| self.point(point)).collect(),
            },
        };
        Answer::Series(result.as_array().unwrap().iter().map(series).collect())
    }

    /// Time in ms from the script's time 0 on, and value.
    fn point(&self, json: &Json) -> (i64, f64) {
        let time_ms = (json[0].as_f64().unwrap() * 1000.0).round() as i64;
        (time_ms - self.start_ms, json[1].as_str().unwrap().parse().unwrap())
    }

    fn in_ns(&self, time_ms: i64) -> String {
        format!("{}000000", self.start_ms + time_ms)
    }

    async fn at(&self, query: &str, time_ms: i64) -> Result<Answer, Refusal> {
        self.ask("/loki/api/v1/query", &[("query", query.to_owned()), ("time", self.in_ns(time_ms))]).await
    }

    /// One query for each step, because a range that is off its step would be moved.
    async fn step_by_step(&self, query: &str, when: When) -> Result<Answer, Refusal> {
        let mut all = BTreeMap::<Pairs, Vec<(i64, f64)>>::new();
        for time_ms in when.times_ms() {
            match self.at(query, time_ms).await? {
                Answer::Scalar(value) => all.entry(Pairs::new()).or_default().push((time_ms, value)),
                Answer::Series(series) => {
                    series.into_iter().for_each(|s| all.entry(s.labels).or_default().extend(s.points));
                }
            }
        }
        Ok(Answer::Series(all.into_iter().map(|(labels, points)| Series { labels, points }).collect()))
    }
}

fn labels(metric: &Json) -> Pairs {
    let pairs =
        metric.as_object().unwrap().iter().map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned()));
    let mut pairs: Pairs =
        pairs.filter(|(name, value)| ![SERVICE, LEVEL].contains(&(name.as_str(), value.as_str()))).collect();
    pairs.sort();
    pairs
}

/// The pairs as JSON. A pair that the push would add is there already, and empty values are no labels.
fn object(pairs: &Pairs, added: (&str, &str)) -> Json {
    let mut object: BTreeMap<&str, &str> = BTreeMap::from([added]);
    object.extend(
        pairs.iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.as_str(), value.as_str())),
    );
    json!(object)
}

impl Engine for HttpEngine {
    async fn clear(&mut self) {
        self.tenant += 1;
    }

    async fn load(&mut self, entries: &[Entry]) {
        let stream = |entry: &Entry| {
            let value = json!([self.in_ns(entry.time_ms), entry.line, object(&entry.metadata, LEVEL)]);
            json!({"stream": object(&entry.labels, SERVICE), "values": [value]})
        };
        let body = json!({"streams": entries.iter().map(stream).collect::<Vec<_>>()}).to_string();
        let tenant = self.tenant();
        let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant.as_str())];
        let reply = self.nodes[0].post("/loki/api/v1/push", &headers, body.into_bytes()).await;
        assert_eq!(reply.status, 204, "{}", reply.text());
        cold::after_load(&self.nodes[0]).await;
    }

    async fn eval(&self, query: &str, when: When) -> Result<Answer, Refusal> {
        match when {
            When::Instant { time_ms } => self.at(query, time_ms).await,
            When::Range { start_ms, end_ms, step_ms }
                if [start_ms, end_ms].iter().all(|time_ms| (self.start_ms + time_ms) % step_ms == 0) =>
            {
                let step = format!("{step_ms}ms");
                let times = [("start", self.in_ns(start_ms)), ("end", self.in_ns(end_ms)), ("step", step)];
                let query = [[("query", query.to_owned())].as_slice(), &times].concat();
                self.ask("/loki/api/v1/query_range", &query).await
            }
            When::Range { .. } => self.step_by_step(query, when).await,
        }
    }
}
