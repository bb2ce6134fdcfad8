//! The tools for PromQL and for TraceQL metrics.
use trine_query::promql::{MatrixSeries, Value};

use super::answer::{Answer, attributes, labels, long_text, number};
use super::arguments::{Arguments, Range};
use super::series;
use crate::error::ApiError;
use crate::{prom, tempo};

const HISTOGRAMS: &str = "all but the counts of native histograms; use histogram_quantile or histogram_avg";

pub(super) async fn promql(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let mut range = arguments.range()?;
    // The last step must be the end, because the newest value matters most.
    range.start_ms += (range.end_ms - range.start_ms) % range.step_ms;
    let call = arguments.request(range, &[("query", arguments.text("query"))]);
    let found = match arguments.values.get("start") {
        Some(_) => prom::query::run_range(&call, |_, _, found, _| Ok(found)).await?,
        None => prom::query::run_instant(&call, |_, _, found, _| Ok(found)).await?,
    };
    let mut answer = Answer::new(&found.warnings);
    answer.texts("infos", &found.infos);
    match found.value {
        Value::Scalar(_, value) => answer.set("value", number(value)),
        Value::String(_, value) => answer.set("value", long_text(&value)),
        Value::Vector(samples) => {
            if samples.iter().any(|sample| sample.histogram.is_some()) {
                answer.lacks(HISTOGRAMS);
            }
            let values = samples.iter().map(|sample| sample.histogram.as_ref().map_or(sample.value, |h| h.count));
            answer = series::instant(answer, values.collect(), &|index| labels(samples[index].labels.iter()));
        }
        Value::Matrix(all) => answer = matrix(answer, range, all),
    }
    Ok(answer)
}

fn matrix(mut answer: Answer, range: Range, mut all: Vec<MatrixSeries>) -> Answer {
    if all.iter().any(|series| !series.histograms.is_empty()) {
        answer.lacks(HISTOGRAMS);
        for series in &mut all {
            series.points.extend(series.histograms.drain(..).map(|(time_ms, histogram)| (time_ms, histogram.count)));
            series.points.sort_by_key(|(time_ms, _)| *time_ms);
        }
    }
    let points = all.iter().map(|series| series.points.as_slice()).collect();
    series::over_time(answer, range, points, &|index| labels(all[index].labels.iter()))
}

pub(super) async fn traceql(arguments: &Arguments<'_>, is_range: bool) -> Result<Answer, ApiError> {
    let range = arguments.range()?;
    let call = arguments.request(range, &[("q", arguments.text("query"))]);
    let (_, mut found) = tempo::metrics::run(&call, &call.context(None), is_range, false).await?;
    let mut answer = Answer::new(&found.completeness.warnings());
    if found.truncated {
        answer.lacks("series beyond the limit of a query; group by fewer values");
    }
    found.series.retain(|series| !series.samples.is_empty());
    let labels = |index: usize| attributes(found.series[index].labels.iter().map(|(name, value)| (name, value)));
    let points = found.series.iter().map(|series| series.samples.as_slice());
    Ok(match is_range {
        true => series::over_time(answer, range, points.collect(), &labels),
        false => series::instant(answer, points.filter_map(|points| Some(points.last()?.1)).collect(), &labels),
    })
}
