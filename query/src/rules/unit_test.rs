//! Tests of rules, in the format of `promtool test rules`.
mod file;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use trine_store::model::{Labels, STALE_NAN_BITS};

use super::Sample;
use super::evaluate::{GroupState, PlannedGroup, Surroundings, Which};
use super::expression::{self, Element};
use super::group::{Kind, Language};
use super::overlay::Overlay;
use super::status::AlertState;
use crate::memory::Account;
use crate::promql::format_duration_ms;
use crate::promql::histogram::Histogram;
use crate::promql::notation::{self, Item};
use crate::scatter::QueryContext;

/// Time that one query of a test may take.
const QUERY_PATIENCE: Duration = Duration::from_secs(600);

pub use file::{AlertTest, ExpectedAlert, ExpectedSample, ExpressionTest, InputSeries, TestFile, TestGroup};

impl TestGroup {
    /// Runs the tests of one group. Returns a text for each failure; none if all pass.
    ///
    /// `groups` are those of the rule files, in the order of their evaluation.
    pub async fn run(&self, file: &TestFile, groups: &[PlannedGroup], ctx: &QueryContext) -> Vec<String> {
        let input = match self.input(file) {
            Ok(input) => input,
            Err(why) => return vec![format!("    {why}")],
        };
        let around = Surroundings {
            ctx: ctx.clone(),
            patience: QUERY_PATIENCE,
            overlay: Arc::new(Overlay::alone()),
            external_labels: Arc::new(self.external_labels.clone()),
            external_url: Arc::from(self.external_url.as_str()),
            state_memory: Account::unbounded(),
        };
        let run = Run { file, test: self, groups, around, start_ms: self.start_ms(), input };
        run.finish().await
    }

    /// Samples of the input series, by time.
    fn input(&self, file: &TestFile) -> Result<Vec<Sample>, String> {
        let step_ms = self.interval.map_or(file.interval_ms(), |interval| interval.0 as i64);
        let start_ms = self.start_ms();
        let mut out = Vec::new();
        for InputSeries { series, values } in &self.input_series {
            let labels = notation::metric(series).map_err(|why| format!("series {series:?}: {why}"))?;
            let items = notation::items(values).map_err(|why| format!("series {series:?}: {why}"))?;
            out.extend(items.into_iter().enumerate().filter_map(|(position, item)| {
                let time_ms = start_ms.saturating_add(step_ms.saturating_mul(position as i64));
                let (value, histogram) = match item {
                    Item::Missing => return None,
                    Item::Float(value) => (value, None),
                    Item::Stale => (f64::from_bits(STALE_NAN_BITS), None),
                    Item::Histogram(histogram, _) => (0.0, Some(histogram)),
                };
                Some(Sample { labels: labels.clone(), time_ms, value, histogram })
            }));
        }
        out.sort_by_key(|sample| sample.time_ms);
        Ok(out)
    }
}

/// One run of a group's tests.
struct Run<'r> {
    file: &'r TestFile,
    test: &'r TestGroup,
    groups: &'r [PlannedGroup],
    around: Surroundings,
    start_ms: i64,
    input: Vec<Sample>,
}

impl Run<'_> {
    async fn finish(mut self) -> Vec<String> {
        let alert_times = self.test.alert_rule_test.iter().map(|t| t.eval_time.0);
        let last = alert_times.chain(self.test.promql_expr_test.iter().map(|t| t.eval_time.0)).max();
        let last_ms = last.unwrap_or(0) as i64;
        let interval_ms = self.file.interval_ms();
        let mut states = vec![GroupState::default(); self.groups.len()];
        let mut failures = Vec::new();
        let mut at_ms = 0;
        while at_ms <= last_ms {
            self.feed(at_ms);
            for (group, state) in self.groups.iter().zip(&mut states) {
                *state = group.evaluate(state, self.start_ms + at_ms, &self.around, Which::All).await.state;
                for (rule, state) in group.group.rules.iter().zip(&state.rules) {
                    if let Some(error) = &state.error {
                        let time = format_duration_ms(at_ms as u64);
                        failures.push(format!("    rule: {}, time: {time}, err: {error}", rule.name()));
                    }
                }
            }
            if !failures.is_empty() {
                return failures;
            }
            let now = at_ms..at_ms + interval_ms;
            let due = self.test.alert_rule_test.iter().filter(|test| now.contains(&(test.eval_time.0 as i64)));
            failures.extend(due.filter_map(|test| self.alerts(test, &states)));
            at_ms += interval_ms;
        }
        self.feed(last_ms);
        for test in &self.test.promql_expr_test {
            failures.extend(self.expression(test).await);
        }
        failures
    }

    /// Makes the input up to a time visible.
    fn feed(&mut self, at_ms: i64) {
        let until_ms = self.start_ms + at_ms;
        let count = self.input.partition_point(|sample| sample.time_ms <= until_ms);
        self.around.overlay.add(self.input.drain(..count));
    }

    /// Compares the firing alerts of a name.
    fn alerts(&self, test: &AlertTest, states: &[GroupState]) -> Option<String> {
        let mut got = Vec::new();
        for (group, state) in self.groups.iter().zip(states) {
            for (rule, state) in group.group.rules.iter().zip(&state.rules) {
                if !matches!(&rule.kind, Kind::Alert(alert) if alert.name == test.alertname) {
                    continue;
                }
                let firing = state.alerts.iter().filter(|(_, alert)| alert.state() == AlertState::Firing);
                got.extend(firing.map(|(labels, alert)| (pairs(labels), alert.annotations.clone())));
            }
        }
        let mut expected: Vec<_> = test.exp_alerts.iter().map(|alert| alert.with_name(&test.alertname)).collect();
        got.sort();
        expected.sort();
        if got == expected {
            return None;
        }
        let time = format_duration_ms(test.eval_time.0);
        let (expected, got) = (alerts_text(&expected), alerts_text(&got));
        Some(format!("    alertname: {}, time: {time},\n        exp: {expected}\n        got: {got}", test.alertname))
    }

    /// Compares the result of an expression.
    async fn expression(&self, test: &ExpressionTest) -> Option<String> {
        let place = format!("    expr: {:?}, time: {}", test.expr, format_duration_ms(test.eval_time.0));
        let time_ms = self.start_ms + test.eval_time.0 as i64;
        let found =
            expression::evaluate(Language::PromQl, &self.around.overlay, &self.around.query(), &test.expr, time_ms)
                .await;
        let mut got: Vec<(Labels, Shown)> = match found {
            Ok(found) => found.into_iter().map(|element| (element.labels.clone(), Shown::of(element))).collect(),
            Err(error) => return Some(format!("{place}, err: {error}")),
        };
        let mut expected = Vec::with_capacity(test.exp_samples.len());
        for sample in &test.exp_samples {
            match sample.read() {
                Ok(sample) => expected.push(sample),
                Err(why) => return Some(format!("{place}, err: {why}")),
            }
        }
        got.sort_by(|a, b| a.0.cmp(&b.0));
        expected.sort_by(|a, b| a.0.cmp(&b.0));
        let is_fuzzy = self.file.fuzzy_compare;
        let same = |((a, x), (b, y)): (&(Labels, Shown), &(Labels, Shown))| a == b && x.is_like(y, is_fuzzy);
        if got.len() == expected.len() && got.iter().zip(&expected).all(same) {
            return None;
        }
        let (expected, got) = (samples_text(&expected), samples_text(&got));
        Some(format!("{place},\n        exp: {expected}\n        got: {got}"))
    }
}

/// A value that is compared.
#[derive(Clone, Debug)]
enum Shown {
    Float(f64),
    Histogram(Box<Histogram>),
}

impl Shown {
    fn of(element: Element) -> Self {
        match element.histogram {
            Some(histogram) => Self::Histogram(Box::new(Histogram::clone(&histogram).compacted())),
            None => Self::Float(element.value),
        }
    }

    fn is_like(&self, other: &Self, is_fuzzy: bool) -> bool {
        match (self, other) {
            (Self::Float(a), Self::Float(b)) if a.is_nan() || b.is_nan() => a.is_nan() && b.is_nan(),
            (Self::Float(a), Self::Float(b)) => {
                // Neighbours: no float lies between them.
                a == b || is_fuzzy && a.signum() == b.signum() && a.to_bits().abs_diff(b.to_bits()) == 1
            }
            (Self::Histogram(a), Self::Histogram(b)) => a == b,
            _ => false,
        }
    }
}

fn pairs(labels: &Labels) -> BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

type Annotated = (BTreeMap<String, String>, BTreeMap<String, String>);

fn alerts_text(alerts: &[Annotated]) -> String {
    let mut out = String::new();
    for (labels, annotations) in alerts {
        out += &format!("\n            labels: {labels:?}, annotations: {annotations:?}");
    }
    if out.is_empty() { "no alert".to_owned() } else { out }
}

fn samples_text(samples: &[(Labels, Shown)]) -> String {
    let mut out = String::new();
    for (labels, value) in samples {
        out += &match value {
            Shown::Float(value) => format!("\n            {labels} {value}"),
            Shown::Histogram(histogram) => format!("\n            {labels} {histogram}"),
        };
    }
    if out.is_empty() { "no sample".to_owned() } else { out }
}

/// Groups in the order of `group_eval_order`; the others keep theirs, behind them.
pub fn ordered(mut groups: Vec<PlannedGroup>, order: &[String]) -> Vec<PlannedGroup> {
    let known: BTreeSet<&String> = order.iter().collect();
    let place = |name: &String| match known.contains(name) {
        true => order.iter().position(|o| o == name),
        false => None,
    };
    groups.sort_by_key(|group| place(&group.group.name).unwrap_or(usize::MAX));
    groups
}
