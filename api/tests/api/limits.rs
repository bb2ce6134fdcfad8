//! Budgets, readiness and tenants, in each protocol's words.
use std::time::Duration;

use trine_api::ApiConfig;
use trine_api::backend::{TenantLimits, WriteError};
use trine_query::memory::QueryMemory;

use crate::client::{Client, NOW_S, enc};
use crate::prom::{HEADERS, Series, write_request};

#[tokio::test]
async fn no_tenant_no_answer() {
    let client = Client::with(ApiConfig { require_tenant: true, ..ApiConfig::default() });
    for path in ["/api/v1/query?query=1", "/loki/api/v1/labels", "/api/search"] {
        let a = client.get(path).await;
        assert_eq!(a.status.as_u16(), 401, "{path}");
        assert_eq!(a.text().trim_end(), "no org id: name the tenant in the header X-Scope-OrgID", "{path}");
        assert_eq!(client.get_with(path, &[("x-scope-orgid", "a||b")]).await.status, 400, "{path}");
        assert_eq!(client.get_with(path, &[("x-scope-orgid", "team-a")]).await.status, 200, "{path}");
    }
    for path in ["/api/v1/status/buildinfo", "/api/echo", "/api/status/buildinfo", "/ready", "/metrics"] {
        assert_eq!(client.get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn not_ready_is_503_everywhere_but_on_status_pages() {
    let client = Client::new();
    *client.cluster.ready.lock().unwrap() = Err("joining".to_owned());
    let a = client.get("/api/v1/query?query=1").await;
    assert_eq!(
        (a.status.as_u16(), a.text().as_str(), a.header("x-prometheus-stopping")),
        (503, "Service Unavailable\njoining", "false")
    );
    let a = client.get("/ready").await;
    assert_eq!((a.status.as_u16(), a.text().as_str()), (503, "joining\n"));
    for path in ["/-/ready", "/loki/api/v1/labels", "/api/search"] {
        assert_eq!(client.get(path).await.status, 503, "{path}");
    }
    let a = client.post("/v1/traces", &[("content-type", "application/json")], "{}").await;
    assert_eq!((a.status.as_u16(), a.json()["code"].clone()), (503, 14.into()));
    // An empty list would say that the cluster has nothing.
    for page in [
        "nodes",
        "shards",
        "blocks",
        "blocks?tenant=a",
        "cardinality",
        "demotions",
        "spread",
        "ledger",
        "ledger/verify",
        "scrub",
        "healing",
        "metadata/export",
    ] {
        let a = client.get(&format!("/admin/v1/{page}")).await;
        let error = a.json()["error"].as_str().unwrap_or_default().to_owned();
        assert_eq!((a.status.as_u16(), a.header("retry-after")), (503, "5"), "{page}");
        assert!(error.contains("joining") && error.contains("ask another node"), "{page}: {error}");
    }
    for page in ["flush", "ledger/verify", "scrub", "nodes/n1/remove"] {
        assert_eq!(client.post(&format!("/admin/v1/{page}"), &[], "").await.status, 503, "{page}");
    }
    for path in ["/-/healthy", "/metrics", "/api/v1/status/buildinfo", "/admin/v1/cluster"] {
        assert_eq!(client.get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn an_exhausted_budget_is_refused_with_retry_after() {
    let client = Client::with(ApiConfig { inflight_bytes_max: 8192, ..ApiConfig::default() });
    let _held = client.hold(6000).await;
    let body = vec![b'x'; 4096];
    // Prometheus drops the samples of a 429.
    for (path, content_type, status) in [
        ("/api/v1/write", "application/x-protobuf", 503),
        ("/loki/api/v1/push", "application/json", 429),
        ("/v1/traces", "application/json", 429),
    ] {
        let headers = [("content-type", content_type), ("content-length", "4096")];
        let a = client.post(path, &headers, body.clone()).await;
        assert_eq!((a.status.as_u16(), a.header("retry-after")), (status, "5"), "{path}");
    }
    // What would not fit into an idle node either is not worth a retry.
    let a = client.post("/api/v1/write", &HEADERS, vec![b'x'; 10_000]).await;
    assert_eq!((a.status.as_u16(), a.header("retry-after")), (413, ""));
}

#[tokio::test]
async fn what_the_cluster_refuses_is_worded_for_the_client() {
    let client = Client::new();
    let labels: &[(&str, &str)] = &[("__name__", "up")];
    let body = write_request(&[(labels, &[(NOW_S * 1000, 1.0)])]);
    let wait = Duration::from_secs(3);
    for (error, status, retry) in [
        (WriteError::Busy { pool: "the pool".to_owned(), retry_after: wait }, 503, "3"),
        (WriteError::Unavailable { reason: "no leader".to_owned(), retry_after: wait }, 503, "3"),
        (WriteError::TooLarge, 413, ""),
        (WriteError::Invalid("x".to_owned()), 400, ""),
        (WriteError::Internal("x".to_owned()), 500, ""),
    ] {
        *client.cluster.refuse.lock().unwrap() = Some(error.clone());
        let a = client.post("/api/v1/write", &HEADERS, body.clone()).await;
        assert_eq!((a.status.as_u16(), a.header("retry-after")), (status, retry), "{error:?}");
    }
}

const QUERIES: [(&str, bool); 10] = [
    ("/api/v1/query?query=up", true),
    ("/api/v1/query_range?query=up&start=0&end=10&step=1", true),
    ("/api/v1/series?match[]=up", true),
    ("/api/v1/labels", true),
    ("/api/v1/search/metric_names", true),
    ("/loki/api/v1/query_range?query=%7Ba%3D%22b%22%7D", false),
    ("/loki/api/v1/labels", false),
    ("/loki/api/v1/series", false),
    ("/api/search?q=%7B%7D", false),
    ("/api/v2/search/tags", false),
];

#[tokio::test]
async fn a_query_over_its_own_bound_is_too_expensive() {
    // Less than any fragment takes.
    let client = Client::with_queries(QueryMemory::new(64 << 20, 512 << 10));
    for (path, is_prometheus) in QUERIES {
        let a = client.get(path).await;
        let (status, text) = if is_prometheus {
            let text = "query processing would load too many samples into memory in query execution";
            assert_eq!(a.json()["errorType"], "execution", "{path}");
            (422, text)
        } else {
            (400, "query needs more than 0.50 MiB of memory: narrow its time range, its selector or its step")
        };
        assert!(a.status == status && a.text().contains(text), "{path}: {} {}", a.status, a.text());
        assert_eq!(a.header("retry-after"), "", "{path}");
    }
}

#[tokio::test]
async fn a_query_over_the_nodes_bound_is_asked_to_come_back() {
    let memory = QueryMemory::new(512 << 10, 64 << 20);
    let client = Client::with_queries(memory.clone());
    for (path, is_prometheus) in QUERIES {
        let a = client.get(path).await;
        let status = if is_prometheus { 503 } else { 429 };
        let text = "running queries hold the 0.50 MiB that this node has for them";
        assert!(a.status == status && a.text().contains(text), "{path}: {} {}", a.status, a.text());
        assert_eq!(a.header("retry-after"), "5", "{path}");
        assert_eq!(memory.held_bytes(), 0, "{path}");
    }
    let metrics = client.get("/metrics").await.text();
    assert!(metrics.contains("trine_api_query_refusals_total 10\n"), "{metrics}");
}

#[tokio::test]
async fn usual_mistakes_are_explained() {
    let client = Client::new();
    let stream = |time: &str| format!(r#"{{"streams":[{{"stream":{{"a":"b"}},"values":[["{time}","x"]]}}]}}"#);
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let a = client.post("/loki/api/v1/push", &form, stream("1")).await;
    assert!(a.status == 400 && a.text().contains("send the header `Content-Type: application/json`"), "{}", a.text());
    let client = Client::with(ApiConfig { retention_ms: 3_600_000, ..ApiConfig::default() });
    let json = [("content-type", "application/json")];
    let a = client.post("/loki/api/v1/push", &json, stream(&NOW_S.to_string())).await;
    assert!(a.status == 400 && a.text().contains("looks like seconds, and nanoseconds are wanted"), "{}", a.text());
    let seconds: Series<'_> = (&[("__name__", "up")], &[(NOW_S, 1.0)]);
    let a = client.post("/api/v1/write", &HEADERS, write_request(&[seconds])).await;
    assert!(a.status == 400 && a.text().contains("looks like seconds, and milliseconds are wanted"), "{}", a.text());
    for (path, read_as) in [
        (format!("/api/v1/query?query=up&time={NOW_S}000"), "seconds"),
        (format!("/loki/api/v1/query_range?query={}&start={NOW_S}000&end={NOW_S}001", enc("{a=\"b\"}")), "nanoseconds"),
    ] {
        let a = client.get(&path).await.json();
        let expected = format!("was read as {read_as}, but {NOW_S}000 looks like milliseconds");
        assert!(a["warnings"][0].as_str().is_some_and(|text| text.ends_with(&expected)), "{a}");
    }
    let a = client.get(&format!("/loki/api/v1/query_range?query={}&start={NOW_S}000", enc("{a=\"b\"}"))).await;
    assert!(a.status == 400 && a.text().contains("looks like milliseconds"), "{}", a.text());
    let a = client.get(&format!("/api/search?start={NOW_S}000&end={NOW_S}001")).await;
    assert!(a.text().contains("looks like milliseconds, and seconds are wanted"), "{}", a.text());
}

/// Each limit refuses a request in the words of its system, and requests within it pass.
#[tokio::test]
async fn limits_of_tenants_are_worded_as_in_mimir_loki_and_tempo() {
    let client = Client::new();
    let limits = TenantLimits::default();
    let push = |labels: &str, line: &str| {
        format!(r#"{{"streams": [{{"stream": {{{labels}}}, "values": [["{NOW_S}000000000", "{line}"]]}}]}}"#)
    };
    let json = [("content-type", "application/json")];
    let long = "x".repeat(40);
    let wide = push(r#""app": "a", "b": "1", "c": "2""#, "l");
    for (limits, body, text) in [
        (TenantLimits { stream_labels: 2, ..limits }, wide, "label names; limit 2"),
        (
            TenantLimits { stream_label_name_bytes: 20, ..limits },
            push(&format!(r#""{long}": "1""#), "l"),
            "name too long",
        ),
        (
            TenantLimits { stream_label_value_bytes: 20, ..limits },
            push(&format!(r#""app": "{long}""#), "l"),
            "value too long",
        ),
        (TenantLimits { line_bytes: 20, ..limits }, push(r#""app": "a""#, &long), "max entry size '20' bytes exceeded"),
    ] {
        *client.cluster.limits.lock().unwrap() = limits;
        let refused = client.post("/loki/api/v1/push", &json, body.clone()).await;
        assert!(
            refused.status == 400 && refused.text().contains(text),
            "{text}: {} {}",
            refused.status,
            refused.text()
        );
        *client.cluster.limits.lock().unwrap() = TenantLimits::default();
        assert_eq!(client.post("/loki/api/v1/push", &json, body).await.status, 204, "{text}");
    }

    let series = |labels: &[(&str, &str)]| write_request(&[(labels, &[(NOW_S * 1000, 1.0)])]);
    type Row<'a> = (TenantLimits, &'a [(&'a str, &'a str)], &'a str);
    let of_metrics: [Row<'_>; 3] = [
        (
            TenantLimits { series_labels: 1, ..limits },
            &[("__name__", "up"), ("a", "b")],
            "err-mimir-max-label-names-per-series",
        ),
        (
            TenantLimits { series_label_name_bytes: 8, ..limits },
            &[("__name__", "up"), ("longer_name", "b")],
            "err-mimir-label-name-too-long",
        ),
        (
            TenantLimits { series_label_value_bytes: 3, ..limits },
            &[("__name__", "up"), ("a", "long")],
            "err-mimir-label-value-too-long",
        ),
    ];
    for (limits, labels, text) in of_metrics {
        *client.cluster.limits.lock().unwrap() = limits;
        let refused = client.post("/api/v1/write", &HEADERS, series(labels)).await;
        assert!(
            refused.status == 400 && refused.text().contains(text),
            "{text}: {} {}",
            refused.status,
            refused.text()
        );
        *client.cluster.limits.lock().unwrap() = TenantLimits::default();
        assert_eq!(client.post("/api/v1/write", &HEADERS, series(labels)).await.status, 204, "{text}");
    }

    let day = format!("start={}&end={NOW_S}", NOW_S - 86_400);
    let all = enc("{__name__=~\".+\"}");
    let logs = enc("{app=~\".+\"}");
    let by_app = enc("sum by (app) (count_over_time({app=~\".+\"}[5m]))");
    let hour_ms = 3_600_000;
    for (limits, path, text) in [
        (
            TenantLimits { metrics_range_ms: hour_ms, ..limits },
            format!("/api/v1/query_range?query={all}&{day}&step=600"),
            "err-mimir-max-total-query-length",
        ),
        (
            TenantLimits { metrics_query_series: 1, ..limits },
            format!("/api/v1/query?query={all}&time={NOW_S}"),
            "err-mimir-max-series-per-query",
        ),
        (
            TenantLimits { metrics_query_samples: 1, ..limits },
            format!("/api/v1/query?query={all}&time={NOW_S}"),
            "too many samples",
        ),
        (
            TenantLimits { metrics_query_bytes: 10, ..limits },
            format!("/api/v1/query?query={all}&time={NOW_S}"),
            "(limit: 10 bytes) (err-mimir-max-estimated-memory-consumption-per-query)",
        ),
        (
            TenantLimits { logs_range_ms: hour_ms, ..limits },
            format!("/loki/api/v1/query_range?query={logs}&{day}"),
            "the query time range exceeds the limit",
        ),
        (
            TenantLimits { logs_query_entries: 10, ..limits },
            format!("/loki/api/v1/query_range?query={logs}&limit=20"),
            "max entries limit per query exceeded",
        ),
        (
            TenantLimits { logs_query_series: 1, ..limits },
            format!("/loki/api/v1/query?query={by_app}&time={NOW_S}"),
            "maximum number of series (1) reached for a single query",
        ),
        (
            TenantLimits { search_range_ms: hour_ms, ..limits },
            format!("/api/search?q=%7B%7D&{day}"),
            "range specified by start and end exceeds",
        ),
        (
            TenantLimits { traces_metrics_range_ms: hour_ms, ..limits },
            format!("/api/metrics/query_range?q={}&{day}", enc("{ } | rate()")),
            "exceeds",
        ),
    ] {
        *client.cluster.limits.lock().unwrap() = limits;
        let refused = client.get(&path).await;
        let what = format!("{path}: {} {}", refused.status, refused.text());
        assert!(refused.status.is_client_error() && refused.text().contains(text), "{what}");
        *client.cluster.limits.lock().unwrap() = TenantLimits::default();
        assert_eq!(client.get(&path).await.status, 200, "{path}");
    }
}

/// The bodies are broken, so a node that decodes them answers 400.
#[tokio::test]
async fn a_tenant_over_its_rate_is_refused_before_its_request_is_decoded() {
    let client = Client::new();
    let gzip = [("content-type", "application/x-protobuf"), ("content-encoding", "gzip")];
    let grpc = [("content-type", "application/grpc")];
    for (allowance, status, grpc_status) in [(None, 400, "3"), (Some(-1), 429, "8")] {
        *client.cluster.allowance.lock().unwrap() = allowance;
        for path in ["/v1/traces", "/v1/logs", "/v1/metrics", "/otlp/v1/logs", "/otlp/v1/metrics", "/loki/api/v1/push"]
        {
            assert_eq!(client.post(path, &gzip, "broken").await.status, status, "{path}");
        }
        assert_eq!(client.post("/api/v1/write", &HEADERS, "broken").await.status, status);
        let export = client.post("/opentelemetry.proto.collector.trace.v1.TraceService/Export", &grpc, "broken").await;
        assert_eq!(export.headers["grpc-status"], grpc_status);
    }
}
