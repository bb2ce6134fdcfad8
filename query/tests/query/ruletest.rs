//! Rule tests of the Kubernetes mixin, which Prometheus' own tool passes. `trine rules test` runs the same code.
//!
//! A run takes every tenth test of each file, beginning at the one that `TRINE_RULETEST` names; with `TRINE_RULETEST=all` it takes
//! all of them.
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trine_query::memory::Account;
use trine_query::rules::evaluate::PlannedGroup;
use trine_query::rules::group::{Language, ReadOptions, read_file};
use trine_query::rules::unit_test::{TestFile, ordered};
use trine_query::scatter::{QueryContext, Restrictions};

/// Tests of which one runs, unless all do.
const OF: usize = 10;

#[tokio::test]
async fn rules_of_the_kubernetes_mixin() {
    let Some(shared) = trine_samples::outside("conformance/ruletest/kubernetes", "left out") else { return };
    let chosen = std::env::var("TRINE_RULETEST").unwrap_or_default();
    let first: usize = chosen.parse().unwrap_or(0);
    let mut count = 0;
    for name in ["apiserver-availability-test.yaml", "kubelet-test.yaml", "tests.yaml"] {
        let file = TestFile::read(&std::fs::read_to_string(shared.join(name)).unwrap(), false).unwrap();
        let groups = ordered(groups(&shared, &file), &file.group_eval_order);
        for (position, test) in file.tests.iter().enumerate() {
            if chosen != "all" && position % OF != first % OF {
                continue;
            }
            let ctx = QueryContext {
                strict: true,
                no_cache: true,
                ..QueryContext::new(
                    Arc::from("test"),
                    Restrictions::NONE,
                    Instant::now() + Duration::from_secs(600),
                    Account::unbounded(),
                )
            };
            let failures = test.run(&file, &groups, &ctx).await;
            assert!(failures.is_empty(), "{name}, test {position} {:?}:\n{}", test.name, failures.join("\n"));
            count += 1;
        }
    }
    assert!(count >= 3, "{count} tests");
}

fn groups(dir: &Path, file: &TestFile) -> Vec<PlannedGroup> {
    let read = |path: &String| {
        let text = std::fs::read_to_string(dir.join(path)).unwrap();
        read_file(&text, Language::PromQl, ReadOptions::default()).unwrap()
    };
    file.rule_files.iter().flat_map(read).map(|group| PlannedGroup::new(group, Language::PromQl)).collect()
}
