//! A table of selectors with their readers, and the time that it covers. Its JSON is in `docs/formats/usage.md`.
use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde::{Deserialize, Serialize};
use trine_query::usage::{METRIC, Selector};
use trine_store::index::{MatchOp, Matcher};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{HOUR_MS, Who};

/// Texts of one selector. Matchers beyond it are left out, so that it matches more.
const SELECTOR_BYTES_MAX: usize = 8 << 10;
const NAME_BYTES_MAX: usize = 256;
/// Memory of a note and of a matcher, besides their texts.
const NOTE_BYTES: usize = 192;
const TERM_BYTES: usize = 80;
const RUNS_MAX: usize = 4096;

/// A matcher: label, number of the operator, and value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Term(pub(crate) String, u8, String);

impl Term {
    pub(crate) fn matcher(&self) -> Option<Matcher> {
        Matcher::new(&self.0, MatchOp::from_u8(self.1)?, &self.2).ok()
    }

    fn bytes(&self) -> usize {
        TERM_BYTES + self.0.len() + self.2.len()
    }
}

/// The reads of one selector by one reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) signal: u8,
    pub(crate) matchers: Vec<Term>,
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) count: u64,
    pub(crate) last_ms: i64,
}

impl Note {
    pub(super) fn new(selector: Selector, who: Who<'_>, last_ms: i64) -> Self {
        let mut matchers: Vec<_> = selector.matchers.into_iter().map(|m| Term(m.name, m.op as u8, m.value)).collect();
        matchers.sort();
        let mut free = SELECTOR_BYTES_MAX;
        matchers.retain(|term| free.checked_sub(term.bytes()).inspect(|left| free = *left).is_some());
        let name = who.name[..who.name.floor_char_boundary(NAME_BYTES_MAX)].to_owned();
        Self { signal: selector.signal as u8, matchers, kind: who.kind.to_owned(), name, count: 1, last_ms }
    }

    /// Whether the selector has the name of one metric.
    pub(crate) fn names_metric(&self) -> bool {
        self.matchers.iter().any(|term| term.0 == METRIC && term.1 == MatchOp::Eq as u8)
    }

    pub(super) fn add(&mut self, count: u64, last_ms: i64) {
        (self.count, self.last_ms) = (self.count.saturating_add(count), self.last_ms.max(last_ms));
    }

    pub(crate) fn bytes(&self) -> usize {
        NOTE_BYTES + self.name.len() + self.matchers.iter().map(Term::bytes).sum::<usize>()
    }

    fn id(&self) -> u64 {
        let of_reader = hash_of(xxh3_64_with_seed(&[self.signal], 0), [&self.kind, &self.name]);
        self.matchers
            .iter()
            .fold(of_reader, |hash, Term(name, op, value)| hash_of(xxh3_64_with_seed(&[*op], hash), [name, value]))
    }
}

pub(super) fn hash_of<const N: usize>(seed: u64, texts: [&str; N]) -> u64 {
    texts.iter().fold(seed, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed))
}

/// A time in which one process has noted all its queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) from_ms: i64,
    pub(crate) to_ms: i64,
    /// Whether another table is to follow. If none does, the process was killed.
    pub(crate) is_open: bool,
}

/// A table, or a piece of one, as it is stored and sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Sheet {
    pub(crate) runs: Vec<Run>,
    /// Time of the last read that found no room, or 0.
    pub(crate) overflow_ms: i64,
    pub(crate) notes: Vec<Note>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) notes: usize,
    pub(crate) bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Table {
    /// In the order of their first reads.
    pub(crate) notes: Vec<Note>,
    pub(crate) overflow_ms: i64,
    pub(crate) bytes: usize,
    places: HashMap<u64, usize>,
    /// By their starts.
    runs: BTreeMap<i64, Run>,
}

impl Table {
    /// Returns the place of the note, unless the table is full. In its second half, a metric keeps only its name.
    pub(crate) fn add(&mut self, mut note: Note, bounds: Bounds) -> Option<usize> {
        let is_crowded = self.notes.len() >= bounds.notes / 2 || self.bytes >= bounds.bytes / 2;
        if is_crowded && note.names_metric() && !self.has(&note) {
            note.matchers.retain(|term| term.0 == METRIC);
        }
        let id = note.id();
        if let Some(&place) = self.places.get(&id) {
            self.notes[place].add(note.count, note.last_ms);
            return Some(place);
        }
        if self.notes.len() >= bounds.notes || self.bytes + note.bytes() > bounds.bytes {
            self.overflow_ms = self.overflow_ms.max(note.last_ms);
            return None;
        }
        note.matchers.shrink_to_fit();
        self.bytes += note.bytes();
        self.places.insert(id, self.notes.len());
        self.notes.push(note);
        Some(self.notes.len() - 1)
    }

    pub(crate) fn has(&self, note: &Note) -> bool {
        self.places.contains_key(&note.id())
    }

    /// Adds all that has happened from `since_ms` on.
    pub(crate) fn merge(&mut self, sheet: Sheet, since_ms: i64, bounds: Bounds) {
        if sheet.overflow_ms >= since_ms {
            self.overflow_ms = self.overflow_ms.max(sheet.overflow_ms);
        }
        for run in sheet.runs.into_iter().filter(|run| run.to_ms >= since_ms) {
            let known = self.runs.entry(run.from_ms).or_insert(run);
            *known = std::cmp::max_by_key(*known, run, |run| (run.to_ms, !run.is_open));
            if self.runs.len() > RUNS_MAX {
                self.runs.pop_first();
            }
        }
        for note in sheet.notes.into_iter().filter(|note| note.last_ms >= since_ms) {
            self.add(note, bounds);
        }
    }

    pub(crate) fn sheet(&self) -> Sheet {
        Sheet { runs: self.runs.values().copied().collect(), overflow_ms: self.overflow_ms, notes: self.notes.clone() }
    }

    /// The ends of runs whose next table is missing.
    pub(crate) fn losses_ms(&self) -> impl Iterator<Item = i64> {
        self.runs.values().filter(|run| run.is_open).map(|run| run.to_ms)
    }

    /// Time in a range that some run covers, without the hour after each loss.
    pub(crate) fn observed_ms(&self, since_ms: i64, now_ms: i64) -> i64 {
        let length_ms = |mut times: Vec<(i64, i64)>| {
            times.sort_unstable();
            let (mut sum_ms, mut reached_ms) = (0, since_ms);
            for (from_ms, to_ms) in times {
                sum_ms += to_ms.min(now_ms).saturating_sub(from_ms.max(reached_ms)).max(0);
                reached_ms = reached_ms.max(to_ms);
            }
            sum_ms
        };
        let lost = || self.losses_ms().map(|at_ms| (at_ms, at_ms.saturating_add(HOUR_MS)));
        let noted = self.runs.values().map(|run| (run.from_ms, run.to_ms));
        length_ms(noted.chain(lost()).collect()) - length_ms(lost().collect())
    }
}
