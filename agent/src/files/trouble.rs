//! The cases of bad input and of lost bytes that the log and the status name.
use std::io;
use std::path::PathBuf;

use super::handle::Identity;
use super::lines::LINE_BYTES_MAX;

/// A trouble with one file. Other files are read on.
#[derive(Debug, thiserror::Error)]
pub(super) enum Trouble {
    #[error("a line is longer than {} KiB and is sent in pieces", LINE_BYTES_MAX >> 10)]
    LongLine,
    #[error("a run of NUL bytes is skipped; writers should open a file for appending if it is truncated")]
    Hole,
    #[error("the file is binary and is not read; leave it out with `__path_exclude__`, or set `decompression`")]
    Binary,
    #[error("the file shrank or was overwritten, and is read from its start")]
    Truncated,
    #[error("the end of the file did not survive a reboot; reading goes on at byte {offset}")]
    Reboot { offset: u64 },
    #[error("the former agent's position {offset} fits no file; the file is read from its start")]
    FormerPosition { offset: u64 },
    #[error("the position is lost; reading goes on at the end of the file, at byte {offset}")]
    PositionLost { offset: u64 },
    #[error("{} is damaged after {offset} bytes of content: {error}", path.display())]
    Damaged { path: PathBuf, offset: u64, error: io::Error },
    #[error("cannot read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("the path is {0} and is not read; leave it out with `__path_exclude__`")]
    NoFile(&'static str),
}

/// Bytes of a log that will never be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) reason: Reason,
    pub(super) bytes: u64,
    /// Whether nothing more can be missing. The agent cannot know what was written and removed while it did not run.
    pub(super) is_exact: bool,
}

/// The numbers are part of docs/formats/agent-files.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    Vanished = 0,
    Truncated = 1,
    Damaged = 2,
    PositionLost = 3,
}

impl Reason {
    pub(super) const ALL: [Self; 4] = [Self::Vanished, Self::Truncated, Self::Damaged, Self::PositionLost];

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Vanished => "vanished_unread",
            Self::Truncated => "truncated_unread",
            Self::Damaged => "damaged_file",
            Self::PositionLost => "position_lost",
        }
    }
}

/// The troubles and losses that one step has met in one log.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) troubles: Vec<Trouble>,
    pub(super) losses: Vec<Lost>,
    /// The file of a loss of unknown size. Another log may still find it.
    pub(super) missing: Option<Identity>,
    /// Files that were taken over from other logs, with their positions.
    pub(super) inherited: Vec<Identity>,
}
