//! The marks of Explain on the incidents of `trine demo`. `TRINE_LONG=1` plays 200 seeds a test.
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_test_kit::{Cluster, judges_time, seed};

use super::is_long;
use super::tenant::{Tenant, names_early, summary};
use crate::tools::demo::{ends, trine};

/// Runs after which a new node starts, so that memory stays small.
const RUNS_PER_NODE: usize = 20;
const FAULTY_MIN: u32 = 10;

#[tokio::test]
async fn a_bad_pod_version_or_customer_and_a_flood_are_among_the_first_three_findings() {
    assert!(share_of_right_answers(&["pod", "version", "customer", "flood"]).await >= 0.9);
}

#[tokio::test]
async fn a_bad_node_route_or_dependency_and_a_leak_are_among_the_first_three_findings() {
    assert!(share_of_right_answers(&["node", "route", "dependency", "leak"]).await >= 0.85);
}

#[tokio::test]
async fn nothing_stands_out_without_an_incident() {
    assert!(share_of_right_answers(&["none"]).await >= 0.95);
}

/// Plays the kinds in turn, and prints each miss and the totals.
async fn share_of_right_answers(kinds: &[&str]) -> f64 {
    // The short form has fixed seeds, because the marks allow some misses.
    let (runs_count, first_seed) = if is_long() { (200, seed()) } else { (kinds.len().max(2), 1) };
    let mut seeds = first_seed..;
    let mut tally = Tally::default();
    for batch in Vec::from_iter(kinds.iter().cycle().take(runs_count)).chunks(RUNS_PER_NODE) {
        let node = Cluster::one(&[]).await;
        for kind in batch {
            let run = seeds.find_map(|seed| Run::load(&node, kind, seed)).unwrap();
            tally.judge(&node, kind, &run).await;
        }
    }
    tally.times.sort();
    let slowest = tally.times[runs_count - 1];
    println!("right answers of {} a kind: {:?}", runs_count / kinds.len(), tally.right);
    println!("time of an answer: median {:?}, max {slowest:?}", tally.times[runs_count / 2]);
    assert!(tally.wrong_queries.is_empty(), "{}", tally.wrong_queries.join("\n"));
    assert!(!judges_time() || slowest < Duration::from_secs(2));
    tally.right.values().sum::<usize>() as f64 / runs_count as f64
}

/// Flags and output of one `trine demo`.
struct Run {
    flags: String,
    printed: String,
}

impl Run {
    /// Returns `None` if the incident has too few faulty requests.
    fn load(node: &Cluster, kind: &str, seed: u64) -> Option<Self> {
        // Shares from 1 % to 2 % are as frequent as those from 25 % to 50 %.
        let percent = 50_f64.powf(StdRng::seed_from_u64(seed).random());
        let flags = format!("--incident {kind} --seed {seed} --share {percent:.1} --tenant {kind}-{seed}");
        let (printed, _) = ends(0, trine(node, &["demo", "--once"]).args(flags.split(' ')));
        let run = Self { flags, printed };
        (kind == "none" || run.word_after("requests:").parse::<u32>().unwrap() >= FAULTY_MIN).then_some(run)
    }

    fn word_after(&self, word: &str) -> &str {
        self.printed.split_whitespace().skip_while(|other| *other != word).nth(1).expect(&self.printed)
    }

    fn planted(&self) -> Option<&str> {
        self.printed.split('"').nth(1)
    }
}

#[derive(Default)]
struct Tally {
    /// Right answers by kind.
    right: BTreeMap<String, usize>,
    times: Vec<Duration>,
    wrong_queries: Vec<String>,
}

impl Tally {
    async fn judge(&mut self, node: &Cluster, kind: &str, run: &Run) {
        let tenant = Tenant { http: &node.http, name: run.word_after("--tenant") };
        let question = ["service", "start", "end"].map(|name| (name, run.word_after(&format!("--{name}"))));
        let began = Instant::now();
        let answer = tenant.explain_unchecked(&question).await;
        self.times.push(began.elapsed());
        assert_eq!(answer.signals.len(), 3, "{}: {}", run.flags, summary(&answer));
        assert_eq!(run.planted().is_none(), kind == "none", "{}", run.printed);
        let is_right = match run.planted() {
            Some(value) => names_early(&answer, value),
            None => answer.findings.is_empty() && answer.unfinished.is_empty(),
        };
        if !is_right {
            println!("miss: trine demo {}\n{}{}", run.flags, run.printed, summary(&answer));
        }
        *self.right.entry(kind.to_owned()).or_default() += usize::from(is_right);
        self.wrong_queries.extend(tenant.wrong_queries(&answer).await);
    }
}
