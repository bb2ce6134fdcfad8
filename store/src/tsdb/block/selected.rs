//! The series that recent selectors have matched in a block. Dashboards and rules repeat their selectors, and a block
//! never changes. Times, deletions and splits play no part here: readers apply them afterwards.
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::Block;
use crate::index::{Matcher, postings_bytes, select};
use crate::tsdb::{Result, SelectorKey};

/// Marks keys of the cache that are not offsets in a file.
const SELECTED: u64 = 1 << 63;
/// Selections that a tenant's section keeps at most. A new one replaces that in its place.
const PLACES: u64 = 1024;
/// Larger selections are not kept, because reading their series costs far more than finding them.
const SERIES_MAX: u64 = 4096;
/// Lowest charge of a selection. It limits the count of the cache's entries, which an eviction sorts.
const BYTES_MIN: usize = 1024;

/// The series of a tenant's section that satisfy a selector.
pub(super) struct Selected {
    selector: SelectorKey,
    pub(super) ids: RoaringBitmap,
}

impl Block {
    /// The tenant's series that satisfy all matchers. `selector` is the key of these matchers.
    pub(in crate::tsdb) fn select(
        self: &Arc<Self>,
        tenant: &str,
        matchers: &[Matcher],
        selector: Option<&SelectorKey>,
    ) -> Result<RoaringBitmap> {
        let known = self.section_of(tenant).zip(selector);
        if let Some(selected) = known.and_then(|(section, selector)| self.selected(section, selector)) {
            return Ok(selected.ids.clone());
        }
        let Some(index) = self.tenant(tenant)? else { return Ok(RoaringBitmap::new()) };
        let ids = select(&index, matchers)?;
        if let Some((section, selector)) = known.filter(|_| ids.len() <= SERIES_MAX) {
            self.keep_selected(section, selector, ids.clone());
        }
        Ok(ids)
    }

    pub(super) fn selected(&self, section: usize, selector: &SelectorKey) -> Option<Arc<Selected>> {
        self.cache.find::<Selected>(self.place_of(section, selector)).filter(|found| found.selector == *selector)
    }

    pub(super) fn keep_selected(&self, section: usize, selector: &SelectorKey, ids: RoaringBitmap) {
        let bytes = (selector.bytes.len() + postings_bytes("", &ids)).max(BYTES_MIN);
        let selected = Arc::new(Selected { selector: selector.clone(), ids });
        self.cache.insert(self.place_of(section, selector), selected, bytes);
    }

    fn place_of(&self, section: usize, selector: &SelectorKey) -> (u64, u64) {
        (self.cache_id, SELECTED + section as u64 * PLACES + selector.hash % PLACES)
    }
}
