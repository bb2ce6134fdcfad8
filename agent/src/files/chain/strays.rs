//! Finds the files of a chain under names that are no rotated forms of its own. It changes nothing.
//!
//! Log4j writes `app-2026-01-02-1.log.gz`, and logrotate's `olddir` moves a file to `archive/app.log.1`. Such a name may
//! as well belong to another log, so only the inode or the content of a known file proves that it is this log's. A file
//! that was empty has neither once it is compressed, so its name and its times must leave no doubt.
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use super::candidates::{Candidate, Stop, failed};
use super::locate::Context;
use super::search::{Fit, Place};
use super::{Chain, Gap};
use crate::files::generation::Generation;
use crate::files::handle::{Handle, Stat};
use crate::files::listing::Listing;
use crate::files::names::{self, Rotated};
use crate::files::record::Record;
use crate::files::trouble::Findings;

/// Time by which a copy may seem older than the last write to its original.
const SLACK_NS: i64 = 2_000_000_000;

impl Chain {
    /// Adds places for the plain files that are neither open nor found.
    pub(super) fn search_strays(
        &self,
        places: &mut [Option<Place>],
        live: Option<Stat>,
        context: &Context<'_>,
    ) -> Result<(), Stop> {
        for (number, generation) in self.generations.iter().enumerate() {
            let record = &generation.record;
            if places[number].is_some() || generation.handle.is_some() || record.is_released || generation.is_packed() {
                continue;
            }
            let may_lack_lines = generation.unread_bytes() > 0 || self.gap != Gap::None;
            let below = if may_lack_lines { context.listing.below() } else { &[] };
            let is_truncated = live.is_some_and(|live| live.identity.fits(record.identity));
            places[number] = match moved(record, below, context)? {
                Some(place) => Some(place),
                None => {
                    // A plain file beside the log is a copy only if the log has kept its inode.
                    let beside = self.namesakes(context.listing, record, places);
                    let beside = beside.into_iter().filter(|file| is_truncated || file.packing.is_some());
                    let files = beside.chain(below.iter().flat_map(|listing| self.namesakes(listing, record, places)));
                    copied(record, files.collect(), is_truncated, context)?
                }
            };
        }
        Ok(())
    }

    /// Adds the place of a live file that was empty, and was written and compressed while the agent did not run.
    ///
    /// Returns `true` if the file was perhaps truncated, and its possible copy is left unread.
    pub(super) fn search_once_empty(&self, places: &mut [Option<Place>], context: &Context<'_>) -> Result<bool, Stop> {
        let (Gap::Stopped { ran_ns, .. }, Some(live), [older @ .., last]) = (self.gap, self.live(), &*places) else {
            return Ok(false);
        };
        let record = &live.record;
        let may_be_truncated =
            |place: &Place| place.file.path == self.real && place.file.stat.modified_ns > record.modified_ns;
        // An older file that is not found could pass for the empty one.
        if record.size > 0
            || !live.is_untouched()
            || !last.as_ref().is_none_or(may_be_truncated)
            || older.iter().any(Option::is_none)
        {
            return Ok(false);
        }
        let made_ns = |file: &Candidate| file.stat.modified_ns.min(file.stat.identity.born_ns);
        // The file before the empty one may have been read, and compressed just after the empty one was made.
        let slack_ns = if record.modified_ns < context.start.since_ns { 0 } else { SLACK_NS };
        let sure_ns = ran_ns.max(record.modified_ns.saturating_add(slack_ns));
        let listings = std::iter::once(&*context.listing).chain(context.listing.below());
        let mut files: Vec<_> = listings
            .flat_map(|listing| self.namesakes(listing, record, places))
            .filter(|file| file.packing.is_some() && made_ns(file) >= record.modified_ns)
            .filter(|file| self.owns_name(file).is_some() && !has_reader(file, context))
            .collect();
        let may_have_copy = last.is_some() && files.iter().any(|file| made_ns(file) > sure_ns);
        files.retain(|file| self.owns_name(file) == Some(true));
        let (sure, doubtful): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| made_ns(file) > sure_ns);
        let series =
            |file: &Candidate| (names::folder_of(&file.path).to_owned(), names::shape(names::name_of(&file.path)));
        if let Some(file) = sure.iter().min_by_key(|&file| (file.stat.modified_ns, rank(file)))
            && sure.iter().all(|other| series(other) == series(file))
            && let Some(opened) = open(file, context)?
            && let Some(last) = places.last_mut()
        {
            let fit = if doubtful.is_empty() { Fit::Same } else { Fit::SameOrLater };
            *last = Some(Place { index: None, file: file.clone(), opened: Some(opened), fit });
            return Ok(false);
        }
        Ok(may_have_copy)
    }

    /// Whether a name is the log's own with a number behind it or a date in it. `Some(false)` if that is possible
    /// but not sure, and `None` if it is not, or if the name fits another file that exists.
    fn owns_name(&self, file: &Candidate) -> Option<bool> {
        let base = names::name_of(&self.real);
        let name = OsStr::from_bytes(names::unpacked(names::name_of(&file.path)).1);
        let logs: Vec<_> = names::originals(name).chain(names::bases(name).map(|log| (log.to_owned(), true))).collect();
        let mut paths = logs.iter().flat_map(|(log, _)| [&file.path, &self.real].map(|path| path.with_file_name(log)));
        let is_sure = logs.iter().filter(|(log, _)| log == base).map(|(_, is_sure)| *is_sure).max();
        is_sure.or((name == base).then_some(false)).filter(|_| paths.all(|path| path == self.real || !path.exists()))
    }

    /// Opens the files that were rotated after the live one while the agent did not run, and got names like its new one.
    pub(super) fn unseen_strays(
        &self,
        places: &[Option<Place>],
        context: &Context<'_>,
    ) -> Result<Vec<Generation>, Stop> {
        let (Gap::Stopped { .. }, Some(live), Some(Some(place))) = (self.gap, self.live(), places.last()) else {
            return Ok(Vec::new());
        };
        let known = &place.file;
        let listing = match names::folder_of(&known.path) {
            _ if place.index.is_some() || place.fit == Fit::Taken => None,
            folder if folder == context.listing.folder() => Some(&*context.listing),
            folder => context.listing.below().iter().find(|listing| listing.folder() == folder),
        };
        let mut files = listing.map(|listing| self.namesakes(listing, &live.record, places)).unwrap_or_default();
        let shape = names::shape(names::name_of(&known.path));
        // A plain file hides its compressed form, which may be unfinished.
        files.sort_by(|one, other| (rank(one), one.packing.is_some()).cmp(&(rank(other), other.packing.is_some())));
        files.dedup_by(|later, earlier| rank(later) == rank(earlier));
        files.retain(|file| {
            let born_ns = file.stat.identity.born_ns;
            names::shape(names::name_of(&file.path)) == shape
                && rank(file) != rank(known)
                && (file.stat.modified_ns, rank(file)) > (known.stat.modified_ns, rank(known))
                && (born_ns == 0 || born_ns >= live.record.modified_ns.saturating_sub(SLACK_NS))
                // Older files are compressed first, and may get a new time by that.
                && (file.packing.is_none() || known.packing.is_some())
                && !has_reader(file, context)
        });
        files.sort_by_key(|file| file.stat.modified_ns);
        let mut generations = Vec::new();
        for file in files {
            let Some((handle, stat)) = open(&file, context)? else { continue };
            let mut generation = Generation::new(Record::new(file.path, &handle, &stat), context.now);
            // A file of which nothing is known cannot have shrunk, so there is nothing to find.
            generation.attach(handle, &stat, context.now, &mut Findings::default());
            generations.push(generation);
        }
        Ok(generations)
    }

    /// The files of a folder that are named after the log, are no older than a known file, and have no place yet.
    fn namesakes(&self, listing: &Listing, known: &Record, places: &[Option<Place>]) -> Vec<Candidate> {
        let base = names::name_of(&self.real);
        let is_beside = listing.folder() == names::folder_of(&self.real);
        let strays = listing.namesakes(base).into_iter();
        let strays = strays.filter(|name| !is_beside || *name != base && Rotated::parse(base, name).is_none());
        let is_new = |file: &Candidate| {
            let Stat { identity, modified_ns, .. } = file.stat;
            modified_ns >= known.modified_ns.saturating_sub(SLACK_NS)
                && (identity.born_ns == 0 || identity.born_ns >= known.identity.born_ns)
                && places.iter().flatten().all(|place| place.file.stat.identity != identity)
        };
        strays.filter_map(|name| candidate(listing.folder().join(name))).filter(is_new).collect()
    }
}

fn rank(file: &Candidate) -> (usize, &[u8]) {
    names::rank(names::name_of(&file.path))
}

/// A file that cannot be examined is not found, and the list of losses then names its log.
fn candidate(path: PathBuf) -> Option<Candidate> {
    let stat = Stat::find(&path).ok()??;
    Some(Candidate { packing: names::unpacked(names::name_of(&path)).0, path, suffix: None, stat })
}

/// Opens a file, unless the agent may not read it.
fn open(file: &Candidate, context: &Context<'_>) -> Result<Option<(Handle, Stat)>, Stop> {
    match file.open(context.descriptors) {
        Err(Stop::Failed(_, error)) if error.kind() == io::ErrorKind::PermissionDenied => Ok(None),
        opened => opened.map(Some),
    }
}

/// Whether another log reads a file, or has read it.
fn has_reader(file: &Candidate, context: &Context<'_>) -> bool {
    context.is_taken(file.stat.identity) || context.claims.left(context.owner, file.stat.identity).is_some()
}

/// Finds the file itself in a folder below the log's.
fn moved(record: &Record, below: &[Listing], context: &Context<'_>) -> Result<Option<Place>, Stop> {
    // Any new file could have this inode and pass for an empty one.
    if record.head.bytes == 0 && record.identity.born_ns == 0 {
        return Ok(None);
    }
    let find = |listing: &Listing| candidate(listing.folder().join(listing.name_of_inode(record.identity.inode)?));
    for file in below.iter().filter_map(find) {
        if file.packing.is_none()
            && file.stat.identity.fits(record.identity)
            && !context.is_taken(file.stat.identity)
            && let Some((handle, stat)) = open(&file, context)?
            && record.has_content(&handle).map_err(failed(&file.path))?
        {
            return Ok(Some(Place { index: None, file, opened: Some((handle, stat)), fit: Fit::Same }));
        }
    }
    Ok(None)
}

/// Finds the one file that has the known content. Several such files prove nothing, as logs may begin with equal lines.
fn copied(
    record: &Record,
    files: Vec<Candidate>,
    is_truncated: bool,
    context: &Context<'_>,
) -> Result<Option<Place>, Stop> {
    let (mut free, mut taken) = (Vec::new(), None);
    for file in files.into_iter().filter(|_| record.head.bytes > 0) {
        let Some((handle, stat)) = open(&file, context)? else { continue };
        let is_plain = file.packing.is_none();
        let fit = if !record.has_head(&handle).map_err(failed(&file.path))? {
            continue;
        } else if is_truncated && is_plain && stat.bytes < record.offset {
            Fit::ShorterCopy
        } else if record.has_tail(&handle).map_err(failed(&file.path))? && record.can_compare(&handle) {
            Fit::Same
        } else {
            continue;
        };
        if !has_reader(&file, context) {
            free.push(Place { index: None, file, opened: Some((handle, stat)), fit });
        } else if is_plain && fit == Fit::Same {
            taken = Some(Place { index: None, file, opened: None, fit: Fit::Taken });
        }
    }
    // A plain file counts before its compressed form, which may be unfinished.
    free.sort_by_key(|place| place.file.packing.is_some());
    let is_one = free.iter().all(|place| rank(&place.file) == rank(&free[0].file));
    Ok(free.into_iter().next().filter(|_| is_one).or(taken))
}
