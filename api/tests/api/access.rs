//! Every route of every listener with no, wrong, expired, foreign and right credentials.
use std::collections::BTreeSet;
use std::path::Path;

use axum::body::Body;
use http::{Method, Request};
use regex::Regex;
use tower::ServiceExt;
use trine_api::access::{RULES, Rule, rule_of};
use trine_api::credentials::{AccessMode, AccessTable, Holder, Right, STRICT_BIT, hash_of};
use trine_api::{ApiConfig, server};

use crate::client::{Client, now_ns};
use crate::prom_corpus::files;

/// A name in the path of a route.
const PARAMETER: &str = r"\{[^}]*\}";
/// The service that is not declared by a path.
const SERVICES: [&str; 1] = ["/tempopb.StreamingQuerier/Search"];

/// Paths of all routes, as the code declares them. New ones take part by themselves.
pub(crate) fn paths() -> BTreeSet<String> {
    let mut sources = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), ".rs", &mut sources);
    let declared = Regex::new(r#"(?:\.route\(|ruler::routes\(|utoipa::path\(\s*\w+,\s*path =)\s*"(/[^"]*)""#).unwrap();
    let parameter = Regex::new(PARAMETER).unwrap();
    let of = |text: &str| -> Vec<String> {
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        declared.captures_iter(text).map(|found| parameter.replace_all(&found[1], "x").into_owned()).collect()
    };
    let mut paths: BTreeSet<String> =
        sources.iter().flat_map(|file| of(&std::fs::read_to_string(file).unwrap())).collect();
    paths.extend(SERVICES.map(str::to_owned));
    let deeper: Vec<String> =
        paths.iter().filter(|path| path.ends_with("/rules")).map(|p| format!("{p}/x/y")).collect();
    paths.extend(deeper);
    paths
}

pub(crate) fn table(mode: AccessMode) -> AccessTable {
    let holder = |value: &str, scopes, tenants: &[&str], ends_ms| {
        let tenants = tenants.iter().map(|tenant| (*tenant).to_owned()).collect();
        (hash_of(value), Holder::new(value, Right { scopes, tenants, only: None }, ends_ms))
    };
    let holders = [
        holder("reader", 1, &["a"], i64::MAX),
        holder("strict", 1 | STRICT_BIT, &["a"], i64::MAX),
        holder("writer", 2, &["a"], i64::MAX),
        holder("agent", 8, &["a"], i64::MAX),
        holder("ruler", 16, &["a"], i64::MAX),
        holder("deleter", 32, &["a"], i64::MAX),
        holder("foreign", 0b11_1011, &["b"], i64::MAX),
        holder("admin", 4, &[], i64::MAX),
        holder("proxy", 7, &["*"], i64::MAX),
        holder("expired", 7, &["*"], now_ns() / 1_000_000 - 1),
    ];
    AccessTable { mode, holders: holders.into(), ..AccessTable::default() }
}

/// Status, or the one that a gRPC status stands for.
pub(crate) async fn asked(router: &axum::Router, method: &Method, path: &str, token: Option<&str>) -> u16 {
    let header = token.map(|token| ("authorization", format!("Bearer {token}")));
    asked_with(router, method, path, header.as_slice()).await
}

pub(crate) async fn asked_with(router: &axum::Router, method: &Method, path: &str, headers: &[(&str, String)]) -> u16 {
    let mut request = Request::builder().method(method).uri(path).header("x-scope-orgid", "a");
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    if ["/opentelemetry", "/tempopb", "/jaeger.", "/logproto."].iter().any(|service| path.starts_with(service)) {
        request = request.header("content-type", "application/grpc");
    }
    let response = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    match response.headers().get("grpc-status").map(|status| status.as_bytes()) {
        Some(b"16") => 401,
        Some(b"7") => 403,
        Some(b"14") => 503,
        _ => response.status().as_u16(),
    }
}

#[tokio::test]
async fn each_route_asks_for_the_right_that_it_declares() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    let paths = paths();
    assert!(paths.len() > 100, "{paths:?}");
    let document = Client::new().get("/admin/v1/openapi.json").await.json();
    let parameter = Regex::new(PARAMETER).unwrap();
    for path in document["paths"].as_object().unwrap().keys() {
        assert!(paths.contains(&*parameter.replace_all(path, "x")), "{path} was not found in the sources");
    }
    let routers = [server::main_router, server::loki_router, server::mimir_router].map(|port| client.on(port).router);
    for path in &paths {
        let has_row = RULES.iter().any(|(known, ..)| match known.strip_suffix('*') {
            Some(start) => path.starts_with(start),
            None => path == known,
        });
        assert!(has_row, "{path} declares no rule in api/src/access/rules.rs");
        // It never ends.
        if path.ends_with("/live") {
            continue;
        }
        for (n, method) in [Method::GET, Method::POST, Method::DELETE, Method::OPTIONS, Method::PUT].iter().enumerate()
        {
            let rule = rule_of(path, method);
            let router = &routers[n % routers.len()];
            for (token, is_right) in [
                (None, false),
                (Some("wrong"), false),
                (Some("expired"), false),
                (Some("foreign"), false),
                (Some("reader"), matches!(rule, Rule::Read | Rule::ReadRules)),
                (Some("writer"), matches!(rule, Rule::Write | Rule::Export | Rule::Keep | Rule::Rules)),
                (Some("agent"), matches!(rule, Rule::Write | Rule::Export)),
                (Some("ruler"), matches!(rule, Rule::Rules | Rule::ReadRules)),
                (Some("deleter"), matches!(rule, Rule::Delete)),
                (Some("admin"), matches!(rule, Rule::Admin | Rule::AllTenants | Rule::Delete)),
            ] {
                let status = asked(router, method, path, token).await;
                let is_known = !matches!(token, None | Some("wrong" | "expired"));
                let what = format!("{method} {path} with {token:?}: {status}");
                match (rule, is_right) {
                    // Whether there is such a method is no secret.
                    (Rule::AnyToken, _) => assert_eq!(status == 401, !is_known, "{what}"),
                    (Rule::Open, _) | (Rule::Admin, true) => assert_ne!(status, 401, "{what}"),
                    (_, true) => assert!(!matches!(status, 401 | 403), "{what}"),
                    _ => assert_eq!(status, if is_known { 403 } else { 401 }, "{what}"),
                }
            }
        }
    }
}

#[tokio::test]
async fn a_backtest_needs_the_right_to_read_its_tenant() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    let router = client.router.clone();
    // The start is wrong, so a token with both rights gets 400.
    let path = "/admin/v1/rules/backtest?tenant=a&start_unix_ms=-1";
    for (token, status) in [("admin", 403), ("reader", 403), ("proxy", 400)] {
        assert_eq!(asked(&router, &Method::POST, path, Some(token)).await, status, "{token}");
    }
}

#[tokio::test]
async fn the_audit_trail_names_the_token_that_lacked_a_right() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    let mut records = client.api.audit().unwrap();
    let router = client.router.clone();
    for (token, status, user) in [("reader", 403, "reader"), ("unknown", 401, "")] {
        assert_eq!(asked(&router, &Method::GET, "/admin/v1/tokens", Some(token)).await, status);
        let record = records.try_recv().unwrap();
        assert_eq!((record.status, record.user.as_str()), (status, user));
    }
}

#[tokio::test]
async fn other_listeners_ask_for_credentials_too() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    for (router, path) in [
        (server::otlp_http_router(&client.api), "/v1/traces"),
        (server::otlp_grpc_router(&client.api), "/opentelemetry.proto.collector.trace.v1.TraceService/Export"),
        (server::jaeger_grpc_router(&client.api, "a"), "/jaeger.api_v2.CollectorService/PostSpans"),
        (server::jaeger_http_router(&client.api, "a"), "/api/traces"),
        (server::zipkin_router(&client.api, "a"), "/api/v2/spans"),
        (server::zipkin_router(&client.api, "a"), "/api/v1/spans"),
    ] {
        assert_eq!(asked(&router, &Method::POST, path, None).await, 401);
        assert_eq!(asked(&router, &Method::POST, path, Some("reader")).await, 403);
        assert_ne!(asked(&router, &Method::POST, path, Some("writer")).await, 401);
        assert!(!matches!(asked(&router, &Method::POST, path, Some("agent")).await, 401 | 403));
    }
}

#[tokio::test]
async fn observing_refuses_nobody_and_lists_who_would_be() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Observe));
    for _ in 0..3 {
        assert_eq!(client.get_with("/api/v1/query?query=1", &[("user-agent", "curl")]).await.status, 200);
    }
    let kinds = client.api.refused().all();
    assert_eq!(kinds.len(), 1);
    let (kind, count, _) = &kinds[0];
    assert_eq!((kind.client.as_str(), kind.path.as_str(), *count), ("curl", "/api/v1/query", 3));
    assert!(kind.reason.contains("no credentials"), "{kind:?}");
}

#[tokio::test]
async fn a_browser_signs_in_with_a_token() {
    let client = Client::with(ApiConfig { open_metrics: true, ..ApiConfig::default() });
    client.api.set_access(table(AccessMode::Required));
    let html = [("accept", "text/html")];
    assert_eq!(client.get_with("/admin/v1/nodes", &html).await.header("location"), "../../login");
    assert!(client.get("/login").await.text().contains("type=\"password\""));
    let refused = client.form("/login", "token=%3Cscript%3E").await;
    assert!(refused.status == 403 && !refused.text().contains("<script>"));
    let signed_in = client.form("/login", "token=admin").await;
    assert_eq!((signed_in.status.as_u16(), signed_in.header("location")), (303, "./"));
    let cookie = signed_in.header("set-cookie");
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"), "{cookie}");
    let cookie = cookie.split(';').next().unwrap();
    assert_eq!(client.get_with("/admin/v1/nodes", &[html[0], ("cookie", cookie)]).await.status, 200);
    assert!(client.form("/logout", "").await.header("set-cookie").starts_with("trine_token=; "));
    assert_eq!(client.get("/metrics").await.status, 200, "a setting opens it");
}

#[tokio::test]
async fn tokens_have_a_rest_api() {
    let client = Client::new();
    assert_eq!(client.get("/admin/v1/tokens").await.text(), "[]");
    let made = client.post("/admin/v1/tokens", &[], r#"{"name": "a", "scopes": ["read"], "tenants": ["*"]}"#).await;
    assert_eq!(made.json()["token"], "value");
    let wrong = client.post("/admin/v1/tokens", &[], r#"{"nam": "a"}"#).await;
    assert!(wrong.status == 400 && wrong.text().contains("nam"), "{}", wrong.text());
    assert_eq!(client.post("/admin/v1/tokens/x/rotate", &[], "").await.status, 404);
}

#[tokio::test]
async fn a_node_that_starts_closed_answers_only_its_own_tokens() {
    let client = Client::new();
    client.api.set_access(AccessTable { starts_closed: true, ..table(AccessMode::Unknown) });
    *client.cluster.ready.lock().unwrap() = Err("joining".to_owned());
    let router = client.router.clone();
    for path in paths() {
        for method in [Method::GET, Method::POST].iter().filter(|method| rule_of(&path, method) != Rule::Open) {
            assert_eq!(asked(&router, method, &path, None).await, 503, "{method} {path}");
        }
    }
    assert_eq!(asked(&router, &Method::GET, "/metrics", Some("proxy")).await, 200);
}

#[tokio::test]
async fn a_record_names_its_token_in_every_mode_even_if_the_client_hangs_up() {
    let client = Client::new();
    let mut records = client.api.audit().unwrap();
    let router = client.router.clone();
    for mode in [AccessMode::Off, AccessMode::Observe, AccessMode::Required, AccessMode::Unknown] {
        client.api.set_access(table(mode));
        asked(&router, &Method::POST, "/admin/v1/tokens", Some("admin")).await;
        let endless = Body::from_stream(futures::stream::pending::<std::io::Result<Vec<u8>>>());
        let request = Request::post("/admin/v1/tokens").header("authorization", "Bearer admin").body(endless);
        assert!(futures::FutureExt::now_or_never(router.clone().oneshot(request.unwrap())).is_none());
        for status in [400, 499] {
            let record = records.try_recv().unwrap();
            assert_eq!((record.status, record.user.as_str()), (status, "admin"), "{mode:?}");
        }
    }
}

#[tokio::test]
async fn the_openapi_document_describes_credentials() {
    let document = Client::new().get("/admin/v1/openapi.json").await.json();
    assert_eq!(document["components"]["securitySchemes"]["token"]["scheme"], "bearer");
    assert!(document["security"][0]["token"].is_array());
    for (path, methods) in document["paths"].as_object().unwrap() {
        assert!(methods.as_object().unwrap().values().all(|call| call["responses"]["401"].is_object()), "{path}");
    }
}

#[tokio::test]
async fn only_the_scope_admin_deletes_a_tenant() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    // The request has no body, and no tenant is locked.
    for (rest, of_admin) in [("", 400), ("/a/cancel", 404), ("/a/release", 404)] {
        let path = format!("/admin/v1/tenant-deletions{rest}");
        for (token, status) in [("deleter", 403), ("writer", 403), ("admin", of_admin)] {
            assert_eq!(asked(&client.router, &Method::POST, &path, Some(token)).await, status, "{path} {token}");
        }
    }
}

#[tokio::test]
async fn the_lock_of_a_deleted_tenant_applies_to_each_kind_of_route() {
    let client = Client::new();
    for (method, path) in [
        (Method::GET, "/api/v1/labels"),
        (Method::POST, "/api/v1/write"),
        (Method::POST, "/opentelemetry.proto.collector.trace.v1.TraceService/Export"),
        (Method::POST, "/trine/v1/backtest?start_unix_ms=2&end_unix_ms=1"),
        (Method::POST, "/admin/v1/rules/backtest?tenant=a&start_unix_ms=-1"),
        (Method::GET, "/admin/v1/cardinality?tenant=a"),
    ] {
        for locked in ["a", "ab"] {
            *client.cluster.locked.lock().unwrap() = Some(locked.to_owned());
            let status = asked(&client.router, &method, path, None).await;
            assert_eq!(status == 403, locked == "a", "{path} answers {status} while {locked} is locked");
        }
    }
}
