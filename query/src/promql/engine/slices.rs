//! Evaluates a range in [`Slices`], and joins their results.
use hashbrown::{HashMap, HashSet};
use trine_store::model::Labels;
use xxhash_rust::xxh64::xxh64;

use super::{Outcome, POINT_BYTES, Query, evaluate};
use crate::error::{Error, Result};
use crate::fragment::filter::is_filter;
use crate::memory::{Account, Charge, labels_bytes};
use crate::promql::annotations::Annotations;
use crate::promql::counts::StepCounts;
use crate::promql::fetch::Replies;
use crate::promql::labels;
use crate::promql::plan::{Grid, Plan, SelectPlan, plan_on};
use crate::promql::value::{MatrixSeries, Stats, Value};
use crate::scatter::Completeness;
use crate::slicing::Slices;

/// Bytes of a hash in a set that grows.
const SEEN_BYTES: u64 = 24;

/// Whether slices give the result of the whole. The set of a filter across signals depends on the range.
pub(super) fn are_possible(plan: &Plan, has_filters: bool) -> bool {
    let mut selects = plan.selects.iter().chain(plan.infos.iter().map(|info| &info.select));
    plan.grid.count > 1 && !(has_filters && selects.any(|select| select.matchers.iter().any(is_filter)))
}

/// Evaluates all steps of `whole`, after an attempt at once has failed with `refusal`.
pub(super) async fn run(query: &Query<'_>, whole: Grid, refusal: Error) -> Result<Outcome> {
    let Query { scatter, ctx, expr, request, .. } = *query;
    let mut slices = Slices::begin(ctx, whole.count, query.held_before).await?;
    let mut joined = Joined::new(&ctx.memory);
    let answer_samples_max = request.samples_max.min(ctx.memory.bytes_max() / POINT_BYTES as u64);
    while let Some(steps) = slices.current() {
        let grid = Grid { start_ms: whole.at(steps.start), step_ms: whole.step_ms, count: steps.len() };
        let plan = plan_on(grid, expr, &request, &|matchers| scatter.splits_series(matchers), scatter.has_filters())?;
        let samples_max = request.samples_max - joined.samples;
        let next = Query { bucket_bytes: joined.completeness.node_bucket_bytes_max(), ..*query };
        let evaluated = evaluate(&next, plan, samples_max, joined.annotations.clone(), Some(&mut joined.seen)).await;
        match evaluated {
            Ok(slice) => {
                joined.append(slice)?;
                slices.advance();
            }
            Err(error) => slices.cut(error, joined.held.bytes() + joined.seen.held.bytes()).await?,
        }
        if slices.is_hopeless(joined.samples, answer_samples_max) {
            return Err(refusal);
        }
    }
    Ok(joined.finish())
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
