//! Applies the rules to the facts of one request, and counts the dropped ones.
use std::sync::atomic::{AtomicU32, Ordering};

use trine_store::model::Labels;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::RuleSet;
use super::index::Verdicts;
use super::needles::{RuleBits, bit_of, cheapest_stride};
use crate::logql::LineBuffers;
use crate::savings::SHARE_ALL;

const GROUP_LEN: usize = RuleBits::BITS as usize;

/// The dropped facts of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dropped {
    /// Facts by the name of the oldest rule that drops them.
    pub by_rule: Vec<(String, u64)>,
    /// Their weight in a rate limit: samples, or bytes of lines.
    pub amount: u64,
}

/// The rules whose selectors match a stream.
#[derive(Debug)]
pub struct StreamRules {
    groups: Vec<Group>,
    /// `None` if the rules' own filters are faster than a search of the needles.
    stride: Option<usize>,
    /// Whether a label filter names a label of the stream.
    is_named: bool,
}

/// A stream's rules among [`GROUP_LEN`] neighbours.
#[derive(Clone, Copy, Debug, Default)]
struct Group {
    with_needles: RuleBits,
    /// Also those whose needles are too short for the stride.
    without_needles: RuleBits,
}

impl StreamRules {
    /// Returns the oldest rule that drops a line. Rules whose needles were not found are skipped.
    #[inline]
    fn first(&self, found: RuleBits, mut drops: impl FnMut(usize) -> bool) -> Option<usize> {
        for (number, group) in self.groups.iter().enumerate() {
            let mut left = group.without_needles | (group.with_needles & found);
            while left != 0 {
                let at = number * GROUP_LEN + left.trailing_zeros() as usize;
                if drops(at) {
                    return Some(at);
                }
                left &= left - 1;
            }
        }
        None
    }
}

/// A line as it would be stored.
#[derive(Clone, Copy, Debug)]
pub struct IncomingLine<'a> {
    pub stream: &'a Labels,
    pub text: &'a str,
    pub time_ns: i64,
    /// Tells equal texts apart, and is the same in a retry.
    pub seed: u64,
}

/// The last set of rules in which none matched a series. A cache keeps it beside the series.
#[derive(Debug, Default)]
pub struct SparedBy(AtomicU32);

/// The state of one request.
#[derive(Debug)]
pub struct Dropper<'a> {
    set: &'a RuleSet,
    verdicts: Verdicts,
    selected: Vec<usize>,
    buffers: LineBuffers,
    /// Facts by the number of their rule; empty before the first.
    counts: Vec<u64>,
    amount: u64,
}

impl<'a> Dropper<'a> {
    pub(super) fn new(set: &'a RuleSet) -> Self {
        let (selected, buffers, counts, amount) = Default::default();
        Self { set, verdicts: Verdicts::take(), selected, buffers, counts, amount }
    }

    /// Begins the series with the canonical labels `key`. Returns whether any rule matches it.
    #[inline]
    pub fn select(&mut self, key: &[u8]) -> bool {
        self.set.index.find(key, &mut self.verdicts, &mut self.selected);
        !self.selected.is_empty()
    }

    /// Does the same for a cached series, without a look at its labels if these rules have spared it before.
    #[inline]
    pub fn select_cached(&mut self, key: &[u8], spared_by: &SparedBy) -> bool {
        if spared_by.0.load(Ordering::Relaxed) == self.set.id {
            self.selected.clear();
        } else if !self.select(key) {
            spared_by.0.store(self.set.id, Ordering::Relaxed);
        }
        !self.selected.is_empty()
    }

    /// Decides about a fact of the selected series. Exemplars and start timestamps are no samples.
    pub fn drops_at(&mut self, time_ms: i64, is_sample: bool) -> bool {
        let rule = self.selected.iter().copied().find(|at| self.set.rules[*at].rule.applies_in((time_ms, time_ms)));
        self.count(rule, u64::from(is_sample))
    }

    /// Returns the rules for the lines of a stream, if it has any.
    pub fn stream(&mut self, labels: &Labels) -> Option<StreamRules> {
        if !self.select(labels.as_bytes()) {
            return None;
        }
        let mut groups = vec![Group::default(); self.set.rules.len().div_ceil(GROUP_LEN)];
        let stride = cheapest_stride(self.selected.iter().filter_map(|at| self.set.rules[*at].stride));
        let mut is_named = false;
        for &at in &self.selected {
            let (rule, group) = (&self.set.rules[at], &mut groups[at / GROUP_LEN]);
            is_named = is_named || rule.stages.as_ref().is_some_and(|stages| stages.names_label_of(labels));
            if stride.is_some() && rule.stride >= stride {
                group.with_needles |= bit_of(at);
            } else {
                group.without_needles |= bit_of(at);
            }
        }
        Some(StreamRules { groups, stride, is_named })
    }

    /// Decides about a line. Of several matching rules, the one that keeps least prevails.
    pub fn drops_line<'m>(
        &mut self,
        rules: &StreamRules,
        line: IncomingLine<'_>,
        metadata: impl Iterator<Item = (&'m str, &'m str)> + Clone,
    ) -> bool {
        let (set, time_ms) = (self.set, line.time_ns.div_euclid(1_000_000));
        let search = set.needles.as_ref().zip(rules.stride);
        let found = search.map_or(RuleBits::MAX, |(needles, stride)| needles.find(line.text, stride));
        let stream = (line.stream, rules.is_named);
        let rule = rules.first(found, |at| {
            let rule = &set.rules[at].rule;
            rule.applies_in((time_ms, time_ms))
                && set.rules[at].passes(|stages| {
                    crate::panics::provoke("drop", line.text.as_bytes());
                    stages.passes(stream, line.text, metadata.clone(), &mut self.buffers)
                })
                && (rule.keep_ppm == 0 || lot(line, metadata.clone()) >= rule.keep_ppm)
        });
        self.count(rule, line.text.len() as u64)
    }

    fn count(&mut self, rule: Option<usize>, amount: u64) -> bool {
        let Some(rule) = rule else { return false };
        self.counts.resize(self.set.rules.len(), 0);
        self.counts[rule] += 1;
        self.amount += amount;
        true
    }

    pub fn finish(self) -> Dropped {
        let counted = self.set.rules.iter().zip(self.counts).filter(|(_, facts)| *facts > 0);
        Dropped { by_rule: counted.map(|(one, facts)| (one.rule.name.clone(), facts)).collect(), amount: self.amount }
    }
}

/// Draws a line's number below a million. All releases must draw alike, and the order of the metadata must not matter.
fn lot<'m>(line: IncomingLine<'_>, metadata: impl Iterator<Item = (&'m str, &'m str)>) -> u32 {
    let hash = |text: &str| xxh3_64_with_seed(text.as_bytes(), line.seed);
    let sum = metadata.fold(hash(line.text), |sum, (_, value)| sum.wrapping_add(hash(value)));
    (sum % u64::from(SHARE_ALL)) as u32
}
