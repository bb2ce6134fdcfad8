//! Reads the answers of Prometheus' API, and those of Loki, which have the same envelope.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::{Answer, Flaw, Labels, Number, Point, Row, Series, selector, time_ns};
use crate::compare::question::PAGE;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope<T> {
    /// Tempo's lists of names have no other field of the envelope.
    #[serde(alias = "tagValues", alias = "tagNames")]
    data: T,
    error: Option<String>,
    warnings: Option<Vec<String>>,
    /// VictoriaMetrics' mark.
    #[serde(default)]
    is_partial: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data<T> {
    result_type: ResultType,
    result: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ResultType {
    Scalar,
    String,
    Vector,
    Matrix,
    Streams,
}

#[derive(Deserialize)]
struct Samples {
    metric: Option<Labels>,
    value: Option<(f64, Number)>,
    values: Option<Vec<(f64, Number)>>,
    histogram: Option<(f64, Histogram)>,
    histograms: Option<Vec<(f64, Histogram)>>,
}

#[derive(Deserialize)]
struct Histogram {
    count: Number,
    sum: Number,
    /// Rule for the bounds, lower bound, upper bound and count.
    #[serde(default)]
    buckets: Vec<(IgnoredAny, Number, Number, Number)>,
}

#[derive(Deserialize)]
struct Stream {
    stream: Labels,
    values: Vec<(String, String)>,
}

/// Reads a list of names or values of labels. Loki and Tempo leave an empty one out.
pub(in crate::compare) fn names(body: &[u8]) -> Result<Vec<String>, Flaw> {
    Ok(data::<Option<_>>(body)?.unwrap_or_default())
}

pub(super) fn read(body: &[u8], end_ms: i64, ignored_labels: &[String]) -> Result<Answer, Flaw> {
    let mut answer = Answer::default();
    match data::<Data<IgnoredAny>>(body)?.result_type {
        // Loki gives the time of a scalar in another unit.
        ResultType::Scalar => {
            let (_, Number(value)): (f64, _) = result(body)?;
            answer.series.push(Series::floats(Labels::new(), vec![(end_ms, value)]));
        }
        ResultType::String => {
            let (_, text): (f64, _) = result(body)?;
            answer.rows.push(Row { time_ns: Reverse(end_ms * 1_000_000), subject: "string".into(), text });
        }
        ResultType::Vector | ResultType::Matrix => {
            answer.series = result::<Option<Vec<Samples>>>(body)?.into_iter().flatten().flat_map(series).collect();
        }
        ResultType::Streams => {
            for Stream { mut stream, values } in result::<Option<Vec<_>>>(body)?.into_iter().flatten() {
                stream.retain(|name, _| !ignored_labels.contains(name));
                let subject: Rc<str> = selector(&stream, ", ").into();
                for (time, text) in values {
                    answer.rows.push(Row { time_ns: time_ns(&time)?, subject: subject.clone(), text });
                }
                answer.streams.push(stream);
            }
            answer.is_full = answer.rows.len() >= PAGE;
        }
    }
    Ok(answer)
}

fn data<T: DeserializeOwned>(body: &[u8]) -> Result<T, Flaw> {
    let envelope: Envelope<T> = serde_json::from_slice(body)?;
    // Remarks on the query have this prefix. Other warnings name a store that failed, or a limit.
    let warning = envelope.warnings.into_iter().flatten().find(|warning| !warning.starts_with("PromQL "));
    let mark = envelope.is_partial.then(|| "it is marked as partial".to_owned());
    let error = envelope.error.filter(|error| !error.is_empty());
    error.or(warning).or(mark).map_or(Ok(envelope.data), |text| Err(Flaw::Partial(text)))
}

fn result<T: DeserializeOwned>(body: &[u8]) -> Result<T, Flaw> {
    Ok(data::<Data<T>>(body)?.result)
}

fn series(samples: Samples) -> impl Iterator<Item = Series> {
    let point = |(time_s, Number(value)): (f64, Number)| ((time_s * 1000.0).round() as i64, value);
    let floats = samples.values.into_iter().flatten().chain(samples.value).map(point).collect();
    let mut parts: BTreeMap<String, Vec<Point>> = BTreeMap::from([(String::new(), floats)]);
    for (time_s, histogram) in samples.histograms.into_iter().flatten().chain(samples.histogram) {
        // Bounds are computed, so their last digits may differ.
        let buckets = histogram
            .buckets
            .into_iter()
            .map(|(_, lower, upper, count)| (format!("bucket from {:.8e} to {:.8e}", lower.0, upper.0), count));
        for (part, value) in buckets.chain([("count".into(), histogram.count), ("sum".into(), histogram.sum)]) {
            parts.entry(part).or_default().push(point((time_s, value)));
        }
    }
    let labels = Rc::new(samples.metric.unwrap_or_default());
    parts.into_iter().map(move |(part, points)| Series { labels: labels.clone(), part, points })
}
