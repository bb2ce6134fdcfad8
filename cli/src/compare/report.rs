//! The result of a comparison. `docs/formats/compare-report.md` describes its JSON.
mod causes;
mod html;
mod plot;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::{Serialize, Serializer};
use trine_protocol::text::plural::counted;

use self::causes::Group;
pub(super) use self::html::Html;
use super::cause::Cause;
use super::difference::{Difference, clipped};
use super::question::{Kind, Language, Question, Skip};
use crate::transfer::{Range, time_text};

const VERSION: u32 = 1;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    version: u32,
    passed: bool,
    start: String,
    end: String,
    tolerance: f64,
    ignored_labels: Vec<String>,
    systems: Vec<System>,
    counts: BTreeMap<Verdict, usize>,
    /// Skipped queries for which a system has failed.
    failed: usize,
    problems: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<Group>,
    sources: Vec<Source>,
}

#[derive(Debug, Serialize)]
pub(super) struct System {
    pub(super) name: &'static str,
    pub(super) url: String,
    pub(super) version: Option<String>,
}

/// A dashboard, a rule file or a file of queries.
#[derive(Debug, Serialize)]
pub(super) struct Source {
    pub(super) file: String,
    pub(super) title: String,
    pub(super) variables: BTreeMap<String, String>,
    /// Names of the variables for which both systems offer the same values. Each other one is among the queries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) equal_variables: Vec<String>,
    pub(super) queries: Vec<Entry>,
}

#[derive(Debug, Serialize)]
pub(super) struct Entry {
    name: String,
    language: Option<Language>,
    query: String,
    step_ms: Option<i64>,
    #[serde(flatten, serialize_with = "shared")]
    outcome: Rc<Outcome>,
}

#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    pub(super) verdict: Verdict,
    pub(super) failed: bool,
    pub(super) note: Option<String>,
    pub(super) difference: Option<Difference>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) causes: BTreeSet<Cause>,
    /// Whether stored data was compared, in the answers or behind them.
    #[serde(skip)]
    pub(super) has_data: bool,
    pub(super) old_ms: Option<f64>,
    pub(super) trine_ms: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    Equal,
    Empty,
    DifferentOnPurpose,
    Different,
    Skipped,
}

impl Report {
    pub(super) fn new(range: Range, tolerance: f64, ignored_labels: Vec<String>, problems: Vec<String>) -> Self {
        Self {
            version: VERSION,
            passed: false,
            start: time_text(range.start_ms),
            end: time_text(range.end_ms),
            tolerance,
            ignored_labels,
            systems: Vec::new(),
            counts: Verdict::ALL.map(|verdict| (verdict, 0)).into(),
            failed: 0,
            problems,
            causes: Vec::new(),
            sources: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, source: Source) {
        self.counts.iter_mut().for_each(|(verdict, count)| *count += source.count(*verdict));
        self.failed += source.queries.iter().filter(|entry| entry.outcome.failed).count();
        self.sources.push(source);
    }

    /// Draws the conclusions from all sources.
    pub(super) fn finish(&mut self, systems: Vec<System>) {
        self.systems = systems;
        self.causes = causes::grouped(self.entries().map(|(_, entry)| entry));
        self.passed = self.objection().is_none();
    }

    /// The reasons why the comparison does not pass.
    pub(super) fn objection(&self) -> Option<String> {
        let reasons = [
            (self.counts[&Verdict::Different], "quer[y|ies] ha[s|ve] different answers"),
            (self.failed, "quer[y|ies] got no complete answer"),
            (self.problems.len(), "input[s] cannot be read"),
        ];
        let reasons: Vec<_> =
            reasons.iter().filter(|(count, _)| *count > 0).map(|(count, words)| counted(count, words)).collect();
        if !reasons.is_empty() {
            return Some(reasons.join(", "));
        }
        let has_data = self.entries().any(|(_, entry)| entry.outcome.has_data);
        (!has_data).then(|| "no query found data; check the tenants, the range and the variables".to_owned())
    }

    /// Whether a system has failed for some query.
    pub(super) fn has_failures(&self) -> bool {
        self.failed > 0
    }

    fn entries(&self) -> impl Iterator<Item = (&Source, &Entry)> {
        self.sources.iter().flat_map(|source| source.queries.iter().map(move |entry| (source, entry)))
    }

    fn with_verdict(&self, verdict: Verdict) -> impl Iterator<Item = (&Source, &Entry)> {
        self.entries().filter(move |(_, entry)| entry.outcome.verdict == verdict)
    }

    /// The reasons for skipped queries, each with its count and its first place. Failures come first.
    fn skips(&self) -> Vec<(&str, usize, String)> {
        let mut reasons = BTreeMap::new();
        for (source, Entry { name, outcome, .. }) in self.with_verdict(Verdict::Skipped) {
            let key = (!outcome.failed, outcome.note.as_deref().unwrap_or_default());
            reasons.entry(key).or_insert_with(|| (0, format!("{} > {name}", source.title))).0 += 1;
        }
        reasons.into_iter().map(|((_, reason), (count, place))| (reason, count, place)).collect()
    }
}

impl Source {
    fn count(&self, verdict: Verdict) -> usize {
        self.queries.iter().filter(|entry| entry.outcome.verdict == verdict).count()
    }
}

impl Entry {
    pub(super) fn asked(name: String, question: &Question, outcome: Rc<Outcome>) -> Self {
        let step_ms = if let Kind::Steps { step_ms } = question.kind { Some(step_ms) } else { None };
        Self { language: Some(question.language), step_ms, ..Self::unasked(name, &question.text, outcome) }
    }

    pub(super) fn unasked(name: String, query: &str, outcome: Rc<Outcome>) -> Self {
        Self { name, language: None, query: clipped(query), step_ms: None, outcome }
    }
}

impl Outcome {
    pub(super) fn new(verdict: Verdict, note: Option<String>) -> Self {
        Self {
            verdict,
            failed: false,
            note,
            difference: None,
            causes: BTreeSet::new(),
            has_data: false,
            old_ms: None,
            trine_ms: None,
        }
    }
}

impl From<Skip> for Outcome {
    fn from(skip: Skip) -> Self {
        let (Skip::Unfit(reason) | Skip::Failed(reason)) = &skip;
        Self { failed: matches!(skip, Skip::Failed(_)), ..Self::new(Verdict::Skipped, Some(clipped(reason))) }
    }
}

impl Verdict {
    const ALL: [Self; 5] = [Self::Equal, Self::Empty, Self::DifferentOnPurpose, Self::Different, Self::Skipped];

    fn text(self) -> &'static str {
        ["equal", "empty on both sides", "different on purpose", "different", "skipped"][self as usize]
    }

    fn head(self) -> &'static str {
        ["equal", "empty", "on purpose", "different", "skipped"][self as usize]
    }
}

fn shared<S: Serializer>(outcome: &Rc<Outcome>, serializer: S) -> Result<S::Ok, S::Error> {
    Outcome::serialize(outcome, serializer)
}

/// A quantile of the latencies of the old system and of Trine, over the queries that both have answered.
fn latencies_ms<'a>(entries: impl IntoIterator<Item = &'a Entry>, quantile: f64) -> [Option<f64>; 2] {
    let both = entries.into_iter().filter_map(|entry| entry.outcome.old_ms.zip(entry.outcome.trine_ms));
    <[Vec<f64>; 2]>::from(both.unzip()).map(|mut all| {
        all.sort_by(f64::total_cmp);
        all.get(((all.len() as f64 * quantile).ceil() as usize).saturating_sub(1)).copied()
    })
}

fn ms_text(latency_ms: Option<f64>) -> String {
    latency_ms.map(|latency_ms| format!("{latency_ms:.1}")).unwrap_or_default()
}
