//! The whole way: a thread with inotify, a real outbox, and a receiver on loopback.
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::kubelet::{Style, Writer};
use super::rig::{append, open_files, pipeline};
use crate::files::{Decompression, Encoding, FileJob, Files, Settings};
use crate::line::Labels;
use crate::outbox::Outbox;
use crate::outbox::mock::{BOUNDS, Mock, PATIENCE, Received};
use crate::status::{Status, StatusBoard};
use crate::targets::FileTarget;

struct Agent {
    running: Option<(Files, Outbox)>,
    mock: Mock,
    board: StatusBoard,
    targets: watch::Sender<Arc<Vec<FileTarget>>>,
    stages: &'static str,
    encoding: Encoding,
    logs: PathBuf,
    folder: tempfile::TempDir,
}

impl Agent {
    fn new(stages: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let logs = folder.path().canonicalize().unwrap().join("logs");
        let targets = watch::Sender::default();
        let (board, encoding) = Default::default();
        let agent = Self { running: None, mock: Mock::start(), board, targets, stages, encoding, logs, folder };
        agent.targets.send_replace(Arc::new(vec![agent.target("**/*.log", "a")]));
        agent
    }

    fn target(&self, pattern: &str, app: &str) -> FileTarget {
        let labels = Labels::from([("app".to_owned(), app.to_owned())]);
        FileTarget { pattern: format!("{}/{pattern}", self.logs.display()), labels, ..FileTarget::default() }
    }

    fn start(&mut self) {
        let outbox = self.mock.outbox(&self.folder.path().join("outbox"), BOUNDS, &self.board);
        let job = FileJob {
            name: "job".to_owned(),
            targets: self.targets.subscribe(),
            pipeline: pipeline(self.stages),
            encoding: self.encoding,
            decompression: Decompression::default(),
        };
        let settings = Settings { pods_dir: Some(self.logs.clone()), ..Settings::default() };
        self.running = Some((Files::start(vec![job], settings, outbox.clone(), &self.board).unwrap(), outbox));
    }

    fn stop(&mut self) {
        let (files, outbox) = self.running.take().unwrap();
        files.stop();
        self.mock.runtime().block_on(outbox.stop(Duration::ZERO));
    }

    fn write(&self, text: &str) {
        append(&self.logs.join("a.log"), text.as_bytes());
    }

    fn wait(&self, holds: impl Fn(&Status) -> bool) {
        trine_test_kit::until_blocking("the status", PATIENCE / 2, || {
            let status = self.board.status();
            holds(&status).then_some(()).ok_or_else(|| format!("{status:?}"))
        });
    }

    /// Lets the receiver store these lines without saying so, as if its answer were lost. Then the agent stops.
    fn send_unanswered(&mut self, text: &str) {
        self.mock.answer(503);
        self.write(text);
        self.start();
        self.mock.wait_for(|requests| !requests.is_empty());
        self.stop();
        self.mock.answer(204);
    }

    /// Writes a last line, and returns what a store keeps of all tries: one line for each stream, time and text.
    fn stored_after(&mut self, text: &str, count: usize) -> Vec<Received> {
        self.write(text);
        self.start();
        self.mock.wait_for_lines(count);
        self.stop();
        let mut stored = Vec::new();
        for line in self.mock.requests().iter().flat_map(|request| request.lines()) {
            if !stored.contains(&line) {
                stored.push(line);
            }
        }
        stored
    }
}

fn texts(lines: &[Received]) -> Vec<&str> {
    lines.iter().map(|line| str::from_utf8(&line.text).unwrap()).collect()
}

#[test]
fn a_line_without_a_time_of_its_own_keeps_the_time_of_its_first_try() {
    let mut agent = Agent::new("[]");
    agent.send_unanswered("same\nsame\n");
    assert_eq!(texts(&agent.stored_after("same\n", 3)), ["same"; 3]);
}

#[test]
fn a_block_that_a_timeout_has_cut_stays_cut() {
    let mut agent = Agent::new("[{multiline: {firstline: '^\\S', max_wait_time: 50ms}}]");
    agent.send_unanswered("error\n at one\n");
    assert_eq!(texts(&agent.stored_after(" at two\nnext\n", 3)), ["error\n at one", " at two", "next"]);
}

#[test]
fn labels_that_change_between_two_tries_apply_only_to_new_lines() {
    let mut agent = Agent::new("[{cri: {}}]");
    agent.send_unanswered("2026-01-02T15:04:05Z stdout F old\n");
    agent.targets.send_replace(Arc::new(vec![agent.target("*.log", "b")]));
    let stored = agent.stored_after("2026-01-02T15:04:06Z stdout F new\n", 2);
    let apps: Vec<&str> = stored.iter().map(|line| line.labels["app"].as_str()).collect();
    assert_eq!((texts(&stored), apps), (vec!["old", "new"], vec!["a", "b"]));
}

#[test]
fn equal_lines_with_one_timestamp_stay_apart_across_a_restart() {
    let line = "2026-01-02T15:04:05Z stdout F same\n";
    let mut agent = Agent::new("[{cri: {}}]");
    agent.send_unanswered(&line.repeat(2));
    let times: Vec<i64> = agent.stored_after(line, 3).iter().map(|line| line.time_ns % 1_000_000_000).collect();
    assert_eq!(times, [0, 1, 2]);
}

const ONE_STREAM: &str = r"[{labeldrop: [filename]}, {regex: {expression: '^(?P<time>\d+)'}},
    {timestamp: {source: time, format: Unix}}]";

#[test]
fn equal_lines_of_several_files_are_all_stored_and_a_retry_adds_none() {
    let line = "1798348344 GET /health 200\n";
    let mut agent = Agent::new(ONE_STREAM);
    ["b", "c", "d"].iter().for_each(|name| append(&agent.logs.join(format!("{name}.log")), line.as_bytes()));
    agent.send_unanswered(line);
    agent.stored_after("", 4);
    append(&agent.logs.join("after_the_restart.log"), line.as_bytes());
    let times: Vec<i64> = agent.stored_after("", 5).iter().map(|line| line.time_ns % 1_000_000_000).collect();
    assert_eq!(times, [0, 1, 2, 3, 4]);
}

#[test]
fn equal_lines_far_apart_in_one_file_are_all_stored_and_keep_their_order() {
    let mut agent = Agent::new(ONE_STREAM);
    let first: String = (100..200).map(|second| format!("{second} tick\n")).collect();
    let stored = agent.stored_after(&(first + "100 tick\n100 behind\n101 other\n"), 103);
    let times: Vec<i64> = stored.iter().map(|line| line.time_ns % 1_000_000_000).collect();
    assert_eq!(times, [vec![0; 100], vec![1, 1, 0]].concat());
}

#[test]
fn lines_that_differ_only_in_invalid_bytes_count_as_equal() {
    let mut agent = Agent::new(ONE_STREAM);
    append(&agent.logs.join("a.log"), b"100 \xfc\n100 \xf6\n");
    let times: Vec<i64> = agent.stored_after("", 2).iter().map(|line| line.time_ns % 1_000_000_000).collect();
    assert_eq!(times, [0, 1]);
}

#[test]
fn a_line_that_grows_beyond_the_limit_as_utf8_is_sent_in_pieces_that_fit() {
    let line = b"gr\xfc\xdfe aus K\xf6ln, ".repeat(20_000);
    for (encoding, letters) in [("", "\u{fffd}"), ("latin1", "üß")] {
        for length in [260_000, line.len()] {
            let mut agent = Agent::new("[]");
            agent.encoding = Encoding::from_name(encoding).unwrap();
            append(&agent.logs.join("a.log"), &[&line[..length], b"\nend\n"].concat());
            agent.start();
            agent.wait(|_| agent.mock.texts().last().is_some_and(|text| text == "end"));
            let texts = agent.mock.texts();
            assert!(texts.iter().all(|text| text.len() <= 256 << 10) && texts[0].contains(letters));
            assert_eq!(texts.concat().chars().count(), length + "end".len());
        }
    }
}

#[test]
fn short_pods_keep_their_lines_and_labels_and_free_their_space() {
    const PODS: usize = 100;
    let mut agent = Agent::new("[]");
    agent.targets.send_replace(Arc::default());
    agent.start();
    (0..PODS).for_each(|pod| append(&agent.logs.join(format!("space_{pod}_uid/main/0.log")), b"1\n2\n3\n"));
    // A file is open twice for a moment when it is found twice, so the paths count and not the descriptors.
    agent.wait(|_| {
        let open = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        let logs = open.filter(|path| path.starts_with(&agent.logs) && path.ends_with("0.log"));
        logs.collect::<BTreeSet<_>>().len() == PODS
    });
    fs::remove_dir_all(&agent.logs).unwrap();
    let targets = (0..PODS).map(|pod| agent.target(&format!("space_{pod}_uid/main/*.log"), &pod.to_string()));
    agent.targets.send_replace(Arc::new(targets.collect()));
    let lines = agent.mock.wait_for_lines(3 * PODS);
    let is_labelled = |line: &&Received| line.labels["filename"].contains(&format!("_{}_", line.labels["app"]));
    let distinct: BTreeSet<_> =
        lines.iter().filter(is_labelled).map(|line| (&line.labels["app"], &line.text)).collect();
    assert_eq!((lines.len(), distinct.len()), (3 * PODS, 3 * PODS));
    agent.wait(|status| status.sources.is_empty() && open_files(&agent.logs) == 0);
}

#[test]
fn events_alone_follow_a_folder_that_is_replaced() {
    let mut agent = Agent::new("[]");
    agent.start();
    for round in 0..3 {
        let path = agent.logs.join("deep/er/a.log");
        for line in 1..3 {
            append(&path, b"line\n");
            // The wait is shorter than the time between two looks at everything.
            agent.wait(|_| agent.mock.lines().len() == 2 * round + line);
        }
        fs::remove_dir_all(&agent.logs).unwrap();
        agent.wait(|status| status.sources.is_empty());
    }
    assert_eq!(agent.mock.texts(), ["line"; 6]);
}

#[test]
fn rotations_at_full_speed_cross_the_readers_looks_without_harm() {
    let mut agent = Agent::new("[{cri: {}}]");
    let mut writer = Writer::new(&agent.logs, Style::Kubelet, "");
    writer.write(false);
    agent.start();
    agent.mock.wait_for_lines(1);
    for round in 0..24 {
        agent.mock.wait_for_lines(writer.lines_at_risk());
        (0..20).for_each(|line| writer.write(line % 3 == 1));
        writer.rotate_wholly();
        if round % 8 == 7 {
            agent.stop();
            agent.start();
        }
    }
    writer.finish();
    let mut lines = agent.mock.wait_for_lines(writer.lines);
    lines.sort_by_key(|line| line.time_ns);
    assert_eq!(texts(&lines), (0..writer.lines).map(Writer::text).collect::<Vec<_>>());
    assert_eq!(agent.board.status().losses, []);
}
