//! The place that the files of a block come from.
use std::fs::File;
use std::io;

use crate::error::Error;

pub(in crate::import) trait Folder {
    /// Opens a file such as `chunks/000001`. The inner error is damage of the block, and the outer one ends the reading.
    fn open(&self, name: &str) -> Result<io::Result<File>, Error>;
}
