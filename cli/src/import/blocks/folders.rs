//! Blocks on a disk: a snapshot of Prometheus, or the copy of a bucket.
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::store::Store;
use crate::error::Error;
use crate::import::input::name;

/// The directory of each block, by id.
pub(in crate::import) struct Folders(BTreeMap<String, PathBuf>);

impl Folders {
    pub(in crate::import) fn new(dirs: Vec<PathBuf>) -> Self {
        // The names sort by age. The number tells apart the copies of a block in several snapshots.
        let id = |number: usize, dir: &Path| format!("{}/{number:09}", dir.file_name().unwrap_or_default().display());
        Self(dirs.into_iter().enumerate().map(|(number, dir)| (id(number, &dir), dir)).collect())
    }

    fn file(&self, id: &str, name: &str) -> io::Result<File> {
        File::open(self.0[id].join(name))
    }
}

impl Store for Folders {
    fn noun(&self) -> &'static str {
        "the folder"
    }

    fn name(&self) -> String {
        self.noun().to_owned()
    }

    fn identity(&self) -> String {
        let modified = |dir: &Path| dir.join("index").metadata().and_then(|about| about.modified()).ok();
        format!("{:?}", Vec::from_iter(self.0.values().map(|dir| (dir.canonicalize().ok(), modified(dir)))))
    }

    fn is_live(&self) -> bool {
        false
    }

    fn ids(&self) -> Result<Vec<String>, Error> {
        Ok(self.0.keys().cloned().collect())
    }

    fn path(&self, id: &str) -> String {
        name(&self.0[id])
    }

    fn read(&self, id: &str, name: &str, bytes_max: u64) -> Result<io::Result<Vec<u8>>, Error> {
        let mut bytes = Vec::new();
        Ok(self.file(id, name).and_then(|file| file.take(bytes_max).read_to_end(&mut bytes)).map(|_| bytes))
    }

    fn open(&self, id: &str, name: &str) -> Result<io::Result<File>, Error> {
        Ok(self.file(id, name))
    }
}
