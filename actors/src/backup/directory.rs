//! Names of the files in a backup directory, and the documents in it.
//!
//! ```text
//! trine-backup                                   names the cluster
//! backups/ID/{catalogue,metadata,shard-N.manifest}
//! blocks/SIGNAL-DIGEST-CRC-BYTES.trnb
//! log/SHARD/FIRST-END.log
//! tails/SHARD, tails/node-ID                     the newest entries of logs
//! deletions/TIME-SHARD-INDEX.log                 an entry that deletes series
//! verified                                       the result of the verifications
//! successors                                     the directories with newer backups
//! metadata/TIME.state                            the metadata after a change of its tables
//! writers/                                       tickets of writers, and notes of forks
//! histories/ID/{log,tails,deletions,metadata}    the archive of a later history
//! objects/ sweeps/ pins/ unused                  the tier: `docs/formats/tier.md`
//! ```
//! A file has its name only once it is whole. A backup exists once it has its catalogue.

use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use trine_bucket::{Bucket, Client, Location};
use trine_store::shard::{ArchivedLog, BlockEntry, Manifest};

use super::catalogue::Catalogue;
use super::error::BackupError;
use crate::host::level::Level;
use crate::meta::{Export, decode_export};

/// The folders whose content the directory's cluster removes.
pub(super) const FOLDERS: [&str; 11] =
    ["objects", "sweeps", "pins", "backups", "blocks", "log", "tails", "deletions", "metadata", "histories", "writers"];
/// Begins the first line of marker and catalogues. The feature level follows.
const HEAD: &str = "trine-backup level ";
/// Folders in which the backups of clusters are looked for.
const CLUSTERS_MAX: usize = 64;

/// A directory that is, or is to become, a backup directory.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    /// An absolute path or a URL. The paths of all files begin with it.
    root: PathBuf,
    bucket: Option<Bucket>,
    /// Chooses the archive: logs, tails, deletions and tables.
    history: u64,
}

impl PartialEq for Directory {
    fn eq(&self, other: &Self) -> bool {
        self.root == other.root && self.history == other.history
    }
}

impl Directory {
    /// Takes an absolute path, or a URL of the node's object store. Reads nothing.
    pub(crate) fn new(name: &str, store: Option<&Client>) -> Result<Self, BackupError> {
        let path = name.strip_prefix("file://").unwrap_or(name);
        if path.starts_with('/') {
            return Ok(Self { root: Path::new(path).components().collect(), bucket: None, history: 0 });
        }
        if !path.contains(':') {
            return Err(BackupError::Relative { directory: name.to_owned() });
        }
        let location: Location = name.parse().map_err(BackupError::Url)?;
        let root = PathBuf::from(location.to_string());
        let store = store.ok_or_else(|| BackupError::NoObjectStore { directory: location.to_string() })?;
        Ok(Self {
            bucket: Some(Bucket::new(store, location).map_err(BackupError::bucket("use", &root))?),
            root,
            history: 0,
        })
    }

    /// The directory that gets a cluster's backups. Clusters share the configured folder, so each has its own below it.
    pub(crate) fn for_cluster(self, cluster: &str, home: Option<&Self>) -> Result<Self, BackupError> {
        if home == Some(&self) { self.child(cluster) } else { Ok(self) }
    }

    /// This directory, or the only one with backups directly below it in an object store. A cluster's id is lost with its
    /// disks. The folder of the cluster `ignored` counts only if no other one has backups.
    pub(crate) fn or_only_child(self, home: Option<&Self>, ignored: Option<&str>) -> Result<Self, BackupError> {
        if (self.bucket.is_none() && home != Some(&self)) || self.is_present()? {
            return Ok(self);
        }
        let mut folders = self.entries(&self.root)?;
        folders.retain(|entry| self.bucket.is_none() || entry.modified.is_none());
        if folders.len() > CLUSTERS_MAX {
            return Ok(self);
        }
        let children: Vec<Self> = folders.iter().filter_map(|folder| self.child(&folder.name).ok()).collect();
        let newest = self.map(&children, |child| child.is_present()?.then(|| child.backup_ids()).transpose())?;
        let mut found: Vec<_> =
            children.into_iter().zip(newest).filter_map(|(child, newest)| Some((child, newest?.pop()?))).collect();
        if let Some(ignored) = ignored.filter(|_| found.len() > 1) {
            found.retain(|(child, _)| !child.root.ends_with(ignored));
        }
        if found.len() > 1 {
            let choices = found.iter().map(|(child, id)| format!("{} (newest backup {id})", child.name())).collect();
            return Err(BackupError::SeveralClusters { directory: self.name(), choices });
        }
        Ok(found.pop().map_or(self, |(child, _)| child))
    }

    pub(crate) fn child(&self, name: &str) -> Result<Self, BackupError> {
        Self::new(&format!("{}/{name}", self.name()), self.bucket().map(Bucket::client))
    }

    /// `None` on a file system.
    pub(crate) fn bucket(&self) -> Option<&Bucket> {
        self.bucket.as_ref()
    }

    pub(crate) fn in_history(&self, history: u64) -> Self {
        Self { history, ..self.clone() }
    }

    /// The directory with the archive that belongs to a backup.
    pub(super) fn of(&self, backup: &Catalogue) -> Self {
        self.in_history(backup.history.unwrap_or(0))
    }

    pub(crate) fn history(&self) -> u64 {
        self.history
    }

    pub(super) fn histories(&self) -> PathBuf {
        self.root.join("histories")
    }

    pub(super) fn archive(&self) -> PathBuf {
        if self.history == 0 { self.root.clone() } else { self.histories().join(format!("{:016x}", self.history)) }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn name(&self) -> String {
        self.root.display().to_string()
    }

    pub(super) fn backups(&self) -> PathBuf {
        self.root.join("backups")
    }

    pub(super) fn blocks(&self) -> PathBuf {
        self.root.join("blocks")
    }

    pub(super) fn logs(&self) -> PathBuf {
        self.archive().join("log")
    }

    pub(super) fn tails(&self) -> PathBuf {
        self.archive().join("tails")
    }

    pub(super) fn deletions(&self) -> PathBuf {
        self.archive().join("deletions")
    }

    pub(super) fn tables(&self) -> PathBuf {
        self.archive().join("metadata")
    }

    pub(crate) fn tables_at(&self, time_ms: u64) -> PathBuf {
        self.tables().join(format!("{time_ms}.state"))
    }

    pub(crate) fn metadata(&self, backup: &str) -> PathBuf {
        self.backups().join(backup).join("metadata")
    }

    pub(crate) fn manifest(&self, backup: &str, shard: u32) -> PathBuf {
        self.backups().join(backup).join(format!("shard-{shard:05}.manifest"))
    }

    /// The copy of a block, or the object that the backup names.
    pub(crate) fn block(&self, entry: &BlockEntry) -> PathBuf {
        if let Some(object) = &entry.cold {
            return object.path().into();
        }
        let BlockEntry { signal, digest, crc, bytes, .. } = entry;
        self.blocks().join(format!("{}-{digest:032x}-{crc:08x}-{bytes}.trnb", signal.as_str()))
    }

    /// Free bytes of the file system; `None` if it does not tell, and for a bucket.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let None = self.bucket else { return None };
        let stats = rustix::fs::statvfs(&self.root).ok().filter(|stats| stats.f_blocks > 0)?;
        Some(stats.f_bavail.saturating_mul(stats.f_frsize))
    }

    pub(crate) fn read_manifest(&self, backup: &str, shard: u32) -> Result<Manifest, BackupError> {
        let path = self.manifest(backup, shard);
        let mut manifest =
            self.read(&path, |bytes| Manifest::decode(bytes).map_err(|error| BackupError::damaged(&path, error)))?;
        self.locate_objects(&mut manifest);
        if manifest.shard == shard { Ok(manifest) } else { Err(BackupError::damaged(&path, "it is of another shard")) }
    }

    pub(super) fn read_entries(&self, path: &Path) -> Result<ArchivedLog, BackupError> {
        self.read(path, |bytes| ArchivedLog::decode(bytes).map_err(|error| BackupError::damaged(path, error)))
    }

    pub(super) fn read_export(&self, path: &Path) -> Result<Export, BackupError> {
        self.read(path, |bytes| decode_export(bytes).map_err(|error| BackupError::damaged(path, error)))
    }

    pub(super) fn try_read_document<T: DeserializeOwned>(&self, path: &Path) -> Result<Option<T>, BackupError> {
        self.try_read(path, |bytes| decode_document(path, bytes))
    }

    pub(super) fn write_document(&self, path: &Path, level: u32, value: &impl Serialize) -> Result<(), BackupError> {
        self.write(path, &encode_document(level, value).map_err(BackupError::io("write", path))?)
    }
}

/// Three lines: the level that a reader must know, JSON, and the crc32 of both.
pub(super) fn encode_document(level: u32, value: &impl Serialize) -> io::Result<Vec<u8>> {
    let body = format!("{HEAD}{level}\n{}\n", serde_json::to_string(value)?);
    Ok(format!("{body}{:08x}\n", crc32fast::hash(body.as_bytes())).into_bytes())
}

pub(super) fn decode_document<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<T, BackupError> {
    let (body, crc) = bytes.split_at(bytes.len().saturating_sub(9));
    if crc != format!("{:08x}\n", crc32fast::hash(body)).as_bytes() {
        return Err(BackupError::damaged(path, "its checksum does not match"));
    }
    let lines = str::from_utf8(body).ok().and_then(|text| text.strip_prefix(HEAD)?.split_once('\n'));
    let parts = lines.and_then(|(level, json)| Some((level.parse::<u32>().ok()?, json)));
    let (level, json) = parts.ok_or_else(|| BackupError::damaged(path, "its first line names no level"))?;
    if Level::new(level).is_none() {
        return Err(BackupError::NewerLevel { path: path.display().to_string(), level });
    }
    serde_json::from_str(json).map_err(|error| BackupError::damaged(path, error))
}
