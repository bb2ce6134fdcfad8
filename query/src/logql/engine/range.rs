//! Evaluates a metric query over a range: at once, or in [`Slices`] if that does not fit the query's memory.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::NS_PER_MS;
use super::ask::Account;
use super::metric::{self, Evaluated};
use super::series::Series;
use crate::error::{Error, Result};
use crate::logql::answer::{LogAnswer, LogValue, MatrixSeries, SeriesLimit};
use crate::logql::ast::MetricExpr;
use crate::logql::plan::Grid;
use crate::logql::series_labels::SeriesLabels;
use crate::memory::Charge;
use crate::scatter::{QueryContext, Scatter};
use crate::slicing::{Slices, holds_too_much};

const POINT_BYTES: u64 = size_of::<(i64, f64)>() as u64;

/// A parsed query, and the way to its data.
#[derive(Clone, Copy)]
pub(super) struct RangeQuery<'a> {
    pub(super) scatter: &'a Arc<dyn Scatter>,
    pub(super) ctx: &'a QueryContext,
    pub(super) expr: &'a MetricExpr,
    pub(super) limit: SeriesLimit,
}

/// The result of some steps.
struct Matrix {
    /// Ordered by labels.
    series: Vec<MatrixSeries>,
    held: Charge,
    cost: Account,
}

impl RangeQuery<'_> {
    pub(super) async fn run(self, grid: Grid) -> Result<LogAnswer> {
        let held_before = self.ctx.memory.held_bytes();
        let Matrix { mut series, held, cost } = match self.evaluate(grid, 0).await {
            Err(error) if holds_too_much(&error) && self.may_slice(grid) => {
                Box::pin(self.in_slices(grid, held_before, error)).await?
            }
            whole => whole?,
        };
        let warning = self.limit.apply(&mut series)?;
        Ok(cost.answer(LogValue::Matrix(series), held).with_warning(warning))
    }

    /// Whether slices give the result of the whole. The set of a filter across signals depends on the range.
    fn may_slice(self, grid: Grid) -> bool {
        let is_plain = || self.expr.ranges().into_iter().all(|range| range.filters().is_ok_and(|all| all.is_empty()));
        grid.steps > 1 && (!self.scatter.has_filters() || is_plain())
    }

    async fn evaluate(self, grid: Grid, bucket_bytes: u64) -> Result<Matrix> {
        let (evaluated, mut held, cost) =
            metric::evaluate(self.scatter, self.ctx, self.expr, grid, bucket_bytes).await?;
        Ok(Matrix { series: matrix(evaluated, &grid, &mut held)?, held, cost })
    }

    /// Evaluates all steps, after an attempt at once has failed with `refusal`.
    async fn in_slices(self, whole: Grid, held_before: u64, refusal: Error) -> Result<Matrix> {
        let mut slices = Slices::begin(self.ctx, whole.steps, held_before).await?;
        let mut joined = Joined { series: BTreeMap::new(), held: self.ctx.memory.open(), cost: Account::default() };
        while let Some(steps) = slices.current() {
            let grid = Grid { start_ns: whole.time_ns(steps.start), step_ns: whole.step_ns, steps: steps.len() };
            match self.evaluate(grid, joined.cost.completeness.node_bucket_bytes_max()).await {
                Ok(slice) => {
                    joined.append(slice, self.limit.max)?;
                    slices.advance();
                }
                Err(error) => slices.cut(error, joined.held.bytes()).await?,
            }
            // The limit refuses this answer, whatever the other slices have.
            if joined.series.len() > self.limit.max && !self.limit.truncates {
                break;
            }
            if slices.is_hopeless(joined.held.bytes(), self.ctx.memory.bytes_max()) {
                return Err(refusal);
            }
        }
        let series = joined.series.into_iter().map(|(labels, points)| MatrixSeries { labels, points }).collect();
        Ok(Matrix { series, held: joined.held, cost: joined.cost })
    }
}

/// The results of the slices so far.
struct Joined {
    series: BTreeMap<SeriesLabels, Vec<(i64, f64)>>,
    held: Charge,
    cost: Account,
}

impl Joined {
    /// Keeps the first `series_max` series, and one more, which shows that the limit is exceeded.
    fn append(&mut self, slice: Matrix, series_max: usize) -> Result<()> {
        self.cost.add(slice.cost);
        self.held.absorb(slice.held);
        for MatrixSeries { labels, points } in slice.series {
            let known = self.series.entry(labels).or_default();
            // Spare capacity would not be charged.
            known.reserve_exact(points.len());
            known.extend(points);
            if self.series.len() - 1 > series_max {
                self.series.pop_last();
            }
        }
        let weight = |(labels, points): (&SeriesLabels, &Vec<_>)| labels.weight() + points.len() as u64 * POINT_BYTES;
        Ok(self.held.set(self.series.iter().map(weight).sum())?)
    }
}

/// The series as the answer lists them; `held` is their charge before and after.
fn matrix(evaluated: Evaluated, grid: &Grid, held: &mut Charge) -> Result<Vec<MatrixSeries>> {
    let time_ms = |step: usize| grid.time_ns(step).div_euclid(NS_PER_MS);
    let series = match evaluated {
        Evaluated::Scalar(value) => vec![Series::constant(value, grid.steps)],
        Evaluated::Series(series) => series,
    };
    let mut out: Vec<MatrixSeries> = Vec::with_capacity(series.len());
    for s in series {
        let count = s.values.iter().flatten().count();
        if count > 0 {
            held.add(count as u64 * POINT_BYTES)?;
            let mut points = Vec::with_capacity(count);
            points.extend(s.values.iter().enumerate().filter_map(|(i, v)| Some((time_ms(i), (*v)?))));
            out.push(MatrixSeries { labels: s.labels, points });
        }
        held.sub(size_of_val(s.values.as_slice()) as u64);
    }
    out.sort_by(|a, b| a.labels.cmp(&b.labels));
    Ok(out)
}
