//! Finds each known file of a chain again: by its inode, by its rotated name, or by its content. It changes nothing.
use std::ops::Range;

use super::Chain;
use super::candidates::{Candidate, Stop, failed};
use super::locate::Context;
use crate::files::generation::Generation;
use crate::files::handle::{Handle, Stat};
use crate::files::names::{self, Suffix};
use crate::files::record;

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
    /// A copy that ends before the offset, because the agent read on between the copy and the truncation.
    ShorterCopy,
    /// The file itself, whose last writes a power cut has undone.
    Rolledback,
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
        let rotated = candidates.iter().filter(|candidate| candidate.suffix.is_some()).count();
        for (number, generation) in self.generations.iter().enumerate() {
            let is_open = generation.handle.is_some();
            if is_open && (generation.deleted.is_none() || places[number].is_some()) {
                continue;
            }
            // Older files stand before this one and newer files behind it, unless the kubelet's clock has jumped.
            let indexes = |places: &[Option<Place>]| -> Vec<usize> {
                let indexes = places.iter().flatten().filter(|place| !place.file.is_kubelets());
                indexes.filter_map(|place| place.index).collect()
            };
            let first = indexes(&places[..number]).into_iter().max().map_or(0, |index| index + 1);
            let end = indexes(&places[number..]).into_iter().min().unwrap_or(rotated).min(rotated);
            // A new file may have got the inode and the first bytes of a compressed one. That older `.gz` then counts.
            let found = places[number].as_ref().map(|place| place.index.unwrap_or(0));
            let is_before =
                |index: usize| found.is_none_or(|found| index < found && candidates[index].packing.is_some());
            let free = |index: &usize| is_before(*index) && !is_taken(&places, *index);
            if found.is_none() || !generation.record.is_released && generation.record.packing.is_none() {
                let older = self.by_content(generation, candidates, first..end, &free, context)?;
                places[number] = older.or(places[number].take());
            }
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
        let fit = if !record.has_head(&handle).map_err(failed(&file.path))? {
            return Ok(None);
        } else if record.packing.is_some() || record.has_tail(&handle).map_err(failed(&file.path))? {
            Fit::Same
        } else if context.is_rebooted && !generation.record.is_released {
            Fit::Rolledback
        } else {
            return Ok(None);
        };
        Ok(Some(Place { index, file, opened: Some((handle, stat)), fit }))
    }

    /// The file under a name that is not the log's.
    fn elsewhere(&self, generation: &Generation, context: &Context<'_>) -> Result<Option<Candidate>, Stop> {
        let record = &generation.record;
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
    fn by_content(
        &self,
        generation: &Generation,
        candidates: &[Candidate],
        range: Range<usize>,
        is_free: &dyn Fn(&usize) -> bool,
        context: &Context<'_>,
    ) -> Result<Option<Place>, Stop> {
        let record = &generation.record;
        let name = self.suffix(record).filter(|suffix| !matches!(suffix, Suffix::Number(_)));
        let is_truncated =
            candidates.last().is_some_and(|live| live.suffix.is_none() && live.stat.identity.fits(record.identity));
        let has_older = range.start > 0;
        let mut may_be_shorter = is_truncated;
        for index in if name.is_some() { 0..candidates.len() } else { range }.filter(is_free) {
            let file = &candidates[index];
            let is_copy = is_truncated && !file.is_kubelets();
            let is_new =
                has_older || record.is_released || file.is_kubelets() || file.stat.modified_ns >= self.floor_ns;
            if if name.is_some() { file.suffix != name } else { !is_new || file.packing.is_none() && !is_copy } {
                continue;
            }
            let (handle, stat) = match file.open(context.descriptors) {
                Err(Stop::Failed(_, error)) if error.kind() == std::io::ErrorKind::PermissionDenied => continue,
                opened => opened?,
            };
            let size = handle.content_bytes(&stat);
            let is_same = is_same(generation, &handle, size, name.is_some()).map_err(failed(&file.path))?;
            let has_head = || Ok(size < record.head.bytes as u64 || record.has_head(&handle)?);
            let fit = if is_same {
                Fit::Same
            } else if may_be_shorter && is_copy && size < record.offset && has_head().map_err(failed(&file.path))? {
                Fit::ShorterCopy
            } else {
                may_be_shorter = false;
                continue;
            };
            return Ok(Some(Place { index: Some(index), file: file.clone(), opened: Some((handle, stat)), fit }));
        }
        Ok(None)
    }
}

/// Whether a file with another inode has the generation's content.
fn is_same(generation: &Generation, other: &Handle, size: u64, has_its_name: bool) -> std::io::Result<bool> {
    let record = &generation.record;
    match &generation.handle {
        _ if !record.has_head(other)? => Ok(false),
        _ if has_its_name && other.packing.is_some() => Ok(true),
        Some(own) if own.packing.is_none() => record::ends_alike(own, other, record.size),
        _ if record.is_released && record.is_blank() => Ok(size == 0),
        _ => record.has_tail(other),
    }
}
