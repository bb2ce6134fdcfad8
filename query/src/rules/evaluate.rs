//! Evaluates a group at one time.
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use trine_store::codec::put_bytes;
use trine_store::model::Labels;

use super::Sample;
use super::alerts::{self, Alerts, Found, Refused};
use super::bulk::in_bulk;
use super::charge::{NoRoom, StateCharge, alert_bytes, state_bytes};
use super::expression::{self, Element};
use super::group::{Alert, Group, Kind, Language, Rule};
use super::hold::{self, Hold};
use super::overlay::Overlay;
use super::packed::Packed;
use super::status::{AlertingStatus, GroupStatus, Health, RuleStatus};
use super::waves::waves;
use crate::error::Error;
use crate::go::template::{self, AlertScope, Queries, QuerySample};
use crate::memory::Account;
use crate::panics;
use crate::scatter::QueryContext;
use crate::stop::{Stop, off_thread};

pub use state::{GroupState, RuleState};

/// Rules of a group that are evaluated at once.
pub(super) const RULES_AT_ONCE: usize = 4;
/// Alerts of a rule whose templates take less time than a change of thread is worth.
const INLINE_ALERTS_MAX: usize = 32;
/// Error of a recording rule whose series cannot be told apart.
pub(super) const SAME_LABELS: &str = "vector contains metrics with the same labelset after applying rule labels";

/// A group that is ready for evaluation.
#[derive(Clone, Debug)]
pub struct PlannedGroup {
    pub language: Language,
    pub group: Group,
    pub(super) waves: Vec<Vec<usize>>,
    /// Normal forms of the expressions, by rule.
    queries: Vec<String>,
    /// Time for which a hole in the data changes the result, by rule. `None` for a rule that reads no data.
    ranges_ms: Vec<Option<i64>>,
}

/// Everything besides the group that an evaluation depends on.
#[derive(Clone)]
pub struct Surroundings {
    /// Strict, because a missing shard would end alerts.
    pub ctx: QueryContext,
    /// Time that each query may take.
    pub patience: Duration,
    pub overlay: Arc<Overlay>,
    pub external_labels: Arc<BTreeMap<String, String>>,
    pub external_url: Arc<str>,
    /// Account for the states of rules. A rule whose state does not fit fails.
    pub state_memory: Account,
}

impl Surroundings {
    /// The context of a query that begins now.
    pub fn query(&self) -> QueryContext {
        // A query that hangs must not hold up the others of its group.
        let deadline = tokio::time::Instant::now().into_std() + self.patience;
        QueryContext { deadline, ..self.ctx.clone() }
    }
}

/// Rules that an evaluation is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    All,
    /// All rules. Alerts wait for the data that arrive within this time after [`GroupState::alerts_from_ms`].
    AfterHole {
        settle_ms: i64,
    },
    Recording,
}

impl Which {
    pub(super) fn has(self, rule: &Rule) -> bool {
        self != Self::Recording || matches!(rule.kind, Kind::Record(_))
    }
}

/// Outcome of one evaluation.
#[derive(Clone, Debug)]
pub struct Evaluation {
    pub state: GroupState,
    /// Samples to store, in the order of the rules.
    pub samples: Vec<Sample>,
    /// Whether a rule failed that may succeed a moment later, such as for a missing shard.
    pub is_passing_failure: bool,
}

impl PlannedGroup {
    pub fn new(group: Group, language: Language) -> Self {
        let waves = waves(&group, language);
        let queries = group.rules.iter().map(|rule| expression::normal(language, &rule.expr)).collect();
        let ranges_ms = hold::ranges_ms(&group, language);
        Self { language, group, waves, queries, ranges_ms }
    }

    /// Evaluates rules at a time. The state of a rule that fails or is left out stays as it was, but a rule with more
    /// alerts than its limit forgets them.
    pub async fn evaluate(
        &self,
        state: &GroupState,
        evaluation_ms: i64,
        around: &Surroundings,
        which: Which,
    ) -> Evaluation {
        let time_ms = evaluation_ms - self.group.query_offset_ms.unwrap_or(0) as i64;
        let mut outcomes: Vec<Option<Outcome>> = self.group.rules.iter().map(|_| None).collect();
        let unknown = RuleState::default();
        for (number, wave) in self.waves.iter().enumerate() {
            let mut evaluating: Vec<BoxFuture<'_, (usize, Outcome)>> = Vec::with_capacity(wave.len());
            for &position in wave.iter().filter(|position| which.has(&self.group.rules[**position])) {
                let before = state.rules.get(position).unwrap_or(&unknown);
                let hold = match (which, self.ranges_ms[position]) {
                    (Which::AfterHole { settle_ms }, Some(range_ms)) => {
                        Hold::after_hole(state.alerts_from_ms, time_ms, settle_ms, range_ms)
                    }
                    _ => Hold::NONE,
                };
                let rule = self.rule(position, before, (evaluation_ms, time_ms), hold, around);
                evaluating.push(Box::pin(async move { (position, rule.await) }));
            }
            let done: Vec<(usize, Outcome)> = stream::iter(evaluating).buffer_unordered(RULES_AT_ONCE).collect().await;
            // The overlay of a live group ends with its evaluation.
            let is_read = number + 1 < self.waves.len() || !around.ctx.memory.is_for_rules();
            for (position, outcome) in done {
                if is_read {
                    in_bulk(outcome.samples.len(), || around.overlay.add(outcome.samples.iter().cloned()));
                }
                outcomes[position] = Some(outcome);
            }
        }
        let samples: usize = outcomes.iter().flatten().map(|outcome| outcome.samples.len()).sum();
        in_bulk(samples.max(state.items()), || Self::joined(state, evaluation_ms, outcomes))
    }

    /// The outcome of a group from those of its rules. A rule without one keeps its state.
    fn joined(state: &GroupState, evaluation_ms: i64, outcomes: Vec<Option<Outcome>>) -> Evaluation {
        let mut out = Evaluation {
            state: GroupState {
                evaluated_ms: evaluation_ms,
                rules: Vec::with_capacity(outcomes.len()),
                alerts_from_ms: state.alerts_from_ms,
            },
            samples: Vec::new(),
            is_passing_failure: false,
        };
        for (position, outcome) in outcomes.into_iter().enumerate() {
            let Some(outcome) = outcome else {
                out.state.rules.push(state.rules.get(position).cloned().unwrap_or_default());
                continue;
            };
            out.state.rules.push(outcome.state);
            out.samples.extend(outcome.samples);
            out.is_passing_failure |= outcome.is_passing_failure;
        }
        // A series that moved from one rule to another has not ended.
        if out.samples.iter().any(Sample::is_stale) {
            let written: BTreeSet<&Labels> = out.state.rules.iter().flat_map(|rule| &rule.written).collect();
            out.samples.retain(|sample| !sample.is_stale() || !written.contains(&sample.labels));
        }
        out
    }

    /// Names by which rules are recognised in another version of the group: a hash of kind, name and labels, and a number
    /// for rules with the same hash.
    pub fn identities(&self) -> Vec<(u64, u64)> {
        let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
        let identity = |rule: &Rule| {
            let labels: BTreeMap<&str, &str> = self.labels_of(rule).collect();
            let mut bytes = vec![u8::from(matches!(rule.kind, Kind::Alert(_)))];
            put_bytes(&mut bytes, rule.name().as_bytes());
            for text in labels.into_iter().flat_map(|(name, value)| [name, value]) {
                put_bytes(&mut bytes, text.as_bytes());
            }
            let hash = xxhash_rust::xxh64::xxh64(&bytes, 0);
            (hash, *seen.entry(hash).and_modify(|number| *number += 1).or_insert(0))
        };
        self.group.rules.iter().map(identity).collect()
    }

    /// The state that `before`, an earlier version of the group, has left. Rules of the same name and labels continue. The
    /// series of the others end with the next evaluation.
    pub fn continued(&self, before: &Self, state: &GroupState) -> GroupState {
        let mut left: BTreeMap<(u64, u64), &RuleState> = before.identities().into_iter().zip(&state.rules).collect();
        let known = self.identities().into_iter().map(|identity| left.remove(&identity));
        let mut rules: Vec<RuleState> = known.map(|rule| rule.cloned().unwrap_or_default()).collect();
        if let Some(first) = rules.first_mut() {
            first.written.extend(left.into_values().flat_map(|state| state.written.iter().cloned()));
        }
        GroupState { evaluated_ms: state.evaluated_ms, rules, alerts_from_ms: state.alerts_from_ms }
    }

    async fn rule(
        &self,
        position: usize,
        before: &RuleState,
        (evaluation_ms, time_ms): (i64, i64),
        hold: Hold,
        around: &Surroundings,
    ) -> Outcome {
        let rule = &self.group.rules[position];
        #[expect(clippy::disallowed_methods, reason = "clients see how long a rule takes")]
        let started = Instant::now();
        let mut charge = before.charge.clone();
        charge.open(&around.state_memory);
        let results = self.results(rule, before, &charge, (evaluation_ms, time_ms), hold, around);
        let results = panics::contain_async(results).await;
        let results = results.unwrap_or_else(|panicked| Err(Failure::lasting(panicked.to_string())));
        let items = before.items().max(results.as_ref().map_or(0, |(samples, _)| samples.len()));
        let mut outcome = in_bulk(items, || {
            let outcome = results.and_then(|(samples, alerts)| Outcome::new(before, &charge, samples, alerts, time_ms));
            outcome.unwrap_or_else(|failure| Outcome::failed(before, charge, failure))
        });
        outcome.state.elapsed_s = started.elapsed().as_secs_f64();
        outcome
    }

    /// The samples of a rule, and its alerts.
    async fn results(
        &self,
        rule: &Rule,
        before: &RuleState,
        charge: &StateCharge,
        (evaluation_ms, time_ms): (i64, i64),
        hold: Hold,
        around: &Surroundings,
    ) -> Result<(Vec<Sample>, Alerts), Failure> {
        panics::provoke("rule", rule.expr.as_bytes());
        let found = self.elements(rule, time_ms, around).await?;
        match &rule.kind {
            Kind::Record(name) => {
                Ok((in_bulk(found.len(), || self.recorded(name, rule, found, time_ms))?, Alerts::new()))
            }
            Kind::Alert(alert) => {
                // Far too many alerts fail here, before any template is expanded.
                charge.grow_to(found.iter().map(|element| alert_bytes(&element.labels, &BTreeMap::new())).sum())?;
                let found = self.expanded(alert, rule, found, time_ms, around, charge.clone()).await?;
                in_bulk(found.len().max(before.items()), || {
                    let known = before.continuing(&found, hold);
                    let alerts = alerts::advance(&known, found, alert, self.group.limit, evaluation_ms, hold)?;
                    Ok((series_of(&alert.name, &alerts, time_ms), alerts))
                })
            }
        }
    }

    /// The result of a rule's expression.
    async fn elements(&self, rule: &Rule, time_ms: i64, around: &Surroundings) -> Result<Vec<Element>, Error> {
        let overlay = around.overlay.clone();
        let (language, expr) = (self.language, rule.expr.clone());
        let ctx = around.query();
        let asking: BoxFuture<'static, Result<Vec<Element>, Error>> =
            Box::pin(async move { expression::evaluate(language, &overlay, &ctx, &expr, time_ms).await });
        let memory = &around.ctx.memory;
        if !memory.is_for_rules() {
            return asking.await;
        }
        let mut asking = pin!(crate::aside::run(asking));
        // A query that waits for a shard would not notice that another tenant needs its memory.
        poll_fn(|context| match asking.as_mut().poll(context) {
            Poll::Pending => memory.poll_yield(context).map(|()| Err(Error::Memory(memory.refusal()))),
            ready => ready,
        })
        .await
    }

    fn recorded(&self, name: &str, rule: &Rule, found: Vec<Element>, time_ms: i64) -> Result<Vec<Sample>, Failure> {
        if let Some(message) = self.beyond_limit(found.len()) {
            return Err(Failure::lasting(message));
        }
        let own = self.labels_of(rule).chain([("__name__", name)]);
        let own: BTreeMap<&str, &str> = own.collect();
        let mut seen = hashbrown::HashSet::with_capacity(found.len());
        let mut out = Vec::with_capacity(found.len());
        for Element { labels, value, histogram } in found {
            let labels = with_labels(&labels, &own);
            if !seen.insert(labels.clone()) {
                return Err(Failure::lasting(SAME_LABELS.to_owned()));
            }
            out.push(Sample { labels, time_ms, value, histogram });
        }
        Ok(out)
    }

    /// The error of a recording rule with more series than its group allows.
    pub(super) fn beyond_limit(&self, series: usize) -> Option<String> {
        let limit = self.group.limit;
        (limit > 0 && series > limit).then(|| format!("exceeded limit of {limit} with {series} series"))
    }

    /// Labels that a rule sets: those of its group, unless it has its own.
    pub(super) fn labels_of<'r>(&'r self, rule: &'r Rule) -> impl Iterator<Item = (&'r str, &'r str)> {
        self.group.labels.iter().chain(&rule.labels).map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The elements of an alert with its labels and annotations. `charge` grows with each of them.
    pub(super) async fn expanded(
        &self,
        alert: &Alert,
        rule: &Rule,
        found: Vec<Element>,
        time_ms: i64,
        around: &Surroundings,
        charge: StateCharge,
    ) -> Result<Vec<Found>, Failure> {
        if found.is_empty() {
            return Ok(Vec::new());
        }
        let labels: BTreeMap<String, String> =
            self.labels_of(rule).map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let texts = Texts { name: alert.name.clone(), labels, annotations: alert.annotations.clone() };
        let ctx = around.query();
        let stop = Stop::at(ctx.deadline);
        let _waiting = stop.on_drop();
        // Rules at past times choose their thread themselves.
        let is_live = ctx.memory.is_for_rules();
        let is_heavy = is_live && (found.len() > INLINE_ALERTS_MAX || texts.may_loop());
        let around = around.clone();
        let expand = move |runtime: Option<tokio::runtime::Handle>| -> Result<Vec<Found>, Failure> {
            let queries = Asker { around: &around, runtime, time_ms, passing: Mutex::default() };
            let mut out = Vec::with_capacity(found.len());
            let mut bytes = 0;
            for element in found {
                if is_live || queries.runtime.is_some() {
                    stop.check()?;
                }
                let one = texts.expand(&element, &queries);
                bytes += alert_bytes(&one.labels, &one.annotations);
                charge.grow_to(bytes)?;
                out.push(one);
            }
            let passing = queries.passing.into_inner().unwrap_or_else(PoisonError::into_inner);
            // A label with the text of such an error would be another alert.
            passing.map_or(Ok(out), |message| Err(Failure { message, cause: Cause::Passing }))
        };
        // The function `query` waits for the shards, which a thread that serves others must not do.
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) if self.asks(rule, alert) => {
                let waiting = runtime.clone();
                let expanding = runtime.spawn_blocking(move || expand(Some(waiting)));
                expanding.await.map_err(|error| Failure::lasting(format!("expand templates: {error}")))?
            }
            _ if is_heavy => off_thread(&ctx, move || panics::contain(|| expand(None)).map_err(Error::from)).await?,
            _ => expand(None),
        }
    }

    /// Whether a template of the rule may evaluate expressions.
    fn asks(&self, rule: &Rule, alert: &Alert) -> bool {
        let mut texts = self.group.labels.values().chain(rule.labels.values()).chain(alert.annotations.values());
        texts.any(|text| text.contains("query"))
    }

    /// The state as clients see it. `interval_ms` is that of groups without their own.
    pub fn status(&self, file: &str, state: &GroupState, interval_ms: u64) -> GroupStatus {
        let unknown = RuleState::default();
        let rules = self.group.rules.iter().enumerate().map(|(position, rule)| {
            let state_of_rule = state.rules.get(position).unwrap_or(&unknown);
            let labels = self.labels_of(rule).map(|(name, value)| (name.to_owned(), value.to_owned()));
            RuleStatus {
                name: rule.name().to_owned(),
                query: self.queries[position].clone(),
                labels: labels.collect(),
                health: state_of_rule.health,
                last_error: state_of_rule.error.clone(),
                evaluation_s: state_of_rule.elapsed_s,
                last_evaluation_ms: if state_of_rule.health == Health::Unknown { 0 } else { state.evaluated_ms },
                alerting: match &rule.kind {
                    Kind::Record(_) => None,
                    Kind::Alert(alert) => Some(alerting(alert, state_of_rule)),
                },
            }
        });
        GroupStatus {
            language: self.language,
            file: file.to_owned(),
            name: self.group.name.clone(),
            interval_ms: self.group.interval_ms.unwrap_or(interval_ms),
            limit: self.group.limit,
            evaluation_s: state.rules.iter().map(|rule| rule.elapsed_s).sum(),
            last_evaluation_ms: state.evaluated_ms,
            rules: rules.collect(),
        }
    }
}

fn alerting(alert: &Alert, state: &RuleState) -> AlertingStatus {
    let active = state.alerts.iter().filter(|(_, alert)| alert.resolved_ms.is_none());
    let alerts: Vec<_> = active.map(|(labels, alert)| alert.status(labels)).collect();
    let furthest = alerts
        .iter()
        .map(|alert| alert.state)
        .max()
        .or(state.packed.furthest())
        .unwrap_or(super::status::AlertState::Inactive);
    AlertingStatus {
        state: (state.health != Health::Unknown).then_some(furthest),
        for_ms: alert.for_ms,
        keep_firing_for_ms: alert.keep_firing_for_ms,
        annotations: alert.annotations.clone(),
        alerts,
    }
}

/// Outcome of one rule.
struct Outcome {
    state: RuleState,
    samples: Vec<Sample>,
    is_passing_failure: bool,
}

impl Outcome {
    /// The outcome of a rule with results, if they fit into the memory.
    fn new(
        before: &RuleState,
        charge: &StateCharge,
        mut samples: Vec<Sample>,
        alerts: Alerts,
        time_ms: i64,
    ) -> Result<Self, Failure> {
        let written: BTreeSet<Labels> = samples.iter().map(|sample| sample.labels.clone()).collect();
        let bytes = state_bytes(&alerts, &written);
        // Alerts from another owner may never have fitted, and must still be able to end.
        if let Err(error) = charge.grow_to(bytes)
            && bytes > before.bytes()
        {
            return Err(error.into());
        }
        charge.shrink_to(bytes);
        samples.extend(before.written.difference(&written).map(|labels| Sample::stale(labels.clone(), time_ms)));
        let state = RuleState { alerts, written, health: Health::Ok, charge: charge.clone(), ..RuleState::default() };
        Ok(Self { state, samples, is_passing_failure: false })
    }

    fn failed(before: &RuleState, charge: StateCharge, Failure { message, cause }: Failure) -> Self {
        let mut state = RuleState { charge, ..before.clone() };
        if cause == Cause::AlertLimit {
            state.alerts.clear();
            state.packed = Packed::default();
        }
        state.charge.shrink_to(state.bytes());
        state.fail(message);
        Self { state, samples: Vec::new(), is_passing_failure: cause == Cause::Passing }
    }
}

/// Reason for a rule without results.
pub(super) struct Failure {
    pub(super) message: String,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The rule may succeed a moment later.
    Passing,
    Lasting,
    /// The rule has more alerts than its limit, and forgets them.
    AlertLimit,
}

impl Failure {
    fn lasting(message: String) -> Self {
        Self { message, cause: Cause::Lasting }
    }
}

impl From<NoRoom> for Failure {
    fn from(error: NoRoom) -> Self {
        Self { message: error.to_string(), cause: if error.is_passing { Cause::Passing } else { Cause::Lasting } }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { message: error.to_string(), cause: if error.is_passing() { Cause::Passing } else { Cause::Lasting } }
    }
}

impl From<Refused> for Failure {
    fn from(error: Refused) -> Self {
        let cause = match error {
            Refused::SameLabels => Cause::Lasting,
            Refused::Limit { .. } => Cause::AlertLimit,
        };
        Self { message: error.to_string(), cause }
    }
}

/// The labels with others set; an empty value removes a label.
pub(super) fn with_labels(labels: &Labels, own: &BTreeMap<&str, &str>) -> Labels {
    own.iter().fold(labels.clone(), |labels, (name, value)| labels.with(name, value))
}

/// The series `ALERTS` and `ALERTS_FOR_STATE` of pending and firing alerts.
pub(super) fn series_of(name: &str, alerts: &Alerts, time_ms: i64) -> Vec<Sample> {
    let mut out = Vec::new();
    for (labels, alert) in alerts.iter().filter(|(_, alert)| alert.resolved_ms.is_none()) {
        let since = labels.with("__name__", "ALERTS_FOR_STATE").with("alertname", name);
        let shown = since.with("__name__", "ALERTS").with("alertstate", alert.state().text());
        out.push(Sample::float(shown, time_ms, 1.0));
        out.push(Sample::float(since, time_ms, alert.active_ms.div_euclid(1000) as f64));
    }
    out
}

/// Templates of an alert.
struct Texts {
    name: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

impl Texts {
    /// Whether a single alert may take long.
    fn may_loop(&self) -> bool {
        let mut texts = self.labels.values().chain(self.annotations.values());
        texts.any(|text| text.contains("{{") && (text.contains("range") || text.contains("template")))
    }

    fn expand(&self, element: &Element, queries: &Asker<'_>) -> Found {
        let labels: BTreeMap<String, String> =
            element.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let histogram = element.histogram.as_ref().map(|histogram| histogram.to_string());
        let scope = AlertScope {
            labels: &labels,
            external_labels: &queries.around.external_labels,
            external_url: &queries.around.external_url,
            value: element.value,
            histogram: histogram.as_deref(),
            time_ms: queries.time_ms,
        };
        let expand = |text: &String| {
            template::expand_alert(&self.name, text, &scope, queries)
                .unwrap_or_else(|error| format!("<error expanding template: {error}>"))
        };
        let own: BTreeMap<&str, String> =
            self.labels.iter().map(|(name, text)| (name.as_str(), expand(text))).collect();
        let mut own: BTreeMap<&str, &str> = own.iter().map(|(name, value)| (*name, value.as_str())).collect();
        own.insert("alertname", &self.name);
        own.insert("__name__", "");
        Found {
            labels: with_labels(&element.labels, &own),
            annotations: self.annotations.iter().map(|(name, text)| (name.clone(), expand(text))).collect(),
            value: element.value,
        }
    }
}

/// Evaluates the expressions of templates at the time of their rule.
struct Asker<'a> {
    around: &'a Surroundings,
    runtime: Option<tokio::runtime::Handle>,
    time_ms: i64,
    /// Error of a query that may succeed a moment later.
    passing: Mutex<Option<String>>,
}

impl Queries for Asker<'_> {
    fn query(&self, expr: &str) -> Result<Vec<QuerySample>, String> {
        let ctx = self.around.query();
        let asking = expression::evaluate(Language::PromQl, &self.around.overlay, &ctx, expr, self.time_ms);
        let found = match &self.runtime {
            Some(runtime) => runtime.block_on(asking),
            None => futures::executor::block_on(asking),
        };
        let sample = |element: Element| QuerySample {
            labels: element.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            value: element.value,
        };
        found.map(|found| found.into_iter().map(sample).collect()).map_err(|error| {
            let message = error.to_string();
            if error.is_passing() {
                *self.passing.lock().unwrap_or_else(PoisonError::into_inner) = Some(message.clone());
            }
            message
        })
    }
}

#[cfg(test)]
mod tests;
