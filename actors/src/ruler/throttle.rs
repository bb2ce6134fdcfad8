//! Lets the groups of costly tenants wait while a shared node lacks CPU (ADR 0068). It has no clock: delays come in.
//!
//! Most work of an evaluation happens outside of the query slots: in its state, on the replicas of its results, and on the way
//! to the Alertmanagers. So its cost is an estimate, which the tenant owes afterwards. Costs are in seconds of one core.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use trine_query::rules::evaluate::Evaluation;

/// Time between two calls of [`Throttle::tick`].
pub(super) const TICK: Duration = Duration::from_millis(200);
/// Twice the lateness at which searches are slowed, because rules come first.
const LATENESS_MAX: Duration = Duration::from_millis(10);
/// A single stall counts as no more than this.
const STALL: Duration = Duration::from_millis(60);
/// Ticks without lateness in which the share doubles.
const TICKS_TO_DOUBLE: f64 = 10.0;
/// Above this share of the cores, no group waits.
const SHARE_FREE: f64 = 0.5;
/// Rules keep this share, because the lateness may have another cause.
const SHARE_MIN: f64 = 1.0 / 32.0;
/// Cores that each tenant keeps beside any number of others.
const TENANT_CORES_MIN: f64 = 0.01;
/// Debt up to which a tenant's groups do not wait.
const ALLOWANCE_S: f64 = 0.25;
/// Longest time in which a tenant begins no evaluation.
const WAIT_MAX_S: f64 = 120.0;

/// The confirmations and the two writes of an evaluation.
const GROUP_S: f64 = 2e-3;
const RULE_S: f64 = 500e-6;
const ALERT_S: f64 = 80e-6;
const SAMPLE_S: f64 = 10e-6;

/// Estimates the cost of an evaluation with small queries.
pub(super) fn cost_s(evaluation: &Evaluation) -> f64 {
    let rules_s: f64 = evaluation.state.rules.iter().map(|rule| RULE_S + rule.alerts.len() as f64 * ALERT_S).sum();
    GROUP_S + rules_s + evaluation.samples.len() as f64 * SAMPLE_S
}

pub(super) struct Throttle {
    cores: f64,
    state: Mutex<State>,
    repaid: Notify,
}

struct State {
    /// Part of the cores for all tenants that wait.
    share: f64,
    debts_s: HashMap<Arc<str>, f64>,
}

impl Throttle {
    pub(super) fn new(cores: usize) -> Self {
        let state = Mutex::new(State { share: 1.0, debts_s: HashMap::new() });
        Self { cores: cores as f64, state, repaid: Notify::new() }
    }

    /// Adapts the share to the lateness of the runtime, and repays debts from it. A tenant that is alone never waits.
    pub(super) fn tick(&self, lateness: Duration, is_shared: bool) {
        let mut state = self.state();
        let slack = 1.0 - lateness.min(STALL).div_duration_f64(LATENESS_MAX);
        let share = (state.share * (slack / TICKS_TO_DOUBLE).exp2()).clamp(SHARE_MIN, 1.0);
        state.share = if is_shared { share } else { 1.0 };
        if state.share > SHARE_FREE {
            state.debts_s.clear();
        }
        let waiting = state.debts_s.values().filter(|debt_s| **debt_s > ALLOWANCE_S).count();
        let cores = (self.cores * share / waiting.max(1) as f64).max(TENANT_CORES_MIN);
        state.debts_s.retain(|_, debt_s| {
            *debt_s = f64::min(*debt_s, cores * WAIT_MAX_S) - cores * TICK.as_secs_f64();
            *debt_s > 0.0
        });
        drop(state);
        self.repaid.notify_waiters();
    }

    /// Whether evaluations must be charged.
    pub(super) fn is_on(&self) -> bool {
        self.state().share <= SHARE_FREE
    }

    pub(super) fn charge(&self, tenant: &Arc<str>, cost_s: f64) {
        *self.state().debts_s.entry(tenant.clone()).or_default() += cost_s;
    }

    /// Waits until the tenant may begin an evaluation. Safe to cancel.
    pub(super) async fn admit(&self, tenant: &str) {
        loop {
            let repaid = self.repaid.notified();
            if self.admits(tenant) {
                return;
            }
            repaid.await;
        }
    }

    fn admits(&self, tenant: &str) -> bool {
        self.state().debts_s.get(tenant).is_none_or(|debt_s| *debt_s <= ALLOWANCE_S)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICKS: usize = 3_000;

    /// Each tenant wants an evaluation of its cost at each tick of ten minutes. Returns the numbers that they get.
    fn evaluations(costs_s: &[f64], lateness_ms: &[u64], is_shared: bool) -> Vec<usize> {
        let throttle = Throttle::new(2);
        let mut counts = vec![0; costs_s.len()];
        for lateness_ms in lateness_ms.iter().cycle().take(TICKS) {
            throttle.tick(Duration::from_millis(*lateness_ms), is_shared);
            for (number, cost_s) in costs_s.iter().enumerate() {
                let tenant: Arc<str> = number.to_string().into();
                if throttle.admits(&tenant) {
                    counts[number] += 1;
                    throttle.charge(&tenant, *cost_s);
                }
            }
        }
        counts
    }

    #[test]
    fn costly_tenants_share_a_late_node_equally_and_a_small_one_never_waits() {
        let counts = evaluations(&[0.002, 0.05, 0.5, 100.0], &[50], true);
        assert_eq!(counts[0], TICKS);
        assert!((240..320).contains(&counts[1]) && (24..36).contains(&counts[2]), "{counts:?}");
        assert!((5..10).contains(&counts[3]), "{counts:?}");
    }

    #[test]
    fn no_group_waits_for_a_lone_tenant_or_for_single_stalls() {
        assert_eq!(evaluations(&[9.0], &[50], false), [TICKS]);
        assert_eq!(evaluations(&[9.0, 9.0], &[5_000, 1, 1, 1, 1, 1, 1, 1], true), [TICKS; 2]);
    }
}
