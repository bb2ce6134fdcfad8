//! `trine keep`, `trine drop` and `trine usage` against one node, and the commands that the report offers.
use serde_json::{Value, json};
use trine_test_kit::{Cluster, binary, now_ns, output_of, until};

use super::deleted_traces::until_deletions;
use super::{TIMEOUT, client, items, text, until_in_force, until_settings};
use crate::backup::{document, trine};

const MINUTE_NS: i64 = 60_000_000_000;

async fn start() -> Cluster {
    let cluster = Cluster::one(&["cluster.shards=2"]).await;
    until_settings(&cluster).await;
    until_deletions(&cluster.http).await;
    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    cluster
}

/// Sends a sample, a debug line and the trace `number` of a service.
async fn push(cluster: &Cluster, tenant: &str, service: &str, number: u64, time_ns: i64) {
    let time = time_ns.to_string();
    let id = format!("{number:032x}");
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
    let span = json!({"traceId": id, "spanId": "0000000000000001", "name": service,
        "startTimeUnixNano": time, "endTimeUnixNano": time});
    let line = json!({"timeUnixNano": time, "traceId": id, "severityText": "debug", "body": {"stringValue": "hello"}});
    let gauge = json!({"name": "queue", "gauge": {"dataPoints": [{"timeUnixNano": time, "asDouble": 1}]}});
    for (path, body) in [
        ("/v1/traces", json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]})),
        ("/v1/logs", json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [line]}]}]})),
        ("/v1/metrics", json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [gauge]}]}]})),
    ] {
        let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
        cluster.http.post(path, &headers, body.to_string().into()).await.success().unwrap();
    }
}

#[tokio::test]
async fn keep_waits_for_the_stored_traces_and_queries_name_the_copies() {
    let cluster = start().await;
    for (service, number) in ["cart", "mail", "shop"].into_iter().zip(1..) {
        push(&cluster, "default", service, number, now_ns() - 300 * MINUTE_NS).await;
    }
    let add = "keep add carts --traces {name=`cart`} --with-logs {service_name=~`.+`}";
    trine(&cluster, &format!("{add} --dry-run"), 0, &["1 trace with 1 span", "needs --force"]).await;
    trine(&cluster, add, 1, &["--force"]).await;
    trine(&cluster, &format!("{add} --share 1"), 2, &["such as 1%"]).await;
    trine(&cluster, "keep add broken --traces {name=", 1, &["looks like { status = error }"]).await;
    trine(&cluster, "keep list", 0, &["no keep rules"]).await;
    trine(&cluster, &format!("{add} --force"), 0, &["Added the rule carts", "done"]).await;
    trine(&cluster, add, 0, &["already has the rule"]).await;
    trine(&cluster, "drop add lines --logs {service_name=`cart`}", 1, &["carts of trine keep", "--force"]).await;
    trine(&cluster, "keep add few --traces {name=`none`} --share 0.5% --no-wait", 0, &["Added"]).await;
    trine(&cluster, "keep list", 0, &["{name=`cart`}", "0.5 %"]).await;
    for name in ["carts", "few"] {
        trine(&cluster, &format!("keep remove {name}"), 0, &["Removed"]).await;
    }
    trine(&cluster, "keep remove few", 1, &["404"]).await;
    assert_eq!(document(&cluster, "keep list").await["rules"], json!([]));
    trine(&cluster, "keep trace 2 --with-logs {service_name=`mail`}", 0, &["1 span and 1 log line"]).await;
    until("the count of the copies", TIMEOUT, || async {
        let printed = trine(&cluster, "keep list", 0, &[]).await;
        if printed.contains("2 spans and 2 log lines") { Ok(()) } else { Err(printed) }
    })
    .await;
    trine(&cluster, "keep trace ff", 1, &["404"]).await;

    trine(&cluster, "admin settings set retention.traces=2h retention.logs=2h", 0, &["all tenants"]).await;
    for query in ["query traceql {} --since 1d", "query logql {service_name=~`.+`} --since 1d"] {
        until("the expiry", TIMEOUT, || async {
            let printed = trine(&cluster, query, 0, &[]).await;
            if printed.contains("shop") { Err(printed) } else { Ok(()) }
        })
        .await;
        trine(&cluster, query, 0, &["cart", "mail", "warning: ", "kept"]).await;
    }
}

#[tokio::test]
async fn keep_warns_of_a_query_that_finds_no_line_with_a_trace_id() {
    let (cluster, time_ns) = (start().await, now_ns() - MINUTE_NS);
    push(&cluster, "default", "cart", 1, time_ns).await;
    let lines = json!({"streams": [{"stream": {"app": "web"}, "values": [[time_ns.to_string(), "traceID=1a"]]}]});
    let headers = [("content-type", "application/json")];
    cluster.http.post("/loki/api/v1/push", &headers, lines.to_string().into()).await.success().unwrap();
    let add = "keep add all --traces {} --dry-run --with-logs";
    trine(&cluster, &format!("{add} {{app=`wbe`}}"), 0, &["warning: ", "check its labels"]).await;
    for query in ["{app=`web`}", "{app=`web`}|json"] {
        trine(&cluster, &format!("{add} {query}"), 0, &["no line with a trace id", "parser"]).await;
    }
    for query in ["{service_name=`cart`}", "({app=`web`}|logfmt)#comment"] {
        assert_eq!(document(&cluster, &format!("{add} {query}")).await["warnings"], json!([]), "{query}");
    }
}

#[tokio::test]
async fn keep_finds_the_id_under_any_name_and_names_the_services_without_one() {
    const ID: &str = "0af7651916cd43dd8448eb211c80319c";
    const OTHER: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    const SHORT: u64 = 0x03ce_929d_0e0e_4736;
    let (cluster, time_ns) = (start().await, now_ns() - 300 * MINUTE_NS);
    let time = time_ns.to_string();
    let headers = [("content-type", "application/json")];
    let span = |id: String| {
        json!({"traceId": id, "spanId": "0000000000000001", "name": "pay", "status": {"code": 2},
            "startTimeUnixNano": time, "endTimeUnixNano": time})
    };
    let spans = [span(ID.to_owned()), span(format!("{SHORT:032x}"))];
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();
    cluster.http.post("/v1/traces", &headers, body.into()).await.success().unwrap();

    // Each service logs one line with a kept id, in its text or metadata.
    let names = ["trace_id", "trace.id", "TraceId", "otelTraceID", "@tr", "X-B3-TraceId", "correlation"];
    let in_texts = names.map(|name| json!({name: ID}).to_string()).into_iter().chain([
        json!({"mdc": {"traceId": ID.to_uppercase()}}).to_string(),
        json!({"trace_id": OTHER, "traceparent": format!("00-{ID}-b7ad6b7169203331-01")}).to_string(),
        json!({"logging.googleapis.com/trace": format!("projects/shop/traces/{ID}")}).to_string(),
        json!({"uber-trace-id": format!("{SHORT:x}%3Ab7ad6b7169203331%3A0%3A1")}).to_string(),
        json!({"X-B3-TraceId": format!("{SHORT:016x}")}).to_string(),
        format!("ERROR [shop,{ID},b7ad6b7169203331] failed"),
        format!(r#"{{"message":"trace \u0022{ID}\u0022"}}"#),
        format!("Root=1-{}-{}", &ID[..8], &ID[8..]),
    ]);
    let mut kept = Vec::from_iter(in_texts.map(|line| (line, json!({}))));
    kept.push(("failed".to_owned(), json!({"otelTraceID": ID})));
    let stream = |service: &str, line: &str, metadata: &Value| {
        let values = json!([[time, line, metadata], [time, json!({"request": OTHER, "at": time}).to_string()]]);
        json!({"stream": {"ns": "shop", "service_name": service}, "values": values})
    };
    let mut streams =
        Vec::from_iter(kept.iter().enumerate().map(|(n, (line, metadata))| stream(&format!("s{n}"), line, metadata)));
    streams.push(stream("mail", "sent", &json!({})));
    streams.push(stream("proxy", &json!({"trace_id": "0".repeat(32)}).to_string(), &json!({})));
    streams.push(stream("unsampled", &json!({"TraceId": OTHER}).to_string(), &json!({})));
    let body = json!({"streams": streams}).to_string();
    cluster.http.post("/loki/api/v1/push", &headers, body.into()).await.success().unwrap();

    let add = "keep add err --traces {status=error} --with-logs {ns=`shop`}|json --force";
    trine(&cluster, &format!("{add} --dry-run"), 0, &["warning: ", r#"not be kept: "mail", "proxy". "#]).await;
    trine(&cluster, add, 0, &["done"]).await;
    trine(&cluster, "admin settings set retention.traces=2h retention.logs=2h", 0, &[]).await;
    let mut expected = Vec::from_iter(kept.into_iter().map(|(line, _)| line));
    expected.sort_unstable();
    let start_ns = (time_ns - MINUTE_NS).to_string();
    until("only the kept lines", TIMEOUT, || async {
        let query = [("query", "{ns=`shop`}"), ("start", start_ns.as_str())];
        let answer = cluster.http.try_json("/loki/api/v1/query_range", &query).await?;
        let entries = items(&answer["data"]["result"]).iter().flat_map(|stream| items(&stream["values"]));
        let mut lines = Vec::from_iter(entries.map(|entry| text(&entry[1])));
        lines.sort_unstable();
        if lines == expected { Ok(()) } else { Err(format!("{lines:#?}")) }
    })
    .await;
}

#[tokio::test]
async fn drop_names_the_readers_and_queries_name_the_rule() {
    let cluster = start().await;
    push(&cluster, "default", "cart", 1, now_ns() - MINUTE_NS).await;
    cluster
        .http
        .get_with("/api/v1/query", &[("query", "queue")], &[("x-dashboard-uid", "sales")])
        .await
        .success()
        .unwrap();
    trine(&cluster, "usage", 0, &["observed for ", "BYTES/DAY", "never", "1 dashboard"]).await;
    assert!(!trine(&cluster, "usage --unread", 0, &["cart"]).await.contains("queue"));
    trine(&cluster, "usage --limit 1", 0, &["raise --limit"]).await;
    trine(&cluster, "usage --tenant nobody", 0, &["check --tenant"]).await;

    let add = "drop add no-queue --metrics queue";
    trine(&cluster, &format!("{add} --dry-run"), 0, &["1 series", "sales", "needs --force"]).await;
    trine(&cluster, add, 1, &["sales", "--force"]).await;
    trine(&cluster, &format!("{add} --keep 1%"), 2, &["--keep"]).await;
    trine(&cluster, "drop add gc --metrics go_gc_*", 1, &["looks like {__name__=~"]).await;
    trine(&cluster, "drop add spans --traces {}", 1, &["trine keep"]).await;
    trine(&cluster, "drop list", 0, &["no drop rules"]).await;
    trine(&cluster, "drop add no-mail --logs {service_name=`mail`} --keep 1% --force", 0, &["keeps 1 %"]).await;
    let from_ms = document(&cluster, &format!("{add} --force")).await["from_ms"].as_i64().unwrap();
    push(&cluster, "default", "cart", 2, from_ms * 1_000_000).await;
    until("the count", TIMEOUT, || async {
        let rules = document(&cluster, "drop list").await["rules"].take();
        assert_eq!(rules[0]["keep"], 0.01);
        if rules[1]["dropped"] == 1 { Ok(()) } else { Err(rules.to_string()) }
    })
    .await;
    let later_s = from_ms / 1000 + 2;
    trine(&cluster, &format!("query promql queue --time {later_s}"), 0, &["warning: ", "no-queue"]).await;
    let mails = format!("query logql {{service_name=`mail`}} --end {later_s}");
    assert!(!trine(&cluster, &mails, 0, &[]).await.contains("no-mail"), "the rule has dropped nothing yet");
    let offered = document(&cluster, "usage --signal logs").await["rows"][0]["command"].take();
    run_in_shell(&cluster, &text(&offered).replace("--dry-run", ""));
    trine(&cluster, "usage --commands", 0, &["no-queue already applies", "The drop rule cart-debug-"]).await;
    trine(&cluster, "drop remove no-queue", 0, &["stored again"]).await;
    push(&cluster, "default", "mail", 3, now_ns() - MINUTE_NS).await;
    trine(&cluster, "usage --commands", 0, &["drop add queue-", "no-mail already applies"]).await;
    trine(&cluster, "drop remove unknown", 1, &["404"]).await;
    // The rule keeps one line in a hundred.
    for number in 4..10 {
        push(&cluster, "default", "mail", number, from_ms * 1_000_000).await;
    }
    trine(&cluster, &mails, 0, &["no-mail"]).await;
    trine(&cluster, "drop list", 0, &["DROPPED", "{service_name=`mail`}"]).await;
}

/// Runs a line in a shell, which must succeed and create no file.
fn run_in_shell(cluster: &Cluster, line: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let mut shell = client("sh");
    shell.arg("-ec").arg(format!("trine() {{ \"$0\" \"$@\"; }}\n{line}")).arg(binary());
    let printed = output_of(shell.env("TRINE_URL", &cluster.url).current_dir(dir.path()));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "{line}");
    printed
}

#[tokio::test]
async fn each_offered_command_runs_in_a_shell_whatever_the_names() {
    const TENANT: &str = "-it's(*)!";
    let services =
        ["a'; touch one; '", "$(touch two) `touch three`", "--b\" \\ é, c=d", "e\ntouch four\x1b[2J\u{202e}f"];
    let cluster = start().await;
    for (service, number) in services.into_iter().zip(1..) {
        push(&cluster, TENANT, service, number, now_ns() - MINUTE_NS).await;
    }
    let usage = format!("usage --tenant={TENANT}");
    let report = document(&cluster, &format!("{usage} --signal logs")).await;
    assert_eq!(items(&report["rows"]).len(), services.len(), "{report}");
    for row in items(&report["rows"]) {
        let printed = run_in_shell(&cluster, text(&row["command"]));
        assert!(printed.contains("matches 1 log line of"), "{row}: {printed}");
    }
    let run_all = async || {
        let script = trine(&cluster, &format!("{usage} --commands"), 0, &["# metrics", "# logs", "# traces"]).await;
        assert!(!script.contains(['\x1b', '\u{202e}']), "{script:?}");
        run_in_shell(&cluster, &script);
    };
    run_all().await;

    // Data with readers gets other commands.
    for query in ["promql queue", "logql {service_name=~`.+`}", "traceql {name=~`.*touch.*`}"] {
        trine(&cluster, &format!("query {query} --tenant={TENANT}"), 0, &[]).await;
    }
    let report = document(&cluster, &format!("{usage} --signal logs")).await;
    run_all().await;
    for row in items(&report["rows"]) {
        assert!(text(&row["command"]).contains("logs.retention_stream"), "{row}");
        run_in_shell(&cluster, text(&row["command"]));
        // A setting takes one change at a time.
        until_in_force(&cluster).await;
    }
}
