//! Decides which service below the subject explains its change. Pure.
use std::collections::BTreeMap;

use crate::explain::graph::Graph;
use crate::explain::shift::has_baseline;
use crate::explain::steps::{Steps, best, mean, present, quantile};

/// Factors by which a duration and a share of failures must rise, and the least rise of that share.
const SLOWER: f64 = 1.15;
const MORE_FAILURES: f64 = 2.0;
const FAILURES_MIN: f64 = 0.001;
/// Share of a change that a service below must explain, to be blamed in place of the one above.
const EXPLAINED_MIN: f64 = 0.4;

/// A rise of a service's mean duration or of its share of failures.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    rise: f64,
    /// The service's number of requests, in any unit that all services share.
    requests: Option<f64>,
    /// Distance from the baseline's highest step, as a share of the rise.
    clarity: f64,
}

impl Change {
    /// The mean of the range must exceed each step of the baseline. Samples may be rare, so no test of steps would hold.
    pub(super) fn of(steps: &Steps, is_failures: bool, requests: Option<f64>) -> Option<Self> {
        let (usual, now) = (quantile(&steps.before, 0.5), mean(&steps.now));
        // The incident may have begun shortly before the range.
        let early = steps.before.iter().rev().take(steps.now.len()).take_while(|value| **value > (usual + now) / 2.0);
        let calm = &steps.before[..steps.before.len() - early.count()];
        let peak = present(calm).reduce(f64::max)?;
        let is_large = match is_failures {
            true => now > MORE_FAILURES * mean(calm) && now - usual > FAILURES_MIN,
            false => now > SLOWER * usual,
        };
        let rise = now - usual;
        (has_baseline(steps) && is_large && now > peak).then(|| Self { rise, requests, clarity: (now - peak) / rise })
    }

    /// The added time or failures of all its requests.
    pub(super) fn total(self) -> f64 {
        self.rise * self.requests.unwrap_or(1.0)
    }

    /// The share of another change that this one explains.
    fn share_of(self, other: Self) -> f64 {
        if self.requests.and(other.requests).is_some() { self.total() / other.total() } else { self.rise / other.rise }
    }
}

/// Returns the service at which the change of `subject` begins, and perhaps a second one, each with a size from 0 to 1.
pub(super) fn blame<'a>(
    graph: &Graph,
    subject: &'a String,
    changed: &BTreeMap<&'a String, Change>,
) -> Vec<(&'a String, f64)> {
    let share = |service: &String, of: &String| changed[service].share_of(changed[of]);
    let descend = |mut at: &'a String, others: &[&'a String]| {
        let mut left = others.to_vec();
        loop {
            let below = graph.below(std::slice::from_ref(at));
            left.retain(|service| *service != at && below.contains(service));
            match best(left.iter().copied(), 1, |service| share(service, at))[..] {
                [next] if share(next, at) >= EXPLAINED_MIN => at = next,
                _ => return at,
            }
        }
    };
    let mut others: Vec<&String> = changed.keys().copied().collect();
    let size = |service: &String| share(service, subject).min(1.0) * changed[subject].clarity.sqrt();
    let first = descend(subject, &others);
    others.retain(|other| *other != first && !graph.calls(other, first) && !graph.calls(first, other));
    let second = Some(descend(subject, &others)).filter(|second| second != &subject);
    [(first, size(first))]
        .into_iter()
        .chain(second.map(|second| (second, size(second).min(size(first)) / 2.0)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(before: impl Fn(usize) -> f64, now: f64, is_failures: bool) -> Option<Change> {
        Change::of(&Steps { before: (0..60).map(before).collect(), now: vec![now; 10] }, is_failures, None)
    }

    #[test]
    fn a_change_exceeds_the_whole_baseline_but_for_its_end() {
        assert!(change(|_| 0.1, 0.13, false).is_some() && change(|_| 0.1, 0.11, false).is_none());
        assert!(change(|at| if at == 7 { 0.05 } else { 0.0 }, 0.04, true).is_none());
        assert!(change(|at| if at > 55 { 0.05 } else { 0.0 }, 0.04, true).is_some());
        assert!(change(|_| 0.0, 0.0001, true).is_none() && change(|_| f64::NAN, 1.0, true).is_none());
    }

    #[test]
    fn the_deepest_service_that_explains_enough_is_blamed() {
        let graph = Graph::of("web>cart cart>db db>cart web>ads cron>web");
        let names = ["web", "cart", "db", "ads", "cron"].map(str::to_owned);
        let blamed = |rises: [(f64, f64); 5]| {
            let all = rises.map(|(rise, requests)| Change { rise, requests: Some(requests), clarity: 1.0 });
            let blamed = blame(&graph, &names[0], &names.iter().zip(all).collect());
            Vec::from_iter(blamed.into_iter().map(|(service, _)| service.as_str())).join(" ")
        };
        assert_eq!(blamed([(1.0, 10.0), (2.0, 5.0), (0.5, 20.0), (9.0, 0.1), (9.0, 9.0)]), "db");
        assert_eq!(blamed([(1.0, 10.0), (1.2, 5.0), (0.1, 20.0), (0.4, 10.0), (9.0, 9.0)]), "cart ads");
        assert_eq!(blamed([(1.0, 10.0), (0.1, 5.0), (0.1, 5.0), (0.1, 1.0), (9.0, 9.0)]), "web");
    }
}
