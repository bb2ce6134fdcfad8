//! A failed, partial or cut answer never counts as equal, and each side gets only its own credentials.
use serde_json::{Value, json};
use trine_query::traceql::ROOT_MISSING;
use trine_test_kit::{Cluster, now_ms};

use super::data::{Data, RANGE_MS, counter, labels};
use super::stack::{prometheus, queries};
use crate::switching::source::{Answer, Fault, Request, Source, assert_has, run, trine};

fn warn(answer: &mut Answer) {
    answer.body.splice(1..1, *br#""warnings":["a store is down"],"#);
}

#[tokio::test]
async fn a_failed_or_partial_answer_is_never_equal() {
    let cluster = Cluster::one(&[]).await;
    let (http, _prometheus) = prometheus(&cluster).await;
    let series =
        counter(&labels(&[("__name__", "up"), ("job", "a")]), now_ms() / RANGE_MS * RANGE_MS - 3 * RANGE_MS, 1.0);
    let data = Data { series: vec![series], ..Data::default() };
    data.write_series(&http, "").await;
    data.write_series(&cluster.http, "new").await;
    let [old, new] = [Source::before(http.base()).await, Source::before(&cluster.url).await];
    let job = json!({"name": "job", "type": "query", "query": "label_values(up, job)"});
    let dashboard = json!({"panels": [{"targets": [{"expr": "up{job=\"$job\"}"}]}], "templating": {"list": [job]}});
    std::fs::write(cluster.dir().join("a.json"), dashboard.to_string()).unwrap();
    std::fs::write(cluster.dir().join("token"), "old-secret\n").unwrap();
    let compare = async |more: &str, status: i32| {
        let sides = format!("--url {} --tenant new --old-prometheus {} --old-token-file token", new.url, old.url);
        let mut command = trine(cluster.dir(), &format!("compare {sides} --dashboards a.json --json{more}"));
        command.env("TRINE_TOKEN", "new-secret");
        run(command, status).await
    };

    assert_has(&compare("", 0).await, &[r#""equal": 1"#, r#""passed": true"#]);
    for (source, token, tenant) in [(&old, "Bearer old-secret", None), (&new, "Bearer new-secret", Some("new"))] {
        for request in source.requests() {
            assert_eq!((request.header("authorization"), request.header("x-scope-orgid")), (Some(token), tenant));
        }
    }
    assert_has(&compare(" --var job=b", 1).await, &[r#""empty": 1"#, "no query found data"]);
    assert_has(&compare(" --var jbo=b", 2).await, &["--var jbo"]);
    assert_has(&compare(" --rules absent.yml", 1).await, &[r#""equal": 1"#, "read absent.yml"]);

    let half: fn(&mut Answer) = |answer| answer.headers = vec![("x-trine-completeness".into(), "2/4".into())];
    for (sources, path, fault, verdict, part) in [
        (&[&old][..], "/query", Fault::Edit(warn), "skipped", "a store is down"),
        (&[&old], "/label", Fault::Edit(warn), "skipped", "a store is down"),
        (&[&new], "/label", Fault::Edit(half), "skipped", "only 2/4 shards"),
        (&[&old], "/query", Fault::Cut, "skipped", &old.url),
        (&[&old], "/query", Fault::Status(401, "bad old-secret".into()), "skipped", "bad <secret>"),
        (&[&new], "/query", Fault::Edit(half), "skipped", "only 2/4 shards"),
        (&[&new], "/query", Fault::Status(422, "too many".into()), "different", "only Trine refuses"),
        (&[&old, &new], "/query", Fault::Status(500, "broken".into()), "skipped", "broken"),
        (&[&old, &new], "/query", Fault::Status(200, "{}".into()), "skipped", "unknown form"),
    ] {
        let rule = move |request: &Request| request.target.contains(path).then(|| fault.clone());
        sources.iter().for_each(|source| source.fault(rule.clone()));
        let entry = queries(&compare("", 1).await).remove(0);
        assert!(entry["verdict"] == verdict && entry["failed"] == (verdict == "skipped"), "{entry}");
        assert_has(&entry.to_string(), &[part]);
        sources.iter().for_each(|source| source.heal());
    }

    // Equal answers prove too little while the data of a selector is unknown.
    std::fs::write(cluster.dir().join("a.txt"), "sum(up)").unwrap();
    new.fault(|request| request.target.contains("__name__").then(|| Fault::Status(422, "too many".into())));
    assert_has(&compare(" --queries a.txt", 1).await, &["the data of up is not compared", r#""failed": 1"#]);
}

/// A system that makes its own choice among equal values, and among the traces of a full page.
fn choosing(request: &Request, side: i64) -> Answer {
    let number = |name| request.parameter(name).unwrap().parse::<i64>().unwrap();
    let traces = |count: i64| {
        let trace = |n: i64| json!({"traceID": (n + side * i64::from(count > 1000)).to_string()});
        json!({"traces": (0..count.min(1000)).map(trace).collect::<Value>()})
    };
    let series = |pods: &[i64]| {
        let series = pods.iter().map(|pod| json!({"metric": {"pod": pod.to_string()}, "values": [[1, "1"]]}));
        json!({"data": {"resultType": "matrix", "result": series.collect::<Value>()}})
    };
    let body = match request.parameter("q").or(request.parameter("query")).unwrap_or_default().as_str() {
        "{.steady}" => traces(number("end") - number("start")),
        "{.crowd}" => traces(2000),
        "{.lost}" => traces(2000 * (1 - side)),
        "topk(1, up)" => series(&[side]),
        _ => series(&[0, 1]),
    };
    Answer { status: 200, headers: Vec::new(), body: body.to_string().into() }
}

#[tokio::test]
async fn a_free_choice_is_no_difference_and_a_closed_system_is_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let old = Source::answering(|request| choosing(request, 0)).await;
    let new = Source::answering(|request| choosing(request, 1)).await;
    let compare = async |lines: &str| {
        std::fs::write(dir.path().join("a.txt"), lines).unwrap();
        let line =
            format!("compare --url {} --old-tempo {1} --old-prometheus {1} --queries a.txt --json", new.url, old.url);
        queries(&run(trine(dir.path(), &line), 1).await)
    };
    let found = compare("{.steady}\n{.crowd}\n{.lost}\ntopk(1, up)\n{app=\"a\"}").await;
    let expected = [
        ["equal", "compared the last 15m"],
        ["skipped", "both pages are full"],
        [r#""failed":true"#, "only the old system finds 1000"],
        ["different_on_purpose", "equal values"],
        ["skipped", "LogQL needs --from-loki"],
    ];
    expected.iter().enumerate().for_each(|(index, parts)| assert_has(&found[index].to_string(), parts));

    new.requests();
    new.fault(|_| Some(Fault::Status(403, "closed".into())));
    let found = compare(&(0..20).map(|n| format!("up > {n}\n")).collect::<String>()).await;
    assert_eq!(
        (
            found.iter().filter(|entry| entry["failed"] == true).count(),
            new.requests().iter().filter(|request| !request.target.ends_with("buildinfo")).count()
        ),
        (20, 5)
    );
}

/// Answers with the known differences that the planted data lacks. The side 0 is the old system.
fn departing(request: &Request, side: usize) -> Answer {
    let series = |labels: Value, value: usize| json!({"data": {"resultType": "vector", "result": [{"metric": labels, "value": [1, value]}]}});
    let traces =
        |count: usize| json!({"traces": vec![json!({"traceID": "1", "rootServiceName": ROOT_MISSING}); count]});
    let query = request.parameter("q").or(request.parameter("query")).unwrap_or_default();
    let estimate = usize::from(side == 0 && (query.contains("approx") || query.contains("sample")));
    let body = match query.as_str() {
        "{} > {}" | "{.x}" => traces(side),
        "{.x = nil}" => traces(1 - side),
        "{}" => traces(1),
        _ if query.contains("rate()") => json!({"series": [{"samples": [{"value": estimate}]}]}),
        _ if query.contains("drop") && side == 1 => series(json!({"b": ""}), 0),
        _ => series(json!({}), estimate),
    };
    Answer { status: 200, headers: Vec::new(), body: body.to_string().into() }
}

#[tokio::test]
async fn a_known_difference_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let old = Source::answering(|request| departing(request, 0)).await;
    let new = Source::answering(|request| departing(request, 1)).await;
    let cases = [
        ("{} > {}", "without a root"),
        ("{.x = nil}", "Tempo finds every span"),
        ("{} | rate() with(sample=true)", "estimates"),
        (r#"approx_topk(1, rate({a="b"}[1m]))"#, "estimates"),
        (r#"rate({a="b"} | drop a [1m])"#, "labels without a value"),
        ("{.x}", r#""verdict":"different""#),
    ];
    std::fs::write(dir.path().join("a.txt"), cases.map(|case| case.0).join("\n")).unwrap();
    let line = format!("compare --url {} --old-tempo {1} --old-loki {1} --queries a.txt --json", new.url, old.url);
    let found = queries(&run(trine(dir.path(), &line), 1).await);
    cases.iter().enumerate().for_each(|(index, (_, part))| assert_has(&found[index].to_string(), &[part]));
}
