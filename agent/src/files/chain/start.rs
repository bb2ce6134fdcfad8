//! The place at which a log without a checkpoint begins.
use std::io::{self, BufRead, BufReader};

use super::candidates::{Candidate, Stop, failed};
use super::locate::Context;
use crate::files::handle::{Handle, Stat};
use crate::files::promtail_positions::Position;

/// Time after the first start for which the positions of a former agent count. Targets may be that late.
const FORMER_NS: i64 = 24 * 3600 * 1_000_000_000;
/// Time by which a file may be younger than the positions file that names it, if no other file fits.
const SLACK_NS: i64 = 2_000_000_000;
/// Time after the loss of positions in which a file without a time of birth counts as old.
const BLIND_NS: i64 = 120 * 1_000_000_000;

/// The history of one job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::files) struct Start {
    /// Time of the job's first start. Files that were rotated before it are not read.
    pub(in crate::files) since_ns: i64,
    /// Time at which positions were found lost, or 0. Older files without a position are read from their end.
    pub(in crate::files) blind_ns: i64,
}

impl Start {
    pub(in crate::files) fn takes_over(self, now_ns: i64) -> bool {
        now_ns.saturating_sub(self.since_ns) < FORMER_NS
    }

    /// Whether a file may have been read before the positions were lost.
    pub(super) fn is_blind_for(self, stat: &Stat, now_ns: i64) -> bool {
        let is_old = match stat.identity.born_ns {
            0 => stat.modified_ns < self.blind_ns || now_ns.saturating_sub(self.blind_ns) < BLIND_NS,
            born_ns => born_ns < self.blind_ns,
        };
        self.blind_ns != 0 && is_old
    }
}

/// The index of the first candidate to read, with the offset that a former agent has reached in it.
pub(super) fn first(candidates: &[Candidate], context: &Context<'_>) -> Result<(usize, Option<u64>), Stop> {
    let mut since_ns = context.start.since_ns;
    if let Some(position) = context.former {
        if let Some((index, offset)) = take_over(candidates, position, context)? {
            return Ok((index, Some(offset)));
        }
        since_ns = position.saved_ns.min(since_ns);
    }
    let is_new = |file: &Candidate| file.suffix.is_none() || file.stat.modified_ns >= since_ns;
    Ok((candidates.iter().position(is_new).unwrap_or(candidates.len()), None))
}

/// Finds the file that had the log's name when the former agent saved its position.
fn take_over(
    candidates: &[Candidate],
    position: Position,
    context: &Context<'_>,
) -> Result<Option<(usize, u64)>, Stop> {
    let fit = |index: usize| -> Result<Option<(usize, u64)>, Stop> {
        let file = &candidates[index];
        let (handle, _) = file.open(context.descriptors)?;
        let offset = match context.packing {
            Some(_) => Some(after_lines(&handle, position.offset)),
            None => ends_line(&handle, position.offset).map_err(failed(&file.path))?.then_some(position.offset),
        };
        Ok(offset.map(|offset| (index, offset)))
    };
    let Some(newest) = candidates.len().checked_sub(1) else { return Ok(None) };
    // A former agent that was behind may have been reading the file before that one.
    let older = (0..=newest).rev().filter(|&index| born_ns(candidates, index) <= position.saved_ns).take(2);
    for index in copy(candidates, position.saved_ns).into_iter().chain(older) {
        if let Some(found) = fit(index)? {
            return Ok(Some(found));
        }
    }
    let latest_ns = position.saved_ns.saturating_add(SLACK_NS).min(context.start.since_ns);
    if born_ns(candidates, newest) <= latest_ns { fit(newest) } else { Ok(None) }
}

/// The first copy that was made after this time of a file that has kept its inode, as by copy and truncate.
fn copy(candidates: &[Candidate], saved_ns: i64) -> Option<usize> {
    candidates.last().filter(|live| live.suffix.is_none() && live.stat.identity.born_ns <= saved_ns)?;
    // The `.gz` of an older file is born later, too, but logrotate gives it the time of that file's last write.
    candidates.iter().position(|file| file.stat.identity.born_ns.min(file.stat.modified_ns) > saved_ns)
}

/// The time at which a file got the log's name, or an earlier one. A `.gz` is born later than its content.
fn born_ns(candidates: &[Candidate], index: usize) -> i64 {
    let file = &candidates[index];
    if file.packing.is_none() || file.suffix.is_none() {
        return file.stat.identity.born_ns;
    }
    // The kubelet compresses a file when it rotates the next one. logrotate keeps the time of the last write.
    let older = index.checked_sub(if file.is_kubelets() { 2 } else { 1 });
    older.map_or(0, |older| candidates[older].stat.modified_ns)
}

fn ends_line(handle: &Handle, offset: u64) -> io::Result<bool> {
    let Some(last) = offset.checked_sub(1) else { return Ok(true) };
    match handle.peek(last, &mut [0]) {
        Ok(byte) => Ok(byte == b"\n"),
        Err(_) if handle.packing.is_some() => Ok(false),
        Err(error) => Err(error),
    }
}

/// The offset behind so many lines. It stops at a damage, which the read of the file then reports.
fn after_lines(handle: &Handle, lines: u64) -> u64 {
    let mut stream = BufReader::new(handle.stream());
    (0..lines).map_while(|_| stream.skip_until(b'\n').ok().filter(|&bytes| bytes > 0)).map(|bytes| bytes as u64).sum()
}
