//! The effect of a load on one stored group.
use trine_protocol::text::plural::counted;
use trine_query::rules::group::{Group, Kind, Language, Rule};

use crate::rules::name_of;

/// A group of a file, with the stored group of its name.
pub(super) struct Change<'a> {
    pub(super) language: Language,
    pub(super) namespace: &'a String,
    pub(super) new: &'a Group,
    pub(super) old: Option<Group>,
}

impl Change<'_> {
    pub(super) fn subject(&self) -> String {
        format!("group {:?} of namespace {:?}", self.new.name, self.namespace)
    }

    /// The alerting rules whose names the stored group lacks.
    pub(super) fn new_alerts(&self) -> impl Iterator<Item = &Rule> {
        let is_stored = move |rule: &Rule| self.old.iter().flat_map(|old| &old.rules).any(|old| is_namesake(old, rule));
        self.new.rules.iter().filter(move |rule| is_alert(rule) && !is_stored(rule))
    }

    /// A line for the group, and one for each rule that differs from the stored group.
    pub(super) fn text(&self, is_dry_run: bool) -> String {
        let [load, replace] = if is_dry_run { ["would load", "would replace"] } else { ["loaded", "replaced"] };
        let rules_count = counted(self.new.rules.len(), "rule[s]");
        let group = format!("{}: {rules_count} ({})", self.subject(), name_of(self.language));
        match &self.old {
            None => format!("{load} {group}\n"),
            // Unlike the groups, their texts have no numbers of lines.
            Some(old) if old.to_yaml().ok() == self.new.to_yaml().ok() => format!("{load} {group}, unchanged\n"),
            Some(old) => format!("{replace} {group}\n{}", differences(&old.rules, &self.new.rules)),
        }
    }
}

pub(super) fn is_alert(rule: &Rule) -> bool {
    matches!(rule.kind, Kind::Alert(_))
}

fn is_namesake(a: &Rule, b: &Rule) -> bool {
    is_alert(a) == is_alert(b) && a.name() == b.name()
}

/// Each rule has at most one partner, because rules may share a name, as a warning and a critical alert do.
fn differences(old: &[Rule], new: &[Rule]) -> String {
    let (mut old, mut new) = (Vec::from_iter(old), Vec::from_iter(new));
    take_pairs(&mut old, &mut new, |a, b| (&a.kind, &a.expr, &a.labels) == (&b.kind, &b.expr, &b.labels));
    let changed = take_pairs(&mut old, &mut new, is_namesake);
    let mut lines = Vec::new();
    for (verb, rules) in [("removed", old), ("changed", changed), ("added", new)] {
        for rule in rules {
            let kind = if is_alert(rule) { "alert" } else { "recording rule" };
            lines.push(format!("  {verb}: {kind} {:?}\n", rule.name()));
        }
    }
    lines.concat()
}

/// Removes the rules that have a partner from both lists. Returns those of `new`.
fn take_pairs<'r>(old: &mut Vec<&Rule>, new: &mut Vec<&'r Rule>, is_pair: fn(&Rule, &Rule) -> bool) -> Vec<&'r Rule> {
    let mut paired = Vec::new();
    for rule in std::mem::take(new) {
        match old.iter().position(|other| is_pair(other, rule)) {
            Some(position) => {
                old.remove(position);
                paired.push(rule);
            }
            None => new.push(rule),
        }
    }
    paired
}
