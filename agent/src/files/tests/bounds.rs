//! Full outboxes, deleted files, descriptors, memory, fairness and rate limits.
use std::fs;

use super::kubelet::{Style, Writer};
use super::rig::Rig;

#[test]
fn bytes_that_vanish_behind_a_full_outbox_are_counted_exactly_also_across_crashes() {
    for crashes_every in [usize::MAX, 3] {
        let mut rig = Rig::new("*.log");
        rig.bounds.outbox_bytes = 1000;
        let mut writer = Writer::new(&rig.root, Style::Kubelet, "");
        writer.write(false);
        rig.start();
        rig.block(true);
        for round in 1..15 {
            (0..10 + round).for_each(|_| writer.write(false));
            writer.rotate_wholly();
            if round % crashes_every == 0 {
                rig.kill();
                rig.boot();
                rig.block(true);
            }
            rig.run_after(3);
            rig.run_after(3);
        }
        assert!(rig.status().problems[0].contains("wait for room"));
        let behind = rig.source("0.log").behind_bytes.unwrap();
        let first = rig.take().len() as u64 + 1;
        rig.block(false);
        rig.run();
        let read = rig.take().len() as u64 + 1;
        let [loss] = &rig.status().losses[..] else { panic!("{:?}", rig.losses()) };
        assert_eq!((behind, loss.bytes), (read, writer.bytes - first - read));
        assert_eq!(
            (loss.pod.as_deref(), loss.reason.as_str(), &loss.detail),
            (Some("space/a"), "vanished_unread", &None)
        );
        assert!(loss.bytes > 0);
    }
}

#[test]
fn files_that_vanish_while_the_agent_is_dead_are_named_as_unmeasured() {
    let mut rig = Rig::new("*.log");
    let mut writer = Writer::new(&rig.root, Style::Kubelet, "");
    writer.write(false);
    rig.start();
    rig.kill();
    for _ in 0..6 {
        writer.write(false);
        writer.rotate_wholly();
    }
    rig.start();
    assert_eq!((rig.stored.len(), rig.losses()), (5, vec![("vanished_unread".to_owned(), 0, false)]));
}

#[test]
fn a_deleted_file_is_kept_until_it_is_read_and_then_forgotten() {
    let mut rig = Rig::new("*/*.log");
    rig.start();
    rig.block(true);
    rig.write("pod/0.log", "1\n2\n");
    rig.run();
    fs::remove_dir_all(rig.path("pod")).unwrap();
    rig.run_after(1000);
    assert_eq!((rig.take().as_str(), rig.open_files()), ("", 1));
    rig.block(false);
    rig.run();
    assert_eq!((rig.take().as_str(), rig.open_files(), rig.saved.checkpoints.len()), ("1 2", 0, 1));
}

#[test]
fn a_stop_reads_deleted_files_first() {
    let mut rig = Rig::new("*.log");
    rig.start();
    rig.block(true);
    rig.write("a.log", "1\n");
    rig.run();
    rig.remove("a.log");
    rig.run();
    rig.block(false);
    let reader = rig.reader.as_mut().unwrap();
    while reader.rescue(rig.time) {}
    assert!(reader.stop(rig.time));
    rig.sync(usize::MAX);
    assert_eq!(rig.take(), "1");
}

#[test]
fn more_files_than_descriptors_are_all_read() {
    let mut rig = Rig::new("*.log");
    rig.bounds.open_files = 8;
    rig.batch_bytes = 1;
    rig.start();
    for round in 0..2 {
        (0..30).for_each(|number| rig.write(&format!("{number}.log"), "a\nb\nc\n"));
        rig.run();
        assert_eq!(rig.stored.len(), 90 * (round + 1));
        assert!(rig.open_files() <= 8);
    }
}

#[test]
fn a_pattern_with_too_many_files_leaves_room_for_others() {
    let mut rig = Rig::new("many/*");
    rig.bounds.idle_logs = 0;
    (0..200).for_each(|number| rig.write(&format!("many/{number}"), "many\n"));
    rig.start();
    rig.write("one.log", "one\n");
    rig.set_targets(vec![rig.targets[0].clone(), rig.target("one.log", "b")]);
    rig.run_after(4);
    assert_eq!(rig.take(), "many ".repeat(32) + "one");
    assert!(rig.status().problems[0].contains("many/* matches too many files"));
}

#[test]
fn a_quiet_file_does_not_wait_for_busy_ones() {
    let mut rig = Rig::new("*.log");
    rig.batch_bytes = 1;
    (0..10).for_each(|number| rig.write(&format!("{number}.log"), "busy\n".repeat(20)));
    rig.boot();
    (0..30).for_each(|_| assert!(rig.step()));
    rig.write("quiet.log", "quiet\n");
    rig.run();
    let place = rig.stored.iter().position(|(_, text)| text == "quiet");
    assert!(place.is_some_and(|place| place <= 31), "{place:?}");
    assert_eq!(rig.stored.len(), 201);
}

#[test]
fn unfinished_blocks_beyond_their_memory_are_sent() {
    let mut rig = Rig::new("*.log");
    rig.stages = "[{multiline: {firstline: '^a', max_wait_time: 1h}}]";
    rig.bounds.held_bytes = 15_000;
    rig.write("1.log", "a".repeat(10_000) + "\n");
    rig.write("2.log", "a".repeat(10_000) + "\n");
    rig.start();
    assert_eq!(rig.stored.len(), 1);
    assert!(rig.status().problems[0].contains("sent in parts"));
}

#[test]
fn a_limit_slows_a_file_down_and_survives_a_clock_that_jumps_back() {
    let mut rig = Rig::new("*.log");
    rig.stages = "[{limit: {rate: 1, burst: 1}}]";
    rig.write("a.log", "x\n".repeat(6));
    rig.start();
    assert!(rig.stored.len() < 6);
    rig.time.wall_ns -= 3600 * 1_000_000_000;
    (0..10).for_each(|_| rig.run_after(1));
    assert_eq!(rig.stored.len(), 6);
}

#[test]
fn a_partial_line_is_not_joined_with_a_line_behind_a_gap() {
    let mut rig = Rig::new("*.log");
    rig.stages = "[{cri: {}}]";
    rig.write("0.log", "2026-01-02T15:04:05Z stdout P first\n2026-01-02T15:04:05Z stdout F ");
    rig.start();
    rig.kill();
    rig.remove("0.log");
    rig.write("0.log", "2026-01-02T15:04:06Z stdout F other\n");
    rig.start();
    assert_eq!((rig.take().as_str(), rig.losses().len()), ("first other", 1));
}
