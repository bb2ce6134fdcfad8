//! Evaluates rule groups over past times, many at once: for backtests and backfills.
//!
//! A group whose rules read only results of rules before them is evaluated rule by rule, each with one range query for many
//! times. Any other group is evaluated time by time, as live.
//!
//! All memory is charged to the account of one query. A stretch that does not fit is evaluated again in shorter ones.
//! A single time that does not fit counts as failed.
mod alerts;
mod group;
mod pace;
mod query;
mod recording;
pub mod report;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::aside;
use crate::error::{Error, Result};
use crate::memory::Charge;
use crate::promql::{self, MatrixSeries};
use crate::scatter::{QueryContext, Scatter};

use super::charge::{StateCharge, state_bytes};
use super::evaluate::{GroupState, PlannedGroup, Surroundings, Which};
use super::expression::{ALERT_SERIES, Reads};
use super::group::{Kind, Language};
use super::overlay::{FilterGuard, Hidden, Overlay};
use group::Stretch;
use pace::Pace;
use report::{Episode, GroupReport, Report};
pub use steps::Steps;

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

/// The account and the limits of the request for a backtest.
pub struct Client {
    pub ctx: QueryContext,
    /// Time that each query may take.
    pub timeout: Duration,
    /// No earlier time is evaluated, in Unix ms.
    pub oldest_ms: i64,
    pub guard: Arc<dyn FilterGuard>,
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
    pace: Pace,
    /// Time for which results are read again by later evaluations.
    reach_ms: i64,
    /// Whether a rule reads the states of alerts.
    reads_alerts: bool,
    episodes: usize,
    episodes_bytes: u64,
    /// Memory that outlasts a stretch: states, episodes, and results that later evaluations read.
    kept_bytes: u64,
    /// Charge for `kept_bytes`, and for the results that the caller has got last.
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
    /// Rules of a backtest whose expressions exceeded the memory at their last time.
    oversized: BTreeSet<usize>,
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
        guard: Option<Arc<dyn FilterGuard>>,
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
            Running { group, place, is_stepwise, state: GroupState::default(), report, oversized: BTreeSet::new() }
        });
        let held = around.ctx.memory.open();
        // Past times must not take the memory of the rules that run now.
        let state_memory = around.ctx.memory.clone();
        Self {
            groups: running.collect(),
            around: Surroundings { overlay: Arc::new(overlay.guarded(guard)), state_memory, ..around },
            purpose,
            next_ms: start_ms,
            start_ms,
            end_ms,
            pace: Pace::new(),
            reach_ms,
            reads_alerts,
            episodes: 0,
            episodes_bytes: 0,
            kept_bytes: 0,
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
        loop {
            let last_ms = self.end_ms.min(self.next_ms.saturating_add(interval_ms.saturating_mul(self.pace.steps)) - 1);
            let error = match self.evaluate(last_ms).await {
                Ok(done) => return self.commit(done, last_ms).map(Some),
                Err(error) => error,
            };
            // A rule that reads its own past would find the results of the failed attempt.
            self.around.overlay.roll_back();
            // An account that had to yield works again only once it is empty.
            self.held = self.around.ctx.memory.open();
            let steps = (last_ms - self.next_ms) / interval_ms.max(1) + 1;
            let is_shorter = matches!(error, Error::Memory(_)) && self.pace.shorten(steps);
            if !is_shorter && query::is_too_large(&error) && self.purpose == Purpose::Backtest {
                return self.skip(last_ms, &error).map(Some);
            }
            if !is_shorter || error.is_passing() {
                return Err(error);
            }
        }
    }

    /// Fails all rules up to `last_ms`, because their results do not fit together.
    fn skip(&mut self, last_ms: i64, error: &Error) -> Result<Vec<Recorded>> {
        self.held.set(self.kept_bytes)?;
        let mut done = Vec::with_capacity(self.groups.len());
        for Running { group, state, .. } in &self.groups {
            let steps = Steps::between(group.at_ms, group.interval_ms, self.next_ms, last_ms);
            done.push(steps.map(|steps| {
                let mut stretch = Stretch::new(&group.planned, state, &steps, self.around.ctx.memory.open());
                stretch.failed.iter_mut().for_each(|failed| failed.add(steps.times(), || error.to_string()));
                stretch
            }));
        }
        self.commit(done, last_ms)
    }

    /// Evaluates each group up to `last_ms`. It changes only the overlay.
    async fn evaluate(&mut self, last_ms: i64) -> Result<Vec<Option<Stretch>>> {
        aside::leave(&self.around.query()).await?;
        self.held.set(self.kept_bytes)?;
        let which = if self.purpose == Purpose::Backfill { Which::Recording } else { Which::All };
        let is_shortest = self.pace.steps == 1;
        let mut done: Vec<Option<Stretch>> = Vec::with_capacity(self.groups.len());
        for running in &self.groups {
            let Running { group, is_stepwise, state, oversized, .. } = running;
            let Some(steps) = Steps::between(group.at_ms, group.interval_ms, self.next_ms, last_ms) else {
                done.push(None);
                continue;
            };
            let evaluation =
                group::Evaluation { group: &group.planned, around: &self.around, which, steps, is_shortest, oversized };
            let stretch = match is_stepwise {
                true => evaluation.step_by_step(state).await?,
                false => evaluation.at_once(state, self.reads_alerts).await?,
            };
            done.push(Some(stretch));
        }
        Ok(done)
    }

    /// Counts a stretch as evaluated, so no error of this step may pass.
    fn commit(&mut self, done: Vec<Option<Stretch>>, last_ms: i64) -> Result<Vec<Recorded>> {
        let stretches = || done.iter().flatten();
        let points_bytes = stretches().map(|stretch| stretch.results_bytes).sum::<u64>()
            + stretches().map(|stretch| stretch.found_bytes).max().unwrap_or(0);
        let mut out = Vec::new();
        let mut has_new_oversized = false;
        for (running, stretch) in self.groups.iter_mut().zip(done) {
            let Some(stretch) = stretch else { continue };
            for (position, failed) in stretch.failed.iter().enumerate() {
                if failed.ends_too_large && self.purpose == Purpose::Backtest {
                    has_new_oversized |= running.oversized.insert(position);
                } else {
                    running.oversized.remove(&position);
                }
            }
            running.state = stretch.state;
            // From now on, `kept_bytes` has the states.
            running.state.rules.iter_mut().for_each(|rule| rule.charge = StateCharge::default());
            self.held.absorb(stretch.held);
            self.episodes_bytes += stretch.episodes.iter().flatten().map(Episode::bytes).sum::<u64>();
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
        self.around.overlay.forget_before(self.next_ms.saturating_sub(self.reach_ms));
        let states = self.groups.iter().flat_map(|running| &running.state.rules);
        let states_bytes: u64 = states.map(|rule| state_bytes(&rule.alerts, &rule.written)).sum();
        self.kept_bytes = self.around.overlay.commit() + states_bytes + self.episodes_bytes;
        self.pace.passed(points_bytes, self.around.ctx.memory.bytes_max().saturating_sub(self.kept_bytes));
        if has_new_oversized {
            // Short stretches do not help that rule, and each of its tries fills the memory. Long ones bound the tries.
            self.pace = Pace::new();
        }
        Ok(out)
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
    let of_group = |PastGroup { planned, .. }: &PastGroup| -> Vec<Reads> {
        planned.group.rules.iter().map(|rule| Reads::of(planned.language, &rule.expr)).collect()
    };
    let all: Vec<Vec<Reads>> = groups.iter().map(of_group).collect();
    let reads = |reader: usize, writer: usize| {
        let writes = &groups[writer].planned.group.rules;
        reader != writer && all[reader].iter().any(|reads| writes.iter().any(|rule| reads.results_of(rule)))
    };
    let count = groups.len();
    let mut awaited: Vec<usize> =
        (0..count).map(|reader| (0..count).filter(|writer| reads(reader, *writer)).count()).collect();
    let mut order: Vec<usize> = Vec::with_capacity(count);
    let mut is_ahead = vec![false; count];
    let mut left: Vec<usize> = (0..count).collect();
    while !left.is_empty() {
        let position = left.iter().position(|place| awaited[*place] == 0).unwrap_or(0);
        let next = left.remove(position);
        for &other in &left {
            awaited[other] -= usize::from(reads(other, next));
            is_ahead[other] |= awaited[next] > 0 && reads(next, other);
        }
        order.push(next);
    }
    (order, is_ahead)
}
