//! Errors of the journal's reader.
use std::io;

/// A journal job that cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot start the reader of the journal for the job {job:?}: {source}")]
    Start { job: String, source: io::Error },
}

/// A part of a journal file that cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("not a journal file")]
    NoJournal,
    #[error("the file uses unknown features (flags {0:#x}). Update the agent")]
    Features(u32),
    #[error("damaged {object} at offset {offset}. `journalctl --verify` says more")]
    Damaged { object: &'static str, offset: u64 },
    #[error("the field at offset {offset} cannot be decompressed: {source}")]
    Compression { offset: u64, source: io::Error },
}
