//! Reads a folder at the start: checkpoints, waiting requests, torn writes and damage.
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::io::Errno;
use tracing::{info, warn};
use xxhash_rust::xxh3::xxh3_64;

use super::error::Error;
use super::positions::{self, Positions};
use super::record::{Header, Payload};
use super::segment::{self, Stretch, UnknownVersion};
use super::shared::{Lost, Shared, State};
use crate::line;

/// Reason of the loss of requests whose bytes have changed on disk.
pub(super) const DAMAGED: &str = "outbox_damaged";
/// File in which compaction builds a segment.
pub(super) const COMPACTING: &str = "compacting";
/// A start forgets a loss whose last case is older. Losses of files are listed as long.
const LISTED_NS: i64 = 7 * 24 * 3600 * 1_000_000_000;
/// Damaged places that the next start does not count again.
const DAMAGES_MAX: usize = 256;

/// The past of an outbox's folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// Nothing was ever appended.
    New,
    /// The checkpoints are known. A source without one has never been read.
    Whole,
    /// All copies of the checkpoints are lost. A source without a checkpoint may have been read before.
    Damaged,
}

/// The segment that takes new records.
#[derive(Debug)]
pub(super) struct OpenSegment {
    pub(super) number: u64,
    pub(super) file: File,
    pub(super) bytes: u64,
    /// Size of header and snapshot.
    pub(super) snapshot_bytes: u64,
}

/// The start of the writer. All else goes into the shared state.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) history: History,
    pub(super) positions: Positions,
    /// Index of the positions file that is not the newest whole one.
    pub(super) spare: usize,
    pub(super) open: Option<OpenSegment>,
}

struct Recovery<'a> {
    shared: &'a Shared,
    state: &'a mut State,
    positions: Positions,
    now_s: f64,
    /// Whether a positions file or a snapshot has given all checkpoints.
    has_base: bool,
    /// Whether the folder shows that something was appended.
    has_past: bool,
    /// Number behind the last append that the segments account for, whole or damaged.
    found_end: u64,
    /// Hashes of the descriptions of all damage that loses requests.
    damages: Vec<u64>,
}

pub(super) fn recover(shared: &Shared) -> Result<Recovered, Error> {
    let state = &mut *shared.lock();
    let now_s = line::now_ns() as f64 / 1e9;
    let mut recovery = Recovery {
        shared,
        state,
        positions: Positions::default(),
        now_s,
        has_base: false,
        has_past: false,
        found_end: 0,
        damages: Vec::new(),
    };
    shared.folder.remove(COMPACTING)?;
    let spare = recovery.read_positions()?;
    let numbers = segment_numbers(shared.folder.path())?;
    let mut open = None;
    for number in &numbers {
        open = recovery.read_segment(*number, numbers.last() == Some(number))?;
    }
    shared.folder.sync()?;
    recovery.note_missing_end();
    let Recovery { state, mut positions, has_base, has_past, damages, .. } = recovery;
    positions.damages = damages;
    let history = match (has_past, has_base) {
        (false, _) => History::New,
        (true, true) => History::Whole,
        (true, false) => History::Damaged,
    };
    state.appended_end = state.durable_end;
    state.snapshot_bytes = open.as_ref().map_or(0, |open| open.snapshot_bytes);
    // A whole file without checkpoints would hide the damage from the next start.
    state.is_unsaved = history != History::Damaged;
    if let requests @ 1.. = state.backlog.waiting_count() {
        info!(client = shared.name, requests, bytes = state.backlog.waiting_bytes(), "sending what the last run left");
    }
    Ok(Recovered { history, positions, spare, open })
}

impl Recovery<'_> {
    /// Takes the newest whole generation, and returns the index of the other one.
    fn read_positions(&mut self) -> Result<usize, Error> {
        let mut spare = 0;
        let mut unreadable = 0;
        for (index, name) in positions::NAMES.into_iter().enumerate() {
            let path = self.shared.folder.join(name);
            let Some(bytes) = read(&path)? else { continue };
            match Positions::decode(&bytes).map_err(|version| version.error(&path))? {
                Some(found) if self.has_base && found.generation <= self.positions.generation => {}
                Some(found) => {
                    self.positions = found;
                    self.has_base = true;
                    spare = 1 - index;
                }
                None => {
                    unreadable += 1;
                    self.note_repair(format!("{} was torn or damaged, and is written again", path.display()));
                }
            }
        }
        // One unreadable file alone may be the very first write.
        self.has_past = self.positions.durable_end > 0 || unreadable == positions::NAMES.len();
        self.state.durable_end = self.positions.durable_end;
        self.state.checkpoints = self.positions.checkpoints.clone();
        let now_ns = line::now_ns();
        self.positions.losses.retain(|_, lost| now_ns.saturating_sub(lost.time_ns) < LISTED_NS);
        self.state.counts.losses = self.positions.losses.clone();
        Ok(spare)
    }

    /// Returns the segment if it is the last one and can take further records.
    fn read_segment(&mut self, number: u64, is_last: bool) -> Result<Option<OpenSegment>, Error> {
        let name = segment::name(number);
        let path = self.shared.folder.join(&name);
        let bytes = read(&path)?.unwrap_or_default();
        let mut stretches = segment::scan(number, &bytes).map_err(|version| version.error(&path))?;
        let mut size = bytes.len();
        if is_last && let Some(torn) = self.torn_tail(number, &stretches) {
            info!(file = %path.display(), bytes = torn.len(), "dropped a write that was never synced or sent");
            stretches.pop();
            size = torn.start;
        }
        if size <= segment::HEADER_BYTES {
            if !is_last {
                self.note_damage(&path, 0..size, u64::MAX);
            }
            return self.shared.folder.remove(&name).map(|()| None);
        }
        self.state.backlog.set_size(number, size as u64);
        self.state.durable_end = self.state.durable_end.max(number + 1);
        for (index, stretch) in stretches.iter().enumerate() {
            match (stretch, stretches.get(index + 1)) {
                (Stretch::Record { header, payload, place }, _) => self.take(*header, payload, place.start),
                (Stretch::Unreadable(place), Some(Stretch::Record { header, .. })) => {
                    self.note_damage(&path, place.clone(), header.number);
                }
                (Stretch::Unreadable(place), _) => self.note_damage(&path, place.clone(), self.positions.durable_end),
            }
        }
        if !is_last {
            return Ok(None);
        }
        // A killed agent may have left its last record in the page cache alone, and nothing is sent before its fsync.
        let file = self.shared.folder.open(&name)?;
        file.set_len(size as u64).and_then(|()| file.sync_all()).map_err(Error::file("sync", &path))?;
        let is_whole = stretches.iter().all(|stretch| matches!(stretch, Stretch::Record { .. }));
        Ok(match stretches.first() {
            Some(Stretch::Record { header, place, .. }) if header.is_snapshot && is_whole => {
                Some(OpenSegment { number, file, bytes: size as u64, snapshot_bytes: place.end as u64 })
            }
            _ => None,
        })
    }

    /// The unreadable end of the last segment, unless the positions show that it was synced.
    ///
    /// Each record has an fsync of its own, so a crash tears only the last one.
    fn torn_tail(&self, number: u64, stretches: &[Stretch<'_>]) -> Option<Range<usize>> {
        let (Stretch::Unreadable(tail), before) = stretches.split_last()? else { return None };
        let end = match before.last() {
            Some(Stretch::Record { header, .. }) => header.end,
            _ => number,
        };
        (self.positions.durable_end <= end).then(|| tail.clone())
    }

    fn take(&mut self, header: Header, payload: &Payload<'_>, offset: usize) {
        if header.number >= self.positions.folded_end {
            payload.apply(header, &mut self.state.checkpoints);
        }
        self.has_base |= header.is_snapshot;
        self.has_past |= header.end > 0;
        self.found_end = self.found_end.max(header.end);
        self.state.durable_end = self.state.durable_end.max(header.end);
        let written_s = (f64::from(header.written_s) - self.now_s).min(0.0) as f32;
        let is_waiting = |queue: &_| !self.positions.is_acknowledged(queue, header.number);
        self.state.backlog.add((header.number, offset), payload, written_s, is_waiting);
    }

    /// Names damaged bytes. They held appends below `end`.
    fn note_damage(&mut self, path: &Path, place: Range<usize>, end: u64) {
        self.has_past = true;
        self.found_end = self.found_end.max(end);
        let detail = format!("bytes {} to {} of {} are damaged", place.start, place.end, path.display());
        if end > 0 && end <= self.positions.acknowledged_end() || place == (0..segment::HEADER_BYTES) {
            return self.note_repair(format!("{detail}, but held nothing that was still to be sent"));
        }
        warn!(client = self.shared.name, detail, "requests in the outbox are lost; check the disk");
        self.count_damage(place.len() as u64, detail);
    }

    /// Names requests that the positions wait for, and whose segment was removed or shortened.
    fn note_missing_end(&mut self) {
        if self.found_end.max(self.positions.acknowledged_end()) < self.positions.durable_end {
            let folder = self.shared.folder.path().display();
            let detail = format!("the newest records in {folder} are missing; files and journal are read again");
            warn!(client = self.shared.name, detail, "requests in the outbox are lost");
            self.count_damage(0, detail);
        }
    }

    /// Counts damage, unless the losses of the last run have it already.
    fn count_damage(&mut self, bytes: u64, detail: String) {
        let hash = xxh3_64(detail.as_bytes());
        self.damages.extend((self.damages.len() < DAMAGES_MAX).then_some(hash));
        if !self.positions.damages.contains(&hash) {
            self.state.counts.lose(None, DAMAGED, Lost { bytes, detail, ..Lost::default() });
        }
    }

    fn note_repair(&mut self, detail: String) {
        self.shared.note_repair(self.state, detail);
    }
}

impl UnknownVersion {
    pub(super) fn error(self, path: &Path) -> Error {
        Error::Version { path: path.to_owned(), version: self.0 }
    }
}

/// Reads a file. One that the device refuses counts as zeroed, because an error would end each start.
fn read(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => read_sectors(path).map(Some),
        Err(error) => Err(Error::file("read", path)(error)),
    }
}

/// Whether another read would fail, too.
pub(super) fn is_lasting(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
        || Errno::from_io_error(error) == Some(Errno::IO)
}

/// Reads a file piece by piece, with zeros for the pieces that the device refuses.
fn read_sectors(path: &Path) -> Result<Vec<u8>, Error> {
    const PIECE_BYTES: usize = 4 << 10;
    let file = File::open(path).map_err(Error::file("open", path))?;
    let mut bytes = vec![0; file.metadata().map_err(Error::file("read", path))?.len() as usize];
    for (index, piece) in bytes.chunks_mut(PIECE_BYTES).enumerate() {
        if file.read_exact_at(piece, (index * PIECE_BYTES) as u64).is_err() {
            piece.fill(0);
        }
    }
    Ok(bytes)
}

fn segment_numbers(folder: &Path) -> Result<Vec<u64>, Error> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(folder).map_err(Error::file("list", folder))? {
        let name = entry.map_err(Error::file("list", folder))?.file_name();
        numbers.extend(name.to_str().and_then(segment::number));
    }
    numbers.sort_unstable();
    Ok(numbers)
}
