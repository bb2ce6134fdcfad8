//! Gives a question its verdict. Only two complete answers can be equal, and only if Trine has the data behind them.
mod probe;
mod selectors;

use std::collections::{BTreeSet, HashMap};
use std::fmt::Debug;
use std::rc::Rc;

use trine_protocol::text::plural::counted;
use xxhash_rust::xxh3::xxh3_128;

use self::selectors::{Depth, Finding, Selectors};
use super::answer::Answer;
use super::cause::Cause;
use super::difference::{self, Difference, clipped};
use super::purpose::{self, Case};
use super::question::{Kind, Language, PAGE, Question, Skip};
use super::report::{Outcome, Verdict};
use super::side::{Answered, Pair, Sides};
use super::{interval, template};
use crate::client::Failure;

/// Factor by which the range of a search shrinks while a page is full.
const NARROWING: i64 = 4;
/// Times that a query is asked again without the labels that only one side has.
const RETRIES_MAX: usize = 3;

pub(super) struct Judge<'a> {
    sides: &'a Sides,
    tolerance: f64,
    ignored_labels: &'a [String],
    external_labels: &'a [String],
    /// Outcomes by the hash of their question, because dashboards share many queries.
    known: HashMap<u128, Rc<Outcome>>,
    selectors: Selectors,
}

impl<'a> Judge<'a> {
    pub(super) fn new(
        sides: &'a Sides,
        tolerance: f64,
        ignored_labels: &'a [String],
        external_labels: &'a [String],
    ) -> Self {
        Self {
            sides,
            tolerance,
            ignored_labels,
            external_labels,
            known: HashMap::new(),
            selectors: Selectors::default(),
        }
    }

    pub(super) fn pair(&self, language: Language) -> Result<Pair<'a>, Skip> {
        let Self { sides, tolerance, ignored_labels, external_labels, .. } = *self;
        let external_labels = if language == Language::Metrics { external_labels } else { &[] };
        Ok(Pair { old: sides.old(language)?, trine: &sides.trine, ignored_labels, external_labels, tolerance })
    }

    pub(super) async fn outcome(&mut self, question: &Question, is_alert: bool) -> Rc<Outcome> {
        let key = key_of(&(question, is_alert));
        if let Some(known) = self.known.get(&key) {
            return known.clone();
        }
        let outcome = match self.pair(question.language) {
            Ok(pair) => self.with_all_causes(pair, question, is_alert).await,
            Err(skip) => skip.into(),
        };
        self.known.entry(key).or_insert(Rc::new(outcome)).clone()
    }

    /// The data that Trine lacks for the selectors of a question, which is not asked itself.
    pub(super) async fn losses(&mut self, question: &Question) -> BTreeSet<Cause> {
        let Ok(pair) = self.pair(question.language) else { return BTreeSet::new() };
        let question = question.ignoring(pair.ignored_labels).ignoring(pair.external_labels);
        self.selectors.compare(pair, &question, Depth::Losses).await.causes
    }

    /// A label on only one side makes all series differ and so hides other causes, which show once it is ignored.
    async fn with_all_causes(&mut self, pair: Pair<'_>, question: &Question, is_alert: bool) -> Outcome {
        let mut outcome = self.examine(pair, question, is_alert).await;
        if outcome.verdict != Verdict::Different {
            return outcome;
        }
        outcome.causes.extend(pair.demanded_labels(question));
        let mut ignored_labels = pair.ignored_labels.to_vec();
        for _ in 0..RETRIES_MAX {
            let labels = outcome.causes.iter().filter_map(Cause::label).map(str::to_owned);
            let further: Vec<_> = labels.filter(|label| !ignored_labels.contains(label)).collect();
            if further.is_empty() {
                break;
            }
            ignored_labels.extend(further);
            let rest = self.examine(Pair { ignored_labels: &ignored_labels, ..pair }, question, is_alert).await;
            outcome.causes.retain(|cause| cause.label().is_some());
            outcome.causes.extend(rest.causes);
            outcome.note = if rest.verdict == Verdict::Different { rest.note } else { None };
        }
        outcome
    }

    /// Compares the answers, and then the data of the selectors as far as the answers leave it open.
    async fn examine(&mut self, pair: Pair<'_>, question: &Question, is_alert: bool) -> Outcome {
        let question = question.ignoring(pair.ignored_labels);
        let outcome = ask(pair, question.clone()).await;
        let is_explained = outcome.causes.iter().any(|cause| cause.label().is_some() || *cause == Cause::Refusal);
        let depth = match outcome.verdict {
            Verdict::Skipped => return outcome,
            Verdict::Empty => Depth::Values,
            Verdict::Different if is_explained => return outcome,
            // The counts tell the name of a metric that is lost.
            Verdict::Different if question.language == Language::Metrics => Depth::Counts,
            _ if probe::shows_its_data(&question) => return outcome,
            _ => Depth::Losses,
        };
        let finding = self.selectors.compare(pair, &question, depth).await;
        with_finding(outcome, finding, is_alert && probe::needs_all(&question))
    }
}

fn key_of(request: &impl Debug) -> u128 {
    xxh3_128(format!("{request:?}").as_bytes())
}

/// Adds the finding about its selectors to the outcome of a query. `is_fragile` marks an alert that needs each of them.
fn with_finding(mut outcome: Outcome, finding: Finding, is_fragile: bool) -> Outcome {
    let Finding { has_data, is_lost, difference, causes, skip } = finding;
    let never_fires = (is_lost && is_fragile).then_some("this alert can never fire in Trine");
    match (outcome.verdict, difference, skip) {
        (Verdict::Different, None, _) => {}
        (Verdict::Different, Some(_), _) => {
            outcome.causes.retain(Cause::is_edge);
            outcome.causes.extend(causes);
            outcome.note = never_fires.map(str::to_owned);
        }
        (verdict, difference @ Some(_), _) => {
            let usual = match verdict {
                Verdict::Empty => "both answers are empty, but their data differs",
                _ => "the answers hide that Trine lacks data",
            };
            let note = Some(never_fires.unwrap_or(usual).to_owned());
            return Outcome { verdict: Verdict::Different, note, difference, causes, ..outcome };
        }
        (_, None, Some(failure @ Skip::Failed(_))) => return failure.into(),
        (_, None, Some(Skip::Unfit(reason))) => outcome.note = outcome.note.or(Some(clipped(&reason))),
        (Verdict::Empty, None, None) if has_data => {
            outcome.has_data = true;
            outcome.note = outcome.note.or(Some("the data of its selectors agrees".into()));
        }
        // `absent(x)` and `x or vector(0)` also have an answer in an empty tenant.
        (Verdict::Equal, None, None) if !has_data => {
            let note = Some("the answers agree, but come from no stored data".into());
            return Outcome { verdict: Verdict::Empty, has_data, note, ..outcome };
        }
        _ => {}
    }
    outcome
}

async fn ask(pair: Pair<'_>, mut question: Question) -> Outcome {
    let mut both = pair.ask(&question, &question).await;
    let [old_ms, trine_ms] =
        both.each_ref().map(|side| side.as_ref().ok().map(|(_, took)| took.as_micros() as f64 / 1000.0));
    // A full page has any of the traces, so only a shorter range can be compared.
    let are_full = |both: &[Answered; 2]| both.iter().all(|side| side.as_ref().is_ok_and(|(answer, _)| answer.is_full));
    let mut narrowed_ms = None;
    while question.kind == Kind::Search && are_full(&both) && narrowed_ms != Some(1000) {
        let length_ms = ((question.range.end_ms - question.range.start_ms) / NARROWING / 1000).max(1) * 1000;
        question.range.start_ms = question.range.end_ms - length_ms;
        narrowed_ms = Some(length_ms);
        both = pair.ask(&question, &question).await;
    }
    let outcome = match both {
        [Ok((old, _)), Ok((trine, _))] => {
            answered(Case { pair, question: &question, old: &old, trine: &trine }, narrowed_ms).await
        }
        [old, trine] => unanswered(&question, old.err(), trine.err()),
    };
    Outcome { old_ms, trine_ms, ..outcome }
}

async fn answered(case: Case<'_>, narrowed_ms: Option<i64>) -> Outcome {
    let Case { question, old, trine, .. } = case;
    let is_full = old.is_full || trine.is_full;
    if question.kind == Kind::Search && old.is_full != trine.is_full {
        let side = if old.is_full { "the old system" } else { "Trine" };
        return Skip::Failed(format!("only {side} finds {PAGE} traces or more; compare a shorter range")).into();
    }
    let is_cut = is_full || narrowed_ms.is_some();
    if is_full && question.kind == Kind::Search || is_cut && old.is_empty() && trine.is_empty() {
        return Skip::Unfit(format!("both pages are full, and may have any {PAGE} of the results")).into();
    }
    if let Some(difference) = difference::first(old, trine, case.pair.tolerance) {
        return Outcome { difference: Some(difference), has_data: true, ..explained(&case).await };
    }
    if has_no_data(question, old) {
        let unknown = template::names(&question.text).next().map(|name| format!("${name} has no value; see --var"));
        return Outcome::new(Verdict::Empty, unknown);
    }
    let lines = is_full.then(|| format!("compared the newest {}", counted(old.rows.len(), "line[s]")));
    let traces = narrowed_ms.map(|length_ms| format!("compared the last {}", interval::text(length_ms)));
    Outcome { has_data: true, ..Outcome::new(Verdict::Equal, lines.or(traces)) }
}

/// The verdict on two different answers, with the causes that they show.
async fn explained(case: &Case<'_>) -> Outcome {
    let Case { pair, question, old, trine } = *case;
    if let Some(reason) = case.cause().await {
        return Outcome::new(Verdict::DifferentOnPurpose, Some(reason.to_owned()));
    }
    let labels = Cause::from_labels(old, trine, pair.external_labels);
    if !labels.is_empty() {
        return Outcome { causes: BTreeSet::from_iter(labels), ..Outcome::new(Verdict::Different, None) };
    }
    let cause = Cause::from_answers(old, trine, question, pair.tolerance);
    let hint = case.hint(&cause).await;
    Outcome { causes: BTreeSet::from([cause]), ..Outcome::new(Verdict::Different, hint) }
}

/// TraceQL counts zeros where it finds no span.
fn has_no_data(question: &Question, answer: &Answer) -> bool {
    answer.rows.is_empty() && answer.points().all(|(_, value)| question.language == Language::Traces && value == 0.0)
}

/// A refusal of the query is a system's answer to it. Any other failure leaves the answer unknown.
pub(super) fn unanswered(question: &Question, old: Option<Failure>, trine: Option<Failure>) -> Outcome {
    if let Some(failure) = old.iter().chain(&trine).find(|failure| !failure.is_about_query()) {
        return Skip::Failed(failure.to_string()).into();
    }
    if let (Some(_), Some(failure)) = (&old, &trine) {
        return Skip::Unfit(format!("both refuse the query: {failure}")).into();
    }
    let extent = format!("only {} refuses the query", if old.is_some() { "the old system" } else { "Trine" });
    let [old, trine] =
        [old, trine].map(|failure| Some(failure.map_or("an answer".into(), |failure| failure.to_string())));
    let difference = Some(Difference { extent, old, trine, ..Difference::default() });
    let causes = BTreeSet::from([Cause::Refusal]);
    Outcome { difference, causes, ..Outcome::new(Verdict::Different, purpose::hint(question)) }
}
