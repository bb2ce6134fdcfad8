//! Counting a tenant's rows by what queries see of them, a batch at a time.
use super::error::Result;
use super::foreign::Foreign;
use super::scan::{RowOrder, RowScan};
use super::slices::Slice;
use super::view::{RowsView, Scan};
use crate::facts::Seen;
use crate::memory::Account;

/// Rows of one step.
const STEP_ROWS: usize = 16 << 10;

/// A count on its way: [`Self::step`] until it gives `None`.
#[derive(Debug)]
pub struct CountRows {
    view: RowsView,
    scan: Scan,
    /// The slices after the running one.
    slices: std::vec::IntoIter<Slice>,
    shadowed: u64,
    /// Rows before this time have expired.
    expired_ns: i64,
    foreign: Option<Foreign>,
}

impl RowsView {
    /// Begins to count the tenant's rows, expired ones included. `memory` is charged for what is held at a time.
    pub fn count(&self, tenant: &str, memory: &Account) -> Result<CountRows> {
        let mut scan = RowScan::new(tenant, i64::MIN, i64::MAX);
        scan.order = RowOrder::Unordered;
        scan.batch_rows_max = STEP_ROWS;
        scan.memory = memory.clone();
        let view = self.without_limits();
        let mut slices = view.slices(&scan)?.into_iter();
        let scan = view.scan(&slices.next().map_or(scan, |slice| slice.scan))?;
        let foreign = Foreign::new(self.shared(), tenant);
        Ok(CountRows { view, scan, slices, shadowed: 0, expired_ns: self.cutoffs.of(tenant), foreign })
    }
}

impl CountRows {
    /// Counts some rows more; `None` at the end.
    pub fn step(&mut self) -> Result<Option<Seen>> {
        let batch = self.scan.next_batch()?;
        let repeated = self.scan.stats().rows_repeated;
        let shadowed = repeated - std::mem::replace(&mut self.shadowed, repeated);
        let Some(batch) = batch else {
            if let Some(slice) = self.slices.next() {
                (self.scan, self.shadowed) = (self.view.scan(&slice.scan)?, 0);
                return Ok(Some(Seen { shadowed, ..Seen::default() }));
            }
            // The last rows may all have been repeated ones.
            return Ok((shadowed > 0).then(|| Seen { shadowed, ..Seen::default() }));
        };
        let mut seen = Seen { shadowed, ..Seen::default() };
        for row in batch.rows() {
            match &self.foreign {
                Some(foreign) if foreign.has(row)? => seen.moved += 1,
                _ if row.time_ns() < self.expired_ns => seen.expired += 1,
                _ => seen.readable += 1,
            }
        }
        Ok(Some(seen))
    }
}
