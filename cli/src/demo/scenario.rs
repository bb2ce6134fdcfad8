//! One planted incident in the large shop. The seed chooses its victim and its symptoms.
use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};

use super::map::Pod;
use super::visit::{Conditions, ERRORS, Fault, Kind, Level, Line, Span, visit};

/// Length of the incident at the end of the history.
pub(super) const INCIDENT_MS: i64 = 5 * 60_000;
/// Mean number of faulty requests that the traffic must allow.
const FAULTY_MIN: f64 = 12.0;
/// Number of trial visits that measure the traffic of each possible victim.
const TRIALS: u32 = 2000;
const NEW_ERRORS: [&str; 2] = ["no free connection in the pool", "unexpected end of input"];
const FLOODS: [(Level, &str); 3] = [
    (Level::Info, "refreshing feature flags"),
    (Level::Warn, "lock is busy and will be retried"),
    (Level::Error, "cannot write audit record"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Cause {
    Pod,
    Version,
    Node,
    Customer,
    Route,
    Dependency,
    Leak,
    Flood,
    None,
}

impl Cause {
    /// Name of the attribute that has the planted value.
    fn attribute(self) -> &'static str {
        match self {
            Self::Pod | Self::Leak => "k8s.pod.name",
            Self::Version => "service.version",
            Self::Node => "k8s.node.name",
            Self::Customer => "customer.id",
            Self::Route => "http.route",
            Self::Dependency => "db.system.name",
            Self::Flood | Self::None => "pattern",
        }
    }

    /// The victim of this kind that a span belongs to.
    fn victim(self, span: &Span) -> Option<Victim> {
        let place = span.pod.place.as_ref()?;
        let value = match (self, span.kind) {
            (Self::Pod | Self::Leak, Kind::Server { .. }) => span.pod.name.to_owned(),
            (Self::Version, Kind::Server { .. }) if place.is_updated() => place.version.to_owned(),
            (Self::Node, Kind::Server { .. }) => place.node.to_owned(),
            (Self::Customer, Kind::Server { .. }) => span.customer?.to_string(),
            (Self::Route, Kind::Server { endpoint }) => endpoint.route.to_owned(),
            (Self::Dependency, Kind::Database { system, .. }) => system.to_owned(),
            (Self::Flood, Kind::Server { .. }) => span.pod.service.to_owned(),
            _ => return None,
        };
        Some(Victim { value, service: (self == Self::Customer).then_some(span.pod.service) })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Victim {
    value: String,
    /// The only service in which the value has the fault.
    service: Option<&'static str>,
}

#[derive(Debug)]
pub(super) struct Scenario {
    cause: Cause,
    victim: Victim,
    /// Share of the victim's requests that have the fault.
    probability: f64,
    error: Option<&'static str>,
    delay_ms: f64,
    flood: (Level, &'static str),
    /// Whether the pods of the bad version start with the incident.
    is_rollout: bool,
    start_ms: i64,
    /// Start of a wave of the traffic, so that the incident may meet any phase.
    pub(super) wave_start_ms: i64,
    pub(super) visits_per_s: f64,
    /// Service that a user would ask about: the frontend, or one with the fault.
    pub(super) subject: &'static str,
    /// Requests since `start_ms`.
    requests_count: u64,
    faulty_count: u64,
}

impl Scenario {
    /// Plans a fault in `share` of all requests from `start_ms` on. `share` is between 0.01 and 0.5.
    pub(super) fn new(cause: Cause, seed: u64, share: f64, start_ms: i64) -> Self {
        let rng = &mut StdRng::seed_from_u64(!seed);
        // The margin covers the error of the trials, so that a victim with half of the traffic fits the largest share.
        let possible = victims(cause).into_iter().filter(|(_, (traffic, _))| *traffic >= share * 0.9);
        let (victim, (traffic, service)) = possible.choose(rng).unwrap_or((Victim::default(), (1.0, "cart")));
        let (fails, is_slow) = match cause {
            Cause::Flood => (false, false),
            _ => [(true, false), (false, true), (true, true)][rng.random_range(0..3)],
        };
        Self {
            cause,
            victim,
            probability: share / traffic,
            error: ERRORS.into_iter().chain(NEW_ERRORS).choose(rng).filter(|_| fails),
            delay_ms: if is_slow { 150.0 * 10_f64.powf(rng.random()) } else { 0.0 },
            flood: FLOODS[rng.random_range(0..FLOODS.len())],
            is_rollout: cause == Cause::Version && rng.random(),
            start_ms,
            wave_start_ms: start_ms - rng.random_range(0..86_400_000),
            visits_per_s: (FAULTY_MIN / share / (INCIDENT_MS / 1000) as f64).max(1.0),
            subject: if rng.random() { service } else { "frontend" },
            requests_count: 0,
            faulty_count: 0,
        }
    }

    pub(super) fn is_running(&self, pod: &Pod, time_ms: i64) -> bool {
        let is_early = self.is_rollout && time_ms < self.start_ms;
        !(is_early && pod.place.as_ref().is_some_and(|place| place.version == self.victim.value))
    }

    /// Share of a pod's spare memory that has leaked, from 0 to 1.
    pub(super) fn leaked(&self, pod: &Pod, time_ms: i64) -> f64 {
        let leaks = self.cause == Cause::Leak && pod.name == self.victim.value;
        if leaks { ((time_ms - self.start_ms) as f64 / INCIDENT_MS as f64).clamp(0.0, 1.0) } else { 0.0 }
    }

    /// Returns the spans of a visit that ends at `end_ns`, and adds the lines of a flood.
    pub(super) fn visit(&mut self, rng: &mut StdRng, end_ns: i64, lines: &mut Vec<Line>) -> Vec<Span> {
        let time_ms = end_ns / 1_000_000;
        let has_begun = time_ms >= self.start_ms;
        let hits = |span: &Span| self.cause.victim(span).as_ref() == Some(&self.victim);
        let is_unlucky = has_begun && rng.random::<f64>() < self.probability;
        let fault = is_unlucky.then_some(Fault { hits: &hits, error: self.error, delay_ms: self.delay_ms });
        let is_running = |pod: &Pod| self.is_running(pod, time_ms);
        let trace = visit(rng, end_ns, Conditions::Large { is_running: &is_running, fault });
        let faulty = trace.iter().find(|span| is_unlucky && hits(span));
        if let (Cause::Flood, Some(span)) = (self.cause, faulty) {
            let (level, message) = self.flood;
            lines.extend((1..rng.random_range(10..40_i64)).map(|attempt| {
                let text = format!("msg={message:?} attempt={attempt} key={:08x}", rng.random::<u32>());
                Line { pod: span.pod, time_ns: span.start_ns + attempt * 1000, level, text, span: None }
            }));
        }
        self.requests_count += u64::from(has_begun);
        self.faulty_count += u64::from(faulty.is_some());
        trace
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.cause.attribute();
        let value = &self.victim.value;
        let symptom = match (self.error, self.delay_ms > 0.0) {
            (Some(_), true) => "are slow and fail",
            (Some(_), false) => "fail",
            (None, _) => "are slow",
        };
        match self.cause {
            Cause::None => writeln!(f, "Planted: nothing")?,
            Cause::Flood => writeln!(f, "Planted: the {name} {:?} floods the logs of {value}", self.flood.1)?,
            Cause::Leak => writeln!(f, "Planted: {name}={value:?} leaks memory, and its requests {symptom}")?,
            _ => writeln!(f, "Planted: requests with {name}={value:?} {symptom}")?,
        }
        write!(f, "Faulty requests: {} of {}", self.faulty_count, self.requests_count)
    }
}

/// Returns each possible victim with its share of the requests, and one of its services.
fn victims(cause: Cause) -> BTreeMap<Victim, (f64, &'static str)> {
    let mut rng = StdRng::seed_from_u64(0);
    let mut all = BTreeMap::new();
    for _ in 0..TRIALS {
        let trace = visit(&mut rng, 0, Conditions::Large { is_running: &|_| true, fault: None });
        let met: BTreeMap<_, _> =
            trace.iter().filter_map(|span| Some((cause.victim(span)?, span.pod.service))).collect();
        for (victim, service) in met {
            all.entry(victim).or_insert((0.0, service)).0 += 1.0 / f64::from(TRIALS);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_shows_in_its_share_of_the_requests_and_only_after_its_start() {
        for (seed, &cause) in (0..).zip(Cause::value_variants()) {
            for share in [0.05, 0.5] {
                let mut scenario = Scenario::new(cause, seed, share, 1000);
                let mut rng = StdRng::seed_from_u64(seed);
                let [before, after] = [0, 2_000_000_000].map(|end_ns| {
                    let is_bad = |_: &u32| {
                        let mut lines = Vec::new();
                        let root = scenario.visit(&mut rng, end_ns, &mut lines).pop().unwrap();
                        root.error.is_some() || root.seconds() > 0.2 || !lines.is_empty()
                    };
                    (0..2000).filter(is_bad).count() as f64 / 2000.0
                });
                let expected = if cause == Cause::None { 0.0 } else { share };
                assert!((scenario.faulty_count as f64 / 2000.0 - expected).abs() <= expected * 0.35, "{scenario}");
                assert!((0.005..0.05).contains(&before), "{scenario}: {before}");
                assert!(after - before > expected * 0.3 - 0.015, "{scenario}: {before}, then {after}");
            }
        }
    }
}
