//! The one place at which the reader sleeps: events of inotify, new targets and the order to stop all arrive here.
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::Wake;
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use tracing::{debug, error};

/// Names with events that wait for the reader. Beyond them it looks at all folders.
const NAMES_MAX: usize = 16_384;
/// Pause after each bunch of events. A busy writer would otherwise wake both threads for every line.
const GATHER: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(super) struct Inbox {
    events: Mutex<Events>,
    bell: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct Events {
    /// Events by watch and name. Events of the folder itself have an empty name.
    pub(super) changes: HashMap<i32, HashMap<OsString, ReadFlags>>,
    names: usize,
    /// Whether events were lost.
    pub(super) is_overflowed: bool,
    /// Whether inotify reports nothing any more.
    pub(super) is_deaf: bool,
    pub(super) has_targets: bool,
    pub(super) is_stopped: bool,
    is_rung: bool,
}

impl Inbox {
    /// Takes the events, and waits for one at most so long.
    pub(super) fn take(&self, timeout: Duration) -> Events {
        let waited = self.bell.wait_timeout_while(self.lock(), timeout, |events| !events.is_rung);
        std::mem::take(&mut waited.unwrap_or_else(PoisonError::into_inner).0)
    }

    pub(super) fn stop(&self) {
        self.ring(|events| events.is_stopped = true);
    }

    fn ring(&self, change: impl FnOnce(&mut Events)) {
        let mut events = self.lock();
        change(&mut events);
        if !std::mem::replace(&mut events.is_rung, true) {
            self.bell.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Events> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Inbox {
    fn wake(self: Arc<Self>) {
        self.ring(|events| events.has_targets = true);
    }
}

impl Events {
    fn add(&mut self, watch: i32, name: &OsStr, flags: ReadFlags) {
        if let Some(known) = self.changes.get_mut(&watch).and_then(|names| names.get_mut(name)) {
            // A write behind a change of the name is one to another file, and the change leads to that file anyway.
            let is_other =
                known.intersects(ReadFlags::CREATE | ReadFlags::DELETE | ReadFlags::MOVED_FROM | ReadFlags::MOVED_TO);
            *known |= if is_other { flags - ReadFlags::MODIFY } else { flags };
        } else if flags.contains(ReadFlags::QUEUE_OVERFLOW) || self.names == NAMES_MAX {
            self.is_overflowed = true;
        } else {
            self.changes.entry(watch).or_default().insert(name.to_owned(), flags);
            self.names += 1;
        }
    }
}

/// An instance of inotify with the thread that waits for it. The thread ends when this is dropped.
#[derive(Debug)]
pub(super) struct Notifier {
    descriptor: Arc<OwnedFd>,
    /// A watch that never fires. Its removal is an event, which ends the thread's read.
    bell: i32,
    is_closed: Arc<AtomicBool>,
}

impl Notifier {
    pub(super) fn start(inbox: Arc<Inbox>) -> io::Result<Self> {
        let descriptor = Arc::new(inotify::init(CreateFlags::CLOEXEC)?);
        let bell = inotify::add_watch(&*descriptor, "/dev/null", WatchFlags::DELETE_SELF)?;
        let notifier = Self { descriptor: descriptor.clone(), bell, is_closed: Arc::default() };
        let is_closed = notifier.is_closed.clone();
        let thread = std::thread::Builder::new().name("inotify".to_owned());
        thread.spawn(move || listen(&descriptor, &inbox, &is_closed))?;
        Ok(notifier)
    }

    /// Watches the names in a folder, and also the writes to its files if `has_logs`. A watch never shrinks.
    pub(super) fn watch(&self, folder: &Path, has_logs: bool) -> Result<i32, Errno> {
        let names = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE | WatchFlags::ATTRIB;
        let writes = if has_logs { WatchFlags::MODIFY } else { WatchFlags::empty() };
        let flags = names | writes | WatchFlags::MOVE_SELF | WatchFlags::ONLYDIR | WatchFlags::MASK_ADD;
        inotify::add_watch(&*self.descriptor, folder, flags)
    }

    pub(super) fn unwatch(&self, watch: i32) {
        // The kernel removes the watch of a deleted folder itself.
        if let Err(error) = inotify::remove_watch(&*self.descriptor, watch)
            && error != Errno::INVAL
        {
            debug!(%error, "cannot remove a watch");
        }
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.unwatch(self.bell);
    }
}

fn listen(descriptor: &OwnedFd, inbox: &Inbox, is_closed: &AtomicBool) {
    let mut buffer = vec![MaybeUninit::uninit(); 64 << 10];
    let mut reader = inotify::Reader::new(descriptor, &mut buffer);
    let mut count = 0;
    while !is_closed.load(Ordering::SeqCst) {
        match reader.next() {
            Ok(event) => {
                let name = OsStr::from_bytes(event.file_name().map_or(&[], |name| name.to_bytes()));
                inbox.ring(|events| events.add(event.wd(), name, event.events()));
                count += 1;
            }
            Err(Errno::INTR) => {}
            Err(error) => {
                error!(%error, "cannot read events of files, polling instead");
                return inbox.ring(|events| events.is_deaf = true);
            }
        }
        // After a large read the kernel may have more, and its queue must not overflow.
        if reader.is_buffer_empty() && std::mem::take(&mut count) < 256 {
            std::thread::sleep(GATHER);
        }
    }
}
