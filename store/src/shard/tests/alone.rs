//! From level 3 on, log lines and spans are sealed by themselves, and series outlive a seal.

use super::split::{at, open, parts, seen};
use super::*;
use crate::entry::encode_seal_rows;
use crate::memory::Account;

/// A replica, and the entries that it has applied.
struct Replica {
    dir: tempfile::TempDir,
    state: ShardState,
    manifest: Manifest,
    log: Vec<Vec<u8>>,
    table: ProposerTable,
}

impl Replica {
    /// Has level 3 in its manifest.
    fn new() -> Self {
        let (dir, state) = (tempfile::tempdir().unwrap(), ShardState::new(0, ShardConfig::default(), None));
        let mut replica =
            Self { dir, state, manifest: Manifest::default(), log: Vec::new(), table: ProposerTable::new(1) };
        replica.push(encode_raise(Level::THIRD));
        replica.seal();
        replica
    }

    fn push(&mut self, entry: Vec<u8>) -> bool {
        self.log.push(entry);
        self.apply(self.log.len())
    }

    /// Returns whether the entry's references were known.
    fn apply(&mut self, index: usize) -> bool {
        match self.state.apply(at(index as u64), &self.log[index - 1]).unwrap() {
            Applied::Sealed(job) => {
                let Sealed { manifest, added } = job.run(self.dir.path(), &self.manifest).unwrap();
                assert_eq!(manifest.ledger.imbalances(), []);
                self.state.sealed(added);
                self.manifest = manifest;
                true
            }
            applied => !matches!(applied, Applied::UnknownTable),
        }
    }

    fn write(&mut self, part: &[u8]) -> bool {
        let mut entry = WriteEntryBuilder::new(self.table.id(), self.table.len());
        self.table.add(&mut entry, &PartRef::decode(part).unwrap()).unwrap();
        self.push(entry.finish())
    }

    fn seal(&mut self) {
        self.push(encode_seal(SealReason::Requested));
        self.table = ProposerTable::new(self.table.id() + 1);
    }

    fn seal_rows(&mut self, signal: Signal) {
        self.push(encode_seal_rows(signal));
        self.table.forget(signal);
    }

    fn restart(&mut self) {
        (self.state, self.manifest) = open(self.dir.path());
        for index in self.manifest.position.index as usize + 1..=self.log.len() {
            assert!(self.apply(index));
        }
    }

    fn values(&mut self, tenant: &str) -> Vec<String> {
        let (memory, heads) = (Account::unbounded(), self.state.view().metrics.heads);
        let mut values = crate::tsdb::TextSet::new(&memory);
        let view = crate::tsdb::MetricsView { heads, ..Default::default() };
        view.label_values(tenant, "n", &[], (i64::MIN, i64::MAX), &memory, &mut values).unwrap();
        values.sorted().unwrap().0
    }
}

fn samples(tenant: &str, numbers: std::ops::Range<u32>, time_ms: i64) -> Vec<u8> {
    let mut part = MetricsPartBuilder::new(tenant);
    for labels in numbers.map(|number| Labels::from_pairs([("__name__", "up"), ("n", &*number.to_string())]).unwrap()) {
        let series = part.series(key_hash(tenant, labels.as_bytes()), labels.as_bytes());
        part.floats(series, [(time_ms, 1)].into_iter());
    }
    part.finish()
}

fn line(text: &str) -> Vec<u8> {
    let (mut part, key) = (RowsPartBuilder::new(Signal::Logs, TENANT), Labels::from_pairs([("app", "shop")]).unwrap());
    let stream = part.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
    part.row(stream, TIME_MS * 1_000_000, text.as_bytes(), [].into_iter());
    part.finish()
}

#[test]
fn a_restart_at_any_entry_between_seals_of_one_signal_changes_nothing() {
    let [metrics, logs, traces] = parts();
    let run = |restart_at: usize| {
        let mut replica = Replica::new();
        for step in 0..10 {
            match step {
                0 => assert!([&metrics, &logs, &traces].into_iter().all(|part| replica.write(part))),
                1 | 4 => replica.seal_rows(Signal::Logs),
                2 | 7 => assert!(replica.write(&line(&format!("line {step}")))),
                // A retry of a part whose lines are in a block.
                3 | 8 => assert!(replica.write(&logs)),
                5 => replica.seal_rows(Signal::Traces),
                _ => assert!(replica.write(&samples(TENANT, 1..9, TIME_MS + step as i64))),
            }
            if step == restart_at {
                let before = seen(&replica.state.view());
                replica.restart();
                assert_eq!(seen(&replica.state.view()), before);
            }
        }
        let signals: Vec<Signal> = replica.manifest.blocks.iter().map(|block| block.signal).collect();
        assert_eq!(
            (replica.manifest.position.index, &signals[..]),
            (2, &[Signal::Logs, Signal::Logs, Signal::Traces][..])
        );
        replica.seal();
        assert_eq!(seen(&replica.state.view()).map(|facts| facts.len()), [64, 130, 64]);
        replica.manifest.encode()
    };
    let without_restart = run(usize::MAX);
    (0..10).for_each(|step| assert!(run(step) == without_restart, "restart after step {step}"));
}

#[test]
fn a_seal_of_log_lines_ends_their_references_and_no_others() {
    let mut replica = Replica::new();
    assert!(replica.write(&samples(TENANT, 0..5, TIME_MS)) && replica.write(&line("first")));
    replica.push(encode_seal_rows(Signal::Logs));
    assert!(replica.write(&samples(TENANT, 0..5, TIME_MS + 1)));
    assert_eq!(replica.table.len(), 6, "no series was defined again");
    assert!(!replica.write(&line("second")), "the proposer has not forgotten the stream");
}

#[test]
fn series_that_outlive_a_seal_are_not_seen_until_they_have_a_sample() {
    let run = |restarts: bool| {
        let mut replica = Replica::new();
        assert!(replica.write(&samples(TENANT, 0..20, TIME_MS)) && replica.write(&samples("other", 0..1, TIME_MS)));
        replica.seal();
        if restarts {
            replica.restart();
        }
        assert_eq!(replica.state.metrics.stats().defined, if restarts { 0 } else { 21 });
        assert!(replica.write(&samples(TENANT, 18..21, TIME_MS + 1)));
        assert_eq!(
            (replica.values(TENANT), replica.values("other")),
            (["18", "19", "20"].map(String::from).into(), vec![])
        );
        replica.seal();
        assert_eq!(replica.state.metrics.stats().defined, if restarts { 3 } else { 0 }, "most series have ended");
        replica.manifest.encode()
    };
    assert!(run(false) == run(true), "a replica that has restarted writes other blocks");
}
