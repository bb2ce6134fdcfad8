//! The states of the series that one thread has met.
use hashbrown::HashMap;

use super::segments::Segment;
use super::tally::Tally;
use crate::error::Result;
use crate::logql::fragment::{FRAME_BYTES, Reply, SeriesList};
use crate::logql::local::reply::Replies;
use crate::logql::plan::{Grid, StateKind};
use crate::logql::state::{Part, SAMPLE_BYTES, SeriesState};
use crate::memory::{Account, Charge};
use crate::stop::Stop;

pub(super) struct Table {
    kind: StateKind,
    grid: Grid,
    positions: HashMap<Vec<u8>, usize>,
    states: Vec<SeriesState>,
    /// For states, their keys and raw samples.
    held: Charge,
}

impl Table {
    pub(super) fn new(kind: StateKind, grid: Grid, memory: &Account) -> Self {
        Self { kind, grid, positions: HashMap::new(), states: Vec::new(), held: memory.open() }
    }

    pub(super) fn add(&mut self, tally: &Tally, segments: &[Segment], stop: &Stop) -> Result<()> {
        let mut check = stop.paced();
        let mut positions = Vec::with_capacity(tally.series.len());
        for key in &tally.series {
            check(self.grid.steps)?;
            positions.push(self.position(key)?);
        }
        if self.kind == StateKind::Samples {
            self.hold_samples(tally.cells.len())?;
        }
        for (series, segment, part) in &tally.cells {
            // A long range adds a cell to every step.
            check(self.grid.steps / 8)?;
            self.states[positions[*series as usize]].add(segments[*segment as usize].steps, part);
        }
        Ok(())
    }

    /// Adds the table of another thread.
    pub(super) fn absorb(&mut self, mut other: Self, stop: &Stop) -> Result<()> {
        if self.states.is_empty() {
            *self = other;
            return Ok(());
        }
        let mut check = stop.paced();
        for (key, at) in other.positions {
            check(self.grid.steps + key.len())?;
            let state = std::mem::replace(&mut other.states[at], SeriesState::new(self.kind, 0));
            // The other table gives back what this one takes.
            other.held.sub(self.weight(&key) + state.samples_count() as u64 * SAMPLE_BYTES);
            self.hold_samples(state.samples_count())?;
            let at = self.position(&key)?;
            self.states[at].absorb(state);
        }
        Ok(())
    }

    pub(super) fn send(mut self, replies: &mut Replies<'_, '_>) -> Result<()> {
        let mut frame = SeriesList::default();
        let mut bytes = 0;
        let mut sending = replies.memory().open();
        for (labels, at) in self.positions {
            let state = std::mem::replace(&mut self.states[at], SeriesState::new(self.kind, 0));
            // The series as messages, beside its state and the frame.
            sending.set(state.parts_weight())?;
            for part in state.parts(&labels) {
                bytes += part.labels.len() + 2 * part.steps.len() + 8 * (part.values.len() + part.times_ns.len());
                frame.series.push(part);
                if bytes >= FRAME_BYTES / 2 {
                    replies.send(Reply::Series(std::mem::take(&mut frame)))?;
                    bytes = 0;
                }
            }
        }
        if frame.series.is_empty() { Ok(()) } else { replies.send(Reply::Series(frame)) }
    }

    pub(super) fn steps(&self) -> usize {
        self.grid.steps
    }

    /// Adds to the series at a position. The part must not be a raw sample, because nothing is charged.
    pub(super) fn add_part(&mut self, position: usize, segment: &Segment, part: &Part) {
        self.states[position].add(segment.steps, part);
    }

    /// The position of a series, which is added if it is new.
    pub(super) fn position(&mut self, key: &[u8]) -> Result<usize> {
        if let Some(at) = self.positions.get(key) {
            return Ok(*at);
        }
        self.held.add(self.weight(key))?;
        self.states.push(SeriesState::new(self.kind, self.grid.steps));
        self.positions.insert(key.to_vec(), self.states.len() - 1);
        Ok(self.states.len() - 1)
    }

    fn weight(&self, key: &[u8]) -> u64 {
        SeriesState::weight(self.kind, self.grid.steps) + key.len() as u64
    }

    fn hold_samples(&mut self, count: usize) -> Result<()> {
        Ok(self.held.add(count as u64 * SAMPLE_BYTES)?)
    }
}
