//! The answer of a metrics query in TraceQL, as series.
use serde_json::Value as Json;

use super::answer::{Answer, Point, Series};

/// Reads the JSON of `/api/metrics/query_range`, which leaves out zeros and empty lists. With the time of an
/// instant query, it reads that of `/api/metrics/query`.
pub(super) fn answer(json: &Json, instant_ms: Option<i64>) -> Option<Answer> {
    let series = |series: &Json| {
        let labels = items(&series["labels"]).map(label).collect();
        let points = match instant_ms {
            Some(time_ms) => vec![Point { time_ms, ..point(series)? }],
            None => items(&series["samples"]).map(point).collect::<Option<_>>()?,
        };
        Some(Series { labels, points })
    };
    Some(Answer { series: items(&json["series"]).map(series).collect::<Option<_>>()?, is_matrix: instant_ms.is_none() })
}

fn label(pair: &Json) -> (String, String) {
    let value = pair["value"].as_object().and_then(|typed| typed.values().next());
    (text(&pair["key"]), value.map(text).unwrap_or_default())
}

fn point(sample: &Json) -> Option<Point> {
    let number = |key: &str| sample.get(key).map_or_else(|| "0".to_owned(), text);
    let text = number("value");
    Some(Point { time_ms: number("timestampMs").parse().ok()?, value: text.parse().ok(), text })
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
