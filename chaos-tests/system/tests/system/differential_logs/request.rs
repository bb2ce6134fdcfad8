//! A question as an HTTP request, and its answer.
use serde::{Deserialize, Serialize};
use trine_test_kit::Http;

use super::answer::Answer;
use super::generate::Question;
use super::query::{Metric, Query};
use super::summaries;

/// One request, with the facts that the comparison of its answers needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) parameters: Vec<(String, String)>,
    categorized: bool,
    pub(crate) limit: usize,
    pub(crate) forward: bool,
    /// Whether the query picks series by value, so that equal values may be exchanged.
    pub(crate) picks: bool,
    /// Whether the query renames or drops labels. Loki rewrites an average into such a query.
    pub(crate) changes_labels: bool,
    /// Whether series are aggregated.
    pub(crate) aggregates: bool,
}

impl Request {
    pub(crate) fn new(question: &Question) -> Self {
        let query = question.query.to_string();
        let parameter = |name: &str, value: String| (name.to_owned(), value);
        let mut parameters = vec![parameter("query", query.clone())];
        let mut path = "/loki/api/v1/query_range";
        match (&question.query, question.step_ms) {
            (Query::Metric(_), None) => {
                path = "/loki/api/v1/query";
                parameters.push(parameter("time", question.end_ns.to_string()));
            }
            (_, step_ms) => {
                parameters.push(parameter("start", question.start_ns.to_string()));
                parameters.push(parameter("end", question.end_ns.to_string()));
                parameters.extend(step_ms.map(|ms| parameter("step", format!("{ms}ms"))));
            }
        }
        parameters.push(parameter("limit", question.limit.to_string()));
        parameters.push(parameter("direction", if question.forward { "forward" } else { "backward" }.to_owned()));
        Self {
            path: path.to_owned(),
            parameters,
            categorized: question.categorized,
            limit: question.limit,
            forward: question.forward,
            picks: query.contains("topk") || query.contains("bottomk"),
            changes_labels: ["label_format", "without", "avg by", "| drop", "| keep"]
                .iter()
                .any(|part| query.contains(part)),
            aggregates: matches!(question.query, Query::Metric(Metric::Aggregate { .. } | Metric::Binary { .. })),
        }
    }

    /// A request that is no query.
    pub(crate) fn plain(path: &str, parameters: &[(&str, &str)]) -> Self {
        let parameters = parameters.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Self { path: path.to_owned(), parameters, ..Self::default() }
    }

    /// The answer of a server; the error says why there is none.
    pub(crate) async fn ask(&self, server: &Http) -> Result<Answer, String> {
        let parameters: Vec<(&str, &str)> = self.parameters.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        let flags = [("X-Loki-Response-Encoding-Flags", "categorize-labels")];
        let headers: &[(&str, &str)] = if self.categorized { &flags } else { &[] };
        let reply = server.get_with(&self.path, &parameters, headers).await;
        let json = serde_json::from_slice(&reply.body).ok().filter(|_| reply.status == 200);
        json.and_then(|json| summaries::read(&self.path, &json))
            .map_or_else(|| Answer::read(reply.status, &reply.body), Ok)
    }

    /// The request as text for people.
    pub(crate) fn describe(&self) -> String {
        let parameters: Vec<String> = self.parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let flag = if self.categorized { " (categorize-labels)" } else { "" };
        format!("{}{flag} {}", self.path, parameters.join("  "))
    }
}
