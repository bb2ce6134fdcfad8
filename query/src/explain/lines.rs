//! The probes of logs: chooses the streams, and the error lines that are worth a comparison.
mod patterns;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use futures::future::try_join;
use regex::Regex;
use trine_store::go_string::quote;
use trine_store::index::Matcher;

use super::ask::Asker;
use super::contrast::{Comparison, Role, TESTS};
use super::counts::{COUNT_MIN, may_have_risen, rise_of_events, surprise};
use super::rank::{Candidate, score};
use super::report::{Figure, Finding, Probe, Signal};
use super::rows::{self, Rows, one_of, selector};
use super::scope::{Named, SERVICES_MAX, Scope, host_labels};
use super::steps::{Labels, Steps, best, get, label, sum};
use super::suspects::Evidence;
use super::words;
use crate::error::Result;
use crate::logql::LogValue;
use crate::logql::ast::{LogExpr, Stage};

const ERROR_LEVELS: [&str; 3] = ["error", "critical", "fatal"];
const MANY_LINES: f64 = 100_000.0;
const COMPARISONS_MAX: usize = 5;
/// Lines of a service that are searched for a status.
const FORMAT_LINES: usize = 20;
/// The text before the status of a request, in access logs, JSON and logfmt.
static BEFORE_STATUS: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r#"(?:HTTP/[0-9.]+(" )|((?:[sS]tatus|[cC]ode)"?[=:] ?"?))[2-5][0-9][0-9](?-u:\b)"#).ok()
});

/// Some streams, with their lines by level.
struct Streams {
    matchers: Vec<Matcher>,
    /// The service, if they have only one.
    labels: Labels,
    levels: Vec<(String, Steps)>,
    total: Steps,
}

impl Streams {
    /// The lines of the baseline's first stretch for each line of the range, if the baseline is large.
    fn stretch_ratio(&self) -> Option<f64> {
        let Steps { before, now } = &self.total;
        (sum(before) >= MANY_LINES).then(|| before.iter().take(now.len()).sum::<f64>() / sum(now))
    }

    fn rows(&self) -> Rows {
        Rows::new(Signal::Logs, selector(&self.matchers))
    }

    fn service(&self) -> &str {
        self.labels.first().map_or("", |service| &service.value)
    }

    fn of_whom(&self) -> String {
        self.labels.first().map(|service| format!(" of {}", words::name(&service.value))).unwrap_or_default()
    }
}

/// Lines of some streams that may tell of trouble.
struct Suspects<'a> {
    streams: &'a Streams,
    all: Rows,
    selected: Rows,
    noun: &'static str,
    hits: Steps,
}

/// `labels` name the scope's services.
pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope, labels: &Named) -> Result<()> {
    let (matchers, service_label) = match &scope.lines {
        Some(lines) => (lines.matchers.clone(), "service_name".to_owned()),
        None => {
            let mut named = labels.clone();
            if named.is_empty() {
                named = host_labels(ask, Signal::Logs, &scope.hosts).await?;
            }
            let Some((name, values)) = named.into_iter().next() else { return Ok(()) };
            (vec![one_of(&name, &values)?], name)
        }
    };
    let (all, services) = &read(ask, matchers, &service_label).await?;
    if services.is_empty() {
        return Ok(());
    }
    ask.notes().signals.insert(Signal::Logs);
    let fields = ask.attempt(&[Probe::Fields], Box::pin(fields(ask, scope.lines.as_ref(), all, services)));
    if sum(&all.total.before) == 0.0 && !ask.has_past(Signal::Logs).await? {
        ask.lack_baseline(Probe::Patterns, "the baseline has no lines; choose another one");
        return fields.await;
    }
    for streams in services {
        ask.report(silence(ask, streams));
    }
    try_join(fields, ask.attempt(&[Probe::Patterns], Box::pin(patterns::probe(ask, all, services, &service_label))))
        .await
        .map(drop)
}

/// Reports a service that has logged in most steps of the baseline, and has stopped.
fn silence(ask: &Asker<'_>, streams: &Streams) -> Option<Candidate> {
    let lines = &streams.total;
    (sum(&lines.now) == 0.0
        && lines.before.iter().filter(|count| **count > 0.0).count() * 10
            >= lines.before.len().max(lines.now.len()) * 8)
        .then(|| {
            let text = format!("the lines{} have stopped: {}", streams.of_whom(), words::lines(lines, ask.times));
            let (score, show) = (score(Probe::Patterns, 1.0), rows::query(streams.rows().text(), ask.times.before));
            let counted = more_lines(ask, Probe::Patterns, &streams.rows(), lines);
            let finding = Finding { text, score, show, labels: streams.labels.clone(), ..counted };
            Candidate::new(finding, Evidence::Lines, 1.0).against(streams.service())
        })
}

/// Counts the lines of all streams, and of each service.
async fn read(ask: &Asker<'_>, matchers: Vec<Matcher>, service_label: &str) -> Result<(Streams, Vec<Streams>)> {
    let table = ask
        .steps_by(&Rows::new(Signal::Logs, selector(&matchers)), &format!("{service_label}, detected_level"))
        .await?;
    let mut by_service: BTreeMap<&str, Vec<(String, Steps)>> = BTreeMap::new();
    for (labels, steps) in &table {
        by_service
            .entry(get(labels, service_label))
            .or_default()
            .push((get(labels, "detected_level").to_owned(), steps.clone()));
    }
    let mut services = Vec::new();
    for (service, levels) in by_service {
        let others = matchers.iter().filter(|matcher| matcher.name != service_label).cloned();
        services.push(Streams {
            matchers: others.chain([Matcher::equal(service_label, service)]).collect(),
            labels: (!matches!(service, "" | "unknown_service"))
                .then(|| label(service_label, service))
                .into_iter()
                .collect(),
            total: Steps::total(ask.times, levels.iter().map(|(_, steps)| steps)),
            levels,
        });
    }
    let all =
        Streams { matchers, labels: Vec::new(), levels: Vec::new(), total: Steps::total(ask.times, table.values()) };
    Ok((all, best(services, usize::MAX, |streams| sum(&streams.total.now))))
}

async fn fields(ask: &Asker<'_>, subject: Option<&LogExpr>, all: &Streams, services: &[Streams]) -> Result<()> {
    if let Some(subject) = subject.filter(|subject| !subject.stages.is_empty()) {
        let mut unfiltered = subject.clone();
        unfiltered.stages.retain(|stage| !matches!(stage, Stage::LineFilter(_) | Stage::LabelFilter(_)));
        let [selected, unfiltered] = [subject, &unfiltered].map(|lines| Rows::new(Signal::Logs, lines.to_string()));
        Suspects { streams: all, all: unfiltered, hits: ask.steps(&selected).await?, selected, noun: "selected lines" }
            .compare(ask)
            .await?;
    }
    let mut found = Vec::new();
    for streams in services.iter().take(SERVICES_MAX) {
        found.extend(suspects_of(ask, streams).await?);
    }
    found.retain(|suspects| sum(&suspects.hits.now) >= COUNT_MIN);
    let found = best(found, COMPARISONS_MAX, |Suspects { streams, hits, .. }| {
        surprise(sum(&hits.now), sum(&hits.before), sum(&streams.total.before).max(1.0) / sum(&streams.total.now))
    });
    for suspects in found {
        suspects.compare(ask).await?;
    }
    Ok(())
}

async fn suspects_of<'a>(ask: &Asker<'_>, streams: &'a Streams) -> Result<Vec<Suspects<'a>>> {
    let mut found = Vec::new();
    for (levels, noun) in [(&ERROR_LEVELS[..], "error lines"), (&["warn"], "warnings")] {
        let counted = streams.levels.iter().filter(|(level, _)| levels.contains(&level.as_str()));
        let hits = Steps::total(ask.times, counted.map(|(_, steps)| steps));
        let selected = streams.rows().and(&format!("| detected_level=~{}", quote(&levels.join("|"))));
        found.push(Suspects { streams, all: streams.rows(), selected, noun, hits });
    }
    // Access logs have no level, or the same for each status.
    if let Some(filter) = server_errors(ask, streams).await? {
        let selected = streams.rows().and(&filter);
        let lines = ask.count("", &selected, ask.times.now).await?.value;
        let mut is_suspect = lines >= COUNT_MIN + sum(&found[0].hits.now);
        if is_suspect && let Some(ratio) = streams.stretch_ratio() {
            is_suspect = may_have_risen(lines, ask.count("", &selected, ask.times.first_stretch()).await?.value, ratio);
        }
        if is_suspect {
            found.push(Suspects {
                streams,
                all: streams.rows(),
                hits: ask.steps(&selected).await?,
                selected,
                noun: "lines with status 5xx",
            });
        }
    }
    Ok(found)
}

/// A filter for lines with a status of 5xx, if the newest lines have a status.
async fn server_errors(ask: &Asker<'_>, streams: &Streams) -> Result<Option<String>> {
    let answer = ask.lines(&streams.rows(), ask.times.now, FORMAT_LINES).await?;
    let LogValue::Streams(streams) = &answer.value else { return Ok(None) };
    Ok(streams.iter().flat_map(|stream| &stream.entries).find_map(|entry| {
        let is_status = |name: &&String| {
            ["http_response_status_code", "http_status_code", "status_code", "status"].contains(&name.as_str())
        };
        if let Some(name) = entry.structured_metadata.iter().map(|(name, _)| name).find(is_status) {
            return Some(format!(r#"| {name}=~"5..""#));
        }
        Some(format!("|= {}", quote(&format!("{}5", http_status(&entry.line)?.0))))
    }))
}

/// Finds the HTTP status of a line. Returns the text just before it, and its first digit.
pub fn http_status(line: &str) -> Option<(&str, char)> {
    let found = BEFORE_STATUS.as_ref()?.captures(line)?;
    let before = found.get(1).or(found.get(2))?;
    Some((before.as_str(), line[before.end()..].chars().next()?))
}

impl Suspects<'_> {
    /// Reports the values that stand out, or else that such lines have risen.
    async fn compare(&self, ask: &Asker<'_>) -> Result<()> {
        let Self { streams, all, selected, noun, hits } = self;
        let (words, exposure) = (format!("{noun}{}", streams.of_whom()), &streams.total);
        let found =
            Comparison { all, selected, hits, exposure, words: words.clone(), role: Role::Origin }.run(ask).await?;
        let rose = |exposure: &Steps| rise_of_events(hits, exposure, 2.0, TESTS).filter(|rise| !rise.recurs);
        if found.is_empty()
            && let Some(rise) = rose(&exposure.lifetime()).and(rose(exposure))
        {
            let text = format!("more {words}: {}", words::lines(hits, ask.times));
            let score = score(Probe::Patterns, rise.strength) * 0.8;
            let counted = more_lines(ask, Probe::Fields, selected, hits);
            let finding = Finding { text, score, labels: streams.labels.clone(), ..counted };
            ask.report([Candidate::new(finding, Evidence::Lines, 0.8 * rise.strength).against(streams.service())]);
        }
        ask.report(found.into_iter().map(|found| found.against(streams.service())));
        Ok(())
    }
}

/// The counts and queries of a finding about more lines. The steps of lines add up exactly.
pub(super) fn more_lines(ask: &Asker<'_>, probe: Probe, lines: &Rows, steps: &Steps) -> Finding {
    let counts = [("lines", ask.times.now, &steps.now), ("lines in the baseline", ask.times.before, &steps.before)];
    let counts = counts.map(|(name, range, steps)| Figure {
        name: name.to_owned(),
        value: sum(steps),
        query: rows::query(lines.count("", range.ms()), range),
    });
    let (show, plot) = (rows::query(lines.text(), ask.times.now), Some(ask.plot(lines, steps)));
    Finding {
        signal: Signal::Logs,
        probe,
        text: String::new(),
        score: 0.0,
        labels: Vec::new(),
        show,
        counts: counts.into(),
        plot,
    }
}
