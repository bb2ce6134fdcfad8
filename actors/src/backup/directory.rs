//! Names of the files in a backup directory, and durable writes into it.
//!
//! ```text
//! trine-backup                                   names the cluster
//! backups/ID/{catalogue,metadata,shard-N.manifest}
//! blocks/SIGNAL-DIGEST-CRC-BYTES.trnb
//! log/SHARD/FIRST-END.log
//! tails/SHARD                                    the newest entries of a log
//! deletions/TIME-SHARD-INDEX.log                 an entry that deletes series
//! verified                                       the result of the verifications
//! metadata/TIME.state                            the metadata after a change of its tables
//! ```
//! A file has its name only once it is whole. A backup exists once it has its catalogue.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trine_store::shard::{ArchivedLog, BlockEntry, Manifest};

use super::error::BackupError;
use crate::host::level::Level;
use crate::meta::{Export, decode_export};

const MARKER: &str = "trine-backup";
/// Begins the names of files that are being written.
pub(super) const TEMPORARY: &str = ".new-";
/// Begins the first line of marker and catalogues. The feature level follows.
const HEAD: &str = "trine-backup level ";
/// Largest file that is read whole. Manifests and metadata are far below it.
const FILE_BYTES_MAX: u64 = 512 << 20;

#[derive(Debug, Serialize, Deserialize)]
struct Marker {
    cluster: String,
}

/// A directory that is, or is to become, a backup directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Directory {
    root: PathBuf,
}

impl Directory {
    pub(crate) fn new(path: &str) -> Result<Self, BackupError> {
        let root: PathBuf = Path::new(path).components().collect();
        if root.is_absolute() { Ok(Self { root }) } else { Err(BackupError::Relative { directory: path.to_owned() }) }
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
        self.root.join("log")
    }

    pub(super) fn tails(&self) -> PathBuf {
        self.root.join("tails")
    }

    pub(super) fn deletions(&self) -> PathBuf {
        self.root.join("deletions")
    }

    pub(super) fn tables(&self) -> PathBuf {
        self.root.join("metadata")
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

    pub(crate) fn block(&self, entry: &BlockEntry) -> PathBuf {
        let BlockEntry { signal, digest, crc, bytes, .. } = entry;
        self.blocks().join(format!("{}-{digest:032x}-{crc:08x}-{bytes}.trnb", signal.as_str()))
    }

    /// The cluster whose backups these are.
    pub(crate) fn cluster(&self) -> Result<String, BackupError> {
        let path = self.root.join(MARKER);
        if !path.is_file() {
            return Err(BackupError::NotABackup { directory: self.name() });
        }
        Ok(read_document::<Marker>(&path)?.cluster)
    }

    /// Checks that the directory is missing, empty, or this cluster's. Returns whether it is this cluster's already.
    pub(crate) fn check_for(&self, cluster: &str) -> Result<bool, BackupError> {
        let is_foreign = |name: &String| name != "lost+found" && !name.starts_with('.');
        if !self.root.is_file() && !names(&self.root)?.iter().any(is_foreign) {
            return Ok(false);
        }
        match self.cluster()? {
            known if known == cluster => Ok(true),
            cluster => Err(BackupError::OtherCluster { directory: self.name(), cluster }),
        }
    }

    /// Makes it the backup directory of a cluster of this level. The marker keeps that level, so older backups stay readable.
    pub(crate) fn claim(&self, cluster: &str, level: Level) -> Result<(), BackupError> {
        if self.check_for(cluster)? {
            return Ok(());
        }
        write_document(&self.root.join(MARKER), level.number(), &Marker { cluster: cluster.to_owned() })
    }

    /// Free bytes of the file system; `None` if it does not tell.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let stats = rustix::fs::statvfs(&self.root).ok().filter(|stats| stats.f_blocks > 0)?;
        Some(stats.f_bavail.saturating_mul(stats.f_frsize))
    }

    /// Writes a whole file under a temporary name, and renames it. Durable on return.
    pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), BackupError> {
        Self::write_with(path, |file| file.write_all(bytes).map_err(BackupError::io("write", path)))
    }

    pub(super) fn write_with(
        path: &Path,
        fill: impl FnOnce(&mut File) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        let dir = path.parent().unwrap_or(Path::new("/"));
        create_dir(dir)?;
        let temporary = dir.join(format!("{TEMPORARY}{:016x}", rand::random::<u64>()));
        let written =
            File::create(&temporary).map_err(BackupError::io("create a file in", dir)).and_then(|mut file| {
                fill(&mut file)?;
                file.sync_all().and_then(|()| fs::rename(&temporary, path)).map_err(BackupError::io("write", path))
            });
        // The error of the write says more. A file that stays goes with the next expiry.
        written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        sync(dir)
    }

    pub(crate) fn read_manifest(&self, backup: &str, shard: u32) -> Result<Manifest, BackupError> {
        let path = self.manifest(backup, shard);
        let manifest = Manifest::decode(&read(&path)?).map_err(|error| BackupError::damaged(&path, error))?;
        if manifest.shard == shard { Ok(manifest) } else { Err(BackupError::damaged(&path, "it is of another shard")) }
    }
}

fn create_dir(dir: &Path) -> Result<(), BackupError> {
    let Some(parent) = dir.parent().filter(|_| !dir.is_dir()) else { return Ok(()) };
    create_dir(parent)?;
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(BackupError::io("create", dir)(error)),
        _ => sync(parent),
    }
}

fn sync(dir: &Path) -> Result<(), BackupError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(BackupError::io("sync", dir))
}

/// Names in a directory, sorted; none if it does not exist.
pub(super) fn names(dir: &Path) -> Result<Vec<String>, BackupError> {
    let listing = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listing => listing.map_err(BackupError::io("list", dir))?,
    };
    let names = listing.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<io::Result<_>>().map_err(BackupError::io("list", dir))?;
    names.sort_unstable();
    Ok(names)
}

/// Opens a file that a backup needs. One that is missing is damage.
pub(super) fn open(path: &Path) -> Result<(File, u64), BackupError> {
    match File::open(path).and_then(|file| Ok((file.metadata()?.len(), file))) {
        Ok((bytes, file)) => Ok((file, bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(BackupError::damaged(path, "the file is missing")),
        Err(error) => Err(BackupError::io("open", path)(error)),
    }
}

pub(super) fn read(path: &Path) -> Result<Vec<u8>, BackupError> {
    let (mut file, bytes) = open(path)?;
    if bytes > FILE_BYTES_MAX {
        return Err(BackupError::damaged(path, format!("it has {bytes} bytes")));
    }
    let mut content = Vec::new();
    io::Read::read_to_end(&mut file, &mut content).map_err(BackupError::io("read", path))?;
    Ok(content)
}

pub(super) fn read_entries(path: &Path) -> Result<ArchivedLog, BackupError> {
    ArchivedLog::decode(&read(path)?).map_err(|error| BackupError::damaged(path, error))
}

pub(super) fn read_export(path: &Path) -> Result<Export, BackupError> {
    decode_export(&read(path)?).map_err(|error| BackupError::damaged(path, error))
}

pub(super) fn write_document(path: &Path, level: u32, value: &impl Serialize) -> Result<(), BackupError> {
    Directory::write(path, &encode_document(level, value).map_err(BackupError::io("write", path))?)
}

/// Three lines: the level that a reader must know, JSON, and the crc32 of both.
pub(super) fn encode_document(level: u32, value: &impl Serialize) -> io::Result<Vec<u8>> {
    let body = format!("{HEAD}{level}\n{}\n", serde_json::to_string(value)?);
    Ok(format!("{body}{:08x}\n", crc32fast::hash(body.as_bytes())).into_bytes())
}

pub(super) fn read_document<T: DeserializeOwned>(path: &Path) -> Result<T, BackupError> {
    decode_document(path, &read(path)?)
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
