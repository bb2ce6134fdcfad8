//! The order of the findings about one suspect. Pure.
use std::collections::BTreeSet;

use super::names::is_place;
use super::report::{Finding, Probe};
use super::suspects::{Blame, Evidence};

/// Share of the distance to 1 that a score gains for each further signal that names its pod, version or node.
const AGREEMENT: f64 = 0.4;
/// Factors for each better finding of the same probe, and of another probe of the same signal. They keep the top varied.
const SAME_PROBE: f64 = 0.75;
const SAME_SIGNAL: f64 = 0.9;

/// A finding before the ranking.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) finding: Finding,
    /// Identifies equal candidates of a probe. Only the best one stays.
    pub(super) key: String,
    /// Whether its values cover most of the difference.
    pub(super) leads: bool,
    /// Whether it counts only if another finding names the same place.
    pub(super) needs_support: bool,
    pub(super) blame: Blame,
}

impl Candidate {
    /// `size` is the size of the effect, from 0 to 1. Without [`Self::against`], the labels must name the service.
    pub(super) fn new(finding: Finding, evidence: Evidence, size: f64) -> Self {
        let blame = Blame { evidence, size, services: Vec::new() };
        Self { key: finding.show.query.clone(), finding, leads: true, needs_support: false, blame }
    }

    pub(super) fn against(mut self, service: &str) -> Self {
        self.blame.services.extend((!service.is_empty()).then(|| service.to_owned()));
        self
    }

    pub(super) fn places(&self) -> impl Iterator<Item = &str> {
        self.finding.labels.iter().filter(|label| self.leads && is_place(&label.name)).map(|label| label.value.as_str())
    }

    pub(super) fn agrees_with(&self, other: &Self) -> bool {
        self.places().any(|own| other.places().any(|place| place == own))
    }
}

/// Puts a strength from 0 to 1 on the common scale. To name a value tells more than to say that something rose.
pub(super) fn score(probe: Probe, strength: f64) -> f64 {
    let (min, max) = match probe {
        Probe::Attributes => (0.6, 1.0),
        Probe::Fields | Probe::Breakdown => (0.45, 0.85),
        Probe::Origin => (0.45, 0.75),
        Probe::Patterns => (0.35, 0.7),
        Probe::Neighbours => (0.25, 0.6),
    };
    min + (max - min) * strength.clamp(0.0, 1.0)
}

pub(super) fn rank(all: Vec<Candidate>) -> Vec<Candidate> {
    let mut left = Vec::new();
    for own in &all {
        let agreeing = || all.iter().filter(|other| own.agrees_with(other));
        if !own.needs_support || agreeing().any(|other| !other.needs_support) {
            let signals: BTreeSet<_> = agreeing().map(|other| other.finding.signal).collect();
            let mut own = own.clone();
            own.finding.score =
                1.0 - (1.0 - own.finding.score) * (1.0 - AGREEMENT).powi(signals.len().max(1) as i32 - 1);
            left.push(own);
        }
    }
    let mut ranked = Vec::new();
    loop {
        left.sort_by(|a, b| {
            a.finding.score.total_cmp(&b.finding.score).then_with(|| b.finding.text.cmp(&a.finding.text))
        });
        let Some(first) = left.pop() else { return ranked };
        let finding = &first.finding;
        let is_equal = |other: &Candidate| other.finding.probe == finding.probe && other.key == first.key;
        // An equal finding of another service is evidence against that one.
        left.retain(|other| !is_equal(other) || other.blame.services != first.blame.services);
        for other in left.iter_mut().map(|other| &mut other.finding).filter(|other| other.signal == finding.signal) {
            other.score *= if other.probe == finding.probe { SAME_PROBE } else { SAME_SIGNAL };
        }
        ranked.push(first);
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::{Query, Signal};
    use super::super::steps::label;
    use super::*;

    fn candidate(signal: Signal, probe: Probe, (name, value): (&str, &str), score: f64) -> Candidate {
        let show = Query { query: value.to_owned(), start_ms: 0, end_ms: 1 };
        let (text, labels) = (name.to_owned(), vec![label(name, value)]);
        let finding = Finding { signal, probe, text, score, labels, show, counts: Vec::new(), plot: None };
        Candidate::new(finding, Evidence::Values, 1.0)
    }

    #[test]
    fn a_pod_that_two_signals_name_comes_first_and_each_finding_once() {
        let spans = |label, score| candidate(Signal::Spans, Probe::Attributes, label, score);
        let burst = |label| Candidate { needs_support: true, ..candidate(Signal::Logs, Probe::Fields, label, 0.6) };
        let all = vec![
            spans(("route", "/"), 0.8),
            spans(("k8s.pod.name", "a"), 0.7),
            spans(("k8s.pod.name", "a"), 0.6),
            burst(("pod", "a")),
            burst(("host", "b")),
        ];
        let texts: Vec<String> = rank(all).into_iter().map(|candidate| candidate.finding.text).collect();
        assert_eq!(texts, ["k8s.pod.name", "pod", "route"]);
    }
}
