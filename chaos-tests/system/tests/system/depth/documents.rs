//! Nested JSON, YAML, protobuf and Thrift, in requests and in stored lines.
use reqwest::Method;
use trine_test_kit::{Cluster, now_ns};

use super::grammars::repeat;
use super::{LOG_RULES, METRIC_RULES, Tenant, send, success};

/// Counts just below the bounds of the decoders, and far above them.
const COUNTS: [usize; 6] = [15, 30, 45, 60, 120, 30_000];
const JSON: [&str; 3] = ["«[»«]»", r#"«{"a":»1«}»"#, r#"{"a":«[»«]»}"#];

async fn post(tenant: &Tenant, url: &str, content_type: &str, body: impl Into<Vec<u8>>) -> u16 {
    let request = tenant.client.post(url).header("x-scope-orgid", &tenant.name).header("content-type", content_type);
    let (status, text) = send(request.body(body.into())).await;
    assert!(matches!(status, 200..300 | 400 | 413 | 415 | 422), "{url}: {status} {text:.200}");
    status
}

/// An empty message within the fields with these numbers, from the outermost on.
fn protobuf(numbers: &[u8]) -> Vec<u8> {
    let mut reversed = Vec::new();
    for number in numbers.iter().rev() {
        let mut head = vec![number << 3 | 2];
        prost::encode_length_delimiter(reversed.len(), &mut head).unwrap();
        reversed.extend(head.into_iter().rev());
    }
    reversed.into_iter().rev().collect()
}

#[tokio::test]
async fn nested_requests_are_taken_or_refused() {
    let cluster = Cluster::one(&[]).await;
    let tenant = Tenant::with_data(&cluster.url, "a").await;
    let url = |path: &str| format!("{}{path}", cluster.url);
    for count in COUNTS {
        let paths = "/loki/api/v1/push /v1/logs /v1/traces /v1/metrics /mcp /trine/v1/views /trine/v1/deletions \
                     /trine/v1/keep/rules /trine/v1/drop/rules /trine/v1/silences /admin/v1/operations";
        for url in paths.split(' ').map(url).chain([format!("http://{}/api/v2/spans", cluster.receivers["zipkin"])]) {
            for rule in JSON {
                // A node may close the connection while a body above the route's limit still arrives.
                let fitting = if url.contains("/trine/") { count.min(2500) } else { count.min(10_000) };
                post(&tenant, &url, "application/json", repeat(rule, fitting)).await;
            }
        }

        let value =
            r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":«{"arrayValue":{"values":[»{}«]}}»}]}]}]}"#;
        let status = post(&tenant, &url("/v1/logs"), "application/json", repeat(value, count)).await;
        assert_eq!(status < 300, count <= 30, "{count}");
        for (path, to_value) in
            [("/v1/logs", &[1, 2, 2, 5][..]), ("/v1/traces", &[1, 2, 2, 9, 2]), ("/v1/metrics", &[1, 1, 1, 2])]
        {
            let [arrays, maps] =
                [&[5, 1][..], &[6, 1, 2]].map(|level| protobuf(&[to_value, &level.repeat(count)].concat()));
            let groups = vec![15 << 3 | 3; count];
            for body in [arrays, maps, groups] {
                post(&tenant, &url(path), "application/x-protobuf", body).await;
            }
        }

        let jaeger = format!("http://{}/api/traces", cluster.receivers["jaeger_http"]);
        for level in [&[12, 0, 99][..], &[15, 0, 0, 0, 1], &[13, 13, 0, 0, 0, 1]] {
            let body = [vec![level[0], 0, 99], level.repeat(count)].concat();
            assert_eq!(post(&tenant, &jaeger, "application/x-thrift", body).await, 400);
        }

        let merges: String = (0..count.min(5000)).map(|n| format!("- &a{} {{<<: *a{n}}}\n", n + 1)).collect();
        let merges = format!("name: g\nrules:\n- &a0 {{record: r, expr: vector(1)}}\n{merges}");
        let yaml = ["«- »a", "«? »a", "labels: «{<<: »{}«}»", "a: &a [«*a,»]"].into_iter().chain(JSON);
        for text in yaml.map(|rule| repeat(rule, count)).chain([merges]) {
            for path in [LOG_RULES, METRIC_RULES, "/admin/v1/rules/backtest?start_unix_ms=0&end_unix_ms=0"] {
                post(&tenant, &url(path), "application/yaml", text.clone()).await;
            }
        }
    }
    success(send(tenant.request(Method::GET, "/ready")).await);
}

#[test]
fn aliases_count_in_the_depth_of_yaml() {
    let read = |count| {
        let lists: String = (0..count).map(|n| format!("- &a{} [*a{n}]\n", n + 1)).collect();
        trine_query::go::yaml::read::<serde_json::Value>(&format!("- &a0 a\n{lists}"))
    };
    assert!(read(63).is_ok());
    assert!(read(64).is_err());
}

#[tokio::test]
async fn nested_lines_are_stored_and_read() {
    let cluster = Cluster::one(&[]).await;
    let tenant = Tenant::with_data(&cluster.url, "a").await;
    for line in JSON.iter().flat_map(|rule| COUNTS.map(|count| repeat(rule, count))) {
        tenant.push(now_ns() - 2_000_000_000, &line).await;
    }
    for _ in ["from the head", "from blocks"] {
        for stage in ["json", r#"json n="a.a[0]""#, "unpack", "line_format `{{fromJson __line__}}`"] {
            let query = format!(r#"sum(count_over_time({{a="b"}} | {stage} | n!="2" | drop __error__ [5m]))"#);
            let answer = success(tenant.ask("/loki/api/v1/query", &[("query", &query)]).await);
            assert!(answer.contains(r#","19"]"#), "{stage}: {answer}");
        }
        for (path, name) in [
            ("/loki/api/v1/detected_fields", "query"),
            ("/loki/api/v1/patterns", "query"),
            ("/trine/v1/explain", "logql"),
        ] {
            success(tenant.ask(path, &[(name, r#"{a="b"}"#)]).await);
        }
        cluster.flush().await;
    }
}
