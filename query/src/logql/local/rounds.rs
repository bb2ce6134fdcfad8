//! Reads the chunks of a node's shards in rounds, so that a query holds the tables of few blocks at a time (ADR 0034).
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use trine_store::read_at::ReadAhead;
use trine_store::rows::{LogChunk, LogChunks, RowScan, Slice};
use trine_store::shard::ShardView;

use super::select::Selector;
use crate::cold::Window;
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::logql::answer::Direction;
use crate::parallel;

/// Work on each chunk of log lines.
pub(super) trait ChunkJob: Send + Sync + 'static {
    /// The result of one thread in one round.
    type Partial: Send;

    fn order(&self) -> Order;

    /// Tells which cold chunks need not be fetched.
    fn selector(&self) -> Option<&Selector> {
        None
    }

    fn begin(&self) -> Self::Partial;

    /// Whether no line between two times is needed any more, nor any that comes later in the order.
    fn is_beyond(&self, _times: (i64, i64)) -> bool {
        false
    }

    /// Works on a chunk of the shard at a position.
    fn take(&self, shard: usize, chunk: &LogChunk<'_>, partial: &mut Self::Partial) -> Result<()>;
}

/// The chunks that a job wants, and their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Any,
    ByTime(Direction),
    /// About so many, spread over all.
    Sample(usize),
}

impl Order {
    /// Sorts items that have a first and a last time. Only the order by time changes anything.
    fn sort<T>(self, items: &mut [T], times: impl Fn(&T) -> (i64, i64)) {
        match self {
            Self::ByTime(Direction::Forward) => items.sort_by_key(|item| times(item).0),
            Self::ByTime(Direction::Backward) => items.sort_by_key(|item| Reverse(times(item).1)),
            Self::Any | Self::Sample(_) => {}
        }
    }
}

/// The slices of a scan, each with the position of its shard.
pub(super) fn slices(shards: &[Arc<ShardView>], scan: &RowScan) -> Result<Vec<(usize, Slice)>> {
    let mut slices = Vec::new();
    for (shard, view) in shards.iter().enumerate().filter(|_| scan.min_ns < scan.max_ns) {
        slices.extend(view.logs.slices(scan)?.into_iter().map(|slice| (shard, slice)));
    }
    Ok(slices)
}

/// Runs a job over the lines of a scan. `each` gets the result of each thread after each round.
pub(super) fn run<J: ChunkJob>(
    job: J,
    (shards, scan): (&[Arc<ShardView>], &RowScan),
    limits: &FragmentLimits,
    mut each: impl FnMut(J::Partial) -> Result<()>,
) -> Result<()> {
    let (order, job) = (job.order(), Arc::new(job));
    let times = |slice: &Slice| (slice.scan.min_ns, slice.scan.max_ns);
    let mut slices = slices(shards, scan)?;
    order.sort(&mut slices, |(_, slice)| times(slice));
    let rounds = pack(&slices, Slice::bytes_max(&limits.memory));
    for slices in &rounds {
        let mut round = Round { job: job.clone(), listed: Vec::new(), chunks: Vec::new() };
        for (shard, slice) in slices.iter().filter(|(_, slice)| !job.is_beyond(times(slice))) {
            limits.stop.check()?;
            let chunks = shards[*shard].logs.log_chunks(&slice.scan)?;
            round.chunks.extend(chunks.times().enumerate().map(|(at, times)| (times, round.listed.len(), at)));
            round.listed.push((*shard, chunks));
        }
        order.sort(&mut round.chunks, |chunk| chunk.0);
        if let Order::Sample(count) = order {
            let stride = round.chunks.len() * rounds.len() / count + 1;
            round.chunks = round.chunks.into_iter().step_by(stride).collect();
        }
        parallel::run(&Arc::new(round), limits)?.into_iter().try_for_each(&mut each)?;
    }
    Ok(())
}

/// Cuts the list into rounds of at most `bytes_max`. A larger slice is a round of its own.
fn pack(mut slices: &[(usize, Slice)], bytes_max: u64) -> Vec<&[(usize, Slice)]> {
    let mut rounds = Vec::new();
    while !slices.is_empty() {
        let mut bytes = 0u64;
        let fitting = slices.iter().take_while(|(_, slice)| {
            bytes = bytes.saturating_add(slice.bytes);
            bytes <= bytes_max
        });
        let (round, rest) = slices.split_at(fitting.count().max(1));
        rounds.push(round);
        slices = rest;
    }
    rounds
}

struct Round<J> {
    job: Arc<J>,
    /// The chunks of each slice, with the position of its shard.
    listed: Vec<(usize, LogChunks)>,
    /// Times, slice, and position in the slice, of each chunk.
    chunks: Vec<((i64, i64), usize, usize)>,
}

impl<J: ChunkJob> parallel::Job for Round<J> {
    type Partial = J::Partial;

    fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    fn begin(&self) -> J::Partial {
        self.job.begin()
    }

    fn may_end_early(&self) -> bool {
        matches!(self.job.order(), Order::ByTime(_))
    }

    fn announce(&self, window: &mut Window) -> Result<()> {
        let needed = |at: usize| Some(self.chunks[at]).filter(|(times, ..)| !self.job.is_beyond(*times));
        let selector = self.job.selector();
        let needles = selector.map(Selector::label_needles).unwrap_or_default();
        let mut groups = BTreeSet::new();
        let mut filters = ReadAhead::default();
        for (_, slice, at) in window.candidates().map_while(needed) {
            self.listed[slice].1.announce_filter(at, &needles, &mut groups, &mut filters);
        }
        filters.start();
        while let Some((_, slice, at)) = window.next_chunk().and_then(needed) {
            let chunks = &self.listed[slice].1;
            if chunks.is_cold(at) && !selector.map_or(Ok(false), |selector| selector.rules_out(&chunks.chunk(at)?))? {
                chunks.announce(at, &mut window.ahead)?;
            }
        }
        Ok(())
    }

    fn take(&self, at: usize, partial: &mut J::Partial) -> Result<ControlFlow<()>> {
        let (times, slice, at) = self.chunks[at];
        if self.job.is_beyond(times) {
            return Ok(ControlFlow::Break(()));
        }
        let (shard, chunks) = &self.listed[slice];
        let chunk = chunks.chunk(at)?;
        // A tail batch is listed even if it has no stream of the scan.
        if !chunk.stretches().is_empty() {
            self.job.take(*shard, &chunk, partial)?;
        }
        Ok(ControlFlow::Continue(()))
    }
}
