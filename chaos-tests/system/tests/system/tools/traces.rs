//! Traces leave by `trine export` as they came, `trine inspect` finds them in blocks, and `trine bench` asks for its own.
use std::collections::BTreeMap;
use std::process::Command;

use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, binary, now_ms, output_of};

use super::{block_files, run, text, trine};
use crate::harness::{Ids, Spans, json_of, spans_of};

/// Traces that start in one second: more than a page of the export.
const CROWD: i64 = 1_030;
/// Traces that start in the hours before, with a failed child each.
const FAILED: i64 = 30;

fn request(end_s: i64) -> Value {
    let span = |trace: i64, id: u8, start_s: i64| {
        json!({"traceId": format!("{trace:032x}"), "spanId": format!("{id:016x}"), "name": "order", "kind": 2,
            "startTimeUnixNano": format!("{start_s}000000000"), "endTimeUnixNano": format!("{}000000000", start_s + 2),
            "attributes": [{"key": "n", "value": {"intValue": trace.to_string()}}]})
    };
    let mut spans: Vec<Value> = (1..=CROWD).map(|n| span(FAILED + n, 1, end_s)).collect();
    for n in 1..=FAILED {
        let mut child = span(n, 2, end_s - 3600 * n + 1);
        child["parentSpanId"] = json!("0000000000000001");
        child["status"] = json!({"code": 2, "message": "sold out"});
        spans.extend([span(n, 1, end_s - 3600 * n), child]);
    }
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
    json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]})
}

fn decoded(bytes: &[u8]) -> BTreeMap<String, Spans> {
    spans_of(&json_of(&TracesData::decode(bytes).unwrap().resource_spans), Ids::Hex)
}

fn program() -> Command {
    Command::new(binary())
}

pub(crate) async fn check(cluster: &Cluster) {
    let request = request(now_ms() / 1000 - 10);
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", "ops")];
    cluster.http.post("/v1/traces", &headers, request.to_string().into_bytes()).await.json();
    export(cluster, spans_of(&request["resourceSpans"], Ids::Hex));
    cluster.flush().await;
    inspect(cluster);
    bench(cluster);
}

fn export(cluster: &Cluster, mut sent: BTreeMap<String, Spans>) {
    let words = ["export", "--signal", "traces", "--start", "-2d"];
    let export = |more: &[&str]| text(&run(trine(cluster, &[&words, more].concat())).stderr);
    let dir = cluster.dir().join("traces");
    let to_files = ["--output", dir.to_str().unwrap()];
    assert_eq!(export(&to_files), "exported 1060 traces with 1090 spans\n");
    assert_eq!(dir.read_dir().unwrap().count(), 1);
    assert_eq!(decoded(&std::fs::read(dir.join("traces-000001.pb")).unwrap()), sent);

    let failed = ["--match", "{ status = error }", "--to", &cluster.otlp_http, "--to-header"];
    assert_eq!(export(&[&failed[..], &["X-Scope-OrgID: copy"]].concat()), "exported 30 traces with 60 spans\n");
    let copy = program().args(words).args(["--url", &cluster.url, "--tenant", "copy"]).output().unwrap();
    sent.retain(|_, spans| spans.len() == 2);
    assert_eq!(decoded(&copy.stdout), sent);

    for (more, part) in [
        (to_files.to_vec(), "is not empty"),
        (vec!["--match", "{ status"], "parse error at line 1"),
        ([&failed[..], &["X-Scope-OrgID"]].concat(), "`Name: value`"),
        ([&failed[..], &["X-Scope-OrgID: a|b"]].concat(), "answered 40"),
    ] {
        let error = export(&more);
        assert!(error.contains(part), "{more:?}: {error}");
    }
}

fn inspect(cluster: &Cluster) {
    let mut files = Vec::new();
    block_files(cluster.data_dir(0), b"TRNR", &mut files);
    let mut longest = BTreeMap::new();
    for file in &files {
        let inspect =
            |format| output_of(program().args(["inspect", "block", "--top", "30", "--format", format]).arg(file));
        let report: Value = serde_json::from_str(&inspect("json")).unwrap();
        let Some(tenant) = report["tenants"].as_array().unwrap().iter().find(|t| t["tenant"] == "ops") else {
            continue;
        };
        let count = |name: &str| tenant["traces"][name].as_u64().unwrap();
        assert_eq!(tenant["facts"], count("count") + count("with_errors") - count("without_root"));
        let trace = &tenant["traces"]["top_by_duration"][0];
        assert!(inspect("table").contains(trace["id"].as_str().unwrap()));
        longest.insert(
            trace["duration_ns"].as_u64().unwrap(),
            json!([trace["root_service"], trace["root_name"], trace["errors"]]),
        );
    }
    assert_eq!(longest.pop_last(), Some((3_000_000_000, json!(["shop", "order", 1]))));
}

fn bench(cluster: &Cluster) {
    let flags = "bench traces --spans 4000 --connections 1 --attributes 20 --gzip --queries 1 --json --url";
    // The status is not read, because a busy machine spoils a measurement.
    let done = program().args(flags.split(' ')).arg(&cluster.url).output().unwrap();
    let report: Value = serde_json::from_slice(&done.stdout).unwrap_or_else(|_| panic!("{}", text(&done.stderr)));
    assert_eq!(report["runs"][0]["sent"]["facts"], report["load"]["facts"]);
    let queries = report["runs"][0]["queries"].as_array().unwrap();
    let empty: Vec<&Value> = queries.iter().filter(|query| query["results"] == 0).map(|query| &query["name"]).collect();
    assert_eq!(empty, ["rare attribute", "value that does not exist"]);
    assert_eq!(queries.len(), 12);
}
