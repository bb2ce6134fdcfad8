//! The place of an import among the blocks. Its size does not grow with their number.
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;
use xxhash_rust::xxh3::xxh3_64;

use super::meta::Block;
use crate::import::tally::{Signal, Tally};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The last block that was begun.
    pub(super) id: String,
    /// Whether its samples go into the counts by day.
    pub(super) is_counted: bool,
    /// Digest of the begun blocks that the plan has chosen for the counts.
    chosen: u64,
    /// The last time of any counted block.
    counted_ms: Option<i64>,
    /// Further blocks count only if they begin after this time.
    closed_ms: Option<i64>,
    uncounted_blocks: u64,
    /// The [`totals`] at the start of the last block.
    before: [u64; 2],
    /// Names of the external labels that series had stored with another value.
    pub(super) exported: BTreeSet<String>,
}

impl Progress {
    /// Continues with a new plan. If a compactor has replaced counted blocks, their samples must not count again.
    pub(super) fn adopt(&mut self, blocks: &[Block]) {
        let chosen = blocks.iter().filter(|block| block.id <= self.id).fold(0, |all, block| all ^ digest(block));
        if std::mem::replace(&mut self.chosen, chosen) != chosen {
            self.closed_ms = self.counted_ms;
        }
    }

    pub(super) fn begin(&mut self, block: &Block, tally: &Tally) {
        self.id.clone_from(&block.id);
        self.before = totals(tally);
        self.chosen ^= digest(block);
        self.is_counted = block.is_counted && Some(block.times.start_ms) > self.closed_ms;
        if self.is_counted {
            self.counted_ms = self.counted_ms.max(Some(block.times.end_ms));
        } else {
            self.uncounted_blocks += 1;
        }
    }

    /// Counts the samples that all runs have read of the last block. Returns `None` if it has missing data already.
    pub(super) fn samples_of_block(&self, tally: &Tally) -> Option<u64> {
        let [samples, missing] = totals(tally);
        (missing == self.before[1]).then(|| samples.saturating_sub(self.before[0]))
    }

    pub(super) fn exported_text(&self) -> String {
        let names = self.exported.iter().map(|name| printable(name));
        let line = |name| {
            format!(
                "renamed: the label {name} of some series to exported_{name}, because {name} is an external label\n"
            )
        };
        names.map(line).collect()
    }

    /// The line that explains why the counts by day are below the imported samples.
    pub(super) fn uncounted_text(&self) -> String {
        match self.uncounted_blocks {
            0 => String::new(),
            count => format!("the counts leave out {} that may repeat samples of others\n", counted(count, "block[s]")),
        }
    }
}

/// The numbers of the samples that were read, and of all missing things.
fn totals(tally: &Tally) -> [u64; 2] {
    [tally.facts[Signal::Metrics as usize] + tally.deleted + tally.expired, tally.missing.values().sum()]
}

fn digest(block: &Block) -> u64 {
    if block.is_counted { xxh3_64(block.id.as_bytes()) } else { 0 }
}
