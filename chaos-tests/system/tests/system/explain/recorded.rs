//! Public recordings of systems with injected faults, by their own scoring. `TRINE_LONG=1` plays all cases.
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use trine_protocol::explain::Explanation;
use trine_test_kit::{Cluster, seed};

use super::is_long;
use super::tenant::Tenant;
use crate::tools::demo::ends;

/// The first incident of each kind in each system, and a quiet range of each.
const SOME_CASES: &str = "0130-115921|0130-121556|0129-111959|0129-091256|0129-102509|high-train-[04]|high-quiet-0";
const RENAME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/explain/rename.py");

/// A line of the file of answers.
#[derive(Deserialize)]
struct Record {
    case: String,
    tenant: String,
    rank: Option<usize>,
    answer: Explanation,
}

#[derive(Clone, Copy, Debug, Default)]
struct Score {
    incidents: usize,
    first: usize,
    quiet_with_findings: usize,
}

#[tokio::test]
async fn the_faulty_service_is_first_also_under_other_names() {
    let Some(data) = trine_samples::outside("data/incidents", "left out") else { return };
    let (only, dir) = (if is_long() { "" } else { SOME_CASES }, tempfile::tempdir().unwrap());
    let plain = score(&data, &data, only, dir.path()).await;
    let renamed = dir.path().join("renamed");
    ends(0, Command::new("python3").arg(RENAME).args([&data, &renamed]).args([&seed().to_string(), only]));
    let renamed = score(&data, &renamed, only, dir.path()).await;

    let total = |scores: &BTreeMap<String, Score>, of: fn(&Score) -> usize| scores.values().map(of).sum::<usize>();
    let (first_min, quiet_max) = if is_long() { (41, 2) } else { (6, 0) };
    assert!(total(&plain, |score| score.first) >= first_min, "{plain:?}");
    assert!(plain.values().all(|score| 4 * score.first >= 3 * score.incidents), "{plain:?}");
    assert!(total(&plain, |score| score.quiet_with_findings) <= quiet_max, "{plain:?}");
    for of in [|score: &Score| score.first, |score: &Score| score.quiet_with_findings] {
        assert!(total(&plain, of).abs_diff(total(&renamed, of)) <= 1, "{plain:?}, and renamed {renamed:?}");
    }
}

/// Returns the score of each system. All counts of the answers must be reproducible.
async fn score(scripts: &Path, data: &Path, only: &str, dir: &Path) -> BTreeMap<String, Score> {
    let (node, answers) = (Cluster::one(&[]).await, dir.join("answers.jsonl"));
    let mut command = Command::new("python3");
    command.arg(scripts.join("score.py")).args(["--url", node.http.base(), "--only", only]);
    let (printed, _) = ends(0, command.arg("--data").arg(data).arg("--answers").arg(&answers));
    println!("{printed}");
    let mut scores = BTreeMap::<String, Score>::new();
    for line in std::fs::read_to_string(answers).unwrap().lines() {
        let Record { case, tenant, rank, answer } = serde_json::from_str(line).unwrap();
        let wrong = Tenant { http: &node.http, name: &tenant }.wrong_queries(&answer).await;
        assert!(wrong.is_empty(), "{case}:\n{}", wrong.join("\n"));
        let score = scores.entry(case.split('/').next().unwrap().to_owned()).or_default();
        if printed.contains(&format!("{case} none ")) {
            score.quiet_with_findings += usize::from(!answer.findings.is_empty());
        } else {
            score.incidents += 1;
            score.first += usize::from(rank == Some(1));
        }
    }
    scores
}
