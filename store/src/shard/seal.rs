//! Writing frozen heads into blocks.
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use crate::entry::SealReason;
use crate::faults::{self, Operation};
use crate::generator::Generator;
use crate::level::Level;
use crate::model::Signal;
use crate::objects::Objects;
use crate::registers::Registers;
use crate::shard::blocks::{BlockOpener, OpenBlocks};
use crate::shard::child::Child;
use crate::shard::files::{BLOCKS_DIR, FileError, io_error, sync_dir, write_manifest};
use crate::shard::offer::Offer;
use crate::shard::{BlockEntry, Compaction, DedupWindow, Ledger, LogPosition, Manifest, ManifestLimits, SealedFacts};
use crate::{rows, tsdb};

/// A frozen head and the position up to which it goes. Runs on the pool.
#[derive(Debug)]
pub struct SealJob {
    pub shard: u32,
    /// The shard's feature level at `position`.
    pub level: Level,
    pub epoch: u64,
    pub reason: SealReason,
    /// The signal that is sealed by itself. The manifest then keeps its position.
    pub only: Option<Signal>,
    pub position: LogPosition,
    pub membership: Option<(LogPosition, Vec<u8>)>,
    pub dedup: DedupWindow,
    /// What readers do not see at `position`.
    pub limits: ManifestLimits,
    /// Compactions up to `position` that were not carried out when the head was frozen.
    pub pending: Vec<Compaction>,
    /// Objects at `position`.
    pub objects: Arc<Objects>,
    /// Account of the facts up to `position`, as apply counted them.
    pub ledger: Ledger,
    /// Registers at `position`.
    pub registers: Registers,
    /// Counters of spans at `position`.
    pub generator: Generator,
    /// Time of the last entry up to `position`, Unix ms.
    pub time_ms: u64,
    /// The new shard, if the entry at `position` is a split.
    pub child: Option<Child>,
    /// For the blocks that are opened once they are written.
    pub opener: BlockOpener,
    /// Signals that have anything to write.
    pub touched: BTreeSet<Signal>,
    pub metrics: Arc<tsdb::HeadView>,
    pub logs: Arc<rows::HeadView>,
    pub traces: Arc<rows::HeadView>,
}

/// A durable seal: the new manifest, and the blocks it added.
#[derive(Debug)]
pub struct Sealed {
    pub manifest: Manifest,
    pub added: OpenBlocks,
}

/// Another replica's block that has the rows of a head, with this replica's counts for the ledger.
#[derive(Debug)]
pub struct Accepted {
    offer: Offer,
    tenants: Vec<SealedFacts>,
}

impl Accepted {
    fn move_to(&self, blocks_dir: &Path) -> Result<(BlockEntry, Vec<SealedFacts>), FileError> {
        let path = blocks_dir.join(&self.offer.entry.file);
        fs::rename(&self.offer.path, &path).map_err(io_error("rename to", &path))?;
        Ok((self.offer.entry.clone(), self.tenants.clone()))
    }
}

/// Facts of one written block that both engines report.
struct Written {
    facts: u64,
    series: u64,
    min_time: i64,
    max_time: i64,
    digest: u128,
    tenants: Vec<SealedFacts>,
}

impl SealJob {
    /// Writes a block for each signal that has facts, makes them durable, then replaces the manifest. `before` is the
    /// manifest so far. Idempotent: a crash before the rename leaves the old manifest and the log in force.
    pub fn run(&self, dir: &Path, before: &Manifest) -> Result<Sealed, FileError> {
        self.run_with(dir, before, &[])
    }

    /// Decodes another replica's block of log lines or spans. Fails unless it has exactly the rows of the head.
    pub fn accept(&self, offer: Offer) -> io::Result<Accepted> {
        let signal = offer.entry.signal;
        let block = offer.open(self.file_name(signal), self.position.index, 0)?;
        let tenants = block.compare_with_head(if signal == Signal::Logs { &self.logs } else { &self.traces })?;
        Ok(Accepted { offer, tenants })
    }

    /// Seals like [`Self::run`], but takes the accepted blocks instead of writing them.
    pub fn run_with(&self, dir: &Path, before: &Manifest, accepted: &[Accepted]) -> Result<Sealed, FileError> {
        let blocks_dir = dir.join(BLOCKS_DIR);
        fs::create_dir_all(&blocks_dir).map_err(io_error("create", &blocks_dir))?;
        let mut manifest = self.manifest_after(before);
        let first_new = manifest.blocks.len();
        for signal in Signal::ALL {
            let written = match accepted.iter().find(|block| block.offer.entry.signal == signal) {
                Some(block) => block.move_to(&blocks_dir).map(Some),
                None => self.write_signal(signal, &blocks_dir),
            };
            let written = written.inspect_err(|_| self.remove_written(&blocks_dir))?;
            let Some((block, tenants)) = written else { continue };
            manifest.blocks.push(block);
            manifest.ledger.count_sealed(signal, &tenants);
        }
        // Some may have been carried out since.
        let mut pending = std::mem::take(&mut manifest.pending);
        Compaction::settle(&mut pending, &manifest);
        manifest.pending = pending;
        manifest.forget_unneeded();
        sync_dir(&blocks_dir)?;
        let added = self.opener.open_sound(dir, &manifest.blocks[first_new..])?;
        // Before the manifest, because the split is never applied again after that.
        if let Some(child) = &self.child {
            child.write(dir, &manifest)?;
        }
        write_manifest(dir, &manifest)?;
        Ok(Sealed { manifest, added })
    }

    /// The new manifest, without the new blocks.
    fn manifest_after(&self, before: &Manifest) -> Manifest {
        let ledger = self.ledger.clone().with_blocks_of(&before.ledger);
        if let Some(signal) = self.only {
            let mut manifest =
                Manifest { epoch: self.epoch, ledger: ledger.ahead_of(&before.ledger, signal), ..before.clone() };
            manifest.ahead[signal as usize - 1] = self.position.index;
            return manifest;
        }
        Manifest {
            shard: self.shard,
            level: self.level,
            epoch: self.epoch,
            position: self.position,
            ahead: Default::default(),
            membership: self.membership.clone(),
            blocks: before.blocks.clone(),
            dedup: self.dedup.clone(),
            limits: self.limits.clone(),
            pending: self.pending.clone(),
            objects: self.objects.clone(),
            ledger,
            registers: self.registers.clone(),
            generator: self.generator.save(),
            time_ms: self.time_ms,
        }
    }

    /// A seal that failed leaves nothing behind that takes room. What does not go now goes at the next start.
    fn remove_written(&self, blocks_dir: &Path) {
        for signal in Signal::ALL {
            fs::remove_file(blocks_dir.join(self.file_name(signal))).ok();
        }
    }

    /// File of a signal's block; the same on every replica.
    pub fn file_name(&self, signal: Signal) -> String {
        format!("{:010}-{}.trnb", self.epoch, signal.as_str())
    }

    fn write_signal(
        &self,
        signal: Signal,
        blocks_dir: &Path,
    ) -> Result<Option<(BlockEntry, Vec<SealedFacts>)>, FileError> {
        if !self.touched.contains(&signal) {
            return Ok(None);
        }
        let file = self.file_name(signal);
        let path = blocks_dir.join(&file);
        let out = File::create(&path).map_err(io_error("create", &path))?;
        let mut out = Checked::new(BufWriter::with_capacity(1 << 20, out));
        let written = match signal {
            Signal::Metrics => tsdb::seal_counted(&self.metrics, &mut out).map(|(s, tenants)| Written {
                facts: s.facts,
                series: s.series,
                min_time: s.min_time,
                max_time: s.max_time,
                digest: s.digest,
                tenants,
            }),
            Signal::Logs | Signal::Traces => {
                let head = if signal == Signal::Logs { &self.logs } else { &self.traces };
                rows::seal_counted(head, &mut out).map(|(s, tenants)| Written {
                    facts: s.facts,
                    series: s.series,
                    min_time: s.min_time.unwrap_or(i64::MAX),
                    max_time: s.max_time.unwrap_or(i64::MIN),
                    digest: s.digest,
                    tenants,
                })
            }
        };
        let written = written.map_err(io_error("write", &path))?;
        out.out.flush().map_err(io_error("write", &path))?;
        faults::check(Operation::Sync).map_err(io_error("sync", &path))?;
        out.out.get_ref().sync_all().map_err(io_error("sync", &path))?;
        let Written { facts, series, min_time, max_time, digest, tenants } = written;
        let (bytes, crc) = (out.bytes, out.crc.finalize());
        let (made_at, window_ms) = (self.position.index, 0);
        let entry = BlockEntry {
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
        Ok(Some((entry, tenants)))
    }
}

/// Counts and checksums what passes through.
pub(super) struct Checked<W> {
    pub(super) out: W,
    pub(super) crc: crc32fast::Hasher,
    pub(super) bytes: u64,
}

impl<W> Checked<W> {
    pub(super) fn new(out: W) -> Self {
        Self { out, crc: crc32fast::Hasher::new(), bytes: 0 }
    }
}

impl<W: Write> Write for Checked<W> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        faults::check(Operation::Write)?;
        let n = self.out.write(buf)?;
        self.crc.update(&buf[..n]);
        self.bytes += n as u64;
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
