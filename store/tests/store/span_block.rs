//! Blocks of spans in both versions: the kept fixture, the migration, and damage.
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use trine_store::level::Level;
use trine_store::limits::Cutoffs;
use trine_store::memory::Account;
use trine_store::model::events::{Event, encode_events};
use trine_store::model::signal::key_hash;
use trine_store::model::{AttrsBuilder, Scope, Signal, Value, intrinsic};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::rows::{self, Block, HeadConfig, RowScan, RowsHead, RowsView, compact, seal, verify};

const TENANT: &str = "acme";
const TRACES: u8 = 6;

fn config() -> HeadConfig {
    HeadConfig { granule_rows_max: 8, ..HeadConfig::default() }
}

/// Seals some spans of each trace. Span `n` is the child of span `n - 1`, and span 3 has an event.
fn sealed(level: Level, spans: &[u8]) -> Vec<u8> {
    let mut part = RowsPartBuilder::new(Signal::Traces, TENANT);
    let key = AttrsBuilder::default().push_str(Scope::Resource, "service.name", "shop").build();
    let stream = part.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
    for (trace, span) in (1..=TRACES).flat_map(|trace| spans.iter().map(move |span| (trace, *span))) {
        let events = encode_events(&[Event { name: "retry".to_owned(), ..Event::default() }]);
        let attrs = [
            (intrinsic::TRACE_ID, Value::Bytes(vec![trace; 16])),
            (intrinsic::SPAN_ID, Value::Bytes(vec![span; 8])),
            (intrinsic::PARENT_SPAN_ID, Value::Bytes(vec![span - 1; 8])),
            (intrinsic::DURATION_NS, Value::Int(50)),
            (intrinsic::EVENTS, Value::Bytes(events)),
        ];
        let attrs = attrs[..if span == 3 { 5 } else { 4 }].iter().map(|(key, value)| (Scope::Intrinsic, *key, value));
        part.row(stream, 1000 - 100 * i64::from(trace) + i64::from(span), b"", attrs);
    }
    let part = part.finish();
    let part = PartRef::decode(&part).unwrap();
    let tenant = Arc::from(TENANT);
    let mut head = RowsHead::new(Signal::Traces, config()).at(level);
    let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
    head.append(&tenant, 1, &refs, part.body, 0).unwrap();
    let mut file = Vec::new();
    seal(&head.view(), &mut file).unwrap();
    file
}

fn open(file: &[u8]) -> rows::Result<Arc<Block>> {
    Block::open(Arc::new(Bytes::copy_from_slice(file))).map(Arc::new)
}

fn merged(files: [Vec<u8>; 2]) -> Vec<u8> {
    let blocks = files.map(|file| open(&file).unwrap());
    let mut file = Vec::new();
    compact(Signal::Traces, &config(), &blocks, &Cutoffs::default(), &mut |_| Ok(()), &mut file).unwrap();
    file
}

/// One line for each trace, from the table of traces, the tree, the columns of events and the index.
fn describe(file: &[u8]) -> rows::Result<Vec<String>> {
    let view = RowsView { blocks: vec![open(file)?], ..RowsView::new(Signal::Traces) };
    let chunks = view.span_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX))?;
    let mut lines = Vec::new();
    for at in 0..chunks.latest_starts().count() {
        let chunk = chunks.chunk(at)?;
        let table = chunk.traces()?;
        let events = chunk.events()?.unwrap();
        for (trace, at) in table.traces.iter().zip(0..) {
            let right = chunk.tree()?.places[trace.root.unwrap() as usize].right;
            let event = events.spans.iter().position(|span| *span == table.rows_of(at)[2]).unwrap();
            let names = events.chunk.values(Scope::Intrinsic, intrinsic::NAME)?;
            let name = names.get(names.ids()[event]).unwrap();
            let spans = view.trace(TENANT, &trace.id, &Account::unbounded())?.len();
            lines.push(format!("{} {}..{} {right} {name:?} {spans}", trace.id[0], trace.start_ns, trace.end_ns));
        }
    }
    Ok(lines)
}

/// The lines of spans 1 to 3, by start.
fn expected() -> Vec<String> {
    (1..=i64::from(TRACES))
        .rev()
        .map(|n| format!("{n} {}..{} 6 Str(\"retry\") 3", 1001 - 100 * n, 1053 - 100 * n))
        .collect()
}

/// This file was written by version 2 of the format and must stay readable.
#[test]
fn the_kept_fixture_is_still_read() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/rows-block-v2.trnr");
    let written = sealed(Level::SECOND, &[1, 2, 3]);
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, &written).unwrap();
    }
    let kept = std::fs::read(path).unwrap();
    assert_eq!(kept[4], 2);
    assert_eq!(describe(&kept).unwrap(), expected());
    verify(&open(&kept).unwrap()).unwrap();
    assert_eq!(open(&kept).unwrap().summary().digest, open(&written).unwrap().summary().digest);
}

#[test]
fn a_compaction_migrates_version_1_and_takes_late_spans_into_the_trees() {
    let file = merged([sealed(Level::FIRST, &[2, 3]), sealed(Level::SECOND, &[1, 2])]);
    assert_eq!(describe(&file).unwrap(), expected());
    assert_eq!(
        open(&file).unwrap().summary().digest,
        open(&sealed(Level::SECOND, &[3, 2, 1])).unwrap().summary().digest
    );
}

/// This file was written by version 3 of the format and must stay readable.
#[test]
fn the_fixture_of_version_3_has_the_same_traces_and_merges_with_older_versions() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/rows-block-v3.trnr");
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, sealed(Level::THIRD, &[1, 2, 3])).unwrap();
    }
    let kept = std::fs::read(path).unwrap();
    assert_eq!((kept[4], describe(&kept).unwrap()), (3, expected()));
    verify(&open(&kept).unwrap()).unwrap();
    for older in [Level::FIRST, Level::SECOND] {
        let file = merged([sealed(older, &[2, 3]), sealed(Level::THIRD, &[1, 2])]);
        assert_eq!((file[4], describe(&file).unwrap()), (3, expected()));
    }
}

#[test]
fn level_1_writes_only_version_1() {
    assert_eq!(merged([sealed(Level::FIRST, &[2, 3]), sealed(Level::FIRST, &[1])])[4], 1);
}

#[test]
fn a_changed_byte_gives_an_error_or_the_same_answer() {
    [Level::SECOND, Level::THIRD].into_iter().for_each(change_each_byte);
}

fn change_each_byte(level: Level) {
    let file = sealed(level, &[1, 2, 3]);
    let mut errors = 0;
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 0x10;
        match describe(&damaged) {
            Ok(lines) => assert_eq!(lines, expected(), "byte {at}"),
            Err(_) => errors += 1,
        }
    }
    assert!(errors > file.len() / 2);
}
