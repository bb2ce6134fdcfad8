//! Tests of targets from Promtail's file, and the helpers for all tests of targets.
mod kubernetes;

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::watch;
use trine_collect::config::discovery::{FileSdConfig, StaticConfig};
use trine_collect::config::{Discovery, settle_log_job};
use trine_collect::relabel::Rule;
use trine_query::go::yaml;

use super::{FileTarget, Host, Targets};
use crate::line::Labels;
use crate::status::{Status, StatusBoard};

pub(crate) const NODE: &str = "node-1";
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Job {
    static_configs: Vec<StaticConfig>,
    file_sd_configs: Vec<FileSdConfig>,
    relabel_configs: Vec<Rule>,
    #[serde(rename = "job_name")]
    _name: Option<IgnoredAny>,
    pipeline_stages: Option<IgnoredAny>,
}

impl Job {
    fn start(mut self, host: &Host, board: &StatusBoard) -> Targets {
        let mut discovery = Discovery::default();
        discovery.supported.static_configs = self.static_configs;
        discovery.supported.file_sd_configs = self.file_sd_configs;
        assert_eq!(settle_log_job(&mut discovery, &mut self.relabel_configs), []);
        Targets::start("test", &discovery, &self.relabel_configs, host, board)
    }
}

fn start(job: &str, host: &Host, board: &StatusBoard) -> Targets {
    yaml::read::<Job>(job).unwrap().start(host, board)
}

pub(crate) fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(super) async fn until(targets: &Targets, holds: impl Fn(&[FileTarget]) -> bool) -> Arc<Vec<FileTarget>> {
    let mut receiver: watch::Receiver<_> = targets.subscribe();
    let found = tokio::time::timeout(PATIENCE, receiver.wait_for(|all| holds(all))).await;
    found.unwrap_or_else(|_| panic!("the targets are {:?}", targets.subscribe().borrow())).unwrap().clone()
}

/// Looks again and again until there is a value.
pub(crate) async fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    trine_test_kit::until(what, PATIENCE, || std::future::ready(look().ok_or_else(String::new))).await
}

pub(crate) async fn problem_with(board: &StatusBoard, words: &str) -> String {
    eventually(words, || board.status().problems.into_iter().find(|problem| problem.contains(words))).await
}

pub(crate) fn measured(status: &Status, family: &str) -> f64 {
    status.samples.iter().filter(|sample| sample.family == family).map(|sample| sample.value).sum()
}

#[tokio::test]
async fn static_targets_are_there_at_once_with_their_final_labels() {
    let job = "static_configs:
- labels: {__path__: /a/*.log, __path_exclude__: /a/b*, __tenant_id__: blue, __other: x, empty: '', job: a}
- {targets: [one, two], labels: {__path__: /b.log, __host__: node-1}}
- {targets: [localhost], labels: {__path__: /c.log, __host__: node-2}}
- {targets: [localhost], labels: {job: pathless}}";
    let board = StatusBoard::default();
    let targets = start(job, &Host::new(NODE), &board);
    let first = FileTarget {
        pattern: "/a/*.log".to_owned(),
        exclude: Some("/a/b*".to_owned()),
        labels: labels(&[("__tenant_id__", "blue"), ("job", "a")]),
        pod: None,
    };
    assert_eq!(**targets.subscribe().borrow(), [first, FileTarget { pattern: "/b.log".into(), ..Default::default() }]);
    let status = board.status();
    assert_eq!((measured(&status, "trine_agent_targets"), status.problems.len()), (2.0, 1));
    assert!(status.problems[0].contains("static_configs has no label __path__"), "{status:?}");
}

#[tokio::test]
async fn a_bad_file_of_targets_is_named_and_its_last_targets_stay() {
    let dir = tempfile::tempdir().unwrap();
    let write = |text: &str| {
        std::fs::write(dir.path().join("new"), text).unwrap();
        std::fs::rename(dir.path().join("new"), dir.path().join("a.yaml")).unwrap();
    };
    write("- {targets: [localhost], labels: {__path__: /a.log}}");
    let board = StatusBoard::default();
    let job = format!("file_sd_configs: [{{files: ['{}/*.yaml']}}]", dir.path().display());
    let targets = start(&job, &Host::new(NODE), &board);
    let found = until(&targets, |all| !all.is_empty()).await;
    assert_eq!(*found, [FileTarget { pattern: "/a.log".to_owned(), ..FileTarget::default() }]);
    write("- {tragets: [localhost]}");
    problem_with(&board, "a.yaml").await;
    assert_eq!(*targets.subscribe().borrow(), found);
    write("- {targets: [localhost], labels: {__path__: /b.log}}");
    until(&targets, |all| all.len() == 1 && all[0].pattern == "/b.log").await;
}

#[tokio::test]
async fn targets_have_the_paths_and_labels_that_promtail_gave_them() {
    #[derive(Deserialize)]
    struct File {
        scrape_configs: Vec<Job>,
    }
    let Some(corpus) = trine_samples::outside("conformance/promtail", "left out Promtail's results") else { return };
    let mut count = 0;
    for line in std::fs::read_to_string(corpus.join("cases.jsonl")).unwrap().lines() {
        let case: Value = serde_json::from_str(&line.replace("@DIR@", "/dir").replace("@URL@", "unused")).unwrap();
        let name = case["name"].as_str().unwrap();
        if !name.starts_with("target/") && !name.starts_with("relabel/") {
            continue;
        }
        let job = yaml::read::<File>(case["config"].as_str().unwrap()).unwrap().scrape_configs.remove(0);
        // Stages add labels of their own.
        if job.pipeline_stages.is_some() {
            continue;
        }
        let targets = job.start(&Host::new(NODE), &StatusBoard::default()).subscribe().borrow().clone();
        let stream = |target: &FileTarget| {
            let mut labels = json!(target.labels);
            labels["filename"] = json!(target.pattern);
            labels
        };
        let expected = case["expected"]["streams"].as_array().unwrap().iter().map(|stream| stream["labels"].clone());
        assert_eq!(targets.iter().map(stream).collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "{name}");
        count += 1;
    }
    assert!(count >= 9, "only {count} cases were compared");
}

#[test]
fn the_fuzzer_takes_any_bytes() {
    for bytes in [&b""[..], b"a_b_c", b"\xff_", br#"{"Name": "/", "Config": {"Labels": []}}"#] {
        super::fuzz(bytes);
    }
    assert_eq!(
        ["a_b_c", "a_b", "a__c", "a_b_c_d"].map(super::folders::split_name),
        [Some(["a", "b", "c"]), None, None, None]
    );
}
