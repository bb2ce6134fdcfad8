//! Deleted traces are hidden at once, and compactions leave nothing of them.
use super::lines::Driven;
use super::*;
use crate::entry::{ENTRY_BYTES_MAX, Entry, encode_compact, encode_delete_lines, encode_split};
use crate::limits::{DeleteLines, DeleteStep, DeleteTraces, LinesStep};
use crate::memory::Account;
use crate::model::tenant::Companion;
use crate::model::{AttrsBuilder, SLOTS, Scope, Spreads, TENANT_BYTES_MAX, Value, intrinsic};
use crate::slots::{SlotRange, Split};

fn shard() -> Driven {
    let mut shard = Driven::new();
    shard.apply(&encode_raise(Level::THIRD));
    shard
}

/// One span of the trace `[trace; 16]`. The word is its service, and name and value of an attribute.
pub(super) fn span(tenant: &str, trace: u8, time_ns: i64, word: &str) -> Vec<u8> {
    let key = AttrsBuilder::default().push_str(Scope::Resource, "service.name", word).build();
    let mut part = RowsPartBuilder::new(Signal::Traces, tenant);
    let stream = part.stream(key_hash(tenant, key.as_bytes()), key.as_bytes());
    let attrs = [
        (Scope::Intrinsic, intrinsic::TRACE_ID, Value::Bytes(vec![trace; 16])),
        (Scope::Intrinsic, intrinsic::SPAN_ID, Value::Bytes(time_ns.to_be_bytes().to_vec())),
        (Scope::Record, word, Value::Str(word.to_owned())),
    ];
    part.row(stream, time_ns, b"", attrs.iter().map(|(scope, key, value)| (*scope, *key, value)));
    part.finish()
}

fn request(traces: &[u8]) -> DeleteLines {
    let traces = DeleteTraces { ids: traces.iter().map(|id| [*id; 16]).collect(), spans: 3, query_hash: None };
    DeleteLines { id: 1, tenant: TENANT.into(), query: traces.text().into(), min_ns: 10, max_ns: 20 }
}

fn step(step: DeleteStep, traces: &[u8]) -> Vec<u8> {
    encode_delete_lines(&LinesStep { step, delete: request(traces) })
}

/// Traces that chunks and lookups show.
fn seen(shard: &mut Driven) -> usize {
    split::seen(&shard.state.view())[2].len()
}

/// Carries out the plan until no request is left. Returns the deleted spans.
fn remove(shard: &mut Driven) -> u64 {
    let mut deleted = 0;
    while !shard.hiding().is_empty() {
        let planned = plan(&CompactionPolicy::default(), &shard.manifest, Signal::Traces, 0, &|_| Some(Expiry::Kept));
        shard.apply(&encode_compact(&planned.unwrap()));
        shard.restart();
        deleted += shard.carry_out().0;
    }
    assert_eq!(shard.manifest.ledger.imbalances(), []);
    deleted
}

#[test]
fn the_entry_keeps_its_bytes_and_the_longest_one_fits() {
    let kept = include_bytes!("../../../tests/fixtures/delete-traces.entry");
    assert_eq!(step(DeleteStep::Hide, &[0xab, 1]), kept);
    assert!(matches!(Entry::decode(kept), Ok(Entry::DeleteLines(read)) if read.delete == request(&[1, 0xab])));
    let entry = |query: &str| {
        let delete = DeleteLines { tenant: "t".repeat(TENANT_BYTES_MAX).into(), query: query.into(), ..request(&[]) };
        encode_delete_lines(&LinesStep { step: DeleteStep::Hide, delete })
    };
    assert!(Entry::decode(&entry("traces 1 - abc")).is_err());
    assert!(entry(&"0".repeat(DeleteTraces::TEXT_BYTES_MAX)).len() < ENTRY_BYTES_MAX);
}

#[test]
fn traces_are_hidden_from_level_3_on_until_the_request_is_cancelled() {
    let mut shard = Driven::new();
    for (tenant, trace) in [(TENANT, 1), (TENANT, 2), ("u", 1)] {
        shard.write_part(&span(tenant, trace, 10, "a"));
    }
    shard.apply(&step(DeleteStep::Hide, &[1]));
    assert_eq!(seen(&mut shard), 2);
    shard.apply(&encode_raise(Level::THIRD));
    shard.apply(&step(DeleteStep::Hide, &[1]));
    assert_eq!(seen(&mut shard), 1);
    shard.restart();
    let inputs = vec![shard.manifest.blocks[0].file.clone()];
    shard.apply(&encode_compact(&CompactRequest { signal: Signal::Traces, window_ms: 1, inputs }));
    assert_eq!((shard.carry_out(), seen(&mut shard)), ((0, 0), 1));
    assert_eq!(shard.state.view().traces.trace("u", &[1; 16], &Account::unbounded()).unwrap().len(), 1);
    shard.apply(&step(DeleteStep::Cancel, &[1]));
    assert_eq!(seen(&mut shard), 2);
}

#[test]
fn a_removal_leaves_the_bytes_of_a_shard_that_never_had_the_trace() {
    let files = [0, 3].map(|secrets: usize| {
        let mut shard = shard();
        // A block with nothing else, a head, and a span beyond the request's range.
        for time_ns in [11, 12, 99].into_iter().take(secrets) {
            shard.write_part(&span(TENANT, 1, time_ns, "hunter2"));
            if time_ns == 11 {
                shard.restart();
            }
        }
        for (tenant, trace, time_ns) in [(TENANT, 2, 10), (TENANT, 3, 15), ("u", 1, 12)] {
            shard.write_part(&span(tenant, trace, time_ns, "web"));
        }
        shard.apply(&step(DeleteStep::Remove, &[1]));
        assert_eq!((remove(&mut shard), seen(&mut shard)), (secrets as u64, 2));
        assert_eq!(shard.manifest.blocks.iter().map(|block| block.facts).collect::<Vec<_>>(), [3]);
        std::fs::read(shard.dir.path().join(BLOCKS_DIR).join(&shard.manifest.blocks[0].file)).unwrap()
    });
    assert_eq!(files[0], files[1]);
}

#[test]
fn both_halves_of_a_split_hide_and_remove_their_own_traces() {
    let mut parent = shard();
    (1..=32).for_each(|trace| parent.write_part(&span(TENANT, trace, 10, "a")));
    parent.apply(&step(DeleteStep::Remove, &Vec::from_iter(1..=20)));
    let halves = Split { child: 9, before: SlotRange { first: 0, end: SLOTS }, at: SLOTS / 2 };
    parent.apply(&encode_split(halves, &Spreads::new(Vec::new(), i64::MAX)));
    let dir = tempfile::tempdir().unwrap();
    std::fs::rename(child_dir(parent.dir.path(), 9), dir.path()).unwrap();
    let (state, manifest) = split::open(dir.path());
    let mut child = Driven { dir, state, manifest, index: parent.index };
    assert_eq!(seen(&mut parent) + seen(&mut child), 12);
    assert_eq!(remove(&mut parent) + remove(&mut child), 20);
    assert_eq!(seen(&mut parent) + seen(&mut child), 12);
}

#[test]
fn a_request_outlasts_an_earlier_compaction_around_its_range() {
    let mut shard = shard();
    for time_ns in [5, 25] {
        shard.write_part(&span(TENANT, 2, time_ns, "a"));
        shard.restart();
    }
    let inputs = shard.manifest.blocks.iter().map(|block| block.file.clone()).collect();
    shard.apply(&encode_compact(&CompactRequest { signal: Signal::Traces, window_ms: 1, inputs }));
    shard.apply(&step(DeleteStep::Remove, &[1]));
    shard.carry_out();
    assert_eq!((shard.hiding(), remove(&mut shard)), (vec![1], 0));
}

#[test]
fn the_parts_of_a_view_have_all_lines_and_no_trace_that_is_being_removed() {
    let mut shard = shard();
    split::parts().iter().for_each(|part| shard.write_part(part));
    shard.write_part(&span(TENANT, 1, 10, "a"));
    shard.apply(&step(DeleteStep::Remove, &[1, 2]));
    let mut copy = Driven::new();
    let written = shard.state.view().for_each_part(ShardConfig::default().line_tests, &mut |part| {
        copy.write_part(&part);
        Ok(())
    });
    written.unwrap();
    assert_eq!(split::seen(&copy.state.view()).map(|facts| facts.len()), [64, 128, 62]);
}

#[test]
fn kept_copies_are_hidden_and_removed_although_they_come_after_the_request() {
    let mut shard = shard();
    let tenants = [TENANT, "u"].map(|tenant| Companion::Kept.of(tenant));
    let copies = |shard: &mut Driven| {
        let view = shard.state.view();
        tenants.each_ref().map(|tenant| view.traces.trace(tenant, &[1; 16], &Account::unbounded()).unwrap().len())
    };
    shard.apply(&step(DeleteStep::Hide, &[1]));
    tenants.iter().for_each(|tenant| shard.write_part(&span(tenant, 1, 10, "a")));
    assert_eq!(copies(&mut shard), [0, 1]);
    shard.apply(&step(DeleteStep::Remove, &[1]));
    assert_eq!((remove(&mut shard), copies(&mut shard)), (1, [0, 1]));
}
