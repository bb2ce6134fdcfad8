//! States of one alerting rule at many times.
use std::collections::BTreeMap;

use super::Steps;
use super::query::Failed;
use super::report::Episode;
use crate::promql::MatrixSeries;
use crate::rules::Sample;
use crate::rules::alerts::{self, Alerts, Found};
use crate::rules::charge::StateCharge;
use crate::rules::evaluate::{Cause, Failure, PlannedGroup, Surroundings, series_of};
use crate::rules::expression::Element;
use crate::rules::group::{Alert, Rule};
use crate::rules::hold::Hold;

/// An alerting rule that is evaluated at many times.
pub(super) struct AlertRule<'a> {
    pub(super) planned: &'a PlannedGroup,
    pub(super) rule: &'a Rule,
    pub(super) alert: &'a Alert,
    pub(super) around: &'a Surroundings,
    /// Evaluation times; the expression was evaluated `offset_ms` earlier.
    pub(super) steps: Steps,
    pub(super) offset_ms: i64,
}

impl AlertRule<'_> {
    /// Advances the alerts from one time to the next, and returns those that ended.
    pub(super) async fn advance(
        &self,
        state: &mut Alerts,
        found: Vec<MatrixSeries>,
        failed: &mut Failed,
        mut show: Option<&mut Vec<Sample>>,
    ) -> Vec<Episode> {
        // Nobody reads annotations of the past.
        let bare = Alert { annotations: BTreeMap::new(), ..self.alert.clone() };
        let is_plain = !self.planned.labels_of(self.rule).any(|(_, text)| text.contains("{{"));
        let known = if is_plain { self.labelled(&bare, &found).await } else { Vec::new() };
        let mut by_step: Vec<Vec<(usize, Element)>> = vec![Vec::new(); self.steps.count()];
        let queried = self.steps.earlier(self.offset_ms);
        for (position, series) in found.into_iter().enumerate() {
            let element = |value, histogram| Element { labels: series.labels.clone(), value, histogram };
            let floats = series.points.iter().map(|(time_ms, value)| (*time_ms, element(*value, None)));
            let histograms = series.histograms.iter().map(|(time_ms, h)| (*time_ms, element(0.0, Some(h.clone()))));
            for (time_ms, element) in floats.chain(histograms) {
                if let Some(step) = queried.position(time_ms) {
                    by_step[step].push((position, element));
                }
            }
        }
        let mut ended = Vec::new();
        for (at_ms, elements) in self.steps.times().zip(by_step) {
            let time_ms = at_ms - self.offset_ms;
            if failed.times.contains(&time_ms) || elements.is_empty() && state.is_empty() {
                continue;
            }
            let found = if is_plain {
                let found =
                    |(position, element): (usize, Element)| Found { value: element.value, ..known[position].clone() };
                Ok(elements.into_iter().map(found).collect())
            } else {
                let elements = elements.into_iter().map(|(_, element)| element).collect();
                self.planned.expanded(&bare, self.rule, elements, time_ms, self.around, StateCharge::default()).await
            };
            let limit = self.planned.group.limit;
            let next = match found.and_then(|found| Ok(alerts::advance(state, found, &bare, limit, at_ms, Hold::NONE)?))
            {
                Ok(next) => Some(next),
                Err(Failure { message, cause }) => {
                    failed.add([time_ms], || message);
                    (cause == Cause::AlertLimit).then(Alerts::new)
                }
            };
            if let Some(next) = next {
                ended.extend(Episode::ended(state, &next, at_ms));
                *state = next;
            }
            if let Some(shown) = &mut show {
                shown.extend(series_of(&self.alert.name, state, time_ms));
            }
        }
        ended
    }

    /// The labels of the alerts of all series, where they do not depend on the time.
    async fn labelled(&self, bare: &Alert, found: &[MatrixSeries]) -> Vec<Found> {
        let element = |series: &MatrixSeries| Element { labels: series.labels.clone(), value: 0.0, histogram: None };
        let elements = found.iter().map(element).collect();
        let expanded = self
            .planned
            .expanded(bare, self.rule, elements, self.steps.first_ms, self.around, StateCharge::default())
            .await;
        // Only templates can fail.
        expanded.unwrap_or_default()
    }
}
