//! Changes of alerts as log lines of the tenant: `{source="trine-rules"}` tells why an alert fired last night.
use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::json;
use trine_query::rules::alerts::{ActiveAlert, Alerts};
use trine_query::rules::evaluate::GroupState;
use trine_query::rules::group::Rule;
use trine_query::rules::status::AlertState;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Scope, Signal, Slot, Spreads, Value};
use trine_store::part::RowsPartBuilder;

use super::key::GroupKey;

/// Lines of one evaluation. Another line tells how many changes have none.
const LINES_MAX: usize = 1_000;
const NS_PER_MS: i64 = 1_000_000;

/// An evaluation and what it was before.
pub(super) struct Changes<'a> {
    pub(super) key: &'a GroupKey,
    pub(super) rules: &'a [Rule],
    pub(super) before: &'a GroupState,
    pub(super) after: &'a GroupState,
}

impl Changes<'_> {
    /// A line for each alert whose state has changed.
    fn lines(&self) -> Vec<String> {
        let none = Alerts::new();
        let mut out = Vec::new();
        let mut unsaid = 0;
        for (position, rule) in self.rules.iter().enumerate() {
            let [before, after] =
                [self.before, self.after].map(|state| state.rules.get(position).map_or(&none, |rule| &rule.alerts));
            for (labels, alert) in after.iter().chain(before.iter().filter(|(labels, _)| !after.contains_key(*labels)))
            {
                let [from, to] =
                    [before, after].map(|alerts| alerts.get(labels).map_or(AlertState::Inactive, ActiveAlert::state));
                if from == to {
                    continue;
                }
                if out.len() < LINES_MAX {
                    out.push(self.line(rule, (labels, alert), from, to));
                } else {
                    unsaid += 1;
                }
            }
        }
        if unsaid > 0 {
            let GroupKey { name, .. } = self.key;
            out.push(json!({ "group": name, "changes_without_lines": unsaid }).to_string());
        }
        out
    }

    fn line(&self, rule: &Rule, (labels, alert): (&Labels, &ActiveAlert), from: AlertState, to: AlertState) -> String {
        let others: BTreeMap<&str, &str> = labels.iter().filter(|(name, _)| *name != "alertname").collect();
        let since = Timestamp::from_millisecond(alert.active_ms).map(|time| time.to_string()).unwrap_or_default();
        let line = json!({
            "alertname": rule.name(),
            "from": from.text(),
            "to": to.text(),
            "value": alert.value.to_string(),
            "active_since": since,
            "file": self.key.file(),
            "group": self.key.name,
            "labels": others,
        });
        line.to_string()
    }

    /// Parts with the lines, each with its shard. Lines whose place is not settled yet are left out.
    pub(super) fn parts(&self, spreads: &Spreads, shard_of: impl Fn(Slot) -> u32) -> Vec<(u32, Bytes)> {
        let lines = self.lines();
        if lines.is_empty() {
            return Vec::new();
        }
        let stream = Labels::from_pairs([("source", "trine-rules")]).unwrap_or_else(|_| Labels::empty());
        let hash = key_hash(&self.key.tenant, stream.as_bytes());
        let time_ns = self.after.evaluated_ms.saturating_mul(NS_PER_MS);
        let Ok(slot) = spreads.place(hash, time_ns) else { return Vec::new() };
        let mut part = RowsPartBuilder::new(Signal::Logs, &self.key.tenant);
        let position = part.stream(hash, stream.as_bytes());
        let level = Value::Str("info".to_owned());
        for line in lines {
            part.row(position, time_ns, line.as_bytes(), std::iter::once((Scope::Record, "detected_level", &level)));
        }
        vec![(shard_of(slot), part.finish().into())]
    }
}

#[cfg(test)]
mod tests {
    use trine_query::rules::evaluate::RuleState;
    use trine_query::rules::group::{Alert, Kind, Language};

    use super::super::key::Source;
    use super::*;

    fn state(alerts: &[(&str, i64, Option<i64>, Option<i64>)]) -> GroupState {
        let alert = |(pod, active_ms, fired_ms, resolved_ms): &(&str, i64, Option<i64>, Option<i64>)| {
            let labels = Labels::from_pairs([("alertname", "Down"), ("pod", pod)]).unwrap();
            let (active_ms, fired_ms, resolved_ms) = (*active_ms, *fired_ms, *resolved_ms);
            let alert = ActiveAlert {
                annotations: BTreeMap::new(),
                value: 7.5,
                active_ms,
                fired_ms,
                kept_since_ms: None,
                resolved_ms,
                is_sent: true,
                is_held: false,
            };
            (labels, alert)
        };
        let rule = RuleState { alerts: alerts.iter().map(alert).collect(), ..RuleState::default() };
        GroupState { evaluated_ms: 60_000, rules: vec![rule], alerts_from_ms: 0 }
    }

    #[test]
    fn each_change_of_an_alert_has_a_line() {
        let kind = Kind::Alert(Alert { name: "Down".to_owned(), ..Alert::default() });
        let rules = [Rule { kind, expr: String::new(), labels: BTreeMap::new(), line: 0 }];
        let source = Source::Api(Language::PromQl, "team".to_owned());
        let key = GroupKey { tenant: "t".into(), source, name: "g".to_owned() };
        let before =
            state(&[("a", 0, None, None), ("b", 0, Some(0), None), ("c", 0, None, None), ("d", 0, Some(0), None)]);
        let after = state(&[("a", 0, Some(60_000), None), ("b", 0, Some(0), Some(60_000)), ("d", 0, Some(0), None)]);
        let changes = Changes { key: &key, rules: &rules, before: &before, after: &after };
        let lines = changes.lines();
        let first: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
        let expected = json!({
            "alertname": "Down", "from": "pending", "to": "firing", "value": "7.5", "labels": {"pod": "a"},
            "active_since": "1970-01-01T00:00:00Z", "file": "team", "group": "g",
        });
        assert_eq!(first, expected);
        let said: Vec<serde_json::Value> = lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        let said: Vec<[&str; 2]> =
            said.iter().map(|line| ["from", "to"].map(|key| line[key].as_str().unwrap())).collect();
        assert_eq!(said, [["pending", "firing"], ["firing", "inactive"], ["pending", "inactive"]]);
        let spreads = Spreads::none();
        assert_eq!(changes.parts(&spreads, |_| 3).len(), 1);
        assert!(Changes { before: &after, ..changes }.parts(&spreads, |_| 3).is_empty());
    }
}
