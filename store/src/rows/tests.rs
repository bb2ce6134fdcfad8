//! Counts the work that heads and compactions do for each row, and compares copied granules with encoded ones.
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::filter::value_hash;
use super::granule::Granule;
use super::piece::ClosedPiece;
use super::{
    Block, Deletion, HeadConfig, LineTest, Needles, Removal, Row, RowScan, RowsHead, RowsView, compact_without, seal,
    verify,
};
use crate::block_cache::BlockCache;
use crate::facts::CompactedFacts;
use crate::level::Level;
use crate::limits::{Cutoffs, DeleteLines};
use crate::memory::{Account, QueryMemory};
use crate::model::events::{Event, encode_events};
use crate::model::{AttrsBuilder, Labels, SLOTS, Scope, Signal, Spread, Spreads, Value, intrinsic};
use crate::part::{PartRef, RowsPartBuilder};
use crate::slots::{PastSplit, Share, SlotRange, Split};

pub(super) const TENANT: &str = "acme";
const SIGNALS: [Signal; 2] = [Signal::Logs, Signal::Traces];

/// Feeds a head with rows that follow from their numbers, and runs its jobs.
pub(super) struct Feed {
    pub(super) head: RowsHead,
    tenant: Arc<str>,
    /// Rows that jobs have written into runs.
    encoded: u64,
}

impl Feed {
    pub(super) fn new(signal: Signal, config: HeadConfig) -> Self {
        Self { head: RowsHead::new(signal, config).at(Level::THIRD), tenant: TENANT.into(), encoded: 0 }
    }

    pub(super) fn push(&mut self, numbers: Range<u64>) {
        self.append(numbers);
        while let Some(job) = self.head.freeze_job() {
            let frozen = job.run().unwrap();
            self.encoded += frozen.run.granules.iter().map(|(_, granule)| u64::from(granule.meta.rows)).sum::<u64>();
            self.head.install(frozen);
        }
    }

    fn append(&mut self, numbers: Range<u64>) {
        let mut part = RowsPartBuilder::new(self.head.signal, &self.tenant);
        let add = if self.head.signal == Signal::Logs { add_line } else { add_span };
        numbers.for_each(|number| add(&mut part, number, value_hash(&number.to_le_bytes())));
        let part = part.finish();
        let part = PartRef::decode(&part).unwrap();
        let refs: Vec<_> = part.defs.iter().map(|d| self.head.resolve(&self.tenant, d.hash, d.key).unwrap()).collect();
        self.head.append(&self.tenant, 1, &refs, part.body, 0).unwrap();
    }
}

/// One of twelve pods. Each writes half as much as the one before.
fn pod(random: u64) -> String {
    format!("pod-{}", 20 - random.leading_zeros().min(11))
}

fn add_line(part: &mut RowsPartBuilder, number: u64, random: u64) {
    let key = Labels::from_pairs([("pod", pod(random))]).unwrap();
    let stream = part.stream(value_hash(key.as_bytes()), key.as_bytes());
    let level = ["info", "warn", "error"][(random % 3) as usize];
    let line =
        format!("level={level} status={} id={random:016x} msg=\"order {number} is on its way\"", 200 + random % 7);
    let user = Value::Int((random % 5) as i64);
    let attrs = [(Scope::Record, "user", &user)].into_iter().take((random % 2) as usize);
    part.row(stream, 1 + number as i64, line.as_bytes(), attrs);
}

/// A trace has three spans, and overlaps another trace.
fn add_span(part: &mut RowsPartBuilder, number: u64, random: u64) {
    let key = AttrsBuilder::default().push_str(Scope::Resource, "service.name", &pod(random)).build();
    let stream = part.stream(value_hash(key.as_bytes()), key.as_bytes());
    let attrs = [
        (intrinsic::TRACE_ID, Value::Bytes(u128::from(1 + number / 6 * 2 + number % 2).to_le_bytes().to_vec())),
        (intrinsic::SPAN_ID, Value::Bytes(random.to_le_bytes().to_vec())),
        (intrinsic::DURATION_NS, Value::Int((random % 50) as i64)),
        (intrinsic::EVENTS, Value::Bytes(encode_events(&[Event { name: "retry".to_owned(), ..Event::default() }]))),
    ];
    let attrs = attrs[..3 + (random % 2) as usize].iter().map(|(key, value)| (Scope::Intrinsic, *key, value));
    part.row(stream, 1 + number as i64, b"", attrs);
}

fn sealed(head: &mut RowsHead) -> Vec<u8> {
    let mut file = Vec::new();
    seal(&head.view(), &mut file).unwrap();
    file
}

fn file_of(signal: Signal, config: &HeadConfig, numbers: Range<u64>) -> Vec<u8> {
    let mut feed = Feed::new(signal, config.clone());
    feed.append(numbers);
    sealed(&mut feed.head)
}

fn open(file: Vec<u8>) -> Arc<Block> {
    Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap())
}

struct Everything;

impl LineTest for Everything {
    fn has_stream(&self, _: &Labels) -> bool {
        true
    }

    fn has_line(&mut self, _: Row<'_>) -> io::Result<bool> {
        Ok(true)
    }
}

/// Compacts without the rows before one time, and without the log line at another.
fn compacted(
    blocks: &[Arc<Block>],
    config: &HeadConfig,
    (cutoff_ns, deleted_ns): (i64, Option<i64>),
) -> io::Result<(Arc<Block>, Vec<CompactedFacts>)> {
    let deletion = deleted_ns.map(|time_ns| Deletion {
        delete: DeleteLines { id: 1, tenant: TENANT.into(), query: "".into(), min_ns: time_ns, max_ns: time_ns },
        test: Box::new(Everything),
        blocks: vec![blocks[0].name().to_owned()],
    });
    let mut removal = Removal { deletions: deletion.into_iter().collect(), ..Removal::default() };
    let mut file = Vec::new();
    let left_out = (&Cutoffs::new(cutoff_ns, []), &mut removal);
    let (_, counts) = compact_without(blocks[0].signal(), config, blocks, left_out, &mut |_| Ok(()), &mut file)?;
    Ok((open(file), counts))
}

fn granules(block: &Arc<Block>) -> Vec<Arc<Granule>> {
    let granule = |piece: &ClosedPiece| match piece {
        ClosedPiece::Granule(granule) => granule.clone(),
        ClosedPiece::Tail(_) => unreachable!("a block has no tail"),
    };
    block.source(TENANT).unwrap().unwrap().pieces.iter().map(granule).collect()
}

/// The rows in their stored order. Checks that the filters, fields and indexes know each of them.
fn content(block: &Arc<Block>) -> Vec<String> {
    verify(block).unwrap();
    let view = RowsView { blocks: vec![block.clone()], ..RowsView::new(block.signal()) };
    let scan = RowScan::new(TENANT, i64::MIN, i64::MAX);
    let text = |row: Row<'_>| format!("{:?}", (row.stream().key(), row.time_ns(), row.body(), row.attrs()));
    let mut rows = Vec::new();
    if block.signal() == Signal::Traces {
        let chunks = view.span_chunks(&scan).unwrap();
        for chunk in (0..chunks.latest_starts().count()).map(|at| chunks.chunk(at).unwrap()) {
            chunk.events().unwrap();
            for trace in &chunk.traces().unwrap().traces {
                let spans = view.trace(TENANT, &trace.id, &Account::unbounded()).unwrap();
                assert_eq!(spans.len(), trace.span_count as usize, "a granule ends between two traces");
                rows.extend(spans.rows().map(text));
            }
        }
        return rows;
    }
    let chunks = view.log_chunks(&scan).unwrap();
    for chunk in (0..chunks.times().count()).map(|at| chunks.chunk(at).unwrap()) {
        let levels = chunk.field_values(&chunk.fields().unwrap().unwrap(), 0).unwrap();
        for (position, id) in (0..).zip(levels.ids()) {
            let row = chunk.row(position).unwrap();
            let mut needles = Needles::default();
            needles.require_any([row.body().unwrap()]);
            assert!(chunk.may_have(&needles).unwrap());
            rows.push(format!("{} {:?}", text(row), levels.get(*id)));
        }
    }
    rows
}

#[test]
fn a_query_that_reads_one_line_and_then_all_is_charged_for_them_once() {
    let blocks = vec![open(file_of(Signal::Logs, &HeadConfig::default(), 0..8000))];
    let view = RowsView { blocks, ..RowsView::new(Signal::Logs) };
    let held_bytes = |picks_one: bool| {
        let memory = QueryMemory::new(1 << 30, 1 << 30).account();
        let chunks = view.log_chunks(&RowScan::charged(TENANT, (i64::MIN, i64::MAX), &memory)).unwrap();
        let chunk = chunks.chunk(0).unwrap();
        if picks_one {
            chunk.load_lines(&chunk.positions_in(1, 2).unwrap()).unwrap();
        }
        chunk.load_lines(&chunk.positions_in(i64::MIN, i64::MAX).unwrap()).unwrap();
        memory.held_bytes()
    };
    assert!(held_bytes(true) < held_bytes(false) / 4 * 5);
}

#[test]
fn a_row_is_encoded_once_before_its_seal_whatever_the_size_of_its_part() {
    const ROWS: u64 = 30_000;
    for signal in SIGNALS {
        let digests = [1, 10, 250].map(|part_rows| {
            let mut feed = Feed::new(signal, HeadConfig { tail_bytes_max: 200_000, ..HeadConfig::default() });
            for part in 0..ROWS / part_rows {
                feed.push(part * part_rows..(part + 1) * part_rows);
                assert!(feed.head.tail.len() < 32, "{signal:?}, {part_rows}");
            }
            let in_tail: usize = feed.head.tail.iter().map(|batch| batch.len()).sum();
            assert_eq!(feed.encoded + in_tail as u64, ROWS, "{signal:?}, {part_rows}");
            assert!(feed.head.runs.len() > 8, "{signal:?}, {part_rows}");
            open(sealed(&mut feed.head)).summary().digest
        });
        assert_eq!(digests, [digests[0]; 3]);
    }
}

#[test]
fn runs_stay_few_in_a_huge_head_and_with_many_tenants() {
    for (tail_bytes_max, tenants, runs_max) in [(100, 1, 80), (4 << 20, 50, 24)] {
        let config = HeadConfig { tail_bytes_max, tail_batches_max: 5, ..HeadConfig::default() };
        let mut feed = Feed::new(Signal::Logs, config);
        for number in 0..1000 {
            feed.tenant = (number % tenants).to_string().into();
            feed.push(number..number + 1);
            assert!(feed.head.runs.len() <= runs_max);
        }
        assert_eq!(open(sealed(&mut feed.head)).summary().facts, 1000);
    }
}

#[test]
fn batches_are_not_joined_with_those_of_a_job_or_of_another_tenant() {
    let mut feed = Feed::new(Signal::Logs, HeadConfig { tail_batches_max: 3, ..HeadConfig::default() });
    (0..3).for_each(|number| feed.append(number..number + 1));
    let job = feed.head.freeze_job().unwrap();
    for number in 3..103 {
        feed.tenant = [TENANT, "zeta"][number as usize % 2].into();
        feed.append(number..number + 1);
    }
    feed.head.install(job.run().unwrap());
    assert!(feed.head.tail.len() < 25);
    assert_eq!(open(sealed(&mut feed.head)).tenant_facts().collect::<Vec<_>>(), [(TENANT, 53), ("zeta", 50)]);
}

/// A join takes three batches away. So a tail often has the same first batch and length as three parts before.
#[test]
fn the_cached_index_of_traces_follows_the_joins_of_a_tail() {
    let mut feed = Feed::new(Signal::Traces, HeadConfig::default());
    let cache = Some(Arc::new(BlockCache::new(16 << 20)));
    for spans in 1..40 {
        (0..3).for_each(|_| feed.push(spans..spans + 1));
        let view = RowsView { heads: vec![feed.head.view()], cache: cache.clone(), ..RowsView::new(Signal::Traces) };
        let chunks = view.span_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap();
        let counts = (0..chunks.latest_starts().count()).map(|at| {
            let chunk = chunks.chunk(at).unwrap();
            let mut rows = chunks.rows_in_range(&chunk).unwrap();
            chunks.drop_repeats(&chunk, &mut rows).unwrap();
            u64::from(rows.count())
        });
        assert_eq!(counts.sum::<u64>(), spans);
    }
}

/// Three seals of 32 granules each. Each begins with a retry of the rows before it.
#[test]
fn a_compaction_copies_most_granules_and_stays_small() {
    const ROWS: u64 = 32_000;
    let config = HeadConfig { granule_rows_max: 1000, ..HeadConfig::default() };
    for (signal, percent_min) in [(Signal::Logs, 75), (Signal::Traces, 90)] {
        let blocks = [0, 1, 2].map(|nth| open(file_of(signal, &config, nth * ROWS..(nth + 1) * ROWS + 2)));
        let bytes_of = |granule: &Arc<Granule>| granule.copy().unwrap().unwrap().1;
        let before: BTreeSet<_> = blocks.iter().flat_map(granules).map(|granule| bytes_of(&granule)).collect();
        // At another level, only a copy has the same bytes.
        let (block, _) = compacted(&blocks, &HeadConfig { seal_level: -5, ..config.clone() }, (0, None)).unwrap();
        let copied = granules(&block).iter().filter(|granule| before.contains(&bytes_of(granule))).count();
        let merged = compacted(&blocks, &config, (0, None)).unwrap().0.summary();
        let whole = open(file_of(signal, &config, 0..3 * ROWS + 2)).summary();
        println!("{signal:?}: {copied} of {} copied, {} bytes for {}", before.len(), merged.bytes, whole.bytes);
        assert!(100 * copied >= percent_min * before.len());
        assert!(merged.bytes <= whole.bytes / 100 * 103);
        assert_eq!((merged.digest, merged.facts), (whole.digest, whole.facts));
    }
}

#[test]
fn a_block_is_compared_with_runs_or_a_tail_with_and_without_repeats() {
    let config = HeadConfig { tail_bytes_max: 8_000, granule_rows_max: 30, ..HeadConfig::default() };
    for signal in SIGNALS {
        let block = open(file_of(signal, &config, 0..400));
        for (freezes, repeats) in [(false, 0), (false, 7), (true, 0), (true, 7)] {
            let mut feed = Feed::new(signal, config.clone());
            let add = if freezes { Feed::push } else { Feed::append };
            [200..400, 0..199, 0..repeats].into_iter().filter(|n| !n.is_empty()).for_each(|n| add(&mut feed, n));
            assert!(block.compare_with_head(&feed.head.view()).is_err());
            feed.append(199..200);
            let counts = block.compare_with_head(&feed.head.view()).unwrap();
            assert_eq!((counts[0].facts, counts[0].folded), (400, repeats));
        }
        // A repeat in the place of a missing row leaves count and times as they are.
        let mut feed = Feed::new(signal, config.clone());
        [0..199, 200..400, 5..6].into_iter().for_each(|numbers| feed.append(numbers));
        assert!(block.compare_with_head(&feed.head.view()).is_err());
    }
}

/// The largest stream is spread, so its granules have lines of both halves. So have many granules of spans.
#[test]
fn after_a_split_only_granules_without_rows_of_the_other_half_are_copied() {
    let hash = value_hash(Labels::from_pairs([("pod", pod(u64::MAX))]).unwrap().as_bytes());
    let spreads = Spreads::new(vec![Spread { hash, from_ns: 0, slots: 16 }], i64::MAX);
    let split = Split { child: 9, before: SlotRange { first: 0, end: SLOTS }, at: SLOTS / 2 };
    let sized = |granule_rows_max| HeadConfig { granule_rows_max, ..HeadConfig::default() };
    let bytes_of = |granule: &Arc<Granule>| granule.copy().unwrap().unwrap().1;
    for signal in SIGNALS {
        let blocks = [0..300, 300..600].map(|numbers| open(file_of(signal, &sized(6), numbers)));
        let before: BTreeSet<_> = blocks.iter().flat_map(granules).map(|granule| bytes_of(&granule)).collect();
        let mut copied = 0;
        let mut rows = Vec::new();
        for is_child in [false, true] {
            let share = Share::after(None, PastSplit { split, index: 1, time_ms: 0, is_child }, spreads.clone());
            let mut removal = Removal { share: Some(Arc::new(share)), ..Removal::default() };
            // The granules are large enough for a copy only by the first size.
            let [(half, counts), (encoded, expected)] = [sized(12), sized(1000)].map(|config| {
                let mut file = Vec::new();
                let left_out = (&Cutoffs::new(0, []), &mut removal);
                let (_, counts) =
                    compact_without(signal, &config, &blocks, left_out, &mut |_| Ok(()), &mut file).unwrap();
                (open(file), counts)
            });
            assert_eq!(counts, expected);
            assert!(counts[0].moved > 0);
            assert_eq!(content(&half), content(&encoded));
            copied += granules(&half).iter().filter(|granule| before.contains(&bytes_of(granule))).count();
            rows.extend(content(&half));
        }
        assert!((20..80).contains(&copied), "{signal:?}: {copied} of {}", before.len());
        let mut all: Vec<_> = blocks.iter().flat_map(content).collect();
        all.sort();
        rows.sort();
        assert_eq!(rows, all);
    }
}

#[test]
fn no_damage_is_copied() {
    let config = HeadConfig { granule_rows_max: 6, ..HeadConfig::default() };
    for signal in SIGNALS {
        let file = file_of(signal, &config, 0..12);
        let block = open(file.clone());
        // The granules and the pages of the word filter follow the header.
        let copies = granules(&block).into_iter().map(|granule| granule.copy().unwrap().unwrap());
        let bytes: usize =
            copies.map(|(meta, bytes)| bytes.len() + meta.of_lines.map_or(0, |l| l.word_slices.len())).sum();
        for at in (super::format::HEADER_BYTES..).take(bytes) {
            let mut damaged = file.clone();
            damaged[at] ^= 0x10;
            assert!(compacted(&[open(damaged)], &config, (0, None)).is_err(), "{signal:?}, byte {at}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn copies_give_the_same_block_as_encoding(
        signal in prop::sample::select(SIGNALS.to_vec()),
        seals in prop::collection::vec((0..200u64, 1..80u64), 1..5),
        granule_rows_max in 3..9usize,
        left_out in (0..60i64, prop::option::of(0..200i64)),
    ) {
        let config = HeadConfig { granule_rows_max, ..HeadConfig::default() };
        let blocks: Vec<_> = seals.iter().map(|(first, rows)| open(file_of(signal, &config, *first..first + rows))).collect();
        let (copied, counts) = compacted(&blocks, &config, left_out).unwrap();
        // By the default sizes, all granules are too small to be copied.
        let (encoded, expected) = compacted(&blocks, &HeadConfig::default(), left_out).unwrap();
        prop_assert_eq!(counts, expected);
        prop_assert_eq!(super::BlockSummary { bytes: encoded.summary().bytes, ..copied.summary() }, encoded.summary());
        prop_assert_eq!(content(&copied), content(&encoded));
    }
}
