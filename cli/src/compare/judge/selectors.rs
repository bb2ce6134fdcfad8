//! Compares the data that the selectors of a query find.
//!
//! Equal answers do not prove equal data: a healthy alert is empty with and without its metric, and `a or b` hides `b`.
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use trine_store::index::Matcher;

use super::{ask, key_of, probe};
use crate::client::Failure;
use crate::compare::cause::Cause;
use crate::compare::difference::{self, Difference, clipped, differing_points};
use crate::compare::purpose::Case;
use crate::compare::question::{Kind, Language, Question, Skip};
use crate::compare::report::{Outcome, Verdict};
use crate::compare::side::{Pair, Side};
use crate::transfer::{Range, remote_read};

/// Points of a selector whose values are compared at each step. An answer with more may exceed its max size.
const POINTS_MAX: f64 = 500_000.0;
/// Series of a selector whose last values are compared. Of more, only the number is compared.
const SERIES_MAX: f64 = 50_000.0;

/// The differences that count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depth {
    /// Only data that Trine lacks.
    Losses,
    /// Also further series.
    Counts,
    /// Also labels and values.
    Values,
}

#[derive(Debug, Default)]
pub(super) struct Finding {
    pub(super) has_data: bool,
    /// Whether a selector finds data only in the old system.
    pub(super) is_lost: bool,
    /// The difference of the first selector that has one.
    pub(super) difference: Option<Difference>,
    pub(super) causes: BTreeSet<Cause>,
    /// The reason why a selector is not compared. A failure outranks other reasons.
    pub(super) skip: Option<Skip>,
}

/// Findings by the hash of their selector, because most selectors are in several queries.
#[derive(Default)]
pub(super) struct Selectors(HashMap<u128, Rc<Finding>>);

impl Selectors {
    pub(super) async fn compare(&mut self, pair: Pair<'_>, question: &Question, depth: Depth) -> Finding {
        let mut all = Finding::default();
        for probe in probe::all(question).into_iter().filter(|probe| depth != Depth::Values || probe != question) {
            let key = key_of(&(&probe, depth, pair.ignored_labels));
            let found = match self.0.get(&key) {
                Some(known) => known.clone(),
                None => {
                    let found = Rc::new(find(pair, &probe, depth).await);
                    self.0.entry(key).or_insert(found).clone()
                }
            };
            all.has_data |= found.has_data;
            all.is_lost |= found.is_lost;
            all.difference = all.difference.or_else(|| found.difference.clone());
            all.causes.extend(found.causes.iter().cloned());
            if all.skip.is_none() || matches!(found.skip, Some(Skip::Failed(_))) {
                all.skip.clone_from(&found.skip);
            }
        }
        all
    }
}

async fn find(pair: Pair<'_>, probe: &Question, depth: Depth) -> Finding {
    let mut finding = if probe.language == Language::Metrics {
        in_series(pair, probe, depth).await
    } else {
        let finding = Finding::from(ask(pair, probe.clone()).await);
        let is_kept = depth == Depth::Values || finding.is_lost;
        if is_kept { finding } else { Finding { has_data: finding.has_data, skip: finding.skip, ..Finding::default() } }
    };
    if let Some(Difference { extent, .. }) = &mut finding.difference {
        *extent = clipped(&format!("in the data of {}: {extent}", probe.text));
    }
    finding
}

/// Counts first, because a selector may have far more series than the answer of its query.
async fn in_series(pair: Pair<'_>, probe: &Question, depth: Depth) -> Finding {
    let counting = probe.with_text(format!("count by (__name__) ({})", probe.text));
    let by_name = Pair { ignored_labels: &[], ..pair };
    let (old, trine) = match by_name.ask(&counting, &counting).await {
        [Ok((old, _)), Ok((trine, _))] => (old, trine),
        [Err(failure), _] if failure.is_about_query() => return skipped(Skip::Unfit, probe, &failure),
        [Err(failure), _] | [_, Err(failure)] => return skipped(Skip::Failed, probe, &failure),
    };
    let case = Case { pair: by_name, question: &counting, old: &old, trine: &trine };
    let finding = in_counts(&case, depth).await;
    if finding.difference.is_some() && case.cause().await.is_none() {
        return finding;
    }
    let series_count = old.points().map(|point| point.1).fold(0.0, f64::max);
    if depth != Depth::Values || old.is_empty() || series_count > SERIES_MAX {
        return Finding { has_data: !old.is_empty(), ..Finding::default() };
    }
    let steps_count = match probe.kind {
        Kind::Steps { step_ms } => (probe.range.end_ms - probe.range.start_ms) / step_ms + 1,
        _ => 1,
    };
    let kind = if series_count * steps_count as f64 > POINTS_MAX { Kind::Instant } else { probe.kind };
    Finding { has_data: true, ..Finding::from(ask(pair, Question { kind, ..probe.clone() }).await) }
}

fn skipped(kind: fn(String) -> Skip, probe: &Question, failure: &Failure) -> Finding {
    let reason = format!("the data of {} is not compared: {failure}", probe.text);
    Finding { skip: Some(kind(reason)), ..Finding::default() }
}

/// Compares the number of series of each metric.
async fn in_counts(case: &Case<'_>, depth: Depth) -> Finding {
    let Case { pair, question: counting, old, trine } = *case;
    let tolerance = pair.tolerance;
    let mut finding =
        Finding { has_data: !old.is_empty(), is_lost: trine.is_empty() && !old.is_empty(), ..Finding::default() };
    for [old, trine] in difference::by_series(old, trine) {
        let name = old.label_sets().chain(trine.label_sets()).find_map(|labels| labels.get("__name__"));
        let name = name.cloned().unwrap_or_default();
        let is_loss = differing_points(&old, &trine, tolerance)
            .any(|[a, b]| a.map_or(0.0, |point| point.1) > b.map_or(0.0, |point| point.1));
        let Some(mut difference) = difference::first(&old, &trine, tolerance) else { continue };
        let cause = if trine.is_empty() && lacks_metric(pair.trine, &name, counting.range).await {
            Cause::LostMetric { name }
        } else if is_loss {
            Cause::LostSeries { name }
        } else if depth == Depth::Losses {
            continue;
        } else {
            Cause::AddedSeries { name }
        };
        finding.causes.insert(cause);
        finding.causes.extend(Some(Cause::from_answers(&old, &trine, counting, tolerance)).filter(Cause::is_edge));
        difference.extent = "the number of series differs".into();
        finding.difference.get_or_insert(difference);
    }
    finding
}

/// Whether a system has no series of the metric at all, also with other labels than those of a selector.
async fn lacks_metric(side: &Side, name: &str, range: Range) -> bool {
    let selector = remote_read::selector(&[Matcher::equal("__name__", name)]);
    side.labels(Language::Metrics, Some("__name__"), &selector, range).await.is_ok_and(|names| names.is_empty())
}

impl From<Outcome> for Finding {
    fn from(outcome: Outcome) -> Self {
        let Outcome { verdict, failed, note, difference, causes, .. } = outcome;
        match verdict {
            Verdict::Empty => Self::default(),
            Verdict::Equal | Verdict::DifferentOnPurpose => Self { has_data: true, ..Self::default() },
            Verdict::Different => {
                Self { has_data: true, is_lost: causes.contains(&Cause::NoRows), difference, causes, skip: None }
            }
            Verdict::Skipped => {
                Self { skip: note.map(if failed { Skip::Failed } else { Skip::Unfit }), ..Self::default() }
            }
        }
    }
}
