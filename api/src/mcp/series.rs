//! Summaries of the series of any language, the highest first.
use serde_json::{Value, json};

use super::answer::{Answer, number, time_ms};
use super::arguments::Range;

const POINTS_MAX: i64 = 30;
/// Series that have points. The others have only their figures, so more of them fit.
const PLOTTED_MAX: usize = 20;
const ADVICE: &str = "these are the highest, so aggregate or filter to see others";

/// Unix ms and values, by time.
pub(super) type Points<'a> = &'a [(i64, f64)];

/// Adds series of one value each. `labels` renders those of the series at an index.
pub(super) fn instant(answer: Answer, values: Vec<f64>, labels: &dyn Fn(usize) -> Value) -> Answer {
    let items = highest_first(&values).map(|index| json!({"labels": labels(index), "value": number(values[index])}));
    answer.list("series", values.len(), items, ADVICE)
}

/// Adds series over time.
pub(super) fn over_time(
    mut answer: Answer,
    range: Range,
    series: Vec<Points<'_>>,
    labels: &dyn Fn(usize) -> Value,
) -> Answer {
    let grid = Grid::over(&series, range.step_ms);
    if !series.is_empty() {
        answer.set("points_start", time_ms(grid.start_ms));
        answer.set("points_step_s", number(grid.step_ms as f64 / 1000.0));
    }
    if series.len() > PLOTTED_MAX {
        answer.lacks("the points of the lower series");
    }
    let peaks: Vec<f64> = series.iter().map(|points| values(points).fold(f64::NAN, f64::max)).collect();
    let items = highest_first(&peaks).enumerate().map(|(rank, index)| {
        let points = series[index];
        // LogQL and TraceQL end with a step that is not over, which would look like a drop.
        let last = points.iter().rfind(|(time_ms, _)| *time_ms <= range.end_ms).or(points.last());
        let mut item = json!({
            "labels": labels(index),
            "min": number(values(points).fold(f64::NAN, f64::min)),
            "max": number(peaks[index]),
            "mean": mean(points),
            "last": last.map(|(_, value)| number(*value)),
        });
        if rank < PLOTTED_MAX {
            item["points"] = grid.means(points).into();
        }
        item
    });
    answer.list("series", series.len(), items, ADVICE)
}

fn highest_first(values: &[f64]) -> impl Iterator<Item = usize> {
    let key = |index: &usize| values[*index].max(f64::NEG_INFINITY);
    let mut order: Vec<usize> = (0..values.len()).collect();
    order.sort_by(|a, b| key(b).total_cmp(&key(a)));
    order.into_iter()
}

fn values(points: Points<'_>) -> impl Iterator<Item = f64> {
    points.iter().map(|(_, value)| *value).filter(|value| !value.is_nan())
}

/// Returns the mean with six digits or as a whole number, and null without a value.
fn mean(points: Points<'_>) -> Value {
    let count = values(points).count();
    match values(points).sum::<f64>() / count as f64 {
        _ if count == 0 => Value::Null,
        mean if mean.abs() >= 1e5 => number(mean.round()),
        mean => number(format!("{mean:.5e}").parse().unwrap_or(mean)),
    }
}

/// The times of the points, which all series share.
struct Grid {
    start_ms: i64,
    step_ms: i64,
    count: i64,
}

impl Grid {
    fn over(series: &[Points<'_>], query_step_ms: i64) -> Self {
        let start_ms = series.iter().filter_map(|points| Some(points.first()?.0)).min().unwrap_or(0);
        let end_ms = series.iter().filter_map(|points| Some(points.last()?.0)).max().unwrap_or(0);
        let range_ms = end_ms.saturating_sub(start_ms);
        let step_ms = (range_ms / query_step_ms / POINTS_MAX + 1) * query_step_ms;
        Self { start_ms, step_ms, count: range_ms / step_ms + 1 }
    }

    fn means(&self, points: Points<'_>) -> Vec<Value> {
        let first =
            |step: i64| points.partition_point(|point| point.0.saturating_sub(self.start_ms) / self.step_ms < step);
        (0..self.count).map(|step| mean(&points[first(step)..first(step + 1)])).collect()
    }
}
