//! Samples that a shard did not keep because it has another value for their time.
use trine_store::model::Labels;
use trine_store::part::PartRef;
use trine_store::shard::PartOutcome;

use crate::backend::ShardPart;
use crate::text::number::float_text;

/// Samples that were not kept since there was another value of their time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Conflicts {
    /// The client's fault.
    pub(crate) refused: u64,
    /// Of sources that are one series since a label was demoted.
    pub(crate) demoted: u64,
}

impl Conflicts {
    pub(crate) fn of(parts: &[ShardPart], outcomes: &[PartOutcome]) -> Self {
        let mut conflicts = Self::default();
        for (part, outcome) in parts.iter().zip(outcomes) {
            let count = if part.demoted { &mut conflicts.demoted } else { &mut conflicts.refused };
            *count += u64::from(outcome.conflicts_count);
        }
        conflicts
    }
}

/// Prometheus' words for each conflict that the shards named and that is the client's fault, with the series.
pub(crate) fn conflict_texts(parts: &[ShardPart], outcomes: &[PartOutcome]) -> Vec<String> {
    let mut texts = Vec::new();
    for (part, outcome) in parts.iter().zip(outcomes).filter(|(p, o)| !p.demoted && !o.conflicts.is_empty()) {
        let Ok(part) = PartRef::decode(&part.part) else { continue };
        for c in outcome.conflicts.iter().take(PartOutcome::CONFLICTS_MAX - texts.len().min(PartOutcome::CONFLICTS_MAX))
        {
            let series = part.defs.get(c.series as usize).and_then(|d| Labels::decode(d.key).ok());
            texts.push(format!(
                "duplicate sample for timestamp {}; overrides not allowed: existing {}, new value {} for series {}",
                c.time_ms,
                float_text(f64::from_bits(c.existing_bits)),
                float_text(f64::from_bits(c.new_bits)),
                series.unwrap_or_else(Labels::empty),
            ));
        }
    }
    texts
}
