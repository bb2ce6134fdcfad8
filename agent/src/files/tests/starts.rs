//! The places at which logs begin: first starts, former agents, lost positions, power cuts and late targets.
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::rig::{Rig, bzip, gzip};
use crate::files::handle::Stat;
use crate::files::pattern::{self, Pattern};
use crate::files::{Encoding, Packing};
use crate::outbox::mock::PATIENCE;

fn born_ns(rig: &Rig, name: &str) -> i64 {
    Stat::find(&rig.path(name)).unwrap().unwrap().identity.born_ns
}

/// Creates a file that was born after the given time, which takes one tick of the kernel's clock.
fn write_after(rig: &Rig, time_ns: i64, name: &str, text: &str) {
    rig.write(name, text);
    while (1..=time_ns).contains(&born_ns(rig, name)) {
        std::thread::yield_now();
        rig.remove(name);
        rig.write(name, text);
    }
}

fn write_positions(rig: &Rig, name: &str, offset: u64) {
    rig.write("positions.yaml", format!("positions:\n  {}: \"{offset}\"\n", rig.path(name).display()));
}

#[test]
fn only_files_that_were_rotated_after_the_first_start_are_read() {
    let mut rig = Rig::new("*/*.log");
    rig.write_old("a/0.log.20260102-150405.gz", gzip(b"old\n"));
    rig.write_old("a/0.log.20260102-150406", "old\n");
    rig.write_old("a/0.log", "1\n");
    rig.write_old("b/b.log.2.gz", gzip(b"older\n"));
    rig.write_old("b/b.log.1", "old\n");
    rig.write_old("b/b.log", "2\n");
    rig.start();
    rig.kill();
    rig.compress("a/0.log.20260102-150406");
    rig.rename("b/b.log.2.gz", "b/b.log.3.gz");
    rig.rename("b/b.log.1", "b/b.log.2");
    rig.compress("b/b.log.2");
    rig.rename("b/b.log", "b/b.log.1");
    rig.write("b/b.log", "3\n");
    rig.write("c/0.log.20260102-150407.gz", gzip(b"4\n"));
    rig.write("c/0.log", "5\n");
    rig.start();
    assert_eq!(rig.take(), "1 2 3 4 5");
}

#[test]
fn promtails_position_is_taken_over_once() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log.20260102-150405", "0\n");
    rig.write("a.log", "1\n2\n");
    rig.write("b.log", "3\n");
    write_positions(&rig, "a.log", 2);
    rig.start();
    rig.kill();
    rig.write("a.log", "4\n");
    rig.start();
    assert_eq!(rig.take(), "2 3 4");
}

#[test]
fn promtails_position_follows_a_file_that_was_rotated_during_the_change() {
    let mut rig = Rig::new("*.log");
    rig.write("0.log.20260102-150405", "1\n2\n");
    write_positions(&rig, "0.log", 2);
    let saved_ns = Stat::find(&rig.path("positions.yaml")).unwrap().unwrap().modified_ns;
    // Without times of birth, only the ends of lines tell the files apart.
    let text = if born_ns(&rig, "positions.yaml") == 0 { "three\n" } else { "3\n" };
    write_after(&rig, saved_ns, "0.log", text);
    rig.start();
    assert_eq!(rig.take(), format!("2 {}", text.trim()));
}

#[test]
fn promtails_position_follows_the_copy_of_a_file_that_was_truncated_during_the_change() {
    // The position is the end of a line in the first text, and lies behind the end of the second.
    for (text, expected) in [("4\n5\n6\n", "3 4 5 6"), ("4\n", "3 4")] {
        let mut rig = Rig::new("*.log");
        rig.write("a.log", "1\n2\n3\n");
        write_positions(&rig, "a.log", 4);
        let saved_ns = Stat::find(&rig.path("positions.yaml")).unwrap().unwrap().modified_ns;
        write_after(&rig, saved_ns, "a.log.1", "1\n2\n3\n");
        rig.truncate("a.log", 0);
        rig.write("a.log", text);
        rig.start();
        // Without times of birth, nothing tells a copy from an older file.
        assert!(rig.take() == expected || born_ns(&rig, "a.log") == 0, "{text:?}");
    }
}

#[test]
fn a_position_that_fits_no_file_is_named() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    write_positions(&rig, "a.log", 500);
    rig.start();
    assert_eq!(rig.take(), "1");
    rig.assert_error("a.log", "position 500 fits no file");
}

#[test]
fn lost_positions_cause_no_start_from_the_beginning() {
    let damages: [fn(&mut Rig); 3] = [
        |rig| rig.saved.is_damaged = true,
        |rig| drop(rig.saved.checkpoints.insert("files/place/1".to_owned(), vec![0; 9])),
        |rig| rig.write("positions.yaml", [0; 100]),
    ];
    for damage in damages {
        let mut rig = Rig::new("*.log");
        rig.write("a.log", "1\n2\nhal");
        damage(&mut rig);
        rig.time.wall_ns = crate::line::now_ns();
        let blind_ns = rig.time.wall_ns;
        // The loss is remembered, although the target comes only after another start.
        let targets = std::mem::take(&mut rig.targets);
        rig.start();
        rig.kill();
        (rig.saved.is_damaged, rig.targets) = (false, targets);
        rig.start();
        rig.write("a.log", "f\n");
        write_after(&rig, blind_ns, "b.log", "3\n");
        rig.run_after(200);
        // Two files have no order.
        rig.stored.sort();
        assert_eq!(rig.take(), "half 3");
        assert_eq!(rig.losses(), [("position_lost".to_owned(), 0, false)]);
    }
}

#[test]
fn a_file_whose_end_a_power_cut_has_undone_is_not_read_again() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "line\n".repeat(1000));
    rig.start();
    rig.kill();
    rig.take();
    rig.truncate("a.log", 2500);
    rig.boot += 1;
    rig.start();
    rig.write("a.log", "new\n");
    rig.run();
    assert_eq!(rig.take(), "new");
    rig.assert_error("a.log", "at byte 2500");
}

#[test]
fn a_pod_that_is_deleted_before_its_target_comes_keeps_its_lines() {
    for is_told in [true, false] {
        let mut rig = Rig::new("pods/*other/main/*.log");
        if is_told {
            rig.holding = vec![Pattern::below(pattern::literal(&rig.path("pods")), 2, ".log")];
            rig.targets.clear();
        }
        rig.start();
        rig.write("pods/space_b_uid/main/0.log", "1\n2");
        rig.write("pods/space_dropped_x/main/0.log", "unwanted\n");
        rig.run();
        fs::remove_dir_all(rig.path("pods")).unwrap();
        rig.run_after(30);
        rig.set_targets(vec![rig.target("pods/*uid/main/*.log", "b")]);
        rig.run();
        assert_eq!((rig.take_with("app").as_str(), rig.open_files()), ("b:1 b:2", 1));
        rig.run_after(60);
        assert_eq!((rig.open_files(), rig.losses(), rig.saved.checkpoints.len()), (0, vec![], 1));
    }
}

#[test]
fn a_stop_counts_the_deleted_files_that_still_wait_for_their_targets() {
    let mut rig = Rig::new("pods/*other/main/*.log");
    rig.start();
    rig.write("pods/space_gone_1/main/0.log", "1\n2\n");
    rig.write("pods/space_living_2/main/0.log", "3\n");
    rig.run();
    let expects_target = |rig: &Rig| rig.reader.as_ref().unwrap().expects_target(rig.time.steady);
    assert!(!expects_target(&rig));
    fs::remove_dir_all(rig.path("pods/space_gone_1")).unwrap();
    assert!(expects_target(&rig));
    rig.run_after(2);
    assert!(!expects_target(&rig));

    assert!(rig.reader.as_mut().unwrap().stop(rig.time));
    rig.sync(usize::MAX);
    rig.targets = vec![rig.target("pods/*/main/*.log", "b")];
    rig.start();
    assert_eq!((rig.take().as_str(), rig.losses()), ("3", vec![("vanished_unread".to_owned(), 4, true)]));
    assert_eq!(lost_pods(&rig), ["space/gone"]);
}

fn lost_pods(rig: &Rig) -> Vec<String> {
    rig.status().losses.into_iter().filter_map(|loss| loss.pod).collect()
}

#[test]
fn a_pod_that_is_removed_before_any_look_is_named_as_lost() {
    let mut rig = Rig::new("pods/*known/main/*.log");
    let inbox = rig.inbox.insert(Arc::default()).clone();
    rig.targets.push(rig.target("pods/*read/main/*.log", "read"));
    fs::create_dir(rig.path("pods")).unwrap();
    rig.start();
    // This pod is read without its events, which come when it is gone.
    rig.write("pods/space_read/main/0.log", "1\n");
    rig.run();
    for pod in ["read", "dropped", "late", "known"] {
        rig.write(&format!("pods/space_{pod}/main/0.log"), "");
        fs::remove_dir_all(rig.path(&format!("pods/space_{pod}"))).unwrap();
    }
    rig.run();
    let deadline = Instant::now() + PATIENCE;
    while rig.losses().is_empty() {
        assert!(Instant::now() < deadline, "no loss is named");
        rig.reader.as_mut().unwrap().step(inbox.take(Duration::from_millis(20)), rig.time);
    }
    let more = [rig.target("pods/*late/main/*.log", "late"), rig.target("pods/*pending/main/*.log", "pending")];
    rig.set_targets([&rig.targets[..], &more].concat());
    rig.run();
    rig.kill();
    rig.start();
    assert_eq!((rig.take().as_str(), lost_pods(&rig)), ("1", vec!["space/a".to_owned(), "space/late".to_owned()]));
    assert_eq!(rig.losses(), vec![("vanished_unread".to_owned(), 0, false); 2]);
}

#[test]
fn a_pod_whose_file_could_not_be_kept_open_for_its_target_is_named_if_it_is_lost() {
    let mut rig = Rig::new("pods/*other/main/*.log");
    rig.bounds.open_files = 8;
    rig.boot();
    (0..6).for_each(|pod| rig.write(&format!("pods/space_{pod}/main/0.log"), format!("{pod}\n")));
    rig.run();
    // The first two are closed again, and only the second of them is removed.
    (1..6).for_each(|pod| fs::remove_dir_all(rig.path(&format!("pods/space_{pod}"))).unwrap());
    rig.set_targets((0..3).map(|pod| rig.target(&format!("pods/*_{pod}/main/*.log"), &pod.to_string())).collect());
    rig.run();
    assert_eq!((rig.take().as_str(), lost_pods(&rig)), ("0 2", vec!["space/1".to_owned()]));
}

#[test]
fn a_target_that_has_gone_keeps_its_labels_until_its_files_are_read() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    rig.start();
    rig.block(true);
    rig.write("a.log", "2\n");
    rig.set_targets(vec![rig.target("other", "other")]);
    rig.run();
    rig.kill();
    rig.start();
    rig.run_after(10);
    assert_eq!((rig.take_with("app").as_str(), rig.open_files()), ("a:1 a:2", 0));
    rig.write("a.log", "3\n");
    rig.run_after(100);
    assert_eq!(rig.take(), "");
    rig.set_targets(vec![rig.target("*.log", "b")]);
    rig.run();
    assert_eq!(rig.take_with("app"), "b:3");
}

#[test]
fn saved_labels_serve_while_kubernetes_does_not_answer() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    rig.start();
    rig.kill();
    rig.targets.clear();
    rig.start();
    rig.run_after(100);
    rig.write("a.log", "2\n");
    rig.run();
    assert_eq!(rig.take_with("app"), "a:1 a:2");
}

#[test]
fn a_renamed_job_keeps_its_positions_and_an_excluded_file_stops() {
    let mut rig = Rig::new("*.log");
    rig.targets[0].pod = None;
    rig.write("a.log", "1\n");
    rig.start();
    rig.kill();
    rig.job = "renamed".to_owned();
    rig.write("a.log", "2\n");
    rig.start();
    rig.kill();
    rig.targets[0].exclude = Some(format!("{}/{{a,b}}.*", rig.root.display()));
    rig.write("a.log", "3\n");
    rig.start();
    rig.run_after(100);
    assert_eq!((rig.take().as_str(), rig.open_files(), rig.saved.checkpoints.len()), ("1 2", 0, 3));
}

#[test]
fn a_compressed_job_waits_for_its_delay_and_goes_on_behind_promtails_lines() {
    let mut rig = Rig::new("*.gz");
    rig.decompression.packing = Some(Packing::Gzip);
    rig.decompression.initial_delay = Duration::from_secs(5);
    rig.write("a.gz", gzip(b"one\ntwo\nthree"));
    write_positions(&rig, "a.gz", 1);
    rig.start();
    assert_eq!(rig.take(), "");
    rig.run_after(5);
    rig.kill();
    rig.write("a.gz", gzip(b"four\n"));
    rig.start();
    assert_eq!(rig.take(), "two three four");
}

#[test]
fn utf16_keeps_its_byte_order_across_a_restart() {
    let wide = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let mut rig = Rig::new("*.log");
    rig.encoding = Encoding::from_name("UTF-16").unwrap();
    rig.write("a.log", wide("\u{feff}grüße\nzw"));
    rig.start();
    rig.kill();
    rig.write("a.log", wide("ei\n"));
    rig.start();
    assert_eq!(rig.take(), "grüße zwei");
}

#[test]
fn files_of_bzip2_are_read_once_and_a_cut_one_is_named() {
    // The output of bzip2 1.0.8 for two lines.
    let two_lines = "425a6839314159265359a7142b77000002c180001002018480200021800c0238f51b8bb9229c2848538a15bb80";
    let mut rig = Rig::new("*.bz2");
    rig.decompression.packing = Some(Packing::Bzip2);
    rig.write("a.bz2", hex::decode(two_lines).unwrap());
    rig.start();
    rig.kill();
    rig.write("a.bz2", bzip(b"three\n"));
    rig.write("b.bz2", &bzip(b"never\n")[..20]);
    rig.start();
    rig.run_after(3);
    assert_eq!((rig.take().as_str(), rig.losses()), ("one two three", vec![("damaged_file".to_owned(), 0, false)]));
}

#[test]
fn both_newlines_of_ebcdic_end_a_line() {
    let mut rig = Rig::new("*.log");
    rig.encoding = Encoding::from_name("IBM1047").unwrap();
    rig.write("a.log", b"\xc1\x25\xc2\x15\xc3");
    rig.start();
    assert_eq!(rig.take(), "A B");
}
