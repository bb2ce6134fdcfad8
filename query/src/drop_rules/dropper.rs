//! Applies the rules to the facts of one request, and counts the dropped ones.
use std::sync::atomic::{AtomicU32, Ordering};

use trine_store::model::Labels;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::RuleSet;
use super::index::Verdicts;
use crate::logql::LineBuffers;
use crate::savings::SHARE_ALL;

/// Fewest line filters of a stream for which one search of all their literals is faster.
const NEEDLE_RULES_MIN: usize = 8;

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
    all: Vec<usize>,
    /// Those that may match a line without any needle.
    without_needles: Vec<usize>,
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
        self.select(labels.as_bytes()).then(|| StreamRules {
            all: self.selected.clone(),
            without_needles: self.selected.iter().copied().filter(|at| !self.set.rules[*at].has_needles).collect(),
        })
    }

    /// Decides about a line. Of several matching rules, the one that keeps least prevails.
    pub fn drops_line<'m>(
        &mut self,
        rules: &StreamRules,
        line: IncomingLine<'_>,
        metadata: impl Iterator<Item = (&'m str, &'m str)> + Clone,
    ) -> bool {
        let (set, time_ms) = (self.set, line.time_ns.div_euclid(1_000_000));
        let lacks_needles = rules.all.len() >= rules.without_needles.len() + NEEDLE_RULES_MIN
            && set.needles.as_ref().is_some_and(|needles| !needles.is_match(line.text));
        let candidates = if lacks_needles { &rules.without_needles } else { &rules.all };
        let rule = candidates.iter().copied().find(|at| {
            let (rule, stages) = (&set.rules[*at].rule, set.rules[*at].stages.as_ref());
            rule.applies_in((time_ms, time_ms))
                && stages.is_some_and(|s| s.passes(line.stream, line.text, metadata.clone(), &mut self.buffers))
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
