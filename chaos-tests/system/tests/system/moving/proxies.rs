//! Imports and exports through Debian's nginx, which limits the size of a request and serves the node below a path.
use std::fmt::Write;
use std::path::Path;

use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, TracesData};
use prost::Message;
use serde_json::json;
use trine_test_kit::{Cluster, Program, now_ms};
use xxhash_rust::xxh3::xxh3_128;

use super::data::HOUR_MS;
use super::{assert_has, run, trine};
use crate::harness::start_nginx;

/// Serves the node below `/trine` with the default limit of 1 MiB, and below `/small` with a lower one.
async fn proxy(node: &Cluster) -> (String, Program) {
    let (url, log) = (&node.url, node.dir().join("access.log"));
    let directives = format!(
        "access_log {}; location / {{ return 404; }} location /trine/ {{ proxy_pass {url}/; }} \
         location /small/ {{ client_max_body_size 100k; proxy_pass {url}/; }} \
         location = /ingest {{ proxy_pass {url}/loki/api/v1/push; }} \
         location /guarded {{ return 302 /login; }} location /login {{ return 200 '<title>Sign in</title>'; }}",
        log.display()
    );
    let (http, nginx) = start_nginx(&directives, node.dir()).await;
    (http.base().to_owned(), nginx)
}

/// A text of 320 characters that cannot be compressed.
fn noise(number: u64) -> String {
    (0..10).map(|part: u64| format!("{:032x}", xxh3_128(&(number * 10 + part).to_le_bytes()))).collect()
}

fn log_line(time_ms: i64, line: &str) -> String {
    let timestamp = jiff::Timestamp::from_millisecond(time_ms).unwrap().to_string();
    format!("{}\n", json!({"timestamp": timestamp, "labels": {"service_name": "shop"}, "line": line}))
}

/// Each signal has more than 1 MiB, and all spans are in one group.
fn write_files(dir: &Path, start_ms: i64) {
    std::fs::create_dir(dir).unwrap();
    let mut samples = String::new();
    for number in 0..4000 {
        writeln!(samples, "load{{id=\"{}\"}} {number} {}", noise(number), start_ms / 1000).unwrap();
    }
    std::fs::write(dir.join("a.om"), samples + "# EOF\n").unwrap();
    let lines: String = (0..12_000).map(|number| log_line(start_ms + number as i64, &noise(number))).collect();
    std::fs::write(dir.join("b.jsonl"), lines).unwrap();
    let span = |number: u64| Span {
        trace_id: u128::from(number / 100 + 1).to_be_bytes().into(),
        span_id: (number + 1).to_be_bytes().into(),
        name: "pay".into(),
        trace_state: format!("a={}", noise(number)),
        start_time_unix_nano: (start_ms as u64 + number) * 1_000_000,
        end_time_unix_nano: (start_ms as u64 + number + 1) * 1_000_000,
        ..Span::default()
    };
    let scope_spans = vec![ScopeSpans { spans: (0..4200).map(span).collect(), ..ScopeSpans::default() }];
    let traces = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] };
    std::fs::write(dir.join("c.pb"), traces.encode_to_vec()).unwrap();
}

#[tokio::test]
async fn all_signals_pass_the_default_limit_of_nginx_and_a_lower_one() {
    let node = Cluster::one(&["cluster.shards=1"]).await;
    let (proxy, _nginx) = proxy(&node).await;
    let dir = node.dir();
    write_files(&dir.join("in"), now_ms() - HOUR_MS);
    let export = async |tenant: &str, more: &str| {
        let line = format!("export --signal all --start -2h --url {proxy}/trine --tenant {tenant} {more}");
        let counts = ["4000 samples", "exported 12000 lines", "exported 42 traces with 4200 spans"];
        assert_has(&run(trine(dir, &line), 0).await, &counts);
    };
    let refusals = || std::fs::read_to_string(dir.join("access.log")).unwrap().matches("\" 413 ").count();

    for path in ["trine", "small"] {
        let text = run(trine(dir, &format!("import in --full-speed --url {proxy}/{path} --tenant {path}")), 0).await;
        assert_eq!(text, "imported 4000 samples, 0 exemplars, 12000 lines and 4200 spans\n");
        export(path, &format!("--to {proxy}/{path} --to-header X-Scope-OrgID:{path}-copy")).await;
        // The senders remember the limit, or there would be hundreds of refusals.
        let expected = if path == "trine" { 0..1 } else { 4..40 };
        assert!(expected.contains(&refusals()), "{} refusals below /{path}", refusals());
    }
    export("trine-copy", "--output whole").await;
    export("small-copy", "--output halved").await;
    for file in ["metrics.om", "logs.jsonl", "traces/traces-000001.pb"] {
        let [whole, halved] = ["whole", "halved"].map(|name| std::fs::read(dir.join(name).join(file)).unwrap());
        assert!(whole == halved, "{file} differs");
    }
}

#[tokio::test]
async fn a_record_that_is_too_large_and_a_wrong_path_are_named() {
    let node = Cluster::one(&["cluster.shards=1"]).await;
    let (proxy, _nginx) = proxy(&node).await;
    let command = async |line: String, status| run(trine(node.dir(), &line), status).await;
    let time_ms = now_ms() - HOUR_MS;
    let lines = [log_line(time_ms, "a"), log_line(time_ms + 1, &"b".repeat(150_000)), log_line(time_ms + 2, "c")];
    std::fs::write(node.dir().join("in.jsonl"), lines.concat()).unwrap();
    let text = command(format!("import in.jsonl --url {proxy}/small"), 1).await;
    assert_has(&text, &[" 2 lines and", "missing: 1 line too large for one request", "client_max_body_size"]);
    assert!(!text.contains("ledger") && !text.contains("<html>"), "{text}");
    command(format!("import in.jsonl --url {proxy}/trine"), 0).await;

    let export = format!("export --signal logs --start -2h --url {}", node.url);
    for (tenant, path) in ["trine", "trine/", "trine/loki/api/v1/push", "ingest"].into_iter().enumerate() {
        command(format!("{export} --to {proxy}/{path} --to-header X-Scope-OrgID:t{tenant}"), 0).await;
        assert_has(&command(format!("{export} --tenant t{tenant} --output out"), 0).await, &["exported 3 lines"]);
    }
    for (path, part) in [
        ("small", "answered 413 to a single record of 150"),
        ("other", "title \"404 Not Found\" at /other/loki/api/v1/push, and 404 Not Found at /other"),
        ("guarded", "answered 302"),
        ("login", "answered 200 OK: a web page with the title \"Sign in\""),
    ] {
        assert_has(&command(format!("{export} --to {proxy}/{path}"), 1).await, &[part]);
    }
    let all = format!("export --signal all --start -2h --url {} --to {proxy}/trine/api/v1/write", node.url);
    assert_has(&command(all, 2).await, &["needs a base URL in --to"]);
}
