//! The probe `patterns`: counts one set of log patterns in both ranges, and finds those that are new or more frequent.
use std::collections::BTreeMap;

use trine_store::go_string::quote;

use super::{ERROR_LEVELS, Streams, more_lines};
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::contrast::{Comparison, Role, TESTS, coverage};
use crate::explain::counts::{Rise, rise, surprise};
use crate::explain::rank::{Candidate, score};
use crate::explain::report::{Figure, Finding, Probe};
use crate::explain::steps::{Steps, best, get, label, sum};
use crate::explain::times::{NS_PER_MS, Range};
use crate::explain::words;
use crate::logql::Patterns;
use crate::logql::templates::{patterns, shape};

/// Patterns from the samples of both ranges, and from each of the two searches for new ones.
const COMMON_MAX: usize = 200;
const NEW_MAX: usize = 50;
const FINDINGS_MAX: usize = 4;
/// Factors by which a pattern's rate and its share of the lines must rise, and its rate alone.
const FACTOR: f64 = 2.0;
const SHARE_FACTOR: f64 = 1.3;
const FLOOD_FACTOR: f64 = 3.0;
/// The engine counts in steps since 1970. So many of them make one of ours.
const PARTS: i64 = 4;
/// Share of the lines that a service or value must have to be named.
const COMMON_SHARE: f64 = 0.8;

struct Pattern {
    text: String,
    steps: Steps,
    errors: f64,
}

impl Pattern {
    fn is_error(&self) -> bool {
        2.0 * self.errors > self.steps.iter().sum()
    }

    /// Whether both seem to have risen by the same lines.
    fn is_like(&self, other: &Self) -> bool {
        let covers = |wide: &Self, narrow: &Self| wide.text.split("<_>").all(|literal| narrow.text.contains(literal));
        covers(self, other) || covers(other, self)
    }
}

pub(super) async fn probe(ask: &Asker<'_>, all: &Streams, services: &[Streams], service_label: &str) -> Result<()> {
    let counted = count(ask, &all.rows().text()).await?;
    let (lifetime, tests) = (all.total.lifetime(), counted.len().max(TESTS));
    let usual = [false, true]
        .map(|is_error| usual_burst(counted.iter().filter(|pattern| pattern.is_error() == is_error), &lifetime));
    let mut risen = Vec::new();
    for pattern in &counted {
        let rose = |exposure: &Steps, factor: f64| rise(&pattern.steps, exposure, factor, tests);
        let found =
            rose(&lifetime, FLOOD_FACTOR).or_else(|| rose(&all.total, SHARE_FACTOR).and(rose(&lifetime, FACTOR)));
        risen.extend(found.map(|rise| {
            (
                pattern,
                Rise { recurs: rise.recurs || rise.excess <= FACTOR * usual[usize::from(pattern.is_error())], ..rise },
            )
        }));
    }
    risen.retain(|(pattern, rise)| !rise.recurs || pattern.is_error());
    let mut chosen: Vec<&Pattern> = Vec::new();
    // Of equal patterns, the one with more text wins.
    let order =
        |(pattern, rise): &(&Pattern, Rise)| rise.strength + pattern.text.len() as f64 * 1e-4 - f64::from(rise.recurs);
    for (pattern, rise) in best(risen, usize::MAX, order) {
        if chosen.len() < FINDINGS_MAX && !chosen.iter().any(|known| known.is_like(pattern)) {
            chosen.push(pattern);
            ask.report([describe(ask, (all, services, service_label), pattern, rise).await?]);
        }
    }
    Ok(())
}

async fn count(ask: &Asker<'_>, selector: &str) -> Result<Vec<Pattern>> {
    let (times, step_ns) = (ask.times, ask.times.step_ms * NS_PER_MS / PARTS);
    let now = ask.patterns(selector, times.now, step_ns, &[]).await?;
    let before = ask.patterns(selector, times.before, step_ns, &[]).await?;
    let mut known = Vec::new();
    add(&mut known, samples(&now).chain(samples(&before)), COMMON_MAX);
    // A new line may resemble an old one so much that their common pattern hides it.
    add(&mut known, new_samples(&now, &before), NEW_MAX);
    let mut now = ask.patterns(selector, times.now, step_ns, &known).await?;
    if add(&mut known, samples(&now), NEW_MAX) {
        now = ask.patterns(selector, times.now, step_ns, &known).await?;
    }
    if known.len() >= COMMON_MAX + NEW_MAX && now.unmatched > 0 {
        ask.leave_unfinished(
            Probe::Patterns,
            &format!("{} lines match none of the {} most frequent patterns", now.unmatched, known.len()),
        );
    }
    let before = ask.patterns(selector, times.before, step_ns, &known).await?;
    let mut counted: BTreeMap<&str, Pattern> = BTreeMap::new();
    for (answer, range) in [(&now, times.now), (&before, times.before)] {
        for series in &answer.series {
            let new = || Pattern { text: series.pattern.clone(), steps: Steps::filled(times, 0.0), errors: 0.0 };
            let pattern = counted.entry(&series.pattern).or_insert_with(new);
            let steps = if range == times.now { &mut pattern.steps.now } else { &mut pattern.steps.before };
            for (time_ns, lines) in &series.counts {
                steps[step_of(time_ns + step_ns / 2, range, times.step_ms)] += *lines as f64;
                pattern.errors += if ERROR_LEVELS.contains(&series.level.as_str()) { *lines as f64 } else { 0.0 };
            }
        }
    }
    Ok(counted.into_values().collect())
}

fn step_of(time_ns: i64, range: Range, step_ms: i64) -> usize {
    ((time_ns / NS_PER_MS - range.start_ms).clamp(0, range.ms() - 1) / step_ms) as usize
}

fn samples(answer: &Patterns) -> impl Iterator<Item = (&str, u64)> {
    answer.samples.iter().map(|(line, count)| (line.as_str(), *count))
}

/// The samples whose shape has a far larger share than in the baseline.
fn new_samples<'a>(now: &'a Patterns, before: &Patterns) -> Vec<(&'a str, u64)> {
    let mut shapes: BTreeMap<String, f64> = BTreeMap::new();
    samples(before).for_each(|(line, count)| *shapes.entry(shape(line)).or_default() += count as f64);
    let ratio = before.unmatched.max(1) as f64 / now.unmatched.max(1) as f64;
    let is_new = |(line, count): &(&str, u64)| {
        let (now, before) = (*count as f64, shapes.get(&shape(line)).copied().unwrap_or(0.0));
        now * ratio > FACTOR * before && surprise(now, before, ratio) > 3.0
    };
    samples(now).filter(is_new).collect()
}

/// Adds the patterns of some samples, and tells whether any was unknown.
fn add<'a>(known: &mut Vec<String>, samples: impl IntoIterator<Item = (&'a str, u64)>, max: usize) -> bool {
    let new: Vec<String> = patterns(samples).into_iter().filter(|pattern| !known.contains(pattern)).take(max).collect();
    known.extend_from_slice(&new);
    !new.is_empty()
}

/// Real logs bring new patterns all the time. Returns the size of a burst that two stretches of the baseline have had.
fn usual_burst<'a>(patterns: impl Iterator<Item = &'a Pattern>, lifetime: &Steps) -> f64 {
    let (stretch, first) = (lifetime.now.len(), lifetime.before.len() - sum(&lifetime.before) as usize);
    let mut bursts = vec![0.0f64; lifetime.before.len() / stretch];
    for pattern in patterns {
        let counts =
            best(pattern.steps.before[first..].rchunks_exact(stretch).map(sum).enumerate(), 2, |(_, lines)| *lines);
        if let [(at, most), (_, next)] = counts[..]
            && most > FLOOD_FACTOR * next
        {
            bursts[at] = bursts[at].max(most - next);
        }
    }
    best(bursts, 2, |lines| *lines).get(1).copied().unwrap_or(0.0)
}

/// Makes the finding, with the service and the values that most of its lines have.
async fn describe(
    ask: &Asker<'_>,
    (all, services, service_label): (&Streams, &[Streams], &str),
    pattern: &Pattern,
    rise: Rise,
) -> Result<Candidate> {
    let (filter, hits) = (format!("|> {}", quote(&pattern.text)), &pattern.steps);
    let (rows, lines, before) = (all.rows().and(&filter), sum(&hits.now), sum(&hits.before));
    let by_service = ask.instant(rows.signal, &rows.count(service_label, ask.times.now.ms()), ask.times.now).await?;
    let service = by_service
        .iter()
        .find(|(_, count)| *count >= COMMON_SHARE * lines)
        .map(|(labels, _)| get(labels, service_label));
    let streams = services.iter().find(|streams| Some(get(&streams.labels, service_label)) == service).unwrap_or(all);
    let (selected, words) =
        (&streams.rows().and(&filter), format!("lines{} like {}", streams.of_whom(), words::quoted(&pattern.text)));
    let comparison =
        Comparison { all: &streams.rows(), selected, hits, exposure: &streams.total, words, role: Role::Origin };
    let mut values = ask.attempt(&[Probe::Fields], Box::pin(comparison.run(ask))).await?;
    values.retain(|value| !pattern.text.contains(&value.finding.labels[0].value));
    let mut finding = Finding {
        text: format!(
            "{} pattern{}: {}, {lines} lines, and {}",
            if before == 0.0 {
                "new"
            } else if rise.recurs {
                "recurring"
            } else {
                "more frequent"
            },
            streams.of_whom(),
            words::quoted(&pattern.text),
            words::before(before),
        ),
        score: score(Probe::Patterns, rise.strength),
        labels: [vec![label("pattern", &pattern.text)], streams.labels.clone()].concat(),
        ..more_lines(ask, Probe::Patterns, &rows, hits)
    };
    for Candidate { finding: value, .. } in
        values.into_iter().filter(|value| coverage(value) * lines >= COMMON_SHARE * rise.excess).take(2)
    {
        finding.text += &format!("; {} have {}", value.counts[1].value, words::synonyms(&value.labels));
        finding.counts.push(Figure {
            name: format!("lines with {}", words::labels(&value.labels[..1])),
            ..value.counts[1].clone()
        });
        finding.labels.extend(value.labels);
    }
    Ok(Candidate { needs_support: rise.recurs, ..Candidate::new(finding) })
}
