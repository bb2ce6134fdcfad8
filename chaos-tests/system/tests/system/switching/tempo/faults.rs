//! A Tempo that limits, throttles or answers in part is never taken for complete.
use opentelemetry_proto::tonic::trace::v1::Span;
use trine_test_kit::now_ms;

use super::data::{NS, Part, lasting, names, pair, shop, span, stored};
use super::model::Model;
use super::{import, limit_pages, number};
use crate::switching::source::{Answer, Fault, Source, assert_has, counts_by_day, keeping_node, run, trine};

/// 2026-01-01T00:00:00Z.
const START_S: u64 = 1_767_225_600;
const HOUR: &str = "--start 2026-01-01T00:00:00Z --end 2026-01-01T01:00:00Z";
/// The second of trace 0x14.
const SECOND: &str = "--start 2026-01-01T00:20:00Z --end 2026-01-01T00:20:00.";

fn minute_ns(minute: u64) -> u64 {
    (START_S + 60 * minute) * NS
}

/// Traces 1 to 50, each in the minute of its number.
fn steady() -> Vec<Part> {
    (1..=50).map(|n| shop([span(n, 1, minute_ns(n) + 1)])).collect()
}

async fn export(source: &Source, status: i32) -> String {
    let dir = tempfile::tempdir().unwrap();
    run(trine(dir.path(), &format!("export --signal traces --url {} {HOUR} --output out", source.url)), status).await
}

fn replace(answer: &mut Answer, old: &str, new: &str) {
    answer.body = String::from_utf8_lossy(&answer.body).replace(old, new).into();
}

#[tokio::test]
async fn a_page_that_stays_full_is_named() {
    let node = keeping_node().await;
    let crowd = (100..200).map(|n| Part { service: "cart", spans: vec![span(n, 1, minute_ns(20) + n)] });
    let parts: Vec<Part> = crowd.chain(steady()).collect();
    let refusing = Model::of(parts.clone()).serve().await;
    limit_pages(&refusing, 32);
    let mut silent = Model::of(parts.clone());
    silent.hidden_limit = 32;
    for (tenant, source) in [("refusing", &refusing), ("silent", &silent.serve().await)] {
        let text = run(import(&node, source, &format!("--tenant {tenant} {HOUR}")), 1).await;
        assert_has(&text, &[&format!("not read: {SECOND}999Z"), "stays full", "max_result_limit"]);
        let found = stored(&node, tenant, START_S).await;
        assert!(found.len() == 50 + 32 && names(&steady()).iter().all(|name| found.contains(name)), "{found:?}");
        assert_has(&export(source, 1).await, &[SECOND, "stays full"]);
    }
    refusing.heal();
    run(import(&node, &refusing, &format!("--tenant refusing {SECOND}999Z")), 0).await;
    assert_eq!(stored(&node, "refusing", START_S).await, names(&parts));
}

#[tokio::test]
async fn partial_answers_are_named_and_the_rest_is_stored() {
    let node = keeping_node().await;
    let source = Model::of(steady()).serve().await;
    let searches = [
        (Fault::Edit(|answer| replace(answer, "\"totalJobs\":3", "\"totalJobs\":4")), "not all jobs", 50),
        (Fault::Edit(|answer| replace(answer, "\"14\"", "\"../14\"")), "not hexadecimal", 49),
        (Fault::Edit(|answer| answer.body = b"{}".into()), "lacks the statistics", 49),
        (Fault::Status(422, "damaged block".into()), "damaged block", 49),
    ];
    let lookups = [
        (Fault::Edit(|answer| answer.body.extend(b"\x18\x01\x22\x09too large")), "too large", 50),
        (Fault::Edit(|answer| answer.body = b"\x0a\x00\x12\x00".into()), "it has no spans", 49),
        (Fault::Edit(|answer| answer.body.extend(b"\x0a\x04\x0a\x02\x12\x09")), "failed to decode", 50),
        (Fault::Status(500, "damaged block".into()), "trace 14: ", 49),
        (Fault::Cut, "is incomplete", 49),
    ];
    let cases = searches.map(|case| (true, case)).into_iter().chain(lookups.map(|case| (false, case)));
    for (tenant, (is_search, (fault, reason, count))) in cases.enumerate() {
        source.fault(move |request| {
            let seconds = number(request, "start")..number(request, "end");
            let is_hit = if is_search { seconds.contains(&(START_S + 1200)) } else { request.target.ends_with("/14") };
            is_hit.then(|| fault.clone())
        });
        let text = run(import(&node, &source, &format!("--tenant t{tenant} {HOUR}")), 1).await;
        assert_has(&text, &[&format!("not read: {SECOND}"), reason]);
        assert_eq!((text.matches("not read: ").count(), counts_by_day(&text)), (1, vec![[count; 2]]), "{text}");
        assert_has(&export(&source, 1).await, &[SECOND, reason]);
    }

    // Half an hour that fails is one gap, and costs far fewer searches than it has seconds.
    source.requests();
    source.fault(|request| {
        let is_hit = number(request, "end") > START_S + 600 && number(request, "start") < START_S + 2400;
        is_hit.then(|| Fault::Status(422, "damaged block".into()))
    });
    let text = run(import(&node, &source, HOUR), 1).await;
    assert_has(&text, &["not read: --start 2026-01-01T00:10:00Z --end 2026-01-01T00:40:", " and 19 spans"]);
    assert!(source.requests().len() < 150);
}

#[tokio::test]
async fn throttling_short_ranges_and_long_or_large_traces_lose_nothing() {
    let node = keeping_node().await;
    let large = |n| Span {
        attributes: vec![pair("a", &"a".repeat(40_000)), pair("b", &"b".repeat(40_000))],
        ..span(61, n, minute_ns(9))
    };
    // Searches find the long trace only in its last minutes.
    let more = [shop([lasting(span(60, 1, minute_ns(1)), 3000)]), shop(Vec::from_iter((1..=90).map(large)))];
    let parts = [&steady()[..], &more].concat();
    let source = Model::of(parts.clone()).serve().await;
    let mut count = 0;
    source.fault(move |request| {
        count += 1;
        let is_long = number(request, "end") - number(request, "start") > 600;
        if count % 9 == 0 {
            Some(Fault::Throttle)
        } else {
            is_long.then(|| Fault::Status(400, "range too long".into()))
        }
    });
    let text = run(import(&node, &source, &format!("--tenant a {HOUR}")), 0).await;
    assert_eq!(counts_by_day(&text), [[141; 2]]);
    assert_eq!(stored(&node, "a", START_S).await, names(&parts));

    // The export saves its position beside the large trace, while the long one waits for its turn.
    let export = || trine(node.dir(), &format!("export --signal traces --url {} {HOUR} --output out", source.url));
    source.fault(|request| request.target.ends_with("/3").then(|| Fault::Status(403, "no".into())));
    run(export(), 1).await;
    source.heal();
    assert_has(&run(export(), 0).await, &["continuing", "exported 52 traces with 141 spans"]);
}

#[tokio::test]
async fn the_counts_show_spans_that_the_cluster_lacks() {
    let node = keeping_node().await;
    let source = Model::of(steady()).serve().await;
    let gate = Source::before(&node.url).await;
    // The gate swallows the first write, and refuses to count more than ten minutes at a time.
    let mut swallow = Some(Fault::Status(200, String::new()));
    gate.fault(move |request| match request.method.as_str() {
        "POST" => swallow.take(),
        _ => (number(request, "end") - number(request, "start") > 600 * NS)
            .then(|| Fault::Status(400, "too long".into())),
    });
    let command = || import(&node, &source, &format!("--tenant a --url {} {HOUR}", gate.url));
    let text = run(command(), 1).await;
    assert_eq!(counts_by_day(&text), [[50, stored(&node, "a", START_S).await.len() as u64]]);
    assert_eq!(counts_by_day(&run(command(), 0).await), [[50; 2]]);
}

#[tokio::test]
async fn equal_counts_prove_nothing_if_tempo_lists_more() {
    let node = keeping_node().await;
    let source = Model::of(steady()).serve().await;
    let nothing = || Fault::Status(200, r#"{"metrics":{}}"#.into());
    source.fault(move |request| request.parameter("q").map(|_| nothing()));
    let text = run(import(&node, &source, HOUR), 1).await;
    assert_eq!(counts_by_day(&text), [[0; 2]]);
    assert_has(&text, &["not proven: ", "Tempo lists services, but its searches return no trace"]);

    source.fault(move |request| request.parameter("q").filter(|query| query == "{}").map(|_| nothing()));
    assert_has(&run(import(&node, &source, HOUR), 1).await, &["Trine lacks the trace ", "the service \"shop\""]);
}

#[tokio::test]
async fn a_search_that_keeps_the_server_busy_is_halved() {
    let node = keeping_node().await;
    let source = Model::of(steady()).serve().await;
    for status in [429, 503] {
        source.fault(move |request| {
            let is_long = number(request, "end") - number(request, "start") > 1000;
            is_long.then(|| Fault::Status(status, "job queue full".into()))
        });
        let text = run(import(&node, &source, &format!("--tenant t{status} --from-retry 0s {HOUR}")), 0).await;
        assert!(counts_by_day(&text) == [[50; 2]] && !text.contains("warning"), "{text}");
    }

    // An outage that outlasts all halving leaves no gap. The first search only tries the query.
    let mut searches = 0..;
    source.fault(move |_| searches.next().filter(|number| (1..37).contains(number)).map(|_| Fault::Throttle));
    assert_eq!(counts_by_day(&run(import(&node, &source, &format!("--tenant outage {HOUR}")), 0).await), [[50; 2]]);
}

#[tokio::test]
async fn the_newest_traces_are_awaited() {
    let node = keeping_node().await;
    let time_s = now_ms() as u64 / 1000 - 28;
    let source = Model::of(vec![shop([span(1, 1, time_s * NS)])]).serve().await;
    assert_has(&run(import(&node, &source, &format!("--start -1h --end {time_s}")), 0).await, &[" and 1 span\n"]);
}

#[tokio::test]
async fn a_wrong_query_or_server_ends_the_import_at_once() {
    let node = keeping_node().await;
    let source = Source::before(&node.url).await;
    assert_has(&run(import(&node, &source, &format!("--match {{status {HOUR}")), 1).await, &["parse error"]);
    assert_has(&run(import(&node, &source, &format!("--match {{}} --match {{}} {HOUR}")), 2).await, &["one --match"]);
    source.fault(|_| Some(Fault::Status(200, "<html>Sign in</html>".into())));
    assert_has(&run(import(&node, &source, HOUR), 1).await, &["unknown form"]);
    assert!(source.requests().len() < 10);
}
