//! Finds the operations whose sampled requests have stopped or begun to do something. Pure.
use std::collections::{BTreeMap, BTreeSet};

use super::sample::{BASELINE_PARTS, Request, Sample, Step};
use crate::explain::counts::Share;
use crate::explain::steps::best;

/// A sample has some thousand steps, but most of them are in all requests or in very few.
const RISK: f64 = 0.0001;
/// Min difference of the two shares. The mix of real requests drifts by less.
const DIFFERENCE_MIN: f64 = 0.25;
/// A part of the baseline with so many requests shows a burst if its share is so near that of the range.
const BURST_REQUESTS: f64 = 8.0;
const BURST_MARGIN: f64 = 0.05;
/// The last parts of the baseline, in which the incident may have begun.
const EARLY_PARTS: usize = 2;
/// A callee explains a caller's change if its own has so much of that size.
const EXPLAINING_SIZE: f64 = 0.5;
const OPERATIONS_MAX: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) operation: usize,
    pub(super) step: usize,
    pub(super) has_begun: bool,
    /// The share of the requests that have changed, among those that could.
    pub(super) size: f64,
    chance: f64,
}

impl Change {
    /// A fault in the code changes nearly all requests of an operation. A burst of errors changes only a part.
    pub(super) fn weight(&self) -> f64 {
        self.size.powi(2)
    }
}

/// The size of a change of a share and its chance, unless it is small or likely.
pub(super) fn effect(now: Share, before: Share) -> Option<(f64, f64)> {
    let (now, before) = if now.value() > before.value() { (now, before) } else { (now.rest(), before.rest()) };
    let difference = now.value() - before.value();
    if difference < DIFFERENCE_MIN || before.whole == 0.0 {
        return None;
    }
    let chance = now.chance_over(before);
    (chance < RISK).then_some((difference / (1.0 - before.value()), chance))
}

/// Returns a step that has stopped and one that has begun, for the deepest operations that changed most.
pub(super) fn find(sample: &Sample) -> Vec<Change> {
    let mut by_operation: BTreeMap<usize, Vec<&Request>> = BTreeMap::new();
    sample.requests.iter().for_each(|request| by_operation.entry(request.operation).or_default().push(request));
    let mut changed: BTreeMap<usize, Vec<Change>> = BTreeMap::new();
    for (operation, requests) in by_operation {
        let all = best(changes(sample, operation, &requests), usize::MAX, |change| -change.chance.max(1e-300).ln());
        let clearest = [false, true].map(|has_begun| all.iter().find(|change| change.has_begun == has_begun).copied());
        changed.insert(operation, best(clearest.into_iter().flatten(), 2, |change| change.size));
    }
    changed.retain(|_, changes| !changes.is_empty());
    let size = |operation: usize| changed.get(&operation).map_or(0.0, |changes| changes[0].size);
    let mut explained = BTreeSet::new();
    for request in sample.requests.iter().filter(|request| request.is_now() && size(request.operation) > 0.0) {
        let callers = std::iter::successors(request.caller, |at| sample.requests[*at].caller);
        let callers = callers.map(|at| sample.requests[at].operation).filter(|caller| *caller != request.operation);
        explained.extend(callers.filter(|caller| size(request.operation) >= EXPLAINING_SIZE * size(*caller)));
    }
    let deepest = changed.iter().filter(|(operation, _)| !explained.contains(*operation));
    best(deepest, OPERATIONS_MAX, |(_, changes)| changes[0].size).into_iter().flat_map(|(_, all)| all.clone()).collect()
}

/// Traces by the part of the sample. The last part is the whole range.
type Traces = [BTreeSet<usize>; BASELINE_PARTS + 1];

fn changes(sample: &Sample, operation: usize, requests: &[&Request]) -> Vec<Change> {
    let (mut all, mut with_lines, mut by_step) = (Traces::default(), Traces::default(), BTreeMap::<_, Traces>::new());
    let is_line = |step: usize| matches!(sample.steps[step], Step::Line(_));
    for request in requests {
        let part = request.part.min(BASELINE_PARTS);
        all[part].insert(request.trace);
        with_lines[part].extend(request.has_lines.then_some(request.trace));
        for step in request.steps.iter().filter(|step| request.has_lines || !is_line(**step)) {
            by_step.entry(*step).or_default()[part].insert(request.trace);
        }
    }
    let change = |(step, traces): (usize, Traces)| {
        let whole = if is_line(step) { &with_lines } else { &all };
        let share = |parts: std::ops::Range<usize>| {
            let count = |traces: &Traces| traces[parts.clone()].iter().map(BTreeSet::len).sum::<usize>() as f64;
            Share { part: count(&traces), whole: count(whole) }
        };
        let (now, before) = (share(BASELINE_PARTS..BASELINE_PARTS + 1), share(0..BASELINE_PARTS));
        let (size, chance) = effect(now, before)?;
        let sign = (now.value() - before.value()).signum();
        let is_burst = |past: Share| past.whole >= BURST_REQUESTS && sign * (now.value() - past.value()) < BURST_MARGIN;
        let recurs = (0..BASELINE_PARTS - EARLY_PARTS).any(|part| is_burst(share(part..part + 1)));
        (!recurs).then_some(Change { operation, step, has_begun: sign > 0.0, size, chance })
    };
    by_step.into_iter().filter_map(change).collect()
}

#[cfg(test)]
mod tests {
    use super::super::sample::tests::{sample, span};
    use super::*;

    /// The services that changed, if `web` and `cart` have their inner span in some traces.
    fn blamed(has_inner: impl Fn(&str, bool, usize) -> bool) -> Vec<(String, bool)> {
        let sample = sample(20, |is_now, n| {
            let mut spans = vec![span([1, 0], "web", "server", [0, 9]), span([2, 1], "cart", "server", [1, 5])];
            for (id, service) in [(1, "web"), (2, "cart")].into_iter().filter(|(_, s)| has_inner(s, is_now, n)) {
                spans.push(span([id + 2, id], service, "internal", [2, 1]));
            }
            spans
        });
        find(&sample).iter().map(|one| (sample.operations[one.operation].service.clone(), one.has_begun)).collect()
    }

    #[test]
    fn the_deepest_changed_request_is_blamed() {
        assert_eq!(blamed(|_, is_now, _| !is_now), [("cart".to_owned(), false)]);
        assert_eq!(blamed(|service, is_now, _| is_now && service == "web"), [("web".to_owned(), true)]);
    }

    #[test]
    fn a_small_change_and_a_burst_that_the_baseline_has_too_are_none() {
        assert_eq!(blamed(|_, is_now, n| is_now && n % 5 == 0), []);
        assert_eq!(blamed(|_, is_now, n| is_now || (30..40).contains(&n)), []);
        assert_eq!(blamed(|_, is_now, n| is_now || n >= 90).len(), 1, "the incident began just before the range");
    }
}
