//! The parts of one write, and the pieces that they are cut into when a split has moved some of their slots.

use bytes::Bytes;
use trine_store::model::Spreads;
use trine_store::part::{PartRef, PlaceError, Remainder};
use trine_store::shard::PartOutcome;

use crate::meta::MetaState;

/// A part or a piece of one on its way: its number, its shard, its bytes.
pub(super) type Numbered = (usize, u32, Bytes);

/// Numbers below the count of parts are whole parts. The others are pieces.
#[derive(Debug)]
pub(super) struct Pieces {
    outcomes: Vec<PartOutcome>,
    /// The part of each piece, and the positions of its definitions there.
    pieces: Vec<(usize, Vec<u32>)>,
}

impl Pieces {
    pub(super) fn new(parts_count: usize) -> Self {
        Self { outcomes: vec![PartOutcome::default(); parts_count], pieces: Vec::new() }
    }

    fn piece(&self, number: usize) -> Option<&(usize, Vec<u32>)> {
        self.pieces.get(number.checked_sub(self.outcomes.len())?)
    }

    /// Cuts what no longer fits its shard. A part whose places are not settled here stays whole until the next try.
    pub(super) fn follow(&mut self, left: Vec<Numbered>, meta: &MetaState, spreads: &Spreads) -> Vec<Numbered> {
        let mut next = Vec::with_capacity(left.len());
        for (number, shard, bytes) in left {
            let Ok(Some(pieces)) = moved(&bytes, shard, meta, spreads) else {
                next.push((number, shard, bytes));
                continue;
            };
            for (shard, Remainder { part, mut positions }) in pieces {
                let whole = self.piece(number).map_or(number, |(whole, earlier)| {
                    positions.iter_mut().for_each(|position| *position = earlier[*position as usize]);
                    *whole
                });
                next.push((self.outcomes.len() + self.pieces.len(), shard, part.into()));
                self.pieces.push((whole, positions));
            }
        }
        next
    }

    /// Notes the outcome of a part, or adds that of a piece to its part's.
    pub(super) fn note(&mut self, number: usize, mut outcome: PartOutcome) {
        let Some((whole, positions)) = self.piece(number) else {
            self.outcomes[number] = outcome;
            return;
        };
        renumber(&mut outcome, positions);
        let whole = *whole;
        let sum = &mut self.outcomes[whole];
        sum.accepted += outcome.accepted;
        sum.repeated += outcome.repeated;
        sum.conflicts_count += outcome.conflicts_count;
        sum.conflicts.extend(outcome.conflicts);
        sum.conflicts.truncate(PartOutcome::CONFLICTS_MAX);
        match (&mut sum.over_limit, outcome.over_limit) {
            (Some(sum), Some(over)) => {
                sum.facts += over.facts;
                sum.series.extend(over.series);
            }
            (sum, over) => *sum = sum.take().or(over),
        }
        match (&mut sum.expired, outcome.expired) {
            (Some(sum), Some(expired)) => {
                sum.facts += expired.facts;
                sum.extras += expired.extras;
            }
            (sum, expired) => *sum = sum.take().or(expired),
        }
    }

    /// Outcomes in the order of the parts.
    pub(super) fn into_outcomes(self) -> Vec<PartOutcome> {
        self.outcomes
    }
}

/// Makes the outcome of a piece name series by their `positions` in the whole part.
fn renumber(outcome: &mut PartOutcome, positions: &[u32]) {
    let named = outcome.conflicts.iter_mut().map(|conflict| &mut conflict.series);
    for series in named.chain(outcome.over_limit.iter_mut().flat_map(|over| &mut over.series)) {
        *series = positions.get(*series as usize).copied().unwrap_or_default();
    }
}

/// The pieces of a part; `None` if all its slots are still the shard's.
fn moved(
    bytes: &[u8],
    shard: u32,
    meta: &MetaState,
    spreads: &Spreads,
) -> Result<Option<Vec<(u32, Remainder)>>, PlaceError> {
    let part = PartRef::decode(bytes)?;
    match meta.slots_of(shard) {
        Some(slots) if part.is_within(slots, spreads)? => Ok(None),
        _ => part.divide(spreads, |slot| meta.shard_of(slot)).map(Some),
    }
}

#[cfg(test)]
mod tests {
    use trine_store::model::Labels;
    use trine_store::part::MetricsPartBuilder;
    use trine_store::shard::Conflict;

    use super::*;

    #[test]
    fn a_part_that_is_cut_twice_has_one_outcome_with_its_own_positions() {
        let mut builder = MetricsPartBuilder::new("t");
        for slot in [10_u64, 3000, 2000] {
            let labels = Labels::from_pairs([("slot", &*slot.to_string())]).unwrap();
            let series = builder.series(slot << 52, labels.as_bytes());
            builder.floats(series, [(1, 1)].into_iter());
        }
        let (mut pieces, mut left) = (Pieces::new(1), vec![(0, 0, Bytes::from(builder.finish()))]);
        for slots in [vec![(0, 0)], vec![(0, 0), (1024, 1)], vec![(0, 0), (1024, 1), (2048, 2)]] {
            let count = slots.len();
            left = pieces.follow(left, &MetaState { slots, ..MetaState::default() }, &Spreads::none());
            assert_eq!(left.iter().map(|(_, shard, _)| *shard).collect::<Vec<_>>(), [0, 1, 2][..count]);
        }
        let conflict = Conflict { series: 0, time_ms: 1, existing_bits: 2, new_bits: 1 };
        for (number, ..) in left {
            pieces
                .note(number, PartOutcome { conflicts_count: 1, conflicts: vec![conflict], ..PartOutcome::default() });
        }
        let [outcome] = &pieces.into_outcomes()[..] else { panic!("one part") };
        assert_eq!(outcome.conflicts.iter().map(|conflict| conflict.series).collect::<Vec<_>>(), [0, 2, 1]);
        assert_eq!(outcome.conflicts_count, 3);
    }
}
