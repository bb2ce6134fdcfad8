//! Evaluates rule groups over past times, many at once: for backtests and backfills.
//!
//! A group whose rules read only results of rules before them is evaluated rule by rule, each with one range query for many
//! times. Any other group is evaluated time by time, as live.
mod alerts;
mod group;
mod query;
mod recording;
pub mod report;
mod steps;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::memory::{Account, Charge};
use crate::promql::{self, MatrixSeries};
use crate::scatter::Scatter;

use super::evaluate::{GroupState, PlannedGroup, Surroundings, Which};
use super::expression::{ALERT_SERIES, Reads};
use super::group::{Kind, Language};
use super::overlay::{Hidden, Overlay};
use group::Stretch;
use report::{GroupReport, Report};
pub use steps::Steps;

/// Times that are evaluated at once: at first, and at most.
const STEPS_FIRST: i64 = 512;
const STEPS_MAX: i64 = 10_000;
/// Results of recording rules that should be in memory at a time.
const SAMPLES_TARGET: usize = 2_000_000;
/// Memory of one result.
const SAMPLE_BYTES: u64 = 32;
/// Times at which alerts fired or pended, of all rules.
const EPISODES_MAX: usize = 200_000;

/// A group with its evaluation times.
#[derive(Clone, Debug)]
pub struct PastGroup {
    pub planned: Arc<PlannedGroup>,
    /// One of its evaluation times. The others are whole intervals away.
    pub at_ms: i64,
    pub interval_ms: i64,
}

/// Purpose of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Alerts see the results of the given recording rules instead of the stored ones.
    Backtest,
    /// Only recording rules. Stored results count where there are some.
    Backfill,
}

/// Groups that are evaluated over a time.
pub struct Past {
    /// In the order of their evaluation.
    groups: Vec<Running>,
    around: Surroundings,
    purpose: Purpose,
    /// Next time to evaluate, and the first and last one.
    next_ms: i64,
    start_ms: i64,
    end_ms: i64,
    steps: i64,
    /// Time for which results are read again by later evaluations.
    reach_ms: i64,
    /// Whether a rule reads the states of alerts.
    reads_alerts: bool,
    episodes: usize,
    held: Charge,
}

/// A group and what became of it up to now.
struct Running {
    group: PastGroup,
    /// Position among the groups that were given.
    place: usize,
    is_stepwise: bool,
    state: GroupState,
    report: GroupReport,
}

/// Results of recording rules over a time, with the markers that end series.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// Position of the group among those that were given, and of its rule.
    pub group: usize,
    pub rule: usize,
    pub series: Vec<MatrixSeries>,
}

impl Past {
    /// Evaluations from `start_ms` to `end_ms`, both possible, in front of `behind`.
    pub fn new(
        groups: Vec<PastGroup>,
        behind: Arc<dyn Scatter>,
        around: Surroundings,
        purpose: Purpose,
        (start_ms, end_ms): (i64, i64),
    ) -> Self {
        let (order, is_ahead) = order(&groups);
        let rules = || groups.iter().flat_map(|group| group.planned.group.rules.iter().map(move |rule| (group, rule)));
        let reads_alerts = rules().any(|(group, rule)| {
            let reads = Reads::of(group.planned.language, &rule.expr);
            ALERT_SERIES.iter().any(|name| reads.has(name))
        });
        let reach_ms = rules().map(|(group, rule)| reach_ms(group.planned.language, &rule.expr)).max().unwrap_or(0);
        let overlay = match purpose {
            Purpose::Backfill => Overlay::before(behind),
            Purpose::Backtest => {
                let mut hidden = Hidden { from_ms: start_ms, ..Hidden::default() };
                for (group, _) in groups.iter().zip(&is_ahead).filter(|(_, is_ahead)| !**is_ahead) {
                    for rule in &group.planned.group.rules {
                        match &rule.kind {
                            Kind::Record(name) => hidden.names.insert(name.clone()),
                            Kind::Alert(alert) => hidden.alerts.insert(alert.name.clone()),
                        };
                    }
                }
                Overlay::instead(behind, hidden)
            }
        };
        let running = order.into_iter().map(|place| {
            let group = groups[place].clone();
            let is_stepwise = group::is_stepwise(&group.planned);
            let report = GroupReport::of(&group.planned);
            Running { group, place, is_stepwise, state: GroupState::default(), report }
        });
        let held = around.ctx.memory.open();
        Self {
            groups: running.collect(),
            // Past times must not take the memory of the rules that run now.
            around: Surroundings { overlay: Arc::new(overlay), state_memory: Account::unbounded(), ..around },
            purpose,
            next_ms: start_ms,
            start_ms,
            end_ms,
            steps: STEPS_FIRST,
            reach_ms,
            reads_alerts,
            episodes: 0,
            held,
        }
    }

    /// Share of the time that is evaluated, from 0 to 1.
    pub fn progress(&self) -> f64 {
        let whole = (self.end_ms - self.start_ms).max(1);
        ((self.next_ms - self.start_ms) as f64 / whole as f64).clamp(0.0, 1.0)
    }

    /// Evaluates the next stretch and returns what recording rules gave; `None` at the end. After an error that passes, the
    /// same stretch can be evaluated again.
    pub async fn advance(&mut self) -> Result<Option<Vec<Recorded>>> {
        if self.next_ms > self.end_ms {
            return Ok(None);
        }
        let interval_ms = self.groups.iter().map(|running| running.group.interval_ms).min().unwrap_or(i64::MAX);
        let last_ms = self.end_ms.min(self.next_ms.saturating_add(interval_ms.saturating_mul(self.steps)) - 1);
        let which = if self.purpose == Purpose::Backfill { Which::Recording } else { Which::All };
        let mut done: Vec<Option<Stretch>> = Vec::with_capacity(self.groups.len());
        for running in &self.groups {
            let Running { group, is_stepwise, state, .. } = running;
            let Some(steps) = Steps::between(group.at_ms, group.interval_ms, self.next_ms, last_ms) else {
                done.push(None);
                continue;
            };
            let evaluation = group::Evaluation { group: &group.planned, around: &self.around, which, steps };
            let stretch = match is_stepwise {
                true => evaluation.step_by_step(state).await?,
                false => evaluation.at_once(state, self.reads_alerts).await?,
            };
            done.push(Some(stretch));
        }
        // Nothing may fail from here on but for good, because the stretch counts as evaluated.
        let recorded = done.iter().flatten().flat_map(|stretch| &stretch.recorded).flat_map(|(_, series)| series);
        let samples: usize = recorded.map(|series| series.points.len()).sum();
        self.held.add(samples as u64 * SAMPLE_BYTES)?;
        let mut out = Vec::new();
        for (running, stretch) in self.groups.iter_mut().zip(done) {
            let Some(stretch) = stretch else { continue };
            running.state = stretch.state;
            self.episodes += running.report.add(stretch.episodes, stretch.failed);
            let recorded = stretch.recorded.into_iter();
            out.extend(recorded.map(|(rule, series)| Recorded { group: running.place, rule, series }));
        }
        if self.episodes > EPISODES_MAX {
            let message =
                format!("the alerts began more than {EPISODES_MAX} times; evaluate a shorter time or fewer rules");
            return Err(Error::Limit { message });
        }
        self.next_ms = last_ms + 1;
        let left = self.around.overlay.forget_before(self.next_ms.saturating_sub(self.reach_ms));
        self.held.sub(self.held.bytes().saturating_sub(left as u64 * SAMPLE_BYTES));
        let wanted = (self.steps as i128 * SAMPLES_TARGET as i128 / samples.max(1) as i128).max(1);
        self.steps = wanted.min(i128::from(self.steps * 4)).min(i128::from(STEPS_MAX)) as i64;
        Ok(Some(out))
    }

    /// What became of the rules, in the order in which the groups were given. Alerts that ended before `from_ms` are left out.
    pub fn report(self, from_ms: i64) -> Report {
        let mut groups: Vec<(usize, GroupReport)> = Vec::with_capacity(self.groups.len());
        for Running { place, state, mut report, .. } in self.groups {
            report.finish(&state, from_ms);
            groups.push((place, report));
        }
        groups.sort_by_key(|(place, _)| *place);
        Report {
            start_ms: from_ms,
            end_ms: self.end_ms,
            groups: groups.into_iter().map(|(_, report)| report).collect(),
        }
    }
}

/// Time before an evaluation from which on it may read results of rules.
fn reach_ms(language: Language, expr: &str) -> i64 {
    if super::expression::filters_by_metrics(expr) {
        return i64::MAX;
    }
    // A time that an expression names can be any.
    if language == Language::LogQl {
        0
    } else if expr.contains('@') {
        i64::MAX
    } else {
        promql::reach_ms(expr, promql::LOOKBACK_MS_DEFAULT).unwrap_or(i64::MAX)
    }
}

/// Positions of the groups, each behind those whose results it reads, and for each group whether one before it reads its
/// results nevertheless, because the groups read each other's.
fn order(groups: &[PastGroup]) -> (Vec<usize>, Vec<bool>) {
    let reads = |reader: usize, writer: usize| {
        let reader = &groups[reader].planned;
        let reads = reader.group.rules.iter().map(|rule| Reads::of(reader.language, &rule.expr));
        let writes = &groups[writer].planned.group.rules;
        reader_reads_any(reads, writes)
    };
    let count = groups.len();
    let read_by: Vec<Vec<usize>> = (0..count)
        .map(|writer| (0..count).filter(|reader| *reader != writer && reads(*reader, writer)).collect())
        .collect();
    let mut order: Vec<usize> = Vec::with_capacity(count);
    let mut left: Vec<usize> = (0..count).collect();
    while !left.is_empty() {
        let waits = |place: &usize| left.iter().any(|writer| read_by[*writer].contains(place));
        let next = left.iter().position(|place| !waits(place)).unwrap_or(0);
        order.push(left.remove(next));
    }
    let position = |place: usize| order.iter().position(|other| *other == place);
    let is_ahead = (0..count).map(|writer| read_by[writer].iter().any(|reader| position(*reader) < position(writer)));
    let is_ahead = is_ahead.collect();
    (order, is_ahead)
}

fn reader_reads_any(mut reads: impl Iterator<Item = Reads>, writes: &[super::group::Rule]) -> bool {
    reads.any(|reads| writes.iter().any(|rule| reads.results_of(rule)))
}
