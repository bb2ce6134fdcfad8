//! One name of one job: its chain of files, its labels, and the session that turns its bytes into lines.
use std::io;
use std::mem::{Discriminant, discriminant};
use std::time::{Duration, Instant};

use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::chain::{Chain, Next};
use super::checkpoint::{self, Name, Place};
use super::format::{Encoding, Packing};
use super::handle::{Rest, Tally};
use super::lines::{self, Cut, LINE_BYTES_MAX};
use super::output::{Output, Time};
use super::record::TAIL_BYTES;
use super::trouble::{Findings, Trouble};
use super::walker::WalkId;
use crate::stage::{Pipeline, Session};

/// One turn reads the bytes before the offset and the longest line with its end.
const BUFFER_BYTES: usize = TAIL_BYTES + LINE_BYTES_MAX + 2;
/// Compressed files that are read at a time. Each takes a buffer and a decoder.
const INFLATERS_MAX: usize = 8;
/// The same for a file of bzip2, whose decoder takes 4 MiB.
const BZIP2_INFLATERS_MAX: usize = 2;
/// Time after which a file asks again for a decoder.
const INFLATER_WAIT: Duration = Duration::from_millis(20);
/// Time for which a trouble is not logged again for one log.
const QUIET: Duration = Duration::from_secs(600);

pub(super) struct Log {
    pub(super) name: Name,
    /// Index of the job. A checkpoint may name a job that the configuration has no more.
    pub(super) job: Option<usize>,
    pub(super) chain: Chain,
    pub(super) mode: Mode,
    /// A dormant log has no session, but keeps its saved state.
    session: Result<Session, Vec<u8>>,
    /// Whether the checkpoint's name must be written.
    pub(super) is_renamed: bool,
    /// Hash of the last checkpoint's place, if there is one.
    pub(super) saved: Option<u64>,
    /// Whether the host has booted since the checkpoint, and the files have not been found yet.
    pub(super) is_rebooted: bool,
    pub(super) timer: Option<Instant>,
    /// Time of the next try after a look at the folder that has failed.
    pub(super) retry: Option<Instant>,
    pub(super) has_failed: bool,
    pub(super) not_before: Option<Instant>,
    /// Time of the last look or read.
    pub(super) used: Instant,
    /// Time at which the log was idle no more.
    pub(super) woken: Option<Instant>,
    pub(super) is_queued: bool,
    /// Memory of the session that the reader has counted.
    pub(super) counted_bytes: usize,
    logged: SmallVec<[(Discriminant<Trouble>, Instant); 1]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// A target matches the log.
    Following(WalkId),
    /// The log comes from a checkpoint. Its files are open, and its lines wait for a target until this time.
    Waiting(Instant),
    /// The target is gone. The files are read to their end with the last labels.
    Draining,
    /// Only the checkpoint is kept, so that a target that returns reads no line again.
    Dormant,
}

/// The buffers and counters that all logs of a reader share.
pub(super) struct Desk {
    pub(super) buffer: Vec<u8>,
    text: String,
    inflaters: Tally,
    /// Time of the last line.
    stamp_ns: i64,
    pub(super) read_bytes: u64,
    pub(super) read_lines: u64,
    pub(super) findings: Findings,
}

impl Desk {
    pub(super) fn new() -> Self {
        let (text, inflaters, findings) = Default::default();
        Self { buffer: vec![0; BUFFER_BYTES], text, inflaters, stamp_ns: 0, read_bytes: 0, read_lines: 0, findings }
    }
}

impl Log {
    /// A dormant log.
    pub(super) fn new(name: Name, job: Option<usize>, chain: Chain, session: Vec<u8>, now: Instant) -> Self {
        Self {
            name,
            job,
            chain,
            mode: Mode::Dormant,
            session: Err(session),
            is_renamed: false,
            saved: None,
            is_rebooted: false,
            timer: None,
            retry: None,
            has_failed: false,
            not_before: None,
            used: now,
            woken: None,
            is_queued: false,
            counted_bytes: 0,
            logged: SmallVec::new(),
        }
    }

    pub(super) fn session(&mut self) -> Option<&mut Session> {
        self.session.as_mut().ok()
    }

    /// Starts a session with the log's labels. It goes on where the last one stood.
    pub(super) fn resume(&mut self, pipeline: &Pipeline) {
        let mut labels = self.name.labels.clone();
        labels.insert("filename".to_owned(), self.name.path.to_string_lossy().into_owned());
        let mut saved = Vec::new();
        self.save_session(&mut saved);
        self.session = Ok(if saved.is_empty() { pipeline.session(&labels) } else { pipeline.resume(&labels, &saved) });
    }

    /// Releases the lines that the session holds, and closes all files.
    pub(super) fn suspend(&mut self, output: &mut dyn Output) {
        if let Ok(session) = &mut self.session {
            session.finish(output);
            let mut saved = Vec::new();
            session.save(&mut saved);
            self.session = Err(saved);
        }
        self.chain.close();
        (self.retry, self.not_before) = (None, None);
    }

    fn save_session(&self, out: &mut Vec<u8>) {
        match &self.session {
            Ok(session) => session.save(out),
            Err(saved) => out.extend(saved),
        }
    }

    /// Replaces the content of `out` by the checkpoint's place.
    pub(super) fn write_place(&self, out: &mut Vec<u8>) {
        out.clear();
        Place::write(&self.chain, self.mode == Mode::Dormant, out);
        self.save_session(out);
    }

    /// Adds the parts of the checkpoint that have changed to the batch.
    pub(super) fn mark(&mut self, scratch: &mut Vec<u8>, output: &mut dyn Output) {
        if !self.chain.is_started {
            return;
        }
        let key = self.name.hash();
        if std::mem::take(&mut self.is_renamed) {
            scratch.clear();
            self.name.write(scratch);
            output.mark(&format!("{}{key}", checkpoint::NAME), scratch);
        }
        self.write_place(scratch);
        let hash = Some(xxh3_64(scratch));
        if std::mem::replace(&mut self.saved, hash) != hash {
            output.mark(&format!("{}{key}", checkpoint::PLACE), scratch);
        }
    }

    /// Whether a trouble of this kind has not been logged lately.
    pub(super) fn should_log(&mut self, trouble: &Trouble, now: Instant) -> bool {
        self.logged.retain(|(_, logged)| now < *logged + QUIET);
        let is_new = self.logged.iter().all(|(kind, _)| *kind != discriminant(trouble));
        self.logged.extend(is_new.then(|| (discriminant(trouble), now)));
        is_new
    }

    /// The time until which the log must not be read.
    pub(super) fn paused_until(&self, time: Time) -> Option<Instant> {
        let limit_ns = self.session.as_ref().ok().and_then(Session::pause_until_ns);
        let limit = limit_ns.filter(|&until_ns| until_ns > time.wall_ns).map(|until_ns| time.deadline(until_ns));
        limit.max(self.not_before.filter(|&until| until > time.steady))
    }

    /// Passes the lines of one buffer through the stages. It stops early at a full batch and at a rate limit.
    pub(super) fn read(
        &mut self,
        next: Next,
        encoding: Encoding,
        desk: &mut Desk,
        output: &mut dyn Output,
        time: Time,
    ) -> io::Result<()> {
        let Ok(session) = &mut self.session else { return Ok(()) };
        let generation = &mut self.chain.generations[next.index];
        let needs_inflater =
            generation.handle.as_ref().is_some_and(|file| file.packing.is_some() && !file.is_inflating());
        let is_bzip2 = generation.record.packing == Some(Packing::Bzip2);
        if needs_inflater && desk.inflaters.count() >= if is_bzip2 { BZIP2_INFLATERS_MAX } else { INFLATERS_MAX } {
            self.not_before = Some(time.steady + INFLATER_WAIT);
            return Ok(());
        }
        let Some(chunk) = generation.read(&mut desk.buffer, &desk.inflaters)? else { return Ok(()) };
        let bytes = &desk.buffer[..chunk.end];
        if generation.record.offset == 0 {
            generation.record.learn_head(bytes);
        }
        let encoding = encoding.with_mark(generation.record.has_little_endian_mark);
        let newline = encoding.newline();
        if generation.record.offset == 0 && newline.len() == 1 && lines::is_binary(bytes) {
            generation.is_binary = true;
            generation.handle.iter_mut().for_each(|handle| handle.rewind());
            desk.findings.troubles.push(Trouble::Binary);
            return Ok(());
        }

        // Lines get rising times, so that they keep their order. Only a clock that has jumped back lowers them.
        let is_jump = time.wall_ns < desk.stamp_ns.saturating_sub(1_000_000_000);
        desk.stamp_ns = if is_jump { time.wall_ns } else { desk.stamp_ns.max(time.wall_ns) };
        let is_last = matches!(chunk.rest, Rest::End) && (next.is_over || generation.is_packed());
        let mut end = chunk.start;
        let mut is_exhausted = true;
        let mut is_in_hole = false;
        while let Some((cut, length)) = lines::cut(&bytes[end..], newline, is_last) {
            end += length;
            is_in_hole = cut == Cut::Hole;
            let text = match cut {
                Cut::Line(text) => text,
                Cut::Piece(text) => {
                    desk.findings.troubles.push(Trouble::LongLine);
                    text
                }
                Cut::Hole => {
                    desk.findings.troubles.extend(desk.findings.troubles.is_empty().then_some(Trouble::Hole));
                    continue;
                }
            };
            desk.read_lines += 1;
            let text = encoding.decode(text, &mut desk.text);
            // A line may have grown on its way to UTF-8.
            let is_long = text.len() > LINE_BYTES_MAX;
            desk.findings.troubles.extend(is_long.then_some(Trouble::LongLine));
            for piece in crate::line::pieces(text, if is_long { LINE_BYTES_MAX } else { usize::MAX }) {
                desk.stamp_ns = desk.stamp_ns.saturating_add(1);
                session.feed(piece, desk.stamp_ns, time.wall_ns, output);
            }
            if output.is_full() || session.pause_until_ns().is_some() {
                is_exhausted = false;
                break;
            }
        }
        desk.read_bytes += (end - chunk.start) as u64;
        generation.advance(&bytes[..end]);
        if is_in_hole && matches!(chunk.rest, Rest::More) {
            desk.read_bytes += generation.skip_hole()?;
        }
        if is_exhausted {
            generation.reach(chunk.rest, next.is_over, &mut desk.findings);
        }
        Ok(())
    }
}
