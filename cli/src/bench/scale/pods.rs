//! The pods of a simulated Kubernetes cluster, and the requests with their series, log lines and spans.
use std::ops::Range;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::super::load::snappy;
use super::super::wire;
use crate::error::Error;

pub(super) const SERIES_PER_POD: u32 = 200;
pub(super) const SCRAPE_MS: i64 = 15_000;
pub(super) const DAY_S: i64 = 86_400;
pub(super) const NAMESPACES: u32 = 40;
pub(super) const APPS: u32 = 200;
pub(super) const LINES_PER_STREAM: u32 = 2;
const TRACES_PER_RESOURCE: u32 = 16;
const SCRAPES_IN_FIVE_MINUTES: u64 = 20;
const BOUNDS: [&str; 10] = ["0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "2.5", "+Inf"];
const SECOND_NS: i64 = 1_000_000_000;

/// A number that looks random and is the same in each run.
fn noise(a: u32, b: u32, seed: u64) -> u64 {
    xxh3_64_with_seed(&(u64::from(a) << 32 | u64::from(b)).to_le_bytes(), seed)
}

fn app(pod: u32) -> String {
    format!("app-{:03}", pod % APPS)
}

fn namespace(pod: u32) -> String {
    format!("team-{:02}", pod % NAMESPACES)
}

fn node(pod: u32) -> String {
    format!("ip-10-0-{:04}.eu-west-1.compute.internal", pod % 500)
}

pub(super) fn name(pod: u32) -> String {
    format!("{}-{:08x}-{:05x}", app(pod), noise(pod, 0, 0) as u32, pod)
}

/// Labels as fields of a `TimeSeries`.
fn labels(pairs: &[(&str, &str)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (name, value) in pairs.iter().filter(|(_, value)| !value.is_empty()) {
        let mut label = Vec::new();
        wire::bytes(&mut label, 1, name.as_bytes());
        wire::bytes(&mut label, 2, value.as_bytes());
        wire::bytes(&mut out, 1, &label);
    }
    out
}

/// The pods that are scraped now.
pub(super) struct Fleet {
    pods: Vec<u32>,
    next_pod: u32,
    /// The labels that each series of a pod has for itself. The pod's labels go between them, so that all are sorted.
    series: Vec<[Vec<u8>; 4]>,
}

impl Fleet {
    pub(super) fn new(pods: u32) -> Self {
        let own = |name: &str, code: &str, handler: &str, le: &str| {
            [("__name__", name), ("code", code), ("handler", handler), ("le", le)].map(|pair| labels(&[pair]))
        };
        let mut series = Vec::new();
        for handler in (0..10).map(|number| format!("/api/v1/h{number}")) {
            series.extend(BOUNDS.map(|le| own("http_request_duration_seconds_bucket", "", &handler, le)));
            series.extend(["200", "404", "500"].map(|code| own("http_requests_total", code, &handler, "")));
        }
        let gauges = 0..SERIES_PER_POD as usize - series.len();
        series.extend(gauges.map(|number| own(&format!("process_runtime_gauge_{number}_bytes"), "", "", "")));
        Self { pods: (0..pods).collect(), next_pod: pods, series }
    }

    pub(super) fn pods(&self) -> &[u32] {
        &self.pods
    }

    /// Pods that have been scraped so far, replaced ones included.
    pub(super) fn ever(&self) -> u32 {
        self.next_pod
    }

    /// Replaces as many pods as are due before a scrape, the oldest first.
    pub(super) fn replace_pods(&mut self, percent: u32, scrape: u32) {
        let count = self.pods.len() as u64;
        let due = count * u64::from(percent) * u64::from(scrape) / (100 * SCRAPES_IN_FIVE_MINUTES);
        while u64::from(self.next_pod) < count + due {
            self.pods[(u64::from(self.next_pod) % count) as usize] = self.next_pod;
            self.next_pod += 1;
        }
    }

    /// A remote write with one scrape of some pods. A third of the series never change.
    pub(super) fn write(&self, pods: &[u32], scrape: u32, time_ms: i64) -> Result<Bytes, Error> {
        let (mut message, mut series, mut sample) = (Vec::with_capacity(1 << 20), Vec::new(), Vec::new());
        for &pod in pods {
            let [_, b, c, d] = pod.to_be_bytes();
            let (app, instance) = (app(pod), format!("10.{b:03}.{c:03}.{d:03}:8080"));
            let (namespace, node, name) = (namespace(pod), node(pod), name(pod));
            let rest = [("namespace", &*namespace), ("node", &node), ("pod", &name), ("prometheus", "monitoring/k8s")];
            let of_pod = [
                labels(&[("cluster", "prod-eu-west-1")]),
                labels(&[("container", "main"), ("endpoint", "http-metrics")]),
                labels(&[("instance", &instance), ("job", &app)]),
                [labels(&rest), labels(&[("service", &app)])].concat(),
            ];
            for (own, number) in self.series.iter().zip(0..) {
                let growth = if number % 3 == 0 {
                    0
                } else {
                    u64::from(scrape) * 20 + noise(pod, number, u64::from(scrape) + 1) % 20
                };
                series.clear();
                own.iter().zip(&of_pod).flat_map(|(a, b)| [a, b]).for_each(|part| series.extend_from_slice(part));
                sample.clear();
                wire::double(&mut sample, 1, (noise(pod, number, 0) % 1_000_000 + growth) as f64);
                wire::int(&mut sample, 2, time_ms + i64::from(pod % 15) * 997);
                wire::bytes(&mut series, 2, &sample);
                wire::bytes(&mut message, 1, &series);
            }
        }
        snappy(&mut snap::raw::Encoder::new(), &message)
    }
}

/// A push of Loki with the lines of one day. `pods` count from the first pod of the day.
pub(super) fn lines(first_pod: u32, pods: Range<u32>, start_s: i64) -> Result<Bytes, Error> {
    let mut message = Vec::new();
    for pod in pods.map(|at| first_pod + at) {
        let (app, namespace, node, name) = (app(pod), namespace(pod), node(pod), name(pod));
        let selector = format!(
            r#"{{app="{app}", cluster="prod-eu-west-1", container="main", job="{namespace}/{app}", namespace="{namespace}", node="{node}", pod="{name}", stream="stdout"}}"#
        );
        let mut stream = Vec::new();
        wire::bytes(&mut stream, 1, selector.as_bytes());
        for line in 0..LINES_PER_STREAM {
            let (mut time, mut entry, random) = (Vec::new(), Vec::new(), noise(pod, line, 1));
            let length_s = DAY_S / i64::from(LINES_PER_STREAM);
            wire::int(&mut time, 1, start_s + i64::from(line) * length_s + 1 + (random % (length_s as u64 - 1)) as i64);
            wire::bytes(&mut entry, 1, &time);
            let text = format!("level=info method=GET path=/orders/{} status=200 id={random:016x}", random % 10_000);
            wire::bytes(&mut entry, 2, text.as_bytes());
            wire::bytes(&mut stream, 2, &entry);
        }
        wire::bytes(&mut message, 1, &stream);
    }
    snappy(&mut snap::raw::Encoder::new(), &message)
}

fn attribute(out: &mut Vec<u8>, field: u32, key: &str, value: &str) {
    let (mut any, mut pair) = (Vec::new(), Vec::new());
    wire::bytes(&mut any, 1, value.as_bytes());
    wire::bytes(&mut pair, 1, key.as_bytes());
    wire::bytes(&mut pair, 2, &any);
    wire::bytes(out, field, &pair);
}

/// An export of OTLP with the traces of one day, of one span each. The last trace of a pod lies in the day's last minute.
pub(super) fn spans(first_pod: u32, pods: Range<u32>, start_s: i64) -> Bytes {
    let mut message = Vec::new();
    for pod in pods.map(|at| first_pod + at) {
        let (mut resource, mut scope, mut both) = (Vec::new(), Vec::new(), Vec::new());
        let uid = format!("{:016x}{:016x}", noise(pod, 0, 2), noise(pod, 1, 2));
        for (key, value) in [
            ("service.name", &*app(pod)),
            ("service.version", "1.7.0"),
            ("k8s.namespace.name", &namespace(pod)),
            ("k8s.pod.name", &name(pod)),
            ("k8s.pod.uid", &uid),
            ("k8s.node.name", &node(pod)),
            ("k8s.deployment.name", &app(pod)),
            ("k8s.container.name", "main"),
            ("telemetry.sdk.language", "go"),
            ("telemetry.sdk.name", "opentelemetry"),
            ("telemetry.sdk.version", "1.32.0"),
        ] {
            attribute(&mut resource, 1, key, value);
        }
        for trace in 1..=TRACES_PER_RESOURCE {
            let [a, b, c] = [3, 4, 5].map(|seed| noise(pod, trace, seed));
            let start_ns = (start_s + DAY_S * i64::from(trace) / i64::from(TRACES_PER_RESOURCE) - 1) * SECOND_NS;
            let start_ns = start_ns - (c % (59 * SECOND_NS as u64)) as i64;
            let mut span = Vec::new();
            wire::bytes(&mut span, 1, &[a.to_le_bytes(), b.to_le_bytes()].concat());
            wire::bytes(&mut span, 2, &c.to_le_bytes());
            wire::bytes(&mut span, 5, b"GET /orders");
            // Both times are fixed64, which has the bytes of a double.
            wire::double(&mut span, 7, f64::from_bits(start_ns as u64));
            wire::double(&mut span, 8, f64::from_bits(start_ns as u64 + 10_000_000));
            attribute(&mut span, 9, "http.route", "/orders");
            wire::bytes(&mut scope, 2, &span);
        }
        wire::bytes(&mut both, 1, &resource);
        wire::bytes(&mut both, 2, &scope);
        wire::bytes(&mut message, 1, &both);
    }
    message.into()
}
