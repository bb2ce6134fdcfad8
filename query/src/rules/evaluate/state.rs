//! The state that a group keeps between evaluations, and its part of the pool `alerts` (ADR 0067).
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Waker;

use trine_store::fair::Pool;
use trine_store::model::Labels;

use crate::rules::alerts::{Alerts, Found};
use crate::rules::charge::{StateCharge, state_bytes};
use crate::rules::hold::Hold;
use crate::rules::packed::Packed;
use crate::rules::status::Health;

/// Results of a group up to an evaluation time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupState {
    /// Unix ms of the last evaluation; 0 before the first one.
    pub evaluated_ms: i64,
    /// By rule.
    pub rules: Vec<RuleState>,
    /// Unix ms at which the last hole in the data ended. Alerts are not evaluated for earlier times.
    pub alerts_from_ms: i64,
}

/// Results of one rule up to an evaluation time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RuleState {
    pub alerts: Alerts,
    /// The alerts of a rule that has yielded its memory, until an evaluation succeeds. `alerts` is empty meanwhile.
    pub packed: Packed,
    /// Series that the last evaluation wrote. They end once an evaluation does not write them any more.
    pub written: BTreeSet<Labels>,
    pub health: Health,
    pub error: Option<String>,
    pub elapsed_s: f64,
    /// Memory charged for `alerts`, `packed` and `written`.
    pub charge: StateCharge,
}

impl GroupState {
    /// The number of alerts and series.
    pub fn items(&self) -> usize {
        self.rules.iter().map(RuleState::items).sum()
    }

    /// Charges the next states of so many rules to a tenant's share of a pool.
    pub fn join(&mut self, rules: usize, pool: &Pool, tenant: &Arc<str>) {
        self.rules.resize_with(rules, RuleState::default);
        self.rules.iter_mut().for_each(|rule| rule.charge.open_claim(pool.claim(tenant)));
    }

    /// Whether a smaller tenant needs the memory of a rule. If not, `waker` is woken once one does.
    pub fn must_yield(&self, waker: &Waker) -> bool {
        self.rules.iter().any(|rule| rule.charge.must_yield(waker))
    }

    /// Fails the rules that must yield or have no room, and packs their alerts. Their series end with the lookback time.
    pub fn make_room(&mut self) {
        for rule in &mut self.rules {
            let error = rule.charge.yield_error().or_else(|| rule.charge.grow_to(rule.bytes()).err());
            let Some(error) = error else { continue };
            rule.packed.add(std::mem::take(&mut rule.alerts));
            rule.written.clear();
            rule.charge.resume(rule.bytes());
            rule.fail(error.to_string());
        }
    }
}

impl RuleState {
    /// Shows an error until the next evaluation.
    pub fn fail(&mut self, message: String) {
        self.health = Health::Err;
        self.error = Some(message);
    }

    /// The number of pieces in which [`Self::piece`] gives all alerts.
    pub fn pieces(&self) -> usize {
        self.packed.pieces().max(1)
    }

    /// Some of the alerts, packed or not.
    pub fn piece(&self, position: usize) -> Cow<'_, Alerts> {
        debug_assert!(self.packed.count() == 0 || self.alerts.is_empty(), "a rule packs all its alerts");
        if self.packed.count() == 0 { Cow::Borrowed(&self.alerts) } else { Cow::Owned(self.packed.piece(position)) }
    }

    /// The alerts from which an evaluation goes on. Packed ones that have ended are left to expire in the Alertmanagers,
    /// because their ends may never fit.
    pub(super) fn continuing(&self, found: &[Found], hold: Hold) -> Cow<'_, Alerts> {
        if self.packed.count() == 0 {
            return Cow::Borrowed(&self.alerts);
        }
        let found: BTreeSet<&Labels> = found.iter().map(|one| &one.labels).collect();
        let all = (0..self.packed.pieces()).flat_map(|position| self.packed.piece(position));
        Cow::Owned(all.filter(|(labels, alert)| found.contains(labels) || hold.keeps(alert.active_ms)).collect())
    }

    pub(super) fn items(&self) -> usize {
        self.alerts.len() + self.packed.count() + self.written.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        state_bytes(&self.alerts, &self.written) + self.packed.bytes()
    }
}
