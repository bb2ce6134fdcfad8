//! Reads, writes and lists the files of a backup directory, on a file system or in a bucket.
//!
//! A request to a bucket takes tens of milliseconds and costs money. So callers take lengths from listings, and work on many
//! files through [`Directory::map`].

use std::collections::BTreeSet;
use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use trine_bucket::Entry;

use super::directory::Directory;
use super::disk;
use super::error::BackupError;
use super::objects::is_object;

/// Largest file that is read whole. Manifests and metadata are far below it.
const FILE_BYTES_MAX: u64 = 512 << 20;

/// An open file and its length.
pub(super) type Opened = (Box<dyn Read>, u64);

impl Directory {
    /// Writes a whole file. Durable on return.
    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), BackupError> {
        self.write_with(path, |file| file.write_all(bytes).map_err(BackupError::io("write", path)))
    }

    /// The file appears only if `fill` succeeds.
    pub(super) fn write_with(
        &self,
        path: &Path,
        fill: impl FnOnce(&mut dyn Write) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        let Some(bucket) = self.bucket() else { return disk::write(path, fill) };
        let mut upload = bucket.create(&self.key(path)).map_err(BackupError::bucket("write", path))?;
        fill(&mut upload)?;
        upload.finish().map_err(BackupError::bucket("write", path))
    }

    /// Opens a file that a backup needs. One that is missing is damage.
    pub(super) fn open(&self, path: &Path) -> Result<Opened, BackupError> {
        self.open_part(path, 0..u64::MAX)
    }

    /// The length is that of the part, as far as the file has it.
    pub(super) fn open_part(&self, path: &Path, part: Range<u64>) -> Result<Opened, BackupError> {
        self.holder(path)?.try_open(path, part)?.ok_or_else(|| BackupError::missing(path))
    }

    fn try_open(&self, path: &Path, part: Range<u64>) -> Result<Option<Opened>, BackupError> {
        let length = |bytes: u64| bytes.min(part.end).saturating_sub(part.start);
        let Some(bucket) = self.bucket() else {
            let Some((mut file, bytes)) = disk::open(path)? else {
                // A share that is not mounted has lost no object.
                return if is_object(path) { self.check_present().map(|()| None) } else { Ok(None) };
            };
            if part.start > 0 {
                file.seek(SeekFrom::Start(part.start)).map_err(BackupError::io("read", path))?;
            }
            return Ok(Some((Box::new(file.take(part.end - part.start)), length(bytes))));
        };
        let opened = bucket.open_part(&self.key(path), part.clone()).map_err(|error| {
            // Such an object must not hold up all others, and no later backup may reuse it.
            match error.may_concern_one_object() && path != self.marker() && self.check_present().is_ok() {
                true => BackupError::damaged(path, error),
                false => BackupError::bucket("read", path)(error),
            }
        });
        match opened? {
            Some(download) => {
                let bytes = length(download.object_bytes());
                Ok(Some((Box::new(download), bytes)))
            }
            None if path == self.marker() => Ok(None),
            // A store that has started without its volume lacks every file, and none of them is lost.
            None => self.check_present().map(|()| None),
        }
    }

    /// Reads and decodes a file that a backup needs.
    pub(super) fn read<T>(
        &self,
        path: &Path,
        decode: impl Fn(&[u8]) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        self.try_read(path, decode)?.ok_or_else(|| BackupError::missing(path))
    }

    /// Returns `None` if the file does not exist.
    pub(super) fn try_read<T>(
        &self,
        path: &Path,
        decode: impl Fn(&[u8]) -> Result<T, BackupError>,
    ) -> Result<Option<T>, BackupError> {
        self.with_second_read(|| self.content(path)?.map(|content| decode(&content)).transpose())
    }

    fn content(&self, path: &Path) -> Result<Option<Vec<u8>>, BackupError> {
        let Some((mut file, bytes)) = self.try_open(path, 0..u64::MAX)? else { return Ok(None) };
        if bytes > FILE_BYTES_MAX {
            return Err(BackupError::damaged(path, format!("it has {bytes} bytes")));
        }
        let mut content = Vec::with_capacity(bytes as usize);
        file.read_to_end(&mut content).map_err(BackupError::io("read", path))?;
        Ok(Some(content))
    }

    /// Reads from a bucket once more if the bytes may have changed on their way.
    pub(super) fn with_second_read<T>(&self, read: impl Fn() -> Result<T, BackupError>) -> Result<T, BackupError> {
        match read() {
            Err(BackupError::Damaged { .. }) if self.bucket().is_some() => read(),
            Err(BackupError::Bucket { error, .. }) if matches!(*error, trine_bucket::Error::Replaced) => read(),
            first => first,
        }
    }

    /// Names in a folder, sorted; none if it does not exist.
    pub(super) fn names(&self, dir: &Path) -> Result<Vec<String>, BackupError> {
        match self.bucket() {
            Some(_) => Ok(self.entries(dir)?.into_iter().map(|entry| entry.name).collect()),
            None => disk::names(dir),
        }
    }

    /// Works like [`Self::names`], and adds lengths and times.
    pub(super) fn entries(&self, dir: &Path) -> Result<Vec<Entry>, BackupError> {
        let Some(bucket) = self.bucket() else { return disk::entries(dir) };
        bucket.list(&self.key(dir)).map_err(BackupError::bucket("list", dir))
    }

    /// Returns the length of each file, or its damage.
    pub(super) fn lengths(&self, paths: &[PathBuf]) -> Result<Vec<Result<u64, BackupError>>, BackupError> {
        // NFS may answer a listing from its cache, but not the opening of a file.
        let dirs: BTreeSet<&Path> = paths.iter().filter_map(|path| self.bucket().and(path.parent())).collect();
        let dirs = Vec::from_iter(dirs);
        let listings = self.map(&dirs, |dir| self.holder(dir)?.entries(dir))?;
        let listed = |path: &Path| {
            let listing = &listings[dirs.binary_search(&path.parent()?).ok()?];
            let name = path.file_name()?.to_str()?;
            Some(listing[listing.binary_search_by_key(&name, |entry| &*entry.name).ok()?].bytes)
        };
        self.map(paths, |path| BackupError::unless_outage(listed(path).map_or_else(|| Ok(self.open(path)?.1), Ok)))
    }

    /// Removes a file, if it exists.
    pub(crate) fn remove(&self, path: &Path) -> Result<(), BackupError> {
        let Some(bucket) = self.bucket() else { return disk::remove(path) };
        bucket.remove(&self.key(path)).map_err(BackupError::bucket("remove", path))
    }

    /// Removes a file so that no power cut brings it back.
    pub(crate) fn remove_durably(&self, path: &Path) -> Result<(), BackupError> {
        self.remove(path)?;
        path.parent().filter(|dir| self.bucket().is_none() && dir.is_dir()).map_or(Ok(()), disk::sync)
    }

    /// Removes a folder with its files.
    pub(super) fn remove_folder(&self, dir: &Path) -> Result<(), BackupError> {
        if self.bucket().is_some() {
            self.names(dir)?.iter().try_for_each(|name| self.remove(&dir.join(name)))?;
        }
        // Some stores keep an empty folder, as a file system does.
        self.remove(dir)
    }

    /// Does work for each item until one fails: in turn on a file system, and side by side in a bucket. Keeps the order.
    pub(super) fn map<I: Sync, T: Send>(
        &self,
        items: &[I],
        work: impl Fn(&I) -> Result<T, BackupError> + Sync,
    ) -> Result<Vec<T>, BackupError> {
        let results = Mutex::new(Vec::from_iter(items.iter().map(|_| None)));
        self.for_each_index(items.len(), &|index| {
            let result = work(&items[index])?;
            results.lock().unwrap_or_else(PoisonError::into_inner)[index] = Some(result);
            Ok(())
        })?;
        Ok(results.into_inner().unwrap_or_else(PoisonError::into_inner).into_iter().flatten().collect())
    }

    fn for_each_index(
        &self,
        count: usize,
        work: &(dyn Fn(usize) -> Result<(), BackupError> + Sync),
    ) -> Result<(), BackupError> {
        let next = AtomicUsize::new(0);
        let run = || {
            let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let done = indexes.take_while(|index| *index < count).try_for_each(work);
            // The other threads take no new item after a failure.
            next.store(count, Ordering::Relaxed);
            done
        };
        let threads_count = self.bucket().map_or(1, |bucket| bucket.client().threads_count()).min(count);
        std::thread::scope(|scope| {
            // This thread does the work of those that cannot start.
            let start = |_| std::thread::Builder::new().name("backup".into()).spawn_scoped(scope, run).ok();
            let others: Vec<_> = (1..threads_count).filter_map(start).collect();
            run()?;
            others
                .into_iter()
                .try_for_each(|other| other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    }

    fn key(&self, path: &Path) -> String {
        path.strip_prefix(self.root()).unwrap_or(path).display().to_string()
    }
}
