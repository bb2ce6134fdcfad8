//! The directory for files that are fetched from a bucket. They have no names, so a kill leaves nothing.
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::import::input::name;

pub(super) struct Scratch(PathBuf);

impl Scratch {
    /// Uses the directory of `--temp-dir` or `TMPDIR`. Fails if no file can be made there.
    pub(super) fn new(flag: Option<&Path>) -> Result<Self, Error> {
        let variable = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty()).map(PathBuf::from);
        match flag.or(variable.as_deref()) {
            Some(dir) => Self::first_usable(dir, None),
            // The image has no `/tmp`, and its working directory is the data volume.
            None => Self::first_usable(Path::new("/tmp"), Some(Path::new("."))),
        }
    }

    fn first_usable(first: &Path, second: Option<&Path>) -> Result<Self, Error> {
        let scratch = Self(first.to_owned());
        match (scratch.file(), second) {
            (Ok(_), _) => Ok(scratch),
            (Err(_), Some(second)) => Self::first_usable(second, None),
            (Err(error), None) => Err(Error::Import(scratch.failure(&error))),
        }
    }

    pub(super) fn file(&self) -> io::Result<File> {
        let path = self.0.join(format!("trine-import-{:032x}", rand::random::<u128>()));
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        std::fs::remove_file(path).map(|()| file)
    }

    pub(super) fn failure(&self, error: &io::Error) -> String {
        format!(
            "write a temporary file in {:?}: {error}; name a directory with room for it in --temp-dir, or set TMPDIR",
            name(&self.0)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_directory_stands_in_for_one_that_is_absent() {
        let volume = tempfile::tempdir().unwrap();
        let absent = volume.path().join("tmp");
        let scratch = Scratch::first_usable(&absent, Some(volume.path())).unwrap();
        let _open = scratch.file().unwrap();
        assert_eq!((scratch.0.as_path(), volume.path().read_dir().unwrap().count()), (volume.path(), 0));
        assert!(Scratch::new(Some(&absent)).err().unwrap().to_string().contains("--temp-dir"));
    }
}
