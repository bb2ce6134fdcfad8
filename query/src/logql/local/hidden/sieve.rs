//! Tests a line against many deletions at once.
//!
//! Each deletion is filed under its rarest [`Clue`]. One search finds all literals, and deletions with the same parser share
//! one parse. A line is not parsed at all if it cannot have a wanted value.
use std::collections::BTreeMap;
use std::ops::Range;

use aho_corasick::AhoCorasick;
use hashbrown::HashMap;
use trine_store::rows::{LogChunk, Mask, Row, Stretch};

use super::outline::{Clue, Outline};
use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::logql::ast::Stage;
use crate::logql::local::deletion::{Deletion, passes};
use crate::logql::local::pace::LinePace;
use crate::logql::local::sets::has_label;
use crate::logql::metadata_name;
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{EntryLabels, Pipeline, Wanted, are_verbatim};
use crate::stop::Stop;

/// Only the start of a longer literal is searched, which bounds the automaton.
const LITERAL_BYTES_MAX: usize = 64;

/// Deletions, numbered in the order of their queries.
#[derive(Default)]
pub(super) struct Sieve {
    pub(super) deletions: Vec<Deletion>,
    outlines: Vec<Outline>,
    families: Vec<Family>,
}

/// Deletions with the same shared stages.
struct Family {
    members: Vec<usize>,
    shared: Pipeline,
    texts: Option<AhoCorasick>,
    /// The deletion of each literal of `texts`.
    by_text: Vec<usize>,
    /// Deletions by the name and the value of a label.
    by_label: BTreeMap<String, HashMap<String, Vec<usize>>>,
    /// The values of `by_label`, if a line without escapes must contain a value to give it.
    values: Option<AhoCorasick>,
    without_clue: Vec<usize>,
}

impl Sieve {
    pub(super) fn new(queries: &[&str], stop: &Stop) -> Result<Self> {
        let mut sieve = Self::default();
        let mut families: Vec<Vec<usize>> = Vec::new();
        for (number, query) in queries.iter().enumerate() {
            stop.check()?;
            let outline = Outline::new(&parse_log(query)?.stages)?;
            match families.iter().position(|members| sieve.outlines[members[0]].shared == outline.shared) {
                Some(at) => families[at].push(number),
                None => families.push(vec![number]),
            }
            sieve.deletions.push(Deletion::compile(query)?);
            sieve.outlines.push(outline);
        }
        for members in families {
            stop.check()?;
            sieve.families.push(Family::new(members, &sieve.outlines)?);
        }
        Ok(sieve)
    }
}

impl Family {
    fn new(members: Vec<usize>, outlines: &[Outline]) -> Result<Self> {
        let mut counts: HashMap<&Clue, usize> = HashMap::new();
        for clue in members.iter().flat_map(|number| &outlines[*number].clues) {
            *counts.entry(clue).or_default() += 1;
        }
        let stages = &outlines[members[0]].shared;
        let mut is_verbatim = stages
            .iter()
            .all(|stage| matches!(stage, Stage::Json(_) | Stage::Logfmt { .. } | Stage::Regexp(_) | Stage::Pattern(_)));
        let (mut texts, mut all_values) = (Vec::new(), Vec::new());
        let (mut by_text, mut without_clue) = (Vec::new(), Vec::new());
        let mut by_label: BTreeMap<String, HashMap<String, Vec<usize>>> = BTreeMap::new();
        for &number in &members {
            match outlines[number].clues.iter().min_by_key(|clue| counts.get(*clue).copied()) {
                Some(Clue::Text(literals)) => {
                    texts.extend(literals.iter().map(Vec::as_slice));
                    by_text.resize(texts.len(), number);
                }
                Some(Clue::Label { name, values }) => {
                    is_verbatim &= are_verbatim(values);
                    let by_value = by_label.entry(name.clone()).or_default();
                    for value in values {
                        all_values.push(value.as_bytes());
                        by_value.entry(value.clone()).or_default().push(number);
                    }
                }
                None => without_clue.push(number),
            }
        }
        let values = if is_verbatim { searcher(&all_values)? } else { None };
        let shared = Pipeline::compile(stages, Wanted::All)?;
        Ok(Self { members, shared, texts: searcher(&texts)?, by_text, by_label, values, without_clue })
    }

    /// Whether a stream or the metadata of a chunk has a label of `by_label`.
    fn has_stored_label(&self, chunk: &LogChunk<'_>) -> bool {
        self.by_label.keys().any(|name| {
            has_label(chunk, name) || chunk.metadata_columns().iter().any(|(key, _)| metadata_name(key) == *name)
        })
    }

    /// Whether the shared stages may find a value of `by_label` in a line. An escape may hide the value.
    fn may_parse_value(&self, line: &[u8]) -> bool {
        !self.by_label.is_empty()
            && self.values.as_ref().is_none_or(|values| memchr::memchr(b'\\', line).is_some() || values.is_match(line))
    }
}

/// `None` without literals.
fn searcher(literals: &[&[u8]]) -> Result<Option<AhoCorasick>> {
    if literals.is_empty() {
        return Ok(None);
    }
    let starts = literals.iter().map(|literal| &literal[..literal.len().min(LITERAL_BYTES_MAX)]);
    AhoCorasick::new(starts).map(Some).map_err(|error| Error::Limit { message: error.to_string() })
}

/// The work of a sieve on one chunk.
pub(super) struct Sifting<'a> {
    sieve: &'a Sieve,
    /// For each deletion, the positions of the present stretch that it may hide.
    pub(super) reach: Vec<Range<u32>>,
    /// [`Family::has_stored_label`] of each family, once it is needed.
    has_stored_label: Vec<Option<bool>>,
    candidates: Vec<usize>,
    shared_labels: EntryLabels,
    own_labels: EntryLabels,
    pace: LinePace<'a>,
}

impl<'a> Sifting<'a> {
    pub(super) fn new(sieve: &'a Sieve, limits: &'a FragmentLimits) -> Self {
        Self {
            sieve,
            reach: vec![Range::default(); sieve.deletions.len()],
            has_stored_label: vec![None; sieve.families.len()],
            candidates: Vec::new(),
            shared_labels: EntryLabels::new(&limits.memory),
            own_labels: EntryLabels::new(&limits.memory),
            pace: LinePace::new(&limits.stop),
        }
    }

    /// Removes the deleted lines of a stretch, and empties `reach` for the next one.
    pub(super) fn sift(&mut self, chunk: &LogChunk<'_>, stretch: &Stretch, mask: &mut Mask) -> Result<()> {
        let sieve = self.sieve;
        self.pace.line(self.reach.len())?;
        for (at, family) in sieve.families.iter().enumerate() {
            let reaches =
                family.members.iter().map(|number| self.reach[*number].clone()).filter(|reach| !reach.is_empty());
            let Some(positions) = reaches.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)) else { continue };
            debug_assert!(stretch.positions.start <= positions.start && positions.end <= stretch.positions.end);
            let is_stored = *self.has_stored_label[at].get_or_insert_with(|| family.has_stored_label(chunk));
            for position in positions {
                if mask.contains(position) && self.hides(family, is_stored, chunk.row(position)?, position)? {
                    mask.remove(position);
                }
            }
        }
        self.reach.fill(Range::default());
        Ok(())
    }

    fn hides(&mut self, family: &Family, has_stored_label: bool, row: Row<'_>, position: u32) -> Result<bool> {
        let line = row.body()?;
        self.pace.line(line.len())?;
        self.candidates.clear();
        if let Some(texts) = &family.texts {
            for hit in texts.find_overlapping_iter(line) {
                let number = family.by_text[hit.pattern().as_usize()];
                if !self.candidates.contains(&number) {
                    self.candidates.push(number);
                }
            }
        }
        let mut is_parsed = has_stored_label || family.may_parse_value(line);
        if is_parsed {
            if !passes(&family.shared, row, &mut self.shared_labels)? {
                return Ok(false);
            }
            for (name, by_value) in &family.by_label {
                if let Some(numbers) = self.shared_labels.get(name).and_then(|value| by_value.get(value)) {
                    self.candidates.extend_from_slice(numbers);
                }
            }
        }
        for &number in self.candidates.iter().chain(&family.without_clue) {
            let outline = &self.sieve.outlines[number];
            self.pace.line(line.len())?;
            if !self.reach[number].contains(&position) || !outline.texts.iter().all(|text| text.keeps_bytes(line)) {
                continue;
            }
            if !is_parsed && !passes(&family.shared, row, &mut self.shared_labels)? {
                return Ok(false);
            }
            is_parsed = true;
            if outline.filters.iter().all(|filter| filter.keeps(&mut self.shared_labels))
                && (outline.is_exact || self.sieve.deletions[number].has_line(row, &mut self.own_labels)?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn a_hundred_deletions_share_one_parse() {
        let stop = Stop::at(Instant::now() + Duration::from_secs(60));
        for parser in
            ["logfmt", "json", "json user, level", "pattern `<level> <user>`", "regexp `(?P<user>u.+)`", "unpack"]
        {
            let queries: Vec<String> =
                (0..100).map(|n| format!(r#"{{a="b"}} | {parser} | level="info" | user="u{n}""#)).collect();
            let sieve = Sieve::new(&Vec::from_iter(queries.iter().map(String::as_str)), &stop).unwrap();
            let [family] = &sieve.families[..] else { panic!("{parser}: {} parses", sieve.families.len()) };
            assert_eq!((family.by_label.len(), family.by_label["user"].len()), (1, 100), "{parser}");
            assert!(sieve.outlines.iter().all(|outline| outline.is_exact), "{parser}");
            let is_parsed =
                ["user=u7", r#"user="\x757""#, "user=other"].map(|line| family.may_parse_value(line.as_bytes()));
            assert_eq!(is_parsed, [true, true, parser == "unpack"], "{parser}");
        }
    }
}
