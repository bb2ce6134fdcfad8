//! Whole jobs: from real journal files to the receiver.
mod files;
mod real;

use std::io::Write;
use std::path::PathBuf;

use trine_agent::journal::{Journal, JournalJob, Settings};
use trine_query::go::yaml;
use trine_test_kit::now_ns;

use self::real::*;
use super::lane::{Lane, labels, pipeline, rules};

/// The section of a job that reads all entries.
const ALL: &str = "{max_age: 50y, labels: {job: j}}";

fn job(config: &str) -> JournalJob {
    JournalJob {
        name: "j".to_owned(),
        config: yaml::read(config).unwrap(),
        relabel: Vec::new(),
        pipeline: pipeline("[]"),
    }
}

fn start(job: JournalJob, lane: &Lane) -> Journal {
    let folder = lane.folder.path();
    let settings = Settings { dir: Some(folder.to_owned()), former_positions: vec![folder.join("positions.yaml")] };
    Journal::start(job, &settings, lane.outbox.clone(), &lane.board).unwrap()
}

fn file(lane: &Lane) -> PathBuf {
    lane.folder.path().join("system.journal")
}

/// Runs a job until it has read so many entries, and until the receiver has its lines.
fn run(job: JournalJob, lane: &Lane, entries: u64) {
    let journal = start(job, lane);
    lane.wait("the entries", || lane.count("trine_agent_received_total") >= entries);
    journal.stop();
    lane.settle();
}

fn texts(numbers: std::ops::Range<u64>) -> Vec<String> {
    numbers.map(|number| number.to_string()).collect()
}

#[test]
fn matches_and_labels_are_those_of_promtail() {
    let lane = Lane::new();
    let entry = |number: u64, unit: &str, priority: &str| {
        let message = number.to_string();
        let fields = [("MESSAGE", message.as_str()), ("_SYSTEMD_UNIT", unit), ("PRIORITY", priority)];
        entry_at(START_US + number, BOOT, &fields.map(|(name, value)| (name, value.as_bytes())))
    };
    let silent = entry_at(START_US + 5, BOOT, &[("_SYSTEMD_UNIT", b"a"), ("PRIORITY", b"3")]);
    let entries = [
        entry(0, "a", "3"),
        entry(1, "a", "6"),
        entry(2, "c", "3"),
        entry(3, "b", "3"),
        entry(4, "noisy", "3"),
        silent,
    ];
    write(&file(&lane), &entries.concat());
    let matches = "_SYSTEMD_UNIT=a PRIORITY=3 _SYSTEMD_UNIT=b _SYSTEMD_UNIT=noisy";
    let relabel = rules(
        "[{source_labels: [__journal__systemd_unit], target_label: unit}, {source_labels: [unit], regex: noisy, action: drop},
          {source_labels: [__journal_priority_keyword], target_label: level}]",
    );
    run(JournalJob { relabel, ..job(&format!("{{max_age: 50y, labels: {{job: j}}, matches: {matches}}}")) }, &lane, 6);
    let lines: Vec<_> = lane.lines().into_iter().map(|line| (line.labels, line.time_us, line.text)).collect();
    let expected = [
        (labels("{job: j, unit: a, level: error}"), START_US as i64, "0".to_owned()),
        (labels("{job: j, unit: b, level: error}"), START_US as i64 + 3, "3".to_owned()),
    ];
    assert_eq!(lines, expected);
    assert_eq!(journalctl(lane.folder.path(), &matches.split(' ').collect::<Vec<_>>()).len(), 4);
}

#[test]
fn json_has_all_fields_and_max_age_leaves_old_entries_out() {
    let lane = Lane::new();
    let now_us = now_ns() as u64 / 1000;
    let new = entry_at(now_us, BOOT, &[("MESSAGE", b"\"a\" <\n\xff"), ("CODE", b"1")]);
    write(&file(&lane), &[numbered(0..3), new].concat());
    run(job("{json: true, labels: {job: j}}"), &lane, 1);
    assert_eq!(
        lane.texts(),
        [format!(r#"{{"CODE":"1","MESSAGE":"\"a\" \u003c\n{}","_BOOT_ID":"{BOOT}"}}"#, '\u{fffd}')]
    );
}

#[test]
fn json_with_a_core_dump_keeps_its_message_and_fits_a_line() {
    let lane = Lane::new();
    let now_us = now_ns() as u64 / 1000;
    write(&file(&lane), &entry_at(now_us, BOOT, &[("MESSAGE", b"crashed"), ("COREDUMP", &vec![1; 100 << 10])]));
    run(job("{json: true, labels: {job: j}}"), &lane, 1);
    let line = lane.texts().remove(0);
    assert!(line.len() <= 256 << 10 && line.contains(r#""MESSAGE":"crashed""#), "{} bytes", line.len());
}

#[test]
fn an_online_file_is_followed_and_a_restart_repeats_nothing() {
    let mut lane = Lane::new();
    let journal = start(job(ALL), &lane);
    lane.wait("the hint", || lane.board.status().sources[0].last_error.is_some());
    let mut online = writer(&file(&lane)).spawn().unwrap();
    let mut input = online.stdin.take().unwrap();
    input.write_all(&numbered(0..3)).unwrap();
    lane.wait_for_lines(3);
    input.write_all(&[rotating(3), numbered(4..6)].concat()).unwrap();
    lane.wait_for_lines(6);
    let last = journalctl(lane.folder.path(), &[]).pop().map(|entry| entry.0);
    lane.wait("the cursor", || lane.board.status().sources[0].position == last);
    journal.stop();
    input.write_all(&numbered(6..9)).unwrap();
    drop(input);
    assert!(online.wait().unwrap().success());

    lane.restart();
    // The checkpoint counts, although all entries are older than this age.
    run(job("{max_age: 1h, labels: {job: j}}"), &lane, 3);
    assert_eq!(lane.texts(), texts(0..9));
}

#[test]
fn a_block_that_is_held_at_a_stop_is_finished_after_the_start() {
    let lane = Lane::new();
    let blocks =
        || JournalJob { pipeline: pipeline("[multiline: {firstline: '^[04]', max_wait_time: 1h}]"), ..job(ALL) };
    write(&file(&lane), &numbered(0..2));
    run(blocks(), &lane, 2);
    write(&file(&lane), &numbered(2..5));
    run(blocks(), &lane, 3);
    assert_eq!(lane.texts(), ["0\n1\n2\n3"]);
}

#[test]
fn the_cursor_of_a_former_agent_is_taken_over_once() {
    for key in ["journal-j", "cursor-j", "? path: cursor-j\n    labels: ''\n  "] {
        let lane = Lane::new();
        write(&file(&lane), &numbered(0..5));
        let cursor = &journalctl(lane.folder.path(), &[])[1].0;
        let text = format!("positions:\n  /var/log/a.log: \"12\"\n  {key}: {cursor}\n");
        std::fs::write(lane.folder.path().join("positions.yaml"), text).unwrap();
        run(job("{labels: {job: j}}"), &lane, 3);
        write(&file(&lane), &numbered([5]));
        run(job("{labels: {job: j}}"), &lane, 1);
        assert_eq!(lane.texts(), texts(2..6), "{key}");
    }
}

#[test]
fn entries_wait_in_their_file_while_the_outbox_is_full() {
    let lane = Lane::full();
    write(&file(&lane), &numbered(0..3000));
    let journal = start(job(ALL), &lane);
    lane.wait("the wait", || lane.board.status().sources[0].behind_seconds.is_some_and(|seconds| seconds > 0.0));
    journal.stop();
    let journal = start(job(ALL), &lane);
    lane.receiver.answer(204);
    lane.wait_for_lines(3000);
    journal.stop();
    lane.settle();
    assert_eq!(lane.texts(), texts(0..3000));
}
