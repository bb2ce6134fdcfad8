//! Owner of a data directory. Root may run an offline tool, and the node must open afterwards what the tool wrote.
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

/// User and group that own a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Owner(u32, u32);

impl Owner {
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        fs::symlink_metadata(path).map(|metadata| Self::from(&metadata))
    }

    /// Gives `path`, and what is below it, to this owner.
    pub(crate) fn take(self, path: &Path) -> io::Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        if Self::from(&metadata) != self {
            lchown(path, Some(self.0), Some(self.1))?;
        }
        if metadata.is_dir() {
            for entry in fs::read_dir(path)? {
                self.take(&entry?.path())?;
            }
        }
        Ok(())
    }
}

impl From<&Metadata> for Owner {
    fn from(metadata: &Metadata) -> Self {
        Self(metadata.uid(), metadata.gid())
    }
}
