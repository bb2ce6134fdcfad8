//! Follows all patterns from the root folder down to their files, and turns events into news for the reader.
//!
//! Each folder keeps the cursors that have reached it. An event therefore costs only the folders below its name.
mod scan;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rustix::fs::inotify::ReadFlags;

use self::scan::Scan;
use super::claims::LogId;
use super::folders::Folders;
use super::names;
use super::pattern::{Pattern, Segment};
use crate::targets::FileTarget;

/// Folders that are followed. Each takes a watch and about 500 bytes.
pub(super) const FOLDERS_MAX: usize = 16_384;
/// Folders above a file. It ends the recursion.
const DEPTH_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WalkId(pub(super) u64);

/// The patterns of one target.
#[derive(Debug)]
pub(super) struct Walk {
    pub(super) id: WalkId,
    /// Index of the job, or `None` for files that are only held open until a target comes.
    pub(super) job: Option<usize>,
    pub(super) target: Arc<FileTarget>,
    pub(super) patterns: Vec<Pattern>,
    pub(super) excludes: Vec<Pattern>,
}

/// The segment of a pattern that the names in a folder must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cursor {
    walk: WalkId,
    pattern: usize,
    segment: usize,
    /// Whether `**` has followed a link. It follows no second one, so links cannot lead it in a circle.
    is_linked: bool,
}

pub(super) type Cursors = BTreeMap<Cursor, Arc<Walk>>;

#[derive(Default)]
pub(super) struct News {
    /// Paths that match. They may be known already, and may be no files.
    pub(super) found: Vec<(Arc<Walk>, PathBuf)>,
    /// Paths that listings have added to `found`.
    listed_counts: HashMap<WalkId, usize>,
    /// Paths with events in folders that hold logs, each with whether its file was written.
    pub(super) touched: Vec<(PathBuf, bool)>,
    /// Logs whose files may have been renamed, replaced or removed.
    pub(super) moved: Vec<LogId>,
    pub(super) written: Vec<LogId>,
    /// Files and folders that have come, and were gone before the look.
    pub(super) missed: Vec<PathBuf>,
    pub(super) unlisted: Vec<(PathBuf, io::Error)>,
    pub(super) has_too_many_folders: bool,
}

pub(super) struct Walker {
    pub(super) folders: Folders,
    /// Files that the listings of one walk report at a time. A scan reports the others.
    listed_max: usize,
    scans: VecDeque<Scan>,
    pub(super) news: News,
}

/// The way by which the walker has come to a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sight {
    /// The path may not exist.
    Named,
    /// An event or a scan has shown the path.
    Seen,
    Listed,
}

impl Walk {
    pub(super) fn matches(&self, path: &Path) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(path)) && !self.excludes(path)
    }

    /// Whether the target is a pod's, and its files are this path or lie below it.
    pub(super) fn is_pod_behind(&self, path: &Path) -> bool {
        let leads_through = || self.patterns.iter().any(|pattern| pattern.leads_through(path));
        self.target.pod.is_some() && leads_through() && !self.excludes(path)
    }

    fn excludes(&self, path: &Path) -> bool {
        self.excludes.iter().any(|pattern| pattern.matches(path))
    }
}

impl Cursor {
    fn segments(self, walk: &Walk) -> &[Segment] {
        &walk.patterns[self.pattern].0[self.segment..]
    }

    /// Adds the cursor, and the next one if this is at `**`, which may stand for no folder.
    fn add(self, walk: &Arc<Walk>, cursors: &mut Cursors) {
        cursors.insert(self, walk.clone());
        if self.segments(walk)[0] == Segment::Folders {
            Self { segment: self.segment + 1, ..self }.add(walk, cursors);
        }
    }
}

impl Walker {
    pub(super) fn new(folders: Folders, listed_max: usize) -> Self {
        Self { folders, listed_max, scans: VecDeque::new(), news: News::default() }
    }

    pub(super) fn add(&mut self, walks: &[Arc<Walk>]) {
        let mut cursors = Cursors::new();
        for walk in walks {
            let first = |pattern| Cursor { walk: walk.id, pattern, segment: 0, is_linked: false };
            (0..walk.patterns.len()).for_each(|pattern| first(pattern).add(walk, &mut cursors));
        }
        self.descend(Path::new("/"), &cursors);
    }

    pub(super) fn remove(&mut self, walks: &BTreeSet<WalkId>) {
        self.scans.retain(|scan| !walks.contains(&scan.walk.id));
        let mut unused = Vec::new();
        for (path, folder) in self.folders.tree(Path::new("/")) {
            folder.cursors.retain(|cursor, _| !walks.contains(&cursor.walk));
            unused.extend(folder.cursors.is_empty().then(|| path.clone()));
        }
        unused.iter().for_each(|path| self.folders.prune(path));
    }

    pub(super) fn handle(&mut self, changes: HashMap<i32, HashMap<OsString, ReadFlags>>) {
        for (watch, names) in changes {
            for folder in self.folders.paths(watch) {
                names.iter().for_each(|(name, flags)| self.handle_one(&folder, name, *flags));
            }
        }
    }

    fn handle_one(&mut self, path: &Path, name: &OsStr, flags: ReadFlags) {
        let Some(folder) = self.folders.get(path) else { return };
        if name.is_empty() {
            return self.walk_again(path);
        }
        if folder.has_logs() {
            self.news.touched.push((path.join(name), flags.contains(ReadFlags::MODIFY)));
        }
        if flags == ReadFlags::MODIFY {
            self.news.written.extend(folder.readers(name));
            // A file that is being written must not wait for the scan behind many old ones.
            if !self.scans.is_empty() && !folder.has_log(name) {
                self.visit_path(&path.join(name), false);
            }
            return;
        }
        self.news.moved.extend(folder.relatives(name));
        let path = path.join(name);
        // A file that is gone again may have left a rotated one.
        let has_come = flags.intersects(ReadFlags::CREATE | ReadFlags::MOVED_TO);
        self.renew(&path, |walker| walker.visit_path(&path, has_come));
        if has_come && Entry::look(&path) == Entry::Missing {
            self.news.missed.push(path);
        }
    }

    pub(super) fn poll(&mut self) {
        for folder in self.folders.poll(&mut self.news.written) {
            self.walk_again(&folder);
        }
    }

    /// Looks at a folder and all below it, as if each had had an event.
    pub(super) fn walk_again(&mut self, path: &Path) {
        if path.parent().is_some() {
            return self.renew(path, |walker| walker.visit_path(path, false));
        }
        let cursors = self.folders.get(path).map(|root| root.cursors.clone()).unwrap_or_default();
        self.renew(path, |walker| walker.descend(path, &cursors));
    }

    /// Forgets which patterns have reached a tree, lets `walk` find that out again, and drops the unused folders.
    fn renew(&mut self, root: &Path, walk: impl FnOnce(&mut Self)) {
        let mut known = Vec::new();
        for (path, folder) in self.folders.tree(root) {
            folder.cursors.clear();
            self.news.moved.extend(folder.logs());
            known.push(path.clone());
        }
        walk(self);
        for path in known {
            self.folders.prune(&path);
            if self.folders.get(&path).is_some_and(|folder| folder.cursors.is_empty()) {
                self.folders.enter(&path);
            }
        }
    }

    /// Offers a path to all patterns that have reached its folder.
    pub(super) fn visit_path(&mut self, path: &Path, has_come: bool) {
        let Some(folder) = self.folders.get(names::folder_of(path)) else { return };
        let name = names::name_of(path).to_string_lossy();
        let matching = matching(&folder.cursors, &name);
        self.visit(path, matching, if has_come { Sight::Seen } else { Sight::Named });
    }

    fn descend(&mut self, path: &Path, cursors: &Cursors) {
        if cursors.is_empty() {
            return;
        }
        if self.folders.len() >= FOLDERS_MAX && self.folders.get(path).is_none()
            || path.components().count() > DEPTH_MAX
        {
            self.news.has_too_many_folders = true;
            return;
        }
        // The watch comes before the listing, so that it reports whatever the listing misses.
        self.folders.enter(path).cursors.extend(cursors.iter().map(|(cursor, walk)| (*cursor, walk.clone())));
        let mut named: BTreeMap<&str, Vec<(Cursor, Arc<Walk>)>> = BTreeMap::new();
        let mut wild = Cursors::new();
        for (cursor, walk) in cursors {
            match &cursor.segments(walk)[0] {
                Segment::Name(name) => named.entry(name).or_default().push((*cursor, walk.clone())),
                _ => drop(wild.insert(*cursor, walk.clone())),
            }
        }
        for (name, matching) in named {
            self.visit(&path.join(name), matching, Sight::Named);
        }
        if !wild.is_empty()
            && let Err(error) = self.list(path, &wild)
            && !names::is_missing(&error)
        {
            self.news.unlisted.push((path.to_owned(), error));
        }
    }

    fn list(&mut self, path: &Path, cursors: &Cursors) -> io::Result<()> {
        let is_scanned = |walker: &Self, (cursor, walk): (&Cursor, &Arc<Walk>)| {
            cursor.segments(walk).len() > 1 || walker.news.listed_counts.get(&walk.id) > Some(&walker.listed_max)
        };
        let mut skips_files = false;
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            // A large folder is listed here only for the folders in it.
            if entry.file_type().is_ok_and(|kind| kind.is_file())
                && (skips_files || cursors.iter().all(|cursor| is_scanned(self, cursor)))
            {
                skips_files = true;
                continue;
            }
            let name = entry.file_name();
            let matching = matching(cursors, &name.to_string_lossy());
            if !matching.is_empty() {
                self.visit(&path.join(name), matching, Sight::Listed);
            }
        }
        for (_, walk) in cursors.iter().filter(|(cursor, walk)| skips_files && cursor.segments(walk).len() == 1) {
            self.scan_later(walk, path);
        }
        Ok(())
    }

    /// Reports a path to the walks that end at it, and leads the others into it.
    fn visit(&mut self, path: &Path, matching: Vec<(Cursor, Arc<Walk>)>, sight: Sight) {
        let mut entry = None;
        let mut look = || *entry.get_or_insert_with(|| Entry::look(path));
        let mut inner = Cursors::new();
        for (cursor, walk) in matching {
            match cursor.segments(&walk) {
                // `**` at the end of a pattern matches folders, too, and that is no mistake.
                [_] if walk.patterns[cursor.pattern].0.contains(&Segment::Folders) && look().is_folder() => {}
                [_] if sight != Sight::Named || look() != Entry::Missing => self.report(walk, path, sight),
                [Segment::Folders, ..] if look() == Entry::Folder => cursor.add(&walk, &mut inner),
                [Segment::Folders, ..] if look() == Entry::LinkedFolder && !cursor.is_linked && !leads_up(path) => {
                    Cursor { is_linked: true, ..cursor }.add(&walk, &mut inner);
                }
                [Segment::Folders, ..] | [_] => {}
                _ if look().is_folder() => Cursor { segment: cursor.segment + 1, ..cursor }.add(&walk, &mut inner),
                _ => {}
            }
        }
        self.descend(path, &inner);
    }

    fn report(&mut self, walk: Arc<Walk>, path: &Path, sight: Sight) {
        if walk.excludes(path) {
            return;
        }
        if sight == Sight::Listed {
            let count = self.news.listed_counts.entry(walk.id).or_default();
            *count += 1;
            if *count > self.listed_max {
                return self.scan_later(&walk, names::folder_of(path));
            }
        }
        self.news.found.push((walk, path.to_owned()));
    }
}

fn matching(cursors: &Cursors, name: &str) -> Vec<(Cursor, Arc<Walk>)> {
    let matching = cursors.iter().filter(|(cursor, walk)| cursor.segments(walk)[0].matches(name));
    matching.map(|(cursor, walk)| (*cursor, walk.clone())).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entry {
    Missing,
    Folder,
    LinkedFolder,
    Other,
}

impl Entry {
    fn look(path: &Path) -> Self {
        match fs::symlink_metadata(path) {
            Ok(found) if found.is_dir() => Self::Folder,
            Ok(found) if found.is_symlink() && path.is_dir() => Self::LinkedFolder,
            Ok(_) => Self::Other,
            Err(error) if names::is_missing(&error) => Self::Missing,
            // The listing or the file below then fails, too, and names the error.
            Err(_) => Self::LinkedFolder,
        }
    }

    fn is_folder(self) -> bool {
        matches!(self, Self::Folder | Self::LinkedFolder)
    }
}

/// Whether a link leads to a folder above itself.
fn leads_up(link: &Path) -> bool {
    match (fs::canonicalize(names::folder_of(link)), fs::canonicalize(link)) {
        (Ok(folder), Ok(target)) => folder.starts_with(target),
        _ => true,
    }
}
