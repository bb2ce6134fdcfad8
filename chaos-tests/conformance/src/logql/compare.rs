//! Compares answers with what a script expects.
use regex::Regex;

use super::runner::{Answer, Refusal, Series};
use super::script::{Eval, Expected, Pairs, Reason};

/// Largest difference of two equal values.
const DIFFERENCE_MAX: f64 = 1e-6;

/// Fails with what is wrong.
pub fn check(eval: &Eval, answer: Result<Answer, Refusal>) -> Result<(), String> {
    match (&eval.expected, answer) {
        (Expected::Refusal(reason), Err(refusal)) => check_reason(reason, &refusal.text),
        (Expected::Refusal(_), Ok(answer)) => Err(format!("not refused, but answered {answer:?}")),
        (_, Err(refusal)) => Err(format!("refused: {}", refusal.text)),
        (Expected::Scalar(expected), Ok(Answer::Scalar(value))) if is_equal(*expected, value) => Ok(()),
        (Expected::Series { series, ordered }, Ok(Answer::Series(answer))) => {
            check_series(eval, series, *ordered, answer)
        }
        (expected, Ok(answer)) => Err(format!("expected {expected:?}, got {answer:?}")),
    }
}

fn check_reason(reason: &Reason, text: &str) -> Result<(), String> {
    let (holds, expected) = match reason {
        Reason::Any => return Ok(()),
        Reason::Contains(part) => (text.contains(part), part),
        Reason::Matches(regex) => (Regex::new(regex).unwrap().is_match(text), regex),
    };
    if holds { Ok(()) } else { Err(format!("refused without {expected:?}: {text}")) }
}

pub fn is_equal(a: f64, b: f64) -> bool {
    a == b || (a.is_nan() && b.is_nan()) || (a - b).abs() <= DIFFERENCE_MAX
}

fn check_series(
    eval: &Eval,
    expected: &[(Pairs, Vec<Option<f64>>)],
    ordered: bool,
    answer: Vec<Series>,
) -> Result<(), String> {
    let times_ms = eval.when.times_ms();
    let with_points = |(labels, values): &(Pairs, Vec<Option<f64>>)| {
        assert_eq!(values.len(), times_ms.len(), "line {}: values for {labels:?}", eval.line);
        let points = times_ms.iter().zip(values).filter_map(|(time, value)| Some((*time, (*value)?))).collect();
        Series { labels: labels.clone(), points }
    };
    let mut expected: Vec<Series> = expected.iter().map(with_points).collect();
    let mut answer = answer;
    if !ordered {
        expected.sort_by(|a, b| a.labels.cmp(&b.labels));
        answer.sort_by(|a, b| a.labels.cmp(&b.labels));
    }
    let are_equal = expected.len() == answer.len() && expected.iter().zip(&answer).all(|(a, b)| is_same(a, b));
    if are_equal { Ok(()) } else { Err(format!("\n  expected {expected:?}\n  got      {answer:?}")) }
}

fn is_same(a: &Series, b: &Series) -> bool {
    let points = a.points.iter().zip(&b.points);
    a.labels == b.labels
        && a.points.len() == b.points.len()
        && points.into_iter().all(|((a_ms, a), (b_ms, b))| a_ms == b_ms && is_equal(*a, *b))
}
