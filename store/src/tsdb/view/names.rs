//! Series, label names and label values of a time range: those with records in it, wherever these are stored.
use roaring::RoaringBitmap;

use super::from_block::BlockSource;
use super::from_head::{Deleted, present};
use super::presence::Presence;
use super::{ALL_KINDS, MetricsView, SAMPLES, SeriesSet, TextSet};
use crate::index::{Matcher, SeeValue};
use crate::memory::Account;
use crate::model::Labels;
use crate::part::SampleKind;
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
        with_records(self.select_kinds(tenant, matchers, range, &SAMPLES, memory)?, &SAMPLES)
    }

    /// Calls `see` with the same labels in no order. It holds few of them at a time.
    pub fn for_each_labels(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
        see: &mut dyn FnMut(&Labels),
    ) -> Result<()> {
        for batch in self.select_in_batches(tenant, matchers, range, memory)? {
            with_records(batch?, &SAMPLES)?.iter().for_each(&mut *see);
        }
        Ok(())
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
        if matchers.is_empty() && self.restriction.is_none() {
            let mut presence = Presence::new(self.kept(tenant, range), memory);
            self.texts_of_blocks(tenant, wanted, &mut presence, texts)?;
            return self.texts_of_heads(tenant, wanted, &mut presence, texts);
        }
        let kinds: &[SampleKind] = if matchers.is_empty() { &ALL_KINDS } else { &SAMPLES };
        for batch in self.select_in_batches(tenant, matchers, range, memory)? {
            for labels in with_records(batch?, kinds)? {
                match wanted {
                    Wanted::Names => labels.iter().for_each(|(name, _)| texts.see(name)),
                    Wanted::ValuesOf(name) => labels.get(name).into_iter().for_each(|value| texts.see(value)),
                }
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
        for (at, block) in self.blocks.iter().enumerate().filter(|(_, block)| block.concerns(tenant, (min_ms, max_ms)))
        {
            let Some(source) = BlockSource::select(block, tenant, &self.limits)? else { continue };
            // Most blocks, also of other shards, have the same values of a label.
            let digest = match wanted {
                Wanted::Names => None,
                Wanted::ValuesOf(name) => source.index.values_digest(name)?,
            };
            if digest.is_some_and(|digest| texts.has_list(digest)) {
                continue;
            }
            let is_within = block.tenant_summary(tenant).is_some_and(|(_, _, first_ms, last_ms)| {
                presence.contains(first_ms) && presence.contains(last_ms) && !source.has_deleted()
            });
            let index = Index {
                names: &|| source.index.label_names(),
                values: &|name, see| source.index.label_values(name, see),
            };
            let has_all = match is_within {
                true => index.add_all(wanted, texts).map(|()| true)?,
                false => index.add_present(wanted, texts, |ids| source.present(ids, at, presence))?,
            };
            texts.check()?;
            if let Some(digest) = digest.filter(|_| has_all) {
                texts.note_list(digest);
            }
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
            let index = Index {
                names: &|| head.label_names(tenant),
                values: &|name, see| {
                    head.label_values(tenant, name, see);
                    Ok(())
                },
            };
            if !is_within {
                index.add_present(wanted, texts, |ids| present(head, ids, at, &deleted, presence))?;
            } else if head.idle().is_empty() {
                index.add_all(wanted, texts)?;
            } else {
                index.add_present(wanted, texts, |ids| Ok(ids - head.idle()))?;
            }
            texts.check()?;
        }
        Ok(())
    }
}

/// Labels of the selected series that have a record of one of `kinds` in the range of the selection.
fn with_records(selected: SeriesSet, kinds: &[SampleKind]) -> Result<Vec<Labels>> {
    let mut presence = selected.presence();
    let mut found = Vec::with_capacity(selected.len());
    for series in selected {
        for &kind in kinds {
            if series.has_records(kind, &mut presence)? {
                found.push(series.labels);
                break;
            }
        }
    }
    Ok(found)
}

/// Lists the values of the label with a name.
type ListValues<'a> = dyn Fn(&str, &mut SeeValue<'_>) -> Result<()> + 'a;

/// The labels of one tenant in a block or head.
struct Index<'a> {
    names: &'a dyn Fn() -> Vec<&'a str>,
    values: &'a ListValues<'a>,
}

impl Index<'_> {
    fn add_all(&self, wanted: Wanted<'_>, texts: &mut TextSet) -> Result<()> {
        match wanted {
            Wanted::Names => (self.names)().into_iter().for_each(|name| texts.see(name)),
            Wanted::ValuesOf(name) => (self.values)(name, &mut |value, _| texts.see(value))?,
        }
        Ok(())
    }

    /// Adds the texts of the series that `present` keeps. It asks only for series whose text is still missing.
    /// Returns true only if no text is missing afterwards.
    fn add_present(
        &self,
        wanted: Wanted<'_>,
        texts: &mut TextSet,
        mut present: impl FnMut(&RoaringBitmap) -> Result<RoaringBitmap>,
    ) -> Result<bool> {
        // Most series are present, so one series of each value decides most texts.
        for ids_max in [1, usize::MAX] {
            let mut asked: Vec<u32> = Vec::new();
            self.for_each_missing(wanted, texts, |ids| {
                asked.extend(ids.take(ids_max));
                false
            })?;
            if asked.is_empty() {
                return Ok(true);
            }
            asked.sort_unstable();
            asked.dedup();
            let asked = RoaringBitmap::from_sorted_iter(asked).expect("the ids are sorted and distinct");
            let found = present(&asked)?;
            if found.len() == asked.len() {
                return self.add_all(wanted, texts).map(|()| true);
            }
            self.for_each_missing(wanted, texts, |ids| ids.take(ids_max).any(|id| found.contains(id)))?;
        }
        Ok(false)
    }

    /// Calls `adds` with series of each text that is missing. It says whether to add the text.
    fn for_each_missing(
        &self,
        wanted: Wanted<'_>,
        texts: &mut TextSet,
        mut adds: impl FnMut(&mut dyn Iterator<Item = u32>) -> bool,
    ) -> Result<()> {
        let names: Vec<&str> = match wanted {
            Wanted::Names => (self.names)().into_iter().filter(|name| !texts.has(name)).collect(),
            Wanted::ValuesOf(name) => vec![name],
        };
        names.into_iter().try_for_each(|name| {
            (self.values)(name, &mut |value, ids| {
                let text = if matches!(wanted, Wanted::Names) { name } else { value };
                if !texts.has(text) && adds(ids) {
                    texts.see(text);
                }
            })
        })
    }
}
