//! The requests behind the tabs of Traces Drilldown. No panel is empty, and no answer has a field that Grafana does not know.
use serde_json::{Value, json};

use super::{Hour, TRACES, items};

const ROOTS: &str = "nestedSetParent<0 && true";
/// Fields of Tempo's messages for metrics, which Grafana decodes strictly.
const FIELDS: &str = "series labels key value stringValue intValue doubleValue boolValue samples timestampMs exemplars metrics \
    inspectedTraces inspectedBytes inspectedSpans totalBlocks totalBlockBytes completedJobs totalJobs";

pub(super) async fn check(hour: &Hour<'_>) {
    charts(hour).await;
    comparison(hour).await;
    searches(hour).await;
}

fn assert_known(value: &Value) {
    items(value).iter().for_each(assert_known);
    for (key, inner) in value.as_object().into_iter().flatten() {
        assert!(FIELDS.split(' ').any(|field| field == key), "Grafana does not know {key}");
        assert_known(inner);
    }
}

fn sum(series: &Value) -> f64 {
    items(&series["samples"]).iter().filter_map(|sample| sample["value"].as_f64()).sum()
}

async fn charts(hour: &Hour<'_>) {
    // Spans of 50 ms lie in the bucket that ends at 2^26 ns.
    let bucket_s = 0.067_108_864;
    let by_service = "&& resource.service.name != nil} | rate() by(resource.service.name) with(sample=true)";
    for (rest, label, total) in [
        ("} | rate()", "__name__", 1.0),
        ("&& status=error} | rate()", "__name__", 0.2),
        ("} | histogram_over_time(duration) with(sample=true)", "__bucket", 60.0),
        ("} | quantile_over_time(duration, 0.9)", "p", 60.0 * bucket_s),
        (by_service, "resource.service.name", 1.0),
    ] {
        let query = format!("{{{ROOTS} {rest}");
        let answer = hour.json("/api/metrics/query_range", &query, &[("step", "60s"), ("exemplars", "100")]).await;
        assert_known(&answer);
        let [series] = items(&answer["series"]) else { panic!("{query}: {answer}") };
        assert_eq!(series["labels"][0]["key"], label);
        assert!((sum(series) - total).abs() < 1e-9, "{query}: {series}");
        let exemplar = &series["exemplars"][0];
        assert!(
            exemplar["value"].as_f64() > Some(0.0) && exemplar["labels"][0]["key"] == "trace:id",
            "{query}: {series}"
        );
        let id = exemplar["labels"][0]["value"]["stringValue"].as_str().expect("an id");
        assert_eq!(hour.node.get(&format!("/api/traces/{id}"), &[]).await.status, 200);
        let instant = hour.json("/api/metrics/query", &query, &[]).await;
        assert_known(&instant);
        assert!(instant["series"][0]["value"].as_f64() > Some(0.0), "{query}: {instant}");
    }
}

async fn comparison(hour: &Hour<'_>) {
    let query = format!("{{{ROOTS}}} | compare({{status = error}}, 10)");
    let answer = hour.json("/api/metrics/query_range", &query, &[("step", "3600s")]).await;
    assert_known(&answer);
    let (one, all) = (json!({"intValue": "1"}), json!({"stringValue": "nil"}));
    for (kind, value, count) in [
        ("baseline", &one, 16.0),
        ("selection", &one, 4.0),
        ("baseline_total", &all, 48.0),
        ("selection_total", &all, 12.0),
    ] {
        let labels =
            json!([{"key": "__meta_type", "value": {"stringValue": kind}}, {"key": "span.items", "value": value}]);
        assert_eq!(
            items(&answer["series"]).iter().find(|series| series["labels"] == labels).map(sum),
            Some(count),
            "{kind}"
        );
    }
}

async fn searches(hour: &Hour<'_>) {
    let shown = |span: &Value, key: &str| {
        items(&span["attributes"]).iter().find(|a| a["key"] == key).map(|a| a["value"].clone())
    };
    let fields = "status, resource.service.name, name, nestedSetParent, nestedSetLeft, nestedSetRight";
    let structure = format!("({{{ROOTS}}} &>> {{ kind = server }}) || ({{{ROOTS}}}) | select({fields})");
    let answer = hour.json("/api/search", &structure, &[("limit", "200"), ("spss", "20")]).await;
    assert_eq!(items(&answer["traces"]).len(), TRACES as usize);
    for trace in items(&answer["traces"]) {
        let place = |span| {
            ["nestedSetParent", "nestedSetLeft", "nestedSetRight"]
                .map(|key| shown(span, key).expect(key)["intValue"].take())
        };
        let mut places: Vec<_> = items(&trace["spanSets"][0]["spans"]).iter().map(place).collect();
        places.sort_by_key(|place| place[1].to_string());
        assert_eq!(places, [["-1", "1", "4"], ["1", "2", "3"]]);
    }
    let fields = "resource.service.name, event.exception.message, event.exception.stacktrace, event.exception.type";
    let exceptions = format!("{{{ROOTS} && status = error}} | select({fields}) with(most_recent=true)");
    let answer = hour.json("/api/search", &exceptions, &[("limit", "400"), ("spss", "10")]).await;
    let messages =
        items(&answer["traces"]).iter().map(|trace| shown(&trace["spanSets"][0]["spans"][0], "exception.message"));
    assert_eq!(Vec::from_iter(messages), vec![Some(json!({"stringValue": "sold out"})); 12]);
}
