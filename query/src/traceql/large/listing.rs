//! The span sets of a large trace's hit: all that the search asks for if the answer has room, and otherwise the first spans.
use crate::error::Result;
use crate::memory::{Account, Charge};
use crate::traceql::model::{SpanHit, SpanSetHit};

/// Max spans of a shortened hit. It leaves room for other hits.
const SHORTENED_SPANS_MAX: usize = 1000;

pub(super) struct Listing {
    pub(super) sets: Vec<SpanSetHit>,
    pub(super) is_shortened: bool,
    bytes_max: u64,
    held: Charge,
}

impl Listing {
    /// `taken_bytes` is the weight of the other hits.
    pub(super) fn new(memory: &Account, taken_bytes: u64) -> Self {
        // An answer takes over three times its weight while it is rendered.
        let of_answer = (memory.bytes_max() / 16 * 5).saturating_sub(taken_bytes);
        let free = memory.bytes_max().saturating_sub(memory.held_bytes()) / 8 * 7;
        let bytes_max = of_answer.min(free).max(memory.bytes_max() / 64);
        Self { sets: Vec::new(), is_shortened: false, bytes_max, held: memory.open() }
    }

    /// Adds a set without spans.
    pub(super) fn begin(&mut self, set: SpanSetHit) -> Result<()> {
        self.held.add(set.weight())?;
        self.sets.push(set);
        Ok(())
    }

    /// Adds a span to the latest set.
    pub(super) fn push(&mut self, span: SpanHit) -> Result<()> {
        if let Some(set) = self.sets.last_mut() {
            self.held.add(span.weight())?;
            set.spans.push(span);
        }
        Ok(())
    }

    pub(super) fn is_full(&self) -> bool {
        self.held.bytes() > self.bytes_max
    }

    /// Keeps the first `spans_max` spans, or fewer if they do not fit. Returns the max that applies from now on.
    pub(super) fn trim(&mut self, mut spans_max: usize) -> Result<usize> {
        loop {
            let mut room = spans_max;
            self.sets.retain_mut(|set| {
                set.spans.truncate(room);
                room -= set.spans.len();
                !set.spans.is_empty()
            });
            self.held.set(self.sets.iter().map(SpanSetHit::weight).sum())?;
            let listed = spans_max - room;
            if !self.is_full() || listed <= 1 {
                return Ok(spans_max);
            }
            self.is_shortened = true;
            spans_max = (listed / 2).min(SHORTENED_SPANS_MAX);
        }
    }
}
