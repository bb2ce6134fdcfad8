//! The probes `attributes` and `fields`: finds the values that set some spans or lines apart from the others.
mod line;
mod profile;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::profile::Profile;
use super::ask::Asker;
use super::counts::{COUNT_MIN, Rise, Share, is_enough, may_have_risen, rise, surprise};
use super::names::{SERVICE_LABELS, has_word, is_opaque, is_outcome, is_place, preference};
use super::rank::{Candidate, score};
use super::report::{Figure, Finding, Probe, Signal};
use super::rows::{self, Rows, Term};
use super::steps::{Steps, best, sum};
use super::suspects::Evidence;
use super::words;
use crate::error::Result;

/// Factor by which failures and slow requests must rise, and the number of such tests in a usual answer.
pub(super) const FACTOR: f64 = 1.3;
pub(super) const TESTS: usize = 30;
/// Groups of values that are counted exactly, and the values of a group.
const GROUPS_MAX: usize = 3;
const TERMS_MAX: usize = 8;
/// Weight of values that come with the trouble, and tell little about it.
const WEAK: f64 = 0.55;
/// Min difference of the two shares.
const DIFFERENCE_MIN: f64 = 0.15;
/// Rise in standard deviations for which a value is counted exactly.
const SURPRISE_MIN: f64 = 3.0;
/// With a larger share of all rows, the selected ones are compared with themselves in the baseline.
const SELECTED_SHARE_MAX: f64 = 0.95;

/// The relation of the selected rows to the origin of the trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Origin,
    /// They only pass it on, so their routes tell little.
    Caller,
    /// They are of several services, so only their places can be compared.
    Several,
    /// The user has selected them, so they need not have risen.
    Selection,
}

pub(super) struct Comparison<'a> {
    pub(super) all: &'a Rows,
    pub(super) selected: &'a Rows,
    /// The number of the selected rows and of all. An estimate is enough.
    pub(super) hits: &'a Steps,
    pub(super) exposure: &'a Steps,
    /// Such as "failed traces of payment".
    pub(super) words: String,
    pub(super) role: Role,
}

/// Values that select the same rows.
struct Group {
    terms: Vec<Term>,
    /// Estimated difference of the shares.
    difference: f64,
    /// Whether the values come with any such trouble, as the fields of an error do.
    is_symptom: bool,
}

/// The numbers that all groups of a comparison share.
struct Totals {
    selected: Figure,
    /// All rows, or the selected ones in the baseline.
    reference: Figure,
    is_over_time: bool,
    tests: usize,
}

impl Totals {
    /// The shares of the selected rows and of the others, from the rows that have a value.
    fn shares(&self, selected: f64, reference: f64) -> (Share, Share) {
        let own = Share { part: selected, whole: self.selected.value };
        let overlap = if self.is_over_time { Share { part: 0.0, whole: 0.0 } } else { own };
        (own, Share { part: reference - overlap.part, whole: self.reference.value - overlap.whole })
    }
}

impl Comparison<'_> {
    /// Returns the findings, best first.
    pub(super) async fn run(&self, ask: &Asker<'_>) -> Result<Vec<Candidate>> {
        let (now, before) = (ask.times.now, ask.times.before);
        let ratio = sum(&self.exposure.before) / sum(&self.exposure.now);
        let is_flat = !may_have_risen(sum(&self.hits.now), sum(&self.hits.before), ratio);
        if is_flat
            && self.needs_rise()
            && rise(self.hits, self.exposure, FACTOR, TESTS).is_none()
            && rise(self.hits, &self.exposure.lifetime(), FACTOR, TESTS).is_none()
        {
            return Ok(Vec::new());
        }
        let selected = ask.count(&self.words, self.selected, now).await?;
        if !self.is_enough(selected.value) {
            return Ok(Vec::new());
        }
        let profile = Profile::of(ask, self.selected, now, &self.hits.now).await?;
        let risen = self.risen(ask, &profile).await?;
        if risen.is_empty() {
            return Ok(Vec::new());
        }
        let mut reference = ask.count(&format!("all {}", self.all.unit()), self.all, now).await?;
        let is_over_time = selected.value > SELECTED_SHARE_MAX * reference.value;
        let others = if is_over_time {
            reference = ask.count("the same in the baseline", self.selected, before).await?;
            Profile::of(ask, self.selected, before, &self.hits.before).await?
        } else {
            Profile::of(ask, self.all, now, &self.exposure.now).await?
        };
        let totals = Totals { selected, reference, is_over_time, tests: others.tests() };
        let mut found = Vec::new();
        for group in self.groups(&risen, (&profile, &others), &totals) {
            found.extend(self.confirm(ask, group, &totals).await?);
        }
        Ok(demote_parts(best(found, GROUPS_MAX, |candidate| candidate.finding.score)))
    }

    /// Whether so many rows could be a finding.
    fn is_enough(&self, rows: f64) -> bool {
        rows >= COUNT_MIN || self.all.signal == Signal::Spans && is_enough(rows, 0.0, self.exposure, TESTS)
    }

    fn needs_rise(&self) -> bool {
        self.role != Role::Selection && sum(&self.exposure.before) > 0.0
    }

    /// The values whose selected rows seem to have risen.
    async fn risen<'p>(&self, ask: &Asker<'_>, now: &'p Profile) -> Result<Vec<&'p Term>> {
        // An estimate from a sample may be too low.
        let is_frequent = |term: &Term| now.rows(term) >= 0.7 * COUNT_MIN || self.is_enough(now.rows(term));
        let mut terms: Vec<&Term> =
            now.terms().filter(|term| is_frequent(term) && !is_outcome(&term.label.name)).collect();
        terms.retain(|term| term.is_valid(self.all.signal));
        if self.needs_rise() && rise(self.hits, self.exposure, 2.0, TESTS).is_none() {
            let before =
                Profile::of_part(ask, self.selected, ask.times.before, &self.hits.before, 2.0 * sum(&self.hits.now))
                    .await?;
            let ratio = sum(&self.exposure.before) / sum(&self.exposure.now);
            let sampled_ratio = ratio * now.scale / before.scale;
            terms.retain(|term| {
                now.rows(term) * ratio >= FACTOR * before.rows(term)
                    && surprise(now.seen(term), before.seen(term), sampled_ratio) >= SURPRISE_MIN
            });
        }
        Ok(terms)
    }

    /// Joins values with equal counts, and keeps the groups that differ most.
    fn groups(&self, terms: &[&Term], (own, others): (&Profile, &Profile), totals: &Totals) -> Vec<Group> {
        let mut groups: BTreeMap<_, Group> = BTreeMap::new();
        let counts = |term: &Term| [own, others].map(|profile| profile.seen(term) as u64);
        // Two values of one name select different rows, so their equal counts tell nothing.
        let mut named = BTreeSet::new();
        let is_repeated = |term: &&&Term| term.is_of_source && !named.insert((counts(term), term.label.name.clone()));
        let tied: BTreeSet<_> = terms.iter().filter(is_repeated).map(|term| counts(term)).collect();
        for term in terms {
            let shares =
                totals.shares(own.share(term) * totals.selected.value, others.share(term) * totals.reference.value);
            let group = Group {
                terms: Vec::new(),
                difference: shares.0.value() - shares.1.value(),
                is_symptom: shares.1.value() < 0.02,
            };
            groups
                .entry((counts(term), tied.contains(&counts(term)).then(|| (preference(&term.label.name), *term))))
                .or_insert(group)
                .terms
                .push((*term).clone());
        }
        let mut groups: Vec<Group> = groups
            .into_values()
            .filter(|group| group.difference >= DIFFERENCE_MIN && self.weight(group) > 0.0)
            .collect();
        for Group { terms, is_symptom, .. } in &mut groups {
            *is_symptom &= terms.iter().all(|term| term.label.name == line::WORD || !others.varies(term));
            let order = |term: &Term| (is_opaque(&term.label.value), preference(&term.label.name), !term.is_of_source);
            terms.sort_by_cached_key(order);
            let mut values = BTreeSet::new();
            terms.retain(|term| values.len() < TERMS_MAX && values.insert(term.label.value.clone()));
        }
        best(groups, GROUPS_MAX, |group| group.difference * self.weight(group))
    }

    fn weight(&self, group: &Group) -> f64 {
        let has = |names: &[&str]| group.terms.iter().any(|term| names.contains(&term.label.name.as_str()));
        let is_of_source = group.terms.iter().any(|term| term.is_of_source);
        match self.role {
            _ if group.terms.iter().any(|term| term.is_in(self.selected)) && self.role == Role::Selection => 0.0,
            Role::Several if has(&["service.name"]) || has(SERVICE_LABELS) || !is_of_source => 0.0,
            Role::Caller if has(&["name", "rootName", "rootServiceName", "kind"]) => 0.4,
            _ if is_of_source => 1.0,
            _ if group.is_symptom || group.terms.iter().all(|term| has_word(&term.label.name, &["method"])) => WEAK,
            _ => 0.9,
        }
    }

    async fn confirm(&self, ask: &Asker<'_>, mut group: Group, totals: &Totals) -> Result<Option<Candidate>> {
        let (signal, times) = (self.all.signal, ask.times);
        let rows = self.selected.with(&group.terms[0]);
        let selected = ask.count("of these, with the value", &rows, times.now).await?;
        let (all, range) = if totals.is_over_time {
            (rows.clone(), times.before)
        } else {
            (self.all.with(&group.terms[0]), times.now)
        };
        let reference = ask.count("of those, with the value", &all, range).await?;
        let (own, others) = totals.shares(selected.value, reference.value);
        let lead = own.lead_over(others, totals.tests);
        if !self.is_enough(selected.value) || lead <= 0.0 || own.value() - others.value() < DIFFERENCE_MIN {
            return Ok(None);
        }
        let steps = ask.steps(&rows).await?;
        let risen = rise(&steps, self.exposure, FACTOR, TESTS);
        if risen.is_none() && (self.needs_rise() || totals.is_over_time) {
            return Ok(None);
        }
        // A value that such lines have always had is a part of their message.
        if signal == Signal::Logs && sum(&self.hits.before) >= COUNT_MIN {
            group.is_symptom = sum(&steps.before) >= 0.9 * sum(&self.hits.before);
        }
        let weight = self.weight(&group);
        let recurs = matches!(risen, Some(Rise { recurs: true, .. }));
        let labels: Vec<_> = group.terms.iter().map(|term| term.label.clone()).collect();
        let text = format!(
            "{} of the {} {} have {}, against {} {}{}",
            words::percent(own),
            own.whole,
            self.words,
            words::synonyms(&labels),
            words::percent(others),
            if totals.is_over_time {
                "in the baseline".to_owned()
            } else {
                format!("of the other {}", self.all.unit())
            },
            if recurs { words::RECURS } else { "" },
        );
        let probe = if signal == Signal::Spans { Probe::Attributes } else { Probe::Fields };
        // Bursts that repeat are news only if requests suffer in one place.
        let is_local = signal == Signal::Spans && is_place(&labels[0].name) && !totals.is_over_time;
        let key = words::labels(&labels[..1]);
        let finding = Finding {
            signal,
            probe,
            text,
            score: score(probe, lead) * weight,
            labels,
            show: rows::query(rows.text(), times.now),
            counts: vec![totals.selected.clone(), selected, totals.reference.clone(), reference],
            plot: Some(ask.plot(&rows, &steps)),
        };
        Ok(Some(Candidate {
            key,
            leads: weight > WEAK,
            needs_support: recurs && !is_local && self.needs_rise(),
            ..Candidate::new(
                finding,
                if signal == Signal::Spans { Evidence::Values } else { Evidence::Lines },
                lead * weight,
            )
        }))
    }
}

/// The share of the selected rows that have the value of a finding.
pub(super) fn coverage(candidate: &Candidate) -> f64 {
    candidate.finding.counts[1].value / candidate.finding.counts[0].value
}

/// Lowers findings that cover far less than a better one, such as the pods of a bad version.
fn demote_parts(mut found: Vec<Candidate>) -> Vec<Candidate> {
    let mut covered = 0.0;
    for candidate in &mut found {
        if coverage(candidate) < 0.8 * covered {
            candidate.leads = false;
            candidate.finding.score *= 0.6;
        }
        covered = coverage(candidate).max(covered);
    }
    found
}
