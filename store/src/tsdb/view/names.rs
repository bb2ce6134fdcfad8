//! Series, label names and label values of a time range: those with records in it, wherever these are stored.
use roaring::RoaringBitmap;

use super::from_block::BlockSource;
use super::from_head::{Deleted, present};
use super::presence::Presence;
use super::{MetricsView, SAMPLES, TextSet};
use crate::index::Matcher;
use crate::memory::Account;
use crate::model::Labels;
use crate::tsdb::Result;

/// The texts that a caller wants of the labels of some series.
#[derive(Clone, Copy, Debug)]
enum Wanted<'a> {
    Names,
    ValuesOf(&'a str),
}

impl MetricsView {
    /// Labels of the series that have samples (not only exemplars) in the range, in the order of
    /// [`crate::index::compare_labels`]. `memory` is charged while they are looked for, not for the answer.
    pub fn series_labels(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
    ) -> Result<Vec<Labels>> {
        let selected = self.select_kinds(tenant, matchers, range, &SAMPLES, memory)?;
        let mut presence = selected.presence();
        let mut found = Vec::with_capacity(selected.len());
        for series in selected {
            for kind in SAMPLES {
                if series.has_records(kind, &mut presence)? {
                    found.push(series.labels);
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Adds to `names` the names of labels of the series that match and have samples in the range. Without matchers, a series
    /// with records of any kind counts. `memory` is charged while they are looked for.
    pub fn label_names(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
        names: &mut TextSet,
    ) -> Result<()> {
        self.label_texts(tenant, Wanted::Names, matchers, range, memory, names)
    }

    /// Adds to `values` the values of label `name` of the series that match and have samples in the range. Without matchers, a
    /// series with records of any kind counts.
    pub fn label_values(
        &self,
        tenant: &str,
        name: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
        values: &mut TextSet,
    ) -> Result<()> {
        self.label_texts(tenant, Wanted::ValuesOf(name), matchers, range, memory, values)
    }

    fn label_texts(
        &self,
        tenant: &str,
        wanted: Wanted<'_>,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
        texts: &mut TextSet,
    ) -> Result<()> {
        if matchers.is_empty() {
            let mut presence = Presence::new(self.kept(tenant, range), memory);
            self.texts_of_blocks(tenant, wanted, &mut presence, texts)?;
            return self.texts_of_heads(tenant, wanted, &mut presence, texts);
        }
        for labels in self.series_labels(tenant, matchers, range, memory)? {
            match wanted {
                Wanted::Names => labels.iter().for_each(|(name, _)| texts.see(name)),
                Wanted::ValuesOf(name) => labels.get(name).into_iter().for_each(|value| texts.see(value)),
            }
        }
        Ok(texts.check()?)
    }

    /// Series are looked at one by one only in blocks that the range cuts, and where samples were deleted.
    fn texts_of_blocks(
        &self,
        tenant: &str,
        wanted: Wanted<'_>,
        presence: &mut Presence,
        texts: &mut TextSet,
    ) -> Result<()> {
        let (min_ms, max_ms) = presence.range();
        for (at, block) in self.blocks.iter().enumerate().filter(|(_, block)| block.overlaps(min_ms, max_ms)) {
            let Some(source) = BlockSource::select(block, tenant, &self.limits)? else { continue };
            let is_within = block.tenant_summary(tenant).is_some_and(|(_, _, first_ms, last_ms)| {
                presence.contains(first_ms) && presence.contains(last_ms) && !source.has_deleted()
            });
            let ids: Option<RoaringBitmap> = if is_within { None } else { source.present(at, presence)? };
            match wanted {
                Wanted::Names => source.index.label_names(ids.as_ref(), &mut |name| texts.see(name))?,
                Wanted::ValuesOf(name) => {
                    source.index.label_values(name, ids.as_ref(), &mut |value| texts.see(value))?;
                }
            }
            texts.check()?;
        }
        Ok(())
    }

    fn texts_of_heads(
        &self,
        tenant: &str,
        wanted: Wanted<'_>,
        presence: &mut Presence,
        texts: &mut TextSet,
    ) -> Result<()> {
        let (min_ms, max_ms) = presence.range();
        for (at, head) in self.heads.iter().enumerate().filter(|(_, head)| head.overlaps(min_ms, max_ms)) {
            let limits = self.limits.frozen.get(at).map(|frozen_at| (&*self.limits, *frozen_at));
            let deleted = Deleted::select(head, tenant, (min_ms, max_ms), limits);
            let is_within = deleted.is_empty() && head.is_within(min_ms, max_ms);
            let ids = if is_within {
                head.without_idle(tenant)
            } else {
                Some(present(head, tenant, at, &deleted, presence)?)
            };
            match wanted {
                Wanted::Names => head.label_names(tenant, ids.as_ref(), &mut |name| texts.see(name)),
                Wanted::ValuesOf(name) => {
                    head.label_values(tenant, name, ids.as_ref(), &mut |value| texts.see(value));
                }
            }
            texts.check()?;
        }
        Ok(())
    }
}
