//! A reader without a thread, with an outbox in memory and a clock that only the test moves.
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use crate::files::chain::Chain;
use crate::files::checkpoint::{self, Name, Place};
use crate::files::folders::Folders;
use crate::files::handle::Identity;
use crate::files::inbox::{Events, Inbox, Notifier};
use crate::files::output::{Output, Time};
use crate::files::pattern::Pattern;
use crate::files::reader::{Bounds, JobSettings, Reader, Saved, Setup};
use crate::files::report::Report;
use crate::files::{Decompression, Encoding};
use crate::line::{Labels, Line, Sink};
use crate::stage::{Pipeline, Registry, StageConfig};
use crate::status::{Part, SourceState, Status};
use crate::targets::FileTarget;

const HOUR_NS: i64 = 3600 * 1_000_000_000;

#[derive(Clone, Debug)]
pub(super) enum Item {
    Line(Labels, String),
    Mark(String, Option<Vec<u8>>),
}

#[derive(Default)]
pub(super) struct Memory {
    batch: Vec<Item>,
    bytes: usize,
    /// Batches that a crash may still undo.
    pub(super) appended: Vec<Vec<Item>>,
    pub(super) is_blocked: bool,
    full_bytes: usize,
}

impl Sink for Memory {
    fn push(&mut self, line: Line<'_>) {
        self.bytes += line.text.len() + 1;
        let labels = line.labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.batch.push(Item::Line(labels, String::from_utf8_lossy(line.text).into_owned()));
    }
}

impl Output for Memory {
    fn bytes(&self) -> usize {
        self.bytes
    }

    fn is_full(&self) -> bool {
        self.bytes >= self.full_bytes
    }

    fn mark(&mut self, key: &str, state: &[u8]) {
        self.bytes += 1;
        self.batch.push(Item::Mark(key.to_owned(), Some(state.to_vec())));
    }

    fn forget(&mut self, key: &str) {
        self.bytes += 1;
        self.batch.push(Item::Mark(key.to_owned(), None));
    }

    fn has_room(&self) -> bool {
        !self.is_blocked
    }

    fn append(&mut self) -> bool {
        self.has_room() && self.append_to_reserve()
    }

    fn append_to_reserve(&mut self) -> bool {
        self.appended.push(std::mem::take(&mut self.batch));
        self.bytes = 0;
        true
    }

    fn is_durable(&self) -> bool {
        self.appended.is_empty()
    }
}

pub(super) struct Rig {
    _folder: tempfile::TempDir,
    pub(super) state_dir: tempfile::TempDir,
    pub(super) root: PathBuf,
    pub(super) job: String,
    pub(super) stages: &'static str,
    pub(super) encoding: Encoding,
    pub(super) decompression: Decompression,
    pub(super) targets: Vec<FileTarget>,
    pub(super) bounds: Bounds,
    pub(super) batch_bytes: usize,
    pub(super) holding: Vec<Pattern>,
    /// With an inbox, the reader has inotify, and the test hands the events over.
    pub(super) inbox: Option<Arc<Inbox>>,
    pub(super) boot: u64,
    pub(super) saved: Saved,
    /// The lines that are durable.
    pub(super) stored: Vec<(Labels, String)>,
    /// It begins an hour ago, so that all files of a test are younger than its first start.
    pub(super) time: Time,
    pub(super) reader: Option<Reader<Memory>>,
    report: Arc<Report>,
}

impl Rig {
    pub(super) fn new(pattern: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let now = Time::now();
        let mut rig = Self {
            root: folder.path().canonicalize().unwrap(),
            _folder: folder,
            state_dir: tempfile::tempdir().unwrap(),
            job: "job".to_owned(),
            stages: "[]",
            encoding: Encoding::default(),
            decompression: Decompression::default(),
            targets: Vec::new(),
            bounds: Bounds { logs: 64, idle_logs: 1000, open_files: 64, held_bytes: 1 << 20, outbox_bytes: 1 << 30 },
            batch_bytes: 1 << 20,
            holding: Vec::new(),
            inbox: None,
            boot: 1,
            saved: Saved { checkpoints: BTreeMap::new(), is_damaged: false },
            stored: Vec::new(),
            time: Time { wall_ns: now.wall_ns - HOUR_NS, ..now },
            reader: None,
            report: Arc::new(Report::new("test")),
        };
        rig.targets = vec![rig.target(pattern, "a")];
        rig
    }

    /// The target of the pod `space/APP`.
    pub(super) fn target(&self, pattern: &str, app: &str) -> FileTarget {
        let labels = Labels::from([("app".to_owned(), app.to_owned())]);
        let pattern = format!("{}/{pattern}", self.root.display());
        FileTarget { pattern, exclude: None, labels, pod: Some(format!("space/{app}")) }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    pub(super) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        append(&self.path(name), bytes.as_ref());
    }

    /// Writes a file that was last changed long before the first start.
    pub(super) fn write_old(&self, name: &str, bytes: impl AsRef<[u8]>) {
        self.write(name, bytes);
        self.set_modified(name, 1_000_000_000);
    }

    pub(super) fn set_modified(&self, name: &str, time_ns: i64) {
        File::open(self.path(name)).unwrap().set_modified(UNIX_EPOCH + Duration::from_nanos(time_ns as u64)).unwrap();
    }

    pub(super) fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    pub(super) fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }

    pub(super) fn truncate(&self, name: &str, length: u64) {
        OpenOptions::new().write(true).open(self.path(name)).unwrap().set_len(length).unwrap();
    }

    pub(super) fn compress(&self, name: &str) {
        self.write(&format!("{name}.gz"), gzip(&fs::read(self.path(name)).unwrap()));
        self.remove(name);
    }

    /// Builds a reader from the durable checkpoints, and lets it do nothing yet.
    pub(super) fn boot(&mut self) {
        let (name, encoding, decompression) = (self.job.clone(), self.encoding, self.decompression);
        let setup = Setup {
            jobs: vec![JobSettings { name, pipeline: pipeline(self.stages), encoding, decompression }],
            bounds: self.bounds,
            former_positions: vec![self.path("positions.yaml")],
            holding: self.holding.clone(),
            folder: self.root.clone(),
            state_dir: self.state_dir.path().to_owned(),
            boot: self.boot,
            folders: Folders::new(self.inbox.clone().map(|inbox| Notifier::start(inbox).unwrap())),
        };
        self.report = Arc::new(Report::new("test"));
        let output = Memory { full_bytes: self.batch_bytes, ..Memory::default() };
        self.reader = Some(Reader::new(setup, &self.saved, output, self.report.clone(), self.time));
        self.set_targets(self.targets.clone());
    }

    pub(super) fn start(&mut self) {
        self.boot();
        self.run();
    }

    /// Ends the reader as `kill -9` does.
    pub(super) fn kill(&mut self) {
        self.reader = None;
    }

    pub(super) fn set_targets(&mut self, targets: Vec<FileTarget>) {
        self.targets = targets;
        self.reader.as_mut().unwrap().set_targets(0, &self.targets, self.time);
    }

    pub(super) fn block(&mut self, is_blocked: bool) {
        self.reader.as_mut().unwrap().output.is_blocked = is_blocked;
    }

    pub(super) fn pass(&mut self, time: Duration) {
        self.time = Time { steady: self.time.steady + time, wall_ns: self.time.wall_ns + time.as_nanos() as i64 };
    }

    /// Returns whether the reader has more to do at once.
    pub(super) fn step(&mut self) -> bool {
        self.reader.as_mut().unwrap().step(Events::default(), self.time) <= self.time.steady
    }

    pub(super) fn sweep(&mut self) {
        self.reader.as_mut().unwrap().sweep(self.time);
    }

    /// Lets the reader see the folder and do all that it can within 0.6 s, and makes that durable.
    pub(super) fn run(&mut self) {
        self.sweep();
        self.work(3);
    }

    /// Lets the reader do all that it can, so many times with 0.3 s between them, and makes that durable.
    pub(super) fn work(&mut self, times: usize) {
        for _ in 0..times {
            assert!((0..10_000).any(|_| !self.step()), "the reader never rests");
            self.pass(Duration::from_millis(300));
        }
        self.sync(usize::MAX);
    }

    pub(super) fn run_after(&mut self, seconds: u64) {
        self.pass(Duration::from_secs(seconds));
        self.run();
    }

    /// Makes at most so many batches durable.
    pub(super) fn sync(&mut self, count: usize) {
        let appended = &mut self.reader.as_mut().unwrap().output.appended;
        for item in appended.drain(..count.min(appended.len())).flatten() {
            match item {
                Item::Line(labels, text) => self.stored.push((labels, text)),
                Item::Mark(key, Some(state)) => drop(self.saved.checkpoints.insert(key, state)),
                Item::Mark(key, None) => drop(self.saved.checkpoints.remove(&key)),
            }
        }
    }

    /// Changes the checkpoints into those of a file system without times of birth.
    pub(super) fn forget_births(&mut self) {
        self.change_identities(|identity| identity.born_ns = 0);
    }

    /// Changes each file in the durable checkpoints.
    pub(super) fn change_identities(&mut self, mut change: impl FnMut(&mut Identity)) {
        for (key, name) in self.saved.checkpoints.clone() {
            let Some(hash) = key.strip_prefix(checkpoint::NAME) else { continue };
            let real = Name::read(&name).unwrap().real;
            let state = self.saved.checkpoints.get_mut(&format!("{}{hash}", checkpoint::PLACE)).unwrap();
            let mut place = Place::read(state, &real).unwrap();
            place.records.iter_mut().for_each(|record| change(&mut record.identity));
            state.clear();
            let chain = Chain::restore(real, place.records, place.settled, place.floor_ns, self.time.steady);
            Place::write(&chain, place.is_dormant, state);
            state.extend(place.session);
        }
    }

    /// The durable lines since the last call, joined by blanks.
    pub(super) fn take(&mut self) -> String {
        self.stored.drain(..).map(|(_, text)| text).collect::<Vec<_>>().join(" ")
    }

    /// The same with a label before each line. Paths are given without the test's folder.
    pub(super) fn take_with(&mut self, label: &str) -> String {
        let lines: Vec<_> = self.stored.drain(..).map(|(labels, text)| format!("{}:{text}", labels[label])).collect();
        lines.join(" ").replace(&format!("{}/", self.root.display()), "")
    }

    pub(super) fn status(&self) -> Status {
        let mut status = Status::default();
        self.report.report(&mut status);
        status
    }

    pub(super) fn source(&self, name: &str) -> SourceState {
        let sources = self.status().sources;
        sources
            .iter()
            .find(|source| Path::new(&source.name) == self.path(name))
            .unwrap_or_else(|| panic!("{sources:?}"))
            .clone()
    }

    #[track_caller]
    pub(super) fn assert_error(&self, name: &str, words: &str) {
        let error = self.source(name).last_error;
        assert!(error.as_ref().is_some_and(|error| error.contains(words)), "{error:?}");
    }

    /// Reason, bytes, and whether the number is exact.
    pub(super) fn losses(&self) -> Vec<(String, u64, bool)> {
        self.status().losses.into_iter().map(|loss| (loss.reason, loss.bytes, loss.detail.is_none())).collect()
    }

    /// The value of a metric without further labels.
    pub(super) fn metric(&self, name: &str) -> usize {
        self.status().samples.iter().find(|sample| sample.family == name).unwrap().value as usize
    }

    /// Descriptors of this process that lead into the test's folder.
    pub(super) fn open_files(&self) -> usize {
        open_files(&self.root)
    }
}

pub(super) fn open_files(folder: &Path) -> usize {
    let targets = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| target.starts_with(folder)).count()
}

pub(super) fn pipeline(stages: &str) -> Pipeline {
    let stages: Vec<StageConfig> = trine_query::go::yaml::read(stages).unwrap();
    Pipeline::new(&stages, "job", &Registry::silent()).unwrap()
}

pub(super) fn append(path: &Path, bytes: &[u8]) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    OpenOptions::new().create(true).append(true).open(path).unwrap().write_all(bytes).unwrap();
}

pub(super) fn bzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}
