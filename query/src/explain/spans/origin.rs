//! The probe `origin`: finds the failed or slow spans that have no such span below them.
use std::collections::BTreeMap;

use super::Trouble;
use super::operations::{Operation, Operations};
use crate::error::Result;
use crate::explain::ask::{Asker, Shares};
use crate::explain::contrast::{FACTOR, Profile, TESTS};
use crate::explain::counts::{Rise, rise};
use crate::explain::names::{is_opaque, is_outcome, preference};
use crate::explain::rank::{Candidate, score};
use crate::explain::report::{Finding, Probe, Signal};
use crate::explain::rows::{self, Rows, Term};
use crate::explain::steps::{Labels, best};
use crate::explain::suspects::Evidence;
use crate::explain::words;

const ORIGINS_MAX: usize = 3;
/// Min size of an origin, as a share of the largest one.
const PART_MIN: f64 = 0.2;
/// Share of an origin's additional traces that a value must have to describe it.
const COMMON_SHARE: f64 = 0.8;
const LABELS_MAX: usize = 10;
/// Failed traces whose errors are read.
const ERROR_TRACES: usize = 20;

/// Reports where the spans of a condition begin, and returns these services. `noun` names such spans.
pub(super) async fn probe(
    ask: &Asker<'_>,
    operations: &Operations,
    (any, noun): (&str, &str),
    troubles: &[Trouble],
) -> Result<Vec<String>> {
    let deepest = Rows::new(Signal::Spans, format!("{{ {any} }} !<< {}", operations.rows.and(any).text()));
    let counts = operations.count(ask, &deepest).await?;
    let mut by_service: BTreeMap<&str, (&Operation, Rise)> = BTreeMap::new();
    for (operation, hits) in &counts {
        let Some(rise) = rise(hits, operations.spans(operation), FACTOR, counts.len().max(TESTS)) else { continue };
        // The whole service comes first. A name takes its place if it has most of the rise.
        let known = by_service.entry(&operation.service).or_insert((operation, rise));
        if rise.excess > known.1.excess * if known.0.name.is_none() { COMMON_SHARE } else { 1.0 } {
            *known = (operation, rise);
        }
    }
    let mut origins = best(by_service.into_values(), ORIGINS_MAX, |(_, rise)| rise.excess);
    let Some(largest) = origins.first().map(|(_, rise)| rise.excess) else { return Ok(Vec::new()) };
    origins.retain(|(_, rise)| rise.excess >= PART_MIN * largest);
    let everything = Profile::of(ask, &operations.rows, ask.times.now, &operations.total.now).await?;
    for (operation, rise) in &origins {
        let of_service = troubles.iter().filter(|trouble| trouble.operation.service == operation.service);
        let Some(trouble) = of_service.min_by_key(|trouble| trouble.operation != **operation) else { continue };
        let operation = if operation.name.is_some() { *operation } else { &trouble.operation };
        let rise = Rise { strength: rise.strength * rise.excess / largest, ..*rise };
        ask.report(Origin { operation, trouble, rise, noun }.finding(ask, &everything).await?);
    }
    Ok(origins.iter().map(|(operation, _)| operation.service.clone()).collect())
}

struct Origin<'a> {
    operation: &'a Operation,
    trouble: &'a Trouble,
    rise: Rise,
    noun: &'a str,
}

impl Origin<'_> {
    async fn finding(&self, ask: &Asker<'_>, everything: &Profile) -> Result<Option<Candidate>> {
        let Self { operation, trouble: Trouble { condition, verb, evidence, size, .. }, rise, noun } = self;
        let all = if operation.name.is_some() { operation.rows() } else { self.trouble.all.clone() };
        let rows = all.and(condition);
        let Shares { now, before, counts } = ask.shares(&all, &rows, verb).await?;
        if now.part == 0.0 || now.value() <= before.value() && !rise.recurs {
            return Ok(None);
        }
        let steps = ask.steps(&rows).await?;
        let profile = Profile::of(ask, &rows, ask.times.now, &steps.now).await?;
        let share_min = (rise.excess / now.part).clamp(COMMON_SHARE, 1.0) * 0.95;
        let common = common_labels(operation, &profile, everything, share_min);
        let message = if *evidence == Evidence::Failures { usual_error(ask, &rows).await? } else { None };
        let text = format!(
            "{noun} begin in {operation}{}: {} of its {} traces {verb}, against {} in the baseline{}{}",
            if common.is_empty() { String::new() } else { format!(" ({})", words::labels(&common)) },
            words::percent(now),
            now.whole,
            words::percent(before),
            message.map(|text| format!("; the most frequent error is {}", words::message(&text))).unwrap_or_default(),
            if rise.recurs { words::RECURS } else { "" },
        );
        let finding = Finding {
            signal: Signal::Spans,
            probe: Probe::Origin,
            text,
            score: score(Probe::Origin, rise.strength),
            labels: [operation.labels(), common].concat(),
            show: rows::query(rows.text(), ask.times.now),
            counts,
            plot: Some(ask.plot(&rows, &steps)),
        };
        let found = Candidate::new(finding, *evidence, size * (1.0 + rise.strength) / 2.0).against(&operation.service);
        Ok(Some(Candidate { key: format!("{noun} {operation}"), needs_support: rise.recurs, ..found }))
    }
}

/// The most frequent exception of the newest failed spans, or else their most frequent status message.
async fn usual_error(ask: &Asker<'_>, failed: &Rows) -> Result<Option<String>> {
    let query = format!("{} | select(statusMessage, event.exception.type, event.exception.message)", failed.text());
    let answer = ask.traces(&query, ask.times.now, ERROR_TRACES).await?;
    let mut counts: BTreeMap<(bool, String), usize> = BTreeMap::new();
    for span in answer.traces.iter().flat_map(|trace| &trace.span_sets).flat_map(|set| &set.spans) {
        let exception = ["exception.type", "exception.message"].map(|name| rows::attribute(span, name));
        let exception = Vec::from_iter(exception.into_iter().filter(|text| !text.is_empty())).join(": ");
        let texts = [(true, exception), (false, rows::attribute(span, "statusMessage").to_owned())];
        texts.into_iter().filter(|(_, text)| !text.is_empty()).for_each(|key| *counts.entry(key).or_default() += 1);
    }
    Ok(counts.into_iter().max_by_key(|((is_exception, _), count)| (*is_exception, *count)).map(|((_, text), _)| text))
}

/// The values that nearly all spans of an origin have, the rarest first. They name its peer, or its only pod.
fn common_labels(operation: &Operation, own: &Profile, everything: &Profile, share_min: f64) -> Labels {
    let is_constant = |term: &Term| term.is_of_source && !everything.varies(term);
    let is_said = |term: &Term| term.label.value == operation.service || term.label.name == "name";
    let mut terms: Vec<&Term> = own.terms().filter(|term| own.share(term) >= share_min).collect();
    terms.retain(|term| {
        !is_outcome(&term.label.name) && !preference(&term.label.name).0 && !is_said(term) && !is_constant(term)
    });
    terms.sort_by_key(|term| (term.is_of_source, preference(&term.label.name)));
    best(terms, LABELS_MAX, |term| -everything.share(term) - f64::from(is_opaque(&term.label.value)))
        .into_iter()
        .map(|term| term.label.clone())
        .collect()
}
