//! Subjects, baselines and missing shards on three nodes.
use serde_json::json;
use trine_protocol::explain::{Outcome, PATH, Signal};
use trine_test_kit::{Cluster, Pairs, until};

use super::outage::{LENGTH_S, Outage};
use super::tenant::{Tenant, names_early, summary};
use crate::tools::demo::PATIENCE;

const SERVICE: (&str, &str) = ("service", "mailer");
const SUBJECTS: [&Pairs<'static>; 6] = [
    &[SERVICE],
    &[("alert", "LongQueue"), ("label", "job=mailer")],
    &[("promql", "sum(queue_length)")],
    &[("logql", r#"{service_name="mailer"}"#)],
    &[("logql", r#"sum(count_over_time({service_name="mailer"} |= "refused" [1m]))"#)],
    &[("traceql", "{ status = error }")],
];

async fn fill(cluster: &Cluster) -> Outage {
    let outage = Outage::plain();
    outage.push(Tenant { http: &cluster.http, name: "default" }).await;
    outage
}

#[tokio::test]
async fn each_subject_leads_to_the_host_on_every_node() {
    let cluster = Cluster::three(&[]).await;
    cluster.settle().await;
    let outage = fill(&cluster).await;
    let first = Tenant { http: &cluster.http, name: "default" };
    let rule = json!({"alert": "LongQueue", "expr": "sum by (job) (queue_length) > 500"});
    first.post("/prometheus/config/v1/rules/mail", json!({"name": "mail", "interval": "1s", "rules": [rule]})).await;
    for (n, node) in cluster.nodes.iter().enumerate() {
        until("the alert fires", PATIENCE, || async {
            let alerts = node.http.try_json("/api/v1/alerts", &[]).await?;
            (alerts["data"]["alerts"][0]["state"] == "firing").then_some(()).ok_or(alerts.to_string())
        })
        .await;
        for subject in SUBJECTS {
            let answer = Tenant { http: &node.http, ..first }.explain(&outage.during(subject)).await;
            assert!(
                answer.unfinished.is_empty() && names_early(&answer, outage.host),
                "node {n}, {subject:?}: {}",
                summary(&answer)
            );
            assert_eq!(answer.suspects[0].service, outage.service, "{subject:?}: {}", summary(&answer));
            // The query for all lines of the service selects as many as before.
            let is_steady = subject == SUBJECTS[3];
            assert_eq!(answer.verdict.state == Outcome::Changed, !is_steady, "{subject:?}: {}", summary(&answer));
        }
        // The other nodes read blocks.
        cluster.flush().await;
    }
    a_form_gives_the_same_findings_without_plots(first, &outage).await;
    the_baseline_decides_what_is_new(first, &outage).await;
}

async fn a_form_gives_the_same_findings_without_plots(tenant: Tenant<'_>, outage: &Outage) {
    let mut answer = tenant.explain_unchecked(&outage.during(&[SERVICE])).await;
    assert_eq!(answer.services, [outage.service]);
    assert!(answer.findings.iter_mut().filter_map(|finding| finding.plot.take()).count() > 0);
    answer.verdict.changes.iter_mut().for_each(|change| change.plot = None);
    let posted = tenant.http.post_form(PATH, &outage.during(&[SERVICE, ("plots", "false")])).await.json();
    assert_eq!(posted, json!(answer));
}

async fn the_baseline_decides_what_is_new(tenant: Tenant<'_>, outage: &Outage) {
    let usual = tenant.explain_unchecked(&outage.during(&[SERVICE])).await;
    assert_eq!(
        [usual.baseline_start_ms, usual.baseline_end_ms],
        [outage.start_s - 6 * LENGTH_S, outage.start_s].map(|s| s * 1000)
    );
    // The second half of the outage differs from a time long before it, and not from its first half.
    for (from_s, to_s, differs) in [(-6 * LENGTH_S, -3 * LENGTH_S, true), (0, LENGTH_S / 2, false)] {
        let times_s = [LENGTH_S / 2, LENGTH_S, from_s, to_s].map(|offset_s| outage.start_s + offset_s);
        let [start, end, from, to] = times_s.map(|time_s| time_s.to_string());
        let answer = tenant
            .explain(&[SERVICE, ("start", &start), ("end", &end), ("baseline_start", &from), ("baseline_end", &to)])
            .await;
        assert_eq!(
            [answer.start_ms, answer.end_ms, answer.baseline_start_ms, answer.baseline_end_ms],
            times_s.map(|s| s * 1000)
        );
        assert_eq!(answer.findings.iter().any(|f| f.signal == Signal::Metrics), differs, "{}", summary(&answer));
        assert_eq!(names_early(&answer, outage.host), differs, "{}", summary(&answer));
    }
}

#[tokio::test]
async fn a_missing_shard_is_named_and_fails_a_strict_request() {
    let mut cluster = Cluster::three(&["cluster.replication_factor=1"]).await;
    until("the other nodes have a shard each", PATIENCE, || async {
        let reply = cluster.http.try_get("/api/search", &[("q", "{}")]).await?.success()?;
        let shards = reply.headers["x-trine-shards"].to_str().unwrap();
        (shards.contains("node-2") && shards.contains("node-3")).then_some(()).ok_or(shards.to_owned())
    })
    .await;
    let outage = fill(&cluster).await;
    let question = outage.during(&[SERVICE]);
    assert_eq!(cluster.http.get(PATH, &question).await.headers["x-trine-completeness"], "4/4");
    cluster.kill(2);
    let strict = cluster.http.get_with(PATH, &question, &[("x-trine-strict", "true")]);
    let (partial, strict) = tokio::join!(cluster.http.get(PATH, &question), strict);
    assert_eq!(strict.status, 503, "{}", strict.text());
    let answer = partial.json();
    assert_ne!(partial.headers["x-trine-completeness"], "4/4");
    assert!(partial.headers["x-trine-shards"].to_str().unwrap().contains("missing"), "{:?}", partial.headers);
    assert!(answer["verdict"]["text"].as_str().unwrap().contains("is missing"), "{answer}");
    assert_ne!(answer["findings"], json!([]), "the other shards show the outage: {answer}");
}
