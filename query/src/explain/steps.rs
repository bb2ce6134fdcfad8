//! Values for each step of the baseline and of the explained range.
use std::collections::BTreeMap;

use super::report::{Label, Plot};
use super::times::{NS_PER_MS, Times};

pub(super) type Labels = Vec<Label>;
pub(super) type Table = BTreeMap<Labels, Steps>;

/// NaN stands for a step in which a series has no value.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Steps {
    pub(super) before: Vec<f64>,
    pub(super) now: Vec<f64>,
}

impl Steps {
    pub(super) fn filled(times: Times, value: f64) -> Self {
        Self { before: vec![value; times.steps_of(times.before)], now: vec![value; times.steps_of(times.now)] }
    }

    /// Adds up step by step. Missing values count as 0.
    pub(super) fn total<'a>(times: Times, all: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut total = Self::filled(times, 0.0);
        for steps in all {
            let pairs = total.before.iter_mut().chain(&mut total.now).zip(steps.iter());
            pairs.filter(|(_, value)| value.is_finite()).for_each(|(sum, value)| *sum += value);
        }
        total
    }

    /// Adds to the step of a time, if it has one.
    pub(super) fn add(&mut self, times: Times, time_ns: i64, value: f64) {
        for (range, steps) in [(times.before, &mut self.before), (times.now, &mut self.now)] {
            let at = usize::try_from(time_ns.saturating_sub(range.ns().0).div_euclid(times.step_ms * NS_PER_MS));
            at.ok().and_then(|at| steps.get_mut(at)).into_iter().for_each(|step| *step += value);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = f64> {
        self.before.iter().chain(&self.now).copied()
    }

    pub(super) fn zip(&self, other: &Self, each: impl Fn(f64, f64) -> f64) -> Self {
        let zipped = |own: &[f64], other: &[f64]| own.iter().zip(other).map(|(a, b)| each(*a, *b)).collect();
        Self { before: zipped(&self.before, &other.before), now: zipped(&self.now, &other.now) }
    }

    /// 1 for each step since the data began, and 0 before.
    pub(super) fn lifetime(&self) -> Self {
        let mut steps = self.zip(self, |_, _| 1.0);
        let first = self.before.iter().position(|count| *count > 0.0).unwrap_or(0);
        steps.before[..first].fill(0.0);
        steps
    }

    /// The baseline is left out unless the range follows it.
    pub(super) fn plot(&self, times: Times, title: String) -> Plot {
        let is_joined = times.before.end_ms == times.now.start_ms;
        let (first, skipped) = if is_joined { (times.before, 0) } else { (times.now, self.before.len()) };
        let values = self.iter().skip(skipped).map(|value| value.is_finite().then_some(value)).collect();
        Plot { title, start_ms: first.start_ms + times.step_ms, step_ms: times.step_ms, values }
    }
}

pub(super) fn present(values: &[f64]) -> impl DoubleEndedIterator<Item = f64> {
    values.iter().copied().filter(|value| value.is_finite())
}

pub(super) fn sum(values: &[f64]) -> f64 {
    present(values).fold(0.0, |sum, value| sum + value)
}

/// NaN without values.
pub(super) fn mean(values: &[f64]) -> f64 {
    sum(values) / present(values).count() as f64
}

/// The value below which a share of the values lies. NaN without values.
pub(super) fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted: Vec<f64> = present(values).collect();
    sorted.sort_by(f64::total_cmp);
    sorted.get(((share * sorted.len() as f64) as usize).min(sorted.len().saturating_sub(1))).map_or(f64::NAN, |at| *at)
}

pub(super) fn label(name: &str, value: &str) -> Label {
    Label { name: name.to_owned(), value: value.to_owned() }
}

/// The value of a label, or "".
pub(super) fn get<'a>(labels: &'a [Label], name: &str) -> &'a str {
    labels.iter().find(|label| label.name == name).map_or("", |label| &label.value)
}

/// The `count` items with the highest keys, highest first.
pub(super) fn best<T>(items: impl IntoIterator<Item = T>, count: usize, key: impl Fn(&T) -> f64) -> Vec<T> {
    let mut keyed: Vec<(f64, T)> = items.into_iter().map(|item| (key(&item), item)).collect();
    keyed.sort_by(|a, b| b.0.total_cmp(&a.0));
    keyed.into_iter().take(count).map(|(_, item)| item).collect()
}
