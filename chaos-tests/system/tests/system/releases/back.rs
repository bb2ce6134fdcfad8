//! The way back to an earlier release: it reads all that today's build writes until the upgrade is finalised, and nothing later.
use serde_json::json;
use trine_store::level::Level;
use trine_test_kit::{BucketMock, Cluster, Http, binary, now_ns, until};

use super::TIMEOUT;
use super::kept::{Kept, Nodes};
use super::refused::write_sample;
use crate::backup::trine;

const JSON: (&str, &str) = ("Content-Type", "application/json");
const RULES: &str = "name: kept\nrules:\n- record: written:count\n  expr: count(written)\n";
/// Series, streams and traces of each write. They reach all shards.
const COUNT: usize = 20;

fn trace_id(stage: usize, n: usize) -> String {
    format!("{:032x}", stage * COUNT + n + 1)
}

async fn write_signals(http: &Http, stage: usize) {
    let time = now_ns().to_string();
    for n in 0..COUNT {
        let id = trace_id(stage, n);
        assert_eq!(write_sample(http, &[], &[("__name__", "written"), ("id", &id)]).await, 200);
        let lines = json!({"streams": [{"stream": {"id": id}, "values": [[time, "level=info written"]]}]});
        let span = json!({"traceId": id, "spanId": id[16..], "name": "written", "startTimeUnixNano": time, "endTimeUnixNano": time});
        let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
        for (path, body) in [("/loki/api/v1/push", lines), ("/v1/traces", spans)] {
            http.post(path, &[JSON], body.to_string().into()).await.success().unwrap();
        }
    }
}

/// Writes all signals twice, and uses what level 2 has brought. Returns the value of a token.
pub(super) async fn write_all(nodes: &Nodes) -> String {
    let http = nodes.http(1);
    until("settings", TIMEOUT, || http.try_json("/admin/v1/settings", &[])).await;
    write_signals(&http, 0).await;
    nodes.flush().await;
    http.post("/prometheus/config/v1/rules/space", &[], RULES.into()).await.success().unwrap();
    nodes.run("admin settings set retention.logs=900d").unwrap();
    nodes.run("admin split 1").unwrap();
    write_signals(&http, 1).await;
    let printed = nodes.run("admin token create ops --scope admin").unwrap();
    printed.split_whitespace().find(|word| word.starts_with("trine_")).unwrap().to_owned()
}

/// Checks all that [`write_all`] has written, with the signals of so many writes.
pub(super) async fn check_all(nodes: &Nodes, token: &str, writes_count: usize) {
    let (http, strict) = (nodes.http(1), [("x-trine-strict", "true")]);
    for (path, query) in
        [("/api/v1/query", "last_over_time(written[1h])"), ("/loki/api/v1/query_range", r#"{id=~".+"}"#)]
    {
        let answer = http.get_with(path, &[("query", query)], &strict).await.json();
        assert_eq!(answer["data"]["result"].as_array().unwrap().len(), writes_count * COUNT, "{answer}");
    }
    for n in 0..writes_count * COUNT {
        http.get_with(&format!("/api/traces/{}", trace_id(0, n)), &[], &strict).await.success().unwrap();
    }
    let rules = http.get("/prometheus/config/v1/rules/space/kept", &[]).await.text();
    assert!(rules.contains("written:count"), "{rules}");
    let settings = http.json("/admin/v1/settings", &[]).await;
    assert_eq!(settings["cluster"]["retention.logs"], "900d", "{settings}");
    let cluster = http.json("/admin/v1/cluster", &[]).await;
    assert_eq!(cluster["shards_count"], 5, "{cluster}");
    // A restored token counts a moment after the confirmation.
    until("the token", TIMEOUT, || async { http.post_form("/login", &[("token", token)]).await.success() }).await;
}

#[tokio::test]
async fn a_bucket_gets_no_request_until_the_upgrade_is_finalised() {
    let Some(kept) = Kept::of_second_release() else { return };
    let store = BucketMock::start();
    let node =
        Cluster::builder(1).binary(kept.binary()).env("AWS_ACCESS_KEY_ID", "a").env("AWS_SECRET_ACCESS_KEY", "b");
    let mut node = node.start().await;
    node.command(0).binary = binary();
    let endpoint = format!("object_store.endpoint={}", store.server.url);
    node.set(&[
        "object_store.url=s3://abc",
        "object_store.credentials=keys",
        "object_store.enable_tier=true",
        &endpoint,
    ]);
    node.restart(0).await;
    for command in ["create --to", "verify --from", "restore --from"] {
        trine(&node, &format!("backup {command} s3://abc"), 1, &["a bucket needs feature level 3"]).await;
    }
    assert_eq!(node.http.post("/admin/v1/tier/enable", &[], Vec::new()).await.status, 409);
    assert!(store.server.requests().is_empty());
}

#[tokio::test]
async fn the_second_release_reads_data_and_backups_until_the_upgrade_is_finalised() {
    let Some(kept) = Kept::of_second_release() else { return };
    go_back(&kept).await;
}

#[tokio::test]
async fn the_third_release_reads_data_and_backups_until_the_upgrade_is_finalised() {
    let Some(kept) = Kept::of_third_release() else { return };
    go_back(&kept).await;
}

async fn go_back(kept: &Kept) {
    let (old, today, backups) = (kept.binary(), binary(), tempfile::tempdir().unwrap());
    let dir = backups.path().display();
    let mut nodes = Nodes::found(&[&old]);
    nodes.replace(1, &today).await;
    let token = write_all(&nodes).await;
    let with_new_scope = "admin token create agents --scope ingest --tenant a";
    if kept.level < Level::THIRD {
        let refusal = nodes.run(with_new_scope).unwrap_err();
        assert!(refusal.contains("upgrade"), "{refusal}");
    }
    let strict = ["admin token create keda --scope read --tenant a --strict", "admin limits set query.strict=true"];
    for line in strict {
        let refusal = nodes.run(line).unwrap_err();
        assert!(refusal.contains("upgrade"), "{refusal}");
    }
    assert!(!nodes.run("admin limits show").unwrap().contains("query.strict"));
    // Release 0.3.0 refuses this value in a request, but must apply it from its log.
    nodes.run("admin settings set balance.rate=8KiB").unwrap();
    nodes.run(&format!("backup create --to {dir}")).unwrap();
    // The backup has sealed all heads, so these facts are only in the log.
    write_signals(&nodes.http(1), 2).await;
    nodes.replace(1, &old).await;
    nodes.wait_level(kept.level).await;
    assert_eq!(nodes.http(1).json("/admin/v1/settings", &[]).await["cluster"]["balance.rate"], "8192B");
    check_all(&nodes, &token, 3).await;

    let restored = Nodes::found(&[&old]);
    for line in [&format!("backup verify --from {dir}"), &format!("backup restore --from {dir}"), "backup confirm"] {
        restored.run(line).unwrap();
    }
    check_all(&restored, &token, 2).await;
    drop(restored);

    nodes.replace(1, &today).await;
    nodes.finalize(1).await;
    nodes.run(with_new_scope).unwrap();
    for line in strict {
        nodes.run(line).unwrap();
    }
    nodes.run("backup create").unwrap();
    nodes.fail(1, &old).await;
    nodes.replace(1, &today).await;
    check_all(&nodes, &token, 3).await;
    drop(nodes);

    let mut empty = Nodes::found(&[&old]);
    let too_new = format!("is of feature level {}", Level::NEWEST.number());
    for (binary, reason) in [(&old, too_new.as_str()), (&today, "finish the upgrade first")] {
        empty.replace(1, binary).await;
        let refusal = empty.run(&format!("backup restore --from {dir}")).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
    empty.finalize(1).await;
    for line in [&format!("backup restore --from {dir}"), "backup confirm"] {
        empty.run(line).unwrap();
    }
    check_all(&empty, &token, 3).await;
}
