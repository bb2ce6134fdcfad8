//! Second stages of metrics queries: `topk`, filters, and arithmetic between series.
use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};

use trine_store::model::Value;

use super::MetricsSeries;
use crate::traceql::ast::{BinaryOp, Static};

/// By number of labels, then by names and values.
pub(super) fn by_labels(a: &MetricsSeries, b: &MetricsSeries) -> Ordering {
    let pairs = a.labels.iter().zip(&b.labels);
    let order = pairs.map(|((an, av), (bn, bv))| an.cmp(bn).then_with(|| by_value(av, bv))).find(|order| order.is_ne());
    a.labels.len().cmp(&b.labels.len()).then(order.unwrap_or(Ordering::Equal))
}

fn by_value(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Str(a), Value::Str(b)) => a.cmp(b),
        (Value::Int(a), Value::Int(b)) => a.cmp(b),
        (Value::Double(a), Value::Double(b)) => a.total_cmp(b),
        (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
        (a, b) => (a.value_type() as u8).cmp(&(b.value_type() as u8)),
    }
}

/// The greatest or least `n` samples of each time.
pub(super) fn rank(mut series: Vec<MetricsSeries>, bottom: bool, n: usize) -> Vec<MetricsSeries> {
    series.sort_by(by_labels);
    let mut by_time: BTreeMap<i64, Vec<(f64, usize)>> = BTreeMap::new();
    for (at, one) in series.iter().enumerate() {
        for (time_ms, value) in &one.samples {
            by_time.entry(*time_ms).or_default().push((*value, at));
        }
    }
    let mut kept: HashSet<(usize, i64)> = HashSet::new();
    for (time_ms, mut values) in by_time {
        values.sort_by(|a, b| if bottom { a.0.total_cmp(&b.0) } else { b.0.total_cmp(&a.0) }.then(a.1.cmp(&b.1)));
        kept.extend(values.into_iter().take(n).map(|(_, at)| (at, time_ms)));
    }
    for (at, one) in series.iter_mut().enumerate() {
        one.samples.retain(|(time_ms, _)| kept.contains(&(at, *time_ms)));
    }
    series.retain(|one| !one.samples.is_empty());
    series
}

/// Samples that compare with a constant as asked. Durations are in seconds.
pub(super) fn filter(mut series: Vec<MetricsSeries>, op: BinaryOp, value: &Static) -> Vec<MetricsSeries> {
    let number = number_of(value);
    let holds = |sample: f64| match op {
        BinaryOp::Eq => sample == number,
        BinaryOp::NotEq => sample != number,
        BinaryOp::Less => sample < number,
        BinaryOp::LessEq => sample <= number,
        BinaryOp::Greater => sample > number,
        BinaryOp::GreaterEq => sample >= number,
        _ => false,
    };
    series.iter_mut().for_each(|one| one.samples.retain(|(_, sample)| holds(*sample)));
    series.retain(|one| !one.samples.is_empty());
    series
}

fn number_of(value: &Static) -> f64 {
    match value {
        Static::Int(i) => *i as f64,
        Static::Float(f) => *f,
        Static::Duration(ns) => *ns as f64 / 1e9,
        _ => f64::NAN,
    }
}

/// `None` where nothing is defined: a division by zero.
fn calculate(op: BinaryOp, left: f64, right: f64) -> Option<f64> {
    Some(match op {
        BinaryOp::Add => left + right,
        BinaryOp::Sub => left - right,
        BinaryOp::Mul => left * right,
        BinaryOp::Div if right == 0.0 => return None,
        BinaryOp::Div => left / right,
        _ => return None,
    })
}

pub(super) fn with_number(
    mut series: Vec<MetricsSeries>,
    op: BinaryOp,
    number: &Static,
    is_left: bool,
) -> Vec<MetricsSeries> {
    let number = number_of(number);
    let value = |sample: f64| if is_left { calculate(op, number, sample) } else { calculate(op, sample, number) };
    for one in &mut series {
        one.samples = one.samples.iter().filter_map(|(time_ms, sample)| Some((*time_ms, value(*sample)?))).collect();
        one.exemplars.clear();
    }
    series.retain(|one| !one.samples.is_empty());
    series
}

/// Labels of a series without the name of its function.
fn own_labels(series: &MetricsSeries) -> Vec<(String, Value)> {
    series.labels.iter().filter(|(name, _)| name != "__name__").cloned().collect()
}

/// The name of two series without labels, as in `(rate / rate)`.
fn joined_name(left: &MetricsSeries, right: &MetricsSeries, op: BinaryOp) -> Option<(String, Value)> {
    let ([(name, Value::Str(left))], [(_, Value::Str(right))]) = (&left.labels[..], &right.labels[..]) else {
        return None;
    };
    Some((name.clone(), Value::Str(format!("({left} {op} {right})"))))
}

fn key_of(labels: &[(String, Value)]) -> String {
    let mut labels: Vec<String> = labels.iter().map(|(name, value)| format!("{name:?}{value:?}")).collect();
    labels.sort();
    labels.concat()
}

/// Joins series with equal labels. A side of one series without labels joins all of the other side.
pub(super) fn together(left: Vec<MetricsSeries>, right: Vec<MetricsSeries>, op: BinaryOp) -> Vec<MetricsSeries> {
    let is_single = |side: &[MetricsSeries]| side.len() == 1 && own_labels(&side[0]).is_empty();
    let join = |left: &MetricsSeries, right: &MetricsSeries, labels: Vec<(String, Value)>| {
        let others: HashMap<i64, f64> = right.samples.iter().copied().collect();
        let joined = left
            .samples
            .iter()
            .filter_map(|(time_ms, value)| Some((*time_ms, calculate(op, *value, *others.get(time_ms)?)?)));
        MetricsSeries { labels, samples: joined.collect(), exemplars: Vec::new() }
    };
    let mut found: Vec<MetricsSeries> = if is_single(&left) && is_single(&right) {
        vec![join(&left[0], &right[0], joined_name(&left[0], &right[0], op).into_iter().collect())]
    } else if is_single(&left) {
        right.iter().map(|one| join(&left[0], one, own_labels(one))).collect()
    } else if is_single(&right) {
        left.iter().map(|one| join(one, &right[0], own_labels(one))).collect()
    } else {
        let by_key: HashMap<String, &MetricsSeries> = right.iter().map(|one| (key_of(&own_labels(one)), one)).collect();
        let pairs = left.iter().filter_map(|one| Some((one, *by_key.get(&key_of(&own_labels(one)))?)));
        pairs.map(|(one, other)| join(one, other, own_labels(one))).collect()
    };
    found.retain(|one| !one.samples.is_empty());
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(labels: &[(&str, i64)], values: &[f64]) -> MetricsSeries {
        let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), Value::Int(*value))).collect();
        let samples = (1..).zip(values).map(|(time_ms, value)| (time_ms, *value)).collect();
        MetricsSeries { labels, samples, exemplars: Vec::new() }
    }

    #[test]
    fn the_greatest_samples_of_each_time_are_kept() {
        let all = || {
            vec![series(&[("a", 1)], &[1.0, 9.0]), series(&[("a", 2)], &[5.0, 5.0]), series(&[("a", 3)], &[2.0, 1.0])]
        };
        let top = rank(all(), false, 1);
        assert_eq!(top.iter().map(|one| one.samples.clone()).collect::<Vec<_>>(), [[(2, 9.0)], [(1, 5.0)]]);
        assert_eq!(rank(all(), true, 2).iter().map(|one| one.samples.len()).sum::<usize>(), 4);
    }

    #[test]
    fn series_join_by_labels_or_a_single_one_joins_all() {
        let left = || vec![series(&[("a", 1)], &[4.0, 6.0]), series(&[("a", 2)], &[1.0, 1.0])];
        let right = vec![series(&[("a", 1)], &[2.0, 0.0]), series(&[("a", 3)], &[1.0, 1.0])];
        assert_eq!(together(left(), right, BinaryOp::Div), [series(&[("a", 1)], &[2.0])]);
        let single = vec![series(&[("__name__", 0)], &[10.0, 10.0])];
        let sums = together(left(), single, BinaryOp::Add);
        assert_eq!(sums, [series(&[("a", 1)], &[14.0, 16.0]), series(&[("a", 2)], &[11.0, 11.0])]);
        let halves = with_number(left(), BinaryOp::Div, &Static::Int(2), false);
        assert_eq!(halves[0].samples, [(1, 2.0), (2, 3.0)]);
        assert_eq!(
            filter(left(), BinaryOp::Greater, &Static::Int(4)),
            [MetricsSeries { samples: vec![(2, 6.0)], ..series(&[("a", 1)], &[]) }]
        );
    }
}
