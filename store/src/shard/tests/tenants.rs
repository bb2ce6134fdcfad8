//! A closed tenant takes no writes, leaves all blocks, and begins anew once it is opened.
use super::lines::Driven;
use super::*;
use crate::entry::{Entry, encode_compact, encode_delete_tenant, encode_expire, encode_rewind};
use crate::limits::{Cutoffs, TenantStep};

fn step(closes: bool, id: u64) -> Vec<u8> {
    encode_delete_tenant(&TenantStep { closes, id, tenant: "a".into() })
}

/// A sample, a line and a span. The line is so late that the cut-off alone would leave it.
fn parts(tenant: &str) -> [Vec<u8>; 3] {
    let key = Labels::from_pairs([("__name__", "up")]).unwrap();
    let hash = key_hash(tenant, key.as_bytes());
    let mut metrics = MetricsPartBuilder::new(tenant);
    let series = metrics.series(hash, key.as_bytes());
    metrics.floats(series, [(TIME_MS, 1)].into_iter());
    let mut logs = RowsPartBuilder::new(Signal::Logs, tenant);
    let stream = logs.stream(hash, key.as_bytes());
    logs.row(stream, i64::MAX - 1, b"x", [].into_iter());
    [metrics.finish(), logs.finish(), traces::span(tenant, 1, TIME_MS * 1_000_000, "w")]
}

fn shard_with(tenants: &[&str]) -> Driven {
    let mut shard = Driven::new();
    shard.apply(&encode_raise(Level::FOURTH));
    tenants.iter().copied().flat_map(parts).for_each(|part| shard.write_part(&part));
    shard
}

/// Returns the deleted and the expired facts of the first tenant.
fn rewrite(shard: &mut Driven, signal: Signal) -> (u64, u64) {
    let inputs = shard.state.view().blocks_of_closed(signal).into_iter().map(str::to_owned).collect();
    shard.apply(&encode_compact(&CompactRequest { signal, window_ms: 1, inputs }));
    shard.carry_out()
}

#[test]
fn a_closed_tenant_goes_with_its_companions_and_its_name_begins_anew() {
    let mut shard = shard_with(&["a", "a~kept", "a~usage", "ab"]);
    shard.apply(&step(true, 7));
    shard.restart();
    for signal in Signal::ALL {
        assert!(shard.state.view().may_hold("a"));
        assert_eq!(rewrite(&mut shard, signal), (1, 0), "{signal:?}");
    }
    assert!(!shard.state.view().may_hold("a"));
    assert_eq!(Vec::from_iter(shard.manifest.blocks.iter().map(|block| block.facts)), [1; 3], "the other tenant");
    shard.apply(&step(false, 7));
    shard.apply(&step(true, 7));
    parts("a").iter().for_each(|part| shard.write_part(part));
    assert_eq!(shard.state.head_facts(), 3, "the late step does nothing, and equal parts are no retries");
    shard.apply(&step(true, 8));
    shard.apply(&step(false, 7));
    assert!(shard.state.view().is_closed("a~kept"));
}

#[test]
fn only_the_closed_tenant_loses_its_metadata() {
    for (tenants, blocks) in [(&["a"][..], 0), (&["a", "b"][..], 1)] {
        let mut shard = shard_with(&[]);
        for tenant in tenants {
            let mut part = MetricsPartBuilder::new(tenant);
            part.metadata("up", 1, "help", "");
            shard.write_part(&part.finish());
        }
        shard.apply(&step(true, 7));
        rewrite(&mut shard, Signal::Metrics);
        let view = shard.state.view();
        assert_eq!((view.may_hold("a"), view.may_hold("b"), shard.manifest.blocks.len()), (false, blocks > 0, blocks));
    }
}

#[test]
fn neither_expiry_nor_a_write_under_way_passes_the_closing() {
    let mut shard = shard_with(&[]);
    shard.apply(&step(true, 7));
    shard.apply(&encode_expire(Signal::Logs, &Cutoffs::new(i64::MAX, [])));
    shard.apply(&encode_rewind(Signal::Logs, 9, &Cutoffs::new(2, [])));
    assert_eq!(shard.state.view().logs.cutoffs.greatest(), 2);
    let mut entry = WriteEntryBuilder::new(1, 0);
    ProposerTable::new(1).add(&mut entry, &PartRef::decode(&parts("a~kept")[1]).unwrap()).unwrap();
    let applied = shard.state.apply(LogPosition { term: 1, leader: 1, index: 99 }, &entry.finish());
    assert!(matches!(applied, Ok(Applied::UnknownTable)), "{applied:?}");
}

#[test]
fn the_entry_keeps_its_bytes_and_needs_level_4() {
    let kept = include_bytes!("../../../tests/fixtures/delete-tenant.entry");
    assert_eq!(step(true, 7), kept);
    assert_eq!(Entry::decode(kept), Ok(Entry::DeleteTenant(TenantStep { closes: true, id: 7, tenant: "a".into() })));
    let mut shard = Driven::new();
    shard.apply(kept);
    assert!(!shard.state.view().is_closed("a"));
}
