//! A lost block fails only the reads of its tenants and times, and can be given up.
use super::lines::{Driven, config};
use super::*;
use crate::entry::{Entry, encode_compact, encode_expire, encode_give_up};
use crate::limits::Cutoffs;
use crate::lost::{Loss, LossReason};
use crate::memory::Account;

const DAY_MS: i64 = 24 * 3_600_000;

/// Writes a sample, a line and a span into blocks of their own.
fn write_day(shard: &mut Driven, tenant: &str, day: i64) {
    let key = Labels::from_pairs([("__name__", "up")]).unwrap();
    let hash = key_hash(tenant, key.as_bytes());
    let mut metrics = MetricsPartBuilder::new(tenant);
    let series = metrics.series(hash, key.as_bytes());
    metrics.floats(series, [(day * DAY_MS, 1)].into_iter());
    let mut logs = RowsPartBuilder::new(Signal::Logs, tenant);
    let stream = logs.stream(hash, key.as_bytes());
    logs.row(stream, day * DAY_MS * 1_000_000, b"x", [].into_iter());
    for part in [metrics.finish(), logs.finish(), traces::span(tenant, 1, day * DAY_MS * 1_000_000, "w")] {
        shard.write_part(&part);
    }
    shard.apply(&encode_seal(SealReason::Requested));
}

fn restart(shard: &mut Driven) {
    shard.manifest = read_manifest(shard.dir.path()).unwrap().unwrap();
    let (blocks, _) = config().opener().open(shard.dir.path(), &shard.manifest.blocks).unwrap();
    shard.state = ShardState::new(1, config(), Some((shard.manifest.clone(), blocks)));
}

/// Tenant `a` has days 1 and 5, and `b` has day 1. The first blocks, three for each day, are lost.
fn damaged(lost: usize, restarts: bool) -> Driven {
    let mut shard = Driven::new();
    shard.apply(&encode_raise(Level::THIRD));
    [("a", 1), ("a", 5), ("b", 1)].into_iter().for_each(|(tenant, day)| write_day(&mut shard, tenant, day));
    for entry in &shard.manifest.blocks[..lost] {
        std::fs::remove_file(shard.dir.path().join(BLOCKS_DIR).join(&entry.file)).unwrap();
        assert!(shard.state.lose(entry));
    }
    if restarts {
        restart(&mut shard);
    }
    shard
}

/// Whether reads of a day work, by signal.
fn reads(shard: &mut Driven, tenant: &str, day: i64) -> [bool; 3] {
    let view = shard.state.view();
    let scan = RowScan::new(tenant, day * DAY_MS * 1_000_000, (day + 1) * DAY_MS * 1_000_000);
    let has_samples = view.metrics.select(tenant, &[], day * DAY_MS, (day + 1) * DAY_MS).is_ok();
    [
        has_samples,
        view.logs.slices(&scan).and(view.logs.log_chunks(&scan)).is_ok(),
        view.traces.span_chunks(&scan).is_ok(),
    ]
}

/// The request for the first blocks of a signal.
fn first(shard: &Driven, signal: Signal, count: usize) -> CompactRequest {
    let files = shard.manifest.blocks.iter().filter(|b| b.signal == signal).map(|b| b.file.clone());
    CompactRequest { signal, window_ms: 0, inputs: files.take(count).collect() }
}

#[test]
fn only_its_tenants_and_times_fail_and_only_until_they_expire() {
    for restarts in [false, true] {
        let mut shard = damaged(3, restarts);
        let looks_up = |shard: &mut Driven| {
            ["a", "b"].map(|name| shard.state.view().traces.trace(name, &[1; 16], &Account::unbounded()).is_ok())
        };
        assert_eq!(
            [("a", 1), ("a", 5), ("b", 1)].map(|(name, day)| reads(&mut shard, name, day)),
            [[false; 3], [true; 3], [true; 3]]
        );
        assert_eq!(looks_up(&mut shard), [false, true]);
        for (signal, unit) in Signal::ALL.into_iter().zip([1, 1_000_000, 1_000_000]) {
            let cutoffs = Cutoffs::new(i64::MIN, [("a", DAY_MS * unit + 1)]);
            shard.apply(&encode_expire(signal, &cutoffs));
            let expired = Vec::from_iter(shard.state.view().contents(signal).values().map(|b| b.has_expired(&cutoffs)));
            assert_eq!(expired, [true, false, false]);
        }
        assert_eq!((reads(&mut shard, "a", 1), looks_up(&mut shard)), ([true; 3], [true; 2]));
    }
}

#[test]
fn giving_up_ends_a_waiting_merge_counts_the_loss_and_lets_the_data_come_again() {
    let [running, restarted] = [false, true].map(|restarts| {
        let mut shard = damaged(3, restarts);
        shard.apply(&encode_raise(Level::FOURTH));
        for signal in Signal::ALL {
            shard.apply(&encode_compact(&first(&shard, signal, 2)));
            let request = first(&shard, signal, 1);
            let loss = shard.state.view().loss(&shard.manifest.ledger, &request, LossReason::Requested).unwrap();
            // A new leader may propose it again.
            (0..2).for_each(|_| shard.apply(&encode_give_up(&request, &loss)));
            if restarts {
                restart(&mut shard);
            }
            shard.carry_out();
            assert_eq!(shard.state.pending(), []);
            let books = read_manifest(shard.dir.path()).unwrap().unwrap().ledger.get("a", signal);
            assert_eq!(books, Books { applied: 2, sealed: 1, deleted: 1, lost: 1, ..Books::default() });
        }
        assert_eq!(reads(&mut shard, "a", 1), [true; 3]);
        write_day(&mut shard, "a", 1);
        assert_eq!(
            Signal::ALL.map(|signal| shard.manifest.ledger.get("a", signal)).map(|books| (books.sealed, books.lost)),
            [(2, 1); 3]
        );
        shard.manifest.encode()
    });
    assert_eq!(running, restarted);
}

#[test]
fn blocks_without_footers_are_counted_only_together() {
    let mut shard = damaged(9, true);
    let view = shard.state.view();
    let loss = |count| view.loss(&shard.manifest.ledger, &first(&shard, Signal::Logs, count), LossReason::Expired);
    assert_eq!(loss(2), None);
    assert_eq!(loss(3).unwrap().facts, [("a".into(), 2), ("b".into(), 1)].into());
}

#[test]
fn the_entry_keeps_its_bytes_and_does_nothing_at_level_3() {
    let request = CompactRequest { signal: Signal::Logs, window_ms: 0, inputs: vec!["f".into()] };
    let loss = Loss { reason: LossReason::Requested, facts: [("t".into(), 7)].into() };
    let kept = b"\x01\x0e\x02\x00\x01\x01f\x02\x01\x01t\x07";
    assert_eq!(encode_give_up(&request, &loss), kept);
    assert_eq!(Entry::decode(kept), Ok(Entry::GiveUp { request, loss }));
    let mut shard = damaged(3, false);
    shard.apply(kept);
    assert_eq!(shard.state.pending(), []);
}
