//! The probes that look into whole traces: time between services, a service's own time, and steps that stopped or began.
//!
//! A *request* is the part of a trace within one service, from the span at which it enters. Tests on a sample of
//! requests find the changes, and queries over all spans or lines give their counts.
mod changed;
mod lines;
mod sample;
mod slower;

use trine_store::go_string::quote;
use trine_store::index::Matcher;

use self::changed::Change;
use self::sample::{Request, Sample, Step};
use self::slower::{Delay, Place};
use super::ask::{Asker, Shares};
use super::lines::more_lines;
use super::names::service_named;
use super::rank::{Candidate, score};
use super::report::{Figure, Finding, Plot, Probe, Signal};
use super::rows::{self, Rows, selector};
use super::scope::{Named, Scope};
use super::spans::Operation;
use super::steps::{Steps, label, sum};
use super::suspects::Evidence;
use super::words;
use crate::error::Result;

/// Seconds by which a mean over all spans must confirm a delay of the sample.
const CONFIRMED_S: f64 = 0.004;
/// With more spans in the baseline, a mean of it covers only its first stretch.
const MANY_SPANS: f64 = 500_000.0;

/// `streams` name the scope's services in logs.
pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope, streams: &Named) -> Result<()> {
    let Some(sample) = &Sample::take(ask, scope, streams.first()).await? else { return Ok(()) };
    {
        let notes = &mut *ask.notes();
        notes.judgement.has_requests = true;
        for request in &sample.requests {
            let caller = request.caller.map_or("", |caller| sample.service(&sample.requests[caller]));
            notes.calls.add(caller, sample.service(request));
        }
    }
    for delay in slower::find(sample) {
        let finding = match &delay.place {
            Place::Between { callers, callees } => waiting(ask, sample, &delay, callers, callees).await?,
            Place::Within(operation) => own_time(ask, sample, &delay, *operation).await?,
        };
        ask.report(finding.map(|found| found.against(&delay.service)));
    }
    for change in changed::find(sample) {
        let operation = &sample.operations[change.operation];
        let finding = match &sample.steps[change.step] {
            Step::Line(pattern) => line(ask, streams, operation, pattern, &change).await?,
            Step::Span(name) => {
                let inner = Operation { name: Some(name.clone()), ..operation.clone() };
                span(ask, operation, &inner, &format!("have the span {}", words::quoted(name)), &change).await?
            }
            Step::Call(callee) => {
                let callee = &sample.operations[*callee];
                span(ask, operation, callee, &format!("call {callee}"), &change).await?
            }
        };
        ask.report(finding.map(|found| found.against(&operation.service)));
    }
    Ok(())
}

/// The mean duration of some spans in the baseline and in the range, in seconds.
async fn means(ask: &Asker<'_>, sample: &Sample, name: &str, spans: &Rows) -> Result<[Figure; 2]> {
    let query = format!("{} | avg_over_time(duration)", spans.text());
    let past = if sample.baseline_spans > MANY_SPANS { ask.times.first_stretch() } else { ask.times.before };
    let before = ask.figure(&format!("{name} in the baseline"), Signal::Spans, query.clone(), past).await?;
    Ok([before, ask.figure(name, Signal::Spans, query, ask.times.now).await?])
}

/// The mean of a time over the sampled requests of each step.
fn plot(ask: &Asker<'_>, sample: &Sample, title: &str, seconds: impl Fn(&Request) -> Option<f64>) -> Plot {
    let (mut sums, mut counts) = (Steps::filled(ask.times, 0.0), Steps::filled(ask.times, 0.0));
    for request in &sample.requests {
        if let Some(seconds) = seconds(request) {
            sums.add(ask.times, request.start_ns, seconds);
            counts.add(ask.times, request.start_ns, 1.0);
        }
    }
    sums.zip(&counts, |sum, count| sum / count).plot(ask.times, format!("{title}, in a sample"))
}

async fn waiting(
    ask: &Asker<'_>,
    sample: &Sample,
    delay: &Delay,
    callers: &[String],
    callees: &[String],
) -> Result<Option<Candidate>> {
    let (clients, servers) = (Rows::of_services(callers).and("kind = client"), Rows::of_services(callees));
    let calls = servers.related("<", &clients);
    let outer = means(ask, sample, "mean seconds of a call for the caller", &calls).await?;
    let inner = means(ask, sample, "mean seconds of a call for the callee", &clients.related(">", &servers)).await?;
    let [before, now] = [0, 1].map(|at| outer[at].value - inner[at].value);
    if now < before + CONFIRMED_S {
        return Ok(None);
    }
    ask.notes().waiting.extend(callers.iter().filter(|caller| **caller != delay.service).cloned());
    let text = format!(
        "calls from {} to {} wait {} between the services on average, against {} in the baseline; a call takes {} for the caller, and {} for the callee",
        words::names(callers),
        words::names(callees),
        words::seconds(now),
        words::seconds(before),
        words::seconds(outer[1].value),
        words::seconds(inner[1].value),
    );
    let is_among = |request: &Request, services: &[String]| services.iter().any(|s| s == sample.service(request));
    let wait = |request: &Request| {
        let is_meant = is_among(request, callees) && is_among(&sample.requests[request.caller?], callers);
        if is_meant { request.wait_s } else { None }
    };
    let finding = Finding {
        signal: Signal::Spans,
        probe: Probe::Origin,
        text,
        score: score(Probe::Attributes, delay.size / 2.0),
        labels: vec![label("service.name", &delay.service)],
        show: rows::query(calls.text(), ask.times.now),
        counts: [outer, inner].concat(),
        plot: Some(plot(ask, sample, "mean seconds between the services", wait)),
    };
    Ok(Some(Candidate::new(finding, Evidence::Waiting, delay.size)))
}

async fn own_time(ask: &Asker<'_>, sample: &Sample, delay: &Delay, id: usize) -> Result<Option<Candidate>> {
    let operation = &sample.operations[id];
    let counts = means(ask, sample, "mean seconds of a request", &operation.rows()).await?;
    let [before, now] = counts.each_ref().map(|mean| mean.value);
    if now < before + CONFIRMED_S {
        return Ok(None);
    }
    let text = format!(
        "{operation} spends more time outside its calls to other services: a request takes {} on average, against {} in the baseline",
        words::seconds(now),
        words::seconds(before),
    );
    let own = |request: &Request| (request.operation == id).then_some(request.own_s);
    let finding = Finding {
        signal: Signal::Spans,
        probe: Probe::Origin,
        text,
        score: score(Probe::Origin, delay.size / 2.0),
        labels: operation.labels(),
        show: rows::query(operation.rows().text(), ask.times.now),
        counts: counts.into(),
        plot: Some(plot(ask, sample, "mean seconds outside calls", own)),
    };
    Ok(Some(Candidate::new(finding, Evidence::OwnTime, delay.size)))
}

/// Confirms that the requests of an operation have a span below them more or less often. `verb` says what they then do.
async fn span(
    ask: &Asker<'_>,
    operation: &Operation,
    below: &Operation,
    verb: &str,
    change: &Change,
) -> Result<Option<Candidate>> {
    let rows = operation.rows().related(">>", &below.rows());
    let Shares { now, before, counts } = ask.shares(&operation.rows(), &rows, verb).await?;
    if changed::effect(now, before).is_none() || (now.value() > before.value()) != change.has_begun {
        return Ok(None);
    }
    let text = operation.share_text(verb, now, before);
    let finding = Finding {
        signal: Signal::Spans,
        probe: Probe::Origin,
        text,
        score: score(Probe::Patterns, change.size / 2.0),
        labels: operation.labels(),
        show: rows::query(rows.text(), if change.has_begun { ask.times.now } else { ask.times.before }),
        counts,
        plot: Some(ask.plot(&rows, &ask.steps(&rows).await?)),
    };
    Ok(Some(Candidate::new(finding, Evidence::Steps, change.weight())))
}

async fn line(
    ask: &Asker<'_>,
    streams: &Named,
    operation: &Operation,
    pattern: &str,
    change: &Change,
) -> Result<Option<Candidate>> {
    let is_own = |value: &&String| service_named(std::slice::from_ref(&operation.service), value).is_some();
    let own = streams.first().and_then(|(name, values)| Some(Matcher::equal(name, values.iter().find(is_own)?)));
    let Some(own) = own else { return Ok(None) };
    let rows = Rows::new(Signal::Logs, selector(&[own])).and(&format!("|> {}", quote(pattern)));
    let (lines, requests) = (ask.steps(&rows).await?, ask.steps(&operation.rows()).await?);
    // Other operations may log the same line, so the counts can confirm only the direction.
    let [now, before] = [sum(&lines.now) / sum(&requests.now), sum(&lines.before) / sum(&requests.before)];
    let is_confirmed = if change.has_begun { now > before } else { now < before };
    if !is_confirmed {
        return Ok(None);
    }
    let how = match change.has_begun {
        true if before == 0.0 => "have begun to log",
        true => "more often log",
        false if now == 0.0 => "have stopped logging",
        false => "less often log",
    };
    let finding = Finding {
        text: format!("requests of {operation} {how} {}: {}", words::message(pattern), words::lines(&lines, ask.times)),
        score: score(Probe::Patterns, change.size / 2.0),
        labels: [vec![label("pattern", pattern)], operation.labels()].concat(),
        show: rows::query(rows.text(), if change.has_begun { ask.times.now } else { ask.times.before }),
        ..more_lines(ask, Probe::Patterns, &rows, &lines)
    };
    Ok(Some(Candidate { key: pattern.to_owned(), ..Candidate::new(finding, Evidence::Steps, change.weight()) }))
}
