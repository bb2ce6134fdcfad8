//! A rule whose query takes several of its intervals.
use std::time::{Duration, Instant};

use trine_test_kit::{Cluster, until};

use super::{TIMEOUT, data};

/// Least time of the query, which is four intervals of its group.
const SLOW: Duration = Duration::from_secs(4);

#[tokio::test]
async fn a_rule_that_is_slower_than_its_interval_fires_and_counts_what_it_misses() {
    let cluster = Cluster::one(&[]).await;
    let http = &cluster.http;
    // The load grows until it is slow on this machine and with this build.
    let mut range_s = 500;
    let expr = loop {
        let expr = format!("max_over_time(quantile_over_time(0.5, vector(time() % 977)[{range_s}s:1s])[1h:10s]) > 0");
        let began = Instant::now();
        data(http, "/api/v1/query", &[("query", &expr)]).await.unwrap();
        if began.elapsed() > SLOW {
            break expr;
        }
        range_s += range_s / 2;
    };
    let group = format!("name: g\ninterval: 1s\nrules: [{{alert: Slow, expr: '{expr}'}}]\n");
    until("the cluster takes rules", TIMEOUT, || async {
        let reply = http.post("/config/v1/rules/ns", &[("content-type", "application/yaml")], group.clone().into());
        reply.await.success().map(drop)
    })
    .await;
    until("the alert fires", TIMEOUT, || async {
        let answer = data(http, "/api/v1/rules", &[]).await?;
        let rule = &answer["groups"][0]["rules"][0];
        assert_ne!(rule["health"], "err", "{rule}");
        if rule["state"] == "firing" { Ok(()) } else { Err(rule.to_string()) }
    })
    .await;
    until("missed evaluations are counted", TIMEOUT, || async {
        let page = http.get("/metrics", &[]).await.text();
        let line = page.lines().find(|line| line.starts_with("prometheus_rule_group_iterations_missed_total{"));
        line.filter(|line| !line.ends_with(" 0")).map(drop).ok_or_else(|| format!("{line:?}"))
    })
    .await;
}
