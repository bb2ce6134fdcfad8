//! The small model of `trine bench scale`. Its counts do not depend on the machine.
use std::process::Command;

use serde_json::Value as Json;
use trine_test_kit::{Turn, binary};

/// A sixteenth of the chart's budget.
const BUDGET_BYTES: u64 = 128 << 20;

/// Runs the bench, which checks each answer.
fn bench(arguments: &str) -> Json {
    let _turn = Turn::take_blocking(1);
    let budget = format!("node.memory_bytes={BUDGET_BYTES}");
    let mut command = Command::new(binary());
    command.args(["bench", "scale", "--json", "--set", &budget]);
    let output = command.args(arguments.split(' ')).output().unwrap();
    let (out, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}\n{errors}");
    serde_json::from_str(&out).unwrap()
}

fn query<'r>(report: &'r Json, name: &str) -> &'r Json {
    report["queries"].as_array().unwrap().iter().find(|query| query["name"] == name).unwrap()
}

#[test]
fn series_that_fill_most_of_their_share_are_not_sealed_at_each_scrape() {
    // 2 million series in a budget of 2 GiB are 125,000 in this one.
    let report = bench("--series 125000 --scrapes 8 --restart --set cluster.shards=2");
    assert_eq!(report["scrapes"]["seals"], 0.0, "{report:#}");
    assert_eq!(report["scrapes"]["refused_writes"], 0, "{report:#}");
}

#[test]
fn series_beyond_the_memory_are_refused_by_name_and_the_known_ones_lose_nothing() {
    let report = bench("--series 300000 --scrapes 3 --churn 0 --set cluster.shards=2");
    let refusal = report["scrapes"]["first_refusal"].as_str().unwrap();
    assert!(refusal.contains("no memory for new series") && refusal.contains("add memory or nodes"), "{refusal}");
    let [first, whole] = ["its series in the first scrape", "its series with all samples"]
        .map(|name| query(&report, name)["answer"].as_u64().unwrap());
    // The metric has a series in each pod. The budget must hold 625 pods, and 1,500 were offered.
    assert!((625..1500).contains(&whole), "{report:#}");
    assert_eq!(whole, first, "{report:#}");
}

#[test]
fn a_search_of_five_minutes_reads_no_more_with_many_days() {
    let days = |days: u32| {
        let flags = "--series 0 --streams 3000 --resources 200 --restart --set cluster.shards=2";
        bench(&format!("--days {days} {flags} --set compaction.windows_s=[]"))
    };
    let (few, many) = (days(3), days(30));
    let read = |report| query(report, "traces of the last five minutes")["first_index_bytes"].as_f64().unwrap();
    assert!(read(&few) > 0.0 && read(&many) <= 1.5 * read(&few), "{few:#}\n{many:#}");
    // The tables of all streams are larger than the cache, and than the memory of a query.
    assert!(
        query(&many, "lines by namespace, all days")["first_index_bytes"].as_f64().unwrap()
            > BUDGET_BYTES as f64 / 10.0
    );
    assert!(many["cache_bytes"].as_f64().unwrap() <= BUDGET_BYTES as f64 / 16.0, "{many:#}");
}
