//! Small values that the engines, the entries of the log and the shard exchange: outcomes, counts and requests.
//!
//! Nothing here knows a head, a block or a file.
use std::sync::Arc;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::model::Signal;

/// A sample refused because its series already has another value at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Position in the part's definitions.
    pub series: u32,
    pub time_ms: i64,
    pub existing_bits: u64,
    pub new_bits: u64,
}

/// Counts of facts of one part. With those that its leader left out, they add up to the part's facts count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartOutcome {
    pub accepted: u32,
    /// Already present, so not kept twice (P3).
    pub repeated: u32,
    pub conflicts_count: u32,
    /// The first [`PartOutcome::CONFLICTS_MAX`] conflicts, to name them to the client.
    pub conflicts: Vec<Conflict>,
    /// New series or streams that the shard's leader left out of the part. Apply never does that.
    pub over_limit: Option<Box<OverLimit>>,
    /// Old facts that the shard's leader left out of the part. Apply never does that.
    pub expired: Option<Box<Expired>>,
}

impl PartOutcome {
    pub const CONFLICTS_MAX: usize = 8;
}

/// New series or log streams of a part that were not stored, because their tenant has as many active ones as it may,
/// or because their shard has no memory for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OverLimit {
    /// Facts of these series or streams.
    pub facts: u32,
    /// Positions in the part's definitions.
    pub series: Vec<u32>,
    /// Metric whose limit is reached; `None` if it is that of the whole tenant.
    pub metric: Option<String>,
    pub limit: u64,
    /// Active series or streams that count against the limit.
    pub active: u64,
    /// The limit is the shard's memory for series, in bytes, and `active` counts the series of all its tenants.
    pub is_of_memory: bool,
}

/// Facts of a part that were not stored, because they lie before their shard's cut-off. Times are ms for metrics, ns for rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expired {
    pub facts: u32,
    /// Exemplars and start timestamps among the facts.
    pub extras: u32,
    /// Hash of the series or stream of one sample, line or span.
    pub hash: u64,
    /// Time of that sample, line or span.
    pub time: i64,
    pub cutoff: i64,
}

/// Facts of a tenant in a block, and its duplicates that a seal left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedFacts {
    pub tenant: Arc<str>,
    pub facts: u64,
    /// Left out, now or when its head was compressed; 0 when a block is counted again.
    pub folded: u64,
}

/// Outcome of a compaction for the facts of one tenant in its inputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactedFacts {
    pub tenant: Arc<str>,
    /// In the new block.
    pub facts: u64,
    /// Left out: an older fact had the same natural key.
    pub folded: u64,
    /// Left out: older than the tenant's retention.
    pub expired: u64,
    /// Left out by request.
    pub deleted: u64,
    /// Left out: another shard has it since a split.
    pub moved: u64,
}

impl CompactedFacts {
    pub(crate) fn of(tenant: &Arc<str>) -> Self {
        Self { tenant: tenant.clone(), facts: 0, folded: 0, expired: 0, deleted: 0, moved: 0 }
    }
}

/// Facts that are stored, counted by what queries see of them. Each fact is in one count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// In answers.
    pub readable: u64,
    /// Not in answers: an older fact has the same natural key.
    pub shadowed: u64,
    /// Not in answers: older than the tenant's retention, and not compacted away yet.
    pub expired: u64,
    /// Not in answers: deleted by request, and not compacted away yet.
    pub deleted: u64,
    /// Not in answers: another shard has it since a split, and it is not compacted away yet.
    pub moved: u64,
}

impl Seen {
    /// All of them.
    pub fn total(&self) -> u64 {
        let Self { readable, shadowed, expired, deleted, moved } = *self;
        readable + shadowed + expired + deleted + moved
    }

    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        let Self { readable, shadowed, expired, deleted, moved } = other;
        self.readable += readable;
        self.shadowed += shadowed;
        self.expired += expired;
        self.deleted += deleted;
        self.moved += moved;
    }
}

/// Asks for some blocks of one signal to become one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactRequest {
    pub signal: Signal,
    /// Length in ms of the windows that the new block is compacted for.
    pub window_ms: u64,
    /// Files of the blocks; each once.
    pub inputs: Vec<String>,
}

impl CompactRequest {
    /// Blocks of one compaction at most.
    pub const INPUTS_MAX: usize = 1024;

    /// `signal(u8) window_ms inputs_count file*`.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.signal as u8);
        put_uvarint(out, self.window_ms);
        put_uvarint(out, self.inputs.len() as u64);
        self.inputs.iter().for_each(|file| put_bytes(out, file.as_bytes()));
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let signal = Signal::decode(r)?;
        let window_ms = r.uvarint("window")?;
        let at = r.position();
        let n = r.count(2, "inputs count")?;
        let inputs = (0..n).map(|_| r.str("input").map(str::to_owned)).collect::<Result<Vec<_>, _>>()?;
        let is_valid = (1..=Self::INPUTS_MAX).contains(&n) && inputs.iter().all(|file| is_file_name(file));
        if !is_valid {
            return Err(Error::Invalid { what: "inputs", at });
        }
        Ok(Self { signal, window_ms, inputs })
    }
}

/// A block's file name comes from another node when it arrives in a snapshot or an entry: it must stay inside the directory.
pub(crate) fn is_file_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\\', '\0'])
}
