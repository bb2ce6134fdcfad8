//! Ends the answer about a range at the present. Like Loki and Tempo, a node rounds the end up to a whole step.
use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

fn time_ms(point: &Json) -> i64 {
    (point[0].as_f64().unwrap_or(0.0) * 1000.0).round() as i64
}

/// Whether the `data` of a LogQL answer has a point after `now_ms`.
pub(super) fn has_future(data: &Json, now_ms: i64) -> bool {
    let series = data["result"].as_array().into_iter().flatten();
    series.filter_map(|series| series["values"].as_array()?.last()).any(|point| time_ms(point) > now_ms)
}

/// Replaces the points from `end_ms` on by those of an instant query for that time. Both are the `data` of LogQL answers.
///
/// Dropping the future point would hide the newest lines, and another time would not fit its value.
pub(super) fn end_with(range: &mut Json, instant: &Json, end_ms: i64) {
    let Some(Json::Array(all)) = range.get_mut("result") else { return };
    let last = match instant["resultType"].as_str() {
        Some("scalar") => vec![json!({"metric": {}, "value": instant["result"]})],
        _ => instant["result"].as_array().cloned().unwrap_or_default(),
    };
    let mut last = BTreeMap::from_iter(last.iter().map(|series| (series["metric"].to_string(), series)));
    all.retain_mut(|series| {
        let own = last.remove(&series["metric"].to_string());
        let Some(Json::Array(points)) = series.get_mut("values") else { return true };
        points.retain(|point| time_ms(point) < end_ms);
        points.extend(own.map(|own| own["value"].clone()));
        !points.is_empty()
    });
    all.extend(last.values().map(|series| json!({"metric": series["metric"], "values": [series["value"]]})));
}

/// Gives the unfinished step of a TraceQL answer the time `now_ms`. Its value covers only the spans up to then.
pub(super) fn end_steps(answer: &mut Json, now_ms: i64) {
    let Some(Json::Array(all)) = answer.get_mut("series") else { return };
    let is_future = |sample: &Json| {
        sample["timestampMs"].as_str().and_then(|text| text.parse::<i64>().ok()).is_some_and(|ms| ms > now_ms)
    };
    for samples in all.iter_mut().filter_map(|series| series.get_mut("samples")?.as_array_mut()) {
        if let Some(first) = samples.iter().position(is_future) {
            samples.truncate(first + 1);
            samples[first]["timestampMs"] = now_ms.to_string().into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_point_of_logs_is_the_value_at_the_end() {
        let mut range = json!({"result": [
            {"metric": {"a": "stays"}, "values": [[30, "1"], [60, "2"]]},
            {"metric": {"a": "goes"}, "values": [[60, "9"]]},
        ]});
        assert!(has_future(&range, 45_500) && !has_future(&range, 60_000));
        let instant = json!({"resultType": "vector", "result": [
            {"metric": {"a": "stays"}, "value": [45.5, "3"]},
            {"metric": {"a": "comes"}, "value": [45.5, "4"]},
        ]});
        end_with(&mut range, &instant, 45_500);
        let expected = json!({"result": [
            {"metric": {"a": "stays"}, "values": [[30, "1"], [45.5, "3"]]},
            {"metric": {"a": "comes"}, "values": [[45.5, "4"]]},
        ]});
        assert_eq!(range, expected);
    }

    #[test]
    fn the_last_step_of_spans_ends_now() {
        let answer = |times: &[&str]| {
            let samples = Vec::from_iter(times.iter().map(|time| json!({"timestampMs": time})));
            json!({"series": [{"samples": samples}]})
        };
        let mut found = answer(&["1000", "2000", "3000"]);
        end_steps(&mut found, 1500);
        assert_eq!(found, answer(&["1000", "1500"]));
    }
}
