//! The tier's objects in a cluster's folder: their upload, their reads, and their names in backups.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use trine_bucket::Bucket;
use trine_store::cold::write_outline;
use trine_store::objects::{OBJECTS_DIR, Object};
use trine_store::read_at::{LocalFile, ReadAt};
use trine_store::shard::{BlockEntry, Manifest};

use super::catalogue::Catalogue;
use super::copy::copy_checked;
use super::directory::Directory;
use super::disk;
use super::error::BackupError;
use super::verify::Meter;

pub(super) fn is_object(path: &Path) -> bool {
    path.ancestors().nth(2).is_some_and(|dir| dir.ends_with(OBJECTS_DIR)) && path.extension().is_none()
}

/// Checksum and length of the file that [`Directory::block`] names.
pub(super) fn stored_form(entry: &BlockEntry) -> (u32, u64) {
    entry.cold.as_ref().map_or((entry.crc, entry.bytes), |object| (object.crc(), object.bytes()))
}

impl Directory {
    /// The directory that has a path. The backups of a restored cluster may name objects of the old one.
    pub(super) fn holder(&self, path: &Path) -> Result<Cow<'_, Self>, BackupError> {
        let objects = path.ancestors().take(3).find(|dir| dir.ends_with(OBJECTS_DIR));
        match objects.and_then(Path::parent).filter(|_| !path.starts_with(self.root())) {
            Some(folder) => self.other(&folder.display().to_string()).map(Cow::Owned),
            None => Ok(Cow::Borrowed(self)),
        }
    }

    /// Another directory of the same store.
    pub(super) fn other(&self, name: &str) -> Result<Self, BackupError> {
        Self::new(name, self.bucket().map(Bucket::client))
    }

    /// Uploads a local block with its outline, and reads it back. Returns `object` with the outline's length and checksum.
    pub(crate) fn upload_object(&self, from: &Path, mut object: Object, meter: &Meter) -> Result<Object, BackupError> {
        let to = self.root().join(object.key());
        let block: Arc<dyn ReadAt> = Arc::new(LocalFile::open(from).map_err(BackupError::io("open", from))?);
        let (file, found) = disk::open(from)?.ok_or_else(|| BackupError::missing(from))?;
        // The outline is read twice, so that a flipped bit in one read fails the check of the object.
        let mut outline = Summed::default();
        write_outline(object.block.signal, &block, &mut outline).map_err(BackupError::io("read", from))?;
        (object.outline_bytes, object.outline_crc) = (outline.bytes, outline.crc.finalize());
        self.write_with(&to, |out| {
            copy_checked((from, (Box::new(file), found)), (&to, out), stored_form(&object.block), meter)?;
            write_outline(object.block.signal, &block, out).map_err(BackupError::io("write", &to))
        })?;
        self.check_object(&object, meter).map(|()| object)
    }

    /// Copies an object of another folder inside the store, and reads it back. Returns `false` if the store cannot.
    pub(crate) fn copy_object(&self, from: &Object, to: &Object, meter: &Meter) -> Result<bool, BackupError> {
        let Some((bucket, source)) = self.bucket().zip(self.other(&from.folder).ok()) else { return Ok(false) };
        let is_copied =
            source.bucket().is_some_and(|source| bucket.copy((source, &from.key()), &to.key()).unwrap_or(false));
        Ok(is_copied && BackupError::unless_outage(self.check_object(to, meter))?.is_ok())
    }

    /// Reads a whole object.
    pub(crate) fn check_object(&self, object: &Object, meter: &Meter) -> Result<(), BackupError> {
        self.check_block(&self.root().join(object.key()), (object.crc(), object.bytes()), meter)
    }

    /// Copies an object's block into a local file, or its outline if `entry` is cold. The copy is checked and durable.
    pub(crate) fn fetch_object(
        &self,
        object: &Object,
        entry: &BlockEntry,
        to: &Path,
        meter: &Meter,
    ) -> Result<(), BackupError> {
        let from = self.root().join(object.key());
        let part = if entry.cold.is_some() { object.block.bytes..object.bytes() } else { 0..object.block.bytes };
        self.with_second_read(|| {
            let opened = self.open_part(&from, part.clone())?;
            disk::write(to, |out| copy_checked((&from, opened), (to, out), (entry.crc, entry.bytes), meter))
        })
    }

    /// Reads a short range of an object. It holds no thread while it waits for a bucket.
    pub(crate) async fn read_range(&self, object: &Object, range: Range<u64>) -> Result<Bytes, BackupError> {
        let path = self.root().join(object.key());
        let length = range.end - range.start;
        if let Some(bucket) = self.bucket() {
            match bucket.read(object.key(), range.clone()).await {
                Ok(Some(bytes)) if bytes.len() as u64 == length => return Ok(bytes),
                Err(error) if !error.may_concern_one_object() => return Err(BackupError::bucket("read", &path)(error)),
                // The second try tells a lost object from a lost bucket.
                _ => {}
            }
        }
        let directory = self.clone();
        let read = tokio::task::spawn_blocking(move || {
            let mut bytes = Vec::with_capacity(length as usize);
            directory.open_part(&path, range)?.0.read_to_end(&mut bytes).map_err(BackupError::io("read", &path))?;
            if bytes.len() as u64 == length {
                Ok(bytes.into())
            } else {
                Err(BackupError::damaged(&path, "it is too short"))
            }
        });
        read.await.map_err(BackupError::interrupted)?
    }

    /// Key and length of each object.
    pub(crate) fn list_objects(&self) -> Result<Vec<(String, u64)>, BackupError> {
        let dir = self.root().join(OBJECTS_DIR);
        let mut shards = self.names(&dir)?;
        shards.retain(|shard| shard.parse::<u32>().is_ok());
        let listed = self.map(&shards, |shard| {
            let entries = self.entries(&dir.join(shard))?;
            for left in entries.iter().filter(|entry| super::expire::is_abandoned(entry)) {
                self.remove(&dir.join(shard).join(&left.name))?;
            }
            Ok(Vec::from_iter(
                entries.into_iter().map(|entry| (format!("{OBJECTS_DIR}/{shard}/{}", entry.name), entry.bytes)),
            ))
        })?;
        Ok(listed.into_iter().flatten().collect())
    }

    /// Paths of the objects that a backup names.
    pub(crate) fn objects_of(&self, backup: &Catalogue) -> Result<BTreeSet<String>, BackupError> {
        let paths = self.map(&backup.marks, |mark| {
            Ok(Vec::from_iter(self.read_manifest(&backup.id, mark.shard)?.named_objects().map(|object| object.path())))
        })?;
        Ok(paths.into_iter().flatten().collect())
    }

    /// Paths of the objects of all backups. Fails if one of these cannot be read.
    pub(crate) fn objects_of_backups(&self) -> Result<BTreeSet<String>, BackupError> {
        let mut listing = self.list()?;
        listing.unreadable.pop().map_or(Ok(()), |(_, error)| Err(error))?;
        let mut paths = BTreeSet::new();
        for backup in &listing.backups {
            match self.objects_of(backup) {
                Ok(named) => paths.extend(named),
                Err(error) if self.read_catalogue(&backup.id)?.is_some() => return Err(error),
                // It has expired meanwhile.
                Err(_) => {}
            }
        }
        Ok(paths)
    }

    /// Writes a backup's manifest. The folder's own objects lose its name, so that a copy of the whole folder works, too.
    pub(crate) fn write_manifest(&self, backup: &str, mut manifest: Manifest) -> Result<(), BackupError> {
        manifest.objects = Arc::default();
        rename_folder(&mut manifest, &self.name(), "");
        self.write(&self.manifest(backup, manifest.shard), &manifest.encode())
    }

    pub(super) fn locate_objects(&self, manifest: &mut Manifest) {
        rename_folder(manifest, "", &self.name());
    }

    /// Makes a backup cease to exist. The next expiry removes its files.
    pub(crate) fn withdraw(&self, backup: &str) -> Result<(), BackupError> {
        self.remove_durably(&self.catalogue(backup))
    }
}

fn rename_folder(manifest: &mut Manifest, from: &str, to: &str) {
    for object in
        manifest.blocks.iter_mut().filter_map(|entry| entry.cold.as_mut()).filter(|object| object.folder == from)
    {
        to.clone_into(&mut Arc::make_mut(object).folder);
    }
}

/// Length and checksum of the bytes that were written.
#[derive(Default)]
struct Summed {
    bytes: u64,
    crc: crc32fast::Hasher,
}

impl Write for Summed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.crc.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
