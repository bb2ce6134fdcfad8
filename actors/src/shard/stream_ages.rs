//! The leader's part in the retention of log streams: it puts the rules and the time into the log, and finds blocks to rewrite.
use std::collections::BTreeSet;

use trine_store::limits::{AgesChange, StreamAges};
use trine_store::shard::ShardView;

use super::expiry::Expiry;
use crate::config::retention_periods::RulesByTenant;
use crate::error::chain;

/// Tenants whose rules one entry changes. The rules of one tenant have a few KiB at most.
const TENANTS_PER_ENTRY: usize = 16;
/// Bounds of the interval in which the time moves, in ms.
const STEP_MS: std::ops::RangeInclusive<u64> = 1_000..=600_000;

/// The change that brings a shard nearer to the wanted rules and time. `None` if it is near enough.
pub(super) fn next_change(has: &StreamAges, wanted: &RulesByTenant, now_ms: u64) -> Option<AgesChange> {
    // A tenant's own rules come before those of all tenants, and go after them. So no tenant ever gets rules of others.
    let named = wanted.iter().rev().filter(|(tenant, rules)| has.rules.get(*tenant) != Some(rules));
    let for_all = has.rules.keys().take(1).filter(|tenant| tenant.is_empty() && !wanted.contains_key(*tenant));
    let gone = has.rules.keys().filter(|tenant| !tenant.is_empty() && !wanted.contains_key(*tenant));
    let new = named.map(|(tenant, rules)| (tenant.clone(), Some(rules.clone())));
    let rules: Vec<_> =
        new.chain(for_all.chain(gone).map(|tenant| (tenant.clone(), None))).take(TENANTS_PER_ENTRY).collect();
    if !rules.is_empty() {
        // Rules that are still to be replaced must not expire more.
        return Some(AgesChange { now_ms: has.now_ms, rules });
    }
    let shortest_ms =
        wanted.values().flat_map(|rules| rules.iter()).map(|rule| rule.kept_ms).filter(|ms| *ms > 0).min()?;
    let step_ms = (shortest_ms / 100).clamp(*STEP_MS.start(), *STEP_MS.end());
    (now_ms >= has.now_ms.saturating_add(step_ms)).then_some(AgesChange { now_ms, rules })
}

/// Blocks that were searched for streams that have expired as a whole.
#[derive(Debug, Default)]
pub(super) struct Searched {
    ages: StreamAges,
    clean: BTreeSet<String>,
}

impl Searched {
    /// The name of a block with such a stream. Each block is searched once for each time of the rules.
    pub(super) async fn expired_block(&mut self, view: &ShardView, expiry: &Expiry) -> Option<String> {
        let ages = &view.logs.hidden.ages;
        if ages.rules.is_empty() {
            return None;
        }
        if self.ages != *ages {
            *self = Self { ages: ages.clone(), clean: BTreeSet::new() };
        }
        for block in &view.logs.blocks {
            if self.clean.contains(block.name()) {
                continue;
            }
            let (searched, ages) = (block.clone(), ages.clone());
            let report = |error: String| expiry.report_failure(view.shard, &format!("{}: {error}", block.name()));
            match tokio::task::spawn_blocking(move || searched.has_expired_stream(&ages)).await {
                Ok(Ok(true)) => return Some(block.name().to_owned()),
                Ok(Ok(false)) => {}
                Ok(Err(error)) => report(chain(&error)),
                Err(panic) => report(chain(&panic)),
            }
            self.clean.insert(block.name().to_owned());
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use trine_store::limits::{StreamAge, StreamRules};

    use super::*;

    fn rules(kept_ms: u64) -> StreamRules {
        [StreamAge { matchers: Vec::new(), kept_ms }].into()
    }

    #[test]
    fn no_tenant_gets_the_rules_of_others_on_the_way() {
        let own = (0..40).map(|n| (format!("t{n}").into(), rules(0)));
        let many: RulesByTenant = own.chain([("".into(), rules(500_000))]).collect();
        let mut has = StreamAges { now_ms: 1_000_000, ..StreamAges::default() };
        for wanted in [many, RulesByTenant::new()] {
            while let Some(change) = next_change(&has, &wanted, 2_000_000) {
                has.apply(change);
                assert!((0..40).all(|n| has.of(&format!("t{n}"), i64::MIN).is_none()));
            }
            assert_eq!((&*has.rules, has.now_ms), (&wanted, if wanted.is_empty() { 0 } else { 2_000_000 }));
        }
    }

    #[test]
    fn the_time_moves_in_steps_and_only_for_rules() {
        let wanted: RulesByTenant = [("t".into(), rules(500_000))].into();
        let has = StreamAges { now_ms: 1_000_000, rules: wanted.clone().into() };
        assert_eq!(next_change(&has, &wanted, 1_004_999), None);
        assert_eq!(next_change(&has, &wanted, 1_005_000), Some(AgesChange { now_ms: 1_005_000, rules: Vec::new() }));
        assert_eq!(next_change(&StreamAges::default(), &RulesByTenant::new(), 1_005_000), None);
    }
}
