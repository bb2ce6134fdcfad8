//! Reading backups back. Every file has a checksum over all its bytes, so damage anywhere is found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::catalogue::{Catalogue, LogFile};
use super::copy::parse_name;
use super::directory::Directory;
use super::error::BackupError;
use super::objects::{is_object, stored_form};

/// Longest sleep at a time, so that work ends soon when it is cancelled.
const NAP: Duration = Duration::from_millis(50);

/// Bytes that a bucket sends in the time of one more request.
const REQUEST_BYTES: u64 = 1 << 20;

/// Progress, rate and end of work on a blocking thread.
#[derive(Debug)]
pub(crate) struct Meter {
    pub(crate) bytes: AtomicU64,
    pub(crate) bytes_done: AtomicU64,
    is_cancelled: AtomicBool,
    /// 0: unbounded.
    bytes_per_second: u64,
    began: Instant,
}

impl Meter {
    #[expect(clippy::disallowed_methods, reason = "a blocking thread sleeps by the machine's clock")]
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        let (bytes, bytes_done) = Default::default();
        Self { bytes, bytes_done, is_cancelled: AtomicBool::new(false), bytes_per_second, began: Instant::now() }
    }

    pub(crate) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Bytes a second since the beginning.
    pub(crate) fn per_second(&self) -> u64 {
        (self.bytes_done.load(Ordering::Relaxed) as f64 / self.began.elapsed().as_secs_f64().max(0.001)) as u64
    }

    /// Counts bytes, and sleeps until they are within the rate. Fails once the work is cancelled.
    pub(crate) fn add(&self, bytes: u64) -> Result<(), BackupError> {
        let done = self.bytes_done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let due = Duration::from_millis(done.saturating_mul(1000).checked_div(self.bytes_per_second).unwrap_or(0));
        while !self.is_cancelled.load(Ordering::Relaxed) {
            if self.began.elapsed() + NAP >= due {
                return Ok(());
            }
            std::thread::sleep(NAP);
        }
        Err(BackupError::interrupted("the work was cancelled"))
    }
}

/// The way to check a file.
#[derive(Clone, Copy, Debug)]
enum Content {
    Block { crc: u32, bytes: u64 },
    Log { history: u64, file: LogFile },
    Tail { history: u64, shard: u32 },
    NodeTails,
    Deletion,
    Export,
}

/// Files that are to be read, and the damage that was found so far.
#[derive(Debug)]
pub(crate) struct Verification<'d> {
    directory: &'d Directory,
    files: BTreeMap<PathBuf, Content>,
    /// Whether it has every damaged file that the directory still needs.
    has_all_damaged: bool,
    /// The end of a share, relative to the directory.
    last: Option<PathBuf>,
    pub(crate) damage: Vec<BackupError>,
}

impl<'d> Verification<'d> {
    pub(super) fn new(directory: &'d Directory) -> Self {
        Self { directory, files: BTreeMap::new(), has_all_damaged: false, last: None, damage: Vec::new() }
    }

    /// Lists the files of one backup, or all files of the directory. Reads catalogues and manifests.
    pub(crate) fn of(directory: &'d Directory, only: Option<&str>) -> Result<Self, BackupError> {
        let (mut all, listing) = (Self::new(directory), directory.list()?);
        let is_wanted = |id: &str| only.is_none_or(|only| only == id);
        for backup in listing.backups.iter().filter(|backup| is_wanted(&backup.id)) {
            all.add_cut(backup)?;
            if listing.previous(backup).is_some() {
                all.add_logs(&directory.of(backup), &backup.logs, &backup.tables);
            }
        }
        if let Some(newest) = listing.backups.iter().rfind(|backup| is_wanted(&backup.id))
            && directory.is_forked(newest)?
        {
            all.damage.push(BackupError::Forked { directory: directory.name(), available: listing.available(0) });
        }
        all.damage.extend(listing.problems);
        all.damage.extend(listing.unreadable.into_iter().filter(|(id, _)| is_wanted(id)).map(|(_, error)| error));
        if only.is_none() {
            all.add_unlisted(&listing.backups.last().map_or_else(|| directory.clone(), |newest| directory.of(newest)))?;
            all.has_all_damaged = true;
        }
        Ok(all)
    }

    pub(super) fn add_cut(&mut self, backup: &Catalogue) -> Result<(), BackupError> {
        self.files.insert(self.directory.metadata(&backup.id), Content::Export);
        let manifests = self.directory.map(&backup.marks, |mark| {
            let manifest = self.directory.read_manifest(&backup.id, mark.shard);
            BackupError::unless_outage(manifest.map(|manifest| (manifest.position.index, manifest.blocks)))
        })?;
        for (mark, manifest) in backup.marks.iter().zip(manifests) {
            match manifest {
                Ok((index, blocks)) if index == mark.index => {
                    for block in &blocks {
                        let (crc, bytes) = stored_form(block);
                        self.files.insert(self.directory.block(block), Content::Block { crc, bytes });
                    }
                }
                Ok(_) => {
                    let path = self.directory.manifest(&backup.id, mark.shard);
                    self.damage.push(BackupError::damaged(&path, "it is of another backup"));
                }
                Err(error) => self.damage.push(error),
            }
        }
        Ok(())
    }

    /// Adds archived logs, and the tables of these times.
    pub(super) fn add_logs(&mut self, archive: &Directory, logs: &[LogFile], tables: &[u64]) {
        self.files.extend(
            logs.iter().map(|file| (archive.log(*file), Content::Log { history: archive.history(), file: *file })),
        );
        self.files.extend(tables.iter().map(|time_ms| (archive.tables_at(*time_ms), Content::Export)));
    }

    /// Adds the files that no catalogue names.
    fn add_unlisted(&mut self, directory: &Directory) -> Result<(), BackupError> {
        let blocks = directory.blocks();
        for name in directory.names(&blocks)? {
            self.files
                .extend(parse_name(&name).map(|(_, (crc, bytes))| (blocks.join(&name), Content::Block { crc, bytes })));
        }
        for shard in directory.names(&directory.logs())?.iter().filter_map(|name| name.parse().ok()) {
            self.add_logs(directory, &directory.log_files(shard)?, &[]);
        }
        for name in directory.names(&directory.tails())? {
            let of_node = name.starts_with(super::node_tails::PREFIX).then_some(Content::NodeTails);
            let content =
                name.parse().ok().map(|shard| Content::Tail { history: directory.history(), shard }).or(of_node);
            self.files.extend(content.map(|content| (directory.tails().join(name), content)));
        }
        self.files.extend(directory.deletion_files(0)?.into_iter().map(|path| (path, Content::Deletion)));
        self.add_logs(directory, &[], &directory.table_times()?);
        Ok(())
    }

    pub(super) fn has_any(&self, files: &BTreeSet<PathBuf>) -> bool {
        files.iter().any(|path| self.files.contains_key(path))
    }

    /// Keeps the files that are known to be damaged, and the next ones in turn: a share of all bytes, or `bytes_min`.
    pub(crate) fn keep_share(&mut self, share: f64, bytes_min: u64) -> Result<(), BackupError> {
        let (root, mut kept) = (self.directory.root(), self.directory.damaged_files()?);
        let (last, mut files) = (root.join(self.directory.verified()?.last), self.lengths()?);
        // Scrubs and sweeps check the objects of the tier.
        files.retain(|(path, ..)| !is_object(path));
        let done_count = files.partition_point(|(path, ..)| *path <= last);
        files.rotate_left(done_count);
        let all: u64 = files.iter().map(|(.., bytes)| bytes).sum();
        let mut left = ((all as f64 * share).ceil() as u64).max(bytes_min);
        for (path, _, bytes) in files {
            if left == 0 {
                break;
            }
            left = left.saturating_sub(bytes);
            self.last = path.strip_prefix(root).ok().map(PathBuf::from);
            kept.insert(path);
        }
        self.files.retain(|path, _| kept.contains(path));
        Ok(())
    }

    /// A block has the length in its name.
    fn lengths(&self) -> Result<Vec<(PathBuf, Content, u64)>, BackupError> {
        let others = self.files.iter().filter(|(_, content)| !matches!(content, Content::Block { .. }));
        let mut found = self.directory.lengths(&Vec::from_iter(others.map(|(path, _)| path.clone())))?.into_iter();
        let mut length = |content| match content {
            Content::Block { bytes, .. } => bytes,
            _ => found.next().and_then(Result::ok).unwrap_or(0),
        };
        Ok(self.files.iter().map(|(path, content)| (path.clone(), *content, length(*content))).collect())
    }

    /// Reads files of up to `bytes_max` in all. Of the others, it reads only those that are known to be damaged or have a
    /// wrong length. Fails only if it is cancelled, or at an outage.
    pub(crate) fn run(&mut self, meter: &Meter, bytes_max: u64) -> Result<(), BackupError> {
        let directory = self.directory;
        let (mut files, known) = (self.lengths()?, directory.damaged_files()?);
        // Blocks come last, because a restore can do without one.
        files.sort_by_key(|(_, content, _)| matches!(content, Content::Block { .. }));
        meter.bytes.store(files.iter().map(|(.., bytes)| bytes).sum(), Ordering::Relaxed);
        let cost_min = directory.bucket().map_or(0, |_| REQUEST_BYTES);
        let mut left = bytes_max;
        let (mut chosen, others): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, _, bytes)| {
            left.checked_sub(cost_min.max(*bytes)).inspect(|rest| left = *rest).is_some() || known.contains(path)
        });
        let found = directory.lengths(&Vec::from_iter(others.iter().map(|(path, ..)| path.clone())))?;
        chosen.extend(
            others.into_iter().zip(found).filter_map(|(file, found)| (found.ok() != Some(file.2)).then_some(file)),
        );
        let damage = directory.map(&chosen, |(path, content, bytes)| {
            let checked = BackupError::unless_outage(self.check(path, *content, meter))?;
            meter.add(if matches!(content, Content::Block { .. }) { 0 } else { *bytes })?;
            Ok(checked.err())
        })?;
        self.damage.extend(damage.into_iter().flatten());
        Ok(())
    }

    fn check(&self, path: &Path, content: Content, meter: &Meter) -> Result<(), BackupError> {
        let directory = self.directory;
        match content {
            Content::Block { crc, bytes } => directory.check_block(path, (crc, bytes), meter),
            Content::Log { history, file } => directory.in_history(history).read_log(file).map(drop),
            // A leader may replace the file during the first read, which NFS reports as an error.
            Content::Tail { history, shard } => {
                let read = || directory.in_history(history).read_tail(shard);
                read().or_else(|_| read()).map(drop)
            }
            Content::NodeTails => directory.read_node_tails(path).map(drop),
            Content::Deletion => directory.read_entries(path).map(drop),
            Content::Export => directory.read_export(path).map(drop),
        }
    }

    /// Writes the result of a run without a limit into the directory.
    pub(crate) fn record(&self, now_ms: u64) -> Result<(), BackupError> {
        self.directory.note_damage(&self.damage, |verified| {
            let root = self.directory.root();
            verified.damaged.retain(|file| !self.has_all_damaged && !self.files.contains_key(&root.join(file)));
            verified.time_ms = now_ms;
            if let Some(last) = &self.last {
                verified.last.clone_from(last);
            }
        })
    }
}
