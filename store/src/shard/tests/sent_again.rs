//! A part that is sent again after a deletion restores its deleted items, and doubles no other (P3).
use super::lines::Driven;
use super::split::{SPLIT, open, parts, seen, spreads};
use super::*;
use crate::entry::{Stamp, encode_compact, encode_delete, encode_delete_lines, encode_seal_rows, encode_split};
use crate::index::Matcher;
use crate::limits::{DeleteLines, DeleteSeries, DeleteStep, DeleteTraces, LinesStep};

const WHOLE: [usize; 3] = [64, 128, 64];
const AFTER_DELETION: [usize; 3] = [63, 64, 62];

fn counts(state: &mut ShardState) -> [usize; 3] {
    seen(&state.view()).map(|items| items.len())
}

fn send(shard: &mut Driven) {
    parts().iter().for_each(|part| shard.write_part(part));
}

fn merge(shard: &mut Driven, signal: Signal) {
    shard.apply(&encode_seal(SealReason::Requested));
    let inputs = shard.manifest.blocks.iter().filter(|b| b.signal == signal).map(|b| b.file.clone()).collect();
    shard.apply(&encode_compact(&CompactRequest { signal, window_ms: 1, inputs }));
    shard.carry_out();
}

/// A shard with a part of each signal, from which some items of a tenant were then deleted.
fn with_deletions(level: Level, tenant: &str) -> Driven {
    let mut shard = Driven::new();
    shard.apply(&encode_raise(level));
    send(&mut shard);
    let matchers = vec![Matcher::equal("n", "1")];
    shard.apply(&encode_delete(&DeleteSeries { id: 1, tenant: tenant.into(), matchers, min_ms: 0, max_ms: i64::MAX }));
    let traces = DeleteTraces { ids: [[1; 16], [2; 16]].into(), ..DeleteTraces::default() };
    for (id, query) in [(2, "own".to_owned()), (3, traces.text())] {
        let delete = DeleteLines { id, tenant: tenant.into(), query: query.into(), min_ns: 0, max_ns: i64::MAX };
        let signal = delete.signal();
        shard.apply(&encode_delete_lines(&LinesStep { step: DeleteStep::Remove, delete }));
        merge(&mut shard, signal);
    }
    shard
}

#[test]
fn deleted_items_come_back_once_and_alike_on_a_replica_from_a_snapshot() {
    let [running, restarted] = [false, true].map(|restarts| {
        let mut shard = with_deletions(Level::FOURTH, TENANT);
        assert_eq!(counts(&mut shard.state), AFTER_DELETION);
        for _ in 0..2 {
            if restarts {
                shard.restart()
            } else {
                shard.apply(&encode_seal(SealReason::Requested))
            }
            send(&mut shard);
            assert_eq!((counts(&mut shard.state), shard.stored().len()), (WHOLE, WHOLE[1]));
        }
        for (at, signal) in Signal::ALL.into_iter().enumerate() {
            merge(&mut shard, signal);
            let Books { sealed, folded, deduplicated, .. } = shard.manifest.ledger.get(TENANT, signal);
            assert_eq!([sealed, folded, deduplicated].map(|n| n as usize), [WHOLE[at], AFTER_DELETION[at], WHOLE[at]]);
        }
        assert_eq!(shard.manifest.ledger.imbalances(), []);
        shard.manifest.encode()
    });
    assert_eq!(running, restarted);
}

#[test]
fn level_3_applies_as_before_and_its_deletions_count_after_the_upgrade() {
    let mut shard = with_deletions(Level::THIRD, TENANT);
    send(&mut shard);
    assert_eq!(counts(&mut shard.state), AFTER_DELETION);
    shard.restart();
    shard.apply(&encode_raise(Level::FOURTH));
    send(&mut shard);
    assert_eq!(counts(&mut shard.state), WHOLE);
}

#[test]
fn a_deletion_of_another_tenant_leaves_a_retry_a_retry() {
    let mut shard = with_deletions(Level::FOURTH, "other");
    send(&mut shard);
    assert_eq!(shard.state.head_facts(), 0);
}

#[test]
fn a_replay_behind_a_seal_of_lines_restores_nothing_twice() {
    let mut shard = with_deletions(Level::FOURTH, TENANT);
    shard.restart();
    let ledgers = [(); 2].map(|()| {
        (shard.state, shard.manifest) = open(shard.dir.path());
        shard.index = shard.manifest.position.index;
        send(&mut shard);
        shard.apply(&encode_seal_rows(Signal::Logs));
        send(&mut shard);
        assert_eq!(counts(&mut shard.state), WHOLE);
        shard.state.ledger().clone().with_blocks_of(&shard.manifest.ledger)
    });
    assert_eq!(ledgers[0], ledgers[1]);
}

#[test]
fn both_halves_of_a_split_know_of_the_deletion() {
    let mut shard = with_deletions(Level::FOURTH, TENANT);
    shard.apply(&encode_split(SPLIT, &spreads()));
    let mut entry = WriteEntryBuilder::new(1, 0);
    ProposerTable::new(1).add(&mut entry, &PartRef::decode(&parts()[0]).unwrap()).unwrap();
    let mut entry = entry.finish();
    Stamp { time_ms: 1, splits: 1 }.put(&mut entry);
    for mut half in [open(&child_dir(shard.dir.path(), SPLIT.child)).0, shard.state] {
        half.apply(split::at(shard.index + 1), &entry).unwrap();
        assert_eq!(half.head_facts(), WHOLE[0] as u64);
    }
}

#[test]
fn lines_without_a_time_keep_that_of_their_first_coming() {
    let part = |assigned_ms: i64| {
        let mut logs = RowsPartBuilder::new(Signal::Logs, TENANT);
        let key = Labels::from_pairs([("app", "a")]).unwrap();
        let stream = logs.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
        logs.assign_time(assigned_ms * 1_000_000);
        for line in [b"x", b"y"] {
            logs.row(stream, 0, line, [].into_iter());
        }
        logs.finish()
    };
    let mut shard = Driven::new();
    shard.apply(&encode_raise(Level::FOURTH));
    shard.write_part(&part(15));
    for id in [1, 2] {
        shard.step(DeleteStep::Remove, id, "x");
        merge(&mut shard, Signal::Logs);
        assert_eq!(shard.stored(), ["y"]);
        shard.restart();
        shard.write_part(&part(1000 * id as i64));
        assert_eq!(shard.stored(), ["y", "x"]);
    }
}
