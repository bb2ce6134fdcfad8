//! What became of rules over a time.
use serde::{Deserialize, Serialize};
use trine_store::model::Labels;
use utoipa::ToSchema;

use super::query::Failed;
use crate::memory::text_bytes;
use crate::rules::alerts::{ActiveAlert, Alerts};
use crate::rules::evaluate::{GroupState, PlannedGroup};
use crate::rules::group::Kind;

/// What became of all groups.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
pub struct Report {
    pub start_ms: i64,
    pub end_ms: i64,
    pub groups: Vec<GroupReport>,
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
pub struct GroupReport {
    pub name: String,
    pub rules: Vec<RuleReport>,
}

/// What became of one rule.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
pub struct RuleReport {
    pub name: String,
    pub is_alert: bool,
    /// Times at which the rule had no result.
    pub failures: u64,
    /// The first error.
    #[schema(required)]
    pub error: Option<String>,
    /// By time.
    pub episodes: Vec<Episode>,
}

/// One alert from its beginning to its end. All times are Unix ms.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
pub struct Episode {
    pub labels: Vec<(String, String)>,
    /// Evaluation since which the expression held.
    pub active_ms: i64,
    /// Evaluation at which the alert fired; `None` if it only pended.
    #[schema(required)]
    pub fired_ms: Option<i64>,
    /// Evaluation at which it had ended; `None` if it goes on.
    #[schema(required)]
    pub ended_ms: Option<i64>,
}

impl Report {
    /// Estimated memory of its episodes.
    pub fn bytes(&self) -> u64 {
        self.groups.iter().flat_map(|group| &group.rules).flat_map(|rule| &rule.episodes).map(Episode::bytes).sum()
    }
}

impl Episode {
    /// Estimated memory.
    pub(super) fn bytes(&self) -> u64 {
        size_of::<Self>() as u64
            + self.labels.iter().map(|(name, value)| text_bytes(name) + text_bytes(value)).sum::<u64>()
    }

    fn of(labels: &Labels, alert: &ActiveAlert, ended_ms: Option<i64>) -> Self {
        Self {
            labels: labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            active_ms: alert.active_ms,
            fired_ms: alert.fired_ms,
            ended_ms,
        }
    }

    /// Alerts that an evaluation has ended.
    pub(super) fn ended<'a>(before: &'a Alerts, after: &'a Alerts, at_ms: i64) -> impl Iterator<Item = Self> + 'a {
        let is_active = |alert: &&ActiveAlert| alert.resolved_ms.is_none();
        before
            .iter()
            .filter(move |(labels, alert)| alert.resolved_ms.is_none() && after.get(labels).filter(is_active).is_none())
            .map(move |(labels, alert)| Self::of(labels, alert, Some(at_ms)))
    }
}

impl GroupReport {
    pub(super) fn of(planned: &PlannedGroup) -> Self {
        let rules = planned.group.rules.iter().map(|rule| RuleReport {
            name: rule.name().to_owned(),
            is_alert: matches!(rule.kind, Kind::Alert(_)),
            failures: 0,
            error: None,
            episodes: Vec::new(),
        });
        Self { name: planned.group.name.clone(), rules: rules.collect() }
    }

    /// Adds what happened in a stretch of time, by rule. Returns the number of alerts.
    pub(super) fn add(&mut self, episodes: Vec<Vec<Episode>>, failed: Vec<Failed>) -> usize {
        let mut count = 0;
        for ((rule, episodes), failed) in self.rules.iter_mut().zip(episodes).zip(failed) {
            count += episodes.len();
            rule.episodes.extend(episodes);
            rule.failures += failed.times.len() as u64;
            rule.error = rule.error.take().or(failed.error);
        }
        count
    }

    /// Adds the alerts that go on, and leaves out those that ended before `from_ms`.
    pub(super) fn finish(&mut self, state: &GroupState, from_ms: i64) {
        for (rule, state) in self.rules.iter_mut().zip(&state.rules) {
            let active = state.alerts.iter().filter(|(_, alert)| alert.resolved_ms.is_none());
            rule.episodes.extend(active.map(|(labels, alert)| Episode::of(labels, alert, None)));
            rule.episodes.retain(|episode| episode.ended_ms.is_none_or(|ended_ms| ended_ms > from_ms));
            rule.episodes.sort_by(|a, b| (a.active_ms, &a.labels).cmp(&(b.active_ms, &b.labels)));
        }
    }
}
