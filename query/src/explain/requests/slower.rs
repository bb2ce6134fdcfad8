//! Finds where the sampled requests lose time: between two services, or within one. Pure.
use std::collections::{BTreeMap, BTreeSet};

use super::sample::{Request, Sample};
use crate::explain::counts::Share;
use crate::explain::steps::{best, quantile};

/// A time is slow above twice the baseline's 90th percentile, and so far above its median.
const MARGIN_S: f64 = 0.02;
/// Share of the times that must be slow, and the factor by which it must exceed the baseline's.
const SHARE_MIN: f64 = 0.25;
const FACTOR: f64 = 3.0;
const RISK: f64 = 0.001;
/// Two or three calls cannot reach [`RISK`]. They count at this risk if they take ten times the limit.
const RISK_OF_HUGE: f64 = 0.01;
const HUGE: f64 = 10.0;
const DELAYS_MAX: usize = 4;

#[derive(Debug, PartialEq)]
pub(super) enum Place {
    Between { callers: Vec<String>, callees: Vec<String> },
    Within(usize),
}

#[derive(Debug)]
pub(super) struct Delay {
    /// The service to blame.
    pub(super) service: String,
    pub(super) place: Place,
    /// The time that it adds, as a share of the largest delay's. A doubtful delay has less.
    pub(super) size: f64,
}

/// Times in the baseline and in the range, each with its trace.
#[derive(Default)]
struct Times([Vec<(usize, f64)>; 2]);

impl Times {
    fn add(&mut self, request: &Request, seconds: f64) {
        self.0[usize::from(request.is_now())].push((request.trace, seconds));
    }

    fn is_in_both(&self) -> bool {
        self.0.iter().all(|times| !times.is_empty())
    }

    /// Returns `None` unless much more of the range is slow. It may still be so by chance.
    fn slowdown(&self) -> Option<Slowdown> {
        let [before, now] = self.0.each_ref().map(|times| Vec::from_iter(times.iter().map(|(_, seconds)| *seconds)));
        let usual = quantile(&before, 0.5);
        let limit = (2.0 * quantile(&before, 0.9)).max(usual + MARGIN_S);
        let slow = Vec::from_iter(now.iter().copied().filter(|seconds| *seconds > limit));
        let share_before = before.iter().filter(|seconds| **seconds > limit).count() as f64 / before.len() as f64;
        if slow.is_empty() || (slow.len() as f64) < SHARE_MIN.max(FACTOR * share_before) * now.len() as f64 {
            return None;
        }
        let mut traces = [BTreeMap::new(), BTreeMap::new()];
        for (traces, times) in traces.iter_mut().zip(&self.0) {
            times.iter().for_each(|(trace, seconds)| *traces.entry(*trace).or_default() |= *seconds > limit);
        }
        let added_s = slow.iter().map(|seconds| seconds - usual).sum();
        Some(Slowdown { traces, added_s, is_huge: quantile(&slow, 0.5) > HUGE * limit })
    }
}

#[derive(Default)]
struct Slowdown {
    /// Whether each trace of the baseline and of the range is slow. The calls of one trace are not independent.
    traces: [BTreeMap<usize, bool>; 2],
    added_s: f64,
    is_huge: bool,
}

impl Slowdown {
    fn join(&mut self, other: &Self) {
        for (own, others) in self.traces.iter_mut().zip(&other.traces) {
            others.iter().for_each(|(trace, is_slow)| *own.entry(*trace).or_default() |= is_slow);
        }
        self.added_s += other.added_s;
        self.is_huge |= other.is_huge;
    }

    /// 1 if chance cannot explain it, a half if it hardly can, and else 0.
    fn certainty(&self) -> f64 {
        let [before, now] = self.traces.each_ref().map(|traces| Share {
            part: traces.values().filter(|is_slow| **is_slow).count() as f64,
            whole: traces.len() as f64,
        });
        match now.chance_over(before) {
            chance if chance < RISK => 1.0,
            chance if chance < RISK_OF_HUGE && self.is_huge => 0.5,
            _ => 0.0,
        }
    }
}

/// The calls between two services, with their slowdown if they have one.
type Edges<'a> = BTreeMap<[&'a str; 2], Option<Slowdown>>;
const CALLER: usize = 0;
const CALLEE: usize = 1;

/// Returns the delays that add most time.
pub(super) fn find(sample: &Sample) -> Vec<Delay> {
    let (mut waits, mut own) = (BTreeMap::<[&str; 2], Times>::new(), BTreeMap::<usize, Times>::new());
    for request in &sample.requests {
        own.entry(request.operation).or_default().add(request, request.own_s);
        if let (Some(caller), Some(wait_s)) = (request.caller, request.wait_s) {
            let edge = [sample.service(&sample.requests[caller]), sample.service(request)];
            waits.entry(edge).or_default().add(request, wait_s);
        }
    }
    let within = own.iter().filter(|(_, times)| times.is_in_both());
    let within = within.filter_map(|(operation, times)| Some((*operation, times.slowdown()?)));
    let mut found = Vec::new();
    let mut busy = BTreeSet::new();
    for (operation, slowdown) in best(within, usize::MAX, |(_, slowdown)| slowdown.added_s) {
        let service = sample.operations[operation].service.as_str();
        if slowdown.certainty() > 0.0 && busy.insert(service) {
            found.push((service, Place::Within(operation), slowdown));
        }
    }
    waits.retain(|_, times| times.is_in_both());
    let mut edges: Edges<'_> = waits.iter().map(|(edge, times)| (*edge, times.slowdown())).collect();
    while let Some(service) = likeliest(&edges, &busy) {
        found.extend([CALLEE, CALLER].into_iter().filter_map(|side| explain(&mut edges, service, side)));
    }
    let found = best(found, DELAYS_MAX, |(_, _, slowdown)| slowdown.added_s);
    let largest_s = found.first().map_or(0.0, |(_, _, slowdown)| slowdown.added_s);
    let delay = |(service, place, slowdown): (&str, Place, Slowdown)| Delay {
        service: service.to_owned(),
        place,
        size: slowdown.certainty() * slowdown.added_s / largest_s,
    };
    found.into_iter().map(delay).collect()
}

/// The service that explains most slow edges, and contradicts fewest others. A slow network or a full CPU delays all
/// edges on one side of a service. With equal counts it is the callee, unless the caller is `busy` itself.
fn likeliest<'a>(edges: &Edges<'a>, busy: &BTreeSet<&str>) -> Option<&'a str> {
    let fit = |service: &str, side: usize| {
        let own = Vec::from_iter(edges.iter().filter(|(edge, _)| edge[side] == service));
        let slow = own.iter().filter(|(_, slowdown)| slowdown.is_some()).count() as f64;
        (slow > 0.0).then_some(2.0 * slow - own.len() as f64 + if side == CALLEE { 0.1 } else { 0.0 })
    };
    let ends = edges.iter().filter(|(_, slowdown)| slowdown.is_some()).flat_map(|(edge, _)| *edge);
    let ranked = best(BTreeSet::from_iter(ends), 1, |service| {
        let fits = match [fit(service, CALLEE), fit(service, CALLER)] {
            [Some(incoming), Some(outgoing)] => incoming.max(outgoing).max(incoming + outgoing),
            [incoming, outgoing] => incoming.or(outgoing).unwrap_or(f64::MIN),
        };
        fits + f64::from(busy.contains(service))
    });
    ranked.first().copied()
}

/// Takes the slow edges on one side of a service. Together they may be certain, though none is by itself.
fn explain<'a>(edges: &mut Edges<'a>, service: &'a str, side: usize) -> Option<(&'a str, Place, Slowdown)> {
    let (mut joined, mut ends) = (Slowdown::default(), [BTreeSet::new(), BTreeSet::new()]);
    edges.retain(|edge, slowdown| {
        let Some(slowdown) = slowdown.as_ref().filter(|_| edge[side] == service) else { return true };
        joined.join(slowdown);
        ends.iter_mut().zip(edge).for_each(|(services, end)| services.extend([(*end).to_owned()]));
        false
    });
    let [callers, callees] = ends.map(Vec::from_iter);
    (joined.certainty() > 0.0).then_some((service, Place::Between { callers, callees }, joined))
}

#[cfg(test)]
mod tests {
    use super::super::sample::tests::{sample, span};
    use super::*;

    /// `web` calls `cart` and `ads`, and `cart` calls `db`. The range adds times in ms to these three edges and to `cart`.
    fn blamed(count: usize, added: [u32; 4]) -> Vec<(String, bool)> {
        let sample = sample(count, |is_now, n| {
            let [cart, ads, db, own] = added.map(|ms| if is_now { ms } else { 0 } + n as u32 % 3);
            vec![
                span([1, 0], "web", "server", [0, 20 + cart + ads + db + own]),
                span([2, 1], "web", "client", [1, 8 + cart + db + own]),
                span([3, 2], "cart", "server", [2, 6 + db + own]),
                span([4, 3], "cart", "client", [3, 3 + db]),
                span([5, 4], "db", "server", [4, 1]),
                span([6, 1], "web", "client", [10 + cart + db + own, 3 + ads]),
                span([7, 6], "ads", "server", [11, 1]),
            ]
        });
        find(&sample).into_iter().map(|delay| (delay.service, matches!(delay.place, Place::Within(_)))).collect()
    }

    #[test]
    fn the_service_at_all_slow_edges_is_blamed() {
        let between = |service: &str| (service.to_owned(), false);
        assert_eq!(blamed(20, [0, 0, 100, 0]), [between("db")]);
        assert_eq!(blamed(20, [100, 100, 0, 0]), [between("web")]);
        assert_eq!(blamed(20, [100, 0, 100, 0]), [between("cart"), between("cart")]);
        assert_eq!(blamed(20, [0, 0, 50, 200]), [("cart".to_owned(), true), between("cart")]);
    }

    #[test]
    fn a_delay_counts_by_its_size_and_not_by_a_number_of_calls() {
        assert_eq!([blamed(20, [0; 4]).len(), blamed(20, [10, 0, 0, 10]).len()], [0, 0]);
        assert_eq!([blamed(1, [0, 0, 50, 0]).len(), blamed(2, [0, 0, 50, 0]).len()], [0, 1]);
    }
}
