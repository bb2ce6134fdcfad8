//! Range aggregations beside the data. Threads tally chunks, and add the tallies to the states of their series.
mod by_stream;
mod fields;
mod sample;
mod segments;
mod table;
mod tally;

use std::sync::Arc;

use trine_store::rows::{LogChunk, Mask};

use self::by_stream::ByStream;
use self::sample::{Sampler, Sampling};
use self::segments::{Segment, segments};
use self::table::Table;
use self::tally::{Tally, Tallying};
use super::Job;
use super::hidden::Hidden;
use super::metadata::Metadata;
use super::rounds::{self, ChunkJob, Order};
use super::select::Selector;
use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::logql::ast::Expr;
use crate::logql::fragment::{Cost, KEEPS_EMPTY, MetricAsk};
use crate::logql::parser::parse_unchecked;
use crate::logql::plan::{Grid, RangePlan, StateKind};

/// A tally is kept for later queries if it has at most this many bytes for each line that was read for it.
const KEPT_BYTES_PER_LINE: usize = 16;

pub(super) fn run(job: &mut Job<'_, '_>, ask: &MetricAsk) -> Result<()> {
    let Expr::Metric(expr) = parse_unchecked(&ask.query)? else {
        return Err(Error::Execution { message: "the fragment is not a metric query".to_owned() });
    };
    let Some(mut plan) = RangePlan::of(&expr) else {
        return Err(Error::Unsupported { what: format!("fragment {}", ask.query) });
    };
    let limits = job.replies.limits();
    plan.range = plan.range.bound(&limits.sets)?;
    let grid = Grid { start_ns: ask.start_ns, step_ns: ask.step_ns, steps: ask.steps as usize };
    let (start_ns, end_ns) = grid.read_by(&plan.range);
    let sampling = Sampling::new(plan, ask.query.ends_with(KEEPS_EMPTY))?;
    let range = (start_ns, end_ns.saturating_add(1));
    let scan = sampling.selector.scan(job.tenant, range, &limits.memory);
    let hidden = Hidden::of(job.tenant, job.shards, range, limits)?;
    // First and last values depend on the order of all chunks, and a template may read the clock.
    let is_kept = !matches!(sampling.plan.kind, StateKind::First | StateKind::Last | StateKind::Samples)
        && !sampling.selector.pipeline.has_templates();
    let kept_as = (is_kept && !ask.no_cache).then(|| limits.sets.in_key(ask.query.clone().into_bytes()));
    let counting = Counting { hidden, sampling, grid, kept_as, limits: limits.clone() };
    let mut table = counting.table();
    rounds::run(counting, (job.shards, &scan), limits, |lane| {
        job.cost.add(lane.cost);
        table.absorb(lane.table, &limits.stop)
    })?;
    table.send(&mut job.replies)
}

struct Counting {
    sampling: Sampling,
    hidden: Hidden,
    grid: Grid,
    /// Names the query among kept tallies; `None` if they are not used.
    kept_as: Option<Vec<u8>>,
    limits: FragmentLimits,
}

struct Lane {
    table: Table,
    sampler: Sampler,
    by_stream: ByStream,
    cost: Cost,
}

impl ChunkJob for Counting {
    type Partial = Lane;

    fn selector(&self) -> Option<&Selector> {
        Some(&self.sampling.selector)
    }

    fn order(&self) -> Order {
        Order::Any
    }

    fn begin(&self) -> Lane {
        let sampler = Sampler::new(&self.limits.memory);
        Lane { table: self.table(), sampler, by_stream: ByStream::default(), cost: Cost::default() }
    }

    fn take(&self, shard: usize, chunk: &LogChunk<'_>, lane: &mut Lane) -> Result<()> {
        if !chunk.may_have_needles()? {
            return Ok(());
        }
        let (sampling, stop) = (&self.sampling, &self.limits.stop);
        let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
        chunk.drop_repeats(&mut mask)?;
        self.hidden.drop(shard, chunk, &mut mask)?;
        let segments = segments(chunk, self.grid, &sampling.plan.range)?;
        if segments.is_empty() {
            return Ok(());
        }
        let metadata = Metadata::of(chunk, sampling.selector.pipeline.wanted());
        let Lane { table, sampler, by_stream, cost } = lane;
        if sampling.plan.kind == StateKind::Count && !sampling.reads_lines() && metadata.is_empty() {
            cost.add(by_stream.count((sampling, sampler), (chunk, mask), &segments, table, stop)?);
            return Ok(());
        }
        let tally = self.tally((shard, chunk), metadata, mask, &segments, sampler)?;
        cost.add(tally.cost);
        table.add(&tally, &segments, stop)
    }
}

impl Counting {
    fn table(&self) -> Table {
        Table::new(self.sampling.plan.kind, self.grid, &self.limits.memory)
    }

    /// The tally that an earlier query has kept, or a new one.
    fn tally<'c>(
        &self,
        (shard, chunk): (usize, &LogChunk<'c>),
        metadata: Metadata<'c>,
        mask: Mask,
        segments: &[Segment],
        sampler: &mut Sampler,
    ) -> Result<Arc<Tally>> {
        // Counts from the directory are made faster than they are found.
        let reads_columns = self.sampling.reads_lines() || !metadata.is_empty();
        let question = self.kept_as.as_ref().filter(|_| reads_columns).map(|query| question(query, &mask, segments));
        if let Some(kept) = question.as_ref().and_then(|question| chunk.columns().kept_answer(question)) {
            return Ok(kept);
        }
        let tallying = Tallying::new(&self.sampling, (shard, chunk), metadata, sampler, &self.limits.stop);
        let tally = Arc::new(tallying.run(mask, segments)?);
        if let Some(question) = question.filter(|_| tally.bytes() <= KEPT_BYTES_PER_LINE * tally.cost.lines as usize) {
            chunk.columns().keep_answer(&question, tally.clone(), tally.bytes());
        }
        Ok(tally)
    }
}

/// Everything that the tally of a chunk depends on. The grid is no part of it, so a dashboard that moves finds it again.
fn question(query: &[u8], mask: &Mask, segments: &[Segment]) -> Vec<u8> {
    let mut question = query.to_vec();
    mask.push_key(&mut question);
    question.extend(segments.iter().flat_map(|s| [s.positions.start, s.positions.end]).flat_map(u32::to_le_bytes));
    question
}
