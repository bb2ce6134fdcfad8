//! The keep rules and drop rules of all tenants. `docs/formats/savings.md` has their bytes.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trine_query::savings::{Change, Savings};
use trine_store::model::{Signal, TENANT_BYTES_MAX};

use super::command::{Command, Reply};
use super::rewind::Rewind;
use super::settings::{Setting, SettingsRows};
use super::state::MetaState;
use crate::config::retention_periods::rank;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Bytes of all rules. The metadata travels in one message to a new replica.
const BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavingsTable {
    tenants: BTreeMap<String, Arc<Savings>>,
    /// Number of changes ever made.
    pub changes: u64,
    last_id: u64,
}

impl SavingsTable {
    /// Returns the rules of a tenant; `None` if it has neither rules nor kept traces.
    pub fn of(&self, tenant: &str) -> Option<&Arc<Savings>> {
        self.tenants.get(tenant)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &Arc<Savings>)> {
        self.tenants.iter()
    }

    /// Takes the rules of a backup. The counters never go back.
    pub(super) fn restore(&mut self, backup: &Self) {
        self.tenants.clone_from(&backup.tenants);
        self.changes = self.changes.saturating_add(backup.changes).saturating_add(u64::from(self.changes > 0));
        self.last_id = self.last_id.max(backup.last_id);
    }

    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.tenants.remove(tenant);
        self.changes = self.changes.saturating_add(1);
    }

    /// A drop rule with an end in the future would go on dropping.
    pub(super) fn rewind(&mut self, rewind: &mut Rewind) {
        for rules in self.tenants.values_mut().map(Arc::make_mut) {
            let moved = rewind.moved;
            let drops = rules.drop.iter_mut().flat_map(|rule| [&mut rule.from_ms, &mut rule.until_ms]);
            drops
                .chain(rules.keep.iter_mut().map(|rule| &mut rule.created_ms))
                .for_each(|time_ms| rewind.bound(time_ms));
            if rewind.moved > moved {
                (self.changes, self.last_id) = (self.changes.saturating_add(1), self.last_id.saturating_add(1));
                rules.version = self.last_id;
            }
        }
    }

    /// Ids follow the clock, because shards may know rules that metadata from an older copy has lost.
    fn next_id(&self, change: &Change) -> u64 {
        let time_ms = match change {
            Change::AddKeep(rule) => rule.created_ms,
            Change::AddDrop(rule) => rule.from_ms,
            _ => 0,
        };
        self.last_id.saturating_add(1).max(u64::try_from(time_ms).unwrap_or(0))
    }

    fn check_room(&self, tenant: &str, rules: &Savings) -> Result<(), Refusal> {
        let others = self.iter().filter(|(name, _)| *name != tenant).map(|(_, rules)| rules.bytes());
        if others.sum::<usize>() + rules.bytes() > BYTES_MAX {
            return Err(Refusal::SavingsFull { bytes_max: BYTES_MAX });
        }
        Ok(())
    }
}

impl MetaState {
    /// Refuses rules and companions while a node of an earlier release may belong to the cluster.
    pub fn check_savings_level(&self) -> Result<(), Refusal> {
        if self.level < Level::THIRD { Err(Refusal::NeedsLevel { level: Level::THIRD.number() }) } else { Ok(()) }
    }

    /// Answers [`Reply::Done`] if the change makes no difference.
    pub(super) fn change_savings(&mut self, tenant: String, change: Change) -> Result<Reply, Refusal> {
        self.check_savings_level()?;
        if !(1..=TENANT_BYTES_MAX).contains(&tenant.len()) {
            return Err(Refusal::NameBytes {
                what: "a tenant".to_owned(),
                bytes: tenant.len(),
                bytes_max: TENANT_BYTES_MAX,
            });
        }
        let id = self.savings.next_id(&change);
        let mut rules = Arc::unwrap_or_clone(self.savings.of(&tenant).cloned().unwrap_or_default());
        if !rules.apply(change, id).map_err(|reason| Refusal::SavingsRule { reason: reason.to_string() })? {
            return Ok(Reply::Done);
        }
        self.savings.check_room(&tenant, &rules)?;
        let table = Arc::make_mut(&mut self.savings);
        if rules.is_empty() {
            table.tenants.remove(&tenant);
        } else {
            table.tenants.insert(tenant, Arc::new(rules));
        }
        (table.changes, table.last_id) = (table.changes.saturating_add(1), id);
        Ok(Reply::Changes(table.changes))
    }

    /// Returns a command that forgets ended drop rules of one tenant, once all facts of their time have expired.
    pub(crate) fn forget_expired_drops(&self, now_ms: u64) -> Option<Command> {
        let rows = &self.settings.as_ref().filter(|_| !self.is_unconfirmed())?.rows;
        let now_ms = i64::try_from(now_ms).ok()?;
        self.savings.iter().find_map(|(tenant, rules)| {
            let ids = expired_drops(rows, tenant, rules, now_ms);
            (!ids.is_empty())
                .then(|| Command::ChangeSavings { tenant: tenant.clone(), change: Change::ForgetDrops { ids } })
        })
    }
}

fn expired_drops(rows: &SettingsRows, tenant: &str, rules: &Savings, now_ms: i64) -> Vec<u64> {
    let mut ended = rules.drop.iter().filter(|rule| rule.is_past_retries(now_ms)).peekable();
    if ended.peek().is_none() {
        return Vec::new();
    }
    let [metrics_ms, logs_ms, _] = Setting::AGES.map(|setting| rank(rows.longest_age_ms(Some(tenant), setting)));
    // The lines of kept traces lack the dropped ones, too.
    let kept_ms = if rules.has_kept { rank(rows.get(Some(tenant), Setting::RetentionKept)) } else { 0 };
    let age_ms = |signal: Signal| if signal == Signal::Metrics { metrics_ms } else { logs_ms.max(kept_ms) };
    ended.filter(|rule| now_ms.abs_diff(rule.until_ms) > age_ms(rule.signal)).map(|rule| rule.id).collect()
}

#[cfg(test)]
mod tests {
    use trine_query::savings::{DropRule, KeepRule, QUERY_BYTES_MAX};

    use super::*;
    use crate::config::retention_periods::RetentionPeriods;

    const DAY_MS: u64 = 86_400_000;

    fn keep(state: &mut MetaState, tenant: usize, name: usize) -> Result<Reply, Refusal> {
        let rule = KeepRule { name: name.to_string(), traces: "x".repeat(QUERY_BYTES_MAX), ..KeepRule::default() };
        state.change_savings(tenant.to_string(), Change::AddKeep(rule))
    }

    #[test]
    fn rules_need_level_3_and_a_full_table_can_shrink() {
        let mut state = MetaState { level: Level::SECOND, ..MetaState::default() };
        assert_eq!(keep(&mut state, 0, 0), Err(Refusal::NeedsLevel { level: 3 }));
        state.level = Level::THIRD;
        let refusal = (0..2000).find_map(|n| keep(&mut state, n / 32, n % 32).err());
        assert_eq!(refusal, Some(Refusal::SavingsFull { bytes_max: BYTES_MAX }));
        let other = state.savings.of("1").unwrap().clone();
        state.change_savings("0".into(), Change::RemoveKeep { name: "0".into() }).unwrap();
        keep(&mut state, 0, 0).unwrap();
        assert!(Arc::ptr_eq(&other, state.savings.of("1").unwrap()), "caches of other tenants stay valid");
    }

    #[test]
    fn a_restore_brings_rules_back_and_reuses_no_id() {
        let mut old = MetaState { level: Level::THIRD, ..MetaState::default() };
        let mut new = old.clone();
        keep(&mut old, 0, 0).unwrap();
        Arc::make_mut(&mut new.savings).restore(&old.savings);
        assert_eq!(keep(&mut new, 0, 1), Ok(Reply::Changes(2)));
        assert_eq!(Vec::from_iter(new.savings.of("0").unwrap().keep.iter().map(|rule| rule.id)), [1, 2]);
    }

    #[test]
    fn an_ended_drop_rule_stays_until_its_time_has_expired() {
        let mut state = MetaState { level: Level::THIRD, ..MetaState::default() };
        let ages = RetentionPeriods { all_ms: [30 * DAY_MS; 3], tenants_ms: [("long".to_owned(), [0; 3])].into() };
        state.apply(Command::StartSettings { rows: SettingsRows::new(&ages, 3) });
        let tenants = ["plain", "keeps", "long"];
        for tenant in tenants {
            let (name, selector, created_by) = ("d".to_owned(), "s".to_owned(), String::new());
            let rule = DropRule {
                id: 0,
                name,
                signal: Signal::Logs,
                selector,
                keep_ppm: 0,
                from_ms: 0,
                until_ms: 0,
                created_by,
            };
            state.change_savings(tenant.into(), Change::AddDrop(rule)).unwrap();
            state.change_savings(tenant.into(), Change::EndDrop { name: "d".into(), until_ms: 5 }).unwrap();
        }
        state.change_savings("keeps".into(), Change::MarkKept).unwrap();
        for (day, left) in [(30, [Some(1); 3]), (31, [None, Some(1), Some(1)]), (181, [None, Some(0), Some(1)])] {
            while let Some(command) = state.forget_expired_drops(day * DAY_MS) {
                assert!(matches!(state.apply(command), Reply::Changes(_)));
            }
            assert_eq!(tenants.map(|tenant| state.savings.of(tenant).map(|rules| rules.drop.len())), left, "{day}");
        }
    }
}
