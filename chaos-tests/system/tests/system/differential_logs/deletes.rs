//! Requests to delete lines, which both servers get before the first question.
use rand::RngExt;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};
use trine_test_kit::{Http, until};

use super::data::SPAN_NS;
use super::peer::PATIENCE;

const QUERIES: [&str; 5] = [
    r#"{app="worker"}"#,
    r#"{app="web"} |= "alice""#,
    r#"{app="api"} | json | status >= 500"#,
    r#"{app=~"mix|worker"} != "error" | logfmt | user="bob""#,
    r#"{env="prod"} | trace_id="a1""#,
];

/// A query, and the first and last second of its range.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Delete(String, i64, i64);

/// One request for each query, each over a tenth of the data.
pub(crate) fn generate(start_ns: i64, rng: &mut StdRng) -> Vec<Delete> {
    let (start_s, span_s) = (start_ns / 1_000_000_000, SPAN_NS / 1_000_000_000);
    let delete = |query: &&str| {
        let first_s = start_s + rng.random_range(0..span_s * 9 / 10);
        Delete((*query).to_owned(), first_s, first_s + span_s / 10)
    };
    QUERIES.iter().map(delete).collect()
}

pub(crate) async fn send(deletes: &[Delete], server: &Http) {
    for Delete(query, start_s, end_s) in deletes {
        let pairs = [("query", query.clone()), ("start", start_s.to_string()), ("end", end_s.to_string())];
        let url = reqwest::Url::parse_with_params("http://host/loki/api/v1/delete", pairs).unwrap();
        let path = format!("{}?{}", url.path(), url.query().unwrap());
        until(query, PATIENCE, || async { server.try_post(&path, &[], Vec::new()).await?.success() }).await;
    }
}
