//! Retention of the audit trail. Its lower bound comes from the node's configuration, which no token can change.
use trine_store::limits::StreamAge;
use trine_store::model::Signal;

use crate::config::retention_periods::{RetentionPeriods, RulesByTenant, rank};
use crate::meta::{MetaState, Setting};

/// Whether the cluster has a trail. One that was never configured has none, so its shards need no rules for streams.
pub(super) fn has_begun(meta: &MetaState) -> bool {
    let Some(table) = &meta.settings else { return false };
    table.made > 0 || meta.tokens.changes() > 0 || table.rows.get(None, Setting::AccessMode) > 0
}

/// Keeps the `trail` for at least its own time. The other streams of its tenant expire as before.
pub(super) fn keep(tenant: &str, trail: &StreamAge, ages: &mut RetentionPeriods, rules: &mut RulesByTenant) {
    let mut own = ages.of(tenant);
    let logs_ms = &mut own[Signal::Logs as usize - 1];
    let others = match rules.get(tenant).or_else(|| rules.get("")).filter(|rules| !rules.is_empty()) {
        Some(others) => others.to_vec(),
        None if rank(*logs_ms) >= rank(trail.kept_ms) => return,
        None => vec![StreamAge { matchers: Vec::new(), kept_ms: *logs_ms }],
    };
    // Rules for streams only shorten the retention of their tenant, and the first one that fits applies.
    *logs_ms = std::cmp::max_by_key(*logs_ms, trail.kept_ms, |ms| rank(*ms));
    let first = StreamAge { kept_ms: *logs_ms, ..trail.clone() };
    rules.insert(tenant.into(), std::iter::once(first).chain(others).collect());
    ages.tenants_ms.insert(tenant.to_owned(), own);
}

#[cfg(test)]
mod tests {
    use trine_store::index::Matcher;

    use super::*;
    use crate::meta::{SettingsChange, SettingsRows};

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn no_setting_shortens_the_trail_and_other_streams_follow_the_settings() {
        let trail = StreamAge { matchers: vec![Matcher::equal("source", "audit")], kept_ms: 365 * DAY_MS };
        let aimed = r#"[{selector: '{source="audit"}', priority: 9, period: 2d}]"#;
        for tenant in [None, Some("own")] {
            for (retention, streams, tenant_days, rule_days) in [
                ("1d", "none", 365, &[365, 1][..]),
                ("7d", aimed, 365, &[365, 2, 7]),
                ("forever", aimed, 0, &[0, 2, 0]),
                ("400d", "none", 400, &[]),
            ] {
                let texts = [("retention.logs", retention), ("logs.retention_stream", streams)];
                let rows = SettingsRows::default().with(&SettingsChange::parse(tenant, texts).unwrap());
                let (mut ages, mut rules) = (rows.ages(), rows.stream_rules());
                keep("own", &trail, &mut ages, &mut rules);
                let own = rules.remove("own").unwrap_or_default();
                assert_eq!(own.iter().map(|rule| rule.kept_ms / DAY_MS).collect::<Vec<_>>(), rule_days);
                assert_eq!(ages.of("own"), [0, tenant_days * DAY_MS, 0]);
                assert_eq!((ages.of("other"), rules.get("")), (rows.ages().of("other"), rows.stream_rules().get("")));
            }
        }
    }
}
