//! Alerts of a group on their way to the Alertmanagers.
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use trine_query::rules::alerts::ActiveAlert;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::GroupState;
use trine_store::model::Labels;

use super::{Drive, Lost};
use crate::ruler::env::RuleEnv;
use crate::ruler::notifier::{BATCH_ALERTS_MAX, Notification, Origin};

/// Interval at which Alertmanagers hear of an alert that stays as it is.
const RESEND_MS: i64 = 60 * 1000;
/// An alert ends by itself after this many intervals without news.
const INTERVALS_UNTIL_END: i64 = 4;

/// Unanswered batches of a small group from which on it leaves the retries to the queues.
const UNANSWERED_MAX: usize = 8;
/// So few alerts do not wait behind a storm of their own tenant. The queue keeps half of its room for them.
const UNPACED_ALERTS_MAX: usize = 32;

/// Alert in a request: position of its rule, labels, time of its last change.
type Sent = (usize, Labels, Option<i64>);

/// The alerts to send.
#[derive(Clone, Copy)]
pub(super) enum Due {
    /// Changes and regular repeats since an evaluation. `retries` adds those that an Alertmanager has not accepted.
    Since { previous_ms: i64, retries: bool },
    /// Firing alerts, and the ends that an Alertmanager has not accepted.
    Firing,
}

impl Due {
    fn has(self, alert: &ActiveAlert, evaluated_ms: i64) -> bool {
        let is_due = match self {
            Self::Since { previous_ms, retries: true } => alert.is_due(evaluated_ms, previous_ms, RESEND_MS),
            Self::Since { previous_ms, retries: false } => alert.is_scheduled(evaluated_ms, previous_ms, RESEND_MS),
            Self::Firing => alert.fired_ms.is_some() && (alert.resolved_ms.is_none() || !alert.is_sent),
        };
        is_due && !alert.is_dormant()
    }
}

/// Alerts that every Alertmanager has accepted.
#[derive(Clone, Debug, Default)]
pub(super) struct Accepted(Arc<Mutex<Vec<Sent>>>);

impl<G: RuleEnv> Drive<G> {
    /// Time after which an Alertmanager ends an alert that it does not hear of.
    pub(super) fn lifetime_ms(&self) -> i64 {
        INTERVALS_UNTIL_END * RESEND_MS.max(self.times.interval_ms())
    }

    /// The Unix ms at which Alertmanagers end a firing alert, if the last evaluation was at `evaluated_ms`.
    pub(super) fn expiry_ms(&self, fired_ms: i64, evaluated_ms: i64) -> i64 {
        let due_ms = evaluated_ms - (evaluated_ms - fired_ms).rem_euclid(RESEND_MS);
        self.times.after(due_ms - 1).max(self.reminded_ms.load(Relaxed)) + self.lifetime_ms()
    }

    /// Whether an evaluation sends unaccepted alerts again. At a short interval, the waits for answers would pile up.
    pub(super) fn may_retry(&self, state: &GroupState) -> bool {
        self.shown.unanswered() < UNANSWERED_MAX + state.items() / BATCH_ALERTS_MAX
    }

    /// Sends the alerts that are due, as of a time.
    ///
    /// Many alerts go at the pace of the Alertmanagers, for half an interval. A full queue would drop the repeats of firing
    /// alerts, which then expire there.
    pub(super) async fn send(&self, state: &GroupState, time_ms: i64, due: Due) {
        let deadline = Instant::now() + Duration::from_millis(self.times.interval_ms().min(RESEND_MS) as u64 / 2);
        let origin = Origin { tenant: self.key.tenant.clone(), is_named: *self.key.tenant != *self.env.own_tenant() };
        let items = state.items();
        let mut batch = Vec::new();
        for (position, (rule, of_rule)) in self.group.group.rules.iter().zip(&state.rules).enumerate() {
            let mut link: Option<String> = None;
            let pieces = of_rule.pieces();
            for piece in 0..pieces {
                let alerts = in_bulk(if pieces > 1 { items } else { 0 }, || of_rule.piece(piece));
                for (labels, alert) in alerts.iter() {
                    if !due.has(alert, state.evaluated_ms) {
                        continue;
                    }
                    let notification = Notification {
                        origin: origin.clone(),
                        labels: labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
                        annotations: alert.annotations.clone(),
                        starts_at_ms: alert.fired_ms.unwrap_or(alert.active_ms),
                        ends_at_ms: alert.resolved_ms.unwrap_or(time_ms + self.lifetime_ms()),
                        generator_url: link
                            .get_or_insert_with(|| self.around.link(&self.key.tenant, self.group.language, &rule.expr))
                            .clone(),
                        time_ms: state.evaluated_ms,
                    };
                    // A repeat has nothing to note.
                    let sent =
                        (!alert.is_sent).then(|| (position, labels.clone(), alert.resolved_ms.or(alert.fired_ms)));
                    batch.push((sent, notification));
                    if batch.len() == BATCH_ALERTS_MAX {
                        self.env.room_to_send(&self.key.tenant, deadline).await;
                        self.send_batch(std::mem::take(&mut batch));
                    }
                }
            }
        }
        if batch.len() > UNPACED_ALERTS_MAX {
            self.env.room_to_send(&self.key.tenant, deadline).await;
        }
        if !batch.is_empty() {
            self.send_batch(batch);
        }
    }

    /// Hands alerts to the queues, and notes later which ones were accepted.
    fn send_batch(&self, batch: Vec<(Option<Sent>, Notification)>) {
        let (sent, notifications): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let (accepted, sending) = (self.accepted.clone(), self.shown.sending());
        self.env.send(notifications, move |delivered| {
            let delivered = sent
                .into_iter()
                .zip(delivered)
                .filter_map(|(alert, is_accepted)| is_accepted.then_some(alert).flatten());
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

    /// Repeats the firing alerts during a long evaluation or wait for a place. The Alertmanagers would resolve them.
    /// Never returns.
    pub(super) async fn keep_alive<T>(&self, state: &GroupState) -> T {
        loop {
            // In two halves, because one jump of the clock is no long wait.
            for _ in 0..2 {
                self.env.reach(self.env.now_ms() + RESEND_MS / 2).await;
            }
            // A busy node may miss one confirmation. That must not cost the evaluation.
            self.send_firing(state).await.unwrap_or_default();
        }
    }

    /// Sends the firing alerts, and the ends that an Alertmanager has not accepted.
    pub(super) async fn send_firing(&self, state: &GroupState) -> Result<(), Lost> {
        self.confirm().await?;
        let now_ms = self.env.now_ms();
        self.send(state, now_ms, Due::Firing).await;
        self.reminded_ms.store(now_ms, Relaxed);
        Ok(())
    }

    /// Marks the alerts whose newest state every Alertmanager has accepted.
    pub(super) fn take_accepted(&self, state: &mut Arc<GroupState>) {
        let accepted = std::mem::take(&mut *self.accepted.0.lock().unwrap_or_else(PoisonError::into_inner));
        if accepted.is_empty() {
            return;
        }
        self.change(state, |state| {
            for (position, labels, changed_ms) in accepted {
                let alert = state.rules.get_mut(position).and_then(|rule| rule.alerts.get_mut(&labels));
                if let Some(alert) = alert.filter(|alert| alert.resolved_ms.or(alert.fired_ms) == changed_ms) {
                    alert.is_sent = true;
                }
            }
        });
    }
}
