//! Inner queries that give series. Each series with a point in the range contributes the value of one label.
use super::Inner;
use crate::error::{Error, Result};
use crate::fragment::filter::Filter;
use crate::fragment::set::ValueSet;
use crate::logql::{self, Direction, LogQuery, LogValue, SeriesLimit};
use crate::promql::{self, RangeQuery};
use crate::traceql::{self, MetricsRequest};

const NS_PER_MS: i64 = 1_000_000;
/// The step does not grow with the range, because short series would fall between the steps.
const STEP_MS: i64 = 60_000;
/// The step in a range of up to [`PIECE_STEPS`] such steps.
const SHORT_STEP_MS: i64 = 15_000;
/// Steps that are evaluated at a time, and in all.
const PIECE_STEPS: i64 = 720;
const STEPS_MAX: i64 = 600_000;

/// Returns the first time, last time and step in ms of each piece of a range. `window_ms` bounds the step.
fn pieces((start_ns, end_ns): (i64, i64), window_ms: i64) -> Result<Vec<(i64, i64, i64)>> {
    let end_ms = end_ns.div_euclid(NS_PER_MS);
    let range_ms = end_ms - start_ns.saturating_add(NS_PER_MS - 1).div_euclid(NS_PER_MS).min(end_ms);
    let step_ms = window_ms.clamp(1, if range_ms < PIECE_STEPS * SHORT_STEP_MS { SHORT_STEP_MS } else { STEP_MS });
    let steps = if start_ns > end_ns { 0 } else { range_ms / step_ms + 1 };
    if steps > STEPS_MAX {
        let message =
            format!("it needs more than {STEPS_MAX} steps of {step_ms} ms; give a start and an end that are closer");
        return Err(Error::Limit { message });
    }
    let piece = |done: i64| (end_ms - (steps.min(done + PIECE_STEPS) - 1) * step_ms, end_ms - done * step_ms, step_ms);
    Ok((0..steps).step_by(PIECE_STEPS as usize).map(piece).collect())
}

impl Inner {
    pub(super) async fn of_promql(&self, filter: &Filter, set: &mut ValueSet) -> Result<()> {
        let (label, lookback_ms) = (filter.label(&filter.inner)?, self.limits.lookback_ms);
        let window_ms = promql::shortest_window_ms(&filter.query, lookback_ms)?;
        for (start_ms, end_ms, step_ms) in pieces(self.range_ns, window_ms.unwrap_or(STEP_MS))? {
            let query = RangeQuery { query: filter.query.clone(), start_ms, end_ms, step_ms, lookback_ms, limit: 0 };
            let answer = match promql::range_within(&self.scatter, &self.ctx, &query, self.limits.samples_max).await {
                // The caller adds the filter's name to a message.
                Err(error @ Error::TooManySamples) => return Err(Error::Limit { message: error.to_string() }),
                answer => answer?,
            };
            let (count, max) = (answer.stats.series, self.limits.series_max);
            if (1..count).contains(&max) {
                return Err(Error::Limit {
                    message: format!("it reads {count} series, limit {max}; narrow its selectors"),
                });
            }
            if let promql::Value::Matrix(all) = &answer.value {
                set.extend(all.iter().filter_map(|series| series.labels.get(label)))?;
            }
        }
        Ok(())
    }

    pub(super) async fn of_log_metrics(
        &self,
        filter: &Filter,
        expr: &logql::ast::MetricExpr,
        range_ns: (i64, i64),
        set: &mut ValueSet,
    ) -> Result<()> {
        let labels = filter.line_labels(&filter.inner)?;
        let window_ms = expr.ranges().iter().map(|range| range.range_ns / NS_PER_MS).min();
        let limit = SeriesLimit { max: usize::MAX, truncates: false };
        for (start_ms, end_ms, step_ms) in pieces(range_ns, window_ms.unwrap_or(STEP_MS))? {
            let [start_ns, end_ns] = [start_ms, end_ms].map(|ms| ms.saturating_mul(NS_PER_MS));
            let (query, direction) = (filter.query.clone(), Direction::Backward);
            let query = LogQuery { query, start_ns, end_ns, step_ms, interval_ns: 0, limit: 0, direction };
            if let LogValue::Matrix(all) =
                logql::query_range_within(&self.scatter, &self.ctx, &query, limit).await?.value
            {
                set.extend(all.iter().filter_map(|series| labels.iter().find_map(|name| series.labels.get(name))))?;
            }
        }
        Ok(())
    }

    pub(super) async fn of_span_metrics(&self, filter: &Filter, set: &mut ValueSet) -> Result<()> {
        let field = traceql::filters::field(filter, &filter.inner)?;
        for (start_ms, end_ms, step_ms) in pieces(self.range_ns, STEP_MS)? {
            let request = MetricsRequest {
                query: filter.query.clone(),
                start_ns: (start_ms - step_ms).saturating_mul(NS_PER_MS),
                step_ns: step_ms * NS_PER_MS,
                count: ((end_ms - start_ms) / step_ms + 1) as u32,
                exemplars: Some(0),
                series_max: 0,
            };
            for series in traceql::metrics(&self.scatter, &self.ctx, &request).await?.series {
                if series.samples.iter().any(|(_, value)| !value.is_nan()) {
                    set.extend(traceql::filters::label_value(&series.labels, &field).as_deref())?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_of_a_long_range_have_each_minute_once() {
        let all = pieces((1, 2000 * STEP_MS * NS_PER_MS), i64::MAX).unwrap();
        let times = all.iter().rev().flat_map(|(first, last, step)| (*first..=*last).step_by(*step as usize));
        assert!(times.eq((1..=2000).map(|minute| minute * STEP_MS)));
        assert!(matches!(pieces((i64::MIN, i64::MAX), 1), Err(Error::Limit { .. })));
    }
}
