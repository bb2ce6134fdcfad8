//! A restricted reader gets the answers of a tenant that holds only the visible data.
//!
//! Three teams share one tenant and its traces. A second tenant has the data of one team. `TRINE_DIFFERENTIAL_SEED` gives other
//! data and queries, and `TRINE_DIFFERENTIAL_QUESTIONS` another number of queries.
mod answers;
mod data;
mod live;
mod questions;

use futures::StreamExt;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use reqwest::Method;
use serde_json::json;
use trine_test_kit::{Cluster, now_ms, seed, until};

use self::answers::{Caller, agree};
use self::data::{MARKER, SHARED, SOLO};
use self::questions::Question;
use super::{TIMEOUT, admin, set, settled_cluster, text, until_settings};
use crate::backup::trine;
use crate::harness::{cold, setting};
use crate::operations::deadlines::routes;

const QUERIES: usize = 10_000;
const HOUR_S: i64 = 3600;
/// Share of the answers that may be errors or empty. More would show little.
const EMPTY_MAX: f64 = 0.5;
const SELECTORS: [&str; 2] = [r#"{team="shop"}"#, r#"{k8s_namespace_name=~"shop|store"}"#];

/// Makes a token that sees the team `shop`, and waits until every node knows it.
async fn restricted_token(cluster: &Cluster) -> String {
    until_settings(cluster).await;
    let wanted = json!({"name": "shop", "scopes": ["read"], "tenants": [SHARED], "only": SELECTORS});
    let token = text(&admin(&cluster.http, "", Method::POST, "/admin/v1/tokens", wanted).await["token"]).to_owned();
    for node in &cluster.nodes {
        until("the token on every node", TIMEOUT, || async {
            let headers = [("authorization", &*format!("Bearer {token}"))];
            let caller = node.http.get_with("/trine/v1/whoami", &[], &headers).await.json();
            if caller["name"] == "shop" { Ok(()) } else { Err(caller.to_string()) }
        })
        .await;
    }
    token
}

/// Asks the nodes in turn. The first `warmed` questions are also asked without a restriction before, to fill the caches.
async fn compare(cluster: &Cluster, token: &str, stage: &str, questions: &[Question], warmed: usize) {
    let check = async |(n, question): (usize, &Question)| {
        let http = &cluster.nodes[n % cluster.nodes.len()].http;
        if n < warmed {
            Caller::Whole(SHARED).ask(http, question).await;
        }
        let caller = if n % 5 == 0 { Caller::Policy } else { Caller::Token(token) };
        let (seen, expected) = (caller.ask(http, question).await, Caller::Whole(SOLO).ask(http, question).await);
        let is_right = agree(&seen, &expected) && !seen.to_string().contains(MARKER);
        let shown = |answer| String::from_iter(format!("{answer}").chars().take(600));
        let fault = (!is_right).then(|| format!("{question:?}\n  seen {}\n  solo {}", shown(&seen), shown(&expected)));
        (fault, answers::is_empty(&expected))
    };
    let all: Vec<_> = futures::stream::iter(questions.iter().enumerate()).map(check).buffered(3).collect().await;
    let faults = Vec::from_iter(all.iter().filter_map(|(fault, _)| fault.clone()));
    let empty = all.iter().filter(|(_, is_empty)| *is_empty).count();
    println!("{stage}: {} questions, {empty} without data", all.len());
    assert!(faults.is_empty(), "{stage}: {} differ:\n{}", faults.len(), faults[..faults.len().min(25)].join("\n"));
    assert!((empty as f64) < EMPTY_MAX * all.len() as f64, "{stage}: too many answers say nothing");
}

/// Keeps some traces with their lines, and lets all others expire.
async fn keep_some(cluster: &Cluster, traces: &[String]) {
    admin(&cluster.http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"retention.delay": "0s"}})).await;
    let mut wholly_hidden = Vec::new();
    for tenant in [SOLO, SHARED] {
        set(cluster, tenant, json!({"retention.kept": "900d"})).await;
        let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
        for id in traces {
            // A tenant that lacks a trace keeps none of its lines, so the other one must not keep the visible ones.
            let lines =
                if wholly_hidden.contains(&id) { r#"{app="traced", team!="shop"}"# } else { r#"{app="traced"}"# };
            let body = json!({"with_logs": lines}).to_string();
            let reply = cluster.http.post(&format!("/trine/v1/keep/traces/{id}"), &headers, body.into()).await;
            if (reply.status, tenant) == (404, SOLO) {
                wholly_hidden.push(id);
            } else {
                assert_eq!(reply.status, 200, "{}", reply.text());
            }
        }
        set(cluster, tenant, json!({"retention.traces": "1h", "retention.logs": "1h"})).await;
    }
    for (node, tenant) in cluster.nodes.iter().flat_map(|node| [(node, SHARED), (node, SOLO)]) {
        until("only kept traces", TIMEOUT, || async {
            let query = [("q", "{}"), ("since", "6h"), ("limit", "100")];
            let found = node.http.get_with("/api/search", &query, &[("x-scope-orgid", tenant)]).await.json();
            let count = found["traces"].as_array().map_or(0, Vec::len);
            if (1..=traces.len()).contains(&count) { Ok(()) } else { Err(format!("{count} traces")) }
        })
        .await;
    }
}

#[tokio::test]
async fn a_restricted_reader_gets_the_answers_of_a_tenant_with_only_its_data() {
    let seed = setting("TRINE_DIFFERENTIAL_SEED").unwrap_or_else(seed);
    let count = setting("TRINE_DIFFERENTIAL_QUESTIONS").unwrap_or(QUERIES);
    println!("TRINE_DIFFERENTIAL_SEED={seed}");
    let (rng, bucket) = (&mut StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
    let cluster = settled_cluster(&[&format!("object_store.url=file://{}", bucket.path().display())]).await;
    let token = restricted_token(&cluster).await;
    let start_s = (now_ms() / 1000 / HOUR_S - 3) * HOUR_S;
    let traces = data::write(&cluster.http, start_s, rng).await;
    let routes = questions::of_routes(start_s, &traces);
    let mut stage = async |name: &str| {
        let mut generated = questions::generated(start_s, count / 4, &traces, rng);
        generated.shuffle(rng);
        compare(&cluster, &token, name, &[&routes[..], &generated].concat(), routes.len() + generated.len() / 4).await;
    };
    stage("fresh").await;
    cluster.flush().await;
    stage("sealed").await;
    trine(&cluster, "admin split 1 --into 2", 0, &[]).await;
    cluster.settle().await;
    stage("split").await;
    cold::enable(&cluster).await;
    cold::evict_all(&cluster.http).await;
    stage("cold").await;
    keep_some(&cluster, &traces[..30]).await;
    compare(&cluster, &token, "kept", &questions::of_kept(start_s, &traces), usize::MAX).await;
}

#[tokio::test]
async fn no_route_shows_a_hidden_name_value_or_line() {
    let cluster = settled_cluster(&[]).await;
    let token = restricted_token(&cluster).await;
    let start_s = (now_ms() / 1000 / HOUR_S - 3) * HOUR_S;
    let traces = data::write(&cluster.http, start_s, &mut StdRng::seed_from_u64(seed())).await;
    live::write_and_alert(&cluster).await;
    let mut questions = questions::of_routes(start_s, &traces);
    // The test would show nothing if the hidden data were out of these questions' reach.
    let mut leaking = 0;
    for question in &questions {
        leaking += usize::from(Caller::Whole(SHARED).ask(&cluster.http, question).await.to_string().contains(MARKER));
    }
    assert!(leaking * 3 > questions.len() * 2, "only {leaking} of {} answers have a marker", questions.len());

    // Each of several tenants has its own restriction.
    let policy = format!("{SHARED}:%7Bteam%3D%22none%22%7D");
    for (tenants, count) in [(format!("{SHARED}|{SOLO}"), 1), (format!("{SHARED}|empty"), 0)] {
        let headers = [("x-scope-orgid", &*tenants), ("x-prom-label-policy", &policy)];
        let families = cluster.http.get_with("/api/v1/metadata", &[], &headers).await.json()["data"].take();
        assert_eq!(families.as_object().unwrap().len(), count, "{families}");
    }

    let operator = json!({"name": "operator", "scopes": ["admin"]});
    admin(&cluster.http, "", Method::POST, "/admin/v1/tokens", operator).await;
    let required = json!({"settings": {"access.mode": "required"}});
    admin(&cluster.http, "", Method::PATCH, "/admin/v1/settings", required).await;
    until("required tokens", TIMEOUT, || async {
        let reply = cluster.http.get("/api/v1/labels", &[]).await;
        if reply.status == 401 { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    let others = routes::all().into_iter().filter(|route| route.method == Method::GET);
    questions.extend(others.flat_map(|route| questions::for_any_path(&route.path, start_s)));
    for question in &questions {
        let answer = Caller::Token(&token).ask_raw(&cluster.http, question).await.to_string();
        assert!(!answer.contains(MARKER), "{question:?}: {answer}");
    }
}
