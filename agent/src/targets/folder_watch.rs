//! A wait for new and removed entries of one folder, by inotify. Its user also polls, so the watch may fail.
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tracing::debug;

#[derive(Default)]
pub(super) struct FolderWatch(Option<AsyncFd<OwnedFd>>);

impl FolderWatch {
    /// Begins to watch, unless the watch runs. Call it before each look, so that it reports whatever the look misses.
    pub(super) fn ensure(&mut self, folder: &Path) {
        if self.0.is_none() {
            self.0 = open(folder).inspect_err(note_failure).ok();
        }
    }

    /// Returns after some events, and never without a watch. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        let Some(events) = &self.0 else { return std::future::pending().await };
        // The caller lists the folder, so the content of the events is of no use.
        let read = |events: &OwnedFd| Ok(rustix::io::read(events, &mut [0; 4096])?);
        if let Err(error) = events.async_io(Interest::READABLE, read).await {
            note_failure(&error);
            self.0 = None;
        }
    }
}

#[expect(deprecated, reason = "the successor is unsafe; an `OwnedFd` keeps its descriptor, as both demand")]
fn open(folder: &Path) -> io::Result<AsyncFd<OwnedFd>> {
    let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
    inotify::add_watch(&events, folder, WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVED_TO)?;
    AsyncFd::with_interest(events, Interest::READABLE)
}

fn note_failure(error: &io::Error) {
    debug!(%error, "inotify does not watch the folder of pods or containers, so the agent polls it");
}

#[cfg(test)]
mod tests {
    use super::super::tests::PATIENCE;
    use super::*;

    #[tokio::test]
    async fn a_new_entry_ends_the_wait() {
        let (dir, mut watch) = (tempfile::tempdir().unwrap(), FolderWatch::default());
        watch.ensure(dir.path());
        std::fs::create_dir(dir.path().join("new")).unwrap();
        tokio::time::timeout(PATIENCE, watch.changed()).await.unwrap();
        assert!(watch.0.is_some());
    }
}
