//! The calls that `api` makes: parse, plan, ask, merge.
mod aggregate;
mod ask;
mod binary;
mod logs;
mod metric;
mod patterns;
mod range;
mod series;
#[cfg(test)]
mod store_tests;
mod streams;
mod tail;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use self::metric::Evaluated;
use self::range::RangeQuery;
use super::answer::{LogAnswer, LogInstant, LogQuery, LogValue, SeriesLimit, VectorSample};
use super::ast::{Expr, MetricExpr};
use super::parser::parse;
use super::plan::Grid;
use crate::error::{Error, Result};
use crate::scatter::{QueryContext, Scatter};

pub(crate) use self::logs::values;
pub use self::patterns::{PatternSeries, Patterns, count_patterns, patterns};
pub use self::streams::{index_stats, index_volume, label_values, labels, series};
pub use self::tail::{Arrival, Tail, TailLine};

/// Most steps of a range query. A range of 11,000 steps may have one more at either end once it begins and ends at multiples
/// of its step.
const STEPS_MAX: i64 = 11_002;
const NS_PER_MS: i64 = 1_000_000;

/// Evaluates a log or metric query over a range.
pub async fn query_range(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, query: &LogQuery) -> Result<LogAnswer> {
    query_range_within(scatter, ctx, query, SeriesLimit::default()).await
}

/// [`query_range`] with another limit of series.
pub async fn query_range_within(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &LogQuery,
    limit: SeriesLimit,
) -> Result<LogAnswer> {
    match parse(&query.query)? {
        Expr::Log(log) => logs::query(scatter, ctx, query, &log).await,
        Expr::Metric(expr) => {
            if approximates(&expr) {
                let message = "approx_topk is only supported on instant queries; use topk".to_owned();
                return Err(Error::Execution { message });
            }
            RangeQuery { scatter, ctx, expr: &expr, limit }.run(range_grid(query)?).await
        }
    }
}

/// Evaluates a metric query at one time; a log query is [`Error::Execution`].
pub async fn instant(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, query: &LogInstant) -> Result<LogAnswer> {
    instant_within(scatter, ctx, query, SeriesLimit::default()).await
}

/// [`instant`] with another limit of series.
pub async fn instant_within(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &LogInstant,
    limit: SeriesLimit,
) -> Result<LogAnswer> {
    let expr = match parse(&query.query)? {
        Expr::Metric(expr) => expr,
        Expr::Log(_) => {
            return Err(Error::Execution {
                message: "log queries are not supported as an instant query type, please change your query to a range \
                          query type"
                    .to_owned(),
            });
        }
    };
    let grid = Grid { start_ns: query.time_ns, step_ns: NS_PER_MS, steps: 1 };
    let (evaluated, held, cost) = metric::evaluate(scatter, ctx, &expr, grid, 0).await?;
    let time_ms = query.time_ns.div_euclid(NS_PER_MS);
    let mut warning = None;
    let value = match evaluated {
        Evaluated::Scalar(value) => LogValue::Scalar(time_ms, value),
        Evaluated::Series(series) => {
            let mut samples: Vec<VectorSample> = series
                .into_iter()
                .filter_map(|s| {
                    Some(VectorSample { value: s.values.first().copied().flatten()?, labels: s.labels, time_ms })
                })
                .collect();
            if !is_ordered(&expr) {
                samples.sort_by(|a, b| a.labels.cmp(&b.labels));
            }
            warning = limit.apply(&mut samples)?;
            LogValue::Vector(samples)
        }
    };
    Ok(cost.answer(value, held).with_warning(warning))
}

/// Whether the expression itself orders its samples. An operation with a number keeps the order of the other side.
fn is_ordered(expr: &MetricExpr) -> bool {
    use super::ast::AggregateOp::{ApproxTopK, BottomK, Sort, SortDesc, TopK};
    match expr {
        MetricExpr::Aggregate { op, .. } => matches!(op, TopK | ApproxTopK | BottomK | Sort | SortDesc),
        MetricExpr::Binary(b) => {
            let mut vectors = b.operands().filter(|operand| !matches!(operand, MetricExpr::Literal(_)));
            vectors.next().is_some_and(is_ordered) && vectors.next().is_none()
        }
        MetricExpr::LabelReplace { expr, .. } => is_ordered(expr),
        MetricExpr::Range(_) | MetricExpr::Literal(_) | MetricExpr::Vector(_) => false,
    }
}

/// Whether the expression has an `approx_topk`.
fn approximates(expr: &MetricExpr) -> bool {
    match expr {
        MetricExpr::Aggregate { op, expr, .. } => *op == super::ast::AggregateOp::ApproxTopK || approximates(expr),
        MetricExpr::Binary(b) => b.operands().any(approximates),
        MetricExpr::LabelReplace { expr, .. } => approximates(expr),
        MetricExpr::Range(_) | MetricExpr::Literal(_) | MetricExpr::Vector(_) => false,
    }
}

fn range_grid(query: &LogQuery) -> Result<Grid> {
    if query.step_ms <= 0 {
        return Err(Error::Execution {
            message: "zero or negative query resolution step widths are not accepted".to_owned(),
        });
    }
    let step_ns = query.step_ms.saturating_mul(NS_PER_MS);
    let span_ns = query.end_ns.saturating_sub(query.start_ns);
    if span_ns < 0 {
        return Err(Error::Execution { message: "end timestamp must not be before or equal to start time".to_owned() });
    }
    let steps = span_ns / step_ns;
    if steps > STEPS_MAX {
        return Err(Error::Limit {
            message:
                "exceeded maximum resolution of 11,000 points per time series. Try increasing the value of the step \
                      parameter"
                    .to_owned(),
        });
    }
    Ok(Grid { start_ns: query.start_ns, step_ns, steps: steps as usize + 1 })
}
