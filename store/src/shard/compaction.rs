//! Compactions: entries of the log that name blocks which become one, and the work that they ask for.
//!
//! A compaction is applied by noting it down. It is carried out on the pool once every seal before it is on disk, in two
//! steps: the merge, beside everything else, into a directory of its own; then the swap, a new manifest. What is noted and
//! not yet carried out is in the manifest, so that the log may be forgotten meanwhile; and a compaction that is applied
//! again after a crash finds its inputs gone and is void.
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use crate::codec::{Error, Reader, put_uvarint};
use crate::facts::{CompactRequest, CompactedFacts};
use crate::faults::{self, Operation};
use crate::level::Level;
use crate::limits::{Cutoffs, HiddenLines, Limits, LineTombstone, Tombstone};
use crate::lost::{Loss, LossReason};
use crate::model::Signal;
use crate::shard::blocks::{BlockOpener, OpenBlocks};
use crate::shard::files::{BLOCKS_DIR, FileError, io_error, sync_dir, write_manifest};
use crate::shard::offer::Offer;
use crate::shard::seal::Checked;
use crate::shard::{BlockEntry, Manifest, entry_of};
use crate::slots::Share;
use crate::{rows, tsdb};

/// Directory of blocks that are being merged, in a replica's directory.
pub const MERGES_DIR: &str = "merges";
/// Decoded index pieces of the inputs of one merge.
const MERGE_CACHE_BYTES: usize = 8 << 20;

/// A compaction of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Its log index.
    pub index: u64,
    pub request: CompactRequest,
    /// As they were at its position: what is older is left out.
    pub cutoffs: Arc<Cutoffs>,
    /// The same for deleted lines or traces, and for lines that a rule for their stream has expired.
    pub lines: HiddenLines,
    /// The same for facts of other shards.
    pub share: Option<Arc<Share>>,
    /// The facts of inputs that are dropped without being read. Such a compaction makes no block.
    pub loss: Option<Loss>,
}

impl Compaction {
    /// File of the new block; the same on every replica.
    pub fn output(&self) -> String {
        format!("c{:012}-{}.trnb", self.index, self.request.signal.as_str())
    }

    /// `index request cutoffs`.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.index);
        self.request.encode(out);
        self.cutoffs.encode(out);
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let (index, request) = (r.uvarint("compaction index")?, CompactRequest::decode(r)?);
        Ok(Self {
            index,
            request,
            cutoffs: Arc::new(Cutoffs::decode(r)?),
            lines: HiddenLines::default(),
            share: None,
            loss: None,
        })
    }

    /// Whether it can still be carried out, now or once those `before` it have been.
    fn is_possible(&self, before: &[Compaction], manifest: &Manifest) -> bool {
        let Self { request: CompactRequest { signal, inputs, .. }, .. } = self;
        let of_signal = |file: &str| entry_of(manifest, file).is_some_and(|entry| entry.signal == *signal);
        let is_made = |file: &str| before.iter().any(|c| c.request.signal == *signal && c.output() == file);
        let is_taken = |file: &str| before.iter().any(|c| c.request.inputs.iter().any(|input| input == file));
        entry_of(manifest, &self.output()).is_none()
            && inputs
                .iter()
                .enumerate()
                .all(|(at, file)| (of_signal(file) || is_made(file)) && !is_taken(file) && !inputs[..at].contains(file))
    }

    /// Whether all inputs are there.
    pub fn is_ready(&self, manifest: &Manifest) -> bool {
        self.request.inputs.iter().all(|file| entry_of(manifest, file).is_some())
    }

    /// Drops those of `pending` that are done or void. Every seal before the last of them must be in the manifest: then it
    /// is the same on every replica which ones are void, whatever of the others is done already.
    pub fn settle(pending: &mut Vec<Compaction>, manifest: &Manifest) {
        let mut possible: Vec<Compaction> = Vec::with_capacity(pending.len());
        for compaction in pending.drain(..) {
            if compaction.is_possible(&possible, manifest) {
                possible.push(compaction);
            }
        }
        *pending = possible;
    }
}

/// Files of the blocks that compactions make of `file`, directly or after others, in log order.
pub fn descendants(pending: &[Compaction], file: &str) -> Vec<String> {
    let mut files = vec![file.to_owned()];
    for compaction in pending {
        if compaction.request.inputs.iter().any(|input| files.contains(input)) {
            files.push(compaction.output());
        }
    }
    files.split_off(1)
}

/// Puts in a block that another replica has compacted, when an input of it is lost here: `from` is renamed to its file. What is
/// left out of its inputs counts as folded, whatever the reason, since the inputs cannot be counted any more.
pub fn adopt(
    dir: &Path,
    before: &Manifest,
    pending: &[Compaction],
    output: &BlockEntry,
    from: &Path,
    opener: &BlockOpener,
) -> Result<Swapped, FileError> {
    let path = dir.join(BLOCKS_DIR).join(&*output.local_file());
    let refused = |reason: &str| FileError::Mismatch { path: path.display().to_string(), reason: reason.into() };
    let (mut leaves, mut done) = (vec![output.file.clone()], Vec::new());
    for compaction in pending.iter().rev() {
        if let Some(at) = leaves.iter().position(|file| *file == compaction.output()) {
            leaves.remove(at);
            leaves.extend(compaction.request.inputs.iter().cloned());
            done.push(compaction.index);
        }
    }
    if done.is_empty() || !leaves.iter().all(|file| entry_of(before, file).is_some_and(|e| e.signal == output.signal)) {
        return Err(refused("no compaction makes it of the blocks that are here"));
    }
    fs::rename(from, &path).map_err(io_error("rename to", &path))?;
    sync_dir(&dir.join(BLOCKS_DIR))?;
    let mut manifest = before.clone();
    manifest.put(&leaves, Some(output.clone()));
    manifest.pending.retain(|c| !done.contains(&c.index));
    // Fails while another block of the signal is lost, too: that one is healed first.
    let of_signal: Vec<BlockEntry> = manifest.blocks.iter().filter(|b| b.signal == output.signal).cloned().collect();
    manifest.ledger.recount_sealed(output.signal, &opener.open_sound(dir, &of_signal)?);
    let added = opener.open_sound(dir, std::slice::from_ref(output))?;
    manifest.forget_unneeded();
    write_manifest(dir, &manifest)?;
    Ok(Swapped { manifest, signal: output.signal, added, removed: leaves })
}

/// Merges of metrics write rollups from this window on.
const ROLLUPS_WINDOW_MS: u64 = 24 * 3_600_000;

/// A merge to be done on the pool: what it needs of a replica.
#[derive(Debug)]
pub struct CompactJob {
    pub compaction: Compaction,
    /// Blocks to merge, in log order.
    inputs: Vec<BlockEntry>,
    limits: Limits,
    opener: BlockOpener,
    rows: rows::HeadConfig,
    line_tests: rows::CompileLineTest,
    has_rollups: bool,
}

/// A merge that is done: its file waits to be put in.
#[derive(Debug)]
pub struct Compacted {
    pub compaction: Compaction,
    pub inputs: Vec<BlockEntry>,
    /// The new block; `None` when nothing was left.
    pub output: Option<BlockEntry>,
    pub facts: Vec<CompactedFacts>,
}

/// A compaction that is on disk.
#[derive(Debug)]
pub struct Swapped {
    pub manifest: Manifest,
    pub signal: Signal,
    pub added: OpenBlocks,
    /// Files that the manifest does not name any more.
    pub removed: Vec<String>,
}

impl CompactJob {
    /// `manifest` must have all inputs ([`Compaction::is_ready`]) and every seal before the compaction.
    pub fn new(compaction: &Compaction, manifest: &Manifest, config: &super::ShardConfig) -> Self {
        let is_input = |entry: &&BlockEntry| compaction.request.inputs.contains(&entry.file);
        let tombstones: Vec<Arc<Tombstone>> =
            manifest.limits.tombstones.iter().filter(|t| t.index < compaction.index).cloned().collect();
        Self {
            compaction: compaction.clone(),
            inputs: manifest.blocks.iter().filter(is_input).cloned().collect(),
            limits: Limits {
                cutoffs: compaction.cutoffs.clone(),
                tombstones,
                frozen: Vec::new(),
                share: compaction.share.clone(),
            },
            opener: config.opener(),
            rows: config.rows.clone(),
            line_tests: config.line_tests,
            has_rollups: manifest.level >= Level::THIRD && compaction.request.window_ms >= ROLLUPS_WINDOW_MS,
        }
    }

    /// Bytes of the inputs.
    pub fn bytes(&self) -> u64 {
        self.inputs.iter().map(|entry| entry.bytes).sum()
    }

    /// Estimates whether the merge copies more than two thirds of its facts. It is then cheaper than [`Self::accept`].
    pub fn copies_most(&self) -> bool {
        let encoded = |input: &BlockEntry| {
            // Granules of two inputs meet within each stream of log lines, and at both ends of a block of spans.
            let granules = match input.signal {
                Signal::Metrics => 0,
                _ if self.compaction.share.as_ref().is_some_and(|share| share.concerns(input.made_at)) => u64::MAX,
                Signal::Logs => input.series,
                Signal::Traces => 2,
            };
            input.facts.min(granules.saturating_mul(self.rows.granule_rows_max as u64))
        };
        self.inputs.iter().map(encoded).sum::<u64>() <= self.inputs.iter().map(|input| input.facts).sum::<u64>() / 3
    }

    /// Estimate of the memory that the merge takes.
    pub fn memory_bytes(&self) -> u64 {
        /// Labels, postings and chunk references of a series in one input.
        const SERIES_BYTES: u64 = 400;
        /// A span's part of the trace index, and of the table of traces that lie in several granules.
        const SPAN_BYTES: u64 = 8;
        /// Granules that a merge of spans opens early, or holds for a batch.
        const SPAN_GRANULES: u64 = 48;
        let granule_bytes = self.rows.granule_bytes_max as u64;
        let of_input = |entry: &BlockEntry| {
            // An open granule is there twice: as columns and as rows.
            let of_rows = entry.table_bytes().saturating_add(2 * granule_bytes);
            match entry.signal {
                Signal::Metrics => entry.series.saturating_mul(SERIES_BYTES),
                Signal::Logs => of_rows,
                Signal::Traces => of_rows.saturating_add(entry.facts.saturating_mul(SPAN_BYTES)),
            }
        };
        let granules = if self.compaction.request.signal == Signal::Traces { SPAN_GRANULES } else { 0 };
        // The writer's buffers are counted like the cache.
        let fixed_bytes = 2 * MERGE_CACHE_BYTES as u64 + granules * granule_bytes;
        self.inputs.iter().map(of_input).fold(fixed_bytes, u64::saturating_add)
    }

    /// Whether the inputs have so many spans that [`Self::large_trace_bytes`] is worth its reads.
    pub fn may_have_large_trace(&self) -> bool {
        const SPANS_MIN: u64 = 1 << 16;
        let spans: u64 = self.inputs.iter().map(|input| input.facts).sum();
        self.compaction.request.signal == Signal::Traces && self.compaction.loss.is_none() && spans >= SPANS_MIN
    }

    /// Estimates the further memory for the largest trace, which may go on in every input. Reads their indexes.
    /// An unreadable input counts as empty, because the merge meets the same error and reports it.
    pub fn large_trace_bytes(&self, dir: &Path) -> u64 {
        /// The ids and time of a span, and its places in the lists that sort a trace.
        const JOINED_SPAN_BYTES: u64 = 100;
        let Ok(blocks) = self.open_inputs(dir) else { return 0 };
        let spans: u64 = blocks.traces.iter().map(|block| block.largest_trace_rows().unwrap_or(0)).sum();
        spans.saturating_mul(JOINED_SPAN_BYTES)
    }

    /// Merges the inputs into a file beside the blocks, durably. Streams: the memory does not grow with the inputs' samples.
    /// `progress` is told of bytes that were read; an error of it ends the work.
    pub fn run(&self, dir: &Path, progress: &mut dyn FnMut(u64) -> io::Result<()>) -> Result<Compacted, FileError> {
        if let Some(loss) = &self.compaction.loss {
            let (compaction, inputs) = (self.compaction.clone(), self.inputs.clone());
            return Ok(Compacted { compaction, inputs, output: None, facts: loss.compacted() });
        }
        let merges_dir = dir.join(MERGES_DIR);
        fs::create_dir_all(&merges_dir).map_err(io_error("create", &merges_dir))?;
        let path = merges_dir.join(self.compaction.output());
        let result = self.write(dir, &path, progress);
        if matches!(&result, Ok(Compacted { output: Some(_), .. })) {
            return result;
        }
        match fs::remove_file(&path) {
            Err(error) if result.is_ok() && error.kind() != io::ErrorKind::NotFound => {
                Err(io_error("remove", &path)(error))
            }
            // Why the merge failed says more; what it leaves goes at the next start.
            _ => result,
        }
    }

    /// Takes another replica's block of log lines or spans in place of [`Self::run`]. Fails unless it has exactly the rows
    /// that the merge would keep.
    pub fn accept(
        &self,
        dir: &Path,
        offer: &Offer,
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> io::Result<Compacted> {
        let compaction = self.compaction.clone();
        let CompactRequest { signal, window_ms, .. } = compaction.request;
        let block = offer.open(compaction.output(), compaction.index, window_ms)?;
        let blocks = self.open_inputs(dir).map_err(io::Error::other)?;
        let inputs = if signal == Signal::Logs { &blocks.logs } else { &blocks.traces };
        let facts =
            block.compare_with_inputs(signal, inputs, (&*self.limits.cutoffs, &mut self.removal()?), progress)?;
        fs::create_dir_all(dir.join(MERGES_DIR))?;
        fs::rename(&offer.path, dir.join(MERGES_DIR).join(compaction.output()))?;
        Ok(Compacted { compaction, inputs: self.inputs.clone(), output: Some(offer.entry.clone()), facts })
    }

    fn open_inputs(&self, dir: &Path) -> Result<OpenBlocks, FileError> {
        let cache = Arc::new(tsdb::BlockCache::new(MERGE_CACHE_BYTES));
        BlockOpener { cache, ..self.opener.clone() }.open_sound(dir, &self.inputs)
    }

    /// A request counts only for the inputs that are older than it. Every replica still knows it while one of these has a line
    /// to delete, so all of them remove the same lines.
    fn removal(&self) -> io::Result<rows::Removal> {
        let mut removal = rows::Removal {
            ages: self.compaction.lines.ages.clone(),
            deletions: Vec::new(),
            share: self.compaction.share.clone(),
        };
        for tombstone in self.compaction.lines.tombstones.iter() {
            let concerned = self.inputs.iter().filter(|input| input.has_lines_of(tombstone));
            let blocks: Vec<String> = concerned.map(|input| input.file.clone()).collect();
            if !blocks.is_empty() {
                let (delete, test) = (tombstone.delete.clone(), rows::test_of(&tombstone.delete, self.line_tests)?);
                removal.deletions.push(rows::Deletion { delete, test, blocks });
            }
        }
        Ok(removal)
    }

    fn write(
        &self,
        dir: &Path,
        path: &Path,
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> Result<Compacted, FileError> {
        let blocks = self.open_inputs(dir)?;
        let out = File::create(path).map_err(io_error("create", path))?;
        let mut out = Checked::new(BufWriter::with_capacity(1 << 20, out));
        let CompactRequest { signal, window_ms, .. } = self.compaction.request;
        let (facts, series, times, digest, counts) = match signal {
            Signal::Metrics => {
                let merged =
                    tsdb::compact_with_rollups(&blocks.metrics, &self.limits, self.has_rollups, progress, &mut out);
                let (s, counts) = merged.map_err(io_error("merge into", path))?;
                (s.facts, s.series, (s.min_time, s.max_time), s.digest, counts)
            }
            Signal::Logs | Signal::Traces => {
                let inputs = if signal == Signal::Logs { &blocks.logs } else { &blocks.traces };
                let mut removal = self.removal().map_err(io_error("merge into", path))?;
                let left_out = (&*self.limits.cutoffs, &mut removal);
                let merged = rows::compact_without(signal, &self.rows, inputs, left_out, progress, &mut out);
                let (s, counts) = merged.map_err(io_error("merge into", path))?;
                let times = (s.min_time.unwrap_or(i64::MAX), s.max_time.unwrap_or(i64::MIN));
                (s.facts, s.series, times, s.digest, counts)
            }
        };
        let (compaction, inputs) = (self.compaction.clone(), self.inputs.clone());
        // Blocks without samples may have metadata of metrics, which stays unless samples went.
        let has_lost =
            |c: &CompactedFacts| c.folded + c.expired + c.deleted > 0 || (c.moved > 0 && signal != Signal::Metrics);
        let closed = counts.iter().filter(|c| self.limits.cutoffs.is_closed(&c.tenant)).count();
        // The deletion of a tenant must leave the metadata of the others.
        let has_metadata = |c: &CompactedFacts| !self.limits.cutoffs.is_closed(&c.tenant) && !has_lost(c);
        let is_needless = if closed > 0 { !counts.iter().any(has_metadata) } else { counts.iter().any(has_lost) };
        if facts == 0 && is_needless {
            return Ok(Compacted { compaction, inputs, output: None, facts: counts });
        }
        let (file, bytes, crc) = out.finish().map_err(io_error("write", path))?;
        faults::check(Operation::Sync).map_err(io_error("sync", path))?;
        file.into_inner()
            .map_err(|e| io_error("write", path)(e.into_error()))?
            .sync_all()
            .map_err(io_error("sync", path))?;
        let (file, made_at) = (compaction.output(), compaction.index);
        let (min_time, max_time) = times;
        let output = BlockEntry {
            signal,
            file,
            bytes,
            crc,
            facts,
            series,
            min_time,
            max_time,
            digest,
            made_at,
            window_ms,
            cold: None,
        };
        Ok(Compacted { compaction, inputs, output: Some(output), facts: counts })
    }
}

impl Compacted {
    /// Puts the new block in the place of its inputs. `None` when the manifest has other inputs by now: nothing was changed.
    /// Idempotent: a crash before the manifest is renamed leaves the inputs in force.
    pub fn swap(&self, dir: &Path, before: &Manifest, opener: &BlockOpener) -> Result<Option<Swapped>, FileError> {
        let is_same = |input: &BlockEntry| entry_of(before, &input.file).is_some_and(|now| now.digest == input.digest);
        if !self.inputs.iter().all(is_same) {
            return Ok(None);
        }
        let blocks_dir = dir.join(BLOCKS_DIR);
        if let Some(output) = &self.output {
            let (from, to) = (dir.join(MERGES_DIR).join(&output.file), blocks_dir.join(&output.file));
            fs::rename(&from, &to).map_err(io_error("rename to", &to))?;
            sync_dir(&blocks_dir)?;
        }
        let added = opener.open_sound(dir, self.output.as_slice())?;
        let mut manifest = before.clone();
        let removed: Vec<String> = self.inputs.iter().map(|input| input.file.clone()).collect();
        manifest.put(&removed, self.output.clone());
        manifest.pending.retain(|c| c.index != self.compaction.index);
        manifest.ledger.count_compacted(self.compaction.request.signal, &self.facts);
        if let Some(loss) = self.compaction.loss.as_ref().filter(|loss| loss.reason == LossReason::Requested) {
            manifest.ledger.count_lost(self.compaction.request.signal, loss);
        }
        manifest.forget_unneeded();
        write_manifest(dir, &manifest)?;
        Ok(Some(Swapped { manifest, signal: self.compaction.request.signal, added, removed }))
    }
}

impl Manifest {
    /// Puts a block into the place of the first of the `removed` ones, which keeps the log order of what overlaps.
    fn put(&mut self, removed: &[String], output: Option<BlockEntry>) {
        let is_removed = |entry: &BlockEntry| removed.contains(&entry.file);
        let at = self.blocks.iter().position(is_removed).unwrap_or(self.blocks.len());
        self.blocks.retain(|entry| !is_removed(entry));
        if let Some(output) = output {
            self.blocks.insert(at, output);
        }
    }

    /// Drops tombstones and objects that concern no block any more.
    pub(super) fn forget_unneeded(&mut self) {
        self.objects = self.live_objects(&self.objects);
        let mut pending = self.pending.clone();
        Compaction::settle(&mut pending, self);
        let Self { blocks, limits, .. } = self;
        limits.tombstones.retain(|t| blocks.iter().any(|b| b.is_concerned_by(t)));
        // An earlier compaction may still make a block in the request's range, which other replicas have already.
        let may_come = |t: &LineTombstone| {
            t.removes_at
                .is_none_or(|index| pending.iter().any(|c| c.request.signal == t.delete.signal() && c.index < index))
        };
        limits.lines.tombstones.retain(|t| may_come(t) || blocks.iter().any(|b| b.has_lines_of(t)));
    }
}

impl BlockEntry {
    /// Whether it may still have samples that a tombstone hides.
    pub fn is_concerned_by(&self, tombstone: &Tombstone) -> bool {
        let Tombstone { index, delete } = tombstone;
        self.signal == Signal::Metrics
            && self.made_at <= *index
            && self.min_time <= delete.max_ms
            && self.max_time >= delete.min_ms
    }

    /// Whether it may still have lines or spans that a compaction is to remove.
    pub fn has_lines_of(&self, tombstone: &LineTombstone) -> bool {
        self.signal == tombstone.delete.signal()
            && tombstone.removes_at.is_some_and(|index| self.made_at <= index)
            && tombstone.delete.overlaps((self.min_time, self.max_time))
    }
}

/// Removes what merges of an earlier run of the process have left.
pub fn forget_merges(dir: &Path) -> Result<(), FileError> {
    let merges_dir = dir.join(MERGES_DIR);
    match fs::remove_dir_all(&merges_dir) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(io_error("remove", &merges_dir)(e)),
        _ => Ok(()),
    }
}

impl<W: Write> Checked<W> {
    fn finish(mut self) -> io::Result<(W, u64, u32)> {
        self.out.flush()?;
        Ok((self.out, self.bytes, self.crc.finalize()))
    }
}
