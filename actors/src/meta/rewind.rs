//! Moves times that a wrong clock has left in the future to the present (ADR 0058).
use std::sync::Arc;

use super::demotion::LEAD_MS;
use super::state::MetaState;
use crate::host::clock::FUTURE_MS;
use crate::host::level::Level;

/// Longest maintenance that the admin API grants.
const MAINTENANCE_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// Time that is left of a maintenance whose true end is unknown.
const MAINTENANCE_LEFT_MS: u64 = 3_600_000;

/// One pass over stored times, which are Unix ms.
pub(super) struct Rewind {
    now_ms: u64,
    /// Number of times that have moved.
    pub(super) moved: usize,
}

impl Rewind {
    pub(super) fn is_future(&self, time_ms: u64) -> bool {
        time_ms > self.now_ms.saturating_add(FUTURE_MS)
    }

    /// Moves the time of a past event. Returns the distance.
    pub(super) fn event(&mut self, time_ms: &mut u64) -> u64 {
        if !self.is_future(*time_ms) {
            return 0;
        }
        self.moved += 1;
        std::mem::replace(time_ms, self.now_ms) - self.now_ms
    }

    /// Moves a time that writers go by, with a lead in which all nodes learn of it. `i64::MAX` means never, and stays.
    pub(super) fn bound(&mut self, time_ms: &mut i64) {
        if (0..i64::MAX).contains(time_ms) && self.event(&mut time_ms.unsigned_abs()) > 0 {
            *time_ms = LEAD_MS.saturating_add_unsigned(self.now_ms);
        }
    }
}

impl MetaState {
    /// Returns whether any time has moved. None does below level 4.
    pub(crate) fn rewind_times(&mut self, now_ms: u64) -> bool {
        if self.level < Level::FOURTH {
            return false;
        }
        let mut rewind = Rewind { now_ms, moved: 0 };
        for row in &mut self.demotions.0 {
            rewind.bound(&mut row.from_ms);
            rewind.bound(&mut row.until_ms);
        }
        for permit in self.stops.permits.values_mut() {
            permit.until_ms = permit.until_ms.saturating_sub(rewind.event(&mut permit.granted_ms));
        }
        for until_ms in self.maintenance.values_mut() {
            if rewind.event(&mut until_ms.saturating_sub(MAINTENANCE_MS_MAX)) > 0 {
                *until_ms = now_ms + MAINTENANCE_LEFT_MS;
            }
        }
        let operations = self.balance.open.iter_mut().chain(&mut self.balance.past);
        let times = operations.flat_map(|operation| [&mut operation.began_ms, &mut operation.ended_ms]);
        for time_ms in times.chain(self.balance.moved_ms.values_mut().flatten()) {
            rewind.event(time_ms);
        }
        self.elections.rewind(&mut rewind);
        Arc::make_mut(&mut self.savings).rewind(&mut rewind);
        Arc::make_mut(&mut self.tokens).rewind(&mut rewind);
        Arc::make_mut(&mut self.logins).rewind(&mut rewind);
        rewind.moved > 0
    }
}

#[cfg(test)]
mod tests {
    use trine_query::savings::{Change, DropRule};
    use trine_store::model::Signal;

    use super::*;
    use crate::meta::{Claim, DemotionRecord, StopPermit, TokenRecord, TokenValue};

    const NOW_MS: u64 = 1 << 40;

    fn made_at(made_ms: u64) -> MetaState {
        let mut state = MetaState { level: Level::FOURTH, ..MetaState::default() };
        let name = || "a".to_owned();
        let (from_ms, until_ms) = (made_ms as i64 + LEAD_MS, i64::MAX);
        state.demotions.0.push(DemotionRecord { tenant: name(), metric: name(), label: name(), from_ms, until_ms });
        state.stops.permits.insert(1, StopPermit { started_ms: 1, granted_ms: made_ms, until_ms: made_ms + 9 });
        state.maintenance.insert(1, made_ms + MAINTENANCE_LEFT_MS);
        state.balance.moved_ms.insert(1, vec![5, made_ms]);
        let claim = Claim { tenant: name(), cluster: name(), replica: name(), received_ms: from_ms, failover_ms: 1 };
        state.elections.claim(claim, state.level).unwrap();
        let signal = Signal::Logs;
        let rule = DropRule {
            id: 0,
            name: name(),
            signal,
            selector: name(),
            keep_ppm: 0,
            from_ms,
            until_ms,
            created_by: name(),
        };
        state.change_savings(name(), Change::AddDrop(rule)).unwrap();
        let values = vec![TokenValue { hash: [1; 32], made_ms, ends_ms: 0 }];
        let token = TokenRecord { name: name(), scopes: 1, tenants: vec![name()], ends_ms: made_ms + 9_000, values };
        state.apply(crate::meta::Command::StoreToken(token));
        state
    }

    #[test]
    fn times_of_the_future_become_those_of_the_present_from_level_4_on() {
        let (mut right, mut state) = (made_at(NOW_MS), made_at(2 * NOW_MS));
        let version = state.savings.of("a").unwrap().version;
        assert!(!right.rewind_times(NOW_MS));
        assert!(!MetaState { level: Level::THIRD, ..state.clone() }.rewind_times(NOW_MS));
        assert!(state.rewind_times(NOW_MS));
        assert!(!state.rewind_times(NOW_MS));

        let rules = state.savings.of("a").unwrap();
        assert!(rules.version > version && rules.drop[0].is_active());
        assert_eq!(rules.drop[0].from_ms, NOW_MS as i64 + LEAD_MS);
        assert_eq!(state.tokens.iter().next().unwrap().ends_ms, NOW_MS + 9_000);
        assert_eq!(MetaState { savings: right.savings.clone(), tokens: right.tokens.clone(), ..state }, right);
    }
}
