//! Changes of alerts that wait after a hole in the data, because the hole itself may cause them.
use super::expression::{self, Reads};
use super::group::{Group, Language};
use super::waves::{Highest, written_by};

/// Longest range of an expression that the end of an alert waits for.
const RANGE_MS_MAX: i64 = 5 * 60 * 1000;

/// Changes that one evaluation of a rule must not make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hold {
    /// Whether no alert may begin to fire.
    pub(super) holds_starts: bool,
    /// Alerts that were active by this Unix ms go on without a result.
    pub(super) keeps_active_by_ms: Option<i64>,
}

impl Hold {
    pub(super) const NONE: Self = Self { holds_starts: false, keeps_active_by_ms: None };

    /// The hold of a query at `time_ms`, after a hole that ended at `end_ms`.
    ///
    /// Starts wait only for new data, because a late alert does harm. Ends also wait until the range has left the hole.
    pub(super) fn after_hole(end_ms: i64, time_ms: i64, settle_ms: i64, range_ms: i64) -> Self {
        let since_ms = time_ms - end_ms;
        let keeps_active_by_ms = (since_ms < settle_ms.max(range_ms)).then_some(end_ms);
        Self { holds_starts: since_ms < settle_ms, keeps_active_by_ms }
    }

    /// Whether an alert goes on without a result.
    pub(super) fn keeps(self, active_ms: i64) -> bool {
        self.keeps_active_by_ms.is_some_and(|end_ms| active_ms <= end_ms)
    }
}

/// The longest range of each rule in ms, with those of the rules that it reads. `None` for a rule that reads no data.
pub(super) fn ranges_ms(group: &Group, language: Language) -> Vec<Option<i64>> {
    let mut out: Vec<Option<i64>> = Vec::with_capacity(group.rules.len());
    let mut earlier_ms = Highest::<i64>::default();
    for rule in &group.rules {
        let sources_ms = earlier_ms.among(&Reads::of(language, &rule.expr)).unwrap_or(0);
        let own_ms = expression::range_ms(language, &rule.expr);
        let range_ms = own_ms.map(|own_ms| own_ms.saturating_add(sources_ms).min(RANGE_MS_MAX));
        if let Some(range_ms) = range_ms {
            earlier_ms.note(written_by(rule), range_ms);
        }
        out.push(range_ms);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::group::read_group;
    use super::*;

    #[test]
    fn a_rule_has_its_own_range_and_that_of_its_sources() {
        let ranges_s = |language, expressions: &[&str]| -> Vec<Option<i64>> {
            let rule = |(n, expr)| format!("- {{record: r{n}, expr: '{expr}'}}\n");
            let rules: String = expressions.iter().enumerate().map(rule).collect();
            let group = read_group(&format!("name: g\nrules:\n{rules}"), language).unwrap();
            ranges_ms(&group, language).into_iter().map(|ms| ms.map(|ms| (ms + 500) / 1000)).collect()
        };
        let metrics = ["rate(x[1m])", "r0 > 1", "avg_over_time(r1[2m])", "x", "vector(1)", "rate(x[1d])"];
        assert_eq!(ranges_s(Language::PromQl, &metrics), [Some(60), Some(60), Some(180), Some(0), None, Some(300)]);
        assert_eq!(ranges_s(Language::LogQl, &["rate({a=\"b\"}[2m])", "vector(1)"]), [Some(120), None]);
    }
}
