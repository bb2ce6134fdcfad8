//! Stages that are refused, with their lines.
use super::*;

#[test]
fn a_stage_that_cannot_run_is_refused_by_line() {
    for (stage, expected) in [
        ("regex: {}", "stage regex: `expression` is missing"),
        ("regex:", "stage regex: `expression` is missing"),
        ("multiline: {firstline: '('}", "`firstline` is no regular expression"),
        ("multiline: {firstline: a, max_wait_time: 5}", "`max_wait_time` is \"5\", but must be a duration"),
        ("json: {expressions: {a: 'lower(b)'}}", "the function `lower` is unknown"),
        ("labels: {1st: }", "\"1st\" is no name of a label"),
        ("labeldrop: []", "the stage is empty"),
        ("template: {source: a, template: '{{ bcrypt .a }}'}", "function \"bcrypt\" not defined; the agent lacks"),
        ("timestamp: {source: a, format: Unix, location: Nowhere}", "`location` is \"Nowhere\""),
        ("match: {selector: '{a=\"b\"} | json', action: drop}", "only label matchers and line filters"),
        ("match: {selector: '{a=\"b\"}', action: drop, stages: [cri: ]}", "runs no `stages`"),
        ("metrics: {a: {type: Counter, config: {action: set}}}", "inc or add"),
        ("metrics: {a: {type: Histogram, config: {buckets: [2, 1]}}}", "rising numbers"),
        ("metrics: {a-b: {type: Gauge, config: {action: set}}}", "no name of a metric"),
        ("geoip: {db: no-such.mmdb, source: a, db_type: asn}", "read the MaxMind database no-such.mmdb"),
        ("limit: {rate: 1}", "`rate` and `burst`"),
    ] {
        let text = format!("- cri:\n- match:\n    selector: '{{a=\"b\"}}'\n    stages:\n      - {stage}\n");
        let stages: Vec<StageConfig> = trine_query::go::yaml::read(&text).unwrap();
        let error = Pipeline::new(&stages, "shop", &Registry::silent()).unwrap_err().to_string();
        assert!(error.starts_with("line 5: ") && error.contains(expected), "{error}");
    }
}

#[test]
fn an_item_that_is_no_stage_is_refused_by_line() {
    for (stage, expected) in [
        ("regexp: {expression: a}", "did you mean \"regex\"?"),
        ("{json: , expressions: {a: }}", "`expressions` stands beside the stage `json`"),
        ("{}", "names no stage"),
        ("static_labels: {build: 1.10}", "put the value in quotes"),
        ("drop: {longer_than: big}", "\"big\" is no size"),
    ] {
        let error = trine_query::go::yaml::read::<Vec<StageConfig>>(&format!("- cri:\n- {stage}\n")).unwrap_err();
        assert!(error.line == 2 && error.message.contains(expected), "{stage}: {error}");
    }
}

#[test]
fn an_unknown_key_inside_a_stage_is_a_warning_with_its_line() {
    let mut bench = Bench::new("- cri:\n- regex: {Expression: '(?P<a>.)', sorce: b}\n- labels: {a: }");
    assert_eq!(bench.feed(["x"]).streams(), ["a=x,job=shop"]);
    let expected = "job shop: line 2: stage regex ignores an unknown key \"sorce\", did you mean \"source\"?";
    assert_eq!(bench.board.status().problems, [expected]);
}
