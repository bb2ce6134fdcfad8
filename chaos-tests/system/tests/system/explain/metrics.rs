//! Services that have only metrics, under the usual names of OpenTelemetry, cAdvisor and the node exporter.
use serde_json::{Value, json};
use trine_protocol::explain::{Explanation, Outcome};
use trine_test_kit::{Cluster, Pairs, now_ms};

use super::outage::{attribute, nanos};
use super::tenant::{Tenant, summary};

const RANGE_S: i64 = 300;
const STEP_S: i64 = 15;

/// Series from six ranges before an incident to its end.
pub(super) struct Recording {
    pub(super) start_s: i64,
    metrics: Vec<Value>,
}

impl Recording {
    pub(super) fn ending(end_s: i64) -> Self {
        Self { start_s: end_s - RANGE_S, metrics: Vec::new() }
    }

    /// `value` gets the seconds since the start of the incident.
    pub(super) fn gauge(&mut self, name: &str, labels: &Pairs<'_>, value: impl Fn(f64) -> f64) {
        let attributes = Vec::from_iter(labels.iter().map(|(name, value)| attribute(name, value)));
        let points = (-7 * RANGE_S / STEP_S..RANGE_S / STEP_S).map(|step| step * STEP_S + 1).map(|at_s| {
            json!({"timeUnixNano": nanos(self.start_s + at_s), "asDouble": value(at_s as f64), "attributes": attributes})
        });
        self.metrics.push(json!({"name": name, "gauge": {"dataPoints": Vec::from_iter(points)}}));
    }

    /// A counter with one rate before the incident, and one during it.
    fn counter(&mut self, name: &str, labels: &Pairs<'_>, [before, during]: [f64; 2]) {
        self.gauge(name, labels, |at_s| before * (at_s + 9000.0) + (during - before) * at_s.max(0.0));
    }

    /// Ten requests a second, with their mean seconds and their share of failures before and during the incident.
    fn service(&mut self, job: &str, seconds: [f64; 2], failures: [f64; 2]) {
        for (status, shares) in [("200", failures.map(|share| 1.0 - share)), ("503", failures)] {
            let labels = [("job", job), ("http_response_status_code", status)];
            self.counter("http_server_request_duration_seconds_count", &labels, shares.map(|share| 10.0 * share));
            self.counter(
                "http_server_request_duration_seconds_sum",
                &labels,
                [0, 1].map(|at| 10.0 * shares[at] * seconds[at]),
            );
        }
    }

    pub(super) async fn push(&self, tenant: Tenant<'_>) {
        tenant.post("/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": self.metrics}]}]})).await;
    }

    async fn explain(&self, tenant: Tenant<'_>, subject: (&str, &str)) -> Explanation {
        self.push(tenant).await;
        let [start, end] = [self.start_s, self.start_s + RANGE_S].map(|time_s| time_s.to_string());
        tenant.explain(&[subject, ("start", &start), ("end", &end)]).await
    }
}

#[tokio::test]
async fn a_change_is_followed_down_the_service_graph() {
    let node = Cluster::one(&[]).await;
    for (name, added_s, failures) in [("slow", 0.2, 0.0), ("failing", 0.0, 0.1), ("quiet", 0.0, 0.0)] {
        let mut recording = Recording::ending(now_ms() / 1000);
        for (client, server) in [("web", "cart"), ("cart", "stock"), ("stock", "db"), ("web", "ads")] {
            recording.counter(
                "traces_service_graph_request_total",
                &[("client", client), ("server", server)],
                [10.0; 2],
            );
        }
        for (job, usual_s) in [("shop/web", 0.09), ("shop/cart", 0.05), ("shop/stock", 0.02)] {
            recording.service(job, [usual_s, usual_s + added_s], [0.001, 0.001 + failures]);
        }
        recording.service("shop/db", [0.01, 0.01 + added_s / 10.0], [0.0; 2]);
        recording.service("shop/ads", [0.03; 2], [0.01; 2]);
        recording.gauge("cache_entries", &[("job", "shop/ads")], |at_s| if at_s > 0.0 { 900.0 } else { 100.0 });
        let answer = recording.explain(Tenant { http: &node.http, name }, ("service", "web")).await;
        let paths = Vec::from_iter(answer.suspects.iter().map(|suspect| suspect.path.join(" ")));
        let expected = if name == "quiet" { (Outcome::Unchanged, "") } else { (Outcome::Changed, "web cart stock") };
        assert_eq!((answer.verdict.state, &*paths.concat()), expected, "{name}: {}", summary(&answer));
        assert_eq!(answer.findings.is_empty(), name == "quiet", "{name}: {}", summary(&answer));
    }
}

#[tokio::test]
async fn a_container_and_a_host_near_their_limits_are_suspects() {
    let node = Cluster::one(&[]).await;
    let mut recording = Recording::ending(now_ms() / 1000);
    let container = [("namespace", "shop"), ("pod", "cart-0"), ("container", "cart")];
    recording.counter("container_cpu_usage_seconds_total", &container, [0.1, 0.49]);
    recording.gauge("kube_pod_container_resource_limits", &[&container[..], &[("resource", "cpu")]].concat(), |_| 0.5);
    for (mode, rates) in [("idle", [0.9, 0.02]), ("user", [0.1, 0.98])] {
        let labels = [("job", "node"), ("instance", "db-1:9100"), ("cpu", "0"), ("mode", mode)];
        recording.counter("node_cpu_seconds_total", &labels, rates);
    }
    for (service, text) in
        [("cart", "98 % of its limit of CPU (pod=\"cart-0\")"), ("node", "98 % of its limit of CPU (instance")]
    {
        let answer = recording.explain(Tenant { http: &node.http, name: service }, ("service", service)).await;
        assert!(answer.findings[0].text.contains(text) && !answer.suspects[0].weak, "{}", summary(&answer));
        assert_eq!(answer.findings.len(), 1, "the use of the CPU takes one place: {}", summary(&answer));
    }
}

#[tokio::test]
async fn a_query_is_quoted_as_it_was_given_and_a_series_that_only_rises_is_a_counter() {
    let node = Cluster::one(&[]).await;
    let mut recording = Recording::ending(now_ms() / 1000);
    let host = [("job", "node"), ("instance", "db-1:9100")];
    recording.gauge("node_load1", &host, |at_s| if at_s > 0.0 { 4.0 } else { 0.2 });
    recording.gauge("node_netstat_Tcp_ActiveOpens", &host, |at_s| ((at_s + 2200.0) / 150.0).floor());
    let answer = recording.explain(Tenant { http: &node.http, name: "default" }, ("promql", "node_load1")).await;
    assert_eq!(answer.verdict.text, "node_load1 rose from 0.2 to 4");
    assert!(answer.findings.iter().all(|finding| finding.text.starts_with("node_load1")), "{}", summary(&answer));
}
