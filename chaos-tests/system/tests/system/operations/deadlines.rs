//! Every route answers in time, whatever has failed. A write that is acknowledged can be read.
pub(crate) mod data;
mod expired;
pub(crate) mod routes;
mod stamps;

use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::{StreamExt, stream};
use rustix::process::Signal;
use trine_test_kit::{Cluster, judges_time};

use self::routes::{Kind, Route};

const TIMEOUT: Duration = Duration::from_secs(60);
const SETTINGS: [&str; 4] = [
    "limits.query_timeout_s=10",
    "metrics.admin_api=true",
    "ha.enabled=true",
    // A grant must name an issuer. No request has a JWT, so no node calls it.
    "access.issuers.x.url=https://issuer.invalid",
];

/// Returns the routes that exist. Their requests must be valid, or no fault could hold them up.
async fn served(cluster: &Cluster) -> Vec<Route> {
    cluster.settle().await;
    data::set(cluster, serde_json::json!({"settings": {"retention.delay": "0s"}})).await;
    let asks = stream::iter(routes::all()).map(|route| async move { (route.ask(cluster).await, route) });
    let mut answers: Vec<_> = asks.buffer_unordered(8).collect().await;
    answers.retain(|(answer, _)| answer.status != 405);
    let wrong = answers.iter().filter(|(answer, route)| match route.kind() {
        Kind::Write => !(200..300).contains(&answer.status),
        Kind::Long | Kind::Other => matches!(answer.status, 0 | 400 | 415 | 422) && !route.is_refused(),
    });
    let wrong: Vec<_> = wrong.map(|pair| format!("{pair:?}")).collect();
    assert!(wrong.is_empty(), "give these routes a valid request in routes.rs:\n{}", wrong.join("\n"));
    assert!(answers.len() > 200, "only {} routes were found", answers.len());
    cluster.flush().await;
    answers.into_iter().map(|(_, route)| route).collect()
}

/// Sends all requests at once. Returns the answers that are late, or that a client cannot act on.
async fn bad_answers(cluster: &Cluster, routes: &[Route], can_store: bool) -> Vec<String> {
    let asks = routes.iter().map(|route| async move {
        let limit_s = match route.kind() {
            Kind::Write if judges_time() => 9,
            Kind::Write | Kind::Other => 40,
            Kind::Long => 120,
        };
        let started = Instant::now();
        let answer = tokio::time::timeout(Duration::from_secs(limit_s), route.ask(cluster)).await;
        let is_good = answer.as_ref().is_ok_and(|answer| match (route.kind(), answer.status) {
            (Kind::Write, 200..300) => can_store,
            (Kind::Write, status) => status == 503 && answer.has_retry_after,
            // A failed flush has this status.
            (Kind::Long, 500) | (_, 503 | 504) => !answer.text.is_empty(),
            (_, 400 | 415 | 422) => route.is_refused(),
            (_, status) => (101..500).contains(&status),
        });
        let told = format!("{route:?} after {:.1?}: {answer:?}", started.elapsed());
        if started.elapsed() > Duration::from_secs(if route.kind() == Kind::Write { 9 } else { 12 }) {
            println!("slow: {told}");
        }
        (!is_good).then_some(told)
    });
    join_all(asks).await.into_iter().flatten().collect()
}

#[tokio::test]
async fn every_route_answers_with_a_frozen_peer_and_without_a_majority() {
    let mut cluster = Cluster::three(&SETTINGS).await;
    let routes = served(&cluster).await;
    cluster.program(2).signal(Signal::STOP);
    let frozen = bad_answers(&cluster, &routes, true).await.join("\n");
    cluster.kill(1);
    let alone = bad_answers(&cluster, &routes, false).await.join("\n");
    assert!(frozen.is_empty() && alone.is_empty(), "with a frozen peer:\n{frozen}\nwithout a majority:\n{alone}");
}

#[tokio::test]
async fn every_route_answers_while_the_disks_are_blocked() {
    let faults = tempfile::NamedTempFile::new().unwrap();
    let cluster = Cluster::builder(3).settings(&SETTINGS).env("TRINE_TEST_FILE_FAULTS", faults.path()).start().await;
    let routes = served(&cluster).await;
    std::fs::write(&faults, "blocked 1/1").unwrap();
    let bad = bad_answers(&cluster, &routes, false).await;
    assert!(bad.is_empty(), "{}", bad.join("\n"));
    std::fs::write(&faults, "").unwrap();
    for route in routes.iter().filter(|route| route.kind() == Kind::Write) {
        trine_test_kit::until("a stored write", TIMEOUT, || async {
            let answer = route.ask(&cluster).await;
            if (200..300).contains(&answer.status) { Ok(()) } else { Err(format!("{route:?}: {answer:?}")) }
        })
        .await;
    }
}
