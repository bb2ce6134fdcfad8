//! Stored names and values stay text in the queries that Explain runs and returns.
use serde_json::json;
use trine_protocol::explain::{Probe, Signal};
use trine_test_kit::Cluster;

use super::outage::{FAILED_COUNT, Outage};
use super::tenant::{Tenant, names_early, summary};

/// Names of attributes, and values.
const ODD: [(&str, &str); 7] = [
    ("my host", r#"a"} or {host=~".+"#),
    ("a\"b", "`a` | b'"),
    ("a\\b", "C:\\new\\"),
    ("9-größe.€", "<_> <name><_>"),
    ("a} || {true", "{{ .host }} ${1}"),
    ("kind", ".*|(mx-b"),
    ("__logql__x", "two\nlines\t\u{1b}[0m\u{200b}é"),
];

#[tokio::test]
async fn odd_services_attributes_and_values_are_found_and_counted() {
    let node = Cluster::one(&[]).await;
    for (n, (key, value)) in ODD.into_iter().enumerate() {
        let tenant = Tenant { http: &node.http, name: &format!("odd-{n}") };
        let outage = Outage::new(ODD[(n + 1) % ODD.len()].1, key, value);
        outage.push(tenant).await;
        let answer = tenant.explain(&outage.during(&[("service", outage.service)])).await;
        let context = format!("{key:?}={value:?}: {}", summary(&answer));
        assert!(answer.unfinished.is_empty() && names_early(&answer, value), "{context}");
        for signal in [Signal::Spans, Signal::Logs, Signal::Metrics] {
            let named =
                answer.findings.iter().filter(|f| f.signal == signal && f.labels.iter().any(|l| l.value == value));
            let mut counts = named.flat_map(|finding| &finding.counts);
            assert!(
                counts.any(|count| signal == Signal::Metrics || count.value == FAILED_COUNT as f64),
                "{signal:?} of {context}"
            );
        }
        let answer = tenant.explain(&outage.during(&[("promql", "sum(queue_length)")])).await;
        assert!(answer.unfinished.is_empty() && names_early(&answer, value), "{value:?}: {}", summary(&answer));
    }
}

#[tokio::test]
async fn the_query_of_an_odd_pattern_selects_only_its_lines() {
    let node = Cluster::one(&[]).await;
    let outage = Outage::plain();
    for (n, (_, value)) in ODD.into_iter().enumerate() {
        let tenant = Tenant { http: &node.http, name: &format!("odd-{n}") };
        let line = |n: i64, text: String| json!([format!("{}500000000", outage.start_s + n), text]);
        let usual = (-360..60).map(|n| line(n * 3, format!("sent mail {} in time", n + 400)));
        let flood = (0..150).map(|n| line(n, format!("cannot parse {value} at byte {n} of {value}")));
        let stream = json!({"stream": {"service_name": "mailer"}, "values": Vec::from_iter(usual.chain(flood))});
        tenant.post("/loki/api/v1/push", json!({"streams": [stream]})).await;
        let answer = tenant.explain(&outage.during(&[("service", "mailer")])).await;
        let mut counts = answer.findings.iter().filter(|f| f.probe == Probe::Patterns).flat_map(|f| &f.counts);
        assert!(counts.any(|count| count.value == 150.0), "{value:?}: {}", summary(&answer));
    }
}
