//! Finds one set of log patterns for both ranges, and counts their lines.
use std::collections::BTreeMap;

use super::{FACTOR, Pattern, SHARE_FACTOR};
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::counts::surprise;
use crate::explain::lines::{ERROR_LEVELS, Streams};
use crate::explain::report::Probe;
use crate::explain::steps::Steps;
use crate::explain::times::{NS_PER_MS, Range};
use crate::logql::Patterns;
use crate::logql::templates::{patterns, shape};

/// Patterns from the samples of both ranges, and from each of the two searches for new ones.
const COMMON_MAX: usize = 200;
const NEW_MAX: usize = 50;
/// The engine counts in steps since 1970. So many of them make one of ours.
const PARTS: i64 = 4;
const DATE_WORDS: &str = "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM";

/// Returns no patterns if a part of a large baseline shows that none has risen.
pub(super) async fn count(ask: &Asker<'_>, streams: &Streams) -> Result<Vec<Pattern>> {
    let selector = &streams.rows().text();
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
    if streams.stretch_ratio().is_some() {
        let stretch = times.first_stretch();
        let ratio = stretch.ms() as f64 / times.now.ms() as f64;
        let (now, before) = (totals(&now), totals(&ask.patterns(selector, stretch, step_ns, &known).await?));
        if !now
            .iter()
            .any(|(text, lines)| seems_to_rise(*lines, before.get(text).copied().unwrap_or(0.0), ratio, SHARE_FACTOR))
        {
            return Ok(Vec::new());
        }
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

fn totals(answer: &Patterns) -> BTreeMap<String, f64> {
    let mut totals = BTreeMap::new();
    for series in &answer.series {
        *totals.entry(series.pattern.clone()).or_default() +=
            series.counts.iter().map(|(_, lines)| *lines as f64).sum::<f64>();
    }
    totals
}

/// The baseline is `ratio` times as large.
fn seems_to_rise(now: f64, before: f64, ratio: f64, factor: f64) -> bool {
    now * ratio > factor * before && surprise(now, before, ratio) > 3.0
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
        seems_to_rise(now, before, ratio, FACTOR)
    };
    samples(now).filter(is_new).collect()
}

/// Adds the patterns of some samples, and tells whether any was unknown.
fn add<'a>(known: &mut Vec<String>, samples: impl IntoIterator<Item = (&'a str, u64)>, max: usize) -> bool {
    let samples: Vec<_> = samples.into_iter().map(|(line, count)| (without_date(line), count)).collect();
    let samples = samples.iter().map(|(line, count)| (line.as_str(), *count));
    let count = known.len();
    // Two clusters may have one pattern, whose lines would then count twice.
    for pattern in patterns(samples) {
        if known.len() < count + max && !known.contains(&pattern) {
            known.push(pattern);
        }
    }
    known.len() > count
}

/// Turns the words of a date into numbers, which patterns leave open. Otherwise every pattern would be new at midnight.
fn without_date(line: &str) -> String {
    let mut plain = String::with_capacity(line.len());
    for piece in line.split_inclusive([' ', ',', '[', ']', '"']) {
        let word = piece.trim_end_matches([' ', ',', '[', ']', '"']);
        let is_date = word.len() <= 3 && DATE_WORDS.split(' ').any(|known| known == word);
        plain.extend([if is_date { &"000"[..word.len()] } else { word }, &piece[word.len()..]]);
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_day_brings_no_new_pattern() {
        let mut known = Vec::new();
        assert!(add(&mut known, [("[Sun Nov 30 23:59:59] Monitor ok", 1)], 9));
        assert!(!add(&mut known, [("[Mon Dec 01 00:00:01] Monitor ok", 1)], 9));
        assert_eq!(known, ["[<_>] Monitor ok"]);
    }
}
