//! The simulation of the shop, second by second. The same seed and times give the same data.
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_protocol::remote_write::TimeSeries;

use super::incident::Incidents;
use super::map::{FLEET, NAMESPACE, PODS, Pod};
use super::meter::Meter;
use super::scenario::Scenario;
use super::span_metrics;
use super::visit::{Conditions, Kind, Level, Line, Span, visit};

pub(super) const SCRAPE_INTERVAL_MS: i64 = 15_000;
pub(super) const MEMORY: &str = "container_memory_working_set_bytes";
pub(super) const CPU: &str = "container_cpu_usage_seconds_total";
pub(super) const DURATION: &str = "http_server_request_duration_seconds";
const DURATION_BOUNDS: [f64; 10] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];
const MEMORY_LIMIT_MIB: f64 = 512.0;
/// Length of one wave of the traffic.
const WAVE_MS: f64 = 11.0 * 60_000.0;

/// Data of a stretch of time.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) spans: Vec<Span>,
    pub(super) lines: Vec<Line>,
    pub(super) series: Vec<TimeSeries>,
}

#[derive(Debug)]
pub(super) struct Shop {
    rng: StdRng,
    incidents: Incidents,
    /// Replaces the small shop and its incidents.
    scenario: Option<Scenario>,
    /// End of the simulated time, a whole second.
    time_ms: i64,
    /// Metrics that the pods report.
    meter: Meter,
    /// Metrics of the spans that are too old for the cluster to count, and the end of their time.
    history: (Meter, i64),
}

impl Shop {
    /// A shop that opens at the last scrape before `start_ms`, and is in an incident at `now_ms`.
    pub(super) fn new(seed: u64, start_ms: i64, now_ms: i64) -> Self {
        let time_ms = start_ms - start_ms.rem_euclid(SCRAPE_INTERVAL_MS);
        Self {
            // The time is part of the seed, because a later run must not repeat the trace ids of an earlier one.
            rng: StdRng::seed_from_u64(seed ^ time_ms.unsigned_abs()),
            incidents: Incidents::around(now_ms),
            scenario: None,
            time_ms,
            meter: Meter::default(),
            history: (Meter::default(), now_ms - span_metrics::SLACK_MS),
        }
    }

    /// The large shop. A seed gives the same requests at any time.
    pub(super) fn with_scenario(scenario: Scenario, seed: u64, start_ms: i64, now_ms: i64) -> Self {
        Self { rng: StdRng::seed_from_u64(seed), scenario: Some(scenario), ..Self::new(seed, start_ms, now_ms) }
    }

    pub(super) fn scenario(&self) -> Option<&Scenario> {
        self.scenario.as_ref()
    }

    fn pods(&self) -> &'static [Pod] {
        if self.scenario.is_some() { &FLEET } else { &PODS }
    }

    pub(super) fn time_ms(&self) -> i64 {
        self.time_ms
    }

    /// Leaves out the time before `time_ms`.
    pub(super) fn skip_to(&mut self, time_ms: i64) {
        self.time_ms = self.time_ms.max(time_ms / 1000 * 1000);
    }

    /// Simulates the whole seconds up to `end_ms`. Returns `None` if there is none.
    pub(super) fn advance(&mut self, end_ms: i64) -> Option<Batch> {
        if self.time_ms + 1000 > end_ms {
            return None;
        }
        let mut batch = Batch::default();
        while self.time_ms + 1000 <= end_ms {
            self.serve_visits(&mut batch);
            self.time_ms += 1000;
            batch.lines.extend(self.line_of_incident());
            if self.time_ms % SCRAPE_INTERVAL_MS == 0 {
                self.scrape();
            }
        }
        batch.series = self.meter.take();
        batch.series.extend(self.history.0.take());
        Some(batch)
    }

    /// Adds the visits that end in the next second.
    fn serve_visits(&mut self, batch: &mut Batch) {
        let (origin_ms, mean) =
            self.scenario().map_or((0, 1.0), |scenario| (scenario.wave_start_ms, scenario.visits_per_s));
        let wave = ((self.time_ms - origin_ms) as f64 / WAVE_MS * std::f64::consts::TAU).sin();
        let visits = (mean * (1.0 + 0.25 * wave) + self.rng.random::<f64>()) as u32;
        for _ in 0..visits {
            let end_ns = self.time_ms * 1_000_000 + self.rng.random_range(0..1_000_000_000);
            let trace = match &mut self.scenario {
                Some(scenario) => scenario.visit(&mut self.rng, end_ns, &mut batch.lines),
                None => visit(
                    &mut self.rng,
                    end_ns,
                    Conditions::Small { is_failing: self.incidents.is_failing(self.time_ms) },
                ),
            };
            for span in &trace {
                self.count_request(span);
            }
            if self.time_ms < self.history.1 {
                span_metrics::count(&mut self.history.0, &trace);
            }
            batch.lines.extend(trace.iter().filter_map(Span::line));
            batch.spans.extend(trace);
        }
    }

    fn count_request(&mut self, span: &Span) {
        let Kind::Server { endpoint } = span.kind else { return };
        let status = span.status.to_string();
        let request = [
            ("http_request_method", endpoint.method),
            ("http_route", endpoint.route),
            ("http_response_status_code", status.as_str()),
        ];
        let pod = labels(span.pod);
        self.meter.observe(DURATION, &[&pod[..], &request[..]].concat(), &DURATION_BOUNDS, span, Some("trace_id"));
        self.meter.add(CPU, &pod, endpoint.work_ms / 200.0);
    }

    fn memory_mib(&self, pod: &Pod) -> f64 {
        let usual = f64::from(pod.memory_mib);
        let leaked = match &self.scenario {
            Some(scenario) => scenario.leaked(pod, self.time_ms),
            None if pod.leaks() => self.incidents.leaked(self.time_ms),
            None => 0.0,
        };
        usual + leaked * (MEMORY_LIMIT_MIB - usual)
    }

    /// The line that the leaking pod logs in this second outside any request.
    fn line_of_incident(&self) -> Option<Line> {
        let pod = self.pods().iter().find(|pod| pod.leaks())?;
        let age_s = self.incidents.age_ms(self.time_ms) / 1000;
        let memory = format!("used_mib={:.0} limit_mib={MEMORY_LIMIT_MIB}", self.memory_mib(pod));
        let (level, text) = match age_s {
            0 => (Level::Error, "msg=\"out of memory, the container is restarted\" reason=OOMKilled".to_owned()),
            1 => (Level::Info, format!("msg=\"listening\" port=8080 {memory}")),
            _ if age_s % 10 == 0 && self.incidents.is_failing(self.time_ms) => {
                (Level::Warn, format!("msg=\"garbage collection frees no memory\" cache=card_tokens {memory}"))
            }
            _ => return None,
        };
        Some(Line { pod, time_ns: self.time_ms * 1_000_000, level, text, span: None })
    }

    fn scrape(&mut self) {
        for pod in self.pods() {
            if self.scenario().is_some_and(|scenario| !scenario.is_running(pod, self.time_ms)) {
                continue;
            }
            let memory_mib = self.memory_mib(pod) + self.rng.random_range(-2.0..2.0);
            self.meter.set(MEMORY, &labels(pod), (memory_mib * 1_048_576.0).round());
            let is_collecting = pod.leaks() && self.incidents.is_failing(self.time_ms);
            let cores = if is_collecting { 0.8 } else { 0.02 };
            self.meter.add(CPU, &labels(pod), cores * SCRAPE_INTERVAL_MS as f64 / 1000.0);
        }
        self.meter.scrape(self.time_ms, SCRAPE_INTERVAL_MS);
        if self.time_ms - SCRAPE_INTERVAL_MS < self.history.1 {
            self.history.0.scrape(self.time_ms, SCRAPE_INTERVAL_MS);
        }
    }
}

fn labels(pod: &Pod) -> Vec<(&'static str, &'static str)> {
    let mut labels = vec![("job", pod.service), ("namespace", NAMESPACE), ("pod", pod.name)];
    if let Some(place) = &pod.place {
        labels.extend([("node", place.node), ("version", place.version)]);
    }
    labels
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::incident::CYCLE_MS;
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const START_MS: i64 = NOW_MS - 900_000;

    fn history(seed: u64) -> Batch {
        Shop::new(seed, START_MS, NOW_MS).advance(NOW_MS).unwrap()
    }

    fn label<'a>(series: &'a TimeSeries, name: &str) -> &'a str {
        series.labels.iter().find(|label| label.name == name).map_or("", |label| &label.value)
    }

    #[test]
    fn a_seed_gives_the_same_spans_however_the_time_is_cut() {
        let mut shop = Shop::new(1, START_MS, NOW_MS);
        let parts = [START_MS + 7_300, START_MS + 400_000, NOW_MS].map(|end_ms| shop.advance(end_ms).unwrap().spans);
        let ids = |spans: &[Span]| spans.iter().map(|span| (span.id, span.end_ns)).collect::<Vec<_>>();
        assert_eq!(ids(&parts.concat()), ids(&history(1).spans));
        assert_ne!(ids(&parts.concat()), ids(&history(2).spans));
        assert!(shop.advance(NOW_MS + 999).is_none());
    }

    #[test]
    fn spans_lines_and_exemplars_belong_together() {
        let Batch { spans, lines, series } = history(1);
        let by_id: std::collections::BTreeMap<u64, &Span> = spans.iter().map(|span| (span.id, span)).collect();
        for span in &spans {
            assert!(span.start_ns < span.end_ns && span.end_ns <= NOW_MS * 1_000_000);
            let parent = span.parent.map_or(span, |id| by_id[&id]);
            assert!(
                parent.trace_id == span.trace_id && parent.start_ns <= span.start_ns && span.end_ns <= parent.end_ns
            );
        }
        for (line, (trace_id, id)) in lines.iter().filter_map(|line| Some((line, line.span?))) {
            let span = by_id[&id];
            assert!(span.trace_id == trace_id && span.pod == line.pod);
            assert_eq!(line.level == Level::Error, span.error.is_some());
        }
        let known: BTreeSet<_> = spans.iter().map(|span| (format!("{:032x}", span.trace_id), span.pod.name)).collect();
        let buckets = series.iter().filter(|series| label(series, "__name__").starts_with(DURATION));
        let exemplars: Vec<_> = buckets.flat_map(|s| s.exemplars.iter().map(move |exemplar| (s, exemplar))).collect();
        assert!(exemplars.len() > 100);
        for (series, exemplar) in exemplars {
            assert!(known.contains(&(exemplar.labels[0].value.clone(), label(series, "pod"))));
            assert!(exemplar.value <= label(series, "le").parse().unwrap());
        }
        let counts = series.iter().filter(|series| label(series, "__name__") == format!("{DURATION}_count"));
        let counted: f64 = counts.map(|series| series.samples.last().unwrap().value).sum();
        assert_eq!(counted as usize, spans.iter().filter(|span| matches!(span.kind, Kind::Server { .. })).count());
    }

    #[test]
    fn one_pod_leaks_and_fails_in_the_last_minute_and_one_cycle_before() {
        for seed in 0..5 {
            let Batch { spans, series, .. } = history(seed);
            let failures = |end_ms: i64| -> BTreeSet<&str> {
                let minute = (end_ms - 60_000) * 1_000_000..end_ms * 1_000_000;
                let failed = spans.iter().filter(|span| span.status == 500 && minute.contains(&span.end_ns));
                failed.filter(|span| matches!(span.kind, Kind::Server { .. })).map(|span| span.pod.name).collect()
            };
            let leaking = PODS.iter().find(|pod| pod.leaks()).unwrap();
            assert_eq!((leaking.service, failures(NOW_MS)), ("payment", BTreeSet::from([leaking.name])));
            assert_eq!(failures(NOW_MS - CYCLE_MS), failures(NOW_MS));
            assert_eq!(failures(NOW_MS - 120_000), BTreeSet::new());
            let is_full = |series: &&TimeSeries| series.samples.last().unwrap().value > 300.0 * 1_048_576.0;
            let full = series.iter().filter(|series| label(series, "__name__") == MEMORY).filter(is_full);
            assert_eq!(full.map(|series| label(series, "pod")).collect::<Vec<_>>(), [leaking.name]);
        }
    }
}
