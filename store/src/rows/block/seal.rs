//! Writes the rows of a sealed head as one block file, a granule at a time.
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Arc;

use hashbrown::HashMap;
use roaring::RoaringBitmap;

use super::digest::Digest;
use super::directory::{DirectoryWriter, TracePages, encode_trace_pages};
use super::footer::{Footer, SectionEntry, encode_header, encode_trailer};
use super::labels::{LabelPage, cut_labels, encode_labels};
use super::streams::{StreamPage, encode_streams};
use super::stripe::Stripe;
use super::{Block, BlockSummary};
use crate::facts::{CompactedFacts, SealedFacts};
use crate::index::LabelIndex;
use crate::limits::Cutoffs;
use crate::model::Signal;
use crate::rows::config::HeadConfig;
use crate::rows::error::Error;
use crate::rows::format::Version;
use crate::rows::head::HeadView;
use crate::rows::piece::{ClosedPiece, Source};
use crate::rows::region::{REGION_RAW_BYTES_MAX, Region, RegionWriter};
use crate::rows::removal::{Judge, Removal};
use crate::rows::spans::{IndexEntry, add_derived, encode_pages};
use crate::rows::stream::{StreamInfo, StreamRef, address};
use crate::rows::stream_table::StreamTable;
use crate::rows::words::{PageGroup, PageWriter};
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

/// Merges blocks like [`compact`], and leaves out the rows of a removal.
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
            if cutoffs.is_closed(tenant) {
                facts.deleted += entry.rows;
            } else if entry.max_ns < cutoff_ns {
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
    /// Raw bytes of a page of a table. Before version 3, a table is one page.
    page_bytes: usize,
    tables: RegionWriter,
    at: u64,
    digest: Digest,
    footer: Footer,
}

impl<'a, W: Write> Sealer<'a, W> {
    fn begin(signal: Signal, version: Version, config: &HeadConfig, out: &'a mut W) -> io::Result<Self> {
        let limits = GranuleLimits::of_block(config, version);
        let page_bytes = if version >= Version::Third { config.page_bytes.max(1) } else { usize::MAX };
        let (tables, digest) = (RegionWriter::new(TABLE_LEVEL), Digest::new(version));
        let mut writer = Self { out, signal, limits, page_bytes, tables, at: 0, digest, footer: Footer::default() };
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
        let version = self.limits.version;
        let survivors = judge.survivors((tenant, cutoff_ns), (self.signal, version), &sources, progress)?;
        let stays = |key: &[u8]| survivors.as_ref().is_none_or(|keys| keys.contains(key));
        let (streams, numbers) =
            number_streams(&sources, stays, self.signal == Signal::Traces && version >= Version::Third);
        let section_at = self.at;
        let (mut directory, mut used) = (DirectoryWriter::default(), RoaringBitmap::new());
        let has_traces = self.signal == Signal::Traces && version >= Version::Second;
        let table = Arc::new(StreamTable::picked(streams.len() as u32, (0..).zip(streams.iter().cloned()).collect()));
        let mut traces = Vec::new();
        let mut words = PageWriter::default();
        let mut stripe = Stripe::default();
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
                    let number = directory.granules.len() + stripe.granules_count();
                    traces.extend(found.iter().map(|trace| IndexEntry::new(&trace.id, number)));
                }
                if let Some(regions) = &mut meta.of_lines {
                    words.add(std::mem::take(&mut regions.word_slices), &mut bytes, *at - section_at);
                }
                used.extend(meta.spans.iter().map(|span| span.stream));
                match has_traces && version >= Version::Third {
                    true => stripe.add(*at - section_at, meta, &mut bytes, &mut directory),
                    false => directory.push(*at - section_at, &meta),
                }
                let failed = |at| move |source| Error::Read { region: "block file", at, source };
                out.write_all(&bytes).map_err(failed(*at))?;
                *at += bytes.len() as u64;
                progress(bytes.len() as u64).map_err(failed(*at))
            },
        )?;
        self.digest.end_tenant();
        self.write(&stripe.end(self.at - section_at, &mut directory))?;
        if directory.granules.is_empty() {
            return Ok((0, dropped));
        }
        let trace_pages = has_traces.then(|| self.trace_index(section_at, traces)).transpose()?;
        self.write(&words.end_group(self.at - section_at))?;
        let outlines = || directory.granules.iter().map(|(outline, _)| outline);
        let (stream_table, stream_bytes) = self.stream_table(section_at, &streams)?;
        let entry = SectionEntry {
            tenant: tenant.to_string(),
            at: section_at,
            len: 0,
            rows: outlines().map(|outline| u64::from(outline.rows)).sum(),
            streams_len: streams.len() as u32,
            series: used.len() as u32,
            min_ns: outlines().map(|outline| outline.min_ns).min().unwrap_or_default(),
            max_ns: outlines().map(|outline| outline.max_ns).max().unwrap_or_default(),
            end_ns: outlines().map(|outline| outline.end_ns).max().unwrap_or_default().into(),
            stream_bytes,
            directory_bytes: directory.entries.len() as u64,
            streams: stream_table,
            labels: self.index_table(section_at, &streams, trace_pages.as_ref())?,
            granules: self.directory(section_at, &directory, trace_pages.as_ref(), &words.groups)?,
        };
        let rows = entry.rows;
        self.footer.sections.push(SectionEntry { len: self.at - section_at, ..entry });
        Ok((rows, dropped))
    }

    fn has_pages(&self) -> bool {
        self.limits.version >= Version::Third
    }

    /// Writes the table of streams. Returns the raw bytes of its pages, too.
    fn stream_table(&mut self, base: u64, streams: &[Arc<StreamInfo>]) -> io::Result<(Region, u64)> {
        let (mut pages, mut first) = (Vec::new(), 0);
        for (count, raw) in encode_streams(streams, self.page_bytes) {
            pages.push(StreamPage { first, count, region: self.region(base, &raw)? });
            first += count;
        }
        let bytes = pages.iter().map(|page| u64::from(page.region.raw_len)).sum();
        match pages[..] {
            [only] if !self.has_pages() => Ok((only.region, bytes)),
            _ => Ok((self.region(base, &StreamPage::encode_all(&pages))?, bytes)),
        }
    }

    /// Writes the label index. From version 3 on, spans have the list of the pages of their index in its place.
    fn index_table(
        &mut self,
        base: u64,
        streams: &[Arc<StreamInfo>],
        traces: Option<&TracePages>,
    ) -> io::Result<Region> {
        if let Some(pages) = traces.filter(|_| self.has_pages()) {
            let mut raw = Vec::new();
            encode_trace_pages(pages, &mut raw);
            return self.region(base, &raw);
        }
        let mut index = LabelIndex::default();
        streams.iter().zip(0..).for_each(|(stream, number)| index.insert(number, stream.label_bytes()));
        let mut cut = cut_labels(&index, self.page_bytes);
        if !self.has_pages() {
            return self.region(base, &encode_labels(&cut.next().unwrap_or_default())?);
        }
        let mut pages = Vec::new();
        for entries in cut {
            let (name, value) = (entries[0].0.to_owned(), entries[0].1.to_owned());
            pages.push(LabelPage { name, value, region: self.region(base, &encode_labels(&entries)?)? });
        }
        self.region(base, &LabelPage::encode_all(&pages))
    }

    fn directory(
        &mut self,
        base: u64,
        directory: &DirectoryWriter,
        traces: Option<&TracePages>,
        words: &[PageGroup],
    ) -> io::Result<Region> {
        let mut raw = match self.has_pages() {
            true => directory.paged(self.page_bytes, |page| self.region(base, page))?,
            false => directory.whole(),
        };
        if let Some(pages) = traces.filter(|_| !self.has_pages()) {
            encode_trace_pages(pages, &mut raw);
        }
        if !words.is_empty() {
            PageGroup::encode_all(words, &mut raw);
        }
        self.region(base, &raw)
    }

    /// Writes the pages of a section's trace index. They stay raw, because hashes do not compress.
    fn trace_index(&mut self, base: u64, mut entries: Vec<IndexEntry>) -> io::Result<TracePages> {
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
        let region = Region { at: self.at - base, ..self.tables.put(raw) };
        let packed = std::mem::take(&mut self.tables.out);
        self.write(&packed)?;
        Ok(region)
    }

    fn finish(mut self) -> io::Result<BlockSummary> {
        self.footer.digest = self.digest.finish();
        let footer = self.region(0, &self.footer.encode(self.limits.version))?;
        self.write(&encode_trailer(&footer))?;
        self.out.flush()?;
        Ok(BlockSummary::of(&self.footer, self.at))
    }
}

/// Streams that have rows, repeated ones included, and that stay, and the number of each source's streams among them.
///
/// They are sorted by key, or first by their earliest time. Then a granule of spans finds its streams in few pages.
fn number_streams(
    sources: &[Source],
    stays: impl Fn(&[u8]) -> bool,
    is_by_time: bool,
) -> (Vec<Arc<StreamInfo>>, HashMap<usize, u32>) {
    let mut found: Vec<(i64, &Arc<StreamInfo>)> = Vec::new();
    for source in sources {
        let mut earliest: Vec<Option<i64>> = vec![None; source.streams.len() as usize];
        let mut see = |stream: u32, time_ns: i64| {
            let known = &mut earliest[stream as usize];
            *known = Some(known.map_or(time_ns, |known| known.min(time_ns)));
        };
        for piece in source.pieces.iter() {
            match piece {
                ClosedPiece::Granule(granule) => granule.meta.spans.iter().for_each(|s| see(s.stream, s.min_ns)),
                ClosedPiece::Tail(batch) => {
                    (0..batch.len() as u32).for_each(|row| see(batch.stream_ref(row), batch.time_ns(row)));
                }
            }
        }
        let used = earliest.into_iter().zip(0..);
        found.extend(used.filter_map(|(time_ns, at)| Some((time_ns?, source.streams.get(StreamRef(at))?))));
    }
    found.retain(|(_, stream)| stays(stream.key()));
    found.sort_by(|a, b| (a.1.key(), a.0).cmp(&(b.1.key(), b.0)));
    let mut copies: Vec<_> = found.chunk_by(|a, b| a.1.key() == b.1.key()).collect();
    if is_by_time {
        // By the hour, because neighbours by key compress best.
        copies.sort_by_key(|copies| copies[0].0.div_euclid(3600 * 1_000_000_000));
    }
    let numbered = copies.iter().zip(0..);
    let numbers = numbered.flat_map(|(copies, number)| copies.iter().map(move |(_, stream)| (address(stream), number)));
    (copies.iter().map(|copies| copies[0].1.clone()).collect(), numbers.collect())
}
