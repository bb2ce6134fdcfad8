//! The same data, asked for through every node: fresh, sealed and merged, each question has one answer.
//!
//! Two tenants have the same lines, spans and samples. One writes between flushes, so that its data is spread over blocks and
//! memory from the start. The other writes everything behind them. The seed is fixed; `TRINE_ONE_ANSWER_SEED` gives another.
mod data;
pub(crate) mod questions;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use trine_test_kit::{Cluster, Http, Node, now_ms, seed, until};

use self::data::Data;
use self::questions::{Question, questions};
use crate::harness::setting;

const TENANTS: [&str; 2] = ["between", "behind"];
const HOUR_MS: i64 = 3_600_000;
/// The planner looks for merges every few seconds, and a debug build takes its time.
const MERGE_PATIENCE: Duration = Duration::from_secs(180);
/// Blocks are merged as soon as they are there, because the hour of the data is over.
pub(crate) const SETTINGS: [&str; 3] = ["cluster.shards=2", "compaction.windows_s=[3600]", "compaction.settle_s=0"];

/// Answer of one tenant through one node, without what a query cost.
async fn ask(http: &Http, tenant: &str, question: &Question) -> String {
    let params: Vec<(&str, &str)> = question.params.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let headers = [("x-scope-orgid", tenant), ("x-trine-strict", "true"), ("accept", "application/json")];
    let reply = http.get_with(&question.path, &params, &headers).await;
    let Ok(mut answer) = serde_json::from_slice::<Value>(&reply.body) else {
        return format!("{} {}", reply.status, reply.text());
    };
    questions::without_costs(&mut answer);
    format!("{} {answer}", reply.status)
}

/// The answers of all tenants and nodes to all questions, which must be those that are known.
async fn check(nodes: &[Node], all: &[Question], stage: &str, known: &mut BTreeMap<String, String>) -> Vec<String> {
    let mut differences = Vec::new();
    for question in all {
        let name = question.to_string();
        for tenant in TENANTS {
            for (n, node) in nodes.iter().enumerate() {
                let answer = ask(&node.http, tenant, question).await;
                let first = known.entry(name.clone()).or_insert_with(|| answer.clone());
                if *first != answer {
                    differences.push(format!("{stage}, {tenant}, node {}: {name}\n  {first}\n  {answer}", n + 1));
                }
            }
        }
    }
    differences
}

/// Returns once each shard has one block of each signal.
async fn merged(http: &Http) {
    until("a merge of all blocks", MERGE_PATIENCE, || async {
        let blocks = http.try_get("/admin/v1/blocks", &[]).await?.success()?.json();
        let shards = blocks["shards"].as_array().cloned().unwrap_or_default();
        let windows = shards.iter().flat_map(|shard| shard["windows"].as_array().cloned().unwrap_or_default());
        let many: Vec<_> = windows.filter(|window| window["blocks_count"] != 1 || window["length_s"] != 3600).collect();
        if shards.is_empty() || !many.is_empty() { Err(format!("{many:?}")) } else { Ok(()) }
    })
    .await;
}

/// The answers of a cluster before a test changes it.
pub(crate) struct Answers {
    all: Vec<Question>,
    known: BTreeMap<String, String>,
}

impl Answers {
    /// Writes the data, and has it merged. The cluster needs [`SETTINGS`].
    pub(crate) async fn record(cluster: &Cluster) -> Self {
        let start_ms = now_ms() / HOUR_MS * HOUR_MS - 2 * HOUR_MS;
        let data = Data::generate(start_ms, &mut StdRng::seed_from_u64(seed()));
        for tenant in TENANTS {
            for request in data.rounds().flatten() {
                data::send(&cluster.http, tenant, request).await;
            }
            cluster.flush().await;
        }
        merged(&cluster.http).await;
        let mut answers = Self { all: questions(start_ms), known: BTreeMap::new() };
        answers.assert_same(cluster, "at first").await;
        assert!(answers.known.values().all(|answer| answer.starts_with("200")));
        answers
    }

    pub(crate) async fn assert_same(&mut self, cluster: &Cluster, stage: &str) {
        let differences = check(&cluster.nodes[..1], &self.all, stage, &mut self.known).await;
        assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
    }
}

#[tokio::test]
async fn fresh_sealed_and_merged_data_have_the_same_answers_through_every_node() {
    let seed = setting("TRINE_ONE_ANSWER_SEED").unwrap_or_else(seed);
    println!("TRINE_ONE_ANSWER_SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let cluster = Cluster::three(&SETTINGS).await;
    cluster.settle().await;
    let start_ms = now_ms() / HOUR_MS * HOUR_MS - 2 * HOUR_MS;
    let data = Data::generate(start_ms, &mut rng);
    for requests in data.rounds() {
        for request in requests {
            let node = rng.random_range(0..cluster.nodes.len());
            data::send(&cluster.nodes[node].http, TENANTS[0], request).await;
        }
        cluster.flush().await;
    }
    for request in data.rounds().flatten() {
        let node = rng.random_range(0..cluster.nodes.len());
        data::send(&cluster.nodes[node].http, TENANTS[1], request).await;
    }
    let (all, mut known) = (questions(start_ms), BTreeMap::new());
    let mut differences = check(&cluster.nodes, &all, "fresh", &mut known).await;
    let failed: Vec<_> = known.iter().filter(|(_, answer)| !answer.starts_with("200")).collect();
    assert!(failed.is_empty(), "{} questions have no answer:\n{failed:#?}", failed.len());
    cluster.flush().await;
    differences.extend(check(&cluster.nodes, &all, "sealed", &mut known).await);
    merged(&cluster.http).await;
    differences.extend(check(&cluster.nodes, &all, "merged", &mut known).await);
    let empty = known.values().filter(|answer| answer.contains("[]")).count();
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
    assert!(empty * 4 < known.len(), "{empty} of {} answers say nothing:\n{known:#?}", known.len());
}
