//! Work for the pool: sorts and compresses a full tail into a run, or merges runs that have become too many.
use std::sync::Arc;

use super::config::HeadConfig;
use super::error::Result;
use super::format::Version;
use super::head::{HeadView, RowsHead};
use super::run::{Run, build_run};
use super::stream_table::StreamTable;
use super::tail::TailBatch;
use crate::model::Signal;

/// A job takes at most so many full tails. A longer one would keep the next job of its head waiting.
const TAILS_MAX: usize = 4;
/// Runs of full tails are merged only once there are so many, which few heads reach. A seal holds a granule of each run
/// open, and a search compares the traces of each pair of runs.
const LOG_RUNS_MAX: usize = 64;
const SPAN_RUNS_MAX: usize = 32;

/// Work on immutable pieces of one head. At most one is in flight a head.
#[derive(Debug)]
pub struct FreezeJob {
    pub(super) signal: Signal,
    pub(super) version: Version,
    pub(super) config: HeadConfig,
    pub(super) streams: Arc<StreamTable>,
    /// The newest runs, to be merged; or none.
    pub(super) runs: Vec<Arc<Run>>,
    /// The oldest tail batches, to be frozen; or none.
    pub(super) tail: Vec<Arc<TailBatch>>,
}

/// What a [`FreezeJob`] made; hand it to [`RowsHead::install`].
#[derive(Debug)]
pub struct Frozen {
    pub(super) run: Arc<Run>,
    pub(super) runs_len: usize,
    pub(super) tail_len: usize,
}

impl FreezeJob {
    /// Runs on the pool. Fails only if the head's memory is damaged.
    pub fn run(self) -> Result<Frozen> {
        let run = build_run((self.signal, self.version), &self.config, &self.streams, &self.runs, &self.tail)?;
        Ok(Frozen { run: Arc::new(run), runs_len: self.runs.len(), tail_len: self.tail.len() })
    }
}

impl HeadView {
    /// Whether runs of log lines take most of the head's memory, and would soon be merged. A seal then saves that merge.
    pub fn has_many_runs(&self) -> bool {
        self.runs.len() >= LOG_RUNS_MAX / 4 * 3 && self.runs.iter().map(|run| run.bytes).sum::<u64>() >= self.bytes / 2
    }
}

impl RowsHead {
    /// Work that is due, unless a job is in flight: a tail that is full, else runs to merge. Ask after each append and install.
    pub fn freeze_job(&mut self) -> Option<FreezeJob> {
        if self.job_in_flight.is_some() {
            return None;
        }
        // The tail grows with the runs, so that a head with a small share of the memory is compressed, too.
        let run_bytes: usize = self.runs.iter().map(|run| run.bytes as usize).sum();
        let tail_bytes_max = self.config.tail_bytes_max / if self.signal == Signal::Logs { 2 } else { 1 };
        let bytes_max = run_bytes.min(tail_bytes_max).max(self.full_bytes_min());
        let is_full = self.tail_raw_bytes >= bytes_max || self.tail.len() >= self.config.tail_batches_max;
        let (runs, tail) =
            if is_full { (Vec::new(), self.tail_to_freeze()) } else { (self.runs_to_merge()?, Vec::new()) };
        self.job_in_flight = Some(tail.len());
        let (version, streams) = (self.version, self.view().streams.clone());
        Some(FreezeJob { signal: self.signal, version, config: self.config.clone(), streams, runs, tail })
    }

    /// Takes the result of the job in flight. Views published before keep their pieces.
    pub fn install(&mut self, frozen: Frozen) {
        self.job_in_flight = None;
        let Frozen { run, runs_len, tail_len } = frozen;
        let merged_from = self.runs.len() - runs_len;
        let merged: u64 = self.runs.drain(merged_from..).map(|r| r.bytes).sum();
        let drained = self.tail.drain(..tail_len);
        let (raw, held) = drained.fold((0, 0), |(raw, held), b| (raw + b.raw_bytes(), held + b.memory_bytes() as u64));
        self.tail_raw_bytes -= raw;
        self.stats.bytes = (self.stats.bytes + run.bytes).saturating_sub(merged + held);
        self.runs.push(run);
        self.view = None;
    }

    /// Gives up the job in flight, because it failed or its pool is gone; the work becomes due again.
    pub fn abandon_job(&mut self) {
        self.job_in_flight = None;
    }

    /// The oldest batches, at least one.
    fn tail_to_freeze(&self) -> Vec<Arc<TailBatch>> {
        let bytes_max = self.config.tail_bytes_max.saturating_mul(TAILS_MAX);
        let mut bytes = 0;
        let has_room = |batch: &&Arc<TailBatch>| {
            let before = bytes;
            bytes += batch.raw_bytes();
            before <= bytes_max
        };
        self.tail.iter().take_while(has_room).cloned().collect()
    }

    /// Raw bytes of the smallest tail that is full.
    fn full_bytes_min(&self) -> usize {
        (self.config.tail_bytes_max / 4).max(1)
    }

    /// The newest runs, once there are enough of the newest one's size class: they cover contiguous log positions.
    fn runs_to_merge(&self) -> Option<Vec<Arc<Run>>> {
        let of_small = self.config.run_fanout.max(2);
        let of_full = if self.signal == Signal::Traces { SPAN_RUNS_MAX } else { LOG_RUNS_MAX };
        let class = |run: &Run| match run.raw_bytes / self.full_bytes_min() {
            0 => (false, run.raw_bytes.max(1).ilog(of_small)),
            tails => (true, tails.ilog(of_full)),
        };
        let newest @ (is_full, _) = class(self.runs.last()?);
        let fanout = if is_full { of_full } else { of_small };
        let alike = self.runs.iter().rev().take_while(|r| class(r) <= newest).count();
        (alike >= fanout).then(|| self.runs[self.runs.len() - alike..].to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Labels;
    use crate::part::{PartRef, RowsPartBuilder};

    #[test]
    fn a_long_tail_is_frozen_in_bounded_jobs() {
        let config = HeadConfig { tail_bytes_max: 10_000, batch_bytes_min: 0, ..HeadConfig::default() };
        let (mut head, tenant) = (RowsHead::new(Signal::Logs, config), Arc::from("t"));
        let labels = Labels::from_pairs([("a", "b")]).unwrap();
        let stream = head.resolve(&tenant, 1, labels.as_bytes()).unwrap();
        for position in 1..=20 {
            let mut builder = RowsPartBuilder::new(Signal::Logs, &tenant);
            let number = builder.stream(1, labels.as_bytes());
            builder.row(number, position as i64, &[b'x'; 9_000], std::iter::empty());
            head.append(&tenant, position, &[stream], PartRef::decode(&builder.finish()).unwrap().body, 0).unwrap();
        }
        let mut left = Vec::new();
        while let Some(job) = head.freeze_job() {
            head.install(job.run().unwrap());
            left.push(head.view().tail_len());
        }
        assert_eq!(left, [15, 10, 5, 0]);
    }
}
