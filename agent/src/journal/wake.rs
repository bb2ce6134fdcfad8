//! The waits of a reader's thread: for a change in its folders, for room in the outbox, and for the signal to stop.
use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Runtime;

use crate::intake::report::Report;
use crate::intake::running::Stop;

/// Longest wait with inotify. It misses folders that are created later, and files on other hosts.
const WATCHED_PAUSE: Duration = Duration::from_secs(5);
/// Longest wait without inotify.
const POLL_PAUSE: Duration = Duration::from_millis(500);

/// A thread waits for several things at once through a runtime of its own, which runs no tasks.
pub(super) struct Waker {
    /// `None` if the limits of inotify are used up.
    inotify: Option<AsyncFd<OwnedFd>>,
    watches: BTreeSet<i32>,
    is_complete: bool,
    pub(super) stop: Stop,
    runtime: Runtime,
}

impl Waker {
    pub(super) fn new(stop: Stop) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { inotify: None, watches: BTreeSet::new(), is_complete: false, stop, runtime })
    }

    /// Watches these folders. Returns `true` if one is new, because changes before its watch went unseen.
    pub(super) fn watch(&mut self, folders: &[PathBuf], report: &Report) -> bool {
        let mut watches = BTreeSet::new();
        let added = folders.iter().try_for_each(|folder| self.add(folder).map(|watch| watches.extend([watch])));
        self.is_complete = added.is_ok();
        if let Err(error) = added {
            report.failed("inotify", format_args!("inotify fails, so the journal is polled: {error}"));
        }
        let has_new = !watches.is_subset(&self.watches);
        self.watches = watches;
        has_new
    }

    fn add(&mut self, folder: &Path) -> io::Result<i32> {
        let inotify = match &mut self.inotify {
            Some(inotify) => inotify,
            none => {
                let _inside = self.runtime.enter();
                let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
                #[expect(deprecated, reason = "an `OwnedFd` keeps its descriptor, and the other constructor is unsafe")]
                let inotify = AsyncFd::with_interest(inotify, Interest::READABLE)?;
                none.insert(inotify)
            }
        };
        // journald writes through a mapping, and then sets the length of the file only to cause this event.
        let events =
            WatchFlags::MODIFY | WatchFlags::ATTRIB | WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE;
        Ok(inotify::add_watch(inotify.get_ref(), folder, events)?)
    }

    /// Waits until a folder may have changed, and at most for `limit`.
    pub(super) fn wait_for_change(&self, limit: Duration) {
        let pause = if self.is_complete { WATCHED_PAUSE } else { POLL_PAUSE };
        self.wait_for(limit.min(pause), async {
            let Some(inotify) = &self.inotify else { return std::future::pending().await };
            let Ok(mut ready) = inotify.readable().await else { return std::future::pending().await };
            // The events say nothing that the next look at the folders does not find.
            let mut events = [0; 4096];
            while let Ok(Ok(1..)) = ready.try_io(|inotify| Ok(rustix::io::read(inotify.get_ref(), &mut events)?)) {}
        });
    }

    pub(super) fn sleep(&self, pause: Duration) {
        self.wait_for(pause, std::future::pending());
    }

    /// Waits for an event, for the end of `limit`, or for the signal to stop.
    pub(super) fn wait_for(&self, limit: Duration, event: impl Future<Output = ()>) {
        self.runtime.block_on(async {
            tokio::select! {
                () = event => {}
                () = self.stop.due() => {}
                () = tokio::time::sleep(limit) => {}
            }
        });
    }
}
