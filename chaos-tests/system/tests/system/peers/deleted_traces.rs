//! Deleted traces vanish from every answer and leave no query behind. `trine delete` serves all three signals.
use std::fs::File;

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, now_ns, output_of, until};

use super::{TIMEOUT, admin, items, request, set, settled_cluster, text, until_settings};
use crate::backup::{STREAMS, document, lines, push, trine};

const PATH: &str = "/trine/v1/deletions";
const JSON: (&str, &str) = ("content-type", "application/json");
const SECRET: &str = "hunter2";
const QUERY: &str = "{span.password=`hunter2`}";

/// Adds a span to each of the traces 1 to 12. The spans numbered 1 of the first eight traces have the secret.
pub(crate) async fn push_spans(http: &Http, tenant: &str, number: u64) {
    let time = (now_ns() - 120_000_000_000).to_string();
    let span = |trace: u64| {
        let (key, value) = if number == 1 && trace <= 8 { ("password", SECRET) } else { ("user", "ada") };
        json!({"traceId": format!("{trace:032x}"), "spanId": format!("{number:016x}"), "name": "login",
            "startTimeUnixNano": time, "endTimeUnixNano": time,
            "attributes": [{"key": key, "value": {"stringValue": value}}]})
    };
    let spans: Value = (1..=12).map(span).collect();
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
    http.post("/v1/traces", &[JSON, ("x-scope-orgid", tenant)], body.into()).await.success().unwrap();
}

/// Waits until a node knows the clocks of the others, without which it takes no deletion.
pub(crate) async fn until_deletions(http: &Http) {
    until("a node that takes deletions", TIMEOUT, || async {
        let answer = request(http, Method::DELETE, &format!("{PATH}/0000000000000001")).send().await.unwrap();
        if answer.status() == 404 { Ok(()) } else { Err(answer.text().await.unwrap()) }
    })
    .await;
}

/// Keeps a trace with its lines in the stream `{app="login"}`.
pub(crate) async fn keep(http: &Http, tenant: &str, id: &str) {
    let (path, headers) = (format!("/trine/v1/keep/traces/{id}"), [JSON, ("x-scope-orgid", tenant)]);
    let body = json!({"with_logs": "{app=`login`}"}).to_string();
    until("a kept trace", TIMEOUT, || async { http.post(&path, &headers, body.clone().into()).await.success() }).await;
}

async fn ready(cluster: Cluster) -> Cluster {
    until_settings(&cluster).await;
    for node in &cluster.nodes {
        until_deletions(&node.http).await;
    }
    cluster
}

/// Checks each kind of read on each node, for traces of two spans.
async fn assert_seen(cluster: &Cluster, tenant: &str, has_secret: bool) {
    let headers = [JSON, ("x-scope-orgid", tenant), ("x-trine-strict", "true")];
    let [start, end] = [-3600, 0].map(|s| (now_ms() / 1000 + s).to_string());
    let traces: u32 = if has_secret { 12 } else { 4 };
    for node in &cluster.nodes {
        let ask = async |path: &str, query: (&str, &str)| {
            node.http.get_with(path, &[query, ("start", &start), ("end", &end)], &headers).await
        };
        for query in [("q", "{}"), ("q", "{ span.user = `ada` }"), ("tags", "user=ada")] {
            assert_eq!(items(&ask("/api/search", query).await.json()["traces"]).len(), traces as usize, "{query:?}");
        }
        let count = ask("/api/metrics/query", ("q", "{} | count_over_time()")).await.json();
        assert_eq!(count["series"][0]["value"].as_f64(), Some(f64::from(2 * traces)), "{count}");
        let plain = ("limit", "100");
        assert_eq!(ask("/api/traces/1", plain).await.status, if has_secret { 200 } else { 404 });
        for (path, query, word) in [
            ("/api/v2/traces/1", plain, SECRET),
            ("/api/search/tags", plain, "password"),
            ("/api/v2/search/tags", plain, "password"),
            ("/api/search/tag/password/values", plain, SECRET),
            ("/api/v2/search/tag/span.password/values", plain, SECRET),
            ("/api/v2/search/tag/span.password/values", ("q", "{ name = \"login\" }"), SECRET),
            ("/api/metrics/query_range", ("q", "{} | rate() by (span.password)"), SECRET),
            ("/api/metrics/query_range", ("q", "{} | compare({ span.user = `ada` })"), SECRET),
        ] {
            let answer = ask(path, query).await.success().unwrap().text();
            assert_eq!(answer.contains(word), has_secret, "{path} {query:?}: {answer}");
        }
        let params = json!({"name": "get-trace", "arguments": {"trace_id": format!("{:032x}", 1)}});
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let answer = node.http.post("/mcp", &headers, call.to_string().into()).await.success().unwrap().text();
        assert_eq!(answer.contains("login"), has_secret, "{answer}");
    }
}

/// Gives each trace of the tenants `a` and `b` one span in a block and one in a head.
async fn fill(cluster: &Cluster) {
    for number in [1, 2] {
        push_spans(&cluster.http, "a", number).await;
        push_spans(&cluster.http, "b", number).await;
        if number == 1 {
            cluster.flush().await;
        }
    }
}

#[tokio::test]
async fn traces_vanish_at_once_on_every_node_and_come_back_by_a_cancellation() {
    let cluster = ready(settled_cluster(&[]).await).await;
    fill(&cluster).await;
    keep(&cluster.http, "a", "1").await;
    trine(
        &cluster,
        &format!("delete traces {QUERY} --tenant a --dry-run"),
        0,
        &["8 traces with 16 spans (2 of them with a kept copy)"],
    )
    .await;
    assert_seen(&cluster, "a", true).await;

    let receipt = document(&cluster, &format!("delete traces {QUERY} --tenant a")).await;
    assert_seen(&cluster, "a", false).await;
    assert_seen(&cluster, "b", true).await;
    let id = text(&receipt["id"]);
    trine(&cluster, "delete list --tenant a", 0, &[id, "8 traces with 16 spans"]).await;
    trine(&cluster, "delete list --tenant b", 0, &["no deletions"]).await;
    assert_eq!(cluster.http.get_with("/loki/api/v1/delete", &[], &[("x-scope-orgid", "a")]).await.json(), json!([]));

    trine(&cluster, &format!("delete cancel {id} --tenant b"), 1, &["the tenant b has no such deletion"]).await;
    output_of(&mut super::trine(&cluster.nodes[2], &["delete", "cancel", id, "--tenant", "a"]));
    assert_seen(&cluster, "a", true).await;
}

#[tokio::test]
async fn the_ledger_and_the_audit_trail_have_a_deletion_and_no_log_has_its_query() {
    let settings =
        ["limits.slow_query_ms=1", r#"telemetry.log="info,openraft=error,trine_api=debug,trine_actors=debug""#];
    let mut cluster = ready(Cluster::one(&settings).await).await;
    set(&cluster, "a", json!({"logs.delete_request_cancel_period": "0s"})).await;
    fill(&cluster).await;
    trine(&cluster, "delete traces {span.password=~`(hunter2`} --tenant a", 1, &["400", SECRET]).await;
    let receipt = document(&cluster, &format!("delete traces {QUERY} --tenant a")).await;
    assert!(receipt["cancel_until_ms"].is_null(), "{receipt}");
    until("the count in the ledger", TIMEOUT, || async {
        let ledger = cluster.http.try_json("/admin/v1/ledger", &[]).await?;
        let is_counted = |row: &Value| row["tenant"] == "a" && row["signal"] == "traces" && row["deleted"] == 16;
        if items(&ledger["facts"]).iter().any(is_counted) { Ok(()) } else { Err(ledger["facts"].to_string()) }
    })
    .await;
    let record = format!("request {}: 8 traces with 16 spans", text(&receipt["id"]));
    let trail = until("the audit trail", TIMEOUT, || async {
        let query = [("query", r#"{source="trine-audit"}"#)];
        let trail =
            cluster.http.get_with("/loki/api/v1/query_range", &query, &[("x-scope-orgid", "trine")]).await.text();
        if trail.contains(&record) { Ok(trail) } else { Err(trail) }
    })
    .await;
    let list = document(&cluster, "delete list --tenant a").await;
    assert!(list["deletions"][0]["query_hash"].is_string(), "{list}");
    for written in [trail, list.to_string(), receipt.to_string(), cluster.program(0).log()] {
        assert!(!written.contains(SECRET), "{written}");
    }
    assert_seen(&cluster, "a", false).await;
    assert_seen(&cluster, "b", true).await;
}

#[tokio::test]
async fn only_the_scope_delete_of_the_tenant_deletes() {
    let cluster = ready(Cluster::one(&[]).await).await;
    let http = &cluster.http;
    push_spans(http, "a", 1).await;
    let mut tokens = Vec::new();
    for scope in ["admin --tenant *", "read --tenant a", "write --tenant a", "delete --tenant b", "delete --tenant a"] {
        let printed = trine(&cluster, &format!("admin token create t{} --scope {scope}", tokens.len()), 0, &[]).await;
        tokens.push(printed.split_whitespace().find(|word| word.starts_with("trine_")).unwrap().to_owned());
    }
    admin(http, &tokens[0], Method::PATCH, "/admin/v1/settings", json!({"settings": {"access.mode": "required"}}))
        .await;
    until("required tokens", TIMEOUT, || async {
        (http.get(PATH, &[]).await.status == 401).then_some(()).ok_or_else(String::new)
    })
    .await;
    for (token, status) in tokens[1..].iter().zip([403_u16, 403, 403, 200]) {
        let headers = [JSON, ("x-scope-orgid", "a"), ("authorization", &*format!("Bearer {token}"))];
        let answer = http.post(PATH, &headers, json!({"signal": "traces", "query": QUERY}).to_string().into()).await;
        assert_eq!([answer.status, http.get_with(PATH, &[], &headers).await.status], [status; 2], "{}", answer.text());
        assert!(status == 403 || answer.json()["amount"]["traces"] == 8, "{}", answer.text());
    }
}

#[tokio::test]
async fn a_restore_repeats_a_later_deletion_of_traces() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let old = ready(Cluster::one(&["cluster.shards=2"]).await).await;
    fill(&old).await;
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    let before = jiff::Timestamp::from_millisecond(now_ms()).unwrap();
    trine(&old, &format!("delete traces {QUERY} --tenant a"), 0, &["until you remove them"]).await;
    trine(&old, "backup create", 0, &["done"]).await;
    drop(old);
    for (flags, has_secret) in [("", false), (" --skip-deletion all", true)] {
        let new = Cluster::one(&["cluster.shards=1"]).await;
        let done = document(&new, &format!("backup restore --from {dir} --at {before}{flags}")).await;
        assert!(done["deletions"][0]["signal"] == "traces" && !done.to_string().contains(SECRET), "{done}");
        assert_seen(&new, "a", has_secret).await;
    }
}

#[tokio::test]
async fn the_command_deletes_series_lines_and_traces() {
    let cluster = ready(Cluster::one(&["metrics.admin_api=true"]).await).await;
    let point = |n: u32| {
        json!({"timeUnixNano": now_ns().to_string(), "asDouble": 1,
            "attributes": [{"key": "n", "value": {"stringValue": n.to_string()}}]})
    };
    let points: Value = (0..101).map(point).collect();
    let gauge = json!({"name": "user", "gauge": {"dataPoints": points}});
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [gauge]}]}]}).to_string();
    cluster.http.post("/v1/metrics", &[JSON], body.into()).await.success().unwrap();
    trine(&cluster, "delete metrics user --dry-run", 0, &["101 series", "needs --force"]).await;
    trine(&cluster, "delete metrics user", 1, &["101 series", "--force"]).await;
    trine(&cluster, "delete metrics user --force", 0, &["101 series", "cannot be cancelled"]).await;
    assert_eq!(cluster.http.json("/api/v1/query", &[("query", "user")]).await["data"]["result"], json!([]));
    trine(&cluster, "delete metrics user --expired", 0, &["0 series", "cannot be cancelled"]).await;

    push(&cluster, "first").await;
    push(&cluster, "second").await;
    let file = cluster.dir().join("query.txt");
    std::fs::write(&file, "\u{feff}{app=~\"a.+\"}\r\n  |= \"first\"\r\n").unwrap();
    let by_file = format!("delete logs --file {}", file.display());
    trine(&cluster, &format!("{by_file} --end -1h"), 1, &["nothing matches"]).await;
    let receipt = document(&cluster, &by_file).await;
    assert_eq!((&receipt["amount"], lines(&cluster).await), (&json!({"lines": STREAMS}), [0, STREAMS]));
    assert!(receipt["copies"]["outside"].to_string().contains("the query"), "{receipt}");
    trine(&cluster, &format!("delete cancel {}", text(&receipt["id"])), 0, &["cancelled"]).await;
    assert_eq!(lines(&cluster).await, [STREAMS; 2]);

    fill(&cluster).await;
    std::fs::write(&file, "1,2,3,4\n5 6 7 8\nff\n").unwrap();
    let mut by_input = super::trine(cluster.first(), &["delete", "traces", "-", "--tenant", "a"]);
    let done = by_input.stdin(File::open(&file).unwrap()).output().unwrap();
    for part in ["Deleted 8 traces with 16 spans", "Not found", "Cancel until", "is gone by"] {
        assert!(done.status.success() && String::from_utf8_lossy(&done.stdout).contains(part), "{part}: {done:?}");
    }
    assert_seen(&cluster, "a", false).await;
}

#[tokio::test]
async fn the_command_deletes_more_traces_than_a_request_holds() {
    let cluster = ready(Cluster::one(&["cluster.shards=2"]).await).await;
    let time = (now_ns() - 120_000_000_000).to_string();
    let span = |trace: u64| {
        json!({"traceId": format!("{trace:032x}"), "spanId": "a".repeat(16), "name": "login",
            "startTimeUnixNano": time, "endTimeUnixNano": time})
    };
    let spans: Value = (1..=4_002).map(span).collect();
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
    cluster.http.post("/v1/traces", &[JSON], body.into()).await.success().unwrap();
    cluster.flush().await;
    trine(&cluster, "delete traces {}", 1, &["over 4000 traces", "--force"]).await;
    trine(&cluster, "delete traces {} --force", 0, &["Deleted 4000 traces", "Deleted 2 traces"]).await;
    trine(&cluster, "delete traces {}", 1, &["nothing matches"]).await;
    trine(&cluster, "delete traces {name=`login`} --dry-run", 0, &["delete 4000 traces", "More traces"]).await;
}

/// Counts the visible traces of the last three hours.
async fn searched(cluster: &Cluster, tenant: &str) -> usize {
    let [start, end] = [-10_800, 0].map(|s| (now_ms() / 1000 + s).to_string());
    let query = [("q", "{}"), ("start", start.as_str()), ("end", end.as_str())];
    let headers = [("x-scope-orgid", tenant), ("x-trine-strict", "true")];
    items(&cluster.http.get_with("/api/search", &query, &headers).await.success().unwrap().json()["traces"]).len()
}

async fn cancel(cluster: &Cluster, receipt: &Value) {
    let line = format!("delete cancel {} --tenant {}", text(&receipt["id"]), text(&receipt["tenant"]));
    trine(cluster, &line, 0, &["cancelled"]).await;
}

#[tokio::test]
async fn a_deletion_holds_after_the_cancellation_of_one_that_hid_its_data() {
    let cluster = ready(settled_cluster(&[]).await).await;
    fill(&cluster).await;
    keep(&cluster.http, "a", "1").await;
    for (mistake, meant) in [("1,2,3,9", QUERY), ("{}", "1,2,3,4,5,6,7,8"), ("1,2", "1,2,3,4,5,6,7,8")] {
        let first = document(&cluster, &format!("delete traces {mistake} --tenant a")).await;
        let second = document(&cluster, &format!("delete traces {meant} --tenant a")).await;
        assert!(second["amount"]["traces"] == 8 && second["kept_copies"] == 2, "{meant} after {mistake}: {second}");
        cancel(&cluster, &first).await;
        assert_seen(&cluster, "a", false).await;
        cancel(&cluster, &second).await;
    }
    assert_seen(&cluster, "a", true).await;

    push(&cluster, "first").await;
    push(&cluster, "second").await;
    let first = document(&cluster, "delete logs {app=~`a.+`}").await;
    let second = document(&cluster, "delete logs {app=~`a.+`}|=`first`").await;
    assert_eq!((&second["amount"], lines(&cluster).await), (&json!({"lines": STREAMS}), [0, 0]));
    cancel(&cluster, &first).await;
    assert_eq!(lines(&cluster).await, [0, STREAMS]);
}

#[tokio::test]
async fn a_repeated_deletion_matches_nothing_and_names_its_request() {
    let cluster = ready(Cluster::one(&[]).await).await;
    push_spans(&cluster.http, "default", 1).await;
    push(&cluster, "first").await;
    for (what, unit) in [("traces 1,2,ff", "traces"), ("traces {}", "traces"), ("logs {app=~`a.+`}", "lines")] {
        let first = document(&cluster, &format!("delete {what}")).await;
        trine(&cluster, &format!("delete {what}"), 1, &["nothing matches", text(&first["id"])]).await;
        let again = document(&cluster, &format!("delete {what} --dry-run")).await;
        assert!(again["amount"][unit] == 0 && again["copies"].is_null(), "{what}: {again}");
        assert_eq!(again["same_requests"], json!([first["id"]]), "{what}");
        cancel(&cluster, &first).await;
        assert_eq!(document(&cluster, &format!("delete {what} --dry-run")).await["amount"], first["amount"], "{what}");
    }
}

#[tokio::test]
async fn the_same_query_with_a_narrower_range_holds_by_itself() {
    let cluster = ready(Cluster::one(&[]).await).await;
    push_spans(&cluster.http, "default", 1).await;
    push(&cluster, "first").await;
    for what in ["traces {}", "logs {app=~`a.+`}"] {
        let wide = document(&cluster, &format!("delete {what}")).await;
        let narrow = document(&cluster, &format!("delete {what} --since 3d")).await;
        assert_eq!(narrow["amount"], wide["amount"], "{what}");
        cancel(&cluster, &wide).await;
        trine(&cluster, &format!("delete {what} --since 3d"), 1, &["nothing matches", text(&narrow["id"])]).await;
    }
}

#[tokio::test]
async fn a_deletion_holds_after_the_end_of_a_rule_that_hid_its_lines() {
    let cluster = ready(Cluster::one(&[]).await).await;
    let time = (now_ns() - 1_200_000_000_000).to_string();
    // The lines stay in a head, so no compaction removes them.
    let body = json!({"streams": [{"stream": {"app": "a1"}, "values": [[time, "first"], [time, "second"]]}]});
    cluster.http.post("/loki/api/v1/push", &[JSON], body.to_string().into()).await.success().unwrap();
    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    let retain = async |period: &str, expected: [usize; 2]| {
        let rules = format!(r#"[{{selector: '{{app="a1"}}', period: {period}}}]"#);
        set(&cluster, "default", json!({"logs.retention_stream": rules})).await;
        until("the lines that the rule leaves", TIMEOUT, || async {
            let seen = lines(&cluster).await;
            if seen == expected { Ok(()) } else { Err(format!("{seen:?} with {period}")) }
        })
        .await;
    };
    retain("10m", [0, 0]).await;
    trine(&cluster, "delete logs {app=`a1`}|=`first`", 0, &["Deleted 1 log line"]).await;
    retain("24h", [0, 1]).await;
}

#[tokio::test]
async fn a_restore_repeats_the_deletion_of_expired_traces() {
    // A block is rewritten only once most of its time range has expired.
    delete_expired_and_restore(4_000, 12).await;
}

#[tokio::test]
async fn a_receipt_names_the_traces_that_only_backups_have_and_ids_delete_them() {
    delete_expired_and_restore(9_000, 6).await;
}

/// Six of twelve traces have an age at which they expire after a backup. The disks then have `stored` traces.
async fn delete_expired_and_restore(age_s: i64, stored: usize) {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let old = ready(Cluster::one(&["cluster.shards=1"]).await).await;
    let span = |trace: i64| {
        let time = (now_ns() - if trace <= 6 { age_s * 1_000_000_000 } else { 5_000_000_000 }).to_string();
        json!({"traceId": format!("{trace:032x}"), "spanId": "a".repeat(16), "name": "login",
            "startTimeUnixNano": time, "endTimeUnixNano": time})
    };
    let spans: Value = (1..=12).map(span).collect();
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
    old.http.post("/v1/traces", &[JSON], body.into()).await.success().unwrap();
    old.flush().await;
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    let before = jiff::Timestamp::from_millisecond(now_ms()).unwrap();
    trine(&old, "admin settings set retention.delay=0s", 0, &[]).await;
    trine(&old, "admin settings set retention.traces=1h", 0, &[]).await;
    until("the expiry", TIMEOUT, || async {
        let count = searched(&old, "default").await;
        let all = document(&old, "delete traces {} --expired --dry-run").await;
        if count == 6 && all["amount"]["traces"] == stored { Ok(()) } else { Err(format!("{count} traces of {all}")) }
    })
    .await;
    trine(&old, "delete traces {} --dry-run", 0, &["delete 6 traces", "add --expired"]).await;
    let receipt = document(&old, "delete traces {} --expired").await;
    assert!(receipt["amount"]["traces"] == stored && receipt.to_string().contains("only backups"), "{receipt}");
    let by_ids = document(&old, "delete traces 1,2,3,4,5,6 --expired").await;
    trine(&old, "backup create", 0, &["done"]).await;
    drop(old);

    let new = Cluster::one(&["cluster.shards=1"]).await;
    trine(&new, &format!("backup restore --from {dir} --at {before}"), 0, &[]).await;
    assert_eq!(searched(&new, "default").await, 0);
    until_deletions(&new.http).await;
    cancel(&new, &by_ids).await;
    assert_eq!(searched(&new, "default").await, 12 - stored);
    cancel(&new, &receipt).await;
    assert_eq!(searched(&new, "default").await, 12);
}
