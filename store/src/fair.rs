//! The one rule for all pools that tenants share (ADR 0067).
//!
//! A pool with room admits everybody, so a tenant that is alone has its whole capacity. A full pool admits a tenant below an
//! equal share into a reserve, and the largest tenant yields.
//!
//! [`Limit::judge`] is the rule, and is pure, so apply may use it. [`Pool`] counts by it for many threads.
mod pool;
#[cfg(test)]
mod tests;

pub use pool::{Claim, Full, Pool, Report, Use};

/// The tenant whose share a name uses: the owner of a companion, and the first of a list `a|b`.
pub fn payer(name: &str) -> &str {
    crate::model::tenant::owner_of(name.split_once('|').map_or(name, |(first, _)| first))
}

/// The size of a pool, in its own unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// All that one tenant may use.
    pub capacity: u64,
    /// Room beyond the capacity. Small tenants use it until the largest one has yielded.
    pub reserve: u64,
}

/// A pool and one of its tenants before a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Standing {
    /// The use of all tenants.
    pub total: u64,
    /// Tenants that use the pool, with this one.
    pub tenants: u64,
    /// The use of this tenant.
    pub used: u64,
    /// The part of `used` that came from the reserve.
    pub borrowed: u64,
}

/// The answer to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The pool has room.
    Fits,
    /// Admitted into the reserve. The largest tenant must yield.
    Borrows,
    /// Refused: the pool is full, and the tenant would exceed an equal share.
    OverShare,
    /// Refused until a larger tenant has yielded.
    NoReserve,
}

impl Limit {
    /// Rounds up, so that each tenant has a claim to one place.
    pub fn equal_share(self, tenants: u64) -> u64 {
        self.capacity.div_ceil(tenants.max(1))
    }

    /// Decides whether a tenant gets `amount` more.
    pub fn judge(self, standing: Standing, amount: u64) -> Verdict {
        let excess = standing.total.saturating_add(amount).saturating_sub(self.capacity);
        if excess == 0 || amount == 0 {
            return Verdict::Fits;
        }
        if standing.used.saturating_add(amount) > self.equal_share(standing.tenants) {
            return Verdict::OverShare;
        }
        // Each borrower leaves about as much as it takes. Otherwise a second flood would use the reserve up.
        let borrowed = standing.borrowed.min(standing.total.saturating_sub(self.capacity));
        match self.reserve.checked_sub(excess) {
            Some(left) if borrowed + amount.min(excess) / 2 <= left => Verdict::Borrows,
            _ => Verdict::NoReserve,
        }
    }
}
