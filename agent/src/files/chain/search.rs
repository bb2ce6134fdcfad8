//! Finds each known file of a chain again: by its inode, by its rotated name, or by its content. It changes nothing.
use std::io;
use std::ops::Range;

use super::Chain;
use super::candidates::{self, Candidate, Stop, failed};
use super::locate::Context;
use crate::files::generation::Generation;
use crate::files::handle::{Handle, Stat};
use crate::files::names::{self, Suffix};
use crate::files::record::{self, Record};

/// The present place of a known file.
pub(super) struct Place {
    /// Index among the candidates, or `None` for a file with any other name.
    pub(super) index: Option<usize>,
    pub(super) file: Candidate,
    /// `None` if the generation has this very file open.
    pub(super) opened: Option<(Handle, Stat)>,
    pub(super) fit: Fit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    Same,
    /// A file of a log that was empty. An older file is left unread, and may be the known one.
    SameOrLater,
    /// A copy of a file whose inode has the same bytes again, so that the known size may be that of the new content.
    Earlier,
    /// A copy that ends before the offset, because the agent read on between the copy and the truncation.
    ShorterCopy,
    /// The file itself, whose last writes a power cut has undone.
    Rolledback,
    /// A copy that another log reads from its start.
    Taken,
}

impl Chain {
    /// One entry for each generation.
    pub(super) fn search(&self, candidates: &[Candidate], context: &Context<'_>) -> Result<Vec<Option<Place>>, Stop> {
        let mut places: Vec<Option<Place>> = self.generations.iter().map(|_| None).collect();
        let is_taken =
            |places: &[Option<Place>], index| places.iter().flatten().any(|place| place.index == Some(index));
        // Inodes come first, because they are surer than content. The newest owner of an inode is the true one.
        for (number, generation) in self.generations.iter().enumerate().rev() {
            let place = self.by_inode(generation, candidates, context)?;
            places[number] = place.filter(|place| !place.index.is_some_and(|index| is_taken(&places, index)));
        }
        for (number, generation) in self.generations.iter().enumerate() {
            let found = places[number].as_ref().map(|place| place.index.unwrap_or(0));
            let is_at_live = places[number].as_ref().is_some_and(|place| place.file.path == self.real);
            let is_doubtful = match (&generation.handle, found) {
                _ if is_at_live && generation.is_live && generation.is_untouched() => false,
                (_, Some(_)) if generation.record.is_released || generation.record.packing.is_some() => false,
                (Some(_), Some(_)) => is_at_live,
                (Some(_), None) => generation.deleted.is_some(),
                (None, _) => true,
            };
            if !is_doubtful {
                continue;
            }
            // Older files stand before this one and newer files behind it, unless the kubelet's clock has jumped.
            let first = indexes(&places[..number]).max().map_or(0, |index| index + 1);
            let end = indexes(&places[number..]).min().unwrap_or(candidates.len());
            // An inode can have the old first bytes and yet other lines, after its reuse or after a truncation.
            // An older file with the known content then counts.
            let is_free = |index: usize| found.is_none_or(|found| index < found) && !is_taken(&places, index);
            let older = self.by_content(generation, candidates, first..end, &is_free, found.is_some(), context)?;
            places[number] = older.or(places[number].take());
        }
        Ok(places)
    }

    fn by_inode(
        &self,
        generation: &Generation,
        candidates: &[Candidate],
        context: &Context<'_>,
    ) -> Result<Option<Place>, Stop> {
        let record = &generation.record;
        let is_open = generation.handle.as_ref().is_some_and(|handle| handle.packing == record.packing);
        // A compressed file is compared only by its first bytes here, so its name must vouch for it.
        let name =
            self.suffix(record).filter(|suffix| record.packing.is_some() && !matches!(suffix, Suffix::Number(_)));
        if if is_open { generation.deleted.is_some() } else { name.is_some() } {
            return Ok(None);
        }
        let fits = |file: &Candidate| file.stat.identity.fits(record.identity) && file.packing == record.packing;
        let index = candidates.iter().position(fits);
        let file = match index {
            Some(index) => candidates[index].clone(),
            None => match self.elsewhere(generation, context)? {
                Some(file) => file,
                None => return Ok(None),
            },
        };
        if is_open {
            return Ok(Some(Place { index, file, opened: None, fit: Fit::Same }));
        }
        if !record.is_released && context.claims.is_foreign(context.owner, file.stat.identity) {
            return Ok(None);
        }
        let (handle, stat) = file.open(context.descriptors)?;
        // An inode with its time of birth spares the inflating.
        let is_sure = record.packing.is_some() && record.identity.born_ns != 0;
        let fit = if !record.has_head(&handle).map_err(failed(&file.path))? {
            return Ok(None);
        } else if is_sure || record.has_tail(&handle).map_err(failed(&file.path))? {
            Fit::Same
        } else if context.is_rebooted && !record.is_released && record.packing.is_none() {
            Fit::Rolledback
        } else {
            return Ok(None);
        };
        Ok(Some(Place { index, file, opened: Some((handle, stat)), fit }))
    }

    /// The file under a name that is not the log's.
    fn elsewhere(&self, generation: &Generation, context: &Context<'_>) -> Result<Option<Candidate>, Stop> {
        let record = &generation.record;
        // Any new file could have this inode and pass for the empty one.
        if generation.handle.is_none() && record.head.bytes == 0 && record.identity.born_ns == 0 {
            return Ok(None);
        }
        let listed = context.listing.name_of_inode(record.identity.inode);
        let listed = listed.map(|name| names::folder_of(&self.real).join(name));
        let paths = [Some(record.path.clone()), listed, generation.handle.as_ref().and_then(Handle::path)];
        for path in paths.into_iter().flatten() {
            let stat = Stat::find(&path).map_err(failed(&path))?;
            if let Some(stat) = stat.filter(|stat| stat.identity.fits(record.identity)) {
                // A file of the log that is no candidate got its name after the listing, or is settled and another one.
                let is_rotated = path.parent() == self.real.parent()
                    && names::Rotated::parse(names::name_of(&self.real), names::name_of(&path)).is_some();
                if path != self.real && (!is_rotated || generation.handle.is_some()) {
                    return Ok(Some(Candidate { path, suffix: None, packing: record.packing, stat }));
                }
            }
        }
        Ok(None)
    }

    /// Finds the `.gz` that has replaced a file, or the copy that was made before it was truncated.
    ///
    /// `has_rival` says that a file with the inode and the content is there, too.
    fn by_content(
        &self,
        generation: &Generation,
        candidates: &[Candidate],
        range: Range<usize>,
        is_free: &dyn Fn(usize) -> bool,
        has_rival: bool,
        context: &Context<'_>,
    ) -> Result<Option<Place>, Stop> {
        let record = &generation.record;
        let name = self.suffix(record).filter(|suffix| !matches!(suffix, Suffix::Number(_)));
        let live = candidates.last().filter(|live| live.suffix.is_none() && live.stat.identity.fits(record.identity));
        let is_copy = |file: &Candidate| live.is_some() && !file.is_kubelets();
        let may_be_old = range.start > 0 || record.is_released;
        let is_eligible = |file: &Candidate| match name {
            Some(_) => file.suffix == name,
            None => {
                let is_new = may_be_old || file.is_kubelets() || file.stat.modified_ns >= self.floor_ns;
                file.suffix.is_some() && is_new && (file.packing.is_some() || is_copy(file))
            }
        };
        let range = if name.is_some() { 0..candidates.len() } else { range };
        for (rank, index) in range.filter(|&index| is_free(index) && is_eligible(&candidates[index])).enumerate() {
            let file = &candidates[index];
            let (handle, stat) = match file.open(context.descriptors) {
                Err(Stop::Failed(_, error)) if error.kind() == io::ErrorKind::PermissionDenied => continue,
                opened => opened?,
            };
            // Only the oldest file can be the known one without proof.
            let is_likely = rank == 0 && !has_rival;
            let size = handle.content_bytes(&stat);
            let fit = || -> io::Result<Option<Fit>> {
                if has_rival && candidates::is_copy_of(&self.real, &handle, &stat, context.descriptors) {
                    return Ok(None);
                }
                if is_same(generation, &handle, size, name.is_some())? && (is_likely || record.can_compare(&handle)) {
                    return Ok(Some(if has_rival && !record.is_size_final { Fit::Earlier } else { Fit::Same }));
                }
                let may_be_copy = is_likely && is_copy(file) && !record.is_released;
                Ok((may_be_copy && is_shorter_copy(record, &handle, &stat, size)?).then_some(Fit::ShorterCopy))
            };
            if let Some(fit) = fit().map_err(failed(&file.path))? {
                return Ok(Some(Place { index: Some(index), file: file.clone(), opened: Some((handle, stat)), fit }));
            }
        }
        Ok(None)
    }
}

/// The indexes of places whose order can be trusted.
fn indexes(places: &[Option<Place>]) -> impl Iterator<Item = usize> {
    places.iter().flatten().filter(|place| !place.file.is_kubelets()).filter_map(|place| place.index)
}

/// Whether a file with another inode has the generation's content. `size` is the length of its content.
fn is_same(generation: &Generation, other: &Handle, size: u64, has_its_name: bool) -> io::Result<bool> {
    let record = &generation.record;
    match &generation.handle {
        _ if !record.has_head(other)? => Ok(false),
        _ if has_its_name && other.packing.is_some() => Ok(true),
        Some(own) if own.packing.is_none() && generation.deleted.is_some() => {
            record::ends_alike(own, other, record.size)
        }
        _ if record.is_released && record.offset == 0 => Ok(size == record.size),
        _ => record.has_tail(other),
    }
}

/// Whether a file is a copy that was made before the last lines that were read. `size` is the length of its content.
fn is_shorter_copy(record: &Record, other: &Handle, stat: &Stat, size: u64) -> io::Result<bool> {
    let can_compare = size >= record.head.bytes as u64;
    if size >= record.offset || can_compare && !record.has_head(other)? {
        return Ok(false);
    }
    // Without a time of birth, a reused inode looks like a truncation, and only its age shows that a file is a copy.
    let is_truncated = record.identity.born_ns != 0;
    Ok(stat.modified_ns < record.modified_ns || is_truncated && (can_compare || stat.modified_ns == record.modified_ns))
}
