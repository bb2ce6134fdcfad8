//! The folders that patterns lead through or that hold logs, each with its watch. A folder without a watch is polled.
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::ops::Bound;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use smallvec::SmallVec;
use tracing::warn;

use super::claims::LogId;
use super::inbox::Notifier;
use super::names;
use super::walker::Cursors;

/// File systems on which other machines write without an event: NFS, SMB, CIFS, SMB2, FUSE, 9P, Ceph, Lustre, GPFS.
const SILENT: [u32; 9] =
    [0x6969, 0x517b, 0xff53_4d42, 0xfe53_4d42, 0x6573_5546, 0x0102_1997, 0x00c3_6400, 0x0bd0_0bd0, 0x4750_4653];

#[derive(Default)]
pub(super) struct Folders {
    notifier: Option<Notifier>,
    folders: BTreeMap<PathBuf, Folder>,
    /// Links give one folder several paths.
    paths: HashMap<i32, SmallVec<[PathBuf; 1]>>,
    polled: BTreeMap<PathBuf, Poll>,
    /// Whether the kernel has refused a watch for lack of room.
    pub(super) is_exhausted: bool,
}

#[derive(Default)]
pub(super) struct Folder {
    watch: Option<i32>,
    pub(super) cursors: Cursors,
    logs: HashMap<OsString, SmallVec<[LogId; 1]>>,
    /// Logs that follow files under other names, and therefore hear of all events.
    attentive: BTreeSet<LogId>,
    /// Sweeps for which the folder stays watched for its idle logs. A sweep that meets one of them renews this.
    idle_sweeps: u8,
}

#[derive(Default)]
struct Poll {
    stamp: Option<(u64, i64, i64)>,
    /// Whether the last poll saw a change. A second change in the same tick of the clock leaves the stamp as it is.
    was_changed: bool,
}

impl Folder {
    /// Whether the folder holds logs, be they open or idle.
    pub(super) fn has_logs(&self) -> bool {
        !self.logs.is_empty() || self.idle_sweeps > 0
    }

    pub(super) fn has_log(&self, name: &OsStr) -> bool {
        self.logs.contains_key(name)
    }

    pub(super) fn logs(&self) -> impl Iterator<Item = LogId> {
        self.logs.values().flatten().copied()
    }

    /// The logs that a write to this name may concern.
    pub(super) fn readers(&self, name: &OsStr) -> impl Iterator<Item = LogId> {
        self.logs.get(name).into_iter().flatten().chain(&self.attentive).copied()
    }

    /// The logs that the coming or going of this name may concern.
    pub(super) fn relatives(&self, name: &OsStr) -> impl Iterator<Item = LogId> {
        let bases = names::bases(name).filter_map(|base| self.logs.get(base));
        bases.flatten().copied().chain(self.readers(name))
    }
}

impl Folders {
    pub(super) fn new(notifier: Option<Notifier>) -> Self {
        Self { notifier, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.folders.len()
    }

    pub(super) fn polled_count(&self) -> usize {
        self.polled.len()
    }

    pub(super) fn get(&self, path: &Path) -> Option<&Folder> {
        self.folders.get(path)
    }

    pub(super) fn paths(&self, watch: i32) -> SmallVec<[PathBuf; 1]> {
        self.paths.get(&watch).cloned().unwrap_or_default()
    }

    /// A folder and all folders below it.
    pub(super) fn tree(&mut self, root: &Path) -> impl Iterator<Item = (&PathBuf, &mut Folder)> {
        let rest = self.folders.range_mut::<Path, _>((Bound::Included(root), Bound::Unbounded));
        rest.take_while(move |(path, _)| path.starts_with(root))
    }

    /// Gives up inotify. The next walk finds that all folders must be polled.
    pub(super) fn deafen(&mut self) {
        self.notifier = None;
    }

    /// Lists a folder, and watches whatever has its path now.
    pub(super) fn enter(&mut self, path: &Path) -> &mut Folder {
        let (old, has_logs) = self.folders.get(path).map_or((None, false), |folder| (folder.watch, folder.has_logs()));
        let new = self.notifier.as_ref().map(|notifier| notifier.watch(path, has_logs));
        if new == Some(Err(Errno::NOSPC)) && !std::mem::replace(&mut self.is_exhausted, true) {
            let folder = path.display();
            warn!(%folder, "inotify has no more watches, polling instead; raise fs.inotify.max_user_watches");
        }
        let new = new.and_then(Result::ok);
        if new != old || new.is_none() {
            self.unwatch(path, old);
            if let Some(watch) = new {
                self.paths.entry(watch).or_default().push(path.to_owned());
            }
            let is_silent = || rustix::fs::statfs(path).is_ok_and(|system| SILENT.contains(&(system.f_type as u32)));
            if new.is_none() || is_silent() {
                self.polled.entry(path.to_owned()).or_default();
            } else {
                self.polled.remove(path);
            }
        }
        let folder = self.folders.entry(path.to_owned()).or_default();
        folder.watch = new;
        folder
    }

    /// Drops a folder that no pattern and no log needs.
    pub(super) fn prune(&mut self, path: &Path) {
        let is_unused = |folder: &Folder| {
            folder.cursors.is_empty() && folder.logs.is_empty() && (folder.idle_sweeps == 0 || !path.exists())
        };
        if self.folders.get(path).is_some_and(is_unused) {
            let watch = self.folders.remove(path).and_then(|folder| folder.watch);
            self.unwatch(path, watch);
            self.polled.remove(path);
        }
    }

    fn unwatch(&mut self, path: &Path, watch: Option<i32>) {
        let Some((watch, paths)) = watch.and_then(|watch| Some((watch, self.paths.get_mut(&watch)?))) else { return };
        paths.retain(|other| other != path);
        if paths.is_empty() {
            self.paths.remove(&watch);
            self.notifier.iter().for_each(|notifier| notifier.unwatch(watch));
        }
    }

    /// Reports the events of the file `real` to a log.
    pub(super) fn attach(&mut self, real: &Path, log: LogId) {
        let logs = &mut self.folders.entry(names::folder_of(real).to_owned()).or_default().logs;
        let is_first = logs.is_empty();
        logs.entry(names::name_of(real).to_owned()).or_default().push(log);
        if is_first {
            self.enter(names::folder_of(real));
        }
    }

    /// Reports the events in the folder of an idle log. Returns whether that folder must be polled.
    pub(super) fn keep(&mut self, real: &Path, folders_max: usize) -> bool {
        let path = names::folder_of(real);
        let count = self.folders.len();
        let folder = match self.folders.get_mut(path) {
            Some(folder) => folder,
            // Only a sweep looks at a file behind a link then.
            None if count >= folders_max => return false,
            None => self.folders.entry(path.to_owned()).or_default(),
        };
        let is_first = !folder.has_logs();
        folder.idle_sweeps = 2;
        if is_first {
            self.enter(path);
        }
        self.polled.contains_key(path)
    }

    /// Lets the next sweep drop the folders in which the last one has met no idle log.
    pub(super) fn age(&mut self) {
        self.folders.values_mut().for_each(|folder| folder.idle_sweeps = folder.idle_sweeps.saturating_sub(1));
    }

    pub(super) fn detach(&mut self, real: &Path, log: LogId) {
        let Some(folder) = self.folders.get_mut(names::folder_of(real)) else { return };
        if let Some(logs) = folder.logs.get_mut(names::name_of(real)) {
            logs.retain(|other| *other != log);
            if logs.is_empty() {
                folder.logs.remove(names::name_of(real));
            }
        }
        folder.attentive.remove(&log);
        self.prune(names::folder_of(real));
    }

    pub(super) fn set_attentive(&mut self, real: &Path, log: LogId, is_attentive: bool) {
        match self.folders.get_mut(names::folder_of(real)) {
            Some(folder) if is_attentive => drop(folder.attentive.insert(log)),
            Some(folder) => drop(folder.attentive.remove(&log)),
            None => {}
        }
    }

    /// Adds the logs of all polled folders to `written`, and returns the topmost folders whose names may have changed.
    pub(super) fn poll(&mut self, written: &mut Vec<LogId>) -> Vec<PathBuf> {
        let mut changed: Vec<PathBuf> = Vec::new();
        for (path, poll) in &mut self.polled {
            written.extend(self.folders.get(path).into_iter().flat_map(Folder::logs));
            let stamp = std::fs::metadata(path).ok().map(|found| (found.ino(), found.mtime(), found.mtime_nsec()));
            let is_changed = std::mem::replace(&mut poll.stamp, stamp) != stamp;
            let was_changed = std::mem::replace(&mut poll.was_changed, is_changed);
            if (is_changed || was_changed) && !changed.last().is_some_and(|above| path.starts_with(above)) {
                changed.push(path.clone());
            }
        }
        changed
    }
}
