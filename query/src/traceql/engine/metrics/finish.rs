//! From merged counts to the series of a first-stage function.
use std::collections::BTreeMap;

use trine_store::model::Value;

use super::{Exemplar, MetricsSeries, Partial};
use crate::error::Result;
use crate::stop::Stop;
use crate::traceql::ast::{Field, MetricsFunction};
use crate::traceql::counting::{Grid, INTEGERS, quantile};
use crate::traceql::precise;

/// Series by attribute that `compare` shows, unless the query says otherwise.
const COMPARED: usize = 10;

type Labels = Vec<(String, Value)>;

pub(super) fn series(
    function: &MetricsFunction,
    by: &[Field],
    grid: Grid,
    mut partials: Vec<(Labels, Partial)>,
    stop: &Stop,
) -> Result<Vec<MetricsSeries>> {
    use MetricsFunction::*;
    if partials.is_empty() && by.is_empty() && matches!(function, Rate | CountOverTime) {
        // A count of all spans is 0 without any.
        partials.push(Default::default());
    }
    let named = |labels: Labels| match by.is_empty() {
        true => vec![("__name__".to_owned(), Value::Str(name_of(function).to_owned()))],
        false => labels,
    };
    let step_s = grid.step_ns as f64 / 1e9;
    let mut found = Vec::new();
    for (labels, Partial { powers, exemplars }) in partials {
        stop.check()?;
        let labels = match by.first() {
            // Spans without any of the fields get a label, unless the function gives them one.
            Some(first) if labels.is_empty() && !matches!(function, HistogramOverTime(_) | QuantileOverTime(..)) => {
                vec![(first.to_string(), Value::Str("nil".to_owned()))]
            }
            _ => labels,
        };
        let cells = || powers.values().next().cloned().unwrap_or_default();
        match function {
            Rate => found.push(filled(named(labels), grid, &cells(), exemplars, |count| count / step_s)),
            CountOverTime | Compare(..) => {
                let labels = if matches!(function, Compare(..)) { labels } else { named(labels) };
                found.push(filled(labels, grid, &cells(), exemplars, |count| count));
            }
            MinOverTime(_) | MaxOverTime(_) | SumOverTime(_) | AvgOverTime(_) => {
                let value = |count: f64, value: f64| match function {
                    AvgOverTime(_) => value / count,
                    _ => value,
                };
                let samples = cells().into_iter().map(|(at, (count, sum))| (grid.sample_ms(at), value(count, sum)));
                found.push(MetricsSeries { labels: named(labels), samples: samples.collect(), exemplars });
            }
            HistogramOverTime(_) => {
                for (power, cells) in &powers {
                    let labels = with(labels.clone(), "__bucket", edge(*power));
                    let of_bucket = exemplars.iter().filter(|exemplar| is_within(exemplar.value, *power)).cloned();
                    found.push(filled(labels, grid, cells, of_bucket.collect(), |count| count));
                }
            }
            QuantileOverTime(_, quantiles) => {
                for q in quantiles {
                    let labels = with(labels.clone(), "p", *q);
                    let samples = (0..grid.count).map(|at| (grid.sample_ms(at), quantile_at(*q, &powers, at)));
                    found.push(MetricsSeries { labels, samples: samples.collect(), exemplars: exemplars.clone() });
                }
            }
        }
    }
    if let Compare(_, numbers) = function {
        let most = numbers.first().and_then(|n| usize::try_from(*n).ok()).unwrap_or(COMPARED);
        keep_largest(&mut found, most);
    }
    Ok(found)
}

fn name_of(function: &MetricsFunction) -> &'static str {
    use MetricsFunction::*;
    match function {
        Rate => "rate",
        CountOverTime => "count_over_time",
        MinOverTime(_) => "min_over_time",
        MaxOverTime(_) => "max_over_time",
        AvgOverTime(_) => "avg_over_time",
        SumOverTime(_) => "sum_over_time",
        QuantileOverTime(..) => "quantile_over_time",
        HistogramOverTime(_) => "histogram_over_time",
        Compare(..) => "compare",
    }
}

fn with(mut labels: Labels, name: &str, value: f64) -> Labels {
    labels.push((name.to_owned(), Value::Double(value)));
    labels
}

/// Upper edge of a histogram's bucket: in seconds for durations, else in the values' unit.
fn edge(power: i32) -> f64 {
    if power >= INTEGERS { f64::from(power - INTEGERS).exp2() } else { f64::from(power).exp2() / 1e9 }
}

fn is_within(value: f64, power: i32) -> bool {
    let upper = edge(power);
    value <= upper && value > upper / 2.0
}

/// A sample for every bucket of time. Exemplars get the value of their sample.
fn filled(
    labels: Labels,
    grid: Grid,
    cells: &BTreeMap<u32, (f64, f64)>,
    exemplars: Vec<Exemplar>,
    value: impl Fn(f64) -> f64,
) -> MetricsSeries {
    let of = |at: u32| value(cells.get(&at).map_or(0.0, |(count, _)| *count));
    let samples = (0..grid.count).map(|at| (grid.sample_ms(at), of(at))).collect();
    let exemplars = exemplars.into_iter().map(|exemplar| {
        // Its time is in whole ms, and the span may be a part of one later.
        let bucket = grid.bucket(exemplar.time_ms.saturating_mul(1_000_000)).unwrap_or(0);
        Exemplar { value: of(bucket), ..exemplar }
    });
    MetricsSeries { labels, samples, exemplars: exemplars.collect() }
}

fn quantile_at(q: f64, powers: &BTreeMap<i32, BTreeMap<u32, (f64, f64)>>, at: u32) -> f64 {
    if powers.range(precise::OF_DURATIONS..).next().is_some() {
        return precise::quantile(q, powers.iter().filter_map(|(bucket, cells)| Some((*bucket, cells.get(&at)?.0))));
    }
    let of = |is_integer: bool| -> Vec<(i32, f64)> {
        let powers = powers.iter().filter(|(power, _)| (**power >= INTEGERS) == is_integer);
        let shift = if is_integer { INTEGERS } else { 0 };
        powers.filter_map(|(power, cells)| Some((power - shift, cells.get(&at)?.0))).collect()
    };
    let durations = of(false);
    if durations.is_empty() { quantile(q, &of(true)) } else { quantile(q, &durations) / 1e9 }
}

/// Keeps the most frequent values of each attribute, and all totals and errors.
fn keep_largest(series: &mut Vec<MetricsSeries>, most: usize) {
    let total = |series: &MetricsSeries| series.samples.iter().map(|(_, value)| value).sum::<f64>();
    let is_value = |series: &MetricsSeries| {
        let kind = series.labels.first().map(|(_, value)| value);
        let is_sum = matches!(kind, Some(Value::Str(kind)) if kind.ends_with("_total"));
        !is_sum && series.labels.len() == 2
    };
    series.sort_by(|a, b| total(b).total_cmp(&total(a)).then_with(|| super::combine::by_labels(a, b)));
    let mut kept: BTreeMap<(String, String), usize> = BTreeMap::new();
    series.retain(|one| {
        if !is_value(one) {
            return true;
        }
        let key = (format!("{:?}", one.labels[0].1), one.labels[1].0.clone());
        let count = kept.entry(key).or_default();
        *count += 1;
        *count <= most
    });
}

/// Keeps at most so many exemplars, spread over all that there are.
pub(super) fn thin_out(series: &mut [MetricsSeries], most: usize) {
    let total: usize = series.iter().map(|series| series.exemplars.len()).sum();
    if total <= most {
        return;
    }
    let mut seen = 0;
    for series in series {
        series.exemplars.retain(|_| {
            seen += 1;
            // The share of those that are kept grows by one at every `total / most`th exemplar.
            seen * most / total > (seen - 1) * most / total
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exemplars_are_spread_over_all_series() {
        let exemplar = |n: i64| Exemplar { trace_id: [1; 16], time_ms: n, value: 1.0 };
        let series = || MetricsSeries { exemplars: (0..50).map(exemplar).collect(), ..MetricsSeries::default() };
        let mut all = [series(), series(), series()];
        thin_out(&mut all, 10);
        let left: Vec<usize> = all.iter().map(|series| series.exemplars.len()).collect();
        assert_eq!(left.iter().sum::<usize>(), 10);
        assert!(left.iter().all(|left| *left >= 3), "{left:?}");
        thin_out(&mut all, 0);
        assert!(all.iter().all(|series| series.exemplars.is_empty()));
    }
}
