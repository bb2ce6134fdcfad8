//! A split divides every fact between two shards, at once for readers and for good by compaction.

use std::collections::BTreeSet;

use super::*;
use crate::entry::{Stamp, encode_compact, encode_split};
use crate::memory::Account;
use crate::model::{SLOTS, Scope, Spread, Spreads, Value, intrinsic};
use crate::slots::{SlotRange, Split};

pub(super) const SPLIT: Split = Split { child: 9, before: SlotRange { first: 0, end: SLOTS }, at: SLOTS / 2 };
const COUNT: u32 = 64;

fn key(number: u32) -> (u64, Labels) {
    let labels = Labels::from_pairs([("__name__", "up"), ("n", &*number.to_string())]).unwrap();
    (key_hash(TENANT, labels.as_bytes()), labels)
}

/// One stream has a line in many slots.
pub(super) fn spreads() -> Spreads {
    Spreads::new(vec![Spread { hash: key(0).0, from_ns: 0, slots: 16 }], i64::MAX)
}

/// [`COUNT`] series, as many streams with a line and as many lines of the spread stream, and as many traces.
pub(super) fn parts() -> [Vec<u8>; 3] {
    let mut metrics = MetricsPartBuilder::new(TENANT);
    let [mut logs, mut traces] = [Signal::Logs, Signal::Traces].map(|signal| RowsPartBuilder::new(signal, TENANT));
    let (spread, resource) =
        (logs.stream(key(0).0, key(0).1.as_bytes()), traces.stream(1, crate::model::Attrs::default().as_bytes()));
    for number in 1..=COUNT {
        let ((hash, labels), time_ns) = (key(number), TIME_MS * 1_000_000 + i64::from(number));
        let series = metrics.series(hash, labels.as_bytes());
        metrics.floats(series, [(TIME_MS, 1)].into_iter());
        let stream = logs.stream(hash, labels.as_bytes());
        logs.row(stream, time_ns, b"own", [].into_iter());
        logs.row(spread, time_ns, b"spread", [].into_iter());
        let ids = [Value::Bytes(vec![number as u8; 16]), Value::Bytes(vec![1; 8])];
        let attrs = [intrinsic::TRACE_ID, intrinsic::SPAN_ID].into_iter().zip(&ids);
        traces.row(resource, time_ns, b"", attrs.map(|(key, id)| (Scope::Intrinsic, key, id)));
    }
    [metrics.finish(), logs.finish(), traces.finish()]
}

pub(super) fn at(index: u64) -> LogPosition {
    LogPosition { term: 1, leader: 1, index }
}

/// Series, lines and traces that queries see.
pub(super) fn seen(view: &ShardView) -> [BTreeSet<String>; 3] {
    let series =
        view.metrics.select(TENANT, &[], i64::MIN, i64::MAX).unwrap().map(|series| format!("{:?}", series.labels));
    let (scan, mut lines, mut traces) = (RowScan::new(TENANT, i64::MIN, i64::MAX), BTreeSet::new(), BTreeSet::new());
    let chunks = view.logs.log_chunks(&scan).unwrap();
    for chunk in (0..chunks.times().count()).map(|at| chunks.chunk(at).unwrap()) {
        for row in chunk.positions_in(i64::MIN, i64::MAX).unwrap().iter().map(|position| chunk.row(position).unwrap()) {
            lines.insert(format!("{} {:?}", row.time_ns(), row.body().unwrap()));
        }
    }
    let chunks = view.traces.span_chunks(&scan).unwrap();
    for chunk in (0..chunks.latest_starts().count()).map(|at| chunks.chunk(at).unwrap()) {
        traces.extend(
            chunks.rows_in_range(&chunk).unwrap().iter().map(|row| format!("{:?}", chunk.trace_id(row).unwrap())),
        );
    }
    let by_id = (1..=COUNT as u8)
        .filter(|id| !view.traces.trace(TENANT, &[*id; 16], &Account::unbounded()).unwrap().is_empty());
    assert_eq!(by_id.count(), traces.len());
    [series.collect(), lines, traces]
}

pub(super) fn open(dir: &Path) -> (ShardState, Manifest) {
    let (config, manifest) = (ShardConfig::default(), read_manifest(dir).unwrap().unwrap());
    let blocks = config.opener().open_sound(dir, &manifest.blocks).unwrap();
    (ShardState::new(manifest.shard, config, Some((manifest.clone(), blocks))), manifest)
}

/// Carries out all compactions that the plan asks for.
fn compact(dir: &Path) -> Manifest {
    let (config, (mut state, mut manifest)) = (ShardConfig::default(), open(dir));
    for (signal, index) in Signal::ALL.into_iter().zip(10..) {
        let plan = |manifest: &Manifest| {
            plan(&CompactionPolicy::default(), manifest, signal, TIME_MS, &|_| Some(Expiry::Kept))
        };
        state.apply(at(index), &encode_compact(&plan(&manifest).unwrap())).unwrap();
        let merged =
            offers::merge_and_accept(&CompactJob::new(state.pending().last().unwrap(), &manifest, &config), dir);
        manifest = merged.swap(dir, &manifest, &config.opener()).unwrap().unwrap().manifest;
        assert_eq!(plan(&manifest), None);
    }
    manifest
}

fn split_shard(dir: &Path) -> ShardState {
    let (mut state, mut table) = (ShardState::new(7, ShardConfig::default(), None), ProposerTable::new(1));
    state.apply(at(1), &encode_raise(Level::SECOND)).unwrap();
    parts().iter().zip(2..).for_each(|(part, index)| write(&mut state, index, &mut table, part));
    let Applied::Sealed(job) = state.apply(at(5), &encode_split(SPLIT, &spreads())).unwrap() else {
        panic!("a split seals")
    };
    assert!(state.view().is_splitting());
    state.sealed(job.run(dir, &Manifest::default()).unwrap().added);
    assert!(!state.view().is_splitting());
    state
}

#[test]
fn each_fact_is_in_the_half_that_a_retry_goes_to_before_and_after_compaction() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(split_shard(dir.path()).view().children(), [(9, SPLIT.moved())]);
    let dirs = [dir.path().to_owned(), child_dir(dir.path(), 9)];
    let halves = dirs.each_ref().map(|dir| seen(&open(dir).0.view()));
    for (signal, part) in parts().iter().enumerate() {
        let part = PartRef::decode(part).unwrap();
        let pieces = part.divide(&spreads(), |slot| u32::from(SPLIT.moved().contains(slot))).unwrap();
        let counts: Vec<usize> =
            pieces.iter().map(|(_, piece)| PartRef::decode(&piece.part).unwrap().facts_count as usize).collect();
        assert_eq!(counts, [halves[0][signal].len(), halves[1][signal].len()]);
        assert_eq!(halves[0][signal].union(&halves[1][signal]).count(), part.facts_count as usize);
        assert!(!part.is_within(SPLIT.kept(), &spreads()).unwrap());
        assert!(PartRef::decode(&pieces[0].1.part).unwrap().is_within(SPLIT.kept(), &spreads()).unwrap());
    }
    for (dir, half) in dirs.iter().zip(halves) {
        let manifest = compact(dir);
        assert_eq!(seen(&open(dir).0.view()), half);
        assert_eq!(
            manifest.blocks.iter().map(|block| block.facts as usize).collect::<Vec<_>>(),
            half.map(|facts| facts.len())
        );
        assert_eq!(read_manifest(dir).unwrap().unwrap().ledger, manifest.ledger);
        assert_eq!(manifest.ledger.imbalances(), []);
    }
}

#[test]
fn a_write_that_was_checked_before_the_split_is_refused_and_a_second_split_entry_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = split_shard(dir.path());
    assert!(matches!(state.apply(at(6), &encode_split(SPLIT, &spreads())), Ok(Applied::Limited)));
    for (splits, index) in [0, 1].into_iter().zip(7..) {
        let (mut table, mut entry) = (ProposerTable::new(index), WriteEntryBuilder::new(index, 0));
        table.add(&mut entry, &PartRef::decode(&parts()[0]).unwrap()).unwrap();
        let mut entry = entry.finish();
        Stamp { time_ms: 77, splits }.put(&mut entry);
        assert_eq!(matches!(state.apply(at(index), &entry), Ok(Applied::Parts(_))), splits == 1);
    }
    assert_eq!(state.time_ms(), 77);
}

#[test]
fn the_parts_of_a_view_have_all_its_facts() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    split_shard(dirs[0].path());
    compact(dirs[0].path());
    let view = open(dirs[0].path()).0.view();
    let (mut copy, mut table, mut index) = (ShardState::new(1, ShardConfig::default(), None), ProposerTable::new(1), 0);
    view.for_each_part(ShardConfig::default().line_tests, &mut |part| {
        index += 1;
        write(&mut copy, index, &mut table, &part);
        Ok(())
    })
    .unwrap();
    assert_eq!(seen(&copy.view()), seen(&view));
}
