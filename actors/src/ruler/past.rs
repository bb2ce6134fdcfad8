//! Rules over past times: a backtest, which stores nothing. [`super::backfill`] stores the results.
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trine_query::rules::evaluate::{PlannedGroup, Surroundings};
use trine_query::rules::group::{Group, Language, Rule};
use trine_query::rules::past::report::Report;
use trine_query::rules::past::{Client, Past, PastGroup, Purpose, Recorded};
use trine_store::fair::{self, Claim, Limit};

use super::Ruler;
use super::key::{GroupKey, Source};
use super::times::Times;

/// Backtests and backfills that a node evaluates at a time. The reserve can be large, because their memory and CPU time come from
/// the pools of queries.
pub(super) const PLACES: Limit = Limit { capacity: 2, reserve: 14 };
/// Time for which a missing shard or a place is awaited.
const SHARD_PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two tries meanwhile.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Longest time that a query over many times may take.
const QUERY_PATIENCE: Duration = Duration::from_secs(300);

/// Refusal of a backtest, because this node evaluates enough of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the tenant has no free place for previews, backtests and backfills on this node; repeat the request after one has ended"
)]
pub struct TooMany;

/// Rules to evaluate over a past time.
#[derive(Clone, Debug)]
pub struct PastRules {
    pub tenant: Arc<str>,
    pub language: Language,
    pub groups: Vec<Group>,
    /// Unix ms, both possible.
    pub start_ms: i64,
    pub end_ms: i64,
}

/// A backtest that is being evaluated.
pub struct Backtest {
    past: Past,
    start_ms: i64,
    place: Place,
}

/// A place in the pool of previews. Its holder yields between two stretches, and goes on later.
pub(super) struct Place {
    claim: Claim,
    is_held: bool,
}

impl Place {
    /// Takes or keeps the place.
    fn hold(&mut self) -> Result<(), TooMany> {
        if self.claim.must_yield() {
            self.claim.give(1);
            self.claim.resume();
            self.is_held = false;
        }
        self.is_held = self.is_held || self.claim.take(1).is_ok();
        if self.is_held { Ok(()) } else { Err(TooMany) }
    }

    /// Polls for the place, because a pool has no queue and wakes no waiter. The wait holds no turn and no lock.
    /// A tenant's first place comes from the reserve, so it needs no wait while that lasts.
    async fn wait(&mut self) -> Result<(), TooMany> {
        if self.hold().is_ok() {
            return Ok(());
        }
        let began = Instant::now();
        while self.hold().is_err() && began.elapsed() < SHARD_PATIENCE {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.claim.pool().count_wait(self.claim.tenant(), began.elapsed());
        self.hold_or_refuse()
    }

    fn hold_or_refuse(&mut self) -> Result<(), TooMany> {
        self.hold().inspect_err(|_| self.claim.pool().count_refusals(self.claim.tenant(), 1))
    }
}

impl Backtest {
    /// Evaluates the next part. Returns the share that is done, from 0 to 1; `None` at the end.
    pub async fn advance(&mut self) -> trine_query::Result<Option<f64>> {
        Ok(advance(&mut self.past, &mut self.place).await?.map(|_| self.past.progress()))
    }

    pub fn report(self) -> Report {
        self.past.report(self.start_ms)
    }
}

/// Evaluates the next part, and waits for shards that have no leader for a moment.
pub(super) async fn advance(past: &mut Past, place: &mut Place) -> trine_query::Result<Option<Vec<Recorded>>> {
    place.wait().await.map_err(|error| trine_query::Error::Overloaded { reason: error.to_string() })?;
    let began = Instant::now();
    loop {
        match past.advance().await {
            Err(error) if error.is_passing() && began.elapsed() < SHARD_PATIENCE => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

impl Ruler {
    /// The places of each tenant's previews, backtests and backfills.
    pub(crate) fn previews_report(&self) -> fair::Report {
        self.past_places.report()
    }

    /// A place that is not taken yet.
    pub(super) fn past_place(&self, tenant: &Arc<str>) -> Place {
        Place { claim: self.past_places.claim(tenant), is_held: false }
    }

    /// Begins a backtest.
    pub(crate) fn backtest(&self, rules: PastRules, client: Option<Client>) -> Result<Backtest, TooMany> {
        let mut place = self.past_place(&rules.tenant);
        place.hold_or_refuse()?;
        let PastRules { start_ms, end_ms, .. } = rules;
        // An alert that fires at the start has pended before.
        let history_ms = rules.groups.iter().flat_map(|group| &group.rules).map(Rule::history_ms).max().unwrap_or(0);
        let groups = self.past_groups(&rules);
        let interval_ms = groups.iter().map(|group| group.interval_ms).max().unwrap_or(0);
        let mut first_ms = start_ms.saturating_sub_unsigned(history_ms).saturating_sub(interval_ms);
        let mut around = self.past_surroundings(&rules.tenant);
        let mut guard = None;
        if let Some(client) = client {
            first_ms = first_ms.max(client.oldest_ms);
            around = Surroundings { ctx: client.ctx, patience: client.timeout, ..around };
            guard = Some(client.guard);
        }
        let past =
            Past::new(groups, Arc::new(self.scatter.clone()), guard, around, Purpose::Backtest, (first_ms, end_ms));
        Ok(Backtest { past, start_ms, place })
    }

    /// Past times are ordinary queries. They have no claim to the slots and the memory of live rules.
    pub(super) fn past_surroundings(&self, tenant: &Arc<str>) -> Surroundings {
        let mut around = self.surroundings(tenant, &self.wanted.load().around, QUERY_PATIENCE);
        around.ctx.memory = self.context.budget.queries.account_for(tenant);
        around
    }

    /// The groups with their evaluation times. Those of a group of the same name that the cluster evaluates count, so that the
    /// results are the same.
    pub(super) fn past_groups(&self, rules: &PastRules) -> Vec<PastGroup> {
        let wanted = self.wanted.load();
        let group = |group: &Group| {
            let is_like = |(key, known): &(&GroupKey, &Arc<PlannedGroup>)| {
                *key.tenant == *rules.tenant && key.name == group.name && known.language == rules.language
            };
            let same = |known: &PlannedGroup| {
                known
                    .group
                    .rules
                    .iter()
                    .filter(|a| group.rules.iter().any(|b| a.name() == b.name() && a.expr == b.expr))
                    .count()
            };
            let known = wanted.groups.iter().filter(is_like).max_by_key(|(_, known)| same(known));
            let key = known.map(|(key, _)| key.clone()).unwrap_or_else(|| GroupKey {
                tenant: rules.tenant.clone(),
                source: Source::Api(rules.language, String::new()),
                name: group.name.clone(),
            });
            let of_known = known.and_then(|(_, known)| known.group.query_offset_ms);
            let group = Group { query_offset_ms: group.query_offset_ms.or(of_known), ..group.clone() };
            let times = Times::new(key.hash(), group.interval_ms.unwrap_or(wanted.around.interval_ms));
            PastGroup {
                planned: Arc::new(PlannedGroup::new(group, rules.language)),
                at_ms: times.after(0),
                interval_ms: times.interval_ms(),
            }
        };
        rules.groups.iter().map(group).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_preview_of_a_tenant_pauses_for_the_first_of_another() {
        let pool = fair::Pool::new(PLACES);
        let mut places =
            ["a", "a", "a", "b"].map(|tenant| Place { claim: pool.claim(&Arc::from(tenant)), is_held: false });
        assert_eq!(places.each_mut().map(|place| place.hold().is_ok()), [true, true, false, true]);
        assert_eq!(places.each_mut().map(|place| place.hold().is_ok()), [false, true, false, true]);
        let [mut paused, _running, _refused, other] = places;
        drop(other);
        assert_eq!((paused.hold(), pool.total()), (Ok(()), 2));
    }
}
