//! Matches noted selectors against label sets, and adds up their readers.
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use trine_protocol::text::plural::counted;
use trine_protocol::usage::Reader;
use trine_query::usage::SERVICE;
use trine_store::index::Matcher;
use trine_store::model::{Labels, Signal};

use crate::state::notes::table::{Note, Term};

/// Values of a label that are tested against a pattern without a prefix.
const SCANNED_VALUES_MAX: usize = 4096;

/// Groups the notes of a signal by their matchers of the wanted labels.
pub(super) fn by_selector<'a>(
    notes: impl IntoIterator<Item = &'a Note>,
    signal: Signal,
    is_wanted: fn(&str) -> bool,
) -> impl Iterator<Item = (Vec<Matcher>, Vec<&'a Note>)> {
    let mut groups: BTreeMap<Vec<&Term>, Vec<&Note>> = BTreeMap::new();
    for note in notes.into_iter().filter(|note| note.signal == signal as u8) {
        groups.entry(note.matchers.iter().filter(|term| is_wanted(&term.0)).collect()).or_default().push(note);
    }
    groups.into_iter().map(|(terms, notes)| (terms.into_iter().filter_map(Term::matcher).collect(), notes))
}

/// Label sets with an index.
pub(super) struct Members<'a> {
    all: &'a [Labels],
    places: HashMap<&'a str, BTreeMap<&'a str, Vec<usize>>>,
}

impl<'a> Members<'a> {
    pub(super) fn new(all: &'a [Labels]) -> Self {
        let mut places: HashMap<&str, BTreeMap<&str, Vec<usize>>> = HashMap::new();
        for (place, labels) in all.iter().enumerate() {
            for (name, value) in labels.iter() {
                places.entry(name).or_default().entry(value).or_default().push(place);
            }
        }
        Self { all, places }
    }

    /// Returns the places of the sets that satisfy all matchers.
    pub(super) fn select(&self, matchers: &[Matcher]) -> Vec<usize> {
        let lists = matchers.iter().filter_map(|matcher| self.candidates(matcher));
        let fewest = lists.min_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>());
        let mut found: Vec<usize> = fewest.map_or_else(|| (0..self.all.len()).collect(), |lists| lists.concat());
        found.retain(|at| matchers.iter().all(|one| one.matches(self.all[*at].get(&one.name).unwrap_or_default())));
        found
    }

    /// Returns the streams of the services that a selector names, by any label that has the service as its value.
    /// They stand in for streams that have expired, or that do not exist yet.
    pub(super) fn of_services(&self, matchers: &[Matcher]) -> Vec<usize> {
        let mut found = Vec::new();
        for matcher in matchers.iter().filter(|matcher| matcher.literal_set().is_some()) {
            let places = self.candidates(matcher).unwrap_or_default().concat();
            found
                .extend(places.into_iter().filter(|at| self.all[*at].get(&matcher.name) == self.all[*at].get(SERVICE)));
        }
        found
    }

    /// `None` if the index does not help.
    fn candidates(&self, matcher: &Matcher) -> Option<Vec<&[usize]>> {
        if matcher.matches_empty() {
            return None;
        }
        let Some(known) = self.places.get(matcher.name.as_str()) else { return Some(Vec::new()) };
        if let Some(values) = matcher.literal_set() {
            return Some(values.into_iter().filter_map(|value| known.get(value).map(Vec::as_slice)).collect());
        }
        let prefix = Some(matcher.prefix()).filter(|prefix| !prefix.is_empty() || known.len() <= SCANNED_VALUES_MAX)?;
        let later = known.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let near = later.take_while(|(value, _)| value.starts_with(prefix));
        Some(near.filter(|(value, _)| matcher.matches(value)).map(|(_, places)| places.as_slice()).collect())
    }
}

/// Counts and last times of reads, by the kind and the name of their reader.
#[derive(Default)]
pub(super) struct Tally<'a>(BTreeMap<(&'a str, &'a str), (u64, i64)>);

impl<'a> Tally<'a> {
    pub(super) fn add(&mut self, notes: &[&'a Note]) {
        for &note in notes {
            let (count, last_ms) = self.0.entry((note.kind.as_str(), note.name.as_str())).or_default();
            (*count, *last_ms) = (count.saturating_add(note.count), note.last_ms.max(*last_ms));
        }
    }

    pub(super) fn latest(&self, limit: usize) -> Vec<Reader> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(_, (_, last_ms))| Reverse(*last_ms));
        all.into_iter()
            .take(limit)
            .map(|(&(kind, name), &(count, last_read_ms))| Reader {
                kind: kind.into(),
                name: name.into(),
                count,
                last_read_ms,
            })
            .collect()
    }

    /// Words such as `3 rules, 1 dashboard`.
    pub(super) fn words(&self) -> String {
        let words = |kind: &str| match self.0.keys().filter(|key| key.0 == kind).count() {
            0 => None,
            _ if kind == "client" => Some("unnamed clients".to_owned()),
            count => Some(counted(count, &format!("{kind}[s]"))),
        };
        ["rule", "dashboard", "token", "client"].into_iter().filter_map(words).collect::<Vec<_>>().join(", ")
    }
}
