//! Compares the values that both systems offer for a variable. Its panels get only the old system's selection.
use std::collections::BTreeSet;
use std::rc::Rc;

use trine_protocol::text::plural::counted;
use trine_query::{logql, promql};
use trine_store::index::{MatchOp, Matcher};

use super::filter::Filter;
use super::lookup::Lookup;
use crate::compare::cause::Cause;
use crate::compare::difference::{Difference, clipped};
use crate::compare::interval::{self, Timing};
use crate::compare::judge::{Judge, unanswered};
use crate::compare::question::{Language, Question};
use crate::compare::report::{Entry, Outcome, Verdict};
use crate::compare::side::Pair;
use crate::transfer::Range;
use crate::transfer::remote_read::selector as selector_text;

const OUTSIDE: &str = "A list of labels may have values from before or after the range. \
    Neither system has data with these values in the range";
/// Names of labels or metrics that are looked into, or get a cause each.
const NAMES_MAX: usize = 100;

/// The request of a variable, with the values of other variables filled in.
#[derive(Debug)]
pub(in crate::compare) struct Menu {
    pub(in crate::compare) name: String,
    pub(super) language: Language,
    pub(super) query: String,
    pub(super) regex: String,
    /// Values of `--var`. If there are any, only they are compared.
    pub(super) given: Vec<String>,
}

/// An option as the menu has it, and as the system has sent it.
type Offer<'a> = (&'a str, &'a str);

impl Menu {
    /// Returns `None` if the menus agree.
    pub(in crate::compare) async fn compare(&self, judge: &mut Judge<'_>, timing: Timing) -> Option<Entry> {
        let question = Question::new(self.language, self.query.clone(), timing.range, None);
        let outcome = self.outcome(&question, judge, timing).await?;
        Some(Entry::asked(format!("variable ${}", self.name), &question, outcome))
    }

    async fn outcome(&self, question: &Question, judge: &mut Judge<'_>, timing: Timing) -> Option<Rc<Outcome>> {
        let (language, range) = (self.language, timing.range);
        let pair = judge.pair(language).ok()?;
        let lookup = Lookup::new(language, &question.ignoring(pair.ignored_labels).text, range);
        if matches!(&lookup, Lookup::Labels { label: Some(label), .. } if pair.ignored_labels.contains(label)) {
            return None;
        }
        let asked =
            futures::future::join(lookup.ask(pair.old, language, range), lookup.ask(pair.trine, language, range));
        let mut lists = match asked.await {
            (Ok(old), Ok(trine)) => [old, trine],
            (old, trine) => return Some(Rc::new(unanswered(question, old.err(), trine.err()))),
        };
        if matches!(lookup, Lookup::Labels { label: None, .. }) {
            lists.iter_mut().for_each(|names| names.retain(|name| !pair.ignored_labels.contains(name)));
        }
        let offers = lists.each_ref().map(|options| self.offers(options));
        let values = offers.each_ref().map(|offers| offers.iter().map(|offer| offer.0).collect::<BTreeSet<_>>());
        let difference = Some(difference(&values)?);
        let only = [0, 1].map(|side| {
            let own = offers[side].iter().filter(|offer| !values[1 - side].contains(offer.0));
            own.map(|offer| offer.1).collect::<Vec<_>>()
        });
        let mut causes = match &lookup {
            Lookup::Labels { label, selector } => {
                if lie_outside(pair, question, label.as_deref(), selector, &only.concat()).await {
                    let outcome = Outcome::new(Verdict::DifferentOnPurpose, Some(OUTSIDE.into()));
                    return Some(Rc::new(Outcome { difference, ..outcome }));
                }
                let mut causes = in_labels(pair, question, label.as_deref(), &only, lists[1].is_empty());
                let selecting = Question::new(language, selector.clone(), range, Some(timing.intervals().interval_ms));
                causes.extend(judge.losses(&selecting).await);
                causes
            }
            // These options have numbers and labels, for which the tolerance and the ignored labels apply.
            Lookup::Series { question, .. } => {
                let outcome = judge.outcome(question, false).await;
                if outcome.verdict != Verdict::Different {
                    return outcome.failed.then_some(outcome);
                }
                outcome.causes.clone()
            }
        };
        if !causes.iter().any(|cause| cause.label().is_some() || matches!(cause, Cause::LostMetric { .. })) {
            let shared = values[0].intersection(&values[1]).next().map(|value| (*value).to_owned());
            causes.insert(Cause::Variable { name: self.name.clone(), shared });
        }
        Some(Rc::new(Outcome { difference, causes, ..Outcome::new(Verdict::Different, None) }))
    }

    /// All options count if the filter cannot be applied.
    fn offers<'a>(&self, options: &'a [String]) -> Vec<Offer<'a>> {
        let filter = Filter::new(&self.regex).ok();
        let offer = |option: &'a String| {
            let part = filter.as_ref().and_then(|filter| filter.part(option).ok());
            Some((part.unwrap_or(Some(option.as_str()))?, option.as_str()))
        };
        let is_wanted = |offer: &Offer<'a>| self.given.is_empty() || self.given.iter().any(|given| given == offer.0);
        options.iter().filter_map(offer).filter(is_wanted).collect()
    }
}

fn difference([old, trine]: &[BTreeSet<&str>; 2]) -> Option<Difference> {
    let only = [old.difference(trine), trine.difference(old)].map(|values| values.copied().collect::<Vec<_>>());
    let mut extent = format!("Trine has {} of {}", old.len() - only[0].len(), counted(old.len(), "value[s]"));
    extent.extend((!only[1].is_empty()).then(|| format!(", and {}", counted(only[1].len(), "other[s]"))));
    if old.is_empty() {
        extent = format!("Trine has {}, and the old system none", counted(trine.len(), "value[s]"));
    }
    let [old, trine] = only.map(|values| (!values.is_empty()).then(|| clipped(&values.join(", "))));
    (old.is_some() || trine.is_some()).then(|| Difference { extent, old, trine, ..Difference::default() })
}

/// The causes that the lists show by themselves. `only` has the options that only the old system has, and those of Trine.
fn in_labels(
    pair: Pair<'_>,
    question: &Question,
    label: Option<&str>,
    only: &[Vec<&str>; 2],
    is_trine_empty: bool,
) -> BTreeSet<Cause> {
    let [lost, added] = only.each_ref().map(|names| names.iter().take(NAMES_MAX).map(|name| (*name).to_owned()));
    let is_external = |name: &str| pair.external_labels.iter().any(|other| other == name);
    let mut causes = BTreeSet::from_iter(pair.demanded_labels(question));
    match label {
        None if !is_trine_empty => {
            causes.extend(lost.map(|name| Cause::LostLabel { name }));
            causes.extend(added.map(|name| Cause::AddedLabel { is_external: is_external(&name), name }));
        }
        Some("__name__") => causes.extend(lost.map(|name| Cause::LostMetric { name })),
        Some(name) if is_external(name) && only[0].is_empty() => {
            causes.insert(Cause::AddedLabel { name: name.to_owned(), is_external: true });
        }
        _ => {}
    }
    causes
}

/// Whether no data in the range has any of the options. Prometheus and Loki list the labels of whole blocks and days.
async fn lie_outside(
    pair: Pair<'_>,
    question: &Question,
    label: Option<&str>,
    selector: &str,
    options: &[&str],
) -> bool {
    let Question { language, range, .. } = *question;
    let matchers = match language {
        Language::Traces => return false,
        _ if selector.is_empty() => Some(Vec::new()),
        Language::Metrics => promql::parse_selector(selector).ok(),
        Language::Logs => logql::parse_selector(selector).ok(),
    };
    let conditions = match label {
        Some(label) => Some(vec![Matcher::any_of(label, options.iter().copied())]),
        None if options.len() > NAMES_MAX => None,
        None => options.iter().map(|name| Matcher::new(*name, MatchOp::Regex, ".+").ok()).collect(),
    };
    let Some((matchers, conditions)) = matchers.zip(conditions) else { return false };
    for condition in conditions {
        let probe = any_data(language, &[matchers.as_slice(), &[condition]].concat(), range);
        let both = pair.ask(&probe, &probe).await;
        if !both.iter().all(|side| side.as_ref().is_ok_and(|(answer, _)| answer.is_empty() && !answer.is_full)) {
            return false;
        }
    }
    true
}

/// A query whose answer is empty unless the matchers find data in the range.
fn any_data(language: Language, matchers: &[Matcher], range: Range) -> Question {
    let mut text = selector_text(matchers);
    if language == Language::Metrics {
        text = format!("count(last_over_time({text}[{}]))", interval::text(range.end_ms - range.start_ms));
    }
    Question::new(language, text, range, None)
}
