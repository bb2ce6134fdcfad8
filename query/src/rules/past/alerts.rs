//! States of one alerting rule at many times.
use std::collections::BTreeMap;

use trine_store::model::Labels;

use super::Steps;
use super::query::Failed;
use super::report::Episode;
use crate::aside;
use crate::error::Result;
use crate::memory::{Charge, labels_bytes};
use crate::promql::MatrixSeries;
use crate::rules::alerts::{self, ActiveAlert, Alerts, Found};
use crate::rules::charge::{StateCharge, alert_bytes};
use crate::rules::evaluate::{Cause, Failure, PlannedGroup, Surroundings, series_of};
use crate::rules::expression::Element;
use crate::rules::group::{Alert, Rule};
use crate::rules::hold::Hold;
use crate::rules::overlay::SAMPLE_BYTES;

/// Alerts whose templates are expanded between two charges.
const EXPANDED_AT_ONCE: usize = 64;

/// The alerts at one time, or the reason why the rule has none.
type Expanded = std::result::Result<Vec<Found>, Failure>;

/// An alerting rule that is evaluated at many times.
pub(super) struct AlertRule<'a> {
    pub(super) planned: &'a PlannedGroup,
    pub(super) rule: &'a Rule,
    pub(super) alert: &'a Alert,
    pub(super) around: &'a Surroundings,
    /// Evaluation times; the expression was evaluated `offset_ms` earlier.
    pub(super) steps: Steps,
    pub(super) offset_ms: i64,
    /// Whether another rule reads the series of the alerts.
    pub(super) shows_alerts: bool,
}

impl AlertRule<'_> {
    /// Advances the alerts from one time to the next. Returns those that ended, and the series of all. `held` grows by both,
    /// and by new states.
    pub(super) async fn advance(
        &self,
        state: &mut Alerts,
        found: &[MatrixSeries],
        failed: &mut Failed,
        held: &mut Charge,
    ) -> Result<(Vec<Episode>, Vec<MatrixSeries>)> {
        // Nobody reads annotations of the past.
        let bare = Alert { annotations: BTreeMap::new(), ..self.alert.clone() };
        let mut held_labels = held.account().open();
        let known = self.labelled(&bare, found, &mut held_labels).await?;
        let mut state_bytes = bytes_of(state.keys());
        let mut cursors = vec![Cursor::default(); found.len()];
        let (mut ended, mut shown) = (Vec::new(), BTreeMap::new());
        let mut steady_until_ms = i64::MIN;
        for at_ms in self.steps.times() {
            let time_ms = at_ms - self.offset_ms;
            if failed.times.contains(&time_ms) || found.is_empty() && state.is_empty() {
                continue;
            }
            aside::check()?;
            let mut has_changed = false;
            for (cursor, series) in cursors.iter_mut().zip(found) {
                has_changed |= cursor.seek(series, time_ms);
            }
            // Most evaluations find the series of the one before, and change no alert.
            if has_changed || known.is_none() || at_ms >= steady_until_ms {
                let now = match &known {
                    Some(known) => Ok(cursors
                        .iter()
                        .zip(known)
                        .filter(|(cursor, _)| cursor.has_result)
                        .map(|(_, one)| one.clone())
                        .collect()),
                    None => {
                        let elements: Vec<Element> = cursors
                            .iter()
                            .zip(found)
                            .filter_map(|(cursor, series)| cursor.element(series, time_ms))
                            .collect();
                        self.expanded(&bare, &elements, time_ms, &mut held_labels).await?
                    }
                };
                let count = ended.len();
                steady_until_ms = self.step(&bare, state, now, at_ms, failed, &mut ended);
                let more_bytes = bytes_of(state.keys()).saturating_sub(state_bytes);
                state_bytes += more_bytes;
                held.add(more_bytes + ended[count..].iter().map(Episode::bytes).sum::<u64>())?;
            }
            if self.shows_alerts {
                held.add(self.show(state, time_ms, &mut shown))?;
            }
        }
        let series = |(labels, points)| MatrixSeries { labels, points, histograms: Vec::new() };
        Ok((ended, shown.into_iter().map(series).collect()))
    }

    /// Makes one evaluation. Returns the time before which the same result changes nothing.
    fn step(
        &self,
        bare: &Alert,
        state: &mut Alerts,
        now: Expanded,
        at_ms: i64,
        failed: &mut Failed,
        ended: &mut Vec<Episode>,
    ) -> i64 {
        let limit = self.planned.group.limit;
        match now.and_then(|now| Ok(alerts::advance(state, now, bare, limit, at_ms, Hold::NONE)?)) {
            Ok(mut next) => {
                ended.extend(Episode::ended(state, &next, at_ms));
                // Only an Alertmanager needs alerts that have ended.
                next.retain(|_, alert| alert.resolved_ms.is_none());
                *state = next;
                state.values().map(|alert| next_change_ms(alert, bare)).min().unwrap_or(i64::MAX)
            }
            Err(Failure { message, cause }) => {
                failed.add([at_ms - self.offset_ms], || message);
                if cause == Cause::AlertLimit {
                    ended.extend(Episode::ended(state, &Alerts::new(), at_ms));
                    state.clear();
                }
                i64::MIN
            }
        }
    }

    /// Adds the samples of the alerts at one time. Returns their memory, here and in the overlay.
    fn show(&self, state: &Alerts, time_ms: i64, shown: &mut BTreeMap<Labels, Vec<(i64, f64)>>) -> u64 {
        let mut bytes = 0;
        for sample in series_of(&self.alert.name, state, time_ms) {
            let series_bytes = labels_bytes(&sample.labels);
            let points = shown.entry(sample.labels).or_default();
            bytes += 2 * (SAMPLE_BYTES + if points.is_empty() { series_bytes } else { 0 });
            points.push((time_ms, sample.value));
        }
        bytes
    }

    /// The alerts of all series; `None` if their labels may depend on the time. Only templates read values.
    async fn labelled(&self, bare: &Alert, found: &[MatrixSeries], held: &mut Charge) -> Result<Option<Vec<Found>>> {
        if self.planned.labels_of(self.rule).any(|(_, text)| text.contains("{{")) {
            return Ok(None);
        }
        let element = |series: &MatrixSeries| Element { labels: series.labels.clone(), value: 0.0, histogram: None };
        let elements: Vec<Element> = found.iter().map(element).collect();
        Ok(self.expanded(bare, &elements, self.steps.first_ms, held).await?.ok())
    }

    /// Gives elements the labels of their alerts, and sets `held` to their memory.
    async fn expanded(&self, bare: &Alert, elements: &[Element], time_ms: i64, held: &mut Charge) -> Result<Expanded> {
        held.set(0)?;
        let mut all = Vec::with_capacity(elements.len());
        for some in elements.chunks(EXPANDED_AT_ONCE) {
            aside::check()?;
            match self
                .planned
                .expanded(bare, self.rule, some.to_vec(), time_ms, self.around, StateCharge::default())
                .await
            {
                Ok(found) => {
                    held.add(bytes_of(found.iter().map(|one| &one.labels)))?;
                    all.extend(found);
                }
                Err(failure) => return Ok(Err(failure)),
            }
        }
        Ok(Ok(all))
    }
}

/// The time at which an alert fires or ends, if the result of its expression stays the same.
fn next_change_ms(alert: &ActiveAlert, rule: &Alert) -> i64 {
    match (alert.fired_ms, alert.kept_since_ms) {
        (None, _) => alert.active_ms.saturating_add_unsigned(rule.for_ms),
        (Some(_), Some(since_ms)) => since_ms.saturating_add_unsigned(rule.keep_firing_for_ms),
        (Some(_), None) => i64::MAX,
    }
}

fn bytes_of<'a>(alerts: impl Iterator<Item = &'a Labels>) -> u64 {
    alerts.map(|labels| alert_bytes(labels, &BTreeMap::new())).sum()
}

/// The first point and histogram of a series that are not before the current time.
#[derive(Clone, Default)]
struct Cursor {
    point: usize,
    histogram: usize,
    has_result: bool,
}

impl Cursor {
    /// Moves on to a time. Returns whether the series has come or gone.
    fn seek(&mut self, series: &MatrixSeries, time_ms: i64) -> bool {
        let has_result =
            seek(&series.points, &mut self.point, time_ms) || seek(&series.histograms, &mut self.histogram, time_ms);
        std::mem::replace(&mut self.has_result, has_result) != has_result
    }

    fn element(&self, series: &MatrixSeries, time_ms: i64) -> Option<Element> {
        if !self.has_result {
            return None;
        }
        let labels = series.labels.clone();
        Some(match series.points.get(self.point) {
            Some(&(at_ms, value)) if at_ms == time_ms => Element { labels, value, histogram: None },
            _ => Element { labels, value: 0.0, histogram: Some(series.histograms[self.histogram].1.clone()) },
        })
    }
}

/// Skips earlier samples. Returns whether the next one has this time.
fn seek<T>(samples: &[(i64, T)], next: &mut usize, time_ms: i64) -> bool {
    *next += samples[*next..].iter().take_while(|(at_ms, _)| *at_ms < time_ms).count();
    samples.get(*next).is_some_and(|(at_ms, _)| *at_ms == time_ms)
}
