//! New versions, restarts and events of a suspect, and answers that cannot judge.
use serde_json::json;
use trine_protocol::explain::Outcome;
use trine_test_kit::Cluster;

use super::metrics::Recording;
use super::outage::{LENGTH_S, Outage, attribute, nanos};
use super::tenant::{Tenant, summary};

const POD: &str = "mailer-7d4b9c6f58-x2k9p";

/// One span of a service with a version at each of some times.
async fn push_spans(tenant: Tenant<'_>, (service, version): (&str, &str), times_s: impl IntoIterator<Item = i64>) {
    let span = |time_s: i64| {
        let ids = [format!("f{time_s:031x}"), format!("{time_s:016x}")];
        json!({"traceId": ids[0], "spanId": ids[1], "name": "tick", "startTimeUnixNano": nanos(time_s), "endTimeUnixNano": format!("{time_s}020000000")})
    };
    let resource = json!({"attributes": [attribute("service.name", service), attribute("service.version", version)]});
    let spans = json!([{"spans": Vec::from_iter(times_s.into_iter().map(span))}]);
    tenant.post("/v1/traces", json!({"resourceSpans": [{"resource": resource, "scopeSpans": spans}]})).await;
}

#[tokio::test]
async fn a_suspect_has_its_new_version_restarts_and_events() {
    let node = Cluster::one(&[]).await;
    let (tenant, outage) = (Tenant { http: &node.http, name: "default" }, Outage::plain());
    outage.push(tenant).await;
    push_spans(tenant, ("mailer", "1.0"), [outage.start_s - 400, outage.start_s + 9]).await;
    push_spans(tenant, ("mailer", "1.1"), [outage.start_s - 20]).await;
    let mut recording = Recording::ending(outage.start_s + LENGTH_S);
    for pod in [POD, "mailer-proxy-7d4b9c6f58-x2k9p"] {
        let restarts = |at_s: f64| if at_s > 150.0 { 7.0 } else { 5.0 };
        recording.gauge("kube_pod_container_status_restarts_total", &[("pod", pod)], restarts);
    }
    recording.push(tenant).await;
    let events = [(-900, POD, "Evicted"), (-30, POD, "BackOff"), (5, POD, "BackOff"), (6, "other-0", "Unhealthy")];
    let lines = events.map(|(at_s, name, reason)| {
        json!([
            nanos(outage.start_s + at_s),
            format!(r#"name={name} kind=Pod reason={reason} type=Warning msg="it {at_s}""#)
        ])
    });
    let stream = json!({"stream": {"job": "loki.source.kubernetes_events", "namespace": "mail"}, "values": lines});
    tenant.post("/loki/api/v1/push", json!({"streams": [stream]})).await;

    let answer = tenant.explain(&outage.during(&[("service", "mailer")])).await;
    let when = "in the range or the 5m before it";
    assert_eq!(
        Vec::from_iter(answer.suspects[0].changes.iter().map(|change| change.text.clone())),
        [
            format!(r#"version "1.1" is new {when}"#),
            format!("{POD} has restarted 2 times {when}"),
            format!(r#"Kubernetes reported BackOff 2 times {when}: "it 5""#),
        ],
        "{}",
        summary(&answer)
    );
}

#[tokio::test]
async fn the_verdict_says_what_it_cannot_judge_and_sees_requests_stop() {
    let node = Cluster::one(&[]).await;
    let outage = Outage::plain();
    let (steady, stopped) = ((-6 * LENGTH_S + 1..LENGTH_S).step_by(5), (-6 * LENGTH_S + 1..0).step_by(5));
    for (name, times_s, state, text) in [
        ("none", Vec::new(), Outcome::Unknown, "no data was found"),
        ("new", Vec::from_iter(1..100), Outcome::Unknown, "the baseline has no spans"),
        ("rare", vec![-700, -300, 20], Outcome::Unknown, "too few requests"),
        ("steady", steady.collect(), Outcome::Unchanged, "no clear change in its failures, durations and number"),
        ("stopped", stopped.collect(), Outcome::Changed, "fewer traces: 0 traces in 3m, and 216"),
    ] {
        let tenant = Tenant { http: &node.http, name };
        push_spans(tenant, ("cron", "1"), times_s.into_iter().map(|at_s| outage.start_s + at_s)).await;
        let answer = tenant.explain(&outage.during(&[("service", "cron")])).await;
        assert!(answer.verdict.state == state && answer.verdict.text.contains(text), "{name}: {}", summary(&answer));
    }
}

#[tokio::test]
async fn failures_and_slow_requests_that_begin_in_one_operation_are_both_found() {
    let node = Cluster::one(&[]).await;
    let (tenant, outage) = (Tenant { http: &node.http, name: "default" }, Outage::plain());
    let spans = (-6 * LENGTH_S + 1..LENGTH_S).map(|at_s| {
        let (time_s, is_slow) = (outage.start_s + at_s, at_s > 0 && at_s % 2 == 0);
        let end = format!("{time_s}{:03}000000", if is_slow { 900 } else { 20 + at_s.abs() % 7 });
        json!({
            "traceId": format!("{time_s:032x}"), "spanId": format!("{time_s:016x}"), "name": "send", "kind": 2,
            "startTimeUnixNano": nanos(time_s), "endTimeUnixNano": end,
            "status": {"code": if at_s > 0 && at_s % 10 == 0 { 2 } else { 0 }},
        })
    });
    let resource = json!({"attributes": [attribute("service.name", "mailer")]});
    let scopes = json!([{"spans": Vec::from_iter(spans)}]);
    tenant.post("/v1/traces", json!({"resourceSpans": [{"resource": resource, "scopeSpans": scopes}]})).await;

    let answer = tenant.explain(&outage.during(&[("service", "mailer")])).await;
    for start in ["failures begin in mailer", "slow requests begin in mailer"] {
        assert!(answer.findings.iter().any(|finding| finding.text.starts_with(start)), "{}", summary(&answer));
    }
}
