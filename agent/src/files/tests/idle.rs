//! Files that are read and idle give up their places, and are read again when they change.
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::rig::Rig;
use crate::outbox::mock::PATIENCE;

const IDLE: &str = "trine_agent_files_idle";
/// Three times the table, and six times the share of one pattern.
const FILES: usize = 200;
/// Files that a pattern keeps open.
const OPEN: usize = 16;

/// Writes old files. Their times rise with their numbers, so the last ones stay open.
fn write_old_files(rig: &Rig, folder: &str) {
    for number in 0..FILES {
        rig.write(&format!("{folder}{number}.log"), format!("{number}\n"));
        rig.set_modified(&format!("{folder}{number}.log"), 1_000_000_000 + number as i64 * 1_000_000);
    }
}

/// Starts the reader, and requires the line of each old file once.
fn read_old_files(rig: &mut Rig) {
    rig.boot();
    rig.work(80);
    assert_eq!(sorted(rig), sorted_texts((0..FILES).map(|number| number.to_string())));
    assert_eq!((rig.metric(IDLE), rig.open_files()), (FILES - OPEN, OPEN));
}

/// A reader with old files that it has read. Also returns the names of the idle ones.
fn with_idle_files(has_events: bool) -> (Rig, Vec<String>) {
    let mut rig = Rig::new("*.log");
    rig.inbox = has_events.then(Arc::default);
    write_old_files(&rig, "");
    read_old_files(&mut rig);
    let idle = idle_names(&rig, "");
    (rig, idle)
}

fn idle_names(rig: &Rig, folder: &str) -> Vec<String> {
    let open: BTreeSet<String> = rig.status().sources.into_iter().map(|source| source.name).collect();
    let names = (0..FILES).map(|number| format!("{folder}{number}.log"));
    names.filter(|name| !open.contains(rig.path(name).to_str().unwrap())).collect()
}

fn sorted_texts(texts: impl Iterator<Item = String>) -> String {
    let mut texts: Vec<String> = texts.collect();
    texts.sort();
    texts.join(" ")
}

fn sorted(rig: &mut Rig) -> String {
    sorted_texts(rig.stored.drain(..).map(|(_, text)| text))
}

fn restart(rig: &mut Rig) {
    rig.kill();
    rig.boot();
    rig.work(80);
}

/// Hands events to the reader until the condition holds. The clock moves only with them.
fn listen(rig: &mut Rig, holds: impl Fn(&Rig) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds(rig) {
        assert!(Instant::now() < deadline, "{:?} {:?}", rig.stored, rig.losses());
        let events = rig.inbox.as_ref().unwrap().take(Duration::from_millis(20));
        let has_events = !events.changes.is_empty();
        rig.reader.as_mut().unwrap().step(events, rig.time);
        rig.work(if has_events { 3 } else { 0 });
    }
}

fn state_files(rig: &Rig) -> Vec<(String, u64)> {
    let entries = fs::read_dir(rig.state_dir.path()).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), entry.metadata().unwrap().len())).collect()
}

#[test]
fn idle_files_keep_no_place_and_are_never_written_again() {
    let (mut rig, _) = with_idle_files(false);
    assert_eq!((rig.metric("trine_agent_files"), rig.status().problems), (FILES, vec![]));
    assert!(rig.status().sources.iter().any(|source| source.name == "184 idle files"));
    // The job, the file of idle logs, and two keys for each open log.
    assert_eq!(rig.saved.checkpoints.len(), 2 + 2 * OPEN);
    let before = (rig.saved.checkpoints.clone(), state_files(&rig));
    rig.run_after(1000);
    restart(&mut rig);
    assert_eq!((rig.saved.checkpoints.clone(), state_files(&rig)), before);
    assert_eq!((rig.take().as_str(), rig.losses(), rig.open_files()), ("", vec![], OPEN));
}

#[test]
fn events_alone_bring_new_files_and_the_lines_of_idle_ones() {
    let (mut rig, idle) = with_idle_files(true);
    rig.write("new.log", "new\n");
    rig.write(&idle[0], "again\n");
    listen(&mut rig, |rig| rig.stored.len() == 2);
    assert_eq!(sorted(&mut rig), "again new");
    restart(&mut rig);
    rig.write(&idle[1], "later\n");
    listen(&mut rig, |rig| !rig.stored.is_empty());
    assert_eq!(rig.take_with("filename"), format!("{}:later", idle[1]));
}

#[test]
fn idle_files_in_a_folder_without_events_are_polled() {
    let (mut rig, idle) = with_idle_files(false);
    rig.write(&idle[0], "again\n");
    rig.work(4);
    assert_eq!(rig.take(), "again");
}

#[test]
fn idle_files_behind_links_are_woken_by_their_own_folder() {
    let mut rig = Rig::new("links/*.log");
    rig.inbox = Some(Arc::default());
    write_old_files(&rig, "files/");
    fs::create_dir(rig.path("links")).unwrap();
    (0..FILES).for_each(|n| symlink(format!("../files/{n}.log"), rig.path(&format!("links/{n}.log"))).unwrap());
    read_old_files(&mut rig);
    let link = idle_names(&rig, "links/").remove(0);
    restart(&mut rig);
    (0..4).for_each(|_| rig.run_after(60));
    rig.write(&link, "again\n");
    listen(&mut rig, |rig| !rig.stored.is_empty());
    assert_eq!(rig.take_with("filename"), format!("{link}:again"));
}

#[test]
fn only_a_write_before_the_deletion_of_an_idle_file_is_a_loss() {
    let (mut rig, idle) = with_idle_files(true);
    idle[1..].iter().for_each(|name| rig.remove(name));
    listen(&mut rig, |rig| rig.metric(IDLE) == 1);
    assert_eq!(rig.losses(), []);
    // The next sweep is then far away, and cannot find the deletion before its events.
    rig.run();
    rig.write(&idle[0], "lost\n");
    rig.remove(&idle[0]);
    listen(&mut rig, |rig| !rig.losses().is_empty());
    assert_eq!(rig.losses(), [("vanished_unread".to_owned(), 0, false)]);
    assert!(rig.status().losses[0].source.ends_with(&idle[0]));
    // Without idle logs, the state is again that of a small host.
    (0..2).for_each(|_| rig.work(3));
    assert_eq!((state_files(&rig), rig.saved.checkpoints.contains_key("files/idle")), (vec![], false));
}

#[test]
fn idle_files_are_followed_through_all_that_happens_during_a_stop() {
    let (mut rig, idle) = with_idle_files(false);
    rig.kill();
    (0..5).for_each(|number| rig.write(&idle[number], format!("more{number}\n")));
    rig.rename(&idle[1], "renamed.log");
    rig.rename(&idle[2], &format!("{}.1", idle[2]));
    rig.compress(&format!("{}.1", idle[2]));
    fs::copy(rig.path(&idle[3]), rig.path(&format!("{}.1", idle[3]))).unwrap();
    fs::write(rig.path(&idle[3]), "new\n").unwrap();
    fs::create_dir(rig.path("archive")).unwrap();
    rig.rename(&idle[4], "archive/old");
    fs::hard_link(rig.path(&idle[5]), rig.path("second.log")).unwrap();
    idle[6..50].iter().for_each(|name| rig.remove(name));
    restart(&mut rig);
    (0..3).for_each(|_| rig.run_after(400));
    restart(&mut rig);
    assert_eq!((sorted(&mut rig).as_str(), rig.losses()), ("more0 more1 more2 more3 more4 new", vec![]));
}

#[test]
fn a_renamed_job_keeps_its_idle_files() {
    let (mut rig, idle) = with_idle_files(false);
    rig.job = "renamed".to_owned();
    rig.write(&idle[0], "again\n");
    restart(&mut rig);
    restart(&mut rig);
    assert_eq!((rig.take().as_str(), rig.metric("trine_agent_files")), ("again", FILES));
}

#[test]
fn a_damaged_file_of_idle_logs_repeats_no_line_and_is_listed() {
    for is_running in [false, true] {
        let (mut rig, idle) = with_idle_files(false);
        let (name, length) = state_files(&rig).remove(0);
        fs::write(rig.state_dir.path().join(name), [&b"TRAI\x01"[..], &vec![0; length as usize]].concat()).unwrap();
        rig.time.wall_ns = crate::line::now_ns();
        if !is_running {
            restart(&mut rig);
        }
        rig.work(80);
        rig.write(&idle[0], "again\n");
        rig.work(4);
        assert_eq!(rig.take(), "again");
        assert_eq!(rig.losses(), vec![("position_lost".to_owned(), 0, false); FILES - OPEN]);
    }
}

#[test]
fn a_removed_file_of_idle_logs_is_written_again() {
    let (mut rig, _) = with_idle_files(false);
    fs::remove_file(rig.state_dir.path().join(state_files(&rig).remove(0).0)).unwrap();
    (0..2).for_each(|_| rig.run());
    restart(&mut rig);
    assert_eq!((rig.take().as_str(), rig.losses(), rig.metric(IDLE)), ("", vec![], FILES - OPEN));
}

/// All files are written all the time, so each waits for a place, and the file of idle logs is rewritten again and again.
#[test]
fn more_busy_files_than_places_lose_and_repeat_nothing_across_crashes() {
    const BUSY: usize = 100;
    let mut random = StdRng::seed_from_u64(1);
    let mut rig = Rig::new("*.log");
    rig.batch_bytes = 200;
    rig.boot();
    let mut written = Vec::new();
    for _ in 0..300 {
        for _ in 0..random.random_range(0..40) {
            written.push(written.len().to_string());
            rig.write(&format!("{}.log", random.random_range(0..BUSY)), format!("{}\n", written.len() - 1));
        }
        rig.block(random.random_ratio(1, 8));
        for _ in 0..random.random_range(0..150) {
            rig.pass(Duration::from_millis(random.random_range(0..50)));
            rig.step();
        }
        rig.sync(random.random_range(0..100));
        if random.random_ratio(1, 5) {
            rig.kill();
            rig.boot();
        }
    }
    restart(&mut rig);
    rig.work(3);
    assert_eq!((sorted(&mut rig), rig.losses()), (sorted_texts(written.into_iter()), vec![]));
    let [(name, _)] = &state_files(&rig)[..] else { panic!("{:?}", state_files(&rig)) };
    assert_ne!(name, "idle.1", "the file was never rewritten");
}
