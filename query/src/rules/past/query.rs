//! An expression at many times. Times at which it fails are told apart from the others.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::model::Labels;

use super::Steps;
use crate::aside;
use crate::error::{Error, Result};
use crate::fragment::filter::may_have_filter;
use crate::memory::{Charge, labels_bytes};
use crate::promql::MatrixSeries;
use crate::rules::evaluate::Surroundings;
use crate::rules::expression;
use crate::rules::group::Language;

/// Times that may fail one by one, before all that is left of a failing stretch counts as failed.
const FAILURES_MAX: usize = 100;

/// Times at which a rule has no result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Failed {
    pub(super) times: BTreeSet<i64>,
    /// The first error.
    pub(super) error: Option<String>,
    /// Whether the expression exceeded the memory at the last time.
    pub(super) ends_too_large: bool,
}

impl Failed {
    pub(super) fn add(&mut self, times: impl IntoIterator<Item = i64>, error: impl FnOnce() -> String) {
        self.times.extend(times);
        self.error.get_or_insert_with(error);
    }
}

/// Whether the work exceeds the memory of one query, even on an idle node.
pub(super) fn is_too_large(error: &Error) -> bool {
    matches!(error, Error::Memory(_)) && !error.is_passing()
}

/// Evaluates an expression at all times. `held` grows by the result. An error that passes ends the evaluation, and so does
/// a lack of memory. With `skips_large`, the times before the first result fail instead.
pub(super) async fn evaluate(
    language: Language,
    around: &Surroundings,
    expr: &str,
    steps: Steps,
    skips_large: bool,
    held: &mut Charge,
) -> Result<(Vec<MatrixSeries>, Failed)> {
    let mut failed = Failed::default();
    let mut parts: Vec<Vec<MatrixSeries>> = Vec::new();
    // The earliest one last.
    let mut left = vec![steps];
    while let Some(next) = left.pop() {
        // A range query has one set for all its steps, but each evaluation of a rule has its own.
        if let Some((first, second)) = next.halves().filter(|_| may_have_filter(expr)) {
            left.extend([second, first]);
            continue;
        }
        let ctx = around.query();
        aside::leave(&ctx).await?;
        let found = expression::evaluate_at(language, &around.overlay, &ctx, expr, next).await.and_then(|series| {
            held.add(points_bytes(&series) + series_bytes(&series))?;
            Ok(series)
        });
        failed.ends_too_large = found.as_ref().is_err_and(is_too_large);
        // A later time may lack only the memory that the earlier results hold.
        let may_skip = skips_large && parts.is_empty();
        match found {
            Ok(series) => parts.push(series),
            Err(error) if error.is_passing() || (failed.ends_too_large && !may_skip) => {
                return Err(error);
            }
            Err(error @ (Error::Parse { .. } | Error::Unsupported { .. })) => {
                failed.add(next.times(), || error.to_string())
            }
            Err(error) => match next.halves().filter(|_| failed.times.len() < FAILURES_MAX) {
                Some((first, second)) => left.extend([second, first]),
                None => failed.add(next.times(), || error.to_string()),
            },
        }
    }
    Ok((joined(parts), failed))
}

/// Memory of the points of some series. It grows with the length of a stretch.
pub(super) fn points_bytes(all: &[MatrixSeries]) -> u64 {
    let of_series = |series: &MatrixSeries| {
        let histograms: u64 = series.histograms.iter().map(|(_, histogram)| histogram.bytes()).sum();
        (series.points.capacity() * size_of::<(i64, f64)>()) as u64 + histograms
    };
    all.iter().map(of_series).sum()
}

/// Memory of the series without their points.
pub(super) fn series_bytes(all: &[MatrixSeries]) -> u64 {
    size_of_val(all) as u64 + all.iter().map(|series| labels_bytes(&series.labels)).sum::<u64>()
}

/// Series of several stretches of time, which follow one another.
fn joined(mut parts: Vec<Vec<MatrixSeries>>) -> Vec<MatrixSeries> {
    if parts.len() < 2 {
        return parts.pop().unwrap_or_default();
    }
    let mut all: BTreeMap<Labels, MatrixSeries> = BTreeMap::new();
    for series in parts.into_iter().flatten() {
        match all.get_mut(&series.labels) {
            Some(known) => {
                known.points.extend(series.points);
                known.histograms.extend(series.histograms);
            }
            None => drop(all.insert(series.labels.clone(), series)),
        }
    }
    all.into_values().collect()
}
