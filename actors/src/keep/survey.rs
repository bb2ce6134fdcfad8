//! The positions of all shards. Each node needs them, because its lines belong to the traces of any shard.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tonic::Status;
use trine_query::keep::Progress;
use trine_query::savings::KeepRule;

use super::position::Position;
use super::window::horizon_ms;
use super::{Copier, LOOK_EVERY, Place, pass, rule_ids, rules_of};
use crate::context::ask::Question;
use crate::host::clock::unix_ms;
use crate::jobs::Job;
use crate::jobs::cursor::Cursor;
use crate::meta::{MetaState, OperationState, decode, encode};
use crate::rpc::{Call, proto};
use crate::shard::Expiry;

/// Interval between two surveys while a rule is behind. There are none otherwise.
const ASK_EVERY: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which a rule reports data that it has left out.
const GAP_SHOWN_FOR: Duration = Duration::from_secs(24 * 3600);
const PROBLEM_CHARS_MAX: usize = 400;

/// A leader's account of one rule in one shard.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    position: Position,
    problem: Option<String>,
}

/// Asks a node for its [`Copier::reports`].
struct Positions;

#[async_trait]
impl Question for Positions {
    type Reply = Bytes;

    fn timeout(&self) -> Duration {
        TIMEOUT
    }

    async fn send(&self, mut call: Call) -> Result<Bytes, Status> {
        let request = proto::StepRequest { to: call.to, step: Bytes::new() };
        Ok(call.client.keeping(request).await?.into_inner().done)
    }
}

impl Copier {
    /// Tells `expiry` how far each rule has come.
    pub(super) async fn watch(self: Arc<Self>, expiry: Arc<Expiry>, job: Job) {
        let mut due = Instant::now();
        loop {
            sleep(LOOK_EVERY).await;
            self.forget();
            let horizon_ms = self.now_ms().map_or(i64::MAX, horizon_ms);
            // A known position in the future would let traces expire before their copy.
            let is_outdated = |until_ms| until_ms < horizon_ms || self.is_future(until_ms);
            if Instant::now() >= due && self.slowest().into_values().any(is_outdated) {
                due = Instant::now() + ASK_EVERY;
                self.survey().await;
            }
            expiry.copied_ms.store(Arc::new(self.slowest()));
            self.steer_passes().await;
            job.succeed();
        }
    }

    /// The position of each rule's slowest shard; 0 if one is unknown.
    fn slowest(&self) -> BTreeMap<u64, i64> {
        let meta = self.context.meta();
        let rules = rules_of(&meta).into_iter();
        rules.map(|(_, rule)| (rule.id, self.progress(&meta, rule).copied_until_ms.unwrap_or(0))).collect()
    }

    /// Forgets removed rules, and the failures in shards that have another leader.
    fn forget(&self) {
        let (rules, handles) = (rule_ids(&self.context.meta()), self.context.handles());
        let is_led = |shard: &u32| handles.get(shard).is_some_and(|handle| handle.group.is_leader());
        let mut state = self.state();
        state.troubles.retain(|(rule, shard), _| rules.contains(rule) && is_led(shard));
        state.gaps.retain(|_, (noted, _)| noted.elapsed() < GAP_SHOWN_FOR);
        state.reports.retain(|(rule, _), _| rules.contains(rule));
    }

    /// The encoded reports of the shards that this node leads. One shard of each rule names its problem.
    pub(crate) async fn reports(&self) -> Bytes {
        let rules = rule_ids(&self.context.meta());
        let (mut reports, mut named) = (Vec::<(Place, Report)>::new(), BTreeSet::new());
        for handle in self.led() {
            let saved = Cursor::<Position>::read_local(&handle).await.unwrap_or_default();
            let state = self.state();
            for rule in &rules {
                let place = (*rule, handle.shard);
                let problem = state.troubles.get(&place).and_then(|trouble| trouble.problem.as_ref());
                let problem = problem.or(state.gaps.get(rule).map(|(_, text)| text));
                let problem =
                    problem.filter(|_| named.insert(*rule)).map(|text| text.chars().take(PROBLEM_CHARS_MAX).collect());
                reports.push((
                    place,
                    Report { position: saved.get(rule).map(|cursor| cursor.position).unwrap_or_default(), problem },
                ));
            }
        }
        encode(&reports).into()
    }

    async fn ask(&self, node: u64) -> Option<Vec<(Place, Report)>> {
        let encoded = if node == self.context.node_id() {
            tokio::time::timeout(TIMEOUT, self.reports()).await.ok()?
        } else {
            self.context.ask(node, &Positions).await.ok()?
        };
        decode("positions of keep rules", &encoded).ok()
    }

    /// A silent node leaves the last positions of its shards, which can only be too early.
    async fn survey(&self) {
        let asks: Vec<_> = self.context.live().into_keys().map(|node| self.ask(node)).collect();
        let answers = join_all(asks).await;
        let mut state = self.state();
        for (place, report) in answers.into_iter().flatten().flatten() {
            let known = state.reports.entry(place).or_default();
            if report.position.until_ms >= known.position.until_ms || self.is_future(known.position.until_ms) {
                *known = report;
            }
        }
    }

    pub(super) fn progress(&self, meta: &MetaState, rule: &KeepRule) -> Progress {
        let (state, unknown) = (self.state(), Report::default());
        let reports = meta.shards.keys().map(|shard| state.reports.get(&(rule.id, *shard)).unwrap_or(&unknown));
        let done: f64 = reports.clone().map(|report| report.position.share_of(pass::end_ms(rule))).sum();
        let operation = pass::operation(meta, rule);
        let cancelled = operation
            .filter(|operation| operation.state == OperationState::Cancelled)
            .map(|_| "the pass was cancelled, so older traces may have no copy".to_owned());
        Progress {
            copied_until_ms: reports.clone().map(|report| report.position.until_ms).min().filter(|ms| *ms > 0),
            done: done / meta.shards.len().max(1) as f64,
            operation: operation.map(|operation| operation.id.clone()),
            problem: reports.filter_map(|report| report.problem.clone()).min().or(cancelled),
        }
    }

    /// The progress of a tenant's rules, by name. It is a few seconds old at most.
    pub(crate) fn progress_of(&self, tenant: &str) -> BTreeMap<String, Progress> {
        let meta = self.context.meta();
        let rules = meta.savings.of(tenant).into_iter().flat_map(|own| &own.keep);
        rules.map(|rule| (rule.name.clone(), self.progress(&meta, rule))).collect()
    }

    /// Tenant, name and delay in ms of each rule. No delay is longer than its rule exists.
    pub(crate) fn delays_ms(&self) -> Vec<(String, String, u64)> {
        let (meta, now_ms) = (self.context.meta(), unix_ms() as i64);
        let unknown_for_ms = now_ms - self.context.started_unix_ms as i64;
        let delays = rules_of(&meta).into_iter().map(|(tenant, rule)| {
            let behind_ms =
                self.progress(&meta, rule).copied_until_ms.map_or(unknown_for_ms, |ms| horizon_ms(now_ms) - ms);
            (tenant.to_owned(), rule.name.clone(), u64::try_from(behind_ms.min(now_ms - rule.created_ms)).unwrap_or(0))
        });
        delays.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_have_their_format() {
        let report = Report { position: Position { first_ms: 1, until_ms: 2 }, problem: Some("x".into()) };
        let reports: Vec<(Place, Report)> = vec![((7, 3), report)];
        assert!(encode(&reports).ends_with(b"\x01\x07\x03\x02\x04\x01\x01x"));
    }
}
