//! Retention of log streams by selector: Loki's `retention_stream`.
use std::cmp::Reverse;

use serde::Deserialize;
use serde_json::Value;
use trine_query::fragment::filter::refuse_in;
use trine_query::logql::{check_storable, parse_selector};
use trine_store::limits::{DeleteSeries, StreamAge, StreamRules};

use super::document::{DocumentError, each, from_json, from_value};
use super::{Setting, SettingError, SettingValue, SettingsChange, SettingsRows};
use crate::config::retention_periods::{RulesByTenant, rank};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a rule with `selector`, `period` and perhaps `priority`")]
struct Written {
    selector: String,
    period: String,
    #[serde(default)]
    priority: i64,
}

impl Written {
    fn kept_ms(&self) -> Result<u64, DocumentError> {
        let kept_ms = Setting::RetentionLogs.parse(&self.period, false).ok().flatten();
        kept_ms.ok_or_else(|| shape(format!("period {:?} is no duration such as 24h, nor `forever`", self.period)))
    }
}

fn shape(reason: String) -> DocumentError {
    DocumentError::Shape { reason }
}

/// The rules of a document, in the order in which they count.
pub(super) fn read_all(json: &str) -> Result<Vec<StreamAge>, DocumentError> {
    let mut rules = each(from_json(json)?, read)?;
    rules.sort_by_key(|(priority, rule)| (Reverse(*priority), rank(rule.kept_ms)));
    Ok(rules.into_iter().map(|(_, rule)| rule).collect())
}

fn read(rule: Value) -> Result<(i64, StreamAge), DocumentError> {
    let written: Written = from_value(rule)?;
    let matchers = check_storable(&written.selector).and_then(|()| parse_selector(&written.selector));
    let matchers = matchers.map_err(|error| shape(format!("selector: {error}")))?;
    if matchers.len() > DeleteSeries::MATCHERS_MAX {
        return Err(shape(format!("a selector may have {} matchers", DeleteSeries::MATCHERS_MAX)));
    }
    Ok((written.priority, StreamAge { matchers, kept_ms: written.kept_ms()? }))
}

impl SettingsChange {
    /// Fails if a new rule of retention has a filter across signals. In stored rules, these names are plain labels.
    pub fn refuse_filters(&self) -> Result<(), SettingError> {
        let setting = Setting::LogsStreamRetention;
        let documents = self.rows().filter_map(|(_, values)| values.get(&setting)?.as_ref()?.text());
        let mut rules = documents.flat_map(|json| read_all(json).unwrap_or_default());
        let checked = rules.try_for_each(|rule| refuse_in(&rule.matchers, "a rule of retention"));
        checked.map_err(|error| SettingError::Document { setting, mistake: shape(format!("selector: {error}")) })
    }
}

impl SettingsRows {
    /// The table has only documents that were read without an error before.
    fn stream_document(&self, tenant: Option<&str>) -> Option<&str> {
        self.value(tenant, Setting::LogsStreamRetention).and_then(SettingValue::text)
    }

    /// Retention of the facts that a tenant keeps longest, in ms. `setting` is one of [`Setting::AGES`].
    pub fn longest_age_ms(&self, tenant: Option<&str>, setting: Setting) -> u64 {
        if let Some(age_ms) = tenant.and_then(|name| self.companion_age_ms(name, setting)) {
            return age_ms;
        }
        let document = self.stream_document(tenant).filter(|_| setting == Setting::RetentionLogs);
        let rules: Vec<Written> = document.and_then(|json| from_json(json).ok()).unwrap_or_default();
        let of_rules = rules.iter().filter_map(|rule| rule.kept_ms().ok());
        of_rules.fold(self.get(tenant, setting), |a, b| std::cmp::max_by_key(a, b, |ms| rank(*ms)))
    }

    /// The rules of a tenant. If there are any, the last one is for all other streams.
    fn stream_rules_of(&self, tenant: Option<&str>) -> StreamRules {
        let mut rules = self.stream_document(tenant).and_then(|json| read_all(json).ok()).unwrap_or_default();
        if !rules.is_empty() {
            rules.push(StreamAge { matchers: Vec::new(), kept_ms: self.get(tenant, Setting::RetentionLogs) });
        }
        rules.into()
    }

    /// Everything that the rules of a tenant depend on.
    fn stream_inputs(&self, tenant: Option<&str>) -> (Option<&str>, u64) {
        (self.stream_document(tenant), self.get(tenant, Setting::RetentionLogs))
    }

    /// The rules of the cluster, and of the tenants that have others.
    pub(crate) fn stream_rules(&self) -> RulesByTenant {
        let for_all = self.stream_rules_of(None);
        let others = self.tenants.keys().filter(|tenant| self.stream_inputs(Some(tenant)) != self.stream_inputs(None));
        let own = others.map(|tenant| (tenant.as_str().into(), self.stream_rules_of(Some(tenant))));
        let mut rules: RulesByTenant = own.filter(|(_, rules)| *rules != for_all).collect();
        rules.extend((!for_all.is_empty()).then(|| ("".into(), for_all)));
        rules
    }

    /// Whether the rules may keep some stream for a shorter time than those of `before` do.
    pub(super) fn may_shorten_streams(&self, before: &Self) -> bool {
        let named = self.tenants.keys().chain(before.tenants.keys()).map(|tenant| Some(tenant.as_str()));
        let mut changed =
            named.chain([None]).filter(|tenant| self.stream_inputs(*tenant) != before.stream_inputs(*tenant));
        changed.any(|tenant| {
            let (new, old) = (self.stream_rules_of(tenant), before.stream_rules_of(tenant));
            let is_kept = |(new, old): (&StreamAge, &StreamAge)| {
                new.matchers == old.matchers && rank(new.kept_ms) >= rank(old.kept_ms)
            };
            let longest = rank(before.longest_age_ms(tenant, Setting::RetentionLogs));
            let only_lengthens = new.len() == old.len() && new.iter().zip(old.iter()).all(is_kept);
            !only_lengthens && new.iter().any(|rule| rank(rule.kept_ms) < longest)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{SettingsTable, import_limits};

    const DAY_MS: u64 = 86_400_000;
    const NAME: &str = "logs.retention_stream";

    fn change(tenant: Option<&str>, retention: &str, rules: &str) -> SettingsChange {
        SettingsChange::parse(tenant, [("retention.logs", retention), (NAME, rules)]).unwrap()
    }

    #[test]
    fn priority_counts_first_and_then_the_shorter_period() {
        let file = r#"overrides: {a: {retention_period: 7d, retention_stream: [
            {selector: '{a="1"}', period: 30d}, {selector: '{a="2"}', period: 24h}, {selector: '{a="3"}', priority: 2, period: 9d}]}}"#;
        let found = import_limits(file, None).unwrap();
        let rows = SettingsRows::default().with(&SettingsChange::parse_all(None, [], &found.tenants).unwrap());
        let rules = rows.stream_rules();
        assert_eq!(rules.keys().map(|tenant| &**tenant).collect::<Vec<_>>(), ["a"]);
        assert_eq!(rules["a"].iter().map(|rule| rule.kept_ms / DAY_MS).collect::<Vec<_>>(), [9, 1, 30, 7]);
        assert_eq!(rows.ages().of("a")[1], 30 * DAY_MS);
    }

    #[test]
    fn a_tenant_can_be_without_the_rules_of_the_cluster() {
        let rows = SettingsRows::default().with(&change(None, "7d", r#"[{selector: '{a="1"}', period: 1d}]"#));
        let rules = rows.with(&change(Some("a"), "7d", "none")).stream_rules();
        assert_eq!((rules[""].len(), rules["a"].len()), (2, 0));
    }

    #[test]
    fn a_change_waits_if_it_may_expire_more_lines() {
        let rule = |value: u8, period: &str| format!(r#"[{{selector: '{{a="{value}"}}', period: {period}}}]"#);
        for (before, (retention, after), waits) in [
            ("none".to_owned(), ("7d", rule(1, "1d")), true),
            ("none".to_owned(), ("7d", rule(1, "30d")), false),
            (rule(1, "1d"), ("7d", rule(1, "2d")), false),
            (rule(1, "1d"), ("7d", rule(2, "2d")), true),
            (rule(1, "1d"), ("7d", "none".to_owned()), false),
            (rule(1, "30d"), ("7d", "none".to_owned()), true),
            (rule(1, "30d"), ("6d", rule(1, "30d")), true),
        ] {
            let rows = SettingsRows::default().with(&change(None, "7d", &before));
            let table = SettingsTable { rows, ..SettingsTable::default() };
            assert_eq!(table.deletes(&change(Some("a"), retention, &after)), waits, "{before} to {after}");
        }
    }

    #[test]
    fn a_wrong_rule_is_named() {
        for (rules, part) in [
            (r#"[{selector: '{a="1"}'}]"#, "rule 1: missing field `period`"),
            (r#"[{selector: '{a="1"}', period: soon}]"#, "rule 1: period \"soon\""),
            (r#"[{selector: '{a="1"} |= "x"', period: 1d}]"#, "rule 1: selector:"),
        ] {
            let refusal = SettingsChange::parse(None, [(NAME, rules)]).unwrap_err().to_string();
            assert!(refusal.contains(part), "{refusal}");
        }
    }

    #[test]
    fn a_stored_rule_takes_a_reserved_name_for_a_label() {
        let reserved = change(None, "7d", r#"[{selector: '{__logql__="x"}', period: 1d}]"#);
        assert_eq!(SettingsRows::default().with(&reserved).stream_rules()[""].len(), 2);
        assert!(reserved.refuse_filters().is_err());
        change(None, "7d", r#"[{selector: '{a="x"}', period: 1d}]"#).refuse_filters().unwrap();
    }
}
