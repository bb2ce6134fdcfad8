//! A wait for new and removed entries of one folder, by inotify.
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub(super) struct FolderWatch(AsyncFd<OwnedFd>);

impl FolderWatch {
    #[expect(deprecated, reason = "the successor is unsafe; an `OwnedFd` keeps its descriptor, as both demand")]
    pub(super) fn new(folder: &Path) -> io::Result<Self> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        inotify::add_watch(&events, folder, WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVED_TO)?;
        Ok(Self(AsyncFd::with_interest(events, Interest::READABLE)?))
    }

    /// Returns after some events. The caller lists the folder, so their content is of no use. Cancel-safe.
    pub(super) async fn changed(&self) -> io::Result<()> {
        let read = |events: &OwnedFd| Ok(rustix::io::read(events, &mut [0; 4096])?);
        self.0.async_io(Interest::READABLE, read).await.map(drop)
    }
}
