//! One group on the node that owns it: evaluated at each of its times, stored, noted in the registers, and then sent.
mod sending;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{debug, warn};
use trine_query::rules::alerts;
use trine_query::rules::evaluate::{Evaluation, GroupState, PlannedGroup, Surroundings, Which};
use trine_query::rules::group::Kind;

use super::changes::Changes;
use super::ground::Ground;
use super::key::GroupKey;
use super::saved::Saved;
use super::states::Last;
use super::times::{Pace, Times};
use super::{Around, restore};
use crate::error::WriteError;
use crate::registers::RegisterError;
use sending::{Accepted, RESEND_MS, Reminder};

/// Longest time that a query of a rule may take, whatever the interval.
const QUERY_PATIENCE: Duration = Duration::from_secs(120);
/// Shortest time that a query of a rule may take, whatever the interval.
const QUERY_PATIENCE_MIN: Duration = Duration::from_secs(2);
/// Evaluation times up to this age are caught up.
const CATCH_UP_MS: i64 = 60 * 60 * 1000;
/// Without an owner for longer than this, a group's alerts continue with the present time. Its data have a hole, too.
const PAUSE_MS_MAX: i64 = 5 * 60 * 1000;

/// Differences between clocks up to this are waited for.
const LAG_MS_MAX: i64 = 5 * 60 * 1000;

/// The group belongs to another node now.
#[derive(Debug)]
pub(super) struct Lost;

/// A group and its state on this node.
pub(super) struct Drive<G> {
    ground: Arc<G>,
    key: GroupKey,
    group: Arc<PlannedGroup>,
    around: Arc<Around>,
    shard: u32,
    times: Times,
    /// State as clients see it.
    shown: Arc<super::Shown>,
    accepted: Accepted,
    pace: Pace,
    /// Time for which the group waits for the clock of this node to reach the evaluation time of the last owner.
    lag_ms_max: i64,
}

/// An evaluation whose outcome holds.
struct Round {
    evaluation: Evaluation,
    /// Time of the last try, with the wait for a place.
    took: Duration,
    /// Whether the next evaluation time was still to come when the last try began.
    is_newest: bool,
}

impl<G: Ground> Drive<G> {
    pub(super) fn new(
        ground: Arc<G>,
        key: GroupKey,
        group: Arc<PlannedGroup>,
        around: Arc<Around>,
        shown: Arc<super::Shown>,
    ) -> Self {
        let shard = ground.shard_of(key.slot());
        let times = Times::new(key.hash(), group.group.interval_ms.unwrap_or(around.interval_ms));
        Self {
            ground,
            key,
            group,
            around,
            shard,
            times,
            shown,
            accepted: Accepted::default(),
            pace: Pace::default(),
            lag_ms_max: LAG_MS_MAX,
        }
    }

    /// Waits for this node's clock for another time.
    #[cfg(test)]
    pub(super) fn with_lag_ms_max(self, lag_ms_max: i64) -> Self {
        Self { lag_ms_max, ..self }
    }

    /// Evaluates the group until it belongs to another node. `before` is the state that an earlier version of the group has
    /// left on this node.
    pub(super) async fn run(mut self, before: Option<GroupState>) -> Lost {
        let mut saved = Saved::new(self.ground.registers(), self.shard, &self.key);
        let mut state = match self.take_over(&mut saved, before).await {
            Ok(state) => state,
            Err(lost) => return lost,
        };
        let mut reminded_ms = self.ground.now_ms();
        loop {
            let at_ms = self.next(&state);
            self.ground.reach(at_ms).await;
            self.take_accepted(&mut state);
            let started = Instant::now();
            let round = match self.evaluate_and_store(&mut saved, &state, at_ms).await {
                Ok(round) => round,
                Err(lost) => return lost,
            };
            self.pace.note(started.elapsed(), round.is_newest, &self.times);
            let next = round.evaluation.state;
            // Only the newest state of an alert matters while the group catches up.
            if round.is_newest {
                self.send(&next, at_ms, |alert| alert.is_due(at_ms, state.evaluated_ms, RESEND_MS));
                reminded_ms = self.ground.now_ms();
            } else if let Err(lost) = self.remind(&next, &mut reminded_ms, Reminder::Known).await {
                return lost;
            }
            state = next;
            self.shown.set(state.clone());
            let last = Last { seconds: round.took.as_secs_f64(), samples: round.evaluation.samples.len() };
            self.shown.count(&state, last);
        }
    }

    /// The next evaluation time: the one after the last, unless that is too long ago. A group that takes longer than its
    /// interval skips the times that it has missed.
    fn next(&self, state: &GroupState) -> i64 {
        let now_ms = self.ground.now_ms();
        let next_ms = self.times.after(state.evaluated_ms.max(now_ms - CATCH_UP_MS));
        let newest_ms = self.times.last(now_ms);
        if !self.pace.skips() || newest_ms <= next_ms {
            return next_ms;
        }
        self.shown.count_missed(((newest_ms - next_ms) / self.times.interval_ms()) as u64);
        newest_ms
    }

    /// Returns the state from which the group continues.
    async fn take_over(
        &mut self,
        saved: &mut Saved<G::Registers>,
        before: Option<GroupState>,
    ) -> Result<GroupState, Lost> {
        let kept = loop {
            match saved.read(&self.group).await {
                Ok(kept) => break kept,
                Err(RegisterError::NotLeader | RegisterError::Changed { .. }) => return Err(Lost),
                // As after a restart of Prometheus.
                Err(RegisterError::Level) => match self.restored().await {
                    Ok(kept) => break kept,
                    Err(error) if !error.is_passing() => {
                        warn!(group = self.key.name, %error, "the alerts of a group begin anew");
                        break None;
                    }
                    Err(error) => debug!(group = self.key.name, %error, "the alerts of a group are not restored yet"),
                },
                Err(error) => debug!(group = self.key.name, %error, "the state of a group cannot be read yet"),
            }
            self.ground.pause().await;
        };
        if let Some(before) = before
            && kept.as_ref().is_none_or(|kept| kept.evaluated_ms <= before.evaluated_ms)
        {
            return Ok(before);
        }
        let newest_ms = self.times.last(self.ground.now_ms());
        let Some(mut state) = kept else {
            let evaluated_ms = newest_ms - self.times.interval_ms();
            let state = GroupState { evaluated_ms, ..GroupState::default() };
            // If this node dies within the first evaluation, the next owner begins with the same one, and not with a later one.
            self.save(saved, &state).await?;
            return Ok(state);
        };
        // The clock of this node may lag. A time that has been evaluated must not be evaluated again, because alerts may have
        // changed since. So the group waits, unless the last owner's clock was far ahead.
        if state.evaluated_ms - newest_ms > self.lag_ms_max {
            state.evaluated_ms = newest_ms;
        }
        let pause_ms = newest_ms - state.evaluated_ms;
        // An owner that caught up may have died, too: the pause counts once.
        if state.alerts_from_ms <= state.evaluated_ms && pause_ms > PAUSE_MS_MAX.max(2 * self.times.interval_ms()) {
            state.alerts_from_ms = newest_ms;
            for (rule, state_of_rule) in self.group.group.rules.iter().zip(&mut state.rules) {
                if let Kind::Alert(alert) = &rule.kind {
                    alerts::after_pause(&mut state_of_rule.alerts, alert, state.evaluated_ms, newest_ms);
                }
            }
        }
        // Clients see the alerts from now on.
        self.shown.set(state.clone());
        // The last evaluation again, for what the registers do not have: annotations, and the series that may end now.
        let last = self.evaluate(&state, state.evaluated_ms, Which::All).await?.evaluation;
        for (state, last) in state.rules.iter_mut().zip(last.state.rules) {
            state.written = last.written;
            state.charge = last.charge;
            (state.health, state.error, state.elapsed_s) = (last.health, last.error, last.elapsed_s);
            for (labels, alert) in &mut state.alerts {
                if let Some(found) = last.alerts.get(labels).filter(|_| alert.resolved_ms.is_none()) {
                    (alert.annotations, alert.value) = (found.annotations.clone(), found.value);
                }
            }
        }
        self.shown.set(state.clone());
        Ok(state)
    }

    async fn restored(&self) -> trine_query::Result<Option<GroupState>> {
        restore::state(&self.group, &self.surroundings(), &self.times, self.ground.now_ms()).await
    }

    fn surroundings(&self) -> Surroundings {
        let patience = Duration::from_millis(self.times.interval_ms() as u64);
        let patience = patience.clamp(QUERY_PATIENCE_MIN, QUERY_PATIENCE);
        self.ground.surroundings(&self.key.tenant, &self.around, patience)
    }

    /// Evaluates the group at a time. Repeats that while a shard is missing, because its absence would end alerts.
    async fn evaluate(&self, state: &GroupState, at_ms: i64, which: Which) -> Result<Round, Lost> {
        let mut reminded_ms = self.ground.now_ms();
        loop {
            let started = Instant::now();
            let is_newest = self.times.after(at_ms) > self.ground.now_ms();
            let evaluation = {
                let _place = self.ground.place(&self.key.tenant).await;
                self.group.evaluate(state, at_ms, &self.surroundings(), which).await
            };
            if !evaluation.is_passing_failure || self.ground.now_ms() - at_ms > CATCH_UP_MS {
                return Ok(Round { evaluation, took: started.elapsed(), is_newest });
            }
            let errors = evaluation.state.rules.iter().filter_map(|rule| rule.error.as_deref());
            debug!(group = self.key.name, error = errors.clone().next(), "a group is evaluated again");
            self.shown.set_tried(GroupState { evaluated_ms: state.evaluated_ms, ..evaluation.state });
            self.remind(state, &mut reminded_ms, Reminder::All).await?;
            self.ground.pause().await;
        }
    }

    async fn evaluate_and_store(
        &self,
        saved: &mut Saved<G::Registers>,
        state: &GroupState,
        at_ms: i64,
    ) -> Result<Round, Lost> {
        let which = if at_ms < state.alerts_from_ms { Which::Recording } else { Which::All };
        let round = self.evaluate(state, at_ms, which).await?;
        // This node may have been paused, and another one may own the group since.
        self.confirm().await?;
        self.store(state, &round.evaluation).await?;
        self.save(saved, &round.evaluation.state).await?;
        Ok(round)
    }

    /// Writes the state for the next owner.
    async fn save(&self, saved: &mut Saved<G::Registers>, state: &GroupState) -> Result<(), Lost> {
        loop {
            match saved.write(&self.group, state).await {
                Ok(()) | Err(RegisterError::Level) => return Ok(()),
                Err(RegisterError::NotLeader | RegisterError::Changed { .. }) => return Err(Lost),
                Err(error @ RegisterError::Full) => {
                    warn!(group = self.key.name, %error, "the alerts of a group are not kept for the next owner");
                    return Ok(());
                }
                Err(error) => {
                    debug!(group = self.key.name, %error, "the state of a group is written again");
                    self.ground.pause().await;
                    // A change may have arrived nevertheless.
                    match saved.read(&self.group).await {
                        Err(RegisterError::NotLeader) => return Err(Lost),
                        // Another owner has been here meanwhile.
                        Ok(Some(kept)) if kept.evaluated_ms > state.evaluated_ms => return Err(Lost),
                        _ => self.confirm().await?,
                    }
                }
            }
        }
    }

    /// Returns once a majority has confirmed that this node leads the group's shard.
    async fn confirm(&self) -> Result<(), Lost> {
        if self.ground.leads(self.shard).await { Ok(()) } else { Err(Lost) }
    }

    /// Stores the samples, and log lines about alerts. A sample that an earlier owner has stored at the same time stays.
    async fn store(&self, before: &GroupState, evaluation: &Evaluation) -> Result<(), Lost> {
        let (rules, after) = (&self.group.group.rules, &evaluation.state);
        let changes = Changes { key: &self.key, rules, before, after };
        let mut reminded_ms = self.ground.now_ms();
        loop {
            match self.ground.store(evaluation, &changes).await {
                Ok(()) => return Ok(()),
                Err(error @ WriteError::Invalid { .. }) => {
                    warn!(group = self.key.name, %error, "the results of a group are refused");
                    return Ok(());
                }
                Err(error) => debug!(group = self.key.name, %error, "the results of a group are written again"),
            }
            // A full disk must not silence the alert about it.
            self.remind(&evaluation.state, &mut reminded_ms, Reminder::All).await?;
            self.ground.pause().await;
        }
    }
}
