//! Comparison of answers to metrics queries. Values agree within [`TOLERANCE`], and labels with their types.
//!
//! Differences from Tempo 3.0 that are right:
//! - **ties**: `topk` and `bottomk` may choose any of several series with one value: the values of each time are
//!   compared without their labels. `compare` may choose any of several values with one count: values that only one
//!   answer has are compared by their counts.
//! - **nil**: Tempo's `compare` has the value `nil` for longer arrays, for attributes with a column of their own that a span
//!   lacks, and for the weight of `extrapolate`: attributes that the data lacks or has as arrays are left out.
//! - **reader**: Tempo's faster reader of spans, which is off in 3.0, misses spans with `||`: it is switched off.
//! - **twice**: Tempo's `compare` counts attributes twice that a filter reads: they are left out. Other functions see such
//!   an attribute only where its condition holds: they are asked for other attributes.
//! - **outside**: Tempo finds no relatives outside of the range, but makes series of zeros from spans just outside of it.
//!   Such series are left out. Relations, ranks and arithmetic are asked over all data.
//! - **rounded**: Tempo's `compare` tests starts that are rounded to the step: its window has edges at five minutes.
//! - **sums**: Tempo's `sum_over_time` begins anew at each span that lacks the attribute: it is asked of spans that have it.
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::answer::Answer;
use super::metrics::reads;
use super::questions::Question;
use super::rules::{Feature, Verdict};
use super::spans::SCALARS;

const TOLERANCE: f64 = 1e-9;

/// Series by their labels, each with its values by time. An instant query has the time `""`.
pub(crate) fn read(series: &[Value]) -> Answer {
    let one = |series: &Value| {
        let labels = series["labels"].as_array().into_iter().flatten();
        let mut labels: Vec<String> = labels.map(|pair| format!("{}={}", pair["key"], pair["value"])).collect();
        labels.sort();
        let samples = series["samples"].as_array().map_or(std::slice::from_ref(series), Vec::as_slice);
        let sample = |sample: &Value| {
            let time = sample["timestampMs"].as_str().unwrap_or_default().to_owned();
            (time, sample.get("value").cloned().unwrap_or(0.into()))
        };
        (labels.join(" "), samples.iter().map(sample).collect::<Map<_, _>>().into())
    };
    series.iter().map(one).collect()
}

/// Values by labels and time.
type Samples = BTreeMap<(String, String), f64>;

fn samples(answer: &Answer) -> Samples {
    let mut all = Samples::new();
    for (labels, values) in answer {
        for (time, value) in values.as_object().into_iter().flatten() {
            let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
            all.insert((labels.clone(), time.clone()), number.unwrap());
        }
    }
    all
}

/// Replaces the labels of each value by its rank within its time (rule `ties`).
fn ranked(samples: Samples) -> Samples {
    let mut by_time: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for ((_, time), value) in samples {
        by_time.entry(time).or_default().push(value);
    }
    let mut all = Samples::new();
    for (time, mut values) in by_time {
        values.sort_by(f64::total_cmp);
        all.extend(values.into_iter().enumerate().map(|(rank, value)| ((format!("rank {rank}"), time.clone()), value)));
    }
    all
}

/// Kind, attribute and value of a series of `compare`.
fn compared(labels: &str) -> (&str, &str, &str) {
    let (kind, pair) = labels.split_once(' ').unwrap();
    let (attribute, value) = pair.split_once('=').unwrap();
    (kind, attribute, value)
}

/// Whether the data has single values of an attribute. Intrinsics have no dot.
fn is_scalar(attribute: &str) -> bool {
    match attribute.trim_matches('"').split_once('.') {
        Some((_, key)) => SCALARS.contains(&key),
        None => attribute != "\"span:multiplier\"",
    }
}

/// Applies the rules `nil`, `twice` and `ties` to both answers of `compare`.
fn comparable(query: &str, both: [Samples; 2]) -> [Samples; 2] {
    let series = both.each_ref().map(|side| side.keys().map(|(labels, _)| labels.as_str()).collect::<BTreeSet<_>>());
    let is_value = |kind: &str| !kind.contains("_total");
    [0, 1].map(|side| {
        let (mut kept, mut own) = (Samples::new(), Samples::new());
        for ((labels, time), count) in &both[side] {
            match compared(labels) {
                (_, attribute, _) if !is_scalar(attribute) || reads(query, attribute.trim_matches('"')) => {}
                (kind, attribute, _) if is_value(kind) && !series[1 - side].contains(labels.as_str()) => {
                    *own.entry((labels.clone(), format!("{kind} {attribute}"))).or_default() += count;
                }
                _ => drop(kept.insert((labels.clone(), time.clone()), *count)),
            }
        }
        kept.extend(ranked(own));
        kept
    })
}

pub(crate) fn judge(question: &Question, ours: &Answer, theirs: &Answer) -> Verdict {
    let mut theirs = theirs.clone();
    // Rule `outside`.
    let is_zeros = |values: &Value| values.as_object().unwrap().values().all(|value| value.as_f64() == Some(0.0));
    theirs.retain(|labels, values| {
        !question.features.is_empty() || ours.contains_key(labels) || labels.contains("__name__") || !is_zeros(values)
    });
    let mut both = [samples(ours), samples(&theirs)];
    if question.features.contains(&Feature::Compare) {
        both = comparable(&question.parameters[0].1, both);
    }
    if question.features.contains(&Feature::Rank) {
        both = both.map(ranked);
    }
    let [ours, theirs] = &both;
    let keys: BTreeSet<_> = ours.keys().chain(theirs.keys()).collect();
    for key in keys {
        match (ours.get(key), theirs.get(key)) {
            (Some(a), Some(b)) if a == b || (a - b).abs() <= TOLERANCE * a.abs().max(b.abs()) => {}
            (a, b) => return Verdict::Different(format!("{key:?}:\n  Trine: {a:?}\n  Tempo: {b:?}")),
        }
    }
    Verdict::Same
}
