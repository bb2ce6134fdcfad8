//! One group over a stretch of time.
use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use trine_store::model::Labels;

use super::Steps;
use super::alerts::AlertRule;
use super::query::{self, Failed, points_bytes, series_bytes};
use super::recording::recorded;
use super::report::Episode;
use crate::aside;
use crate::error::{Error, Result};
use crate::memory::{Charge, labels_bytes};
use crate::promql::MatrixSeries;
use crate::rules::Sample;
use crate::rules::evaluate::{GroupState, PlannedGroup, RULES_AT_ONCE, RuleState, Surroundings, Which};
use crate::rules::expression::calls;
use crate::rules::group::Kind;
use crate::rules::overlay::SAMPLE_BYTES;
use crate::rules::waves::reads_own_past;

/// Memory of a recorded result in sizes of itself: it is also in the overlay's tree, and a backfill encodes it.
const RESULT_COPIES: u64 = 4;
/// Memory of a time in [`Failed`].
const FAILURE_BYTES: u64 = 16;

/// Whether a group must be evaluated time by time.
pub(super) fn is_stepwise(planned: &PlannedGroup) -> bool {
    // In a range query, these two are the ends of the range.
    let has_ends = |expr: &str| calls(expr, "start") || calls(expr, "end");
    reads_own_past(&planned.group, planned.language) || planned.group.rules.iter().any(|rule| has_ends(&rule.expr))
}

/// What a group gave over a stretch of time.
pub(super) struct Stretch {
    pub(super) state: GroupState,
    /// Series of recording rules, by position of the rule.
    pub(super) recorded: Vec<(usize, Vec<MatrixSeries>)>,
    /// Alerts that ended, by rule.
    pub(super) episodes: Vec<Vec<Episode>>,
    /// By rule.
    pub(super) failed: Vec<Failed>,
    /// Charge for all of these, and for the results in the overlay.
    pub(super) held: Charge,
    /// Memory of the points that stay until the end of the stretch.
    pub(super) results_bytes: u64,
    /// Most memory of the points that the expressions had at one time.
    pub(super) found_bytes: u64,
}

impl Stretch {
    pub(super) fn new(planned: &PlannedGroup, state: &GroupState, steps: &Steps, held: Charge) -> Self {
        let rules = planned.group.rules.len();
        let mut state = GroupState { evaluated_ms: steps.last_ms, ..state.clone() };
        state.rules.resize(rules, RuleState::default());
        Self {
            state,
            recorded: Vec::new(),
            episodes: vec![Vec::new(); rules],
            failed: vec![Failed::default(); rules],
            held,
            results_bytes: 0,
            found_bytes: 0,
        }
    }
}

/// Evaluation of one group at several times.
pub(super) struct Evaluation<'a> {
    pub(super) group: &'a PlannedGroup,
    pub(super) around: &'a Surroundings,
    pub(super) which: Which,
    pub(super) steps: Steps,
    /// Whether no stretch is shorter. An expression that exceeds the memory then fails only its own rule.
    pub(super) is_shortest: bool,
    /// Positions of the rules that fail in this way in a stretch of any length.
    pub(super) oversized: &'a BTreeSet<usize>,
}

/// What one rule gave.
struct Outcome {
    position: usize,
    state: RuleState,
    recorded: Vec<MatrixSeries>,
    shown: Vec<MatrixSeries>,
    episodes: Vec<Episode>,
    failed: Failed,
    held: Charge,
    found_bytes: u64,
}

impl Evaluation<'_> {
    /// Evaluates each rule at all times, before the rules that read its results.
    pub(super) async fn at_once(&self, state: &GroupState, shows_alerts: bool) -> Result<Stretch> {
        let mut out = Stretch::new(self.group, state, &self.steps, self.around.ctx.memory.open());
        for wave in &self.group.waves {
            let mut evaluating: Vec<BoxFuture<'_, Result<Outcome>>> = Vec::with_capacity(wave.len());
            for &position in wave.iter().filter(|position| self.which.has(&self.group.group.rules[**position])) {
                let before = std::mem::take(&mut out.state.rules[position]);
                evaluating.push(Box::pin(async move {
                    let outcome = self.rule(position, before, shows_alerts).await;
                    outcome.or_else(|error| self.skip(position, state, error))
                }));
            }
            // The rules share one account, and a small one must not be skipped for the memory of a large one.
            let width = if self.is_shortest || !self.oversized.is_empty() { 1 } else { RULES_AT_ONCE };
            let done: Vec<Outcome> = stream::iter(evaluating).buffer_unordered(width).try_collect().await?;
            let at_once = done.len().min(RULES_AT_ONCE) as u64;
            for Outcome { position, state, recorded, shown, episodes, failed, held, found_bytes } in done {
                aside::check()?;
                self.around.overlay.add_series(&recorded);
                self.around.overlay.add_series(&shown);
                out.held.absorb(held);
                out.results_bytes += RESULT_COPIES * (points_bytes(&recorded) + points_bytes(&shown));
                out.found_bytes = out.found_bytes.max(at_once * found_bytes);
                out.state.rules[position] = state;
                if !recorded.is_empty() {
                    out.recorded.push((position, recorded));
                }
                (out.episodes[position], out.failed[position]) = (episodes, failed);
            }
        }
        Ok(out)
    }

    /// Fails a backtest's rule whose alerts or results of one time do not fit. It keeps its state, like a live rule.
    fn skip(&self, position: usize, before: &GroupState, error: Error) -> Result<Outcome> {
        if !self.is_shortest || self.which == Which::Recording || !query::is_too_large(&error) {
            return Err(error);
        }
        let mut failed = Failed::default();
        failed.add(self.steps.times(), || error.to_string());
        Ok(Outcome {
            position,
            state: before.rules.get(position).cloned().unwrap_or_default(),
            recorded: Vec::new(),
            shown: Vec::new(),
            episodes: Vec::new(),
            failed,
            held: self.around.ctx.memory.open(),
            found_bytes: 0,
        })
    }

    async fn rule(&self, position: usize, mut state: RuleState, shows_alerts: bool) -> Result<Outcome> {
        let rule = &self.group.group.rules[position];
        let offset_ms = self.group.group.query_offset_ms.unwrap_or(0) as i64;
        let steps = self.steps.earlier(offset_ms);
        let mut held_found = self.around.ctx.memory.open();
        let skips_large = self.is_shortest || self.oversized.contains(&position);
        let (found, mut failed) =
            query::evaluate(self.group.language, self.around, &rule.expr, steps, skips_large, &mut held_found).await?;
        let found_bytes = points_bytes(&found);
        let mut held = self.around.ctx.memory.open();
        let (mut series, mut shown, mut episodes) = (Vec::new(), Vec::new(), Vec::new());
        match &rule.kind {
            Kind::Record(name) => {
                series = recorded(self.group, (rule, name), found, &mut failed, (steps, &mut state.written));
                drop(held_found);
                held.add(RESULT_COPIES * points_bytes(&series) + 2 * series_bytes(&series))?;
            }
            Kind::Alert(alert) => {
                let Self { group: planned, around, steps, .. } = *self;
                let rule = AlertRule { planned, rule, alert, around, steps, offset_ms, shows_alerts };
                (episodes, shown) = rule.advance(&mut state.alerts, &found, &mut failed, &mut held).await?;
            }
        }
        held.add(failed.times.len() as u64 * FAILURE_BYTES)?;
        Ok(Outcome { position, state, recorded: series, shown, episodes, failed, held, found_bytes })
    }

    /// Evaluates all rules at one time after the other.
    pub(super) async fn step_by_step(&self, state: &GroupState) -> Result<Stretch> {
        let mut out = Stretch::new(self.group, state, &self.steps, self.around.ctx.memory.open());
        let mut recorded: BTreeMap<(usize, Labels), MatrixSeries> = BTreeMap::new();
        for at_ms in self.steps.times() {
            aside::leave(&self.around.query()).await?;
            let evaluation = self.group.evaluate(&out.state, at_ms, self.around, self.which).await;
            if evaluation.is_passing_failure {
                let why = evaluation.state.rules.into_iter().find_map(|rule| rule.error).unwrap_or_default();
                return Err(Error::Io(std::io::Error::other(why)));
            }
            for (position, (before, after)) in out.state.rules.iter().zip(&evaluation.state.rules).enumerate() {
                for episode in Episode::ended(&before.alerts, &after.alerts, at_ms) {
                    out.held.add(episode.bytes())?;
                    out.episodes[position].push(episode);
                }
                if let Some(error) = &after.error {
                    out.held.add(FAILURE_BYTES)?;
                    out.failed[position].add([at_ms], || error.clone());
                }
            }
            let written = evaluation.state.rules.iter().zip(&out.state.rules);
            out.held.add(
                written.flat_map(|(after, before)| after.written.difference(&before.written)).map(labels_bytes).sum(),
            )?;
            for sample in evaluation.samples {
                let bytes = 2 * SAMPLE_BYTES + sample.histogram.as_ref().map_or(0, |histogram| histogram.bytes());
                out.held.add(bytes)?;
                out.results_bytes += bytes;
                let states = if sample.is_stale() { &out.state.rules } else { &evaluation.state.rules };
                let Some(position) = states.iter().position(|rule| rule.written.contains(&sample.labels)) else {
                    continue;
                };
                if matches!(self.group.group.rules[position].kind, Kind::Alert(_)) {
                    continue;
                }
                let Sample { labels, time_ms, value, histogram } = sample;
                let series = recorded.entry((position, labels)).or_insert_with_key(|(_, labels)| MatrixSeries {
                    labels: labels.clone(),
                    points: Vec::new(),
                    histograms: Vec::new(),
                });
                match histogram {
                    Some(histogram) => series.histograms.push((time_ms, histogram)),
                    None => series.points.push((time_ms, value)),
                }
            }
            out.state = evaluation.state;
            // A rule takes a lack of memory for its own failure, so the results must leave room for the next queries.
            if at_ms < self.steps.last_ms {
                drop(self.around.ctx.memory.charge(out.results_bytes)?);
            }
        }
        for ((position, _), series) in recorded {
            match out.recorded.last_mut() {
                Some((known, all)) if *known == position => all.push(series),
                _ => out.recorded.push((position, vec![series])),
            }
        }
        Ok(out)
    }
}
