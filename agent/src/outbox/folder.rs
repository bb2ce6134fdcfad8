//! The folder of an outbox: its lock, its file system, and writes that are synced.
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::error::Error;

const DISK_BYTES_DEFAULT: u64 = 1 << 30;
/// Numbers of tmpfs and ramfs in the answer of `statfs`.
const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// A locked folder.
#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    lock: File,
    /// Bytes that files may still grow by, for tests of a full disk.
    #[cfg(test)]
    pub(super) free_bytes: std::sync::atomic::AtomicU64,
}

/// Whether the folder, or the place where it will be, is on a file system in memory.
pub fn is_in_memory(dir: &Path) -> bool {
    let system = dir.ancestors().chain([Path::new(".")]).find_map(|path| rustix::fs::statfs(path).ok());
    system.is_some_and(|system| IN_MEMORY.contains(&(system.f_type as u32)))
}

/// Bound of an outbox whose user has set none: 1 GiB on a disk, and a quarter of `budget_bytes` on tmpfs.
///
/// Pages of tmpfs count against the memory limit of the cgroup, and the kernel cannot reclaim them.
pub fn disk_bytes_default(dir: &Path, budget_bytes: u64) -> u64 {
    if is_in_memory(dir) { (budget_bytes / 4).min(DISK_BYTES_DEFAULT) } else { DISK_BYTES_DEFAULT }
}

impl Folder {
    /// Makes the folder if it is missing. The kernel ends the lock with the process, so a crash leaves none behind.
    pub(super) fn lock(path: &Path) -> Result<Self, Error> {
        make(path)?;
        let lock_path = path.join("lock");
        let lock = options().open(&lock_path).map_err(Error::file("open", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(Error::Locked { path: path.to_owned() }),
            Err(TryLockError::Error(source)) => return Err(Error::file("lock", lock_path)(source)),
        }
        Ok(Self {
            path: path.to_owned(),
            lock,
            #[cfg(test)]
            free_bytes: u64::MAX.into(),
        })
    }

    pub(super) fn unlock(&self) -> Result<(), Error> {
        self.lock.unlock().map_err(Error::file("unlock", &self.path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Opens a file for reading and writing, and makes it if it is missing.
    pub(super) fn open(&self, name: &str) -> Result<File, Error> {
        make(&self.path)?;
        options().open(self.join(name)).map_err(Error::file("open", self.join(name)))
    }

    /// Writes and syncs.
    pub(super) fn write(&self, file: &File, name: &str, bytes: &[u8], offset: u64) -> Result<(), Error> {
        let write = || {
            #[cfg(test)]
            self.take_room(file, bytes, offset)?;
            file.write_all_at(bytes, offset)?;
            file.sync_data()
        };
        write().map_err(Error::file("write", self.join(name)))
    }

    /// Writes the part that fits and fails, as a full disk does.
    #[cfg(test)]
    fn take_room(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        let room = self.free_bytes.load(std::sync::atomic::Ordering::SeqCst);
        let fitting = file.metadata()?.len().saturating_add(room).saturating_sub(offset);
        if fitting >= bytes.len() as u64 {
            return Ok(());
        }
        file.write_all_at(&bytes[..fitting as usize], offset)?;
        Err(io::ErrorKind::StorageFull.into())
    }

    /// Removes a file. One that is gone already is no error.
    pub(super) fn remove(&self, name: &str) -> Result<(), Error> {
        match fs::remove_file(self.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::file("remove", self.join(name))(error)),
            _ => Ok(()),
        }
    }

    /// Makes new names durable.
    pub(super) fn sync(&self) -> Result<(), Error> {
        sync(&self.path)
    }
}

/// Logs may hold secrets, so only the agent's user reads its files.
fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    options
}

fn make(path: &Path) -> Result<(), Error> {
    let missing = path.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.is_dir()).count();
    if missing > 0 {
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(Error::file("create", path))?;
    }
    path.ancestors().skip(1).take(missing).try_for_each(sync)
}

fn sync(path: &Path) -> Result<(), Error> {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    File::open(path).and_then(|folder| folder.sync_all()).map_err(Error::file("sync", path))
}
