//! Rotations to names that are not the usual ones, links that turn, and files that are gone after a stop.
use std::fs;
use std::os::unix::fs::symlink;

use super::rig::{Rig, bzip, gzip};

/// A reader that has read `1` from `app.log` and was killed. The file has got `2` since.
fn stopped(pattern: &str) -> Rig {
    let mut rig = Rig::new(pattern);
    rig.write("app.log", "1\n");
    rig.start();
    rig.kill();
    rig.write("app.log", "2\n");
    fs::create_dir(rig.path("archive")).unwrap();
    rig
}

/// Starts the reader, lets renamed files end, and starts it once more.
fn finish(rig: &mut Rig) {
    rig.start();
    rig.run_after(31);
    rig.run_after(31);
    rig.kill();
    rig.start();
}

fn unknown(reason: &str) -> Vec<(String, u64, bool)> {
    vec![(reason.to_owned(), 0, false)]
}

#[test]
fn a_file_that_got_another_name_during_a_stop_is_read_to_its_end() {
    let names = ["app-2026-12-27-1.log.gz", "app.log.1.bz2", "archive/app.log.1", "archive/app.log.1.gz", "archive/x"];
    for (name, has_successor) in names.into_iter().flat_map(|name| [(name, true), (name, false)]) {
        let mut rig = stopped("*.log");
        rig.rename("app.log", name);
        if let Some((_, extension @ ("gz" | "bz2"))) = name.rsplit_once('.') {
            rig.remove(name);
            rig.write(name, if extension == "gz" { gzip(b"1\n2\n") } else { bzip(b"1\n2\n") });
        }
        if has_successor {
            rig.write("app.log", "3\n");
        }
        finish(&mut rig);
        let expected = if has_successor { "app.log:1 app.log:2 app.log:3" } else { "app.log:1 app.log:2" };
        assert_eq!((rig.take_with("filename").as_str(), rig.losses()), (expected, vec![]), "{name}");
    }
}

#[test]
fn all_files_of_several_rotations_during_a_stop_are_read_in_order() {
    let log4j = ["app-2026-12-27-8.log", "app-2026-12-27-9.log", "app-2026-12-27-10.log"];
    let indexed = ["app-2026-12-26.log", "app-2026-12-27.log", "app-2026-12-27-1.log"];
    let olddir = ["archive/app.log.3", "archive/app.log.2", "archive/app.log.1"];
    for (names, is_compressed) in [(log4j, true), (log4j, false), (indexed, true), (olddir, true), (olddir, false)] {
        let mut rig = stopped("app.log");
        rig.write_old(names[0], "old\n");
        rig.rename("app.log", names[1]);
        rig.write(names[2], "3\n");
        let mut newest = names[2].to_owned();
        if is_compressed {
            names[1..].iter().for_each(|name| rig.compress(name));
            newest += ".gz";
        }
        rig.set_modified(&newest, crate::line::now_ns() + 1_000_000_000);
        rig.write("app-error.log", "1\nother\n");
        rig.write("app.log", "4\n");
        finish(&mut rig);
        assert_eq!((rig.take().as_str(), rig.losses()), ("1 2 3 4", vec![]), "{newest}");
    }
}

#[test]
fn a_file_that_is_not_found_after_a_stop_is_a_loss_of_unknown_size() {
    let mut rig = stopped("*.log");
    rig.remove("app.log");
    finish(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses()), ("1", unknown("vanished_unread")));

    let mut rig = stopped("*.log");
    rig.write("new", "3\n");
    rig.rename("new", "app.log");
    rig.write("app-1.log.gz", gzip(b"other\n"));
    finish(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses()), ("1 3", unknown("vanished_unread")));

    let mut rig = stopped("app.log");
    fs::write(rig.path("app.log"), "3\n").unwrap();
    rig.write("app-secret.log", "1\nsecret\n");
    finish(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses()), ("1 3", unknown("truncated_unread")));
}

#[test]
fn an_empty_file_that_was_written_and_compressed_during_a_stop_is_read_if_its_name_is_sure() {
    for (names, is_truncated, is_sure) in [
        (["app.log.2.gz", "app.log.1.gz"], false, true),
        (["app-2026-12-27-1.log.gz", "app-2026-12-27-2.log.gz"], false, true),
        (["archive/app.log.2.gz", "archive/app.log.1.gz"], false, true),
        (["archive/app.log.2.gz", "archive/app.log.1.gz"], true, true),
        (["app-1.log.gz", "app-error-2026-12-27.log.gz"], false, false),
        (["app-1.log.gz", "app-2.log.gz"], true, false),
        (["app.log.gz", "other.gz"], true, false),
        (["app-7-2026-12-27.log.gz", "app-7-2026-12-28.log.gz"], false, false),
    ] {
        let mut rig = Rig::new("app.log");
        rig.write_old("app.log", "");
        rig.write("app-7.log", "");
        rig.start();
        rig.kill();
        rig.write(names[0], gzip(b"1\n"));
        rig.write(names[1], gzip(b"2\n"));
        rig.set_modified(names[1], crate::line::now_ns() + 1_000_000_000);
        if is_truncated {
            rig.write("app.log", "3\n");
        } else {
            rig.write("new", "3\n");
            rig.rename("new", "app.log");
        }
        finish(&mut rig);
        let reason = if is_truncated { "truncated_unread" } else { "vanished_unread" };
        let expected = if is_sure { ("1 2 3", vec![]) } else { ("3", unknown(reason)) };
        assert_eq!((rig.take().as_str(), rig.losses()), expected, "{names:?} {is_truncated}");
    }
}

#[test]
fn a_file_that_was_compressed_when_the_empty_one_was_made_is_not_read() {
    let made_ns = crate::line::now_ns() - 60_000_000_000;
    let mut rig = Rig::new("app.log");
    rig.write("app.log", "");
    rig.set_modified("app.log", made_ns);
    rig.write("app-2026-12-26.log.gz", gzip(b"known\n"));
    rig.set_modified("app-2026-12-26.log.gz", made_ns + 1_000_000_000);
    rig.start();
    rig.kill();
    rig.write("app-2026-12-27.log.gz", gzip(b"1\n"));
    rig.remove("app.log");
    finish(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses()), ("1", unknown("vanished_unread")));
}

#[test]
fn an_old_file_that_is_cleaned_up_or_a_binary_one_is_no_loss() {
    let mut rig = Rig::new("*.log");
    rig.write_old("old.log", "1\n");
    rig.write_old("binary.log", gzip(b"1\n"));
    rig.start();
    rig.kill();
    rig.remove("old.log");
    rig.remove("binary.log");
    finish(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses()), ("1", vec![]));
}

#[test]
fn a_file_that_another_log_finds_after_a_stop_is_no_loss() {
    for name in ["a/far/b.log", "z/far/b.log", "archive/b.log", "b.log"] {
        let mut rig = stopped("**/*.log");
        fs::create_dir_all(rig.path(name).parent().unwrap()).unwrap();
        rig.rename("app.log", name);
        finish(&mut rig);
        assert_eq!((rig.take().as_str(), rig.losses()), ("1 2", vec![]), "{name}");
    }
}

#[test]
fn the_files_of_a_link_that_has_turned_during_a_stop_are_read() {
    for pattern in ["current.log", "*.log"] {
        let mut rig = Rig::new(pattern);
        rig.write("d1.log", "1\n");
        symlink("d1.log", rig.path("current.log")).unwrap();
        rig.start();
        rig.kill();
        (1..4).for_each(|day| rig.write(&format!("d{day}.log"), format!("{}\n", day + 1)));
        rig.write("d0.log", "");
        rig.remove("current.log");
        symlink("d3.log", rig.path("current.log")).unwrap();
        rig.targets[0].pod = None;
        finish(&mut rig);
        rig.stored.sort_by_key(|(_, text)| text.clone());
        assert_eq!((rig.take().as_str(), rig.losses()), ("1 2 3 4", vec![]), "{pattern}");
    }
}

#[test]
fn a_copy_that_the_pattern_matches_gives_each_line_once_and_no_loss() {
    // The reader looks between the copy and the truncation, only after both, or does not run.
    for (looks_between, is_stopped) in [(true, false), (false, false), (false, true)] {
        let mut rig = Rig::new("*.log");
        rig.time.wall_ns = crate::line::now_ns() - 3_000_000_000;
        rig.write("app.log", "1\n");
        rig.start();
        rig.block(true);
        rig.write("app.log", "2\n");
        rig.run();
        if is_stopped {
            rig.kill();
        }
        fs::copy(rig.path("app.log"), rig.path("app-20261227.log")).unwrap();
        if looks_between {
            rig.time.wall_ns = crate::line::now_ns();
            rig.run();
        }
        fs::write(rig.path("app.log"), "3\n").unwrap();
        if !is_stopped {
            rig.block(false);
            rig.run();
        }
        finish(&mut rig);
        assert_eq!((rig.take().as_str(), rig.losses()), ("1 2 3", vec![]), "{looks_between} {is_stopped}");
    }
}

#[test]
fn a_copy_that_was_read_as_a_log_of_its_own_is_no_loss() {
    let banner = "#".repeat(2000) + "\n";
    let mut rig = Rig::new("*.log");
    rig.write("app.log", &banner);
    rig.start();
    rig.block(true);
    rig.write("app.log", "2\n");
    fs::copy(rig.path("app.log"), rig.path("app-20261227.log")).unwrap();
    rig.write("app.log", "lost\n");
    rig.run_after(10);
    rig.truncate("app.log", 0);
    rig.block(false);
    rig.run();
    assert_eq!(rig.take().replace(banner.trim(), "#"), "# # 2");
    assert_eq!(rig.losses(), [("truncated_unread".to_owned(), 5, false)]);
}

#[test]
fn a_copy_that_ends_before_the_position_repeats_nothing() {
    let banner = "#".repeat(2000) + "\n";
    let mut rig = Rig::new("*.log");
    rig.write("app.log", &banner);
    rig.start();
    fs::copy(rig.path("app.log"), rig.path("app-20261227.log")).unwrap();
    rig.write("app.log", "1\n");
    rig.time.wall_ns = crate::line::now_ns();
    rig.run();
    fs::write(rig.path("app.log"), "2\n").unwrap();
    rig.run();
    finish(&mut rig);
    assert_eq!((rig.take().replace(banner.trim(), "#").as_str(), rig.losses()), ("# 1 2", vec![]));
}

#[test]
fn files_with_equal_lines_and_like_names_are_all_read() {
    let mut rig = Rig::new("*.log");
    for name in ["app.log", "app-1.log", "app-20261227.log"] {
        rig.write(name, "same\n");
    }
    rig.time.wall_ns = crate::line::now_ns();
    rig.start();
    rig.run_after(5);
    assert_eq!(rig.take_with("filename"), "app-1.log:same app.log:same app-20261227.log:same");
}
