//! Gives a question its verdict. Only two complete answers can be equal.
use std::collections::HashMap;
use std::rc::Rc;

use trine_protocol::text::plural::counted;
use xxhash_rust::xxh3::xxh3_128;

use super::answer::Answer;
use super::difference::{self, Difference};
use super::purpose::{self, Case};
use super::question::{Kind, Language, PAGE, Question, Skip};
use super::report::{Outcome, Verdict};
use super::side::{Answered, Pair, Sides};
use super::{interval, template};
use crate::client::Failure;

/// Factor by which the range of a search shrinks while a page is full.
const NARROWING: i64 = 4;

pub(super) struct Judge<'a> {
    sides: &'a Sides,
    tolerance: f64,
    ignored_labels: &'a [String],
    /// Outcomes by the hash of their question, because dashboards share many queries.
    known: HashMap<u128, Rc<Outcome>>,
}

impl<'a> Judge<'a> {
    pub(super) fn new(sides: &'a Sides, tolerance: f64, ignored_labels: &'a [String]) -> Self {
        Self { sides, tolerance, ignored_labels, known: HashMap::new() }
    }

    pub(super) async fn outcome(&mut self, question: &Question) -> Rc<Outcome> {
        let key = xxh3_128(format!("{question:?}").as_bytes());
        if let Some(known) = self.known.get(&key) {
            return known.clone();
        }
        let Self { sides, tolerance, ignored_labels, .. } = *self;
        let outcome = match sides.old(question.language) {
            Ok(old) => ask(Pair { old, trine: &sides.trine, ignored_labels, tolerance }, question.clone()).await,
            Err(skip) => skip.into(),
        };
        self.known.entry(key).or_insert(Rc::new(outcome)).clone()
    }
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
        let outcome = match case.cause().await {
            Some(cause) => Outcome::new(Verdict::DifferentOnPurpose, Some(cause.to_owned())),
            None => Outcome::new(Verdict::Different, case.hint().await),
        };
        return Outcome { difference: Some(difference), ..outcome };
    }
    if has_no_data(question, old) {
        let unknown = template::names(&question.text).next().map(|name| format!("${name} has no value; see --var"));
        return Outcome::new(Verdict::Empty, unknown);
    }
    let lines = is_full.then(|| format!("compared the newest {}", counted(old.rows.len(), "line[s]")));
    let traces = narrowed_ms.map(|length_ms| format!("compared the last {}", interval::text(length_ms)));
    Outcome::new(Verdict::Equal, lines.or(traces))
}

/// TraceQL counts zeros where it finds no span.
fn has_no_data(question: &Question, answer: &Answer) -> bool {
    answer.rows.is_empty() && answer.points().all(|(_, value)| question.language == Language::Traces && value == 0.0)
}

/// A refusal of the query is a system's answer to it. Any other failure leaves the answer unknown.
fn unanswered(question: &Question, old: Option<Failure>, trine: Option<Failure>) -> Outcome {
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
    Outcome { difference, ..Outcome::new(Verdict::Different, purpose::hint(question)) }
}
