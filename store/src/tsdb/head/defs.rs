//! Definition segments: the series of a head in the order in which they came.
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use roaring::RoaringBitmap;
use smallvec::SmallVec;

use super::packed::{PackedLabels, Packer};
use super::pieces::Piece;
use crate::index::{LabelIndex, MatchOp, Matcher, SeeValue, matches_labels, select_with};
use crate::model::{Labels, Slot};
use crate::tsdb::estimate::{Estimate, INDEX_EFFORT, Probe, common_max};

/// Memory of a series without an index besides its labels: its place in the list, the allocation of its labels, and
/// its key in `by_name`. A query makes the keys, so they are charged ahead.
const PLAIN_BYTES: usize = 72 + size_of::<u64>();
/// Values of an index that a matcher is tried on in the time that it takes for the labels of one series.
const VALUES_PER_SERIES: usize = 4;
const METRIC_NAME: &str = "__name__";

/// One series.
#[derive(Clone, Debug)]
struct SeriesDef {
    tenant: Arc<str>,
    labels: Labels,
    /// The [`value_bits`] of all labels. They rule out most series without a read of their labels, which are seldom cached.
    values: u64,
}

/// Series with consecutive references. Without an index it is short, and the series of a metric are scanned.
#[derive(Clone, Debug, Default)]
pub(in crate::tsdb) struct DefSegment {
    first: u32,
    /// The series, as long as there is no index.
    defs: Vec<SeriesDef>,
    /// For each of `defs`, the [`name_key`] plus its position; sorted. The first query for a metric makes it.
    by_name: OnceLock<Vec<u64>>,
    /// The labels of the series, once there is an index.
    packed: PackedLabels,
    /// The slot of each series.
    slots: Vec<Slot>,
    index: Option<BTreeMap<Arc<str>, LabelIndex>>,
    bytes: usize,
}

/// The labels of a series in segments of rising references. See [`DefSegment::labels`] for `buffer`.
pub(super) fn labels(segments: &[Arc<DefSegment>], series: u32, buffer: &mut Vec<u8>) -> Option<Labels> {
    segments[segments.partition_point(|segment| segment.first <= series).checked_sub(1)?].labels(series, buffer)
}

/// A hash of a metric's name in the upper 32 bits.
fn name_key(name: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes()) << 32
}

/// A Bloom filter of one label value.
fn value_bits(value: &[u8]) -> u64 {
    let hash = xxhash_rust::xxh3::xxh3_64(value);
    1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63)
}

impl Piece for DefSegment {
    fn size(&self) -> usize {
        self.len()
    }

    fn append(&mut self, newer: Self) {
        debug_assert!(self.index.is_none() && newer.index.is_none());
        debug_assert_eq!(self.first as usize + self.len(), newer.first as usize);
        self.by_name.take();
        self.defs.extend(newer.defs);
        self.slots.extend(newer.slots);
        self.bytes += newer.bytes;
    }
}

impl DefSegment {
    /// An empty segment whose first series gets this reference.
    pub(super) fn starting_at(first: u32) -> Self {
        Self { first, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.defs.len() + self.packed.len()
    }

    pub(super) fn is_indexed(&self) -> bool {
        self.index.is_some()
    }

    /// Estimate of the memory held.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a series to a segment without an index.
    pub(super) fn push(&mut self, tenant: Arc<str>, labels: Labels, slot: Slot) {
        debug_assert!(self.index.is_none());
        self.bytes += PLAIN_BYTES + labels.as_bytes().len();
        self.by_name.take();
        let values = labels.iter_bytes().fold(0, |bits, (_, value)| bits | value_bits(value));
        self.defs.push(SeriesDef { tenant, labels, values });
        self.slots.push(slot);
    }

    /// The series among `ids` that are here, with their slots.
    pub(super) fn slots(&self, ids: &RoaringBitmap) -> impl Iterator<Item = (u32, Slot)> {
        ids.range(self.first..self.first + self.len() as u32).map(|id| (id, self.slots[(id - self.first) as usize]))
    }

    /// The labels of a series, if it is here. `buffer` is left with the bytes that were copied for them.
    pub(super) fn labels(&self, series: u32, buffer: &mut Vec<u8>) -> Option<Labels> {
        buffer.clear();
        let position = series.checked_sub(self.first)? as usize;
        if position >= self.packed.len() {
            return self.defs.get(position).map(|def| def.labels.clone());
        }
        self.packed.unpack(position, buffer);
        Some(Labels::from_canonical(buffer))
    }

    /// One indexed segment of consecutive segments, whose indexes are reused.
    pub(super) fn merge(segments: &[Arc<DefSegment>]) -> Self {
        let mut packer = Packer::default();
        let mut index: BTreeMap<Arc<str>, LabelIndex> = BTreeMap::new();
        for segment in segments {
            packer.extend(&segment.packed);
            match &segment.index {
                Some(indexed) if index.is_empty() => index = indexed.clone(),
                Some(indexed) => {
                    for (tenant, of_tenant) in indexed {
                        index.entry(tenant.clone()).or_default().merge(of_tenant);
                    }
                }
                None => {
                    for (id, def) in (segment.first..).zip(&segment.defs) {
                        index.entry(def.tenant.clone()).or_default().insert(id, def.labels.as_bytes());
                        packer.push(&def.labels);
                    }
                }
            }
        }
        let packed = packer.finish();
        let slots = segments.iter().map(|segment| &segment.slots[..]).collect::<Vec<_>>().concat();
        let bytes = packed.memory_bytes()
            + size_of_val(&slots[..])
            + index.values().map(LabelIndex::memory_bytes).sum::<usize>();
        let first = segments.first().map_or(0, |segment| segment.first);
        Self { first, packed, slots, index: Some(index), bytes, ..Self::default() }
    }

    /// References of the tenant's series that satisfy all matchers.
    pub(super) fn select(&self, tenant: &str, matchers: &[Matcher]) -> RoaringBitmap {
        match &self.index {
            Some(index) => {
                let Some(index) = index.get(tenant) else { return RoaringBitmap::new() };
                let Ok(ids) = select_with(index, matchers, &|matcher, ids| self.by_labels(index, matcher, ids));
                ids
            }
            None => {
                let mut ids = RoaringBitmap::new();
                self.scan(tenant, matchers, &mut |id| {
                    ids.insert(id);
                });
                ids
            }
        }
    }

    /// The series among `ids` that satisfy a matcher. `None` unless they are far fewer than the values of its label.
    ///
    /// Each shard has nearly all values of a label such as `pod`, but only its part of a metric's series.
    fn by_labels(&self, index: &LabelIndex, matcher: &Matcher, ids: &RoaringBitmap) -> Option<RoaringBitmap> {
        let matches = |id: &u32| matcher.matches(self.packed.value((id - self.first) as usize, &matcher.name));
        let pays = index.has_more_values(&matcher.name, matcher.prefix(), ids.len() as usize * VALUES_PER_SERIES);
        pays.then(|| ids.iter().filter(matches).collect())
    }

    /// Calls `see` with the matching series of a segment without an index. Returns the number of series that it read.
    fn scan(&self, tenant: &str, matchers: &[Matcher], see: &mut dyn FnMut(u32)) -> usize {
        let exact = matchers.iter().filter(|m| m.op == MatchOp::Eq && !m.value.is_empty());
        let values = exact.fold(0, |bits, m| bits | value_bits(m.value.as_bytes()));
        let check = |position: u32| {
            let def = &self.defs[position as usize];
            let may_match = def.values & values == values;
            if may_match && &*def.tenant == tenant && matches_labels(def.labels.as_bytes(), matchers) {
                see(self.first + position);
            }
        };
        let Some(name) = matchers.iter().find(|m| m.op == MatchOp::Eq && m.name == METRIC_NAME) else {
            (0..self.defs.len() as u32).for_each(check);
            return self.defs.len();
        };
        let mut read = 0;
        let keys = self.by_name.get_or_init(|| {
            read = self.defs.len();
            let names = self.defs.iter().map(|def| name_key(def.labels.get(METRIC_NAME).unwrap_or_default()));
            let mut keys: Vec<u64> = names.zip(0_u64..).map(|(key, position)| key + position).collect();
            keys.sort_unstable();
            keys
        });
        let wanted = name_key(&name.value);
        let rest = &keys[keys.partition_point(|key| *key < wanted)..];
        let count = rest.iter().take_while(|key| **key >> 32 == wanted >> 32).count();
        rest[..count].iter().map(|key| *key as u32).for_each(check);
        read + count
    }

    /// Adds the tenant's series that may match, and the values that a selection looks at.
    pub(super) fn estimate(&self, tenant: &str, probe: &Probe, sum: &mut Estimate) {
        let Some(index) = &self.index else {
            let read = self.scan(tenant, &probe.equal, &mut |_| sum.series += 1);
            sum.effort += 1 + read as u64;
            return;
        };
        sum.effort += INDEX_EFFORT;
        let Some(index) = index.get(tenant) else { return };
        sum.values += probe
            .scanned
            .iter()
            .filter_map(|name| index.names.get(name.as_str()))
            .map(|values| values.len() as u64)
            .sum::<u64>();
        let lists: Option<SmallVec<[_; 8]>> = probe.equal.iter().map(|m| index.ids(&m.name, &m.value)).collect();
        sum.series += lists.map_or(0, |lists| common_max(&lists).unwrap_or_else(|| index.len()));
    }

    pub(super) fn tenants<'a>(&'a self) -> Box<dyn Iterator<Item = &'a Arc<str>> + 'a> {
        match &self.index {
            Some(index) => Box::new(index.keys()),
            None => Box::new(self.defs.iter().map(|def| &def.tenant)),
        }
    }

    /// Calls `see` with every label name of the tenant's series, some more than once.
    pub(super) fn label_names<'a>(&'a self, tenant: &str, see: &mut dyn FnMut(&'a str)) {
        match &self.index {
            Some(index) => index.get(tenant).into_iter().flat_map(LabelIndex::names).for_each(see),
            None => self.of_tenant(tenant).flat_map(|(_, labels)| labels.iter()).for_each(|(name, _)| see(name)),
        }
    }

    /// Calls `see` with every value of the tenant's label `name`, some more than once.
    pub(super) fn label_values(&self, tenant: &str, name: &str, see: &mut SeeValue<'_>) {
        match &self.index {
            Some(index) => {
                let values = index.get(tenant).into_iter().flat_map(|of_tenant| of_tenant.values(name));
                values.for_each(|(value, ids)| see(value, &mut ids.iter()));
            }
            None => {
                let values = self.of_tenant(tenant).filter_map(|(id, labels)| Some((labels.get(name)?, id)));
                values.for_each(|(value, id)| see(value, &mut std::iter::once(id)));
            }
        }
    }

    fn of_tenant(&self, tenant: &str) -> impl Iterator<Item = (u32, &Labels)> {
        let of_tenant = (self.first..).zip(&self.defs).filter(move |(_, def)| &*def.tenant == tenant);
        of_tenant.map(|(id, def)| (id, &def.labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(first: u32, names: &[&str]) -> DefSegment {
        let mut segment = DefSegment::starting_at(first);
        for name in names {
            segment.push(Arc::from("t"), Labels::from_pairs([("A", "b"), (METRIC_NAME, *name)]).unwrap(), Slot(0));
        }
        segment
    }

    #[test]
    fn a_pattern_is_tried_on_the_series_of_a_metric_if_its_label_has_far_more_values() {
        let mut plain = DefSegment::starting_at(1000);
        for n in 0..100 {
            let (name, pod) = (if n % 10 == 0 { "rare" } else { "common" }, format!("pod-{n:02}"));
            let labels = Labels::from_pairs([(METRIC_NAME, name), ("pod", if n == 50 { "" } else { pod.as_str() })]);
            plain.push(Arc::from("t"), labels.unwrap(), Slot(0));
        }
        let indexed = DefSegment::merge(&[Arc::new(plain.clone())]);
        for (name, op, pattern, count, is_by_labels) in [
            ("rare", MatchOp::Regex, ".*-3.*", 1, true),
            ("rare", MatchOp::NotRegex, ".*-3.*", 9, true),
            ("rare", MatchOp::Regex, "pod-.+", 9, true),
            ("rare", MatchOp::Eq, "", 1, true),
            ("rare", MatchOp::Regex, "pod-3.*", 1, false),
            ("common", MatchOp::Regex, ".*-3.*", 9, false),
        ] {
            let matchers = [Matcher::new("pod", op, pattern).unwrap(), Matcher::equal(METRIC_NAME, name)];
            let ids = indexed.select("t", &matchers);
            assert_eq!((ids.len(), &ids), (count, &plain.select("t", &matchers)), "{matchers:?}");
            let (index, of_metric) = (&indexed.index.as_ref().unwrap()["t"], indexed.select("t", &matchers[1..]));
            assert_eq!(indexed.by_labels(index, &matchers[0], &of_metric).is_some(), is_by_labels, "{matchers:?}");
        }
    }

    #[test]
    fn only_the_series_of_a_metric_are_scanned_also_after_an_append() {
        let named = |name: &str| [Matcher::equal(METRIC_NAME, name)];
        let mut all = segment(5, &["up", "down", "", "up"]);
        assert_eq!(all.select("t", &named("up")), RoaringBitmap::from_iter([5_u32, 8]));
        assert_eq!(all.select("t", &named("")), RoaringBitmap::from_iter([7_u32]));
        assert_eq!(all.scan("other", &named("up"), &mut |id| panic!("series {id} is of another tenant")), 2);
        all.append(segment(9, &["up"]));
        assert_eq!(all.select("t", &named("up")), RoaringBitmap::from_iter([5_u32, 8, 9]));
    }
}
