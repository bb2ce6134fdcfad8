//! Rules over past times: a backtest, which stores nothing. [`super::backfill`] stores the results.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use trine_query::rules::evaluate::PlannedGroup;
use trine_query::rules::group::{Group, Kind, Language};
use trine_query::rules::past::report::Report;
use trine_query::rules::past::{Past, PastGroup, Purpose, Recorded};

use super::Ruler;
use super::key::{GroupKey, Source};
use super::times::Times;

/// Backtests and backfills that a node evaluates at a time.
pub(super) const AT_ONCE: usize = 2;
/// Time for which a missing shard is awaited.
const SHARD_PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two tries meanwhile.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Longest time that a query over many times may take.
const QUERY_PATIENCE: Duration = Duration::from_secs(300);

/// Refusal of a backtest, because this node evaluates enough of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node evaluates {AT_ONCE} backtests or backfills already; repeat the request later")]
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
    _place: OwnedSemaphorePermit,
}

impl Backtest {
    /// Evaluates the next part. Returns the share that is done, from 0 to 1; `None` at the end.
    pub async fn advance(&mut self) -> trine_query::Result<Option<f64>> {
        Ok(advance(&mut self.past).await?.map(|_| self.past.progress()))
    }

    pub fn report(self) -> Report {
        self.past.report(self.start_ms)
    }
}

/// Evaluates the next part, and waits for shards that have no leader for a moment.
pub(super) async fn advance(past: &mut Past) -> trine_query::Result<Option<Vec<Recorded>>> {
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
    /// Begins a backtest.
    pub(crate) fn backtest(&self, rules: PastRules) -> Result<Backtest, TooMany> {
        let place = self.past_places.clone().try_acquire_owned().map_err(|_| TooMany)?;
        let PastRules { start_ms, end_ms, .. } = rules;
        // An alert that fires at the start has pended before.
        let kinds = rules.groups.iter().flat_map(|group| &group.rules).map(|rule| &rule.kind);
        let pends_ms = |kind: &Kind| match kind {
            Kind::Record(_) => 0,
            Kind::Alert(alert) => alert.for_ms.saturating_add(alert.keep_firing_for_ms) as i64,
        };
        let groups = self.past_groups(&rules);
        let interval_ms = groups.iter().map(|group| group.interval_ms).max().unwrap_or(0);
        let before_ms = kinds.map(pends_ms).max().unwrap_or(0).saturating_add(interval_ms);
        let past = self.past(&rules.tenant, groups, Purpose::Backtest, (start_ms.saturating_sub(before_ms), end_ms));
        Ok(Backtest { past, start_ms, _place: place })
    }

    pub(super) fn past(&self, tenant: &Arc<str>, groups: Vec<PastGroup>, purpose: Purpose, times: (i64, i64)) -> Past {
        let around = self.surroundings(tenant, &self.wanted.load().around, QUERY_PATIENCE);
        Past::new(groups, Arc::new(self.scatter.clone()), around, purpose, times)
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
