//! The thread of one job and client: entries become lines, and lines go into the outbox with the cursors behind them.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::lines::Lines;
use super::merge::{Merge, Trouble};
use super::resume::Resumed;
use super::wake::Waker;
use crate::intake::report::Report;
use crate::intake::time_until;
use crate::line::now_ns;
use crate::outbox::{Batch, Outbox};

/// Least pause between two looks at the folders. The entries of this time share a batch.
const LINGER: Duration = Duration::from_millis(50);
/// Interval of checkpoints while all entries are filtered out. Each checkpoint costs an fsync.
const IDLE_CHECKPOINT: Duration = Duration::from_secs(30);
/// Interval of looks at the folders while the reader is behind, so that files that vanish are counted.
const REFRESH: Duration = Duration::from_secs(1);
/// Entries between two looks at the signal to stop.
const ROUND_ENTRIES: usize = 1024;

const NO_FILES: &str = "no journal files found. Check the path, and mount the host's folder if this is a container";

pub(super) struct Reader {
    key: String,
    merge: Merge,
    lines: Lines,
    outbox: Outbox,
    batch: Batch,
    report: Arc<Report>,
    /// Set if entries were read after the last checkpoint.
    has_moved: bool,
    /// Time of the last checkpoint. `None` if the job has none.
    saved: Option<Instant>,
    refreshed: Instant,
}

impl Reader {
    pub(super) fn new(
        roots: Vec<PathBuf>,
        resumed: Resumed,
        lines: Lines,
        outbox: Outbox,
        report: Arc<Report>,
    ) -> Self {
        let Resumed { key, position, is_saved, .. } = resumed;
        Self {
            key,
            merge: Merge::new(roots, position),
            lines,
            batch: outbox.batch(),
            outbox,
            report,
            has_moved: !is_saved,
            saved: is_saved.then(Instant::now),
            refreshed: Instant::now(),
        }
    }

    pub(super) fn run(mut self, mut waker: Waker) {
        let mut is_at_end = true;
        while !waker.stop.is_due() {
            if is_at_end || self.refreshed.elapsed() >= REFRESH {
                self.refresh(&mut waker);
            }
            is_at_end = self.read_round();
            let is_idle_due = self.has_moved && self.saved.is_none_or(|saved| saved.elapsed() >= IDLE_CHECKPOINT);
            if !self.batch.is_empty() || is_idle_due {
                self.append(&mut waker);
            }
            self.show();
            if let Some(pause) = self.pause() {
                waker.sleep(pause.min(REFRESH));
            } else if is_at_end {
                waker.sleep(LINGER);
                waker.wait_for_change(self.lines.session.deadline_ns().map_or(Duration::MAX, time_until));
            }
        }
        if self.has_moved {
            self.append(&mut waker);
        }
    }

    fn refresh(&mut self, waker: &mut Waker) {
        let report = &*self.report;
        self.merge.refresh(&mut |trouble| tell(trouble, report));
        if waker.watch(self.merge.folders(), report) {
            self.merge.refresh(&mut |trouble| tell(trouble, report));
        }
        self.refreshed = Instant::now();
        let mut has_error = false;
        report.update(|source| {
            source.last_error.take_if(|error| self.merge.has_files() && error == NO_FILES);
            has_error = source.last_error.is_some();
        });
        if !self.merge.has_files() && !has_error {
            report.failed("no_files", NO_FILES);
        }
    }

    /// Fills the batch. Returns `true` if no entry is left.
    fn read_round(&mut self) -> bool {
        let now_ns = now_ns();
        for _ in 0..ROUND_ENTRIES {
            if self.batch.is_full() || self.pause().is_some() {
                break;
            }
            let Some(entry) = self.merge.next(&mut |trouble| tell(trouble, &self.report)) else {
                // A block ends by its timeout only here, because its next line may be waiting in the file.
                self.lines.session.expire(now_ns, &mut self.batch);
                return true;
            };
            self.has_moved = true;
            self.lines.feed(entry, now_ns, &mut self.batch, &self.report);
        }
        false
    }

    /// The time for which a stage `limit` wants no lines.
    fn pause(&self) -> Option<Duration> {
        self.lines.session.pause_until_ns().map(time_until).filter(|pause| !pause.is_zero())
    }

    /// Appends the batch with its checkpoint, and waits for room. A stop drops both, so the next start reads them again.
    fn append(&mut self, waker: &mut Waker) {
        let mut state = Vec::new();
        self.merge.position().encode(&mut state);
        self.lines.session.save(&mut state);
        self.batch.mark(&self.key, &state);
        while self.outbox.try_append(&mut self.batch).is_err() {
            if waker.stop.is_due() {
                return;
            }
            self.show();
            waker.wait_for(REFRESH, self.outbox.room());
            if self.refreshed.elapsed() >= REFRESH {
                self.refresh(waker);
            }
        }
        self.has_moved = false;
        self.saved = Some(Instant::now());
    }

    fn show(&self) {
        let behind_us =
            self.merge.waiting_since_us().map_or(0.0, |since_us| (now_ns() / 1000) as f64 - since_us as f64);
        self.report.update(|source| {
            source.position = self.merge.position().cursors.first().map(ToString::to_string);
            source.behind_seconds = Some(behind_us.max(0.0) / 1e6);
        });
    }
}

fn tell(trouble: Trouble<'_>, report: &Report) {
    match trouble {
        Trouble::Unreadable { path, fault } => {
            report.failed("unreadable", format_args!("cannot read {}: {fault}", path.display()));
        }
        Trouble::Skipped { path, entries, fault } => {
            report.lost("damaged", entries, 0, format_args!("skipped entries of {}: {fault}", path.display()));
        }
        Trouble::Vanished { path, entries } => {
            let advice = "Give the journal or the outbox more space";
            let detail = format_args!("{} was removed with {entries} unread entries. {advice}", path.display());
            report.lost("vanished_unread", entries, 0, detail);
        }
        Trouble::Gap { cursor } => {
            let text = format_args!("the entry {cursor} is gone, so entries behind it may have been removed unread");
            report.failed("gap", text);
        }
    }
}
