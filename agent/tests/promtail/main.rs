//! The recorded results of Promtail, against the whole agent: its file, its readers, its outbox and its requests.
mod better;
mod case;

use futures::StreamExt;
use serde_json::Value;

/// Cases that run side by side. Each takes one of the 128 inotify instances that a user may have.
const CASES_AT_ONCE: usize = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_agent_sends_what_promtail_sent() {
    let Some(path) = trine_samples::outside("conformance/promtail/cases.jsonl", "left out") else { return };
    let text = std::fs::read_to_string(path).unwrap();
    let mut cases: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(cases.len() >= 200, "{} cases", cases.len());
    better::apply(&mut cases);
    // Cases with pauses and timeouts go first, so the others run meanwhile.
    cases.sort_by_cached_key(|case| !["\"wait\"", "multiline"].iter().any(|word| case.to_string().contains(word)));
    let outcomes = futures::stream::iter(cases).map(|case| async move {
        let name = case["name"].to_string();
        tokio::spawn(case::run(case)).await.err().map(|panic| format!("{name}: {panic}"))
    });
    let failures: Vec<String> =
        outcomes.buffer_unordered(CASES_AT_ONCE).filter_map(async |failure| failure).collect().await;
    assert!(failures.is_empty(), "{} cases differ:\n{}", failures.len(), failures.join("\n"));
}
