//! Dashboards of each age become the requests that Grafana makes.
use std::time::Duration;

use futures::FutureExt;

use super::*;
use crate::SignIn;
use crate::client::remote::Remote;
use crate::compare::input::Input;
use crate::compare::interval::Timing;
use crate::compare::question::Skip;
use crate::compare::sheet::Options;
use crate::compare::side::{Side, Sides};
use crate::compare::variables::resolve;
use crate::import::mutation::mutations;
use crate::transfer::Range;

const CLASSIC: &str = include_str!("classic.json");
const RESOURCE: &str = include_str!("resource.json");

/// There is no old system, so nothing is sent.
fn sides() -> Sides {
    let trine = Remote::trine("trine.invalid", &SignIn::default(), None, Duration::ZERO).unwrap();
    Sides { old: Vec::new(), trine: Side::new(trine) }
}

fn sheets(text: &str) -> Vec<Sheet> {
    let mut found = Vec::new();
    find_in_text(text, &mut found);
    found.into_iter().flatten().collect()
}

fn requests(sheet: &Sheet, sides: &Sides) -> Vec<String> {
    let timing = Timing { range: Range { start_ms: 0, end_ms: 3_600_000 }, scrape_ms: 15_000 };
    let (values, _) = resolve(&sheet.variables, &[], sides, timing).now_or_never().unwrap();
    let mut lines = Vec::new();
    for target in &sheet.targets {
        for values in values.repeated(&target.repeats) {
            let request = match target.question(&values, timing) {
                Ok(question) => format!("{} {:?} {}", question.language.name(), question.kind, question.text),
                Err(Skip::Unfit(reason) | Skip::Failed(reason)) => reason,
            };
            lines.push(format!("{}: {request}", values.fill_plain(&target.name)));
        }
    }
    lines
}

#[test]
fn the_classic_schema_gives_grafanas_requests() {
    let expected = [
        "Old: PromQL Steps { step_ms: 120000 } rate(a[2m])",
        r#"Pod a: PromQL Instant {pod="a"}"#,
        r#"Pod b,c: PromQL Instant {pod="b,c"}"#,
        "Mixed (A): PromQL Steps { step_ms: 60000 } rate(a[4m])",
        "Mixed (A): PromQL Instant rate(a[4m])",
        r#"Mixed (B): LogQL Steps { step_ms: 30000 } rate({pod=~"a|b,c"} |= `oops` [30s])"#,
        "Mixed (C): Grafana evaluates this expression itself",
        "Mixed (E): the data source has the type mysql, so $team has no value; use --var team=VALUE",
        r#"Shared: PromQL Steps { step_ms: 15000 } up{zone="eu"}"#,
        "Elsewhere: the file lacks this library panel; export the dashboard for another instance",
        r#"Traces (1): TraceQL Search { trace:id = "8f3c" }"#,
        r#"Traces (2): TraceQL Search {(resource.service.name="a" || resource.service.name="b") && status=error}"#,
        "annotation Deploys: PromQL Steps { step_ms: 300000 } deploys",
    ];
    assert_eq!(requests(&sheets(CLASSIC)[0], &sides()), expected);
}

#[test]
fn the_schema_v2_gives_grafanas_requests() {
    let sheet = &sheets(RESOURCE)[0];
    let expected = ["b", "c"].map(|pod| format!(r#"Pod {pod}: PromQL Steps {{ step_ms: 30000 }} {{app="shop"}}"#));
    assert_eq!(requests(sheet, &sides()), expected);
    assert!(matches!(&sheet.variables[1].options, Options::Query(query) if query == r#"label_values({a="b"}, app)"#));
}

#[test]
fn panels_for_victoriametrics_have_promql() {
    let text = r#"{"templating": {"list": [{"name": "ds", "type": "datasource", "query": "victoriametrics-datasource"}]},
        "panels": [{"title": "A", "datasource": {"type": "victoriametrics-metrics-datasource"},
        "targets": [{"expr": "a", "instant": true}, {"datasource": "$ds", "expr": "b", "instant": true}]}]}"#;
    assert_eq!(requests(&sheets(text)[0], &sides()), ["A (1): PromQL Instant a", "A (2): PromQL Instant b"]);
}

#[test]
fn files_are_read_as_people_save_them_and_a_bad_one_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let windows = format!("\u{feff}{}", CLASSIC.replace('\n', "\r\n"));
    let map =
        format!("kind: Service\n---\nkind: ConfigMap\ndata:\n  a.json: |\n    {}", CLASSIC.replace('\n', "\n    "));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files = [("a.JSON", windows.as_bytes()), ("b.json", &wide), ("c.yaml", map.as_bytes())];
    let others = [("cut.json", &CLASSIC.as_bytes()[..50]), ("README.md", b"{"), ("providers.yml", b"providers: []")];
    files.iter().chain(&others).for_each(|(name, bytes)| std::fs::write(dir.path().join(name), bytes).unwrap());
    std::os::unix::fs::symlink(".", dir.path().join("circle")).unwrap();
    let input = Input::read(&[dir.path().into(), dir.path().join("providers.yml")], &[], &[]).unwrap();
    let sides = sides();
    let read: Vec<_> = input.sheets.iter().map(|sheet| requests(sheet, &sides)).collect();
    assert_eq!(read, vec![requests(&sheets(CLASSIC)[0], &sides); 3]);
    let [cut, other] = input.problems.as_slice() else { panic!("{:?}", input.problems) };
    assert!(cut.contains("cut.json: bad JSON") && cut.contains("line 2"), "{cut}");
    assert!(other.contains("providers.yml has no dashboards"), "{other}");
}

#[test]
fn mutated_dashboards_cause_no_panic() {
    let sides = sides();
    for whole in [CLASSIC, RESOURCE] {
        let read = mutations(whole.as_bytes()).flat_map(|bytes| sheets(&String::from_utf8_lossy(&bytes)));
        assert!(read.flat_map(|sheet| requests(&sheet, &sides)).count() > 0);
    }
}
