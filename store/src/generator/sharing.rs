//! The rule of shared pools (ADR 0067) for whole entries, from level 4 on. Its results are part of apply.
use crate::fair::{Limit, Standing, Verdict};

/// The bytes that a tenant may grow to, beside the bytes of the `others`. `tenants` includes it.
pub(super) fn room(limit: Limit, tenants: u64, others: u64, used: u64) -> u64 {
    let (free, share) = (limit.capacity.saturating_sub(others), limit.equal_share(tenants));
    if free >= share {
        return free;
    }
    // The state has no record of loans, so all of the tenant's bytes may be one.
    let standing = Standing { total: others + used, tenants, used, borrowed: used };
    let mut more = share.saturating_sub(used);
    while more > 0 && limit.judge(standing, more) == Verdict::NoReserve {
        more /= 2;
    }
    free.max(used + more)
}

/// The size that the largest tenants yield to, so that all fit. No tenant within an equal share yields.
pub(super) fn ceiling(limit: Limit, uses: impl Iterator<Item = u64>) -> u64 {
    let mut uses: Vec<u64> = uses.collect();
    uses.sort_unstable();
    let mut rest = limit;
    for (position, used) in uses.iter().enumerate() {
        let share = rest.equal_share((uses.len() - position) as u64);
        if *used > share {
            return share;
        }
        rest.capacity -= used;
    }
    u64::MAX
}

/// Whether the largest tenants must yield. A smaller excess stays, because yielding visits all tenants.
pub(super) fn is_pressed(limit: Limit, total: u64) -> bool {
    total > pressed_bytes(limit)
}

/// The most that a pool keeps after an entry, if all of it can yield.
pub(super) fn pressed_bytes(limit: Limit) -> u64 {
    limit.capacity + limit.reserve / 4
}

/// The size of a pool of rows. Totals have a second reserve, which no set of labels can borrow.
pub(super) fn bytes_with_totals(limit: Limit) -> u64 {
    limit.capacity + 2 * limit.reserve
}

/// Whether one more tenant gets its totals.
///
/// Overflow rows are never refused, so each of the `tenants` may still come to need `totals_bytes`.
pub(super) fn has_room_for_tenant(limit: Limit, total: u64, tenants: usize, totals_bytes: u64) -> bool {
    total.max(tenants as u64 * totals_bytes) + totals_bytes <= bytes_with_totals(limit)
}
