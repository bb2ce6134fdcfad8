//! The probe `patterns`: counts one set of log patterns in both ranges, and finds those that are new or more frequent.

mod count;

use trine_store::go_string::quote;

use self::count::count;
use super::{Streams, more_lines};
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::contrast::{Comparison, Role, TESTS, coverage};
use crate::explain::counts::{Rise, rise_of_events};
use crate::explain::rank::{Candidate, score};
use crate::explain::report::{Figure, Finding, Probe};
use crate::explain::steps::{Steps, best, get, label, sum};
use crate::explain::suspects::Evidence;
use crate::explain::words;

const BURST_LINES_MAX: f64 = 100.0;
const FINDINGS_MAX: usize = 4;
/// Factors by which a pattern's rate and its share of the lines must rise, and its rate alone.
const FACTOR: f64 = 2.0;
const SHARE_FACTOR: f64 = 1.3;
const FLOOD_FACTOR: f64 = 3.0;
/// Share of the lines that a service or value must have to be named.
const COMMON_SHARE: f64 = 0.8;

struct Pattern {
    text: String,
    steps: Steps,
    errors: f64,
}

impl Pattern {
    fn filter(&self) -> String {
        format!("|> {}", quote(&self.text))
    }

    fn is_error(&self) -> bool {
        2.0 * self.errors > self.steps.iter().sum()
    }

    /// Whether a known line has come in one small heap, as from a busy client.
    fn is_short_burst(&self) -> bool {
        let (lines, heap) = (sum(&self.steps.now), self.steps.now.windows(2).map(sum).fold(0.0, f64::max));
        sum(&self.steps.before) > 0.0 && lines < BURST_LINES_MAX && heap > 0.6 * lines
    }

    /// Whether both seem to have risen by the same lines.
    fn is_like(&self, other: &Self) -> bool {
        let covers = |wide: &Self, narrow: &Self| wide.text.split("<_>").all(|literal| narrow.text.contains(literal));
        covers(self, other) || covers(other, self)
    }
}

pub(super) async fn probe(ask: &Asker<'_>, all: &Streams, services: &[Streams], service_label: &str) -> Result<()> {
    let counted = count(ask, all).await?;
    let (lifetime, tests) = (all.total.lifetime(), counted.len().max(TESTS));
    let usual = [false, true]
        .map(|is_error| usual_burst(counted.iter().filter(|pattern| pattern.is_error() == is_error), &lifetime));
    let mut risen = Vec::new();
    for pattern in &counted {
        let rose = |exposure: &Steps, factor: f64| rise_of_events(&pattern.steps, exposure, factor, tests);
        let found =
            rose(&lifetime, FLOOD_FACTOR).or_else(|| rose(&all.total, SHARE_FACTOR).and(rose(&lifetime, FACTOR)));
        risen.extend(found.map(|rise| {
            (
                pattern,
                Rise { recurs: rise.recurs || rise.excess <= FACTOR * usual[usize::from(pattern.is_error())], ..rise },
            )
        }));
    }
    risen.retain(|(pattern, rise)| !rise.recurs && !pattern.is_short_burst() || pattern.is_error());
    if risen.is_empty() {
        return of_one_source(ask, all, &counted, usual[0]).await;
    }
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

/// Follows up the pattern that came nearest to a finding. Its usual lines may hide a rise in one pod or version.
async fn of_one_source(ask: &Asker<'_>, all: &Streams, counted: &[Pattern], usual_burst: f64) -> Result<()> {
    let near = counted
        .iter()
        .filter(|pattern| !pattern.is_short_burst())
        .filter_map(|pattern| Some((pattern, rise_of_events(&pattern.steps, &all.total, SHARE_FACTOR, 1)?)));
    let near = near
        .filter(|(_, rise)| !rise.recurs && rise.excess > FACTOR * usual_burst)
        .max_by(|a, b| a.1.z.total_cmp(&b.1.z));
    let Some((pattern, _)) = near else { return Ok(()) };
    ask.report(values_of(ask, all, pattern, Role::Several).await?);
    Ok(())
}

/// The values that set the lines of a pattern apart, other than its own text.
async fn values_of(ask: &Asker<'_>, streams: &Streams, pattern: &Pattern, role: Role) -> Result<Vec<Candidate>> {
    let (all, words) = (&streams.rows(), format!("lines{} like {}", streams.of_whom(), words::message(&pattern.text)));
    let comparison = Comparison {
        all,
        selected: &all.and(&pattern.filter()),
        hits: &pattern.steps,
        exposure: &streams.total,
        words,
        role,
    };
    let mut values = ask.attempt(&[Probe::Fields], Box::pin(comparison.run(ask))).await?;
    values.retain(|value| value.leads && !pattern.text.contains(&value.finding.labels[0].value));
    Ok(values)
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
    let (filter, hits) = (pattern.filter(), &pattern.steps);
    let (rows, lines, before) = (all.rows().and(&filter), sum(&hits.now), sum(&hits.before));
    let by_service = ask.instant(rows.signal, &rows.count(service_label, ask.times.now.ms()), ask.times.now).await?;
    let service = by_service
        .iter()
        .find(|(_, count)| *count >= COMMON_SHARE * lines)
        .map(|(labels, _)| get(labels, service_label));
    let streams = services.iter().find(|streams| Some(get(&streams.labels, service_label)) == service).unwrap_or(all);
    let values = values_of(ask, streams, pattern, Role::Origin).await?;
    let mut finding = Finding {
        text: format!(
            "{} pattern{}: {}, {}",
            if before == 0.0 {
                "new"
            } else if rise.recurs {
                "recurring"
            } else {
                "more frequent"
            },
            streams.of_whom(),
            words::message(&pattern.text),
            words::lines(hits, ask.times),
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
    let services = service.map_or_else(
        || Vec::from_iter(by_service.iter().map(|(labels, _)| get(labels, service_label))),
        |one| vec![one],
    );
    let services = services.into_iter().filter(|service| *service != "unknown_service");
    let found = services.fold(Candidate::new(finding, Evidence::Lines, rise.strength), Candidate::against);
    Ok(Candidate { key: pattern.text.clone(), needs_support: rise.recurs, ..found })
}
