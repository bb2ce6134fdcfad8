//! Compares the summaries of a block in the cache with its spans, and measures a merge.
use std::sync::Arc;

use bytes::Bytes;

use crate::block_cache::BlockCache;
use crate::level::Level;
use crate::memory::{Account, QueryMemory};
use crate::model::{AttrsBuilder, Scope, Signal, Value, intrinsic};
use crate::part::{PartRef, RowsPartBuilder};
use crate::rows::{AttrCondition, AttrTest, Block, HeadConfig, RowScan, RowsHead, RowsView, seal};

/// The service of each span. Their times count from 1.
const SERVICES: [&str; 12] = ["a", "b", "c", "c", "b", "d", "c", "c", "e", "c", "b", "a"];

/// A block with a granule for each span. Span `n` has the path `/n`, but span 3 has an array and span 4 a number.
fn view() -> RowsView {
    let mut part = RowsPartBuilder::new(Signal::Traces, "t");
    for (service, n) in SERVICES.into_iter().zip(1u8..) {
        let mut key = AttrsBuilder::default();
        key.push_str(Scope::Resource, "service", service).push(Scope::Resource, "pod", &Value::Int(i64::from(n % 2)));
        let stream = part.stream(0, key.build().as_bytes());
        let id = Value::Bytes(vec![n; 16]);
        let path = match n {
            3 => Value::Array(Vec::new()),
            4 => Value::Int(4),
            _ => Value::Str(format!("/{n}")),
        };
        let attrs = [(Scope::Intrinsic, intrinsic::TRACE_ID, &id), (Scope::Record, "path", &path)];
        part.row(stream, i64::from(n), b"", attrs.into_iter());
    }
    sealed(part)
}

fn sealed(part: RowsPartBuilder) -> RowsView {
    let part = part.finish();
    let part = PartRef::decode(&part).unwrap();
    let tenant: Arc<str> = Arc::from("t");
    let config = HeadConfig { granule_rows_max: 1, ..HeadConfig::default() };
    let mut head = RowsHead::new(Signal::Traces, config).at(Level::THIRD);
    let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
    head.append(&tenant, 1, &refs, part.body, 0).unwrap();
    let mut file = Vec::new();
    seal(&head.view(), &mut file).unwrap();
    let blocks = vec![Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap())];
    RowsView { blocks, cache: Some(Arc::new(BlockCache::new(1 << 20))), ..RowsView::new(Signal::Traces) }
}

#[test]
fn every_range_has_the_values_of_its_spans() {
    let view = view();
    for to in 1..=SERVICES.len() {
        for from in 0..to {
            let mut names = SERVICES[from..to].to_vec();
            names.sort_unstable();
            names.dedup();
            let expected: Vec<Value> = names.into_iter().map(|name| Value::Str(name.to_owned())).collect();
            let range = (1 + from as i64, 1 + to as i64);
            let found = view.attr_values("t", (Scope::Resource, "service"), range, 9, &Account::unbounded());
            assert_eq!(found.unwrap(), expected, "{range:?}");
        }
    }
}

#[test]
fn a_search_for_a_rare_text_lets_later_ones_skip_granules() {
    let view = view();
    let opened = |alternatives: &[(&str, &str)]| {
        let alternative = |&(key, text): &(&str, &str)| {
            let test = AttrTest::StrIn(vec![text.to_owned()]);
            vec![AttrCondition { scope: Some(Scope::Record), key: key.to_owned(), test }]
        };
        let conditions = alternatives.iter().map(alternative).collect();
        let chunks = view.span_chunks(&RowScan { conditions, ..RowScan::new("t", 0, 99) }).unwrap();
        let mut opened = Vec::new();
        for at in (0..SERVICES.len()).filter(|at| !chunks.can_skip(*at).unwrap()) {
            chunks.may_match(&chunks.chunk(at).unwrap()).unwrap();
            opened.push(at + 1);
        }
        opened
    };
    assert_eq!(opened(&[("path", "/x")]).len(), SERVICES.len());
    // A filter lets a few absent texts pass.
    let few = opened(&[("path", "/7"), ("path", "/12")]);
    assert!([3, 7, 12].iter().all(|n| few.contains(n)) && !few.contains(&4) && few.len() < 6, "{few:?}");
    assert_eq!(opened(&[("path", "/7"), ("other", "/7")]).len(), SERVICES.len());
    assert_eq!(opened(&[]).len(), SERVICES.len());
}

#[test]
fn a_merge_holds_few_attributes_of_a_large_trace() {
    const SPANS: i64 = 400;
    let mut part = RowsPartBuilder::new(Signal::Traces, "t");
    let stream = part.stream(0, AttrsBuilder::default().build().as_bytes());
    let trace = Value::Bytes(vec![7; 16]);
    for n in (1..=SPANS).rev() {
        let id = Value::Bytes(n.to_be_bytes().to_vec());
        let text = Value::Str(format!("{n:020000}"));
        let attrs = [
            (Scope::Intrinsic, intrinsic::TRACE_ID, &trace),
            (Scope::Intrinsic, intrinsic::SPAN_ID, &id),
            (Scope::Record, "text", &text),
        ];
        part.row(stream, n, b"", attrs.into_iter());
    }
    let memory = QueryMemory::new(1 << 30, 1 << 30).account();
    let large = sealed(part);
    assert_eq!([&large, &view()].map(|view| view.blocks[0].largest_trace_rows().unwrap()), [SPANS as u64, 0]);
    let mut scan = large.scan(&RowScan { memory: memory.clone(), ..RowScan::new("t", 2, 999) }).unwrap();
    let mut times = Vec::new();
    while let Some(batch) = scan.next_batch().unwrap() {
        for row in batch.rows() {
            assert_eq!(row.attrs().unwrap().len(), 3);
            times.push(row.time_ns());
        }
        assert!(memory.held_bytes() < 6_000_000, "{} bytes after {} spans", memory.held_bytes(), times.len());
    }
    assert_eq!(times, Vec::from_iter(2..=SPANS));
}
