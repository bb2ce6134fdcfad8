//! Patterns on the asking node: finds them in samples, has all lines counted, and repeats that for lines without a pattern.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::ask::ask;
use crate::error::Result;
use crate::logql::ast::LogExpr;
use crate::logql::filters::scatter_of_selector;
use crate::logql::fragment::{Ask, PatternsAsk, Reply, corrupt};
use crate::logql::parser::parse_selector;
use crate::logql::templates;
use crate::memory::Charge;
use crate::scatter::{Completeness, QueryContext, Scatter};

/// Patterns of one answer, as in Loki.
const PATTERNS_MAX: usize = 300;
/// Passes over all lines.
const PASSES_MAX: usize = 3;
/// Bytes of one count or sample beside its text.
const ITEM_BYTES: usize = 96;

/// The lines of one level that a pattern matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatternSeries {
    pub pattern: String,
    pub level: String,
    /// Start of each step with lines, in Unix ns, and their number.
    pub counts: Vec<(i64, u64)>,
}

/// The patterns of some streams.
#[derive(Debug)]
pub struct Patterns {
    /// The most frequent first. A line counts for each pattern that matches it.
    pub series: Vec<PatternSeries>,
    /// Lines that no pattern matches.
    pub unmatched: u64,
    /// Some of these lines, each with the number of lines that it stands for.
    pub samples: BTreeMap<String, u64>,
    pub completeness: Completeness,
    _held: Charge,
}

/// The answers of all shards to one request.
struct Pass {
    counts: BTreeMap<(u32, String), BTreeMap<i64, u64>>,
    samples: BTreeMap<String, u64>,
    unmatched: u64,
    completeness: Completeness,
    held: Charge,
}

/// Counts the lines of a selector in `start_ns <= t < end_ns` by pattern, level and multiple of the step.
pub async fn patterns(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    selector: &str,
    (start_ns, end_ns, step_ns): (i64, i64, i64),
) -> Result<Patterns> {
    let scatter = &scatter_of_selector(scatter, ctx, selector, (start_ns, end_ns)).await?;
    let selector = LogExpr { matchers: parse_selector(selector)?, stages: Vec::new() }.to_string();
    let mut request = PatternsAsk { selector, start_ns, end_ns, step_ns, patterns: Vec::new(), is_first_look: true };
    let mut last = pass(scatter, ctx, &request).await?;
    for _ in 0..PASSES_MAX {
        let known = request.patterns.len();
        for pattern in templates::patterns(last.samples.iter().map(|(line, count)| (line.as_str(), *count))) {
            if request.patterns.len() < PATTERNS_MAX && !request.patterns.contains(&pattern) {
                request.patterns.push(pattern);
            }
        }
        if !std::mem::take(&mut request.is_first_look) && request.patterns.len() == known {
            break;
        }
        drop(last);
        last = pass(scatter, ctx, &request).await?;
    }
    finish(&request, last)
}

/// Counts the lines of known patterns in one pass, as [`patterns`] does. Without patterns, it only takes samples of some chunks.
pub async fn count_patterns(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    selector: &str,
    (start_ns, end_ns, step_ns): (i64, i64, i64),
    patterns: Vec<String>,
) -> Result<Patterns> {
    let scatter = &scatter_of_selector(scatter, ctx, selector, (start_ns, end_ns)).await?;
    let (selector, is_first_look) = (selector.to_owned(), patterns.is_empty());
    let request = PatternsAsk { selector, start_ns, end_ns, step_ns, patterns, is_first_look };
    finish(&request, pass(scatter, ctx, &request).await?)
}

fn finish(request: &PatternsAsk, last: Pass) -> Result<Patterns> {
    let (mut series, step_ns) = (Vec::new(), request.step_ns);
    for ((number, level), counts) in last.counts {
        let pattern = request.patterns.get(number as usize).ok_or_else(|| corrupt("LogQL reply", "unknown pattern"))?;
        let counts = counts.into_iter().map(|(step, count)| (step.saturating_mul(step_ns), count)).collect();
        series.push(PatternSeries { pattern: pattern.clone(), level, counts });
    }
    series.sort_by_cached_key(|series| Reverse(series.counts.iter().map(|(_, count)| count).sum::<u64>()));
    let Pass { unmatched, samples, completeness, held, .. } = last;
    Ok(Patterns { series, unmatched, samples, completeness, _held: held })
}

async fn pass(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, request: &PatternsAsk) -> Result<Pass> {
    let (counts, samples, completeness) = Default::default();
    let mut pass = Pass { counts, samples, unmatched: 0, completeness, held: ctx.memory.open() };
    let account = ask(scatter, ctx, Ask::Patterns(request.clone()), |reply| {
        let Reply::Patterns(part) = reply else { return Err(corrupt("LogQL reply", "not patterns")) };
        let texts: usize = part.samples.iter().map(|sample| 2 * sample.line.len()).sum();
        pass.held.add((texts + (part.counts.len() + part.samples.len()) * ITEM_BYTES) as u64)?;
        pass.unmatched = pass.unmatched.saturating_add(part.unmatched);
        for sample in part.samples {
            *pass.samples.entry(sample.line).or_default() += sample.count;
        }
        for count in part.counts {
            *pass.counts.entry((count.pattern, count.level)).or_default().entry(count.step).or_default() += count.count;
        }
        Ok(())
    })
    .await?;
    Ok(Pass { completeness: account.completeness, ..pass })
}
