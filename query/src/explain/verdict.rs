//! The first sentence of the answer: what changed for the subject itself.
use super::ask::Asker;
use super::contrast::TESTS;
use super::counts::{has_fallen, rise_of_events};
use super::report::{Finding, Outcome, Probe, Signal, Verdict};
use super::rows::{self, Rows};
use super::scope::Scope;
use super::steps::{Steps, sum};
use super::words;
use crate::error::Result;

/// Factor by which a number of requests or lines must rise.
const FACTOR: f64 = 2.0;
/// With fewer spans in a range, no share of them can be told from chance.
const SPANS_MIN: f64 = 4.0;

/// The results of the probes for the subject itself.
#[derive(Default)]
pub(super) struct Judgement {
    pub(super) changes: Vec<Finding>,
    /// Such as "its value".
    compared: Vec<&'static str>,
    /// The reason for a comparison that could not be made.
    pub(super) gap: Option<String>,
    /// Whether spans or metrics tell of the requests of the subject's services.
    pub(super) has_requests: bool,
}

impl Judgement {
    pub(super) fn compare(&mut self, what: &'static str) {
        if !self.compared.contains(&what) {
            self.compared.push(what);
        }
    }
}

/// Judges the number of the lines or traces that the subject's query selects.
pub(super) async fn of_selection(ask: &Asker<'_>, selected: &Rows) -> Result<()> {
    let steps = ask.steps(selected).await?;
    // In a tenant without a past, everything would seem to have risen.
    if sum(&steps.before) == 0.0 && !ask.has_past(selected.signal).await? {
        let gap = format!("the baseline has no {}; choose another one", selected.unit());
        ask.notes().judgement.gap = Some(gap);
        return Ok(());
    }
    ask.notes().judgement.compare(if selected.signal == Signal::Logs { "its lines" } else { "its traces" });
    of_number(ask, selected, &steps, "the query selects").await
}

/// Judges the number of a service's traces. Its failures and durations have been compared before.
pub(super) async fn of_requests(ask: &Asker<'_>, service: &Rows, spans: &Steps) -> Result<()> {
    let (now, before) = (sum(&spans.now), sum(&spans.before));
    if before == 0.0 {
        ask.notes().judgement.gap = Some("the baseline has no spans of it; choose another one".to_owned());
        return Ok(());
    }
    {
        let judgement = &mut ask.notes().judgement;
        if now.min(before) >= SPANS_MIN {
            ["its failures", "durations", "number of requests"].into_iter().for_each(|what| judgement.compare(what));
        } else {
            let counts = words::counts("spans", [before, now], ask.times);
            judgement.gap = Some(format!("it has too few requests ({counts}); choose a longer range"));
        }
    }
    of_number(ask, service, spans, "the service has").await
}

/// `steps` need only be in proportion to the rows.
async fn of_number(ask: &Asker<'_>, rows: &Rows, steps: &Steps, subject: &str) -> Result<()> {
    let has_risen = rise_of_events(steps, &steps.lifetime(), FACTOR, TESTS).is_some();
    if !has_risen && !has_fallen(steps) {
        return Ok(());
    }
    let counts = ask.both(rows.unit(), rows.signal, |ms| rows.count("", ms)).await?;
    let text = format!(
        "{subject} {} {}: {}",
        if has_risen { "more" } else { "fewer" },
        rows.unit(),
        words::counts(rows.unit(), counts.each_ref().map(|count| count.value), ask.times)
    );
    let change = Finding {
        signal: rows.signal,
        probe: if rows.signal == Signal::Logs { Probe::Fields } else { Probe::Attributes },
        text,
        score: 0.0,
        labels: Vec::new(),
        show: rows::query(rows.text(), if has_risen { ask.times.now } else { ask.times.before }),
        counts: counts.into(),
        plot: Some(ask.plot(rows, &ask.steps(rows).await?)),
    };
    ask.notes().judgement.changes.push(change);
    Ok(())
}

pub(super) fn give(ask: &Asker<'_>, scope: &Scope, has_findings: bool) -> Verdict {
    let missing = ask.missing_shards().len();
    let notes = &mut *ask.notes();
    let Judgement { changes, compared, gap, .. } = std::mem::take(&mut notes.judgement);
    let subject = if scope.is_service { words::name(&scope.services[0]) } else { "the query".to_owned() };
    let (mut state, mut text) = if !changes.is_empty() {
        (Outcome::Changed, Vec::from_iter(changes.iter().map(|change| change.text.as_str())).join("; "))
    } else if notes.signals.is_empty() {
        (Outcome::Unknown, format!("cannot judge {subject}: no data was found in the range or the baseline"))
    } else if let Some(gap) = gap.filter(|_| compared.is_empty() || !scope.is_service) {
        (Outcome::Unknown, format!("cannot judge {subject}: {gap}"))
    } else if !compared.is_empty() {
        let others = if has_findings { "; something else has changed" } else { "" };
        (Outcome::Unchanged, format!("{subject} shows no clear change in {}{others}", words::list(&compared)))
    } else {
        let signals = words::list(&Vec::from_iter(notes.signals.iter().map(|signal| signal.name())));
        let (state, verb) = if has_findings {
            (Outcome::Changed, "have changed")
        } else {
            (Outcome::Unchanged, "show no clear change")
        };
        (state, format!("the {signals} of {subject} {verb}; they do not tell how its requests ended"))
    };
    if missing > 0 {
        text += &format!("; the data of {missing} {} is missing", if missing == 1 { "shard" } else { "shards" });
    } else if state == Outcome::Unchanged && !notes.unfinished.is_empty() {
        text += "; some checks are unfinished";
    }
    let has_timed_out = notes.unfinished.iter().any(|probe| probe.reason == super::ask::TIMED_OUT);
    if state == Outcome::Unchanged && (missing > 0 || has_timed_out) {
        state = Outcome::Unknown;
    }
    Verdict { state, text, changes }
}
