//! Bad lines and files are named, and the good ones beside them are read.
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use super::rig::{Rig, gzip};
use crate::files::lines::LINE_BYTES_MAX;

#[test]
fn paths_that_are_no_logs_are_named() {
    let mut rig = Rig::new("*.log");
    fs::create_dir(rig.path("folder.log")).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, rig.path("pipe.log"), rustix::fs::Mode::RWXU).unwrap();
    symlink("self.log", rig.path("self.log")).unwrap();
    rig.write("binary.log", (0..=255).cycle().take(5000).collect::<Vec<u8>>());
    rig.write("good.log", "good\n");
    rig.targets.push(rig.target("{open", "b"));
    rig.start();
    assert_eq!(rig.take(), "good");
    rig.assert_error("folder.log", "a folder");
    rig.assert_error("pipe.log", "a pipe");
    rig.assert_error("self.log", "symbolic links");
    rig.assert_error("binary.log", "binary");
    assert!(rig.status().problems[0].contains("a `{` is not closed"));

    rig.remove("pipe.log");
    fs::write(rig.path("binary.log"), "text\n").unwrap();
    rig.run();
    rig.run();
    assert_eq!((rig.take().as_str(), rig.status().sources.len()), ("text", 4));
}

#[test]
fn a_file_without_permission_is_read_once_it_has_it() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", "1\n");
    fs::set_permissions(rig.path("a.log"), fs::Permissions::from_mode(0o000)).unwrap();
    rig.start();
    // Root may read any file.
    if fs::File::open(rig.path("a.log")).is_err() {
        rig.assert_error("a.log", "Permission denied");
    }
    fs::set_permissions(rig.path("a.log"), fs::Permissions::from_mode(0o600)).unwrap();
    rig.run();
    assert_eq!((rig.take().as_str(), rig.source("a.log").last_error), ("1", None));
}

#[test]
fn a_line_without_an_end_is_sent_in_pieces() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", vec![b'x'; 5 * LINE_BYTES_MAX + 3]);
    rig.start();
    rig.assert_error("a.log", "sent in pieces");
    rig.write("a.log", "\nnext\n");
    rig.run();
    let lengths: Vec<usize> = rig.stored.iter().map(|(_, text)| text.len()).collect();
    assert_eq!(lengths, [&[LINE_BYTES_MAX; 5][..], &[3, 4]].concat());
}

#[test]
fn odd_bytes_stay_and_holes_go() {
    let mut rig = Rig::new("*.log");
    rig.write("a.log", b"a\0b\nc\r\n\xff\n");
    rig.truncate("a.log", 1 << 20);
    rig.write("a.log", "d\n");
    rig.start();
    assert_eq!(rig.take(), "a\0b c\r \u{fffd} d");
    rig.assert_error("a.log", "NUL bytes");
}

#[test]
fn a_file_that_shrinks_while_it_is_read_starts_again_and_its_rest_is_counted() {
    let mut rig = Rig::new("*.log");
    rig.batch_bytes = 4;
    rig.write("a.log", "old\n".repeat(10));
    rig.boot();
    rig.step();
    fs::write(rig.path("a.log"), "new\n").unwrap();
    rig.run();
    assert_eq!((rig.take().as_str(), rig.losses()), ("old new", vec![("truncated_unread".to_owned(), 36, false)]));
    rig.assert_error("a.log", "shrank");
}

#[test]
fn a_damaged_gz_gives_its_good_lines_and_is_named_once() {
    let text: String = (0..2000).map(|number| format!("{number}\n")).collect();
    let packed = gzip(text.as_bytes());
    for damaged in [&packed[..packed.len() / 2], b"no gzip at all"] {
        let mut rig = Rig::new("*.log");
        rig.write("0.log.20260102-150405.gz", damaged);
        rig.write("0.log", "next\n");
        rig.start();
        rig.run_after(3);
        rig.assert_error("0.log", "0.log.20260102-150405.gz is damaged");
        rig.kill();
        rig.start();
        let lines = rig.take().replace(' ', "\n");
        let good = lines.strip_suffix("next").unwrap();
        assert!(text.starts_with(good) && good.is_empty() == (damaged.len() < 20));
        assert_eq!(rig.losses(), [("damaged_file".to_owned(), 0, false)]);
    }
}

#[test]
fn the_holes_of_a_sparse_file_are_skipped_at_once() {
    use std::os::unix::fs::FileExt;
    const GIB: u64 = 1 << 30;
    let mut rig = Rig::new("*log");
    let file = fs::File::create(rig.path("lastlog")).unwrap();
    // The second record begins two bytes behind the start of a block.
    for (offset, text) in [(0, "root"), (100 * GIB + 2, "user\n"), (300 * GIB - 2, "other\n")] {
        file.write_all_at(text.as_bytes(), offset).unwrap();
    }
    file.set_len(400 * GIB).unwrap();
    rig.boot();
    assert!((0..20).any(|_| !rig.step()), "the holes are read");
    rig.run();
    assert!(rig.source("lastlog").behind_bytes.unwrap() < 32);
    rig.kill();
    rig.write("lastlog", "last\n");
    rig.start();
    assert_eq!((rig.take().as_str(), rig.losses()), ("root user other last", vec![]));
}
