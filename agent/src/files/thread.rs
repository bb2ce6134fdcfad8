//! The thread around a reader. It waits for events, for new targets and for room in the outbox.
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tracing::warn;

use super::folders::Folders;
use super::idle_index::SLOT_BYTES;
use super::inbox::{Inbox, Notifier};
use super::output::{Lane, Time};
use super::pattern::{self, Pattern};
use super::reader::{Bounds, JobSettings, REPORT_DELAY, Reader, Saved, Setup};
use super::report::Report;
use super::{FileJob, Settings, checkpoint};
use crate::outbox::{History, Outbox};
use crate::targets::FileTarget;

/// Memory of one log with its session, its labels and its rows in the tables.
const LOG_BYTES: usize = 4 << 10;
/// Logs that even a small memory must hold. A full node has about as many.
const LOGS_MIN: usize = 1024;
/// Idle logs that even a small memory must hold. They take 4 MiB.
const IDLE_LOGS_MIN: usize = 110_000;
/// Longest wait for room, during which events are not taken.
const ROOM_WAIT: Duration = Duration::from_millis(20);
/// Time that a stop spends on deleted files.
const RESCUE: Duration = Duration::from_secs(2);

type Targets = watch::Receiver<Arc<Vec<FileTarget>>>;
/// Gives the receiver back after its next change, unless its sender is gone.
type Change = Pin<Box<dyn Future<Output = Option<Targets>> + Send>>;

pub(super) struct Work {
    setup: Setup,
    targets: Vec<Targets>,
    outbox: Outbox,
    inbox: Arc<Inbox>,
    report: Arc<Report>,
    /// The time of the call that has started the files. All that is written after it is new.
    started: Time,
}

impl Work {
    pub(super) fn new(
        jobs: Vec<FileJob>,
        settings: &Settings,
        outbox: Outbox,
        inbox: Arc<Inbox>,
        report: Arc<Report>,
    ) -> Self {
        let split = |FileJob { name, targets, pipeline, encoding, decompression }| {
            (JobSettings { name, pipeline, encoding, decompression }, targets)
        };
        let (jobs, targets) = jobs.into_iter().map(split).unzip();
        let notifier = Notifier::start(inbox.clone()).inspect_err(|error| {
            warn!(%error, "cannot use inotify, polling instead; raise fs.inotify.max_user_instances");
        });
        // A working folder that is gone has no files that a relative pattern could match.
        let folder = std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/"));
        let below = |path: &Path, depth, suffix| Pattern::below(pattern::literal(&folder.join(path)), depth, suffix);
        let containers =
            |root: &PathBuf| Some(root.join("containers")).filter(|path| path.is_dir()).unwrap_or(root.clone());
        let pods = settings.pods_dir.iter().map(|pods| below(pods, 2, ".log"));
        let holding =
            pods.chain(settings.docker_dir.iter().map(|root| below(&containers(root), 1, "-json.log"))).collect();
        let bounds = Bounds {
            logs: (settings.memory_bytes / 2 / LOG_BYTES).max(LOGS_MIN),
            idle_logs: (settings.memory_bytes / 4 / SLOT_BYTES).max(IDLE_LOGS_MIN),
            open_files: settings.open_files.max(8),
            held_bytes: settings.memory_bytes / 4,
            outbox_bytes: outbox.disk_bytes_max(),
        };
        // Without `/proc`, all boots look alike.
        let boot = xxhash_rust::xxh3::xxh3_64(&std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default());
        let former_positions = settings.former_positions.clone();
        let (state_dir, folders) = (outbox.dir().to_owned(), Folders::new(notifier.ok()));
        let setup = Setup { jobs, bounds, former_positions, holding, folder, state_dir, boot, folders };
        Self { setup, targets, outbox, inbox, report, started: Time::now() }
    }

    pub(super) fn run(self) {
        let Self { setup, targets, outbox, inbox, report, started } = self;
        let _epitaph = Epitaph(report.clone());
        let checkpoints = outbox.checkpoints(checkpoint::PREFIX).into_iter().collect();
        let saved = Saved { checkpoints, is_damaged: outbox.history() == History::Damaged };
        let mut reader = Reader::new(setup, &saved, Lane::new(outbox.clone()), report, started);
        drop(saved);

        let waker = Waker::from(inbox.clone());
        let first = |targets| Some(Box::pin(std::future::ready(Some(targets))) as Change);
        let mut changes: Vec<Option<Change>> = targets.into_iter().map(first).collect();
        waker.wake_by_ref();
        let mut due = started.steady;
        let mut stop_due = None;
        loop {
            let mut wait = due.saturating_duration_since(Instant::now());
            if reader.is_blocked() {
                outbox.wait_for_room(std::mem::take(&mut wait).min(ROOM_WAIT));
            }
            let events = inbox.take(wait);
            let time = Time::now();
            stop_due = stop_due.or(events.is_stopped.then_some(time.steady + REPORT_DELAY));
            for (job, change) in changes.iter_mut().enumerate().filter(|_| events.has_targets) {
                if let Some(targets) = newest(change, &waker) {
                    reader.set_targets(job, &targets, time);
                }
            }
            due = reader.step(events, time);
            match stop_due {
                Some(end) if time.steady < end && reader.expects_target(time.steady) => due = due.min(end),
                Some(_) => break,
                None => {}
            }
        }

        let end = Instant::now() + RESCUE;
        while Instant::now() < end && reader.rescue(Time::now()) {}
        if !reader.stop(Time::now()) {
            warn!(
                client = outbox.name(),
                "the outbox has no room for the last lines of files, the next start reads them"
            );
        }
    }
}

/// The targets, if they have changed. The waker is called at their next change.
fn newest(change: &mut Option<Change>, waker: &Waker) -> Option<Arc<Vec<FileTarget>>> {
    let mut newest = None;
    while let Poll::Ready(targets) =
        change.as_mut().map_or(Poll::Pending, |next| next.as_mut().poll(&mut Context::from_waker(waker)))
    {
        *change = targets.map(|mut targets| {
            newest = Some(targets.borrow_and_update().clone());
            Box::pin(async move { targets.changed().await.ok().map(|()| targets) }) as Change
        });
    }
    newest
}

/// Says in the status that the thread has died, which would otherwise look like quiet files.
struct Epitaph(Arc<Report>);

impl Drop for Epitaph {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.note("the reader of files has panicked; restart the agent".to_owned(), Instant::now());
        }
    }
}
