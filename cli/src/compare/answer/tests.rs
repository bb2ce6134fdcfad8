//! Answers are equal if they mean the same, and never if one is partial.
use super::*;
use crate::compare::difference::first;
use crate::import::mutation::mutations;
use crate::transfer::Range;

/// A query and its answer.
type Sample = (&'static str, &'static str);

const MATRIX: Sample = (
    "up",
    r#"{"status":"success","data":{"resultType":"matrix","result":[
    {"metric":{"a":"b","replica":"r1"},"values":[[1,"100"],[2.5,"NaN"],[3,"+Inf"]]},
    {"metric":{},"histograms":[[1,{"count":"9","sum":"4","buckets":[[0,"0.5","1","7"]]}]]}]}}"#,
);
const STREAMS: Sample = (
    r#"{a="b"}"#,
    r#"{"data":{"result":[{"stream":{"a":"b","replica":"r1"},"values":[["1700000000000000001","x"],["5","y"]]}],
    "resultType":"streams"}}"#,
);
const SEARCH: Sample = (
    "{}",
    r#"{"traces":[{"traceID":"1f","startTimeUnixNano":"12","spanSets":[{"spans":[{"spanID":"0a"}],"matched":1}]}],
    "metrics":{"completedJobs":2,"totalJobs":2}}"#,
);
const COUNTS: Sample = (
    "{} | rate()",
    r#"{"series":[{"labels":[{"key":"p","value":{"doubleValue":1}}],"samples":[{"timestampMs":"1000"}]}]}"#,
);

fn answer(query: &str, body: &[u8]) -> Result<Answer, Flaw> {
    let question = Question::new(Language::guess(query), query.into(), Range { start_ms: 0, end_ms: 9000 }, Some(1000));
    read(body, &question, &["replica".into()])
}

#[test]
fn only_the_meaning_of_a_complete_answer_counts() {
    for ((query, body), from, to, expected) in [
        (MATRIX, "100", "100.00000001", "equal"),
        (MATRIX, "100", "100.000001", "different"),
        (MATRIX, "NaN", "0", "different"),
        (MATRIX, "+Inf", "1e308", "different"),
        (MATRIX, "+Inf", "-Inf", "different"),
        (MATRIX, "2.5", "2.501", "different"),
        (MATRIX, "7", "8", "different"),
        (MATRIX, "0.5", "0.25", "different"),
        (MATRIX, "r1", "r2", "equal"),
        (MATRIX, r#""data""#, r#""warnings":["PromQL warning: odd"],"data""#, "equal"),
        (MATRIX, r#""data""#, r#""warnings":["a store is down"],"data""#, "failed"),
        (MATRIX, r#""data""#, r#""isPartial":true,"data""#, "failed"),
        (MATRIX, r#""result""#, r#""other""#, "failed"),
        (STREAMS, "r1", "r2", "equal"),
        (STREAMS, "001", "002", "different"),
        (STREAMS, r#"["5","y"]"#, r#"["5","y"],["5","y"]"#, "different"),
        (SEARCH, "1f", "001f", "equal"),
        (SEARCH, "0a", "0b", "different"),
        (SEARCH, r#""totalJobs":2"#, r#""totalJobs":3"#, "failed"),
        (COUNTS, ":1}", ":1.0}", "equal"),
        (COUNTS, r#""1000""#, r#""1000","value":0"#, "equal"),
        (COUNTS, r#""1000""#, r#""1000","value":1"#, "different"),
        (COUNTS, r#""series""#, r#""status":"PARTIAL","series""#, "failed"),
        (COUNTS, "series", "login", "failed"),
    ] {
        assert!(body.contains(from), "{from}");
        let whole = answer(query, body.as_bytes()).unwrap();
        let changed = answer(query, body.replace(from, to).as_bytes());
        let found = changed.map_or("failed", |changed| first(&whole, &changed, 1e-9).map_or("equal", |_| "different"));
        assert_eq!(found, expected, "{from} as {to}");
    }
}

#[test]
fn mutated_answers_are_refused_or_equal_themselves() {
    for (query, body) in [MATRIX, STREAMS, SEARCH, COUNTS] {
        let whole = answer(query, body.as_bytes()).unwrap();
        let read: Vec<_> = mutations(body.as_bytes()).filter_map(|bytes| answer(query, &bytes).ok()).collect();
        assert!(read.iter().all(|answer| first(answer, answer, 0.0).is_none()));
        assert!(read.iter().filter_map(|answer| first(&whole, answer, 0.0)).count() > 0);
    }
}
