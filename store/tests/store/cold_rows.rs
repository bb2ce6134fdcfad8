//! Cold blocks of rows: the questions that their outlines answer, and the ranges that a search fetches.
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use trine_store::cold::{ColdFile, write_outline};
use trine_store::level::Level;
use trine_store::limits::Cutoffs;
use trine_store::memory::Account;
use trine_store::model::signal::key_hash;
use trine_store::model::{AttrsBuilder, Labels, Scope, Signal, Value, intrinsic};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::read_at::{ReadAhead, ReadAt};
use trine_store::rows::{
    AttrCondition, AttrTest, Block, HeadConfig, RowScan, RowsHead, RowsView, compact, seal, verify,
};

const TENANT: &str = "acme";

fn config() -> HeadConfig {
    HeadConfig { granule_rows_max: 4, ..HeadConfig::default() }
}

/// Seals one stream. Each row is a trace, and its `user` is the remainder of its time by 4, followed by that time.
fn sealed(signal: Signal, level: Level, times: impl Iterator<Item = u8>) -> Vec<u8> {
    let key = match signal {
        Signal::Logs => Labels::from_pairs([("app", "shop")]).unwrap().as_bytes().to_vec(),
        _ => AttrsBuilder::default().push_str(Scope::Resource, "app", "shop").build().as_bytes().to_vec(),
    };
    let mut part = RowsPartBuilder::new(signal, TENANT);
    let stream = part.stream(key_hash(TENANT, &key), &key);
    for time in times {
        let (id, user) = (Value::Bytes(vec![time; 16]), Value::Str(format!("{}-{time}", time % 4)));
        part.row(
            stream,
            i64::from(time),
            b"",
            [(Scope::Intrinsic, intrinsic::TRACE_ID, &id), (Scope::Record, "user", &user)].into_iter(),
        );
    }
    let part = part.finish();
    let part = PartRef::decode(&part).unwrap();
    let mut head = RowsHead::new(signal, config()).at(level);
    let stream = head.resolve(&TENANT.into(), key_hash(TENANT, &key), &key).unwrap();
    head.append(&TENANT.into(), 1, &[stream], part.body, 0).unwrap();
    let mut file = Vec::new();
    seal(&head.view(), &mut file).unwrap();
    file
}

/// Reads a file that version 3 of the format has written, and that must stay readable.
fn fixture(name: &str, written: &[u8]) -> Vec<u8> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/fixtures/rows-block-v3-{name}.trnr"));
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, written).unwrap();
    }
    std::fs::read(path).unwrap()
}

#[derive(Debug)]
struct Object {
    bytes: Bytes,
    asked: Mutex<Vec<Range<u64>>>,
}

impl Object {
    /// Counts the ranges that were read or announced since the last call. Those that touch count as one.
    fn take_requests(&self) -> usize {
        let mut ranges = std::mem::take(&mut *self.asked.lock().unwrap());
        ranges.sort_unstable_by_key(|range| range.start);
        let mut end = 0;
        ranges.retain(|range| {
            let is_new = range.start > end;
            end = end.max(range.end);
            is_new
        });
        ranges.len()
    }
}

impl ReadAt for Object {
    fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.asked.lock().unwrap().push(offset..offset + buf.len() as u64);
        self.bytes.read_exact_at(buf, offset)
    }

    fn prefetch(&self, ranges: &[Range<u64>]) {
        self.asked.lock().unwrap().extend_from_slice(ranges);
    }
}

fn cold(signal: Signal, file: Vec<u8>) -> (RowsView, Arc<Object>) {
    let object = Arc::new(Object { bytes: file.into(), asked: Mutex::default() });
    let mut outline = Vec::new();
    write_outline(signal, &(Arc::new(object.bytes.clone()) as _), &mut outline).unwrap();
    let file = ColdFile::open(Arc::new(Bytes::from(outline)), Some(object.clone())).unwrap();
    (RowsView { blocks: vec![Arc::new(Block::open(Arc::new(file)).unwrap())], ..RowsView::new(signal) }, object)
}

#[test]
fn streams_of_a_range_need_a_request_only_if_it_is_shorter_than_their_longest_gap() {
    const TIMES: [u8; 4] = [10, 12, 17, 20];
    let [lines, spans] = [Signal::Logs, Signal::Traces].map(|signal| sealed(signal, Level::THIRD, TIMES.into_iter()));
    for (signal, file) in [(Signal::Logs, fixture("gaps", &lines)), (Signal::Logs, lines), (Signal::Traces, spans)] {
        for range in (8..22).flat_map(|start| (start + 1..23).map(move |end| start..end)) {
            let (view, object) = cold(signal, file.clone());
            let found = match signal {
                Signal::Logs => view.streams(&RowScan::new(TENANT, range.start, range.end)).unwrap().len(),
                _ => view
                    .attr_values(TENANT, (Scope::Resource, "app"), (range.start, range.end), 9, &Account::unbounded())
                    .unwrap()
                    .len(),
            };
            assert_eq!(found == 1, TIMES.iter().any(|time| range.contains(&i64::from(*time))), "{signal:?} {range:?}");
            assert!(range.end - range.start < 5 || object.take_requests() == 0, "{signal:?} {range:?}");
        }
    }
}

#[test]
fn a_search_reads_one_range_of_filters_for_each_stripe_and_a_trace_stays_in_one_range() {
    let spans = |level, times: Range<u8>| sealed(Signal::Traces, level, times);
    let inputs = [spans(Level::SECOND, 4..60), spans(Level::THIRD, 60..164)];
    let inputs = inputs.map(|file| Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap()));
    let mut merged = Vec::new();
    compact(Signal::Traces, &config(), &inputs, &Cutoffs::default(), &mut |_| Ok(()), &mut merged).unwrap();
    for file in [fixture("stripes", &merged), merged, spans(Level::THIRD, 4..164)] {
        let (view, object) = cold(Signal::Traces, file);
        let user = AttrCondition { scope: None, key: "user".into(), test: AttrTest::StrIn(vec!["1-101".into()]) };
        let chunks =
            view.span_chunks(&RowScan { conditions: vec![vec![user]], ..RowScan::new(TENANT, 0, 200) }).unwrap();
        let (mut filters, mut granules) = <(ReadAhead, ReadAhead)>::default();
        (0..40).for_each(|at| chunks.announce_filters(at, &mut filters).unwrap());
        assert_eq!(filters.ranges_count(), 40);
        filters.start();
        (0..40).for_each(|at| chunks.announce(at, &mut granules).unwrap());
        assert_eq!((object.take_requests(), granules.ranges_count()), (2, 1));
        for time in [4, 101, 163] {
            assert_eq!(
                (view.trace(TENANT, &[time; 16], &Account::unbounded()).unwrap().len(), object.take_requests()),
                (1, 1)
            );
        }
        verify(&view.blocks[0]).unwrap();
    }
}
