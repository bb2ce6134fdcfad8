//! Order in which the rules of a group are evaluated: those that do not read each other's results at once.
use std::collections::HashMap;

use super::expression::{ALERT_SERIES, Reads};
use super::group::{Group, Kind, Language, Rule};

/// The highest value that was noted for each metric. A group may have too many rules to compare each pair.
#[derive(Default)]
pub(super) struct Highest<T> {
    by_name: HashMap<String, T>,
    /// Noted for all metrics at once.
    for_all: Option<T>,
    overall: Option<T>,
}

impl<T: Copy + Ord> Highest<T> {
    pub(super) fn note(&mut self, metrics: Reads, value: T) {
        self.overall = self.overall.max(Some(value));
        match metrics {
            Reads::All => self.for_all = self.for_all.max(Some(value)),
            Reads::Names(names) => {
                for name in names {
                    let highest = self.by_name.entry(name).or_insert(value);
                    *highest = value.max(*highest);
                }
            }
        }
    }

    pub(super) fn among(&self, metrics: &Reads) -> Option<T> {
        match metrics {
            Reads::All => self.overall,
            Reads::Names(names) => {
                names.iter().filter_map(|name| self.by_name.get(name).copied().max(self.for_all)).max()
            }
        }
    }
}

/// The metrics that a rule writes.
pub(super) fn written_by(rule: &Rule) -> Reads {
    Reads::Names(match &rule.kind {
        Kind::Record(name) => vec![name.clone()],
        Kind::Alert(_) => Vec::from(ALERT_SERIES.map(str::to_owned)),
    })
}

/// Positions of rules that can be evaluated together, one wave after the other.
///
/// A rule sees the results of the rules before it for the same time, and the earlier results of the rules behind it.
pub(super) fn waves(group: &Group, language: Language) -> Vec<Vec<usize>> {
    let mut writers = Highest::<usize>::default();
    let mut readers = Highest::<usize>::default();
    let mut out: Vec<Vec<usize>> = Vec::new();
    for (position, rule) in group.rules.iter().enumerate() {
        let (reads, writes) = (Reads::of(language, &rule.expr), written_by(rule));
        let wave = writers.among(&reads).map(|wave| wave + 1).max(readers.among(&writes)).unwrap_or(0);
        writers.note(writes, wave);
        readers.note(reads, wave);
        if wave == out.len() {
            out.push(Vec::new());
        }
        out[wave].push(position);
    }
    out
}

/// Whether a rule reads earlier results of its own or of a rule behind it. Such a group can only be evaluated time by time.
pub(super) fn reads_own_past(group: &Group, language: Language) -> bool {
    let mut readers = Highest::<usize>::default();
    group.rules.iter().enumerate().any(|(position, rule)| {
        readers.note(Reads::of(language, &rule.expr), position);
        readers.among(&written_by(rule)).is_some()
    })
}

#[cfg(test)]
mod tests {
    use super::super::group::{ReadOptions, read_file};
    use super::*;

    #[test]
    fn rules_wait_for_those_that_they_read() {
        let check = |rules: &[(&str, &str)], expected: &[&[usize]]| {
            let rules: String = rules.iter().map(|(name, expr)| format!("  - {{{name}, expr: '{expr}'}}\n")).collect();
            let text = format!("groups:\n- name: g\n  rules:\n{rules}");
            let groups = read_file(&text, Language::PromQl, ReadOptions::default()).unwrap();
            assert_eq!(waves(&groups[0], Language::PromQl), expected, "{text}");
        };
        check(&[("record: a", "x"), ("record: b", "y"), ("record: c", "a + b")], &[&[0, 1], &[2]]);
        check(&[("record: a", "x"), ("alert: b", "a > 1"), ("record: c", "count(ALERTS)")], &[&[0], &[1], &[2]]);
        // The second rule sees the last result of the third one, so the third one may not come first.
        check(&[("record: a", "x"), ("record: b", "a + c"), ("record: c", "x")], &[&[0], &[1, 2]]);
        check(&[("record: a", "x"), ("record: b", "{job=\"y\"}")], &[&[0], &[1]]);
        check(&[("record: a", "x"), ("record: b", "{job=\"y\"}"), ("record: c", "x")], &[&[0], &[1, 2]]);
    }
}
