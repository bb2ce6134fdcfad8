//! A selection's samples in one head.
use std::ops::Range;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::from_block::forget;
use super::presence::{Known, Presence, is_seen};
use super::reader::FloatReader;
use super::series::{PART_BYTES, Part};
use crate::codec;
use crate::limits::Limits;
use crate::memory::Charge;
use crate::model::Labels;
use crate::part::SampleKind;
use crate::tsdb::chunk::Scratch;
use crate::tsdb::head::{Run, RunChunk};
use crate::tsdb::{Error, HeadView, Result};

/// Bytes of a sample that is picked out of the tail, while it is.
const TAIL_ROW_BYTES: u64 = 40;
/// Rows of a batch that are scanned in the time of one search by series.
const ROWS_PER_SEARCH: u64 = 32;
/// Marks a series that is not selected.
const NOT_SELECTED: u32 = u32::MAX;

/// The selected series of a head, with their samples of the tail picked out: the tail is scanned once a selection.
#[derive(Debug)]
pub(super) struct HeadSource {
    view: Arc<HeadView>,
    /// Ascending.
    selected: Vec<u32>,
    /// Of each run, for each selected series: where its chunks lie.
    spans: Vec<(u32, u32)>,
    deleted: Deleted,
    tail: Tail,
}

/// Series of a frozen head of which samples were deleted, with the time range.
#[derive(Debug, Default)]
pub(super) struct Deleted(Vec<(RoaringBitmap, i64, i64)>);

impl Deleted {
    /// Finds the samples that `limits` delete of a head that was frozen at a log index. An open head has none.
    pub(super) fn select(
        head: &HeadView,
        tenant: &str,
        (min_ms, max_ms): (i64, i64),
        limits: Option<(&Limits, u64)>,
    ) -> Self {
        let deleted = limits.into_iter().flat_map(|(limits, at)| limits.of(tenant, at, (min_ms, max_ms)));
        Self(deleted.map(|d| (head.select(tenant, &d.matchers), d.min_ms, d.max_ms)).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn of(&self, series: u32) -> impl Iterator<Item = (i64, i64)> + Clone {
        self.0.iter().filter(move |(ids, _, _)| ids.contains(series)).map(|(_, min_ms, max_ms)| (*min_ms, *max_ms))
    }

    fn has(&self, series: u32, time_ms: i64) -> bool {
        self.of(series).any(|(min_ms, max_ms)| min_ms <= time_ms && time_ms <= max_ms)
    }
}

/// Samples of the tail within the range, of the series at `i` in `offsets[i]..offsets[i + 1]`, in log order.
#[derive(Debug, Default)]
struct Tail {
    offsets: Vec<u32>,
    times_ms: Vec<i64>,
    bits: Vec<u64>,
    /// (position in `selected`, kind, batch, row), sorted.
    blobs: Vec<(u32, SampleKind, u32, u32)>,
}

impl HeadSource {
    pub(super) fn select(
        head: &Arc<HeadView>,
        tenant: &str,
        ids: &RoaringBitmap,
        (min_ms, max_ms): (i64, i64),
        limits: Option<(&Limits, u64)>,
        held: &mut Charge,
    ) -> Result<Self> {
        let deleted = Deleted::select(head, tenant, (min_ms, max_ms), limits);
        // Position and offset of each series, and the table of positions between the first and the last.
        let span = ids.max().zip(ids.min()).map_or(0, |(last, first)| u64::from(last - first) + 1);
        held.add(ids.len() * 12 + span * 4)?;
        let tail = Tail::pick(head, ids, (min_ms, max_ms), &deleted, held)?;
        let selected: Vec<u32> = ids.iter().collect();
        held.add((selected.len() * head.runs().len() * size_of::<(u32, u32)>()) as u64)?;
        let spans = head.runs().iter().flat_map(|run| run.spans_of(&selected)).collect();
        Ok(Self { view: head.clone(), selected, spans, deleted, tail })
    }

    /// The runs, each with its position and the chunks of a selected series.
    fn chunks(&self, at: u32) -> impl Iterator<Item = (usize, &Run, &[RunChunk])> {
        let spans = self.spans.iter().skip(at as usize).step_by(self.selected.len().max(1));
        let runs = self.view.runs().iter().enumerate().zip(spans);
        runs.map(|((number, run), (from, to))| (number, &**run, &run.chunks()[*from as usize..*to as usize]))
    }

    /// Appends the series that have records of one of `kinds` in the range.
    pub(super) fn list(
        &self,
        range: (i64, i64),
        kinds: &[SampleKind],
        source: usize,
        found: &mut Vec<(Labels, Part)>,
        held: &mut Charge,
    ) -> Result<()> {
        let mut copied = Vec::new();
        for (at, &series) in (0..).zip(&self.selected).filter(|(at, _)| self.has(*at, range, kinds)) {
            if let Some(labels) = self.view.labels(series, &mut copied) {
                held.add(PART_BYTES + copied.len() as u64)?;
                found.push((labels, Part::Head { source, at }));
            }
        }
        Ok(())
    }

    /// Series are asked for by their position among those selected.
    pub(super) fn has(&self, at: u32, (min_ms, max_ms): (i64, i64), kinds: &[SampleKind]) -> bool {
        let in_tail = |kind: &SampleKind| match kind {
            SampleKind::Float => !self.tail.rows(at).is_empty(),
            _ => !self.tail.blobs_of(at, *kind).is_empty(),
        };
        kinds.iter().any(in_tail)
            || self.chunks(at).any(|(_, run, chunks)| {
                chunks.iter().any(|chunk| {
                    let is_deleted = || self.deleted_of(at).any(|d| run.is_within(chunk, d.0, d.1));
                    kinds.contains(&chunk.kind) && run.overlaps(chunk, min_ms, max_ms) && !is_deleted()
                })
            })
    }

    /// Whether the series has a record of `kind` in the presence's range, which is that of the selection.
    pub(super) fn has_records(
        &self,
        (source, at): (usize, u32),
        kind: SampleKind,
        presence: &mut Presence,
    ) -> Result<bool> {
        let in_tail = match kind {
            SampleKind::Float => !self.tail.rows(at).is_empty(),
            _ => !self.tail.blobs_of(at, kind).is_empty(),
        };
        if in_tail {
            return Ok(true);
        }
        for (number, run, chunks) in self.chunks(at) {
            for chunk in chunks.iter().filter(|chunk| chunk.kind == kind) {
                if run_has_records(run, (source, number), chunk, presence, self.deleted_of(at))? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn deleted_of(&self, at: u32) -> impl Iterator<Item = (i64, i64)> + Clone {
        self.deleted.of(self.selected[at as usize])
    }

    /// Chunks of the series in all runs, and one for its tail.
    pub(super) fn chunks_count(&self, at: u32) -> u64 {
        self.chunks(at).map(|(_, _, chunks)| chunks.len() as u64).sum::<u64>() + 1
    }

    /// Float samples of chunks that overlap the range, and of the tail.
    pub(super) fn floats_count(&self, at: u32, (min_ms, max_ms): (i64, i64)) -> u64 {
        let of_run = |(_, run, chunks): (usize, &Run, &[RunChunk])| -> u64 {
            let floats = chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float);
            floats.filter(|chunk| run.overlaps(chunk, min_ms, max_ms)).map(|chunk| run.count(chunk)).sum()
        };
        self.chunks(at).map(of_run).sum::<u64>() + self.tail.rows(at).len() as u64
    }

    /// Appends float samples of chunks that overlap the range, in log order.
    pub(super) fn floats_into(
        &self,
        at: u32,
        (min_ms, max_ms): (i64, i64),
        scratch: &mut Scratch,
        times_ms: &mut Vec<i64>,
        bits: &mut Vec<u64>,
    ) -> Result<()> {
        let from = times_ms.len();
        for (_, run, chunks) in self.chunks(at) {
            let floats = chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float);
            for chunk in floats.filter(|chunk| run.overlaps(chunk, min_ms, max_ms)) {
                run.times_into(chunk, times_ms).map_err(in_head)?;
                run.floats_into(chunk, scratch, bits).map_err(in_head)?;
            }
        }
        forget(times_ms, bits, from, self.deleted_of(at));
        let rows = self.tail.rows(at);
        times_ms.extend_from_slice(&self.tail.times_ms[rows.clone()]);
        bits.extend_from_slice(&self.tail.bits[rows]);
        Ok(())
    }

    /// Appends what the series has in the range, in log order.
    pub(super) fn read_floats(
        &self,
        (source, at): (usize, u32),
        range: (i64, i64),
        reader: &mut FloatReader,
        times_ms: &mut Vec<i64>,
        values: &mut Vec<f64>,
    ) -> Result<()> {
        let from = times_ms.len();
        for (number, run, chunks) in self.chunks(at) {
            let floats = chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float);
            for chunk in floats.filter(|chunk| run.overlaps(chunk, range.0, range.1)) {
                let key = (u32::MAX - source as u32, number as u32, chunk.column());
                let decode = |out: &mut Vec<i64>| run.times_into(chunk, out).map(|()| 0).map_err(in_head);
                let positions = reader.times_into(key, range, times_ms, decode)?;
                let (bytes, count) = (run.values(chunk), run.count(chunk) as usize);
                reader.values_into(bytes, count, positions, values).map_err(in_head)?;
            }
        }
        forget(times_ms, values, from, self.deleted_of(at));
        let rows = self.tail.rows(at);
        times_ms.extend_from_slice(&self.tail.times_ms[rows.clone()]);
        values.extend(self.tail.bits[rows].iter().copied().map(f64::from_bits));
        Ok(())
    }

    /// Appends records of `kind` of chunks that overlap the range, in log order.
    pub(super) fn blobs_into(
        &self,
        at: u32,
        kind: SampleKind,
        (min_ms, max_ms): (i64, i64),
        times_ms: &mut Vec<i64>,
        payloads: &mut Vec<Vec<u8>>,
    ) -> Result<()> {
        let from = times_ms.len();
        for (_, run, chunks) in self.chunks(at) {
            let records = chunks.iter().filter(|chunk| chunk.kind == kind && kind != SampleKind::Float);
            for chunk in records.filter(|chunk| run.overlaps(chunk, min_ms, max_ms)) {
                run.times_into(chunk, times_ms).map_err(in_head)?;
                run.blobs_into(chunk, payloads).map_err(in_head)?;
            }
        }
        forget(times_ms, payloads, from, self.deleted_of(at));
        for (_, _, batch, row) in self.tail.blobs_of(at, kind) {
            let batch = &self.view.batches()[*batch as usize];
            let record = &batch.blobs[*row as usize];
            times_ms.push(record.time_ms);
            payloads.push(batch.payload(record).to_vec());
        }
        Ok(())
    }
}

/// Whether a chunk of a run has a record in the presence's range that was not deleted.
fn run_has_records(
    run: &Run,
    (source, number): (usize, usize),
    chunk: &RunChunk,
    presence: &mut Presence,
    deleted: impl Iterator<Item = (i64, i64)> + Clone,
) -> Result<bool> {
    match presence.by_ends(run.ends(chunk), deleted.clone()) {
        Known::Yes => Ok(true),
        Known::No => Ok(false),
        Known::ByTimes => {
            let key = (u32::MAX - source as u32, number as u32, chunk.column());
            let times = presence.times(key, |out| run.times_into(chunk, out).map_err(in_head))?;
            Ok(times.iter().any(|time_ms| is_seen(*time_ms, deleted.clone())))
        }
    }
}

/// The series among `ids` with records of any kind in the presence's range.
pub(super) fn present(
    head: &HeadView,
    ids: &RoaringBitmap,
    source: usize,
    deleted: &Deleted,
    presence: &mut Presence,
) -> Result<RoaringBitmap> {
    let mut is_missing = vec![false; head.stats().defined as usize];
    let mut missing: Vec<u32> = ids.iter().collect();
    missing.iter().for_each(|series| is_missing[*series as usize] = true);
    // Newest first, because most ranges end now.
    for (number, run) in head.runs().iter().enumerate().rev() {
        for (&series, (from, to)) in missing.iter().zip(run.spans_of(&missing)) {
            for chunk in &run.chunks()[from as usize..to as usize] {
                if run_has_records(run, (source, number), chunk, presence, deleted.of(series))? {
                    is_missing[series as usize] = false;
                    break;
                }
            }
        }
        missing.retain(|series| is_missing[*series as usize]);
    }
    for batch in head.batches().iter().filter(|_| !missing.is_empty()) {
        let floats = batch.series.iter().copied().zip(batch.times_ms.iter().copied());
        floats.chain(batch.blobs.iter().map(|blob| (blob.series, blob.time_ms))).for_each(|(series, time_ms)| {
            if is_missing[series as usize] && presence.contains(time_ms) && !deleted.has(series, time_ms) {
                is_missing[series as usize] = false;
            }
        });
    }
    Ok(ids.iter().filter(|series| !is_missing[*series as usize]).collect())
}

fn in_head(source: codec::Error) -> Error {
    Error::Head { source }
}

impl Tail {
    fn pick(
        head: &HeadView,
        ids: &RoaringBitmap,
        (min_ms, max_ms): (i64, i64),
        deleted: &Deleted,
        held: &mut Charge,
    ) -> Result<Self> {
        let mut tail = Tail { offsets: vec![0; ids.len() as usize + 1], ..Tail::default() };
        let (Some(first), Some(last)) = (ids.min(), ids.max()) else { return Ok(tail) };
        let mut positions = vec![NOT_SELECTED; (last - first) as usize + 1];
        ids.iter().zip(0..).for_each(|(id, at)| positions[(id - first) as usize] = at);
        let position = |series: u32| {
            let at = series.checked_sub(first).and_then(|at| positions.get(at as usize).copied());
            at.filter(|at| *at != NOT_SELECTED)
        };
        let is_wanted =
            |series: u32, time_ms: i64| time_ms >= min_ms && time_ms <= max_ms && !deleted.has(series, time_ms);
        let selected: Vec<u32> = ids.iter().collect();
        let mut rows: Vec<(u32, i64, u64)> = Vec::new();
        for (batch_at, batch) in (0..).zip(head.batches()) {
            let before = rows.len() + tail.blobs.len();
            let mut take = |at: u32, series: u32, row: usize| {
                if is_wanted(series, batch.times_ms[row]) {
                    tail.offsets[at as usize + 1] += 1;
                    rows.push((at, batch.times_ms[row], batch.bits[row]));
                }
            };
            let is_selective = ids.len().saturating_mul(ROWS_PER_SEARCH) < batch.series.len() as u64;
            if let Some(order) = is_selective.then(|| batch.rows_by_series()).flatten() {
                for (at, series) in (0..).zip(ids) {
                    let from = order.partition_point(|row| batch.series[*row as usize] < series);
                    let of_series = order[from..].iter().take_while(|row| batch.series[**row as usize] == series);
                    of_series.for_each(|row| take(at, series, *row as usize));
                }
            } else {
                let mut scan = |rows: Range<usize>| {
                    for (row, &series) in rows.clone().zip(&batch.series[rows]) {
                        if let Some(at) = position(series) {
                            take(at, series, row);
                        }
                    }
                };
                match is_selective {
                    true => batch.rows_near(&selected).for_each(scan),
                    false => scan(0..batch.series.len()),
                }
            }
            for (row, blob) in (0..).zip(&batch.blobs) {
                if let Some(at) = position(blob.series).filter(|_| is_wanted(blob.series, blob.time_ms)) {
                    tail.blobs.push((at, blob.kind, batch_at, row));
                }
            }
            held.add((rows.len() + tail.blobs.len() - before) as u64 * TAIL_ROW_BYTES)?;
        }
        tail.blobs.sort_unstable();
        tail.group(&rows);
        Ok(tail)
    }

    /// Counting sort of `rows` by series; `offsets[at + 1]` is the count of series `at` on entry.
    fn group(&mut self, rows: &[(u32, i64, u64)]) {
        for at in 1..self.offsets.len() {
            self.offsets[at] += self.offsets[at - 1];
        }
        let mut next = self.offsets.clone();
        self.times_ms = vec![0; rows.len()];
        self.bits = vec![0; rows.len()];
        for &(at, time_ms, bits) in rows {
            let slot = next[at as usize] as usize;
            next[at as usize] += 1;
            self.times_ms[slot] = time_ms;
            self.bits[slot] = bits;
        }
    }

    /// Positions of a series' floats.
    fn rows(&self, at: u32) -> Range<usize> {
        self.offsets[at as usize] as usize..self.offsets[at as usize + 1] as usize
    }

    fn blobs_of(&self, at: u32, kind: SampleKind) -> &[(u32, SampleKind, u32, u32)] {
        let from = self.blobs.partition_point(|b| (b.0, b.1) < (at, kind));
        let len = self.blobs[from..].iter().take_while(|b| (b.0, b.1) == (at, kind)).count();
        &self.blobs[from..from + len]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::QueryMemory;
    use crate::model::signal::key_hash;
    use crate::part::{MetricsPartBuilder, PartRef};
    use crate::tsdb::{HeadConfig, MetricsHead, SeriesRef};

    #[test]
    fn few_series_are_picked_alike_by_scans_and_by_search() {
        let (series_count, rounds) = (200, 20);
        let tenant: Arc<str> = "t".into();
        let mut head = MetricsHead::new(HeadConfig::default());
        for round in 0..rounds {
            let mut builder = MetricsPartBuilder::new(&tenant);
            for n in 0..series_count {
                let labels = Labels::from_pairs([("n", n.to_string().as_str())]).unwrap();
                let at = builder.series(key_hash(&tenant, labels.as_bytes()), labels.as_bytes());
                builder.floats(at, [(round, (round * series_count + n) as u64)].into_iter());
            }
            let bytes = builder.finish();
            let part = PartRef::decode(&bytes).unwrap();
            let refs: Vec<SeriesRef> =
                part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
            head.append(&tenant, 1 + round as u64, &refs, part.body).unwrap();
        }
        let view = head.view();
        let ids: RoaringBitmap = [0, 7, 8, 199].into_iter().collect();
        let memory = QueryMemory::unbounded().account();
        let pick = || Tail::pick(&view, &ids, (3, 12), &Deleted::default(), &mut memory.open()).unwrap();
        let scanned = pick();
        assert_eq!(scanned.times_ms, (0..4).flat_map(|_| 3..=12).collect::<Vec<i64>>());
        for _ in 0..10 {
            let picked = pick();
            assert_eq!((&picked.offsets, &picked.times_ms), (&scanned.offsets, &scanned.times_ms));
            assert_eq!(picked.bits, scanned.bits);
        }
        assert!(view.batches().iter().any(|batch| batch.rows_by_series().is_some()));
    }
}
