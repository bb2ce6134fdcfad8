//! Compactions remove deleted log lines, and lines of streams with a retention of their own, alike on every replica.
use std::io;

use super::*;
use crate::entry::{encode_age_streams, encode_compact, encode_delete_lines, encode_raise};
use crate::index::Matcher;
use crate::level::Level;
use crate::limits::{AgesChange, DeleteLines, DeleteStep, LinesStep, StreamAge};
use crate::rows::{LineTest, Row};

/// Finds the lines of all streams that begin with the query.
struct Begins(String);

impl LineTest for Begins {
    fn has_stream(&self, _: &Labels) -> bool {
        true
    }

    fn has_line(&mut self, row: Row<'_>) -> io::Result<bool> {
        Ok(row.body()?.starts_with(self.0.as_bytes()))
    }
}

pub(super) fn config() -> ShardConfig {
    ShardConfig { line_tests: |query| Ok(Box::new(Begins(query.to_owned()))), ..ShardConfig::default() }
}

/// A shard that writes each seal at once.
pub(super) struct Driven {
    pub(super) dir: tempfile::TempDir,
    pub(super) state: ShardState,
    pub(super) manifest: Manifest,
    pub(super) index: u64,
}

impl Driven {
    pub(super) fn new() -> Self {
        let (dir, state) = (tempfile::tempdir().unwrap(), ShardState::new(1, config(), None));
        let mut shard = Self { dir, state, manifest: Manifest::default(), index: 0 };
        shard.apply(&encode_raise(Level::SECOND));
        shard
    }

    pub(super) fn apply(&mut self, entry: &[u8]) {
        self.index += 1;
        let position = LogPosition { term: 1, leader: 1, index: self.index };
        if let Applied::Sealed(job) = self.state.apply(position, entry).unwrap() {
            let Sealed { manifest, added } = job.run(self.dir.path(), &self.manifest).unwrap();
            self.state.sealed(added);
            self.state.forget_unneeded(&manifest);
            self.manifest = manifest;
        }
    }

    /// Lines of one stream, with their times in ms.
    fn write(&mut self, app: &str, lines: &[(i64, &str)]) {
        let key = Labels::from_pairs([("app", app)]).unwrap();
        let mut part = RowsPartBuilder::new(Signal::Logs, TENANT);
        let stream = part.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
        for (time_ms, line) in lines {
            part.row(stream, time_ms * 1_000_000, line.as_bytes(), [].into_iter());
        }
        self.write_part(&part.finish());
    }

    pub(super) fn write_part(&mut self, part: &[u8]) {
        self.index += 1;
        write(&mut self.state, self.index, &mut ProposerTable::new(self.index), part);
    }

    pub(super) fn step(&mut self, step: DeleteStep, id: u64, query: &str) {
        let delete =
            DeleteLines { id, tenant: TENANT.into(), query: query.into(), min_ns: 10_000_000, max_ns: 20_000_000 };
        self.apply(&encode_delete_lines(&LinesStep { step, delete }));
    }

    fn request_compaction(&mut self) {
        self.apply(&encode_seal(SealReason::Requested));
        let inputs = self.manifest.blocks.iter().map(|block| block.file.clone()).collect();
        self.apply(&encode_compact(&CompactRequest { signal: Signal::Logs, window_ms: 1, inputs }));
    }

    /// Returns the deleted and the expired lines.
    pub(super) fn carry_out(&mut self) -> (u64, u64) {
        let job = CompactJob::new(&self.state.pending()[0], &self.manifest, &config());
        let compacted = offers::merge_and_accept(&job, self.dir.path());
        let swapped = compacted.swap(self.dir.path(), &self.manifest, &config().opener()).unwrap().unwrap();
        self.state.swapped(&swapped);
        self.state.settle_pending(&swapped.manifest);
        self.manifest = swapped.manifest;
        (compacted.facts[0].deleted, compacted.facts[0].expired)
    }

    /// Starts again from a manifest of now.
    pub(super) fn restart(&mut self) {
        self.apply(&encode_seal(SealReason::Requested));
        let manifest = Manifest::decode(&self.manifest.encode()).unwrap();
        let blocks = config().opener().open_sound(self.dir.path(), &manifest.blocks).unwrap();
        self.state = ShardState::new(manifest.shard, config(), Some((manifest, blocks)));
    }

    pub(super) fn stored(&mut self) -> Vec<String> {
        let mut scan = self.state.view().logs.scan(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap();
        let mut lines = Vec::new();
        while let Some(batch) = scan.next_batch().unwrap() {
            lines.extend(batch.rows().map(|row| String::from_utf8(row.body().unwrap().to_vec()).unwrap()));
        }
        lines
    }

    pub(super) fn hiding(&mut self) -> Vec<u64> {
        self.state.view().logs.hidden.tombstones.iter().map(|tombstone| tombstone.delete.id).collect()
    }
}

#[test]
fn lines_go_only_after_the_removal_and_with_the_labels_of_their_stream() {
    let mut shard = Driven::new();
    shard.write("a", &[(9, "x early"), (10, "x first"), (15, "y other"), (20, "x last"), (21, "x late")]);
    shard.write("secret", &[(15, "x only")]);
    shard.step(DeleteStep::Hide, 1, "x");
    shard.request_compaction();
    assert_eq!((shard.carry_out(), shard.stored().len()), ((0, 0), 6));
    shard.restart();
    assert_eq!(shard.hiding(), [1]);
    shard.write("a", &[(11, "x in the window")]);
    shard.step(DeleteStep::Remove, 1, "x");
    shard.write("a", &[(12, "x behind the window")]);
    shard.request_compaction();
    shard.restart();
    assert_eq!((shard.carry_out(), shard.hiding()), ((4, 0), vec![]));
    assert_eq!(shard.stored(), ["x early", "x behind the window", "y other", "x late"]);
    assert_eq!(shard.state.view().logs.streams_max(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap(), 1);
}

#[test]
fn steps_that_come_late_or_twice_do_nothing() {
    let mut shard = Driven::new();
    shard.write("a", &[(10, "x"), (11, "y")]);
    [DeleteStep::Cancel, DeleteStep::Hide, DeleteStep::Remove].into_iter().for_each(|step| shard.step(step, 1, "x"));
    assert_eq!((shard.hiding(), shard.manifest.epoch), (vec![], 0));
    [DeleteStep::Remove, DeleteStep::Hide, DeleteStep::Remove].into_iter().for_each(|step| shard.step(step, 2, "y"));
    assert_eq!((shard.hiding(), shard.manifest.epoch), (vec![2], 1));
    shard.request_compaction();
    assert_eq!((shard.carry_out(), shard.stored()), ((1, 0), vec!["x".to_owned()]));
    shard.step(DeleteStep::Remove, 2, "y");
    assert!(shard.hiding().is_empty());
}

#[test]
fn the_log_decides_between_a_cancellation_and_a_compaction() {
    for is_cancelled_first in [true, false] {
        let mut shard = Driven::new();
        shard.write("a", &[(10, "x"), (11, "y")]);
        shard.step(DeleteStep::Remove, 1, "x");
        if is_cancelled_first {
            shard.step(DeleteStep::Cancel, 1, "x");
        }
        shard.request_compaction();
        shard.step(DeleteStep::Cancel, 1, "x");
        shard.restart();
        assert_eq!((shard.carry_out().0, shard.hiding()), (u64::from(!is_cancelled_first), vec![]));
    }
}

#[test]
fn the_first_rule_that_fits_a_stream_expires_its_lines() {
    let mut shard = Driven::new();
    for app in ["audit", "debug", "web"] {
        shard.write(app, &[(10, &format!("{app} old")), (60, &format!("{app} new"))]);
    }
    let rule = |apps: &[&str], kept_ms| StreamAge {
        matchers: apps.iter().map(|app| Matcher::equal("app", *app)).collect(),
        kept_ms,
    };
    let rules = [rule(&["audit"], 0), rule(&["debug"], 10), rule(&[], 50)].into();
    shard.apply(&encode_age_streams(&AgesChange { now_ms: 100, rules: vec![("".into(), Some(rules))] }));
    shard.request_compaction();
    let has_expired_stream = |shard: &mut Driven| {
        let view = shard.state.view().logs;
        view.blocks[0].has_expired_stream(&view.hidden.ages).unwrap()
    };
    assert!(has_expired_stream(&mut shard));
    assert_eq!(shard.carry_out(), (0, 3));
    assert_eq!(shard.stored(), ["web new", "audit old", "audit new"]);
    assert!(!has_expired_stream(&mut shard));
}

#[test]
fn a_request_outlasts_an_earlier_compaction_around_its_range() {
    let mut shard = Driven::new();
    shard.write("a", &[(5, "x before")]);
    shard.apply(&encode_seal(SealReason::Requested));
    shard.write("a", &[(25, "x behind")]);
    shard.request_compaction();
    shard.step(DeleteStep::Remove, 1, "x");
    shard.carry_out();
    assert_eq!(shard.hiding(), [1], "as on a replica that has merged the blocks before the removal");
    let planned = plan(&CompactionPolicy::default(), &shard.manifest, Signal::Logs, 0, &|_| Some(Expiry::Kept));
    shard.apply(&encode_compact(&planned.unwrap()));
    assert_eq!((shard.carry_out(), shard.hiding()), ((0, 0), vec![]));
}
