//! Patterns beside the data: counts the lines that each pattern matches, and takes samples of the other lines.
//!
//! Lines that are stored with templates are not read: a template is their sample, and it is matched once for all of them.
use std::sync::Arc;

use aho_corasick::AhoCorasick;
use hashbrown::HashMap;
use trine_store::model::Scope;
use trine_store::rows::{LogChunk, Mask, Row, Template, ValueRef};

use super::Job;
use super::hidden::Hidden;
use super::pace::LinePace;
use super::rounds::{self, ChunkJob, Order};
use super::select::Selector;
use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::logql::fragment::{PatternCount, PatternCounts, PatternSample, PatternsAsk, Reply, corrupt};
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{Pattern, Wanted, text_of};
use crate::logql::templates::{SAMPLE_BYTES, shape, start_of};
use crate::memory::Charge;

/// Samples of one thread, and of one node. They fill at most one frame.
const SAMPLES_MAX: usize = 2000;
/// Chunks, and lines in each stretch of them, that a first look reads.
const FIRST_CHUNKS: usize = 64;
const FIRST_LINES: usize = 64;
/// Counts in one frame.
const FRAME_COUNTS: usize = 20_000;
/// Bytes of one count in a table.
const COUNT_BYTES: u64 = 64;
/// Bytes of the templates whose patterns one thread remembers.
const KNOWN_BYTES_MAX: u64 = 4 << 20;

pub(super) fn run(job: &mut Job<'_, '_>, ask: &PatternsAsk) -> Result<()> {
    let limits = job.replies.limits();
    if ask.step_ns <= 0 {
        return Err(corrupt("LogQL request", "a step of 0"));
    }
    let selector = Selector::compile(&parse_log(&ask.selector)?.bound(&limits.sets)?, Wanted::All)?;
    let scan = selector.scan(job.tenant, (ask.start_ns, ask.end_ns), &limits.memory);
    let search = Search {
        hidden: Hidden::of(job.tenant, job.shards, (ask.start_ns, ask.end_ns), limits)?,
        set: Set::new(&ask.patterns)?,
        step_ns: ask.step_ns,
        is_first_look: ask.is_first_look,
        limits: limits.clone(),
    };
    // The lanes of all rounds share one set of samples, so that the asker's memory does not grow with the rounds.
    let mut all = search.begin();
    rounds::run(search, (job.shards, &scan), limits, |lane| {
        all.unmatched += lane.unmatched;
        lane.samples.into_iter().try_for_each(|(shape, (line, count))| all.keep_sample(shape, &line, count))?;
        let levels: HashMap<u32, &String> = lane.levels.iter().map(|(level, number)| (*number, level)).collect();
        let count =
            |(&(pattern, level, step), &count)| PatternCount { pattern, level: levels[&level].clone(), step, count };
        let mut counts = lane.counts.iter().map(count).peekable();
        while counts.peek().is_some() {
            let counts = counts.by_ref().take(FRAME_COUNTS).collect();
            job.replies.send(Reply::Patterns(PatternCounts { counts, ..PatternCounts::default() }))?;
        }
        Ok(())
    })?;
    let samples = all.samples.into_values().map(|(line, count)| PatternSample { line, count }).collect();
    job.replies.send(Reply::Patterns(PatternCounts { unmatched: all.unmatched, samples, counts: Vec::new() }))
}

/// Numbers of the patterns that match the lines of a template. `None` if it depends on their variables.
type Matching = Option<Arc<[u32]>>;

/// Patterns, and a search for the longest literal of each.
struct Set {
    patterns: Vec<Pattern>,
    literals: AhoCorasick,
}

impl Set {
    fn new(texts: &[String]) -> Result<Self> {
        let parse = |text: &String| Pattern::filter(text).map_err(|_| corrupt("LogQL request", "a bad pattern"));
        let patterns: Vec<Pattern> = texts.iter().map(parse).collect::<Result<_>>()?;
        let longest =
            patterns.iter().map(|pattern| pattern.literals().max_by_key(|text| text.len()).unwrap_or_default());
        let literals = AhoCorasick::new(longest).map_err(|error| Error::Limit { message: error.to_string() })?;
        Ok(Self { patterns, literals })
    }

    /// Puts the numbers of the patterns that match a line into `found`.
    fn matching(&self, line: &str, found: &mut Vec<u32>) {
        found.clear();
        found.extend(self.literals.find_overlapping_iter(line).map(|hit| hit.pattern().as_u32()));
        found.sort_unstable();
        found.dedup();
        found.retain(|number| self.patterns[*number as usize].matches_whole(line));
    }

    fn matching_all(&self, template: Template<'_>) -> Matching {
        let answers =
            self.patterns.iter().zip(0..).map(|(pattern, n)| Some(pattern.matches_all(template)?.then_some(n)));
        answers.filter(|answer| *answer != Some(None)).map(Option::flatten).collect()
    }
}

struct Search {
    hidden: Hidden,
    set: Set,
    step_ns: i64,
    is_first_look: bool,
    limits: FragmentLimits,
}

struct Lane {
    /// By pattern, level and step.
    counts: HashMap<(u32, u32, i64), u64>,
    levels: HashMap<String, u32>,
    unmatched: u64,
    /// One line of each shape that no pattern matches, and the number of such lines.
    samples: HashMap<String, (String, u64)>,
    held: Charge,
    /// The patterns of templates, by text and alphabet. Most chunks of a stream have the same templates.
    known: HashMap<(Vec<u8>, u64), Matching>,
    known_held: Charge,
}

impl Lane {
    fn count(&mut self, row: Row<'_>, patterns: &[u32], step: i64) -> Result<()> {
        let level = match row.attr(Scope::Record, "detected_level")? {
            Some(ValueRef::Str(level)) => start_of(level, 32),
            _ => "unknown",
        };
        let (next, before) = (self.levels.len() as u32, self.counts.len() + self.levels.len());
        let level = *self.levels.entry_ref(level).or_insert(next);
        for pattern in patterns {
            *self.counts.entry((*pattern, level, step)).or_default() += 1;
        }
        match self.counts.len() + self.levels.len() - before {
            0 => Ok(()),
            added => Ok(self.held.add(added as u64 * COUNT_BYTES)?),
        }
    }

    fn patterns_of(&mut self, template: Template<'_>, set: &Set) -> Result<Matching> {
        let key = (template.text.to_vec(), template.alphabet);
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        if self.known_held.bytes() > KNOWN_BYTES_MAX {
            self.known.clear();
            self.known_held.set(0)?;
        }
        let found = set.matching_all(template);
        self.known_held.add((key.0.len() + found.as_deref().map_or(0, size_of_val)) as u64 + COUNT_BYTES)?;
        self.known.insert(key, found.clone());
        Ok(found)
    }

    /// Takes a sample that stands for so many lines.
    fn sample(&mut self, line: &str, lines: u64) -> Result<()> {
        self.unmatched += lines;
        if self.samples.len() < SAMPLES_MAX {
            let line = start_of(line, SAMPLE_BYTES);
            self.keep_sample(shape(line), line, lines)?;
        }
        Ok(())
    }

    fn keep_sample(&mut self, shape: String, line: &str, lines: u64) -> Result<()> {
        if let Some((_, count)) = self.samples.get_mut(&shape) {
            *count += lines;
        } else if self.samples.len() < SAMPLES_MAX {
            self.held.add(2 * line.len() as u64 + COUNT_BYTES)?;
            self.samples.insert(shape, (line.to_owned(), lines));
        }
        Ok(())
    }
}

impl Search {
    /// Counts the lines whose template decides, and removes them from the mask.
    fn take_templates(&self, chunk: &LogChunk<'_>, mask: &mut Mask, lane: &mut Lane) -> Result<()> {
        let Some(templates) = chunk.templates()? else { return Ok(()) };
        let number_at = |position: u32| templates.lines()[position as usize] as usize;
        let mut lines = vec![0; templates.count() as usize];
        mask.iter().for_each(|position| lines[number_at(position)] += 1);
        let mut pace = LinePace::new(&self.limits.stop);
        let mut found = vec![None; lines.len()];
        for (number, lines) in lines.into_iter().enumerate().filter(|(_, lines)| *lines > 0) {
            let template = templates.get(number as u32);
            pace.line(template.text.len())?;
            found[number] = lane.patterns_of(template, &self.set)?;
            if found[number].as_deref() == Some(&[]) {
                lane.sample(&text_of(template.text), lines)?;
            }
        }
        for position in mask.iter() {
            if let Some(patterns) = found[number_at(position)].as_deref().filter(|patterns| !patterns.is_empty()) {
                let row = chunk.row(position)?;
                lane.count(row, patterns, row.time_ns().div_euclid(self.step_ns))?;
            }
        }
        mask.retain(|position| found[number_at(position)].is_none());
        Ok(())
    }
}

impl ChunkJob for Search {
    type Partial = Lane;

    fn order(&self) -> Order {
        if self.is_first_look { Order::Sample(FIRST_CHUNKS) } else { Order::Any }
    }

    fn begin(&self) -> Lane {
        let (held, known_held) = (self.limits.memory.open(), self.limits.memory.open());
        let (counts, levels, samples, known) = Default::default();
        Lane { counts, levels, unmatched: 0, samples, held, known, known_held }
    }

    fn take(&self, shard: usize, chunk: &LogChunk<'_>, lane: &mut Lane) -> Result<()> {
        let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
        chunk.drop_repeats(&mut mask)?;
        self.hidden.drop(shard, chunk, &mut mask)?;
        self.take_templates(chunk, &mut mask, lane)?;
        let mut pace = LinePace::new(&self.limits.stop);
        let mut found = Vec::new();
        for stretch in chunk.stretches() {
            let stride = if self.is_first_look { stretch.positions.len() / FIRST_LINES + 1 } else { 1 };
            for position in mask.iter_in(stretch.positions.clone()).step_by(stride) {
                let row = chunk.row(position)?;
                let line = text_of(row.body()?);
                pace.line(line.len())?;
                self.set.matching(&line, &mut found);
                match found.is_empty() {
                    true => lane.sample(&line, stride as u64)?,
                    false => lane.count(row, &found, row.time_ns().div_euclid(self.step_ns))?,
                }
            }
        }
        Ok(())
    }
}
