//! Evaluates a range in slices of steps, if the whole does not fit the query's memory (ADR 0070).
//!
//! A series takes room for every step of its grid. A slice has fewer steps, and only the series that live during them.
use std::future::poll_fn;
use std::time::{Duration, Instant};

use hashbrown::{HashMap, HashSet};
use trine_store::model::Labels;
use xxhash_rust::xxh64::xxh64;

use super::{Outcome, POINT_BYTES, Query, evaluate};
use crate::aside;
use crate::error::{Error, Result};
use crate::fragment::filter::is_filter;
use crate::memory::{Account, Charge, Exceeded, labels_bytes};
use crate::promql::annotations::Annotations;
use crate::promql::counts::StepCounts;
use crate::promql::fetch::Replies;
use crate::promql::labels;
use crate::promql::plan::{Grid, Plan, SelectPlan, plan_on};
use crate::promql::value::{MatrixSeries, Stats, Value};
use crate::scatter::Completeness;

/// A range or a slice that does not fit is cut into this many.
const CUTS: usize = 8;
/// Bounds the fragments of one query, and its failed attempts.
const SLICES_MAX: usize = 256;
/// Bounds the wait for the memory of a failed attempt, because other queries of the request may hold it instead.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
/// Bytes of a hash in a set that grows.
const SEEN_BYTES: u64 = 24;

/// Whether slices give the result of the whole. The set of a filter across signals depends on the range.
pub(super) fn are_possible(plan: &Plan, has_filters: bool) -> bool {
    let mut selects = plan.selects.iter().chain(plan.infos.iter().map(|info| &info.select));
    plan.grid.count > 1 && !(has_filters && selects.any(|select| select.matchers.iter().any(is_filter)))
}

/// Whether a query holds too much at a time by itself, on any node.
pub(super) fn holds_too_much(error: &Error) -> bool {
    matches!(error, Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. }) | Error::TooManySamples)
}

/// Evaluates all steps of `whole`, after an attempt at once has failed with `refusal`.
pub(super) async fn run(query: &Query<'_>, whole: Grid, refusal: Error) -> Result<Outcome> {
    let Query { scatter, ctx, expr, request, .. } = *query;
    aside::leave(ctx).await?;
    let steps_min = whole.count.div_ceil(SLICES_MAX);
    let (mut done, mut steps) = (0, whole.count.div_ceil(CUTS));
    let mut joined = Joined::new(&ctx.memory);
    wait_for_release(&ctx.memory, query.held_before).await;
    #[expect(clippy::disallowed_methods, reason = "slices that cannot meet the deadline are given up")]
    let began = Instant::now();
    let time_max_ms = ctx.deadline.saturating_duration_since(began).as_millis() as u64;
    let answer_samples_max = request.samples_max.min(ctx.memory.bytes_max() / POINT_BYTES as u64);
    while done < whole.count {
        let grid = Grid { start_ms: whole.at(done), step_ms: whole.step_ms, count: steps.min(whole.count - done) };
        let plan = plan_on(grid, expr, &request, &|matchers| scatter.splits_series(matchers), scatter.has_filters())?;
        let samples_max = request.samples_max - joined.samples;
        let next = Query { bucket_bytes: joined.bucket_bytes(), ..*query };
        let evaluated = evaluate(&next, plan, samples_max, joined.annotations.clone(), Some(&mut joined.seen)).await;
        match evaluated {
            Ok(slice) => {
                joined.append(slice)?;
                done += grid.count;
            }
            Err(error) if grid.count > steps_min && holds_too_much(&error) => {
                steps = grid.count.div_ceil(CUTS).max(steps_min);
                let kept_bytes = query.held_before + joined.held.bytes() + joined.seen.held.bytes();
                wait_for_release(&ctx.memory, kept_bytes).await;
            }
            Err(error) => return Err(error),
        }
        let is_too_slow =
            done < whole.count && outruns(began.elapsed().as_millis() as u64, time_max_ms, done, whole.count);
        if is_too_slow || outruns(joined.samples, answer_samples_max, done, whole.count) {
            return Err(refusal);
        }
    }
    Ok(joined.finish())
}

/// Whether `done` of `count` steps have used more than their share of a limit, so that the query is hopeless.
fn outruns(used: u64, limit: u64, done: usize, count: usize) -> bool {
    // A few steps say little about the range.
    let steps = done.max(count.div_ceil(CUTS));
    u128::from(used) * count as u128 > u128::from(limit) * steps as u128
}

/// The cancelled fragment of a failed attempt holds memory of the same account until its threads have noticed.
async fn wait_for_release(memory: &Account, kept_bytes: u64) {
    if tokio::runtime::Handle::try_current().is_ok() {
        let bytes = kept_bytes + memory.bytes_max().div_ceil(8);
        let released = poll_fn(|context| memory.poll_below(bytes, context));
        tokio::time::timeout(RELEASE_TIMEOUT, released).await.unwrap_or_default();
    }
}

/// The series of all slices. A tenant's limit counts each of them once.
pub(super) struct SeenSeries {
    hashes: HashSet<u64>,
    in_last_slice: u64,
    held: Charge,
}

impl SeenSeries {
    pub(super) fn add(&mut self, selects: &[SelectPlan], replies: &Replies) -> Result<()> {
        self.in_last_slice = 0;
        replies.for_each_series(selects, |select, labels| {
            self.hashes.insert(xxh64(labels.as_bytes(), select as u64));
            self.in_last_slice += 1;
        });
        Ok(self.held.set(self.hashes.len() as u64 * SEEN_BYTES)?)
    }
}

/// The results of the slices so far.
struct Joined {
    series: HashMap<Labels, MatrixSeries>,
    /// The samples that `series` count for.
    samples: u64,
    seen: SeenSeries,
    /// The most series of any slice that `seen` lacks: those in subtotals, and info metrics.
    unseen_max: u64,
    annotations: Annotations,
    stats: Stats,
    step_counts: Option<StepCounts>,
    completeness: Completeness,
    held: Charge,
}

impl Joined {
    fn new(memory: &Account) -> Self {
        Self {
            series: HashMap::new(),
            samples: 0,
            seen: SeenSeries { hashes: HashSet::new(), in_last_slice: 0, held: memory.open() },
            unseen_max: 0,
            annotations: Annotations::default(),
            stats: Stats::default(),
            step_counts: None,
            completeness: Completeness::default(),
            held: memory.open(),
        }
    }

    /// The most that one node has read from the bucket.
    fn bucket_bytes(&self) -> u64 {
        let mut by_node: HashMap<&str, u64> = HashMap::new();
        for shard in &self.completeness.shards {
            let bytes = by_node.entry(&shard.node).or_default();
            *bytes = bytes.saturating_add(shard.fetched.bytes);
        }
        by_node.into_values().max().unwrap_or(0)
    }

    fn append(&mut self, slice: Outcome) -> Result<()> {
        let Outcome { value: Value::Matrix(series), annotations, stats, step_counts, completeness, held } = slice
        else {
            return Err(Error::Execution { message: "expected a range vector".to_owned() });
        };
        self.annotations = annotations;
        self.completeness.add_all(completeness);
        self.stats.add_fragment(&stats);
        self.stats.samples_peak = self.stats.samples_peak.max(self.samples + stats.samples_peak);
        self.stats.phases.evaluate += stats.phases.evaluate;
        self.unseen_max = self.unseen_max.max(stats.series.saturating_sub(self.seen.in_last_slice));
        if let Some(counts) = step_counts {
            let all = self.step_counts.get_or_insert_default();
            all.queryable.extend(counts.queryable);
            all.read.extend(counts.read);
        }
        let mut bytes = self.held.bytes();
        self.held.absorb(held);
        for next in series {
            self.samples += next.points.len() as u64 + next.histograms.iter().map(|(_, h)| h.weight()).sum::<u64>();
            bytes += ((next.points.len() + next.histograms.len()) * POINT_BYTES) as u64;
            bytes += next.histograms.iter().map(|(_, h)| h.bytes()).sum::<u64>();
            if let Some(known) = self.series.get_mut(&next.labels) {
                // Spare capacity would not be charged.
                known.points.reserve_exact(next.points.len());
                known.points.extend(next.points);
                known.histograms.extend(next.histograms);
            } else {
                bytes += labels_bytes(&next.labels) + size_of::<MatrixSeries>() as u64;
                self.series.insert(next.labels.clone(), next);
            }
        }
        Ok(self.held.set(bytes)?)
    }

    fn finish(self) -> Outcome {
        let Self { series, seen, unseen_max, annotations, mut stats, step_counts, completeness, held, .. } = self;
        stats.series = seen.hashes.len() as u64 + unseen_max;
        let mut series: Vec<MatrixSeries> = series.into_values().collect();
        series.sort_by(|a, b| labels::compare(&a.labels, &b.labels));
        Outcome { value: Value::Matrix(series), annotations, stats, step_counts, completeness, held }
    }
}
