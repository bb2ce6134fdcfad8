//! Alerts of a group on their way to the Alertmanagers.
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use trine_query::rules::alerts::ActiveAlert;
use trine_query::rules::evaluate::GroupState;
use trine_store::model::Labels;

use super::{Drive, Lost};
use crate::ruler::env::RuleEnv;
use crate::ruler::notifier::{Notification, TENANT};

/// Interval at which Alertmanagers hear of an alert that stays as it is.
pub(super) const RESEND_MS: i64 = 60 * 1000;
/// An alert ends by itself after this many intervals without news.
const INTERVALS_UNTIL_END: i64 = 4;

/// Alert in a request: position of its rule, labels, time of its last change.
type Sent = (usize, Labels, Option<i64>);

/// Alerts that every Alertmanager has accepted.
#[derive(Clone, Debug, Default)]
pub(super) struct Accepted(Arc<Mutex<Vec<Sent>>>);

impl<G: RuleEnv> Drive<G> {
    /// Time after which an Alertmanager ends an alert that it does not hear of.
    fn lifetime_ms(&self) -> i64 {
        INTERVALS_UNTIL_END * RESEND_MS.max(self.times.interval_ms())
    }

    /// The Unix ms at which Alertmanagers end a firing alert, if the last evaluation was at `evaluated_ms`.
    pub(super) fn expiry_ms(&self, fired_ms: i64, evaluated_ms: i64) -> i64 {
        let due_ms = evaluated_ms - (evaluated_ms - fired_ms).rem_euclid(RESEND_MS);
        self.times.after(due_ms - 1).max(self.reminded_ms.load(Relaxed)) + self.lifetime_ms()
    }

    /// Sends the alerts that are due, as of a time, and notes later which ones were accepted.
    pub(super) fn send(&self, state: &GroupState, time_ms: i64, is_due: impl Fn(&ActiveAlert) -> bool) {
        let ends_ms = time_ms + self.lifetime_ms();
        let is_shared = *self.key.tenant != *self.env.own_tenant();
        let evaluated_ms = state.evaluated_ms;
        let mut sent = Vec::new();
        let mut notifications = Vec::new();
        for (position, (rule, state)) in self.group.group.rules.iter().zip(&state.rules).enumerate() {
            for (labels, alert) in state.alerts.iter().filter(|(_, alert)| is_due(alert) && !alert.is_dormant()) {
                sent.push((position, labels.clone(), alert.resolved_ms.or(alert.fired_ms)));
                let mut labels: BTreeMap<String, String> =
                    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
                if is_shared {
                    labels.entry(TENANT.to_owned()).or_insert_with(|| self.key.tenant.to_string());
                }
                notifications.push(Notification {
                    labels,
                    annotations: alert.annotations.clone(),
                    starts_at_ms: alert.fired_ms.unwrap_or(alert.active_ms),
                    ends_at_ms: alert.resolved_ms.unwrap_or(ends_ms),
                    generator_url: self.around.link(&self.key.tenant, self.group.language, &rule.expr),
                    time_ms: evaluated_ms,
                });
            }
        }
        if notifications.is_empty() {
            return;
        }
        let (accepted, sending) = (self.accepted.clone(), self.shown.sending());
        self.env.send(notifications, move |delivered| {
            let delivered =
                sent.into_iter().zip(delivered).filter_map(|(alert, is_accepted)| is_accepted.then_some(alert));
            accepted.0.lock().unwrap_or_else(PoisonError::into_inner).extend(delivered);
            drop(sending);
        });
    }

    /// Sends the firing alerts again if the last time is long ago, because Alertmanagers end an alert that they do not hear of.
    /// For a group that cannot be evaluated or stored now.
    pub(super) async fn remind(&self, state: &GroupState, last_ms: &mut i64) -> Result<(), Lost> {
        let now_ms = self.env.now_ms();
        if now_ms - *last_ms < RESEND_MS / 2 {
            return Ok(());
        }
        *last_ms = now_ms;
        self.send_firing(state).await
    }

    /// Sends the firing alerts, and the ends that an Alertmanager has not accepted.
    pub(super) async fn send_firing(&self, state: &GroupState) -> Result<(), Lost> {
        self.confirm().await?;
        let is_due = |alert: &ActiveAlert| alert.fired_ms.is_some() && (alert.resolved_ms.is_none() || !alert.is_sent);
        let now_ms = self.env.now_ms();
        self.send(state, now_ms, is_due);
        self.reminded_ms.store(now_ms, Relaxed);
        Ok(())
    }

    /// Marks the alerts whose newest state every Alertmanager has accepted.
    pub(super) fn take_accepted(&self, state: &mut GroupState) {
        let accepted = std::mem::take(&mut *self.accepted.0.lock().unwrap_or_else(PoisonError::into_inner));
        for (position, labels, changed_ms) in accepted {
            let alert = state.rules.get_mut(position).and_then(|rule| rule.alerts.get_mut(&labels));
            if let Some(alert) = alert.filter(|alert| alert.resolved_ms.or(alert.fired_ms) == changed_ms) {
                alert.is_sent = true;
            }
        }
    }
}
