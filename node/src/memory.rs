//! The memory budget of a node whose configuration names none.
pub(crate) mod sampler;

use tracing::warn;
use trine_agent::memory::limit_bytes;

/// Smallest budget that a busy node works well with.
const ENOUGH_BYTES: u64 = 128 << 20;
/// Smallest budget that a node starts with.
const LEAST_BYTES: u64 = 32 << 20;
const MOST_BYTES: u64 = 64 << 30;

/// Half of the limit: the rest is for the page cache, queries' peaks and everything else on the machine.
pub(crate) fn default_budget_bytes() -> u64 {
    (limit_bytes() / 2).clamp(LEAST_BYTES, MOST_BYTES)
}

/// Says that a budget is small, and how to raise it.
pub(crate) fn warn_if_small(budget_bytes: u64) {
    if budget_bytes < ENOUGH_BYTES {
        let budget_mib = budget_bytes >> 20;
        warn!(
            budget_mib,
            "the memory budget is small, and requests may be refused; give the node 256 MiB of memory or more"
        );
    }
}
