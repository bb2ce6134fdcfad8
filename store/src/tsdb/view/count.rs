//! Counting a tenant's samples by what queries see of them, one metric name at a time, so that the selection of a large tenant
//! is never held whole.
use std::sync::Arc;

use super::{ALL_KINDS, MetricsView, TextSet};
use crate::facts::Seen;
use crate::index::Matcher;
use crate::limits::Limits;
use crate::memory::{Account, Charge};
use crate::part::SampleKind;
use crate::tsdb::Result;

/// Label whose values cut the tenant's series into pieces.
const NAME: &str = "__name__";

/// A count on its way: [`Self::step`] until it gives `None`.
#[derive(Debug)]
pub struct CountSeries {
    /// With deletions, without retention.
    kept: MetricsView,
    /// With deleted samples that are still there; `None` without deletions.
    own: Option<MetricsView>,
    /// With the samples of other shards, too; `None` without such blocks.
    whole: Option<MetricsView>,
    /// Samples before this time have expired.
    expired_ms: i64,
    tenant: String,
    /// Metric names that are left; the first is that of series without a name.
    names: std::vec::IntoIter<String>,
    _names_held: Charge,
    memory: Account,
}

impl MetricsView {
    /// Begins to count the tenant's samples of all kinds, expired and deleted ones included. `memory` is charged for what is
    /// held at a time.
    pub fn count(&self, tenant: &str, memory: &Account) -> Result<CountSeries> {
        let whole = self.without_limits();
        let mut names = TextSet::new(memory);
        whole.label_values(tenant, NAME, &[], (i64::MIN, i64::MAX), memory, &mut names)?;
        names.see("");
        let (names, _names_held) = names.sorted()?;
        let deletions = Limits { cutoffs: Arc::default(), ..Limits::clone(&self.limits) };
        let undeleted = Limits { share: self.limits.share.clone(), ..Limits::default() };
        Ok(CountSeries {
            kept: Self { limits: Arc::new(deletions), ..self.clone() },
            own: self.limits.has_deleted(tenant).then(|| Self { limits: Arc::new(undeleted), ..self.clone() }),
            whole: self.blocks.iter().any(|block| block.is_shared(&self.limits)).then_some(whole),
            expired_ms: self.limits.cutoffs.of(tenant),
            tenant: tenant.to_owned(),
            names: names.into_iter(),
            _names_held,
            memory: memory.clone(),
        })
    }
}

impl CountSeries {
    /// Counts the series of the next name; `None` at the end.
    pub fn step(&mut self) -> Result<Option<Seen>> {
        let Some(name) = self.names.next() else { return Ok(None) };
        let matcher = [Matcher::equal(NAME, name)];
        let mut seen = self.count(&self.kept, &matcher)?;
        if let Some(own) = &self.own {
            seen.deleted = self.count(own, &matcher)?.total().saturating_sub(seen.total());
        }
        if let Some(whole) = &self.whole {
            seen.moved = self.count(whole, &matcher)?.total().saturating_sub(seen.total());
        }
        Ok(Some(seen))
    }

    fn count(&self, view: &MetricsView, matchers: &[Matcher]) -> Result<Seen> {
        let (mut times, mut bits, mut records) = (Vec::new(), Vec::new(), Vec::new());
        let mut seen = Seen::default();
        let mut add = |readable: usize, expired: usize| {
            seen.readable += (readable - expired) as u64;
            seen.expired += expired as u64;
        };
        let mut shadowed = 0;
        for series in view.select_charged(&self.tenant, matchers, (i64::MIN, i64::MAX), &self.memory)? {
            shadowed += series.bits_into(&mut times, &mut bits)?;
            add(times.len(), times.partition_point(|time_ms| *time_ms < self.expired_ms));
            for kind in ALL_KINDS.into_iter().filter(|kind| *kind != SampleKind::Float && series.has(*kind)) {
                shadowed += series.blobs_into(kind, &mut records)?;
                add(records.len(), records.partition_point(|(time_ms, _)| *time_ms < self.expired_ms));
            }
        }
        Ok(Seen { shadowed, ..seen })
    }
}
