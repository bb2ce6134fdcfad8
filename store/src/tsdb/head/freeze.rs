//! Work of the pool for a head: compress the tail, merge runs, index definitions.
use std::sync::Arc;

use super::batch::Batch;
use super::defs::DefSegment;
use super::run::{Run, RunBuilder, RunChunk};
use crate::codec;
use crate::part::SampleKind;
use crate::tsdb::chunk::Scratch;
use crate::tsdb::merge::{settle, settle_blobs};
use crate::tsdb::{Error, Result};

/// Work for the pool: holds what it needs, so the head goes on meanwhile.
#[derive(Debug)]
pub struct FreezeJob {
    /// The newest runs, to be merged with the tail; oldest first.
    pub(super) runs: Vec<Arc<Run>>,
    pub(super) batches: Vec<Arc<Batch>>,
    pub(super) defs: Vec<Arc<DefSegment>>,
}

/// What a [`FreezeJob`] made, for [`super::MetricsHead::install`].
#[derive(Debug)]
pub struct Frozen {
    /// In place of this many of the newest runs ..
    pub(super) runs_count: usize,
    /// .. and of the batches the job took.
    pub(super) run: Option<Run>,
    pub(super) segment: Option<Arc<DefSegment>>,
}

impl FreezeJob {
    /// Does the work: milliseconds to a second, without locks. Fails only when a run does not decode.
    pub fn run(self) -> Result<Frozen> {
        let run =
            if self.batches.is_empty() { None } else { Some(self.merge().map_err(|source| Error::Head { source })?) };
        let segment = (!self.defs.is_empty()).then(|| Arc::new(DefSegment::merge(&self.defs)));
        Ok(Frozen { runs_count: self.runs.len(), run, segment })
    }

    fn merge(&self) -> Result<Run, codec::Error> {
        let mut inputs: Vec<&[RunChunk]> = self.runs.iter().map(|run| run.chunks()).collect();
        let mut tail = SortedTail::of(&self.batches);
        let mut out = RunBuilder::new();
        for (series, count) in self.runs.iter().flat_map(|run| run.dropped()) {
            out.dropped(*series, *count);
        }
        let (mut times, mut bits, mut payloads) = (Vec::new(), Vec::new(), Vec::new());
        let mut scratch = Scratch::default();
        loop {
            let next = inputs.iter().filter_map(|chunks| chunks.first().map(RunChunk::key)).chain(tail.key()).min();
            let Some(key) = next else { return Ok(out.finish()) };
            times.clear();
            bits.clear();
            payloads.clear();
            let mut kind = SampleKind::Float;
            for (run, chunks) in self.runs.iter().zip(&mut inputs) {
                while let Some((chunk, rest)) = chunks.split_first().filter(|(chunk, _)| chunk.key() == key) {
                    kind = chunk.kind;
                    run.times_into(chunk, &mut times)?;
                    match kind {
                        SampleKind::Float => run.floats_into(chunk, &mut scratch, &mut bits)?,
                        _ => run.blobs_into(chunk, &mut payloads)?,
                    }
                    *chunks = rest;
                }
            }
            if tail.key() == Some(key) {
                kind = tail.take(&mut times, &mut bits, &mut payloads);
            }
            match kind {
                SampleKind::Float => {
                    out.dropped(key.0, settle(&mut times, &mut bits));
                    out.floats(key.0, &times, &bits);
                }
                _ => {
                    out.dropped(key.0, settle_blobs(kind, &mut times, &mut payloads));
                    out.blobs(key.0, kind, &times, &payloads);
                }
            }
        }
    }
}

/// (series, ms, bits) of all floats by series, in log order within. Sorts by counting, unless the references are far apart.
fn by_series(batches: &[Arc<Batch>]) -> Vec<(u32, i64, u64)> {
    let all_series = || batches.iter().flat_map(|batch| &batch.series);
    let rows = batches.iter().flat_map(|batch| batch.series.iter().zip(&batch.times_ms).zip(&batch.bits));
    let rows = rows.map(|((series, time_ms), bits)| (*series, *time_ms, *bits));
    let count = all_series().count();
    let (first, last) = all_series().fold((u32::MAX, 0), |(min, max), series| (min.min(*series), max.max(*series)));
    let span = last.saturating_sub(first) as usize + 1;
    let mut sorted = Vec::with_capacity(count);
    if span > count * 4 {
        sorted.extend(rows);
        sorted.sort_by_key(|row: &(u32, i64, u64)| row.0);
        return sorted;
    }
    let mut next = vec![0u32; span + 1];
    all_series().for_each(|series| next[(series - first) as usize + 1] += 1);
    for at in 1..next.len() {
        next[at] += next[at - 1];
    }
    sorted.resize(count, (0, 0, 0));
    rows.for_each(|row| {
        let slot = &mut next[(row.0 - first) as usize];
        sorted[*slot as usize] = row;
        *slot += 1;
    });
    sorted
}

/// The samples of batches by (series, kind), in log order within.
struct SortedTail<'a> {
    batches: &'a [Arc<Batch>],
    /// (series, ms, bits) of floats.
    floats: Vec<(u32, i64, u64)>,
    floats_taken: usize,
    /// (series, kind, batch, row) of the others.
    blobs: std::iter::Peekable<std::vec::IntoIter<(u32, u8, u32, u32)>>,
}

impl<'a> SortedTail<'a> {
    fn of(batches: &'a [Arc<Batch>]) -> Self {
        let mut blobs = Vec::new();
        for (at, batch) in (0..).zip(batches) {
            blobs.extend(batch.blobs.iter().zip(0..).map(|(blob, row)| (blob.series, blob.kind as u8, at, row)));
        }
        blobs.sort_unstable();
        Self { batches, floats: by_series(batches), floats_taken: 0, blobs: blobs.into_iter().peekable() }
    }

    /// (series, kind) of what comes next.
    fn key(&mut self) -> Option<(u32, u8)> {
        let float = self.floats.get(self.floats_taken).map(|f| (f.0, SampleKind::Float as u8));
        let blob = self.blobs.peek().map(|b| (b.0, b.1));
        float.into_iter().chain(blob).min()
    }

    /// Appends all samples of the next key and tells their kind.
    fn take(&mut self, times: &mut Vec<i64>, bits: &mut Vec<u64>, payloads: &mut Vec<Vec<u8>>) -> SampleKind {
        let key = self.key();
        let mut kind = SampleKind::Float;
        let floats = &self.floats[self.floats_taken..];
        let count = floats.iter().take_while(|f| Some((f.0, SampleKind::Float as u8)) == key).count();
        times.extend(floats[..count].iter().map(|f| f.1));
        bits.extend(floats[..count].iter().map(|f| f.2));
        self.floats_taken += count;
        while let Some((_, _, batch, row)) = self.blobs.next_if(|b| Some((b.0, b.1)) == key) {
            let batch = &self.batches[batch as usize];
            let record = &batch.blobs[row as usize];
            kind = record.kind;
            times.push(record.time_ms);
            payloads.push(batch.payload(record).to_vec());
        }
        kind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_by_series_in_log_order() {
        let cases: [Vec<u32>; 4] = [vec![], vec![5], vec![3, 1, 3, 2, 1, 1, 3], vec![u32::MAX, 0, u32::MAX, 7]];
        for series in cases {
            let rows: Vec<(u32, i64, u64)> = series.iter().zip(0i64..).map(|(s, ms)| (*s, ms, 9 - ms as u64)).collect();
            let batches = rows.chunks(3).map(|rows| {
                let mut batch = Batch::default();
                rows.iter().for_each(|&(series, ms, bits)| batch.push(series, ms, bits));
                Arc::new(batch)
            });
            let mut expected = rows.clone();
            expected.sort_unstable();
            assert_eq!(by_series(&batches.collect::<Vec<_>>()), expected);
        }
    }
}
