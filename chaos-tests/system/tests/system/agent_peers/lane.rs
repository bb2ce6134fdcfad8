//! An outbox with its receiver, for one source of the agent.
use std::path::Path;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use trine_agent::line::Labels;
use trine_agent::outbox::{BackoffConfig, Bounds, ClientConfig, Outbox, Protocol};
use trine_agent::stage::{Pipeline, Registry, StageConfig};
use trine_agent::status::StatusBoard;
use trine_collect::relabel::Rule;
use trine_conformance::receiver::Receiver;
use trine_query::go::yaml;
use trine_test_kit::until_blocking;

/// Longest wait for a condition.
pub(super) const TIMEOUT: Duration = Duration::from_mins(1);
/// Bounds that no usual test reaches.
pub(super) const BOUNDS: Bounds = Bounds { disk_bytes: 64 << 20, memory_bytes: 16 << 20 };

/// One client of the agent.
pub(super) struct Lane {
    pub(super) outbox: Outbox,
    pub(super) runtime: Runtime,
    pub(super) receiver: Receiver,
    pub(super) board: StatusBoard,
    pub(super) folder: TempDir,
}

/// A line that the receiver has stored.
#[derive(Debug)]
pub(super) struct Line {
    pub(super) labels: Labels,
    pub(super) time_us: i64,
    pub(super) text: String,
}

impl Lane {
    pub(super) fn new() -> Self {
        Self::with(BOUNDS)
    }

    fn with(bounds: Bounds) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let receiver = Receiver::start();
        let board = StatusBoard::default();
        let folder = tempfile::tempdir().unwrap();
        let outbox = runtime.block_on(async { outbox(folder.path(), &receiver.url, bounds, &board) });
        Self { outbox, runtime, receiver, board, folder }
    }

    /// A lane whose outbox is full until its receiver is told to answer 204.
    pub(super) fn full() -> Self {
        const DISK_BYTES: usize = 256 << 10;
        let lane = Self::with(Bounds { disk_bytes: DISK_BYTES as u64, ..BOUNDS });
        lane.receiver.answer(503);
        let mut noise = vec![0; 2 * DISK_BYTES];
        rand::rngs::StdRng::seed_from_u64(0).fill(&mut noise[..]);
        let mut batch = lane.outbox.batch();
        batch.add_request(Protocol::RemoteWrite1, None, &noise, 1);
        assert!(lane.outbox.try_append(&mut batch).unwrap().wait_durable(TIMEOUT));
        assert!(!lane.outbox.has_room());
        lane
    }

    /// Stops the outbox at once, and opens it again.
    pub(super) fn restart(&mut self) {
        self.outbox = self.runtime.block_on(async {
            self.outbox.stop(Duration::ZERO).await;
            outbox(self.folder.path(), &self.receiver.url, BOUNDS, &self.board)
        });
    }

    /// The sum of a metric of the sources.
    pub(super) fn count(&self, family: &str) -> u64 {
        let samples = self.board.status().samples;
        samples.iter().filter(|sample| sample.family == family).map(|sample| sample.value as u64).sum()
    }

    /// Blocks until the receiver has everything that is appended.
    pub(super) fn settle(&self) {
        let receipt = self.outbox.try_append(&mut self.outbox.batch()).unwrap();
        self.wait("the acknowledgement", || receipt.is_acknowledged());
    }

    /// Blocks until a condition holds. A failure shows the state of the agent.
    pub(super) fn wait(&self, what: &str, holds: impl Fn() -> bool) {
        until_blocking(what, TIMEOUT, || holds().then_some(()).ok_or_else(|| format!("{:?}", self.board.status())));
    }

    /// Blocks until the receiver has at least `count` lines, and returns all in their order of arrival.
    pub(super) fn wait_for_lines(&self, count: usize) -> Vec<Line> {
        self.wait("the lines", || self.receiver.entries().len() >= count);
        self.lines()
    }

    pub(super) fn lines(&self) -> Vec<Line> {
        let entries = self.receiver.entries().into_iter();
        let lines = entries.map(|((_, labels), entry)| Line {
            labels,
            time_us: entry.time.seconds * 1_000_000 + i64::from(entry.time.nanos / 1000),
            text: String::from_utf8_lossy(&entry.line).into_owned(),
        });
        lines.collect()
    }

    pub(super) fn texts(&self) -> Vec<String> {
        self.lines().into_iter().map(|line| line.text).collect()
    }
}

/// Opens the outbox of a folder on the caller's runtime, with short pauses between retries.
pub(super) fn outbox(folder: &Path, url: &str, bounds: Bounds, board: &StatusBoard) -> Outbox {
    let backoff_config = BackoffConfig { min_period: Duration::from_millis(5), max_period: Duration::from_millis(50) };
    let client = ClientConfig { name: "mock".to_owned(), backoff_config, timeout: TIMEOUT, ..ClientConfig::new(url) };
    Outbox::open(folder.join("outbox"), &client, bounds, board).unwrap()
}

pub(super) fn pipeline(stages: &str) -> Pipeline {
    Pipeline::new(&yaml::read::<Vec<StageConfig>>(stages).unwrap(), "test", &Registry::silent()).unwrap()
}

pub(super) fn rules(text: &str) -> Vec<Rule> {
    yaml::read(text).unwrap()
}

pub(super) fn labels(text: &str) -> Labels {
    yaml::read(text).unwrap()
}
