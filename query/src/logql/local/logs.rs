//! Log queries beside the data: the first entries of the node's shards in the query's direction.
//!
//! Threads take the chunks in that direction. They share the time of the last entry within the limit, and stop at the first
//! chunk that begins beyond it.
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError};

use trine_store::rows::{LogChunk, Mask};

use super::Job;
use super::entries::send;
use super::first::First;
use super::hidden::Hidden;
use super::metadata::push_all;
use super::pace::LinePace;
use super::rounds::{self, ChunkJob, Order};
use super::select::{Selector, cost_of};
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::logql::answer::{Direction, stream_order};
use crate::logql::fragment::{Cost, LogsAsk};
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{EntryLabels, Wanted, text_of};

/// Bits of an entry's place among equal times that count the lines of a shard.
const ARRIVAL_BITS: u32 = 48;

pub(super) fn run(job: &mut Job<'_, '_>, ask: &LogsAsk) -> Result<()> {
    let limits = job.replies.limits();
    let selector = Selector::compile(&parse_log(&ask.query)?.bound(&limits.sets)?, Wanted::All)?;
    let scan = selector.scan(job.tenant, (ask.start_ns, ask.end_ns), &limits.memory);
    let hidden = Hidden::of(job.tenant, job.shards, (ask.start_ns, ask.end_ns), limits)?;
    let direction = if ask.backward { Direction::Backward } else { Direction::Forward };
    let limit = if ask.limit == 0 { usize::MAX } else { usize::try_from(ask.limit).unwrap_or(usize::MAX) };
    let cutoff = Cutoff { limit, least: AtomicI64::new(i64::MIN), ranks: Mutex::default() };
    let search = Search { selector, hidden, direction, cutoff, limits: limits.clone() };
    let mut first = First::new(direction, limit, limits.memory.open());
    rounds::run(search, (job.shards, &scan), limits, |lane| {
        job.cost.add(lane.cost);
        first.absorb(lane.first)
    })?;
    let (found, _held) = first.finish()?;
    send(&mut job.replies, found)
}

/// A time as a number that is greater the earlier the answer has it.
fn rank(direction: Direction, time_ns: i64) -> i64 {
    if direction == Direction::Backward { time_ns } else { !time_ns }
}

/// The rank of the last entry within the limit.
struct Cutoff {
    limit: usize,
    least: AtomicI64,
    ranks: Mutex<BinaryHeap<Reverse<i64>>>,
}

impl Cutoff {
    fn least(&self) -> i64 {
        self.least.load(Ordering::Relaxed)
    }

    fn note(&self, rank: i64) {
        let mut ranks = self.ranks.lock().unwrap_or_else(PoisonError::into_inner);
        ranks.push(Reverse(rank));
        if ranks.len() > self.limit {
            ranks.pop();
        }
        if let Some(Reverse(least)) = ranks.peek().filter(|_| ranks.len() == self.limit) {
            self.least.store(*least, Ordering::Relaxed);
        }
    }
}

struct Search {
    selector: Selector,
    hidden: Hidden,
    direction: Direction,
    cutoff: Cutoff,
    limits: FragmentLimits,
}

struct Lane {
    first: First,
    labels: EntryLabels,
    cost: Cost,
}

impl ChunkJob for Search {
    type Partial = Lane;

    fn selector(&self) -> Option<&Selector> {
        Some(&self.selector)
    }

    fn order(&self) -> Order {
        Order::ByTime(self.direction)
    }

    fn begin(&self) -> Lane {
        let memory = &self.limits.memory;
        let first = First::new(self.direction, self.cutoff.limit, memory.open());
        Lane { first, labels: EntryLabels::new(memory), cost: Cost::default() }
    }

    fn is_beyond(&self, (first_ns, last_ns): (i64, i64)) -> bool {
        rank(self.direction, first_ns).max(rank(self.direction, last_ns)) < self.cutoff.least()
    }

    fn take(&self, shard: usize, chunk: &LogChunk<'_>, lane: &mut Lane) -> Result<()> {
        let least = self.cutoff.least();
        if chunk.may_have_needles()? {
            let mut mask = match self.direction {
                Direction::Backward => chunk.positions_in(least, i64::MAX)?,
                Direction::Forward => chunk.positions_in(i64::MIN, (!least).saturating_add(1))?,
            };
            lane.cost.add(cost_of(chunk, &mask, true));
            self.selector.narrow(chunk, &mut mask, &self.limits.stop)?;
            if !mask.is_empty() {
                chunk.drop_repeats(&mut mask)?;
                self.hidden.drop(shard, chunk, &mut mask)?;
                self.evaluate(chunk, &mask, (shard as u64) << ARRIVAL_BITS, lane)?;
            }
        }
        Ok(())
    }
}

impl Search {
    /// Runs the pipeline over lines in the query's direction, as long as they can get into the answer.
    fn evaluate(&self, chunk: &LogChunk<'_>, mask: &Mask, shard_arrival: u64, lane: &mut Lane) -> Result<()> {
        let (times, stretches) = (chunk.times()?, chunk.stretches());
        let mut lines = Vec::with_capacity(mask.count() as usize);
        for (stretch, number) in stretches.iter().zip(0u32..) {
            let ranked = |position: u32| (rank(self.direction, times[position as usize]), position, number);
            lines.extend(mask.iter_in(stretch.positions.clone()).map(ranked));
        }
        lines.sort_unstable_by_key(|line| Reverse(line.0));
        let mut pace = LinePace::new(&self.limits.stop);
        let mut orders = vec![None; stretches.len()];
        for (nth, (rank, position, number)) in lines.into_iter().enumerate() {
            // The order among entries of one time is known only once all of them are there.
            if rank < self.cutoff.least() {
                break;
            }
            if nth == 0 {
                chunk.load_lines(mask)?;
            }
            let Some(stream) = chunk.stream(&stretches[number as usize]).labels() else { continue };
            let (row, labels) = (chunk.row(position)?, &mut lane.labels);
            labels.begin_stream(stream);
            labels.begin_entry();
            lane.cost.structured_metadata_bytes += push_all(row, labels)?;
            let mut line = text_of(row.body()?);
            pace.line(self.selector.pipeline.work_bytes(line.len()))?;
            if self.selector.pipeline.process(&mut line, labels, row.time_ns())? {
                lane.cost.post_filter_lines += 1;
                let order = *orders[number as usize].get_or_insert_with(|| stream_order(stream));
                let left = labels.changed_stream().unwrap_or_else(|| stream.clone());
                let arrival = shard_arrival + chunk.arrival(position);
                lane.first.add(left, labels.to_entry(row.time_ns(), &line), (order, arrival))?;
                self.cutoff.note(rank);
            }
        }
        Ok(())
    }
}
