//! Weighs the evidence against each service, and puts the findings in the order of the suspects. Pure.
use std::collections::{BTreeMap, BTreeSet};

use super::graph::Graph;
use super::names::{has_word, service_named};
use super::rank::{Candidate, rank};
use super::report::{Finding, Label, Suspect};
use super::steps::{best, get, label};

const SUSPECTS_MAX: usize = 3;
const FINDINGS_MAX: usize = 20;
/// Findings that keep their plot, besides the first of each suspect.
const PLOTS_MAX: usize = 6;
/// Weight of each further kind of evidence. It is small, because the callers of a faulty service show many symptoms.
const FURTHER_KIND: f64 = 0.02;
/// Weight from which evidence is strong, and below which it does not make a second suspect.
const STRONG: f64 = 0.62;
const SECOND_MIN: f64 = 0.4;

/// The kind of evidence that a finding is against a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    Saturation,
    Graph,
    Waiting,
    OwnTime,
    Failures,
    Steps,
    Slowness,
    Values,
    Series,
    Lines,
    Metric,
    Symptom,
}

impl Evidence {
    /// The weights of the smallest and the largest effect. Evidence that a caller cannot inherit weighs most.
    fn weights(self) -> (f64, f64) {
        match self {
            Self::Saturation => (0.95, 1.0),
            Self::Graph => (0.5, 0.95),
            Self::Waiting | Self::OwnTime => (0.5, 0.93),
            Self::Failures => (0.6, 0.93),
            Self::Steps => (0.4, 0.85),
            Self::Slowness => (0.35, 0.85),
            Self::Values | Self::Series => (0.4, 0.7),
            Self::Lines => (0.35, 0.65),
            Self::Metric => (0.2, 0.35),
            Self::Symptom => (0.1, 0.3),
        }
    }

    fn reason(self) -> &'static str {
        match self {
            Self::Saturation => "it is near a limit",
            Self::Graph => "it explains most of the change",
            Self::Waiting => "its calls wait between the services",
            Self::OwnTime => "its own work takes longer",
            Self::Failures => "failures begin in it",
            Self::Steps => "its requests take other steps",
            Self::Slowness => "slow requests begin in it",
            Self::Values => "some of its requests stand out",
            Self::Series => "its series make up the change",
            Self::Lines => "its log lines have changed",
            Self::Metric => "its metrics have changed",
            Self::Symptom => "it passes trouble on",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Blame {
    pub(super) evidence: Evidence,
    /// Size of the effect, from 0 to 1.
    pub(super) size: f64,
    /// A finding about several services goes to the likeliest of them.
    pub(super) services: Vec<String>,
}

impl Blame {
    fn weight(&self) -> f64 {
        let (min, max) = self.evidence.weights();
        min + (max - min) * self.size.clamp(0.0, 1.0)
    }
}

/// The subject, its services and their calls.
pub(super) struct Case<'a> {
    pub(super) services: &'a [String],
    /// The services of the subject itself.
    pub(super) own: &'a [String],
    /// Whether the subject is a service, and no query.
    pub(super) is_service: bool,
    pub(super) calls: &'a Graph,
    /// Services whose spans are slow only because their calls wait on the way.
    pub(super) waiting: &'a BTreeSet<String>,
    /// Whether the subject's requests were compared. A changed metric alone is then no finding.
    pub(super) has_requests: bool,
}

pub(super) struct Accused {
    pub(super) suspects: Vec<Suspect>,
    pub(super) findings: Vec<Finding>,
    pub(super) left_out: usize,
}

impl Case<'_> {
    pub(super) fn accuse(&self, mut candidates: Vec<Candidate>) -> Accused {
        candidates.iter_mut().for_each(|candidate| self.name_services(candidate));
        self.drop_explained(&mut candidates);
        join_steps_and_patterns(&mut candidates);
        let ranked = rank(candidates);
        let mut suspects = self.suspects(&ranked);
        let mut placed = self.place(ranked, &suspects);
        let total = placed.len();
        placed.retain(|(place, _)| *place <= Some(suspects.len()));
        // Each suspect keeps its best findings, however many the first one has.
        let share = FINDINGS_MAX / placed.chunk_by(|a, b| a.0 == b.0).count().max(2);
        let mut counts: BTreeMap<Option<usize>, usize> = BTreeMap::new();
        let mut findings = Vec::new();
        for (place, mut finding) in placed {
            let count = counts.entry(place).or_default();
            *count += 1;
            if *count > share {
                continue;
            }
            if let Some(suspect) = place.and_then(|at| suspects.get_mut(at)) {
                self.put_first(&mut finding.labels, &suspect.service);
                suspect.evidence.push(findings.len());
            }
            if findings.len() >= PLOTS_MAX && *count > 1 {
                finding.plot = None;
            }
            findings.push(finding);
        }
        Accused { suspects, left_out: total - findings.len(), findings }
    }

    fn name_services(&self, Candidate { finding, blame, .. }: &mut Candidate) {
        let named = |value: &String| service_named(self.services, value).unwrap_or(value).clone();
        blame.services = Vec::from_iter(BTreeSet::from_iter(blame.services.iter().map(named)));
        if blame.services.is_empty() {
            let mut named = finding.labels.iter().filter_map(|label| service_named(self.services, &label.value));
            blame.services.extend(named.next().cloned());
        }
    }

    /// Drops the findings that repeat a better one, or blame the wrong side.
    fn drop_explained(&self, candidates: &mut Vec<Candidate>) {
        let saturated: Vec<(Vec<String>, String)> = candidates
            .iter()
            .filter(|candidate| candidate.blame.evidence == Evidence::Saturation)
            .map(|candidate| (candidate.blame.services.clone(), candidate.key.to_lowercase()))
            .collect();
        let waits = |service: &String| self.waiting.iter().any(|at| at == service || self.calls.calls(service, at));
        let walked = candidates.iter().filter(|candidate| candidate.blame.evidence == Evidence::Graph);
        let walked = Vec::from_iter(walked.map(|found| get(&found.finding.labels, "__name__").to_owned()));
        candidates.retain(|Candidate { finding, blame, .. }| match blame.evidence {
            Evidence::Metric if walked.iter().any(|name| get(&finding.labels, "__name__").starts_with(name)) => false,
            Evidence::Slowness => !blame.services.iter().any(waits),
            Evidence::Metric => !saturated.iter().any(|(services, resource)| {
                *services == blame.services && has_word(get(&finding.labels, "__name__"), &[resource])
            }),
            _ => true,
        });
    }

    fn suspects(&self, ranked: &[Candidate]) -> Vec<Suspect> {
        let mut by_service: BTreeMap<&String, Vec<&Blame>> = BTreeMap::new();
        for Candidate { blame, .. } in ranked {
            if let [service] = &blame.services[..] {
                by_service.entry(service).or_default().push(blame);
            }
        }
        let weighed = by_service.into_iter().filter_map(|(service, all)| {
            let top = *all.iter().max_by(|a, b| a.weight().total_cmp(&b.weight()))?;
            let kinds = all.iter().map(|blame| blame.evidence).filter(|kind| *kind < Evidence::Metric);
            let further = BTreeSet::from_iter(kinds).len().saturating_sub(1).min(2);
            let stands = top.evidence != Evidence::Metric || !self.has_requests && self.own.contains(service);
            stands.then_some((service, top, top.weight() + FURTHER_KIND * further as f64))
        });
        let mut suspects: Vec<Suspect> = Vec::new();
        for (service, top, weight) in best(weighed, usize::MAX, |(_, _, weight)| *weight) {
            // Failures and delays of a callee show in the steps and lines of its callers.
            let is_inherited = matches!(top.evidence, Evidence::Steps | Evidence::Lines | Evidence::Series)
                && suspects.iter().any(|known| self.calls.calls(service, &known.service));
            if suspects.is_empty() || suspects.len() < SUSPECTS_MAX && weight >= SECOND_MIN && !is_inherited {
                suspects.push(Suspect {
                    service: service.clone(),
                    reason: top.evidence.reason().to_owned(),
                    weak: weight < STRONG,
                    path: self.calls.path(self.own, service),
                    evidence: Vec::new(),
                    changes: Vec::new(),
                });
            }
        }
        suspects
    }

    /// Sorts the findings by their places. A place is the position of a suspect, or the one behind them for a finding
    /// without a service, or a later one for a finding that is left out. A finding about the subject's query that has
    /// no service and beats all others has no place, and comes first.
    fn place(&self, ranked: Vec<Candidate>, suspects: &[Suspect]) -> Vec<(Option<usize>, Finding)> {
        let suspect_of =
            |found: &Candidate| suspects.iter().position(|suspect| found.blame.services.contains(&suspect.service));
        let first = ranked.iter().position(|found| suspect_of(found).is_some()).unwrap_or(0);
        let mut places = Vec::new();
        for (at, found) in ranked.iter().enumerate() {
            let is_metric = found.blame.evidence == Evidence::Metric;
            let agreeing = || ranked.iter().filter(|other| found.agrees_with(other)).filter_map(suspect_of).min();
            places.push(match suspect_of(found) {
                Some(suspect) => Some(Some(suspect)),
                None if is_metric && found.blame.services.is_empty() && agreeing().is_some() => Some(agreeing()),
                // Some of many metrics change all the time, so they do not even count as left out.
                None if is_metric && (self.has_requests || !found.blame.services.is_empty()) => None,
                None if found.blame.services.len() == 1 => Some(Some(suspects.len() + 1)),
                None if at < first && !self.is_service => Some(None),
                None => Some(Some(suspects.len())),
            });
        }
        let placed = places.into_iter().zip(ranked).filter_map(|(place, found)| Some((place?, found.finding)));
        let mut placed: Vec<_> = placed.collect();
        placed.sort_by_key(|(place, _)| *place);
        placed
    }

    /// Makes the suspect the first label that names a service. The labels before it keep their places.
    fn put_first(&self, labels: &mut Vec<Label>, suspect: &str) {
        let is_pod = |value: &str| {
            self.services.iter().any(|service| value.strip_prefix(service).is_some_and(|rest| rest.starts_with('-')))
        };
        let is_own = |value: &str| value == suspect || value.rsplitn(3, '-').nth(2) == Some(suspect);
        let is_other = |label: &Label| {
            !is_own(&label.value) && (service_named(self.services, &label.value).is_some() || is_pod(&label.value))
        };
        let at = labels.iter().position(is_other).unwrap_or(labels.len());
        if !labels[..at].iter().any(|label| label.value == suspect) {
            labels.retain(|label| label.value != suspect);
            labels.insert(at, label("service.name", suspect));
        }
    }
}

/// A line that requests have begun to log may be a new pattern, too. That finding stays, with the weight of the step.
fn join_steps_and_patterns(candidates: &mut Vec<Candidate>) {
    let steps = candidates.extract_if(.., |found| found.blame.evidence == Evidence::Steps);
    for step in Vec::from_iter(steps) {
        let is_same = |other: &&mut Candidate| other.key == step.key && other.blame.services == step.blame.services;
        match candidates.iter_mut().filter(|other| other.blame.evidence == Evidence::Lines).find(is_same) {
            Some(pattern) => (pattern.blame, pattern.needs_support) = (step.blame, false),
            None => candidates.push(step),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::{Probe, Query, Signal};
    use super::*;

    fn found(service: &str, evidence: Evidence, size: f64, labels: &[Label]) -> Candidate {
        let text = format!("{service} {evidence:?}");
        let show = Query { query: text.clone(), start_ms: 0, end_ms: 1 };
        let (signal, probe, labels) = (Signal::Spans, Probe::Origin, labels.to_vec());
        let finding = Finding { signal, probe, text, score: size / 2.0, labels, show, counts: Vec::new(), plot: None };
        Candidate::new(finding, evidence, size).against(service)
    }

    fn accuse(has_requests: bool, candidates: Vec<Candidate>) -> Accused {
        let services = ["web", "cart", "db", "mail", "ads"].map(str::to_owned);
        let (calls, waiting) = (Graph::of("web>cart cart>db web>mail web>ads"), BTreeSet::from(["cart".to_owned()]));
        let (services, own) = (&services, &services[..1]);
        Case { services, own, is_service: true, calls: &calls, waiting: &waiting, has_requests }.accuse(candidates)
    }

    fn texts(accused: &Accused) -> Vec<&str> {
        accused.findings.iter().map(|finding| finding.text.as_str()).collect()
    }

    #[test]
    fn the_callee_of_waiting_calls_comes_first_and_its_callers_are_no_suspects() {
        let accused = accuse(
            true,
            vec![
                found("cart", Evidence::Slowness, 1.0, &[]),
                found("web", Evidence::Slowness, 1.0, &[]),
                found("web", Evidence::Lines, 1.0, &[]),
                found("mail", Evidence::Lines, 0.5, &[]),
                found("db", Evidence::Waiting, 0.9, &[label("route", "/"), label("caller", "cart")]),
                found("db", Evidence::Metric, 0.5, &[]),
                found("ads", Evidence::Metric, 1.0, &[]),
            ],
        );
        assert_eq!(texts(&accused), ["db Waiting", "db Metric", "mail Lines"]);
        let told = accused.suspects.iter().map(|suspect| (suspect.path.join(" "), suspect.weak, &suspect.evidence[..]));
        assert_eq!(Vec::from_iter(told), [("web cart db".into(), false, &[0, 1][..]), ("web mail".into(), true, &[2])]);
        assert_eq!(Vec::from_iter(accused.findings[0].labels.iter().map(|label| &label.value)), ["/", "db", "cart"]);
        assert_eq!(accused.left_out, 1);
    }

    #[test]
    fn a_changed_metric_stands_alone_only_for_a_subject_without_requests() {
        let metrics = || ["web", "cart", ""].map(|service| found(service, Evidence::Metric, 1.0, &[])).to_vec();
        assert!(accuse(true, metrics()).findings.is_empty());
        let accused = accuse(false, metrics());
        assert_eq!(BTreeSet::from_iter(texts(&accused)), BTreeSet::from(["web Metric", " Metric"]));
        assert!(accused.suspects.len() == 1 && accused.suspects[0].weak);
    }

    #[test]
    fn there_are_at_most_three_suspects_and_each_keeps_evidence() {
        let many = |service: &'static str| {
            (0..30).map(move |n| Candidate { key: n.to_string(), ..found(service, Evidence::Failures, 1.0, &[]) })
        };
        let accused = accuse(true, ["web", "db", "mail", "ads"].into_iter().flat_map(many).collect());
        assert!(accused.suspects.len() == 3 && accused.suspects.iter().all(|suspect| !suspect.evidence.is_empty()));
        assert!(accused.findings.len() <= FINDINGS_MAX && accused.findings.len() + accused.left_out == 120);
    }
}
