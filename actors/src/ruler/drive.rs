//! One group on the node that owns it: evaluated at each of its times, stored, noted in the registers, and then sent.
mod hole;
mod sending;

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use sending::{Accepted, Due};
use tokio::time::Instant;
use tracing::{debug, warn};
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::{Evaluation, GroupState, PlannedGroup, Surroundings, Which};
use trine_query::rules::group::{Kind, Language};

use super::changes::Changes;
use super::key::GroupKey;
use super::outage::Cadence;
use super::refusals::{Refusals, show_failure};
use super::saved::Saved;
use super::states::Last;
use super::times::{Pace, Times};
use super::{Around, restore};
use crate::context::registers::RegisterError;
use crate::error::WriteError;
use crate::ruler::env::RuleEnv;

/// Longest time that a query of a rule may take, whatever the interval. Prometheus has the same.
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);
/// Evaluation times up to this age are caught up.
pub(super) const CATCH_UP_MS: i64 = 60 * 60 * 1000;
/// The times in a hole are caught up for one interval, and at least for so long. Alerts wait meanwhile.
const HOLE_CATCH_UP_MS_MIN: i64 = 15 * 1000;

/// Differences between clocks up to this are waited for.
pub(super) const LAG_MS_MAX: i64 = 5 * 60 * 1000;

/// The group belongs to another node now.
#[derive(Debug)]
pub(super) struct Lost;

/// A group and its state on this node.
pub(super) struct Drive<G> {
    env: Arc<G>,
    key: GroupKey,
    group: Arc<PlannedGroup>,
    around: Arc<Around>,
    shard: u32,
    times: Times,
    /// State as clients see it.
    shown: Arc<super::Shown>,
    accepted: Accepted,
    /// Unix ms at which all firing alerts were last sent outside of an evaluation.
    reminded_ms: AtomicI64,
    pace: Pace,
    cadence: Cadence,
    /// Outages that the node has noticed up to this Unix ms do not concern the group.
    outages_from_ms: i64,
    /// Unix ms at which all shards last answered the group on this node.
    answered_ms: i64,
    /// Time that the queries of the last evaluation took.
    ran: Duration,
    /// Time for which the group waits for the clock of this node to reach the evaluation time of the last owner.
    lag_ms_max: i64,
}

/// The final answer to the results of an evaluation.
type Stored = Result<Refusals, WriteError>;

/// An evaluation whose outcome holds.
struct Round {
    evaluation: Evaluation,
    /// Time of the last try, with the wait for a place.
    took: Duration,
    /// Unix ms at which the last try began.
    began_ms: i64,
}

/// Moves the times that a wrong clock has left in the future. A pending alert would never fire with them.
fn rewind(state: &mut GroupState, newest_ms: i64) {
    state.evaluated_ms = newest_ms;
    state.alerts_from_ms = state.alerts_from_ms.min(newest_ms);
    for alert in state.rules.iter_mut().flat_map(|rule| rule.alerts.values_mut()) {
        // A firing alert keeps the time for which it was pending, or it would be pending again.
        alert.active_ms -= (alert.fired_ms.unwrap_or(alert.active_ms) - newest_ms).max(0);
        for time_ms in [&mut alert.fired_ms, &mut alert.kept_since_ms, &mut alert.resolved_ms].into_iter().flatten() {
            *time_ms = newest_ms.min(*time_ms);
        }
    }
}

/// Drops the work and returns `None` once a smaller tenant needs the memory of the state.
pub(super) async fn unless_yielding<T>(state: &GroupState, work: impl Future<Output = T>) -> Option<T> {
    let yielding = poll_fn(|context| if state.must_yield(context.waker()) { Poll::Ready(()) } else { Poll::Pending });
    // This gives the look at all rules its own waker. With each poll of the work, it would take quadratic time.
    let mut yielding = FuturesUnordered::from_iter([yielding.boxed()]);
    tokio::select! {
        biased;
        _ = yielding.next() => None,
        done = work => Some(done),
    }
}

/// Adds all that the registers lack from the repeat of the last evaluation.
fn complete(state: &mut GroupState, last: GroupState) {
    for (state, last) in state.rules.iter_mut().zip(last.rules) {
        state.written = last.written;
        state.charge = last.charge;
        (state.health, state.error, state.elapsed_s) = (last.health, last.error, last.elapsed_s);
        for (labels, alert) in &mut state.alerts {
            if let Some(found) = last.alerts.get(labels).filter(|_| alert.resolved_ms.is_none()) {
                (alert.annotations, alert.value) = (found.annotations.clone(), found.value);
            }
        }
    }
}

impl<G: RuleEnv> Drive<G> {
    pub(super) fn new(
        env: Arc<G>,
        key: GroupKey,
        group: Arc<PlannedGroup>,
        around: Arc<Around>,
        shown: Arc<super::Shown>,
    ) -> Self {
        let shard = env.shard_of(key.slot());
        let times = Times::new(key.hash(), group.group.interval_ms.unwrap_or(around.interval_ms));
        // Logs are never scraped.
        let cadence = if group.language == Language::LogQl { Cadence::default() } else { around.cadence };
        Self {
            answered_ms: env.now_ms(),
            env,
            key,
            group,
            around,
            shard,
            times,
            shown,
            accepted: Accepted::default(),
            reminded_ms: AtomicI64::new(0),
            pace: Pace::default(),
            cadence,
            outages_from_ms: i64::MIN,
            ran: Duration::ZERO,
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
        let mut saved = Saved::new(self.env.registers(), self.shard, &self.key, &self.env.registers_pool(self.shard));
        let mut state = match self.take_over(&mut saved, before).await {
            Ok(state) => state,
            Err(lost) => return lost,
        };
        loop {
            if let Err(lost) = self.step(&mut saved, &mut state).await {
                return lost;
            }
        }
    }

    /// Evaluates the group at its next time, unless the data turn out to have a hole.
    async fn step(&mut self, saved: &mut Saved<G::Registers>, state: &mut Arc<GroupState>) -> Result<(), Lost> {
        let at_ms = self.next(state);
        let is_far_ahead = |time_ms: i64| time_ms - self.env.now_ms() > LAG_MS_MAX;
        if !is_far_ahead(state.evaluated_ms) {
            while unless_yielding(state, self.env.reach(at_ms)).await.is_none() {
                self.change(state, GroupState::make_room);
            }
        }
        if is_far_ahead(at_ms) {
            // The clock was set back. The group starts again, and its takeover goes back to the present.
            return Err(Lost);
        }
        self.take_accepted(state);
        let started = Instant::now();
        let which = if at_ms < state.alerts_from_ms { Which::Recording } else { self.all_rules() };
        let waits_since_ms = self.due_ms(state).max(self.answered_ms);
        let Round { mut evaluation, took, began_ms } = self.evaluate(state, at_ms, which).await?;
        // A group on an overloaded node is late each time, and must still come to change its alerts.
        let has_settled = state.evaluated_ms >= state.alerts_from_ms + self.cadence.settle_ms;
        if let Some(end_ms) = self.new_hole(state, if has_settled { began_ms - waits_since_ms } else { 0 }) {
            return self.bridge(saved, state, end_ms).await;
        }
        // This node may have been paused, and another one may own the group since.
        self.confirm().await?;
        let stored = self.store(state, &evaluation).await?;
        self.save(saved, &evaluation.state).await?;
        // This follows the save, because the registers would take a rule with an error for one without results.
        let failures = self.show_refusals(stored, &mut evaluation.state);

        let is_newest = self.times.after(at_ms) > began_ms;
        // An alert that is sent as of an old time could have expired on arrival. The wait for a place may take minutes.
        let is_fresh = is_newest && self.env.now_ms() - at_ms < self.lifetime_ms() / 4;
        let sent_ms = if is_fresh { at_ms } else { self.env.now_ms() };
        let due = Due::Since { previous_ms: state.evaluated_ms, retries: self.may_retry(state) };
        let last = Last { seconds: took.as_secs_f64(), samples: evaluation.samples.len() };
        drop(evaluation.samples);
        *state = Arc::new(evaluation.state);
        self.shown.set(state.clone());
        while unless_yielding(state, self.send(state, sent_ms, due)).await.is_none() {
            self.change(state, GroupState::make_room);
        }
        self.pace.note(started.elapsed(), is_newest, &self.times);
        self.shown.count(state, failures, last);
        Ok(())
    }

    /// Changes the state between two evaluations. Clients share it, so it is copied first.
    fn change(&self, state: &mut Arc<GroupState>, change: impl FnOnce(&mut GroupState)) {
        in_bulk(state.items(), || {
            change(Arc::make_mut(state));
            self.shown.set(state.clone());
        });
    }

    /// Charges the state to the tenant from now on.
    fn claimed(&self, mut state: GroupState) -> Arc<GroupState> {
        state.join(self.group.group.rules.len(), &self.env.state_pool(), &self.key.tenant);
        Arc::new(state)
    }

    /// Returns the number of rules that count as failed. A conflict is an error but no failure, as in Prometheus.
    fn show_refusals(&self, stored: Stored, state: &mut GroupState) -> usize {
        let refusals = stored.inspect_err(|error| show_failure(error, state)).unwrap_or_default();
        refusals.show(&self.key.tenant, state);
        let failures = state.rules.iter().filter(|rule| rule.error.is_some()).count();
        // An earlier owner or version of the group may have stored the results of the first time.
        if self.shown.counts().iterations > 0 {
            refusals.show_conflicts(&self.key.tenant, state);
        }
        failures
    }

    fn all_rules(&self) -> Which {
        Which::AfterHole { settle_ms: self.cadence.settle_ms }
    }

    /// The next evaluation time: the one after the last, unless that is too long ago. A group skips the times that it has missed
    /// if it takes longer than its interval, or too long for the times in a hole.
    fn next(&self, state: &GroupState) -> i64 {
        let (now_ms, interval_ms) = (self.env.now_ms(), self.times.interval_ms());
        let next_ms = self.times.after(state.evaluated_ms.max(now_ms - CATCH_UP_MS));
        let newest_ms = self.times.last(now_ms);
        let delays_alerts =
            next_ms < state.alerts_from_ms && now_ms - state.alerts_from_ms > interval_ms.max(HOLE_CATCH_UP_MS_MIN);
        if newest_ms <= next_ms || !(self.pace.skips() || delays_alerts) {
            return next_ms;
        }
        self.shown.count_missed(((newest_ms - next_ms) / interval_ms) as u64);
        newest_ms
    }

    /// Returns the state from which the group continues.
    async fn take_over(
        &mut self,
        saved: &mut Saved<G::Registers>,
        before: Option<GroupState>,
    ) -> Result<Arc<GroupState>, Lost> {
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
            self.env.pause().await;
        };
        if let Some(before) = before
            && kept.as_ref().is_none_or(|kept| kept.evaluated_ms <= before.evaluated_ms)
        {
            return Ok(self.claimed(before));
        }
        let newest_ms = self.times.last(self.env.now_ms());
        let Some(mut state) = kept else {
            let evaluated_ms = newest_ms - self.times.interval_ms();
            let state = GroupState { evaluated_ms, alerts_from_ms: self.first_scrapes_ms(), ..GroupState::default() };
            self.outages_from_ms = self.env.now_ms();
            // If this node dies within the first evaluation, the next owner begins with the same one, and not with a later one.
            self.save(saved, &state).await?;
            return Ok(self.claimed(state));
        };
        // The clock of this node may lag. A time that has been evaluated must not be evaluated again, because alerts may have
        // changed since. So the group waits, unless the last owner's clock was far ahead.
        if state.evaluated_ms - newest_ms > self.lag_ms_max {
            rewind(&mut state, newest_ms);
        }
        let evaluated_ms = state.evaluated_ms;
        let mut state = self.claimed(state);
        // Clients see the alerts from now on.
        self.shown.set(state.clone());
        // The last evaluation again, for what the registers do not have: annotations, and the series that may end now.
        let Round { evaluation: last, began_ms, .. } =
            self.evaluate(&mut state, evaluated_ms, self.all_rules()).await?;
        self.change(&mut state, |state| {
            complete(state, last.state);
            // The last owner may have had more room.
            state.make_room();
        });
        // A slow group is behind by up to two of its evaluations without any outage.
        let late_ms = began_ms - self.due_ms(&state) - 2 * self.ran.as_millis() as i64;
        if let Some(end_ms) = self.new_hole(&state, late_ms) {
            self.bridge(saved, &mut state, end_ms).await?;
        }
        Ok(state)
    }

    async fn restored(&self) -> trine_query::Result<Option<GroupState>> {
        restore::state(&self.group, &self.surroundings(), &self.times, self.env.now_ms()).await
    }

    fn surroundings(&self) -> Surroundings {
        self.env.surroundings(&self.key.tenant, &self.around, QUERY_TIMEOUT)
    }

    /// Evaluates the group once there is a place for it. Also returns the time that it took there.
    fn try_once<'a>(
        &'a self,
        state: &'a GroupState,
        at_ms: i64,
        which: Which,
    ) -> BoxFuture<'a, (Evaluation, Duration)> {
        let work = move || {
            let (placed, around) = (Instant::now(), self.surroundings());
            let group: &'a PlannedGroup = &self.group;
            async move {
                let evaluation = group.evaluate(state, at_ms, &around, which).await;
                let ran = placed.elapsed();
                self.env.charge(&self.key.tenant, &evaluation, ran);
                (evaluation, ran)
            }
            .boxed()
        };
        self.env.in_place(&self.key.tenant, self.ran, work)
    }

    /// Evaluates the group at a time. Repeats that while a shard is missing, because its absence would end alerts.
    async fn evaluate(&mut self, state: &mut Arc<GroupState>, at_ms: i64, which: Which) -> Result<Round, Lost> {
        self.env.note(&self.key.tenant, &self.group);
        let mut reminded_ms = self.env.now_ms();
        loop {
            let (started, began_ms) = (Instant::now(), self.env.now_ms());
            // The wait for a place may be long, and a smaller tenant must not wait with it.
            let tried = tokio::select! {
                biased;
                tried = unless_yielding(state, self.try_once(state, at_ms, which)) => tried,
                never = self.keep_alive(state) => never,
            };
            let Some((evaluation, ran)) = tried else {
                self.change(state, GroupState::make_room);
                continue;
            };
            if !evaluation.is_passing_failure || self.env.now_ms() - at_ms > CATCH_UP_MS {
                (self.answered_ms, self.ran) = (self.env.now_ms(), ran);
                return Ok(Round { evaluation, took: started.elapsed(), began_ms });
            }
            let errors = evaluation.state.rules.iter().filter_map(|rule| rule.error.as_deref());
            debug!(group = self.key.name, error = errors.clone().next(), "a group is evaluated again");
            self.shown.set_tried(GroupState { evaluated_ms: state.evaluated_ms, ..evaluation.state });
            self.remind(state, &mut reminded_ms).await?;
            self.env.pause().await;
        }
    }

    /// Writes the state for the next owner.
    async fn save(&self, saved: &mut Saved<G::Registers>, state: &GroupState) -> Result<(), Lost> {
        let mut reminded_ms = self.env.now_ms();
        loop {
            let turn = self.env.turn_to_write(&self.key.tenant).await;
            let written = saved.write(&self.group, state).await;
            drop(turn);
            match written {
                Ok(()) | Err(RegisterError::Level) => return Ok(()),
                Err(RegisterError::NotLeader | RegisterError::Changed { .. }) => return Err(Lost),
                Err(error @ RegisterError::Full) => {
                    warn!(group = self.key.name, %error, "the alerts of a group are not kept for the next owner");
                    return Ok(());
                }
                Err(error) => {
                    debug!(group = self.key.name, %error, "the state of a group is written again");
                    self.env.pause().await;
                    // A change may have arrived nevertheless.
                    match saved.read(&self.group).await {
                        Err(RegisterError::NotLeader) => return Err(Lost),
                        // Another owner has been here meanwhile.
                        Ok(Some(kept)) if kept.evaluated_ms > state.evaluated_ms => return Err(Lost),
                        _ => self.confirm().await?,
                    }
                    self.remind(state, &mut reminded_ms).await?;
                }
            }
        }
    }

    /// Returns once a majority has confirmed that this node leads the group's shard.
    async fn confirm(&self) -> Result<(), Lost> {
        if self.env.leads(self.shard).await { Ok(()) } else { Err(Lost) }
    }

    /// Stores the samples, and log lines about alerts. A sample that an earlier owner has stored at the same time stays.
    async fn store(&self, before: &GroupState, evaluation: &Evaluation) -> Result<Stored, Lost> {
        let (rules, after) = (&self.group.group.rules, &evaluation.state);
        let changes = Changes { key: &self.key, rules, before, after };
        let mut reminded_ms = self.env.now_ms();
        // Recorded results are worth waiting for. The series of alerts are not worth the next alert.
        let only_alerts = rules.iter().all(|rule| matches!(rule.kind, Kind::Alert(_)));
        let mut is_shown = false;
        // A group that is late still retries, or one refusal would cost the history of its alerts.
        let until_ms = self.times.after(after.evaluated_ms).max(reminded_ms + self.times.interval_ms() / 2);
        loop {
            let turn = self.env.turn_to_write(&self.key.tenant).await;
            let stored = self.env.store(evaluation, &changes).await;
            drop(turn);
            let error = match stored {
                Ok(refusals) => return Ok(Ok(refusals)),
                Err(error) => error,
            };
            match &error {
                WriteError::Invalid { .. } => {
                    warn!(group = self.key.name, %error, "the results of a group are refused");
                    return Ok(Err(error));
                }
                WriteError::Busy { .. } if only_alerts && self.env.now_ms() >= until_ms => return Ok(Err(error)),
                WriteError::Busy { .. } | WriteError::DiskFull { .. } if !is_shown => self.send_firing(after).await?,
                _ => {}
            }
            debug!(group = self.key.name, %error, "the results of a group are written again");
            if !std::mem::replace(&mut is_shown, true) {
                let mut tried = in_bulk(after.items(), || after.clone());
                show_failure(&error, &mut tried);
                self.shown.set_tried(GroupState { evaluated_ms: before.evaluated_ms, ..tried });
            }
            // A full disk must not silence the alert about it.
            self.remind(&evaluation.state, &mut reminded_ms).await?;
            self.env.pause().await;
        }
    }
}
