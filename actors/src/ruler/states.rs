//! States of groups: those on this node, and those that the other nodes report.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use async_trait::async_trait;
use tonic::Status;
use trine_query::aside;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::{GroupState, PlannedGroup};
use trine_query::rules::status::{GroupStatus, RuleStates};
use trine_store::fair::Report;

use super::Ruler;
use super::key::GroupKey;
use crate::context::ask::Question;
use crate::rpc::{Call, proto};

/// Groups without an owner that a warning names.
const NAMED_MAX: usize = 5;
/// Usual length of an alert in the answer of another node.
const ALERT_JSON_BYTES: usize = 200;

/// State of a group that this node evaluates, as clients see it.
pub struct Shown {
    group: Arc<PlannedGroup>,
    state: ArcSwap<GroupState>,
    /// State with the errors of an evaluation or a write that is being repeated.
    tried: ArcSwapOption<GroupState>,
    counts: Mutex<GroupCounts>,
    evaluations: AtomicU64,
    sending: Arc<()>,
}

/// Counts of a group that this node evaluates.
#[derive(Clone, Debug)]
pub struct RuledGroup {
    /// Path of the rule file, or namespace.
    pub file: String,
    pub name: String,
    pub interval_ms: u64,
    pub rules: usize,
    pub counts: GroupCounts,
}

/// Counts of a group on this node, since the node owns the group.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupCounts {
    pub iterations: u64,
    pub evaluations: u64,
    pub failures: u64,
    /// Evaluation times that were skipped.
    pub missed: u64,
    /// Unix ms of the last evaluation.
    pub evaluated_ms: i64,
    pub last: Last,
    /// Whether Alertmanagers have yet to answer for alerts of the group.
    pub is_sending: bool,
}

/// The last evaluation of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct Last {
    pub seconds: f64,
    pub samples: usize,
}

impl Shown {
    pub(super) fn new(group: Arc<PlannedGroup>, state: GroupState) -> Self {
        let (state, evaluations) = (ArcSwap::from_pointee(state), AtomicU64::new(0));
        let (tried, sending) = (ArcSwapOption::empty(), Arc::default());
        Self { group, state, tried, counts: Mutex::default(), evaluations, sending }
    }

    pub(super) fn set(&self, state: Arc<GroupState>) {
        let before = (self.state.swap(state), self.tried.swap(None));
        in_bulk(before.0.items(), || drop(before));
    }

    /// Notes the errors of an evaluation that is repeated now.
    pub(super) fn set_tried(&self, state: GroupState) {
        in_bulk(state.items(), || self.tried.store(Some(Arc::new(state))));
    }

    /// The state as clients see it.
    fn visible(&self) -> Arc<GroupState> {
        self.tried.load_full().unwrap_or_else(|| self.state.load_full())
    }

    pub(super) fn state(&self) -> Arc<GroupState> {
        self.state.load_full()
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, GroupCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts evaluation times that were skipped.
    pub(super) fn count_missed(&self, missed: u64) {
        self.counts().missed += missed;
    }

    /// Counts a request to the Alertmanagers as in progress until the value is dropped.
    pub(super) fn sending(&self) -> Arc<()> {
        self.sending.clone()
    }

    /// Requests that the Alertmanagers have yet to answer.
    pub(super) fn unanswered(&self) -> usize {
        Arc::strong_count(&self.sending) - 1
    }

    pub(super) fn count(&self, state: &GroupState, failures: usize, last: Last) {
        self.evaluations.fetch_add(1, Ordering::Relaxed);
        let mut counts = self.counts();
        counts.iterations += 1;
        counts.evaluations += state.rules.len() as u64;
        counts.failures += failures as u64;
        counts.last = last;
        counts.evaluated_ms = state.evaluated_ms;
    }

    /// The state for another version of the group; `None` before the first evaluation.
    pub(super) fn carried(&self, next: &PlannedGroup, group: &PlannedGroup) -> Option<GroupState> {
        let state = self.state.load();
        (self.evaluations.load(Ordering::Relaxed) > 0).then(|| in_bulk(state.items(), || next.continued(group, &state)))
    }
}

impl Ruler {
    /// States of a tenant's groups on this node.
    pub(crate) fn own_states(&self, tenant: &str) -> Vec<GroupStatus> {
        let interval_ms = self.wanted.load().around.interval_ms;
        // Other tenants need the lock while the alerts are copied.
        let mut groups = Vec::new();
        for (key, shown) in self.shown().iter().filter(|(key, _)| *key.tenant == *tenant) {
            groups.push((key.file().to_owned(), shown.group.clone(), shown.visible()));
        }
        let items = groups.iter().map(|(_, _, state)| state.rules.len() + state.items()).sum();
        in_bulk(items, || {
            groups.into_iter().map(|(file, group, state)| group.status(&file, &state, interval_ms)).collect()
        })
    }

    /// The same as JSON, for another node.
    pub(crate) fn own_states_json(&self, tenant: &str) -> serde_json::Result<Vec<u8>> {
        let groups = self.own_states(tenant);
        let rules = groups.iter().flat_map(|group| &group.rules);
        let items = rules.map(|rule| 1 + rule.alerting.as_ref().map_or(0, |rule| rule.alerts.len())).sum();
        in_bulk(items, move || serde_json::to_vec(&groups))
    }

    /// The pool `rule_slots`, in groups that are being evaluated.
    pub(crate) fn places_report(&self) -> Report {
        self.lanes.report()
    }

    /// The pool `alerts`, in bytes.
    pub(crate) fn alerts_report(&self) -> Report {
        self.context.budget.rules.report()
    }

    /// The pool `alert_queue`, in alerts.
    pub(crate) fn queue_report(&self) -> Report {
        self.notifier.report()
    }

    /// Counts of all groups on this node, by file and name.
    pub(crate) fn counts(&self) -> Vec<RuledGroup> {
        let interval_ms = self.wanted.load().around.interval_ms;
        let count = |(key, shown): (&GroupKey, &Arc<Shown>)| RuledGroup {
            file: key.file().to_owned(),
            name: key.name.clone(),
            interval_ms: shown.group.group.interval_ms.unwrap_or(interval_ms),
            rules: shown.group.group.rules.len(),
            counts: GroupCounts { is_sending: shown.unanswered() > 0, ..*shown.counts() },
        };
        self.shown().iter().map(count).collect()
    }

    /// States of a tenant's groups on all nodes, by file and name. A group that no node evaluates has no state yet.
    pub(crate) async fn states(&self, tenant: &str) -> RuleStates {
        let (context, wanted) = (&self.context, self.wanted.load_full());
        let request = proto::RulesRequest { to: None, tenant: tenant.to_owned() };
        let mut out = RuleStates { groups: self.own_states(tenant), warnings: Vec::new() };
        for (node, answer) in context.ask_each(context.live_others(), &request).await {
            match answer {
                Ok(groups) => out.groups.extend(groups),
                Err(error) => {
                    let name = context.node_name(node);
                    out.warnings
                        .push(format!("rules that node {name} evaluates are missing from this answer: {error}"));
                }
            }
        }
        // The caller sorts, renders and frees the alerts.
        aside::weigh_without_turn(out.groups.iter().map(GroupStatus::alerts_bytes).sum()).await;
        let known: BTreeSet<(&str, &str)> = out.groups.iter().map(|g| (g.file.as_str(), g.name.as_str())).collect();
        let unowned: BTreeMap<&GroupKey, &Arc<PlannedGroup>> = wanted
            .groups
            .iter()
            .filter(|(key, _)| *key.tenant == *tenant && !known.contains(&(key.file(), key.name.as_str())))
            .collect();
        let without = GroupState::default();
        let unowned =
            unowned.into_iter().map(|(key, group)| group.status(key.file(), &without, wanted.around.interval_ms));
        let unowned: Vec<GroupStatus> = unowned.collect();
        if !unowned.is_empty() {
            let names: Vec<String> = unowned.iter().take(NAMED_MAX).map(|group| format!("{:?}", group.name)).collect();
            let more = if unowned.len() > NAMED_MAX { " and others" } else { "" };
            let names = names.join(", ");
            out.warnings.push(format!(
                "alerts of the groups {names}{more} are missing, because no node evaluates them right now"
            ));
        }
        out.groups.extend(unowned);
        // While a group moves, two nodes may show it.
        out.groups.sort_by(|a, b| {
            (&a.file, &a.name, a.language)
                .cmp(&(&b.file, &b.name, b.language))
                .then(b.last_evaluation_ms.cmp(&a.last_evaluation_ms))
        });
        out.groups
            .dedup_by(|next, kept| (&next.file, &next.name, next.language) == (&kept.file, &kept.name, kept.language));
        out
    }
}

#[async_trait]
impl Question for proto::RulesRequest {
    type Reply = Vec<GroupStatus>;

    async fn send(&self, mut call: Call) -> Result<Self::Reply, Status> {
        let request = Self { to: call.to, tenant: self.tenant.clone() };
        let reply = call.client.rules(request).await?.into_inner();
        in_bulk(reply.groups.len() / ALERT_JSON_BYTES, || serde_json::from_slice::<Self::Reply>(&reply.groups))
            .map_err(|error| Status::data_loss(format!("states of rules: {error}")))
    }
}
