//! Pages of the word filter. The granules of a section form groups, and each group has its own pages.
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use super::slices::{SLICES, may_contain, slice_of};
use crate::codec::{self, Reader, put_uvarint};
use crate::read_at::ReadAhead;
use crate::read_at::ReadAt;
use crate::rows::error::{Error, Result};
use crate::rows::granule::init;
use crate::rows::reading::{Form, Reading};
use crate::rows::region::{Region, RegionWriter};

const NAME: &str = "word filter";
/// A group ends with this many bytes of filters, because the seal holds them all.
const GROUP_BYTES: usize = 4 << 20;
/// A page has several slices of each granule if it would be smaller than this.
const PAGE_BYTES_MIN: usize = 4 << 10;

/// The pages of some granules that follow each other.
#[derive(Clone, Debug)]
pub(crate) struct PageGroup {
    /// Bytes of one slice of each granule.
    widths: Vec<u32>,
    /// Their number divides that of the slices. Base: the section.
    pages: Vec<Region>,
}

impl PageGroup {
    /// `count {count {width} count {region}}`.
    pub(crate) fn encode_all(groups: &[Self], out: &mut Vec<u8>) {
        put_uvarint(out, groups.len() as u64);
        for group in groups {
            put_uvarint(out, group.widths.len() as u64);
            group.widths.iter().for_each(|width| put_uvarint(out, u64::from(*width)));
            put_uvarint(out, group.pages.len() as u64);
            group.pages.iter().for_each(|page| page.encode(out));
        }
    }

    /// Reads the groups of a section with this many granules.
    pub(crate) fn decode_all(r: &mut Reader<'_>, granules: usize) -> std::result::Result<Vec<Self>, codec::Error> {
        let invalid = codec::Error::Invalid { what: "groups of the word filter", at: r.position() };
        let mut groups = Vec::new();
        for _ in 0..r.count(2, "word groups count")? {
            let mut group = Self { widths: Vec::new(), pages: Vec::new() };
            for _ in 0..r.count(1, "word slices count")? {
                group.widths.push(u32::try_from(r.uvarint("word slice bytes")?).unwrap_or_default());
            }
            for _ in 0..r.count(8, "word pages count")? {
                group.pages.push(Region::decode(r)?);
            }
            groups.push(group);
        }
        let has_all = groups.iter().map(|group| group.widths.len()).sum::<usize>() == granules;
        if has_all && groups.iter().all(Self::is_sound) { Ok(groups) } else { Err(invalid) }
    }

    /// Whether every slice lies inside its page.
    fn is_sound(&self) -> bool {
        let page_bytes =
            |pages: usize| self.widths.iter().map(|w| u64::from(*w)).sum::<u64>() * (SLICES / pages) as u64;
        SLICES.is_multiple_of(self.pages.len())
            && !self.widths.contains(&0)
            && self.pages.iter().all(|page| u64::from(page.raw_len) == page_bytes(self.pages.len()))
    }

    pub(crate) fn page_count(&self) -> usize {
        self.pages.len()
    }

    /// The filter of each granule of the group, whose section begins at `base`. `id` names the pages in the cache.
    pub(crate) fn filters(self, id: u64, file: Arc<dyn ReadAt>, base: u64) -> impl Iterator<Item = WordFilter> {
        let stride = self.widths.iter().map(|width| *width as usize).sum();
        let widths = self.widths.clone();
        let pages = Arc::new(Pages { id, file, base, regions: self.pages, stride, widths, crcs: OnceLock::new() });
        let mut end = 0;
        self.widths.into_iter().zip(0..).map(move |(width, number)| {
            end += width;
            WordFilter { pages: pages.clone(), number, offset: end - width, width }
        })
    }
}

#[derive(Debug)]
struct Pages {
    /// Names the pages in the cache.
    id: u64,
    file: Arc<dyn ReadAt>,
    base: u64,
    regions: Vec<Region>,
    /// Bytes of one slice of all granules.
    stride: usize,
    widths: Vec<u32>,
    /// The checksum of each granule's slices, once a compaction has asked for one.
    crcs: OnceLock<Vec<u32>>,
}

impl Pages {
    /// Checks the pages one by one, and returns the checksum of each granule's slices.
    fn read_crcs(&self) -> Result<Vec<u32>> {
        let mut hashers = vec![crc32fast::Hasher::new(); self.widths.len()];
        for region in &self.regions {
            for mut rest in region.read(&*self.file, self.base, NAME)?.chunks_exact(self.stride) {
                for (hasher, width) in hashers.iter_mut().zip(&self.widths) {
                    hasher.update(&rest[..*width as usize]);
                    rest = &rest[*width as usize..];
                }
            }
        }
        Ok(hashers.into_iter().map(crc32fast::Hasher::finalize).collect())
    }
}

/// The share of one granule in the pages of its group.
#[derive(Clone, Debug)]
pub(crate) struct WordFilter {
    pages: Arc<Pages>,
    number: u32,
    offset: u32,
    width: u32,
}

impl WordFilter {
    /// Whether a line of the granule may have a key.
    pub(crate) fn may_contain(&self, key: u64, reading: &Reading) -> Result<bool> {
        let Pages { id, file, base, regions, stride, .. } = &*self.pages;
        let (slice, slices_per_page) = (slice_of(key), SLICES / regions.len());
        let region = &regions[slice / slices_per_page];
        let page = reading.cached(*id, Form::IndexPage(slice / slices_per_page), || {
            let _held = reading.memory.charge(u64::from(region.raw_len))?;
            Ok((region.read(&**file, *base, NAME)?, region.raw_len as usize))
        })?;
        let start = slice % slices_per_page * stride + self.offset as usize;
        Ok(may_contain(&page[start..][..self.width as usize], key))
    }

    /// Names the pages of its group.
    pub(crate) fn group(&self) -> u64 {
        self.pages.id
    }

    /// Announces the pages that have some keys.
    pub(crate) fn announce(&self, keys: impl Iterator<Item = u64>, ahead: &mut ReadAhead) {
        let Pages { file, base, regions, .. } = &*self.pages;
        let numbers: BTreeSet<usize> = keys.map(|key| slice_of(key) / (SLICES / regions.len())).collect();
        numbers.into_iter().for_each(|number| ahead.add(file, regions[number].range(*base)));
    }

    /// The granule's slices, one after the other. They are read singly, because a compaction cannot hold the pages of
    /// all its inputs.
    pub(crate) fn slices(&self) -> Result<Vec<u8>> {
        let Pages { file, base, regions, stride, crcs, .. } = &*self.pages;
        let crc = init(crcs, || self.pages.read_crcs())?[self.number as usize];
        let per_page = SLICES / regions.len();
        let mut slices = vec![0; self.width as usize * SLICES];
        for (slice, out) in slices.chunks_exact_mut(self.width as usize).enumerate() {
            let at = base + regions[slice / per_page].at + (slice % per_page * stride) as u64 + u64::from(self.offset);
            file.read_exact_at(out, at).map_err(|source| Error::Read { region: NAME, at, source })?;
        }
        if crc32fast::hash(&slices) != crc {
            return Err(Error::Checksum { region: NAME, at: base + regions[0].at });
        }
        Ok(slices)
    }

    pub(crate) fn stored_bytes(&self) -> u64 {
        u64::from(self.width) * SLICES as u64
    }
}

/// Collects the filters of a section's granules, and writes them as pages.
#[derive(Debug, Default)]
pub(crate) struct PageWriter {
    filters: Vec<Vec<u8>>,
    bytes: usize,
    pub(crate) groups: Vec<PageGroup>,
}

impl PageWriter {
    /// Takes the slices of the next granule. Appends pages to `out` if the group is full. `out` will lie at `offset` in
    /// the section.
    pub(crate) fn add(&mut self, slices: Vec<u8>, out: &mut Vec<u8>, offset: u64) {
        self.bytes += slices.len();
        self.filters.push(slices);
        if self.bytes >= GROUP_BYTES {
            out.extend(self.end_group(offset + out.len() as u64));
        }
    }

    /// Returns the pages of the granules that have none yet. They will lie at `offset` in the section.
    pub(crate) fn end_group(&mut self, offset: u64) -> Vec<u8> {
        if self.filters.is_empty() {
            return Vec::new();
        }
        let filters = std::mem::take(&mut self.filters);
        let page_count = 1 << (std::mem::take(&mut self.bytes) / PAGE_BYTES_MIN).clamp(1, SLICES).ilog2();
        let mut writer = RegionWriter::new(0);
        let (mut pages, mut page) = (Vec::new(), Vec::new());
        for slice in 0..SLICES {
            for filter in &filters {
                let width = filter.len() / SLICES;
                page.extend_from_slice(&filter[slice * width..][..width]);
            }
            if (slice + 1).is_multiple_of(SLICES / page_count) {
                let region = writer.put_raw(&page);
                pages.push(Region { at: offset + region.at, ..region });
                page.clear();
            }
        }
        self.groups.push(PageGroup { widths: filters.iter().map(|f| (f.len() / SLICES) as u32).collect(), pages });
        writer.out
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    /// A section with filters of these widths. Granule `n` has all bits of slice `n` set, and no others.
    fn section(widths: &[usize]) -> (Vec<u8>, Bytes) {
        let (mut writer, mut file) = (PageWriter::default(), Vec::new());
        for (n, width) in widths.iter().enumerate() {
            let mut slices = vec![0; width * SLICES];
            slices[n * width..][..*width].fill(0xff);
            let mut granule = vec![7; 10];
            writer.add(slices, &mut granule, file.len() as u64);
            file.extend(granule);
        }
        file.extend(writer.end_group(file.len() as u64));
        let mut directory = Vec::new();
        PageGroup::encode_all(&writer.groups, &mut directory);
        (directory, Bytes::from(file))
    }

    /// For each granule, the slices in which a key passes.
    fn passing(groups: Vec<PageGroup>, file: &Bytes) -> Result<Vec<Vec<u64>>> {
        let filters = groups.into_iter().flat_map(|group| group.filters(0, Arc::new(file.clone()), 0));
        let of_filter = |filter: WordFilter| {
            let test = |slice: u64| Ok(filter.may_contain(slice << 58, &Reading::default())?.then_some(slice));
            (0..SLICES as u64).map(test).filter_map(Result::transpose).collect()
        };
        filters.map(of_filter).collect()
    }

    #[test]
    fn each_granule_finds_its_slices_in_groups_of_any_size() {
        for (widths, pages) in
            [(vec![1, 3], vec![1]), (vec![300, 1, 40], vec![4]), (vec![9, 70_000, 200, 5], vec![64, 2])]
        {
            let (directory, file) = section(&widths);
            let groups = PageGroup::decode_all(&mut Reader::new(&directory), widths.len()).unwrap();
            assert_eq!(groups.iter().map(|group| group.pages.len()).collect::<Vec<_>>(), pages);
            let filters = groups.iter().flat_map(|group| group.clone().filters(0, Arc::new(file.clone()), 0));
            for (n, (filter, width)) in filters.zip(&widths).enumerate() {
                let slices = (0..SLICES).flat_map(|slice| vec![if slice == n { 0xff } else { 0u8 }; *width]);
                assert!(slices.eq(filter.slices().unwrap()));
            }
            assert_eq!(passing(groups, &file).unwrap(), (0..widths.len() as u64).map(|n| vec![n]).collect::<Vec<_>>());
        }
    }

    proptest! {
        #[test]
        fn garbage_never_panics(changes in prop::collection::vec((any::<prop::sample::Index>(), 0..6u8), 1..3)) {
            let (mut directory, file) = section(&[1, 3]);
            changes.into_iter().for_each(|(at, byte)| *at.get_mut(&mut directory) = byte);
            if let Ok(groups) = PageGroup::decode_all(&mut Reader::new(&directory), 2) {
                drop(passing(groups, &file));
            }
        }
    }
}
