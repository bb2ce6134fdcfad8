//! The place that the files of a block come from.
use std::fs::File;
use std::io;
use std::path::Path;

use crate::error::Error;

pub(in crate::import) trait Folder {
    /// Opens a file such as `chunks/000001`. The inner error is damage of the block, and the outer one ends the reading.
    fn open(&self, name: &str) -> Result<io::Result<File>, Error>;

    /// Labels that each series gets, also in place of its own.
    fn labels(&self) -> &[(String, String)] {
        &[]
    }
}

impl Folder for &Path {
    fn open(&self, name: &str) -> Result<io::Result<File>, Error> {
        Ok(File::open(self.join(name)))
    }
}
