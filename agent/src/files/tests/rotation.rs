//! Renames, copies, truncations and links, one case at a time.
use std::fs;
use std::os::unix::fs::symlink;

use super::rig::Rig;

#[test]
fn files_that_were_never_seen_are_read_in_order_and_a_line_may_span_two() {
    let mut rig = Rig::new("*.log");
    rig.stages = "[{cri: {}}]";
    let cri = |flag: &str, text: &str| format!("2026-01-02T15:04:05Z stdout {flag} {text}\n");
    rig.write("0.log", cri("F", "a") + &cri("P", "b"));
    rig.start();
    rig.kill();
    rig.write("0.log", cri("P", "b"));
    rig.rename("0.log", "0.log.20260102-150405");
    rig.compress("0.log.20260102-150405");
    rig.write("0.log.20260102-150406", cri("F", "b") + &cri("P", "c"));
    rig.compress("0.log.20260102-150406");
    rig.write("0.log.20260102-150407", cri("F", "c"));
    rig.write("0.log.20260102-150407.tmp", "unfinished\n");
    rig.write("0.log", cri("F", "d"));
    rig.start();
    assert_eq!(rig.take_with("filename"), "0.log:a 0.log:bbb 0.log:cc 0.log:d");
    rig.run_after(31);
    assert_eq!((rig.open_files(), rig.take().as_str()), (1, ""));
}

#[test]
fn a_rotated_file_is_read_although_the_kubelets_clock_went_back() {
    let mut rig = Rig::new("*.log");
    rig.write_old("0.log.20260102-150405", "old\n");
    rig.write("0.log", "a\n");
    rig.start();
    rig.kill();
    rig.rename("0.log", "0.log.20260102-150406");
    rig.write("0.log.20260102-140407", "b\n");
    rig.write("0.log", "c\n");
    rig.start();
    assert_eq!(rig.take(), "a b c");
}

#[test]
fn a_renamed_file_is_followed_while_its_writer_keeps_it() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    rig.start();
    rig.rename("a.log", "other");
    rig.write("a.log", "");
    rig.run_after(100);
    rig.run_after(100);
    rig.kill();
    rig.write("other", "2\n3");
    rig.write("a.log", "4\n");
    rig.start();
    assert_eq!(rig.take(), "1 2");
    rig.run_after(1);
    rig.write("other", "5\n");
    rig.run();
    assert_eq!(rig.take(), "3 4 5");
}

#[test]
fn a_file_that_the_pattern_matches_under_each_name_is_read_once() {
    for is_copied in [false, true] {
        let mut rig = Rig::new("a.log*");
        rig.write("a.log", "line 0\n");
        rig.start();
        for round in 1..5 {
            (1..round)
                .rev()
                .for_each(|number| rig.rename(&format!("a.log.{number}"), &format!("a.log.{}", number + 1)));
            if is_copied {
                fs::copy(rig.path("a.log"), rig.path("a.log.1")).unwrap();
                rig.run();
                rig.truncate("a.log", 0);
            } else {
                rig.rename("a.log", "a.log.1");
            }
            rig.write("a.log", format!("line {round}\n"));
            (0..round % 3).for_each(|_| rig.run_after(31));
            rig.kill();
            rig.start();
        }
        rig.run_after(31);
        rig.write("a.log.3", "late\n");
        rig.run_after(31);
        assert_eq!(rig.take(), "line 0 line 1 line 2 line 3 line 4 late", "{is_copied}");
    }
}

#[test]
fn a_file_that_moves_to_another_folder_is_read_once() {
    let mut rig = Rig::new("**/*.log");
    rig.write("new/a.log", "1\n");
    rig.write("old/empty.log", "");
    rig.start();
    rig.rename("new/a.log", "old/a.log");
    rig.run();
    rig.run_after(31);
    rig.kill();
    rig.rename("old/a.log", "new/b.log");
    rig.write("new/b.log", "2\n");
    rig.start();
    assert_eq!(rig.take(), "1 2");
}

#[test]
fn lines_that_were_read_after_the_copy_do_not_come_again() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    rig.start();
    fs::copy(rig.path("a.log"), rig.path("a.log.1")).unwrap();
    rig.write("a.log", "2\n");
    rig.run();
    rig.truncate("a.log", 0);
    rig.write("a.log", "3\n");
    rig.run();
    assert_eq!((rig.take().as_str(), rig.losses()), ("1 2 3", vec![]));
}

#[test]
fn a_short_file_is_no_copy_because_the_live_file_has_the_old_inode() {
    let mut rig = Rig::new("*.log");
    rig.write_old("a.log", "a long line\n");
    rig.start();
    rig.kill();
    rig.forget_births();
    rig.write("a.log.1", "1\n");
    fs::write(rig.path("a.log"), "2\n").unwrap();
    rig.start();
    assert_eq!(rig.take(), "a long line 1 2");
}

#[test]
fn files_with_equal_first_bytes_are_told_apart() {
    let banner = "#".repeat(2000) + "\n";
    let mut rig = Rig::new("*.log");
    rig.write("a.log", banner.clone() + "1\n");
    rig.write("b.log", banner.clone() + "1\n");
    rig.start();
    // The same inode, the same first bytes and the same length.
    fs::write(rig.path("a.log"), banner.clone() + "2\n").unwrap();
    rig.run();
    rig.kill();
    // Another inode with all bytes of the old file.
    rig.write("new", banner.clone() + "1\n3\n");
    rig.rename("new", "b.log");
    rig.start();
    assert_eq!(rig.take().replace(banner.trim(), "#"), "# 1 # 1 # 2 # 1 3");
}

#[test]
fn a_file_behind_two_links_is_read_once_through_its_rotations() {
    let mut rig = Rig::new("links/**");
    rig.write("pod/0.log", "1\n");
    fs::create_dir(rig.path("links")).unwrap();
    symlink("../pod/0.log", rig.path("links/a.log")).unwrap();
    symlink("a.log", rig.path("links/b.log")).unwrap();
    symlink("../pod/0.log", rig.path("links/c.log")).unwrap();
    symlink(".", rig.path("links/circle")).unwrap();
    rig.start();
    rig.write("pod/0.log", "2\n");
    rig.rename("pod/0.log", "pod/0.log.20260102-150405");
    rig.run();
    rig.write("pod/0.log", "3\n");
    rig.run();
    assert_eq!(rig.take_with("filename"), "links/a.log:1 links/a.log:2 links/a.log:3");
}

#[test]
fn a_link_that_leads_to_a_new_file_is_followed() {
    let mut rig = Rig::new("current");
    rig.write("monday", "1\n");
    symlink("monday", rig.path("current")).unwrap();
    rig.start();
    rig.write("monday", "2\n");
    rig.write("tuesday", "3\n");
    rig.remove("current");
    symlink("tuesday", rig.path("current")).unwrap();
    rig.run();
    assert_eq!((rig.take_with("filename").as_str(), rig.open_files()), ("current:1 current:2 current:3", 1));
}

#[test]
fn an_old_rotated_file_is_not_read_when_the_log_returns() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    rig.start();
    rig.rename("a.log", "a.log.1");
    rig.run();
    rig.run_after(31);
    rig.compress("a.log.1");
    rig.run_after(100);
    rig.kill();
    rig.write("a.log", "2\n");
    rig.start();
    assert_eq!(rig.take(), "1 2");
}
