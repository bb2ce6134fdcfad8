//! The three forms of a report.
use super::*;
use crate::compare::{answer, difference};

fn report(text: &str) -> Report {
    let range = Range { start_ms: 1_800_000_000_000, end_ms: 1_800_000_060_000 };
    let question = Question::new(Language::Metrics, text.into(), range, Some(60_000));
    let [old, trine] = ["1", "0"].map(|value| {
        let series = serde_json::json!({"metric": {"__name__": text}, "values": [[1.8e9, value], [1.8e9 + 60.0, "1"]]});
        let body = serde_json::json!({"data": {"resultType": "matrix", "result": [series]}});
        answer::read(body.to_string().as_bytes(), &question, &[]).unwrap()
    });
    let difference = difference::first(&old, &trine, 0.0);
    let outcome =
        Outcome { difference, old_ms: Some(4.5), trine_ms: Some(1.5), ..Outcome::new(Verdict::Different, None) };
    let queries = vec![
        Entry::asked(text.into(), &question, outcome.into()),
        Entry::unasked(text.into(), text, Rc::new(Skip::Failed(text.into()).into())),
    ];
    let mut report = Report::new(range, 1e-9, vec![text.into()], vec![text.into()]);
    report.systems.push(System { name: "Prometheus", url: text.into(), version: Some(text.into()) });
    report.add(Source {
        file: text.into(),
        title: text.into(),
        variables: [(text.into(), text.into())].into(),
        queries,
    });
    report
}

#[test]
fn the_json_is_that_of_version_1() {
    let fixture: serde_json::Value = serde_json::from_str(include_str!("v1.json")).unwrap();
    assert_eq!(serde_json::json!(report("up")), fixture);
}

#[test]
fn texts_of_users_stay_text() {
    let report = report("<script>&\u{1b}[2J");
    let page = Html(&report).to_string();
    assert!(page.contains("&lt;script&gt;&amp;") && !page.contains("<script") && page.contains("<svg"), "{page}");
    let table = report.table();
    assert!(table.contains("<script>") && !table.contains('\u{1b}'), "{table}");
}
