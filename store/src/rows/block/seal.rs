//! Writes the rows of a sealed head as one block file, a granule at a time.
use std::collections::{BTreeSet, HashSet};
use std::io::{self, Write};
use std::sync::Arc;

use hashbrown::HashMap;

use super::digest::Digest;
use super::footer::{Footer, SectionEntry, encode_header, encode_trailer};
use super::section::{Directory, encode_labels, encode_streams};
use super::{Block, BlockSummary};
use crate::facts::{CompactedFacts, SealedFacts};
use crate::limits::Cutoffs;
use crate::model::Signal;
use crate::rows::config::HeadConfig;
use crate::rows::error::Error;
use crate::rows::format::Version;
use crate::rows::granule::GranuleMeta;
use crate::rows::head::HeadView;
use crate::rows::label_index::LabelIndex;
use crate::rows::piece::{ClosedPiece, Source};
use crate::rows::region::{REGION_RAW_BYTES_MAX, Region, RegionWriter};
use crate::rows::removal::{Judge, Removal};
use crate::rows::spans::{IndexEntry, add_derived, encode_pages};
use crate::rows::stream::{StreamInfo, StreamRef, address};
use crate::rows::stream_table::{Segment, StreamTable};
use crate::rows::words::PageWriter;
use crate::rows::write::{GranuleLimits, scan_everything, write_granules};

/// zstd level of the directories of a block; they are small.
const TABLE_LEVEL: i32 = 9;

/// Writes the rows of `view` as one block. Holds one granule and the open pieces of the merge in memory. The caller syncs.
pub fn seal(view: &HeadView, out: &mut impl Write) -> io::Result<BlockSummary> {
    Ok(seal_counted(view, out)?.0)
}

/// As [`seal`], and what became of each tenant's rows.
pub fn seal_counted(view: &HeadView, out: &mut impl Write) -> io::Result<(BlockSummary, Vec<SealedFacts>)> {
    let mut writer = Sealer::begin(view.signal, view.version, &view.config, out)?;
    let mut counts = Vec::new();
    for tenant in view.tenants() {
        let (facts, dropped) =
            writer.section(&tenant, i64::MIN, view.sources(&tenant), &mut Judge::idle(), &mut |_| Ok(()))?;
        let folded = view.dropped(&tenant) + dropped;
        counts.push(SealedFacts { tenant, facts, folded });
    }
    Ok((writer.finish()?, counts))
}

/// Writes the rows of `blocks` of one signal, which come in log order, into one block, without repeated rows and without those
/// before their tenant's cut-off. What became of each tenant's rows; a tenant that is left without any has no section.
///
/// Holds one granule and the open pieces of the merge in memory, and the streams of one tenant. `progress` is told of bytes
/// that were decompressed; an error of it ends the work.
pub fn compact(
    signal: Signal,
    config: &HeadConfig,
    blocks: &[Arc<Block>],
    cutoffs: &Cutoffs,
    progress: &mut dyn FnMut(u64) -> io::Result<()>,
    out: &mut impl Write,
) -> io::Result<(BlockSummary, Vec<CompactedFacts>)> {
    compact_without(signal, config, blocks, (cutoffs, &mut Removal::default()), progress, out)
}

/// Merges blocks like [`compact`], and leaves out the log lines of a removal.
pub fn compact_without(
    signal: Signal,
    config: &HeadConfig,
    blocks: &[Arc<Block>],
    (cutoffs, removal): (&Cutoffs, &mut Removal),
    progress: &mut dyn FnMut(u64) -> io::Result<()>,
    out: &mut impl Write,
) -> io::Result<(BlockSummary, Vec<CompactedFacts>)> {
    // The inputs decide, and not the shard's level: replicas carry a compaction out at different levels, and their
    // digests must agree.
    let version = blocks.iter().map(|block| block.version).max().unwrap_or_default();
    let mut writer = Sealer::begin(signal, version, config, out)?;
    let tenants: BTreeSet<&str> = blocks.iter().flat_map(|block| block.tenants()).collect();
    let mut counts = Vec::new();
    for tenant in tenants {
        let cutoff_ns = cutoffs.of(tenant);
        let (mut facts, mut sources) = (CompactedFacts::of(&Arc::from(tenant)), Vec::new());
        let mut rows = 0;
        for block in blocks {
            let Some(entry) = block.footer.sections.iter().find(|s| s.tenant == tenant) else { continue };
            if entry.max_ns < cutoff_ns {
                facts.expired += entry.rows;
            } else {
                rows += entry.rows;
                sources.extend(block.source(tenant)?.map(|source| (block.name(), source)));
            }
        }
        if rows > 0 {
            let mut judge = Judge::new(removal, tenant, &sources);
            let sources = sources.into_iter().map(|(_, source)| source).collect();
            let (kept, repeated) = writer.section(&facts.tenant, cutoff_ns, sources, &mut judge, progress)?;
            (facts.facts, facts.folded, facts.deleted) = (kept, repeated, judge.deleted);
            facts.moved = judge.moved;
            facts.expired += rows.saturating_sub(kept + repeated + judge.deleted + judge.moved);
        }
        counts.push(facts);
    }
    Ok((writer.finish()?, counts))
}

struct Sealer<'a, W: Write> {
    out: &'a mut W,
    signal: Signal,
    limits: GranuleLimits,
    at: u64,
    digest: Digest,
    footer: Footer,
}

impl<'a, W: Write> Sealer<'a, W> {
    fn begin(signal: Signal, version: Version, config: &HeadConfig, out: &'a mut W) -> io::Result<Self> {
        let limits = GranuleLimits::of_block(config, version);
        let mut writer = Self { out, signal, limits, at: 0, digest: Digest::new(version), footer: Footer::default() };
        writer.write(&encode_header(signal, version))?;
        Ok(writer)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.out.write_all(bytes)?;
        self.at += bytes.len() as u64;
        Ok(())
    }

    /// Rows that were written, and repeated ones that were left out. Without rows nothing is written.
    fn section(
        &mut self,
        tenant: &Arc<str>,
        cutoff_ns: i64,
        sources: Vec<Source>,
        judge: &mut Judge<'_>,
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> io::Result<(u64, u64)> {
        let survivors = judge.survivors((tenant, cutoff_ns), self.limits.version, &sources, progress)?;
        let (streams, numbers) =
            number_streams(&sources, |key| survivors.as_ref().is_none_or(|keys| keys.contains(key)));
        let section_at = self.at;
        let mut granules: Vec<(u64, GranuleMeta)> = Vec::new();
        let version = self.limits.version;
        let has_traces = self.signal == Signal::Traces && version == Version::Second;
        let mut table = StreamTable::default();
        table.push(Arc::new(Segment::with_index(tenant, streams.clone(), LabelIndex::default())));
        let table = Arc::new(table);
        let mut traces = Vec::new();
        let mut words = PageWriter::default();
        let digest = &mut self.digest;
        let (out, at) = (&mut self.out, &mut self.at);
        let dropped = write_granules(
            self.signal,
            scan_everything(self.signal, version, tenant, cutoff_ns, sources)?,
            self.limits,
            &|piece, row| numbers.get(&address(piece.stream(row))).copied().unwrap_or_default(),
            &mut |row| if judge.keeps(row)? { digest.add(tenant, row).map(|()| true) } else { Ok(false) },
            &mut |mut meta, mut bytes| {
                if has_traces {
                    let found = add_derived(&mut meta, &mut bytes, &table)?.traces;
                    traces.extend(found.iter().map(|trace| IndexEntry::new(&trace.id, granules.len())));
                }
                if let Some(regions) = &mut meta.of_lines {
                    words.add(std::mem::take(&mut regions.word_slices), &mut bytes, *at - section_at);
                }
                let failed = |at| move |source| Error::Read { region: "block file", at, source };
                out.write_all(&bytes).map_err(failed(*at))?;
                granules.push((*at - section_at, meta));
                *at += bytes.len() as u64;
                progress(bytes.len() as u64).map_err(failed(*at))
            },
        )?;
        self.digest.end_tenant();
        if granules.is_empty() {
            return Ok((0, dropped));
        }
        let mut index = LabelIndex::default();
        streams.iter().enumerate().for_each(|(i, s)| index.insert(i as u32, s));
        let pages = has_traces.then(|| self.trace_index(section_at, traces)).transpose()?;
        self.write(&words.end_group(self.at - section_at))?;
        let words = Some(words.groups).filter(|groups| !groups.is_empty());
        let entry = SectionEntry {
            tenant: tenant.to_string(),
            at: section_at,
            len: 0,
            rows: granules.iter().map(|(_, g)| u64::from(g.rows)).sum(),
            streams_len: streams.len() as u32,
            series: granules.iter().flat_map(|(_, g)| g.spans.iter().map(|s| s.stream)).collect::<HashSet<_>>().len()
                as u32,
            min_ns: granules.iter().map(|(_, g)| g.min_ns).min().unwrap_or_default(),
            max_ns: granules.iter().map(|(_, g)| g.max_ns).max().unwrap_or_default(),
            streams: self.region(section_at, &encode_streams(&streams))?,
            labels: self.region(section_at, &encode_labels(&index)?)?,
            granules: self.region(section_at, &Directory { granules, pages, words }.encode())?,
        };
        let rows = entry.rows;
        self.footer.sections.push(SectionEntry { len: self.at - section_at, ..entry });
        Ok((rows, dropped))
    }

    /// Writes the pages of a section's trace index. They stay raw, because hashes do not compress.
    fn trace_index(&mut self, base: u64, mut entries: Vec<IndexEntry>) -> io::Result<Vec<(u64, Region)>> {
        entries.sort_unstable();
        entries.dedup();
        let mut writer = RegionWriter::new(TABLE_LEVEL);
        let mut pages = Vec::new();
        for (first_key, raw) in encode_pages(&entries) {
            pages.push((first_key, Region { at: self.at - base, ..writer.put_raw(&raw) }));
            self.write(&std::mem::take(&mut writer.out))?;
        }
        Ok(pages)
    }

    fn region(&mut self, base: u64, raw: &[u8]) -> io::Result<Region> {
        if raw.len() as u64 > REGION_RAW_BYTES_MAX {
            return Err(io::Error::other(format!("a table of {} bytes is too large for the format", raw.len())));
        }
        let mut packed = RegionWriter::new(TABLE_LEVEL);
        let region = Region { at: self.at - base, ..packed.put(raw) };
        self.write(&packed.out)?;
        Ok(region)
    }

    fn finish(mut self) -> io::Result<BlockSummary> {
        self.footer.digest = self.digest.finish();
        let footer = self.region(0, &self.footer.encode())?;
        self.write(&encode_trailer(&footer))?;
        self.out.flush()?;
        Ok(BlockSummary::of(&self.footer, self.at))
    }
}

/// Streams that have rows, repeated ones included, and that stay, by key, and the number of each source's streams among them.
fn number_streams(sources: &[Source], stays: impl Fn(&[u8]) -> bool) -> (Vec<Arc<StreamInfo>>, HashMap<usize, u32>) {
    let mut found: Vec<Arc<StreamInfo>> = Vec::new();
    for source in sources {
        let mut used = vec![false; source.streams.len() as usize];
        for piece in source.pieces.iter() {
            match piece {
                ClosedPiece::Granule(granule) => granule.meta.spans.iter().for_each(|s| used[s.stream as usize] = true),
                ClosedPiece::Tail(batch) => {
                    (0..batch.len() as u32).for_each(|row| used[batch.stream_ref(row) as usize] = true);
                }
            }
        }
        let refs = (0..source.streams.len()).filter(|&r| used[r as usize]);
        found.extend(refs.filter_map(|r| source.streams.get(StreamRef(r)).cloned()));
    }
    found.retain(|stream| stays(stream.key()));
    found.sort_by(|a, b| a.key().cmp(b.key()));
    let (mut streams, mut numbers): (Vec<Arc<StreamInfo>>, HashMap<usize, u32>) = (Vec::new(), HashMap::new());
    for stream in found {
        if streams.last().is_none_or(|last| last.key() != stream.key()) {
            streams.push(stream.clone());
        }
        numbers.insert(address(&stream), streams.len() as u32 - 1);
    }
    (streams, numbers)
}
