//! The facts of one tenant, each present, absent or unknown. It asks no node.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::model::Signal;

pub(super) const MINUTE_MS: i64 = 60_000;
pub(super) const NS_PER_MS: i64 = 1_000_000;
/// Ages of lines and spans at the start of a run. Keep rules copy both at once, and expiry takes only the old ones.
pub(super) const YOUNG_MS: i64 = 90 * MINUTE_MS;
pub(super) const OLD_MS: i64 = 180 * MINUTE_MS;

/// A sample, a trace of two spans, and a line of that trace. All three have the item's number.
#[derive(Clone, Copy)]
pub(super) struct Item {
    pub(super) number: u32,
    pub(super) sample_ms: i64,
    pub(super) row_ms: i64,
    pub(super) is_old: bool,
}

pub(super) fn trace_id(number: u32) -> u128 {
    (0xabcd << 112) | u128::from(number)
}

pub(super) fn line(number: u32) -> String {
    format!("item{number}end")
}

/// Whether the keep rules match the item's trace.
pub(super) fn is_important(number: u32) -> bool {
    number % 3 != 2
}

/// A signal of the tenant, or of its companion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Own(Signal),
    Kept(Signal),
}

impl Place {
    pub(super) fn signal(self) -> Signal {
        let (Self::Own(signal) | Self::Kept(signal)) = self;
        signal
    }
}

/// A place, and the number of an item.
pub(super) type Fact = (Place, u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Present,
    Absent,
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct Deletion {
    pub(super) signal: Signal,
    pub(super) numbers: Vec<u32>,
    /// Each try may have left a request. Series have none.
    pub(super) ids: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Model {
    /// By number.
    pub(super) items: Vec<Item>,
    /// A fact without an entry is absent.
    stored: BTreeMap<Fact, State>,
    /// The same for a restore of each moment.
    moments: Vec<BTreeMap<Fact, State>>,
    /// Whether the last moment may be now.
    pub(super) is_in_moment: bool,
    /// Deletions that only hide their facts, until the client cancels them.
    pub(super) cancellable: Vec<Deletion>,
    pub(super) removals: Vec<Deletion>,
    pub(super) requests_count: i64,
    pub(super) rules_count: usize,
    pub(super) has_kept: bool,
    /// Copies that are present once all rules have ended their passes.
    pub(super) due_copies: BTreeSet<Fact>,
    /// Samples that were stored in time for forwarding, and never deleted.
    pub(super) due_samples: BTreeSet<u32>,
    pub(super) has_expired: bool,
}

impl Model {
    /// The state of a fact without the deletions that will be cancelled.
    pub(super) fn stored(&self, fact: Fact) -> State {
        self.stored.get(&fact).copied().unwrap_or(State::Absent)
    }

    /// The state of a fact for queries.
    pub(super) fn visible(&self, fact: Fact) -> State {
        let hides = |deletion: &Deletion| deletion.signal == fact.0.signal() && deletion.numbers.contains(&fact.1);
        if self.cancellable.iter().any(hides) { State::Absent } else { self.stored(fact) }
    }

    /// Whether a fact was ever sent, or may have been copied.
    pub(super) fn has_existed(&self, fact: Fact) -> bool {
        self.stored.contains_key(&fact)
    }

    pub(super) fn set(&mut self, fact: Fact, state: State) {
        // The moment may lie on either side of the change.
        if self.stored.insert(fact, state) != Some(state) && self.is_in_moment {
            self.moments.last_mut().unwrap().insert(fact, State::Unknown);
        }
    }

    /// Notes that an absent fact may appear from now on.
    pub(super) fn allow(&mut self, fact: Fact) {
        if self.stored(fact) == State::Absent {
            self.set(fact, State::Unknown);
        }
    }

    /// Notes a deletion that cannot be cancelled. It covers the copies, and a restore repeats it.
    pub(super) fn remove(&mut self, deletion: Deletion) {
        let signal = deletion.signal;
        for &number in &deletion.numbers {
            for fact in [(Place::Own(signal), number), (Place::Kept(signal), number)] {
                for states in self.moments.iter_mut().chain([&mut self.stored]) {
                    states.entry(fact).and_modify(|state| *state = State::Absent);
                }
                self.due_copies.remove(&fact);
            }
            match signal {
                Signal::Metrics => self.due_samples.remove(&number),
                // A rule finds a line only through its trace.
                _ => self.due_copies.remove(&(Place::Kept(Signal::Logs), number)),
            };
        }
        self.removals.push(deletion);
    }

    pub(super) fn begin_moment(&mut self) {
        self.moments.push(self.stored.clone());
        self.is_in_moment = true;
    }

    /// Goes back to a moment. With a later gap in the archive, a restore warns that it may miss deletions of series.
    pub(super) fn restore(&mut self, moment: usize, has_gap: bool) {
        self.stored = std::mem::take(&mut self.moments[moment]);
        for ((place, _), state) in &mut self.stored {
            if has_gap && place.signal() == Signal::Metrics && *state == State::Absent {
                *state = State::Unknown;
            }
        }
    }
}
