//! Proves by the ledger that a drop rule has dropped nothing, so that queries need no warning of it.
//!
//! A rule without such a proof counts as one that has dropped data (P4).
use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use trine_protocol::admin::AdminIntake;
use trine_query::savings::{DROP_LEAD_MS, DropRule};

use crate::backend::Accounts;

/// Longest delay of a query. A rule causes it only once.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Remembered rules. The oldest ones are then looked up again.
const USED_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(crate) struct IdleDrops {
    /// Ids of the rules whose proof has failed. They cost no further look at the ledger.
    used: Mutex<BTreeSet<u64>>,
    /// Number of the looks that have begun.
    begun: AtomicU64,
    /// The number of the last look, with its counts.
    last: tokio::sync::Mutex<(u64, Vec<AdminIntake>)>,
}

impl IdleDrops {
    /// Removes the rules that have dropped nothing. Each rule comes with its tenant.
    pub(crate) async fn remove_idle(&self, accounts: &dyn Accounts, rules: &mut Vec<(&str, &DropRule)>) {
        let is_known = rules.iter().all(|(_, rule)| self.used().contains(&rule.id));
        if is_known || accounts.has_lost_counts() {
            return;
        }
        // An earlier look may lack a drop that was acknowledged before this query.
        let too_early = self.begun.load(SeqCst);
        let look = async {
            let mut last = self.last.lock().await;
            if last.0 <= too_early {
                let number = self.begun.fetch_add(1, SeqCst) + 1;
                *last = (number, accounts.ledger().await.nodes);
            }
            last
        };
        let Ok(last) = tokio::time::timeout(TIMEOUT, look).await else {
            // A slow node must not delay each query.
            self.remember(rules);
            return;
        };
        rules.retain(|(tenant, rule)| !is_idle(&last.1, tenant, rule));
        self.remember(rules);
    }

    fn remember(&self, rules: &[(&str, &DropRule)]) {
        let mut used = self.used();
        used.extend(rules.iter().map(|(_, rule)| rule.id));
        while used.len() > USED_MAX {
            used.pop_first();
        }
    }

    fn used(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts begin at a node's start, so each node must have run since before the rule.
fn is_idle(nodes: &[AdminIntake], tenant: &str, rule: &DropRule) -> bool {
    let has_counted_none = |node: &AdminIntake| {
        let mut counts = node.rows.iter().filter(|row| row.tenant == tenant).flat_map(|row| &row.dropped);
        node.since_unix_ms.is_some_and(|since_ms| (since_ms as i64) < rule.from_ms - DROP_LEAD_MS)
            && !counts.any(|count| count.rule == rule.name && count.facts > 0)
    };
    !nodes.is_empty() && nodes.iter().all(has_counted_none)
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminDropped, AdminIntakeRow};
    use trine_store::model::Signal;

    use super::*;

    #[test]
    fn a_rule_is_idle_only_if_each_node_has_counted_no_drop_since_before_the_rule() {
        let rule = DropRule {
            id: 1,
            name: "noise".to_owned(),
            signal: Signal::Logs,
            selector: "{a=`b`}".to_owned(),
            keep_ppm: 0,
            from_ms: 1_000_000,
            until_ms: i64::MAX,
            created_by: String::new(),
        };
        let node = |since_unix_ms, tenant: &str, rule: &str| {
            let dropped = vec![AdminDropped { rule: rule.to_owned(), facts: 1 }];
            let rows = vec![AdminIntakeRow { tenant: tenant.to_owned(), dropped, ..AdminIntakeRow::default() }];
            AdminIntake { since_unix_ms, rows, ..AdminIntake::default() }
        };
        for (second, expected) in [
            (node(Some(1), "t", "other"), true),
            (node(Some(1), "t", "noise"), false),
            (node(Some(2_000_000), "t", "other"), false),
            (node(None, "t", "other"), false),
        ] {
            assert_eq!(is_idle(&[node(Some(1), "other", "noise"), second], "t", &rule), expected);
        }
        assert!(!is_idle(&[], "t", &rule));
    }
}
