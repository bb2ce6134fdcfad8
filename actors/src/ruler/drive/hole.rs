//! Holes in the data of a group. Alerts are not evaluated for the times in a hole, and then wait for new data.
use std::sync::Arc;

use tracing::debug;
use trine_query::rules::alerts;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::GroupState;
use trine_query::rules::group::Kind;
use trine_query::rules::status::AlertState;

use super::{Drive, Lost};
use crate::ruler::env::RuleEnv;
use crate::ruler::saved::Saved;

/// A group that is late by less may only have waited for an election.
const LATE_MS_MIN: i64 = 5_000;

impl<G: RuleEnv> Drive<G> {
    /// The end of a hole that the state does not have yet. Call it when all shards have just answered. `late_ms` is the time for
    /// which the group has waited for that.
    pub(super) fn new_hole(&self, state: &GroupState, late_ms: i64) -> Option<i64> {
        let (now_ms, hole_ms) = (self.env.now_ms(), self.cadence.hole_ms);
        let known_ms = state.alerts_from_ms.max(self.outages_from_ms);
        let noticed = self.env.outage().filter(|outage| outage.noticed_ms > known_ms).and_then(|outage| {
            let begin_ms = if outage.is_start { state.evaluated_ms } else { state.evaluated_ms.max(outage.noticed_ms) };
            Some(outage.end_ms.unwrap_or(now_ms)).filter(|end_ms| end_ms - begin_ms > hole_ms && *end_ms <= now_ms)
        });
        let is_late = late_ms > hole_ms.max(self.times.interval_ms()).max(LATE_MS_MIN);
        if is_late { Some(now_ms) } else { noticed }
    }

    /// The end of the hole that a new group begins with, or 0. The time before the first scrapes is no missing data.
    pub(super) fn first_scrapes_ms(&self) -> i64 {
        let end_ms = self.env.outage().map_or(self.env.started_ms(), |outage| outage.end_ms.unwrap_or(i64::MAX));
        if self.cadence.has_scrapes { end_ms.min(self.env.now_ms()) } else { 0 }
    }

    /// The Unix ms from which on the group is late for its next evaluation.
    pub(super) fn due_ms(&self, state: &GroupState) -> i64 {
        self.times.after(state.evaluated_ms).max(state.alerts_from_ms)
    }

    /// Carries the alerts across a hole, and notes it for the next owner.
    pub(super) async fn bridge(
        &self,
        saved: &mut Saved<G::Registers>,
        state: &mut Arc<GroupState>,
        end_ms: i64,
    ) -> Result<(), Lost> {
        debug!(group = self.key.name, end_ms, "the data of a group have a hole, so its alerts wait for new data");
        in_bulk(state.items(), || self.hold(Arc::make_mut(state), end_ms));
        self.save(saved, state).await?;
        self.shown.set(state.clone());
        // The Alertmanagers are about to end the alerts that they still have.
        self.send_firing(state).await
    }

    /// Lets the alerts wait for the data after a hole.
    fn hold(&self, state: &mut GroupState, end_ms: i64) {
        let now_ms = self.env.now_ms();
        let last_ms = state.evaluated_ms.max(state.alerts_from_ms);
        for (rule, of_rule) in self.group.group.rules.iter().zip(&mut state.rules) {
            let Kind::Alert(alert) = &rule.kind else { continue };
            // A hole between two evaluation times takes nothing from a pending alert.
            if end_ms - last_ms >= 2 * self.times.interval_ms() {
                alerts::after_pause(&mut of_rule.alerts, alert, last_ms, end_ms);
            }
            for alert in of_rule.alerts.values_mut().filter(|alert| alert.state() != AlertState::Inactive) {
                alert.is_held = true;
                if alert.fired_ms.is_some_and(|fired_ms| self.expiry_ms(fired_ms, state.evaluated_ms) <= now_ms) {
                    alert.is_sent = false;
                }
            }
        }
        state.alerts_from_ms = end_ms;
    }
}
