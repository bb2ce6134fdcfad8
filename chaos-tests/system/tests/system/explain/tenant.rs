//! A client of one tenant, which asks Explain and runs the queries of its findings.
use serde_json::Value;
use trine_protocol::explain::{Explanation, Finding, PATH, Query, Signal};
use trine_test_kit::{Http, Pairs, Reply};

#[derive(Clone, Copy)]
pub(super) struct Tenant<'a> {
    pub(super) http: &'a Http,
    pub(super) name: &'a str,
}

impl Tenant<'_> {
    pub(super) async fn get(self, path: &str, parameters: &Pairs<'_>) -> Reply {
        self.http.get_with(path, parameters, &[("X-Scope-OrgID", self.name)]).await
    }

    pub(super) async fn post(self, path: &str, body: Value) {
        let headers = [("X-Scope-OrgID", self.name), ("content-type", "application/json")];
        self.http.post(path, &headers, body.to_string().into()).await.success().expect(path);
    }

    /// Returns an answer whose findings are reproducible.
    pub(super) async fn explain(self, parameters: &Pairs<'_>) -> Explanation {
        let answer = self.explain_unchecked(parameters).await;
        let wrong = self.wrong_queries(&answer).await;
        assert!(wrong.is_empty(), "{parameters:?}:\n{}", wrong.join("\n"));
        answer
    }

    pub(super) async fn explain_unchecked(self, parameters: &Pairs<'_>) -> Explanation {
        serde_json::from_value(self.get(PATH, parameters).await.json()).unwrap()
    }

    /// Describes each query of the findings that returns another count, or shows nothing.
    pub(super) async fn wrong_queries(self, answer: &Explanation) -> Vec<String> {
        let mut wrong = Vec::new();
        assert!(answer.findings.len() <= 20);
        assert!(answer.suspects.len() <= 3 && !answer.verdict.text.is_empty());
        let evidence = Vec::from_iter(answer.suspects.iter().flat_map(|suspect| &suspect.evidence));
        assert!(evidence.is_sorted() && evidence.len() >= answer.suspects.len(), "{}", summary(answer));
        let changes = answer.suspects.iter().flat_map(|suspect| &suspect.changes).chain(&answer.verdict.changes);
        for Finding { signal, counts, show, text, .. } in answer.findings.iter().chain(changes) {
            assert!(!counts.is_empty(), "{text}");
            let (instant, range) = match signal {
                Signal::Spans => ("/api/metrics/query", "/api/search"),
                Signal::Logs => ("/loki/api/v1/query", "/loki/api/v1/query_range"),
                Signal::Metrics => ("/api/v1/query", "/api/v1/query_range"),
            };
            for figure in counts {
                let value = self.rows(instant, &figure.query).await.and_then(|rows| only_value(&rows));
                if !value.as_ref().is_ok_and(|value| (value - figure.value).abs() <= figure.value.abs() * 1e-9) {
                    wrong.push(format!("{}: {value:?} for {figure:?}", self.name));
                }
            }
            match self.rows(range, show).await {
                Ok(rows) if !rows.is_empty() => {}
                rows => wrong.push(format!("{}: {rows:?} for {show:?}", self.name)),
            }
        }
        wrong
    }

    async fn rows(self, path: &str, query: &Query) -> Result<Vec<Value>, String> {
        // A baseline is cut to whole steps, which need not be whole seconds. A search takes only those.
        let seconds = |ms: i64| if path == "/api/search" { (ms / 1000) as f64 } else { ms as f64 / 1000.0 };
        let [start, end] = [query.start_ms, query.end_ms].map(|ms| seconds(ms).to_string());
        let mut parameters = vec![(if path.contains("/v1/") { "query" } else { "q" }, &*query.query)];
        if path.ends_with("/v1/query") {
            parameters.push(("time", &end));
        } else {
            parameters.extend([("start", &*start), ("end", &*end)]);
        }
        if path == "/api/v1/query_range" {
            parameters.push(("step", "5"));
        }
        let answer = self.get(path, &parameters).await.success()?.json();
        let rows = ["/data/result", "/series", "/traces"].iter().find_map(|at| answer.pointer(at)?.as_array());
        Ok(rows.cloned().unwrap_or_default())
    }
}

fn only_value(rows: &[Value]) -> Result<f64, String> {
    match rows {
        [] => Ok(0.0),
        // Tempo's JSON leaves out a value of 0.
        [row] => {
            Ok(row["value"][1].as_str().map_or(row["value"].as_f64().unwrap_or(0.0), |text| text.parse().unwrap()))
        }
        _ => Err(format!("{} series", rows.len())),
    }
}

/// Whether one of the first three findings has the value, or a pattern with it.
pub(super) fn names_early(answer: &Explanation, value: &str) -> bool {
    let mut labels = answer.findings.iter().take(3).flat_map(|finding| &finding.labels);
    labels.any(|label| label.value == value || (label.name == "pattern" && label.value.contains(value)))
}

/// The first findings and the unfinished probes, a line for each.
pub(super) fn summary(answer: &Explanation) -> String {
    let findings = answer.findings.iter().take(5).map(|f| format!("\n  {:.2} {}: {}", f.score, f.probe.name(), f.text));
    let unfinished = answer.unfinished.iter().map(|probe| format!("\n  {probe:?}"));
    let suspects = Vec::from_iter(answer.suspects.iter().map(|suspect| &suspect.service));
    format!(
        "{}; suspects {suspects:?}; {} findings{}",
        answer.verdict.text,
        answer.findings.len(),
        String::from_iter(findings.chain(unfinished))
    )
}
