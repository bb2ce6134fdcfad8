//! A block's file that remembers where a reader found it damaged.
use std::error::Error as StdError;
use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::OnceLock;

use trine_store::read_at::{DamageKind, LocalFile, ReadAt};
use trine_store::{rows, tsdb};

use crate::error::chain;

/// Bytes of the tail of a block of metrics, and of the trailer of one of rows.
const METRICS_TAIL: u64 = 24;
const ROWS_TRAILER: u64 = 32;
/// Place of the version in every block.
const VERSION_AT: u64 = 4;

/// A file, and the first damage that was reported.
#[derive(Debug)]
pub(super) struct Watched {
    file: LocalFile,
    found: OnceLock<(u64, &'static str)>,
}

impl Watched {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: LocalFile::open(path)?, found: OnceLock::new() })
    }

    /// Its first four bytes; zeros for what it does not have.
    pub(super) fn magic(&self) -> io::Result<[u8; 4]> {
        let mut magic = [0; 4];
        let len = usize::try_from(self.file.len()).unwrap_or(4).min(4);
        self.file.read_exact_at(&mut magic[..len], 0)?;
        Ok(magic)
    }
}

impl ReadAt for Watched {
    fn len(&self) -> u64 {
        self.file.len()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn report(&self, offset: u64, section: &'static str, _kind: DamageKind, _reason: &dyn Display) {
        // The first is the cause of what follows.
        self.found.get_or_init(|| (offset, section));
    }
}

/// Returns one sentence about a damaged block: its name, the place of the damage, and the reason.
pub(super) fn damage(name: &str, file: &Watched, error: &(dyn StdError + 'static)) -> String {
    let why = chain(error);
    match file.found.get().copied().or_else(|| place(error, file.len())) {
        Some((offset, section)) => format!("block {name} is damaged at byte {offset} ({section}): {why}"),
        None => format!("block {name} is damaged: {why}"),
    }
}

/// Returns the place of the section that an error names, for the sections at both ends of a file: nothing reports these.
fn place(error: &(dyn StdError + 'static), len: u64) -> Option<(u64, &'static str)> {
    let mut causes = std::iter::successors(Some(error), |&cause| cause.source());
    causes.find_map(|cause| match (cause.downcast_ref(), cause.downcast_ref()) {
        (Some(error), _) => place_in_rows(error, len),
        (_, Some(error)) => place_in_metrics(error, len),
        (None, None) => None,
    })
}

fn place_in_rows(error: &rows::Error, len: u64) -> Option<(u64, &'static str)> {
    use rows::Error as E;
    match error {
        E::Version { .. } => Some((VERSION_AT, "header")),
        E::Read { region, at, .. } | E::Checksum { region, at } | E::Decompress { region, at } => Some((*at, region)),
        E::Mismatch { region: region @ "block header" } => Some((0, region)),
        E::Mismatch { region: region @ "block trailer" } => Some((len.saturating_sub(ROWS_TRAILER), region)),
        E::Mismatch { .. } | E::Decode { .. } | E::Magic { .. } | E::Memory(_) | E::Lost { .. } | E::Restricted => None,
    }
}

fn place_in_metrics(error: &tsdb::Error, len: u64) -> Option<(u64, &'static str)> {
    use tsdb::Error as E;
    let section = match error {
        E::Version { .. } => return Some((VERSION_AT, "header")),
        E::Read { section, .. }
        | E::Checksum { section, .. }
        | E::Decode { section, .. }
        | E::Damaged { section, .. } => *section,
        E::Lost { .. } | E::Head { .. } | E::Memory(_) => return None,
    };
    match section {
        "header" => Some((0, "header of metrics block")),
        "tail" => Some((len.saturating_sub(METRICS_TAIL), "tail of metrics block")),
        _ => None,
    }
}
