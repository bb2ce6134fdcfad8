//! Tenants, tokens, limits, origins and the setting.
use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::until;

use super::{calls, document, send, start};
use crate::peers::grafana_clients::{TENANT, fill};
use crate::peers::{TIMEOUT, admin, request, set, text};

#[tokio::test]
async fn a_tool_reads_only_the_tenant_of_its_header_or_token() {
    let cluster = start().await;
    let http = &cluster.http;
    fill(&cluster).await;
    let ask = async |tenant: &str, tool: &str, arguments: &Value| {
        document(send(http, &[("x-scope-orgid", tenant)], tool, arguments).await).to_string()
    };
    for (tool, arguments, expected) in calls().iter().filter(|call| !["alerts", "docs-traceql"].contains(&call.0)) {
        for tenant in [TENANT, "other"] {
            let answer = ask(tenant, tool, arguments).await;
            assert_eq!(answer.contains(expected), tenant == TENANT, "{tenant} {tool} {arguments}: {answer}");
        }
    }
    let queue = json!({"query": "queue_length"});
    assert!(ask("other|shop", "promql", &queue).await.contains(r#""__tenant_id__":"shop""#));
    assert!(ask("other|shop", "alerts", &json!({})).await.starts_with(r#"{"error""#));
    assert!(ask("other", "promql", &json!({"query": "queue_length", "tenant": TENANT})).await.contains("takes only"));

    let token = async |scope: &str, tenant: &str| {
        let wanted = json!({"name": scope, "scopes": [scope], "tenants": [tenant]});
        format!("Bearer {}", text(&admin(http, "", Method::POST, "/admin/v1/tokens", wanted).await["token"]))
    };
    let (reader, writer) = (token("read", TENANT).await, token("write", TENANT).await);
    token("admin", "*").await;
    admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"access.mode": "required"}})).await;
    until("tokens are required", TIMEOUT, || async {
        let reply = send(http, &[], "promql", &queue).await;
        (reply.status == 401).then_some(()).ok_or(reply.text())
    })
    .await;
    assert_eq!(document(send(http, &[("authorization", &reader)], "promql", &queue).await)["series"][0]["value"], 42);
    for (token, tenant) in [(&writer, TENANT), (&reader, "other"), (&reader, "shop|other")] {
        assert_eq!(
            send(http, &[("authorization", token), ("x-scope-orgid", tenant)], "promql", &queue).await.status,
            403
        );
    }
}

#[tokio::test]
async fn the_limits_of_a_tenant_apply() {
    let cluster = start().await;
    fill(&cluster).await;
    let limits = json!({
        "logs.blocked_queries": r#"[{"pattern": "secret", "regex": true}]"#,
        "logs.max_entries_limit_per_query": "10",
        "logs.max_query_length": "2h",
        "metrics.max_fetched_series_per_query": "1",
        "traces.max_search_duration": "2h",
        "traces.max_metrics_duration": "2h",
    });
    set(&cluster, TENANT, limits).await;
    for (tool, arguments, expected) in [
        ("logql", json!({"query": "{app=`cart`} |= `secret`"}), "blocked by policy"),
        ("promql", json!({"query": "up{__logql__=`on(app) {app=\"secret\"}`}"}), "blocked by policy"),
        ("logql", json!({"query": "{app=`cart`}"}), r#""lines_read":10,"#),
        ("logql", json!({"query": "{app=`cart`}", "limit": 11}), "max entries limit"),
        ("log-patterns", json!({"query": "{app=`cart`}", "start": "-3h"}), "exceeds the limit"),
        ("promql", json!({"query": "queue_length"}), "max-series-per-query"),
        ("traceql-search", json!({"query": "{}", "start": "-3h"}), "exceeds 2h"),
        ("get-attribute-names", json!({"start": "-3h"}), "exceeds 2h"),
        ("traceql-metrics-range", json!({"query": "{} | rate()", "start": "-3h"}), "duration of 2h"),
    ] {
        until(expected, TIMEOUT, || async {
            let answer =
                document(send(&cluster.http, &[("x-scope-orgid", TENANT)], tool, &arguments).await).to_string();
            answer.contains(expected).then_some(()).ok_or(answer)
        })
        .await;
    }
}

#[tokio::test]
async fn any_host_name_works_but_no_foreign_origin_and_nothing_when_it_is_off() {
    let cluster = start().await;
    let http = &cluster.http;
    for (origin, status) in [("https://trine.example", 200), ("https://other.example", 403), ("null", 403)] {
        let reply = send(http, &[("host", "trine.example"), ("origin", origin)], "alerts", &json!({})).await;
        assert_eq!(reply.status, status, "{origin}: {}", reply.text());
    }
    let status = async |method| request(http, method, "/api/mcp").send().await.unwrap().status().as_u16();
    assert_eq!([status(Method::DELETE).await, status(Method::GET).await], [200, 405]);
    admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"mcp.enabled": "false"}})).await;
    until("the endpoint is off", TIMEOUT, || async {
        let reply = send(http, &[], "alerts", &json!({})).await;
        (reply.status == 404 && reply.text().contains("mcp.enabled=true")).then_some(()).ok_or(reply.text())
    })
    .await;
    assert_eq!(status(Method::DELETE).await, 404);
}
