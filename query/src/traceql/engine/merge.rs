//! Merges the hits of shards and tenants. The order in which they came changes nothing.
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::ops::RangeFrom;

use trine_store::rows::TraceId;

use crate::error::Result;
use crate::memory::{Account, Charge};
use crate::traceql::model::{ROOT_MISSING, TraceHit};

const MS_NS: u64 = 1_000_000;

/// The hits of a search so far.
pub(super) struct Hits {
    /// Each tenant's part of each trace. The name is empty in a search over one tenant.
    parts: BTreeMap<(TraceId, String), TraceHit>,
    /// Whether a trace has come with two starts, as a kept one does whose first spans have expired.
    has_two_starts: bool,
    held: Charge,
}

impl Hits {
    pub(super) fn new(memory: &Account) -> Self {
        Self { parts: BTreeMap::new(), has_two_starts: false, held: memory.open() }
    }

    /// A tenant's trace lives in one shard. Two may answer while it moves or has a kept copy. Then the fuller answer counts.
    pub(super) fn add(&mut self, tenant: String, hit: TraceHit) -> Result<()> {
        let key = (hit.trace_id, tenant);
        let known = self.parts.get(&key);
        self.has_two_starts |= known.is_some_and(|known| known.start_ns != hit.start_ns);
        if known.is_none_or(|known| rank(&hit) > rank(known)) {
            self.held.add(hit.weight())?;
            self.held.sub(self.parts.insert(key, hit).map_or(0, |replaced| replaced.weight()));
        }
        Ok(())
    }

    /// Whether `limit` may have cut off one tenant's part of a trace of which another tenant has sent its part, or
    /// a trace whose place was taken by the rest of an older one.
    pub(super) fn may_lack_parts(&self, limit: usize) -> bool {
        (1..=self.parts.len()).contains(&limit)
            && (self.has_two_starts
                || self.parts.iter().any(|((_, tenant), hit)| !tenant.is_empty() && hit.root_service == ROOT_MISSING))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.held.bytes()
    }

    /// Number of the traces that start in a range.
    pub(super) fn count(&self, starts: RangeFrom<i64>) -> usize {
        self.traces().iter().filter(|(start_ns, _)| starts.contains(start_ns)).count()
    }

    /// Each trace that starts from `start_ns` to `end_ns` once, newest first, and at most `limit` (0: all). Adds their
    /// weight to `held`.
    pub(super) fn newest(
        &self,
        (start_ns, end_ns): (i64, i64),
        limit: usize,
        held: &mut Charge,
    ) -> Result<Vec<TraceHit>> {
        let mut traces = self.traces();
        traces.retain(|(start, _)| (start_ns..=end_ns).contains(start));
        traces.sort_by_key(|(start, parts)| Reverse((*start, parts[0].trace_id)));
        if limit > 0 {
            traces.truncate(limit);
        }
        held.add(traces.iter().flat_map(|(_, parts)| parts).map(|part| part.weight()).sum())?;
        Ok(traces.into_iter().map(|(_, parts)| joined(parts)).collect())
    }

    /// The start and the parts of each trace.
    fn traces(&self) -> Vec<(i64, Vec<&TraceHit>)> {
        let all: Vec<&TraceHit> = self.parts.values().collect();
        let start = |parts: &[&TraceHit]| parts.iter().map(|part| part.start_ns).fold(i64::MAX, i64::min);
        all.chunk_by(|a, b| a.trace_id == b.trace_id).map(|parts| (start(parts), parts.to_vec())).collect()
    }
}

/// One hit of the parts of a trace, of which there is at least one.
fn joined(mut parts: Vec<&TraceHit>) -> TraceHit {
    parts.sort_by_key(|part| (part.root_service == ROOT_MISSING, part.start_ns));
    let mut whole = parts[0].clone();
    let end_ns = |hit: &&TraceHit| hit.start_ns.saturating_add_unsigned(hit.duration_ms.saturating_mul(MS_NS));
    let last_ns = parts.iter().map(end_ns).fold(i64::MIN, i64::max);
    for part in &parts[1..] {
        add_spans(&mut whole, part);
        whole.start_ns = whole.start_ns.min(part.start_ns);
        whole.duration_ms = last_ns.abs_diff(whole.start_ns) / MS_NS;
    }
    whole
}

/// Adds the span sets and services of another tenant. Spans that were sent to both tenants count once.
fn add_spans(whole: &mut TraceHit, part: &TraceHit) {
    let listed: HashSet<_> =
        whole.span_sets.iter().flat_map(|set| &set.spans).map(|span| (span.span_id.clone(), span.start_ns)).collect();
    // A search by tags lists no spans, so only equal figures show a copy.
    let mut is_copy = listed.is_empty()
        && (whole.start_ns, &whole.root_name, &whole.service_stats)
            == (part.start_ns, &part.root_name, &part.service_stats);
    let mut sets = part.span_sets.clone();
    for set in &mut sets {
        let repeated = set.spans.extract_if(.., |span| listed.contains(&(span.span_id.clone(), span.start_ns))).count();
        set.matched = set.matched.saturating_sub(repeated as u32);
        is_copy |= repeated > 0;
    }
    whole.span_sets.extend(sets.into_iter().filter(|set| !set.spans.is_empty()));
    let combine = if is_copy { u32::max } else { u32::saturating_add };
    for (service, stats) in &part.service_stats {
        let known = whole.service_stats.entry(service.clone()).or_default();
        known.span_count = combine(known.span_count, stats.span_count);
        known.error_count = combine(known.error_count, stats.error_count);
    }
}

fn rank(hit: &TraceHit) -> (u64, u64, u64, i64) {
    let spans = hit.service_stats.values().map(|s| u64::from(s.span_count)).sum();
    let matched = hit.span_sets.iter().map(|s| u64::from(s.matched)).sum();
    (spans, matched, hit.duration_ms, hit.start_ns)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::traceql::model::ServiceStats;

    fn hit(id: u8, start_ns: i64, span_count: u32) -> TraceHit {
        TraceHit {
            trace_id: [id; 16],
            root_service: String::new(),
            root_name: String::new(),
            start_ns,
            duration_ms: 0,
            span_sets: Vec::new(),
            service_stats: [("a".to_owned(), ServiceStats { span_count, error_count: 0 })].into(),
        }
    }

    fn newest(all: Vec<TraceHit>, limit: usize) -> Vec<TraceHit> {
        let memory = Account::unbounded();
        let mut hits = Hits::new(&memory);
        all.into_iter().for_each(|hit| hits.add(String::new(), hit).unwrap());
        hits.newest((i64::MIN, i64::MAX), limit, &mut memory.open()).unwrap()
    }

    #[test]
    fn the_rest_of_a_kept_trace_takes_no_place_in_the_limit() {
        let mut hits = Hits::new(&Account::unbounded());
        hits.add(String::new(), hit(1, 9, 1)).unwrap();
        assert!(!hits.may_lack_parts(1));
        hits.add(String::new(), hit(1, 2, 2)).unwrap();
        assert!(hits.may_lack_parts(1));
    }

    proptest! {
        #[test]
        fn order_of_arrival_does_not_matter(
            hits in prop::collection::vec((0u8..8, 0i64..5, 0u32..3), 0..30),
            limit in 0usize..6,
            turn in 0usize..30,
        ) {
            let hits: Vec<_> = hits.into_iter().map(|(id, start, n)| hit(id, start, n)).collect();
            let mut other = hits.clone();
            other.reverse();
            if !other.is_empty() {
                let turn = turn % other.len();
                other.rotate_left(turn);
            }
            let merged = newest(hits.clone(), limit);
            prop_assert_eq!(&merged, &newest(other, limit));
            prop_assert!(merged.windows(2).all(|w| w[0].start_ns >= w[1].start_ns));
            prop_assert!(limit == 0 || merged.len() <= limit);
            // Merging a part first changes nothing as long as each trace is in one part.
            let (left, right): (Vec<_>, Vec<_>) = hits.into_iter().partition(|h| h.trace_id[0] % 2 == 0);
            let parts = [newest(left, limit), newest(right, limit)].concat();
            prop_assert_eq!(merged, newest(parts, limit));
        }
    }
}
