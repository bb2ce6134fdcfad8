//! Whole outboxes against a receiver on loopback.
mod config;
mod disk;
mod limits;
mod receiver;
mod refusals;
mod sending;

use std::path::PathBuf;

use tempfile::TempDir;

use super::mock::{BOUNDS, Mock, PATIENCE, Reply};
use super::*;
use crate::line::{Line, Sink};
use crate::status::Status;

/// A receiver, a folder and a board.
struct World {
    mock: Mock,
    dir: TempDir,
    board: StatusBoard,
}

impl World {
    fn new() -> Self {
        Self { mock: Mock::start(), dir: TempDir::new().unwrap(), board: StatusBoard::default() }
    }

    fn open(&self) -> Outbox {
        self.open_with(&self.mock.client(), BOUNDS)
    }

    fn open_with(&self, config: &ClientConfig, bounds: Bounds) -> Outbox {
        self.try_open(config, bounds).unwrap()
    }

    fn try_open(&self, config: &ClientConfig, bounds: Bounds) -> Result<Outbox, Error> {
        let _runtime = self.mock.runtime().enter();
        Outbox::open(self.dir.path(), config, bounds, &self.board)
    }

    fn status(&self) -> Status {
        self.board.status()
    }

    /// Each loss with its number of lines.
    fn losses(&self) -> Vec<(String, Option<u64>)> {
        self.status().losses.into_iter().map(|loss| (loss.reason, loss.lines)).collect()
    }

    fn segments(&self) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(self.dir.path()).unwrap().map(|entry| entry.unwrap().path());
        let mut paths: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "segment")).collect();
        paths.sort();
        paths
    }
}

fn line(text: &[u8]) -> Line<'_> {
    Line { labels: &[("app", "a")], tenant: None, time_ns: 1, text, metadata: &[] }
}

/// Waits for room, appends, and waits for the fsync.
#[track_caller]
fn append(outbox: &Outbox, fill: impl FnOnce(&mut Batch)) -> Receipt {
    let mut batch = outbox.batch();
    fill(&mut batch);
    assert!(outbox.wait_for_room(PATIENCE));
    let receipt = outbox.try_append(&mut batch).unwrap();
    assert!(batch.is_empty() && receipt.wait_durable(PATIENCE));
    receipt
}

/// Appends one line as a record of its own. Its text is also the checkpoint `file`.
#[track_caller]
fn append_line(outbox: &Outbox, text: &str) -> Receipt {
    append(outbox, |batch| {
        batch.push(line(text.as_bytes()));
        batch.mark("file", text.as_bytes());
    })
}

fn checkpoint(outbox: &Outbox) -> Option<String> {
    outbox.checkpoints("file").pop().map(|(_, state)| String::from_utf8(state).unwrap())
}

#[track_caller]
fn eventually(holds: impl Fn() -> bool) {
    mock::wait_until("the condition", holds);
}

#[track_caller]
fn acknowledged(receipt: &Receipt) {
    eventually(|| receipt.is_acknowledged());
}

fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    push::put_field(&mut out, number, bytes);
    out
}

/// A text of about `bytes` bytes that begins with its number, and that snappy cannot shorten.
fn noise(number: usize, bytes: usize) -> String {
    let hash = |index: usize| format!("{:016x}", xxhash_rust::xxh3::xxh3_64(format!("{number} {index}").as_bytes()));
    format!("{number} {}", (0..bytes / 16).map(hash).collect::<String>())
}

#[test]
fn damaged_bytes_never_cause_a_panic() {
    let world = World::new();
    world.mock.answer(503);
    append_line(&world.open(), "one");
    let mut samples =
        [&world.segments()[0], &world.dir.path().join("positions.a")].map(|path| std::fs::read(path).unwrap()).to_vec();
    let mut push = Vec::new();
    push::put_entry(&mut push, &line(b"x"));
    let words = b"has timestamp too old: 1970-01-01T00:00:01Z, oldest acceptable timestamp is: 2000-01-01T00:00:00Z\0";
    samples.push([&words[..], &[0x0a, push.len() as u8], &push].concat());
    for sample in &mut samples {
        sample.truncate(200);
        for index in 0..sample.len() {
            fuzz(&sample[..index]);
            fuzz(&sample[index..]);
            sample[index] ^= 0x81;
            fuzz(sample);
            sample[index] ^= 0x81;
        }
    }
    assert!(matches!(segment::scan(0, &samples[0]).unwrap()[..], [segment::Stretch::Record { .. }, _]));
}
