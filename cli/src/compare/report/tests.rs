//! The three forms of a report.
use super::*;
use crate::compare::{answer, difference};

fn report(text: &str, causes: &[Cause]) -> Report {
    let range = Range { start_ms: 1_800_000_000_000, end_ms: 1_800_000_060_000 };
    let question = Question::new(Language::Metrics, text.into(), range, Some(60_000));
    let [old, trine] = ["1", "0"].map(|value| {
        let series = serde_json::json!({"metric": {"__name__": text}, "values": [[1.8e9, value], [1.8e9 + 60.0, "1"]]});
        let body = serde_json::json!({"data": {"resultType": "matrix", "result": [series]}});
        answer::read(body.to_string().as_bytes(), &question, &[]).unwrap()
    });
    let difference = difference::first(&old, &trine, 0.0);
    let causes = causes.iter().cloned().collect();
    let outcome = Outcome {
        difference,
        causes,
        old_ms: Some(4.5),
        trine_ms: Some(1.5),
        ..Outcome::new(Verdict::Different, None)
    };
    let queries = vec![
        Entry::asked(text.into(), &question, outcome.into()),
        Entry::unasked(text.into(), text, Rc::new(Skip::Failed(text.into()).into())),
    ];
    let mut report = Report::new(range, 1e-9, vec![text.into()], vec![text.into()]);
    report.add(Source {
        file: text.into(),
        title: text.into(),
        variables: [(text.into(), text.into())].into(),
        equal_variables: Vec::new(),
        queries,
    });
    report.finish(vec![System { name: "Prometheus", url: text.into(), version: Some(text.into()) }]);
    report
}

#[test]
fn the_json_is_that_of_version_1() {
    let fixture: serde_json::Value = serde_json::from_str(include_str!("v1.json")).unwrap();
    assert_eq!(serde_json::json!(report("up", &[])), fixture);
}

#[test]
fn a_cause_has_the_flag_that_fits_all_its_queries() {
    let report = report("up", &[Cause::LateStart { start_ms: 2000 }, Cause::LateStart { start_ms: 1000 }]);
    let group = serde_json::json!({
        "kind": "late_start", "text": "Trine's data begins later", "flag": "--start 1970-01-01T00:00:02Z", "queries": 1
    });
    assert_eq!(serde_json::json!(report)["causes"], serde_json::json!([group]));
}

#[test]
fn texts_of_users_stay_text() {
    let text = "<script>&\u{1b}[2J";
    let report = report(text, &[Cause::LostLabel { name: text.into() }]);
    let page = Html(&report).to_string();
    assert!(page.contains("&lt;script&gt;&amp;") && !page.contains("<script") && page.contains("<svg"), "{page}");
    let table = report.table();
    assert!(table.contains("<script>") && !table.contains('\u{1b}'), "{table}");
}
