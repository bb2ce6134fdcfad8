//! Brings a chain up to date with its folder: follows renamed files, adds new ones, and lets go of those that are read.
use std::time::Instant;

use super::additions::border;
use super::candidates::{Candidate, Stop, failed};
use super::search::{Fit, Place};
use super::{Chain, Gap, Start};
use crate::files::claims::{Claims, Owner};
use crate::files::format::Packing;
use crate::files::generation::Generation;
use crate::files::handle::{Identity, Stat, Tally};
use crate::files::idle_index::{IdleIndex, SlotId};
use crate::files::listing::Listing;
use crate::files::names::Suffix;
use crate::files::promtail_positions::Position;
use crate::files::record::{self, Record};
use crate::files::trouble::{Findings, Lost, Reason, Trouble};

/// The surroundings of one look.
pub(in crate::files) struct Context<'a> {
    pub(in crate::files) owner: Owner,
    pub(in crate::files) claims: &'a mut Claims,
    pub(in crate::files) idle: &'a IdleIndex,
    /// A listing that is younger than the `live` of the call.
    pub(in crate::files) listing: &'a mut Listing,
    pub(in crate::files) descriptors: &'a Tally,
    pub(in crate::files) buffer: &'a mut [u8],
    /// The packing of the job's live files.
    pub(in crate::files) packing: Option<Packing>,
    pub(in crate::files) start: Start,
    pub(in crate::files) former: Option<Position>,
    /// Whether the host has booted since the chain was saved.
    pub(in crate::files) is_rebooted: bool,
    pub(in crate::files) now: Instant,
    pub(in crate::files) now_ns: i64,
    pub(in crate::files) findings: &'a mut Findings,
}

impl Context<'_> {
    /// Whether another log of the job has a file, be it open or idle.
    pub(super) fn is_taken(&self, file: Identity) -> bool {
        self.claims.is_foreign(self.owner, file) || self.idle.owner(self.owner.job, file).is_some()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::files) enum Outcome {
    Done,
    /// Files were renamed during the look. Nothing has changed, and the next look should follow at once.
    Raced,
    /// An idle log may have read a new file under another name. Nothing has changed, and that log must look first.
    Idle(SlotId),
    /// The live file belongs to another log for now, or a file cannot be opened.
    Later,
}

impl Chain {
    /// Looks at the folder. `live` is the file that had the log's name before the listing was made.
    pub(in crate::files) fn locate(&mut self, live: Option<Stat>, context: &mut Context<'_>) -> Outcome {
        let outcome = self.look(live, context).unwrap_or_else(|stop| match stop {
            Stop::Raced => Outcome::Raced,
            Stop::Idle(slot) => Outcome::Idle(slot),
            Stop::Failed(path, error) => {
                context.findings.troubles.push(Trouble::Unreadable { path, error });
                Outcome::Later
            }
        });
        if self.is_seen {
            context.claims.set(context.owner, self.claimed());
        }
        outcome
    }

    fn look(&mut self, live: Option<Stat>, context: &mut Context<'_>) -> Result<Outcome, Stop> {
        self.refresh(context.now).map_err(failed(&self.real))?;
        if self.is_unchanged(live, context)? {
            self.gap = Gap::None;
            return Ok(Outcome::Done);
        }

        // Decide everything before changing anything, because a rotation in the middle makes the listing worthless.
        let (candidates, stamps) = self.candidates(live, context)?;
        // An open file that the listing shows only as a `.gz` must be known as deleted, or that `.gz` would look new.
        self.refresh(context.now).map_err(failed(&self.real))?;
        let mut places = self.search(&candidates, context)?;
        self.search_strays(&mut places, live, context)?;
        let may_have_copy = self.search_once_empty(&mut places, context)?;
        let unseen_strays = self.unseen_strays(&places, context)?;
        // A live file counts as new until it is read, because it may have been copied and truncated without a trace.
        let is_traceless = self.live().is_some_and(Generation::is_untouched)
            && places.pop_if(|place| place.as_ref().is_some_and(|place| place.file.path == self.real)).is_some();
        let additions = self.additions(&candidates, &places, context)?;
        if Stat::find(&self.real).map_err(failed(&self.real))?.map(|stat| stat.identity)
            != live.map(|stat| stat.identity)
        {
            return Err(Stop::Raced);
        }
        context.findings.troubles.extend(additions.findings.troubles);
        if additions.is_incomplete && !self.is_started {
            return Ok(Outcome::Later);
        }

        self.generations.truncate(self.generations.len() - usize::from(is_traceless));
        let has_unseen = additions.generations.iter().any(|generation| !generation.is_live);
        if may_have_copy {
            context.findings.losses.push(Lost { reason: Reason::Truncated, bytes: 0, is_exact: false });
        }
        self.follow(places, live, has_unseen, context);
        self.take_spares(&candidates, context);
        self.generations.extend(unseen_strays);
        self.generations.extend(additions.generations);
        self.generations.sort_by_key(|generation| generation.is_live);
        context.findings.losses.extend(additions.findings.losses);
        context.findings.inherited.extend(additions.findings.inherited);
        self.settled.retain(|stamp| stamps.contains(stamp));
        self.settled.extend(additions.settled);
        if !std::mem::replace(&mut self.is_started, true) {
            self.floor_ns = context.start.since_ns;
        }
        self.has_names = !candidates.is_empty() || !stamps.is_empty();
        (self.is_watched, self.is_seen, self.gap) = (true, true, Gap::None);
        self.retire(context);
        Ok(if additions.is_incomplete { Outcome::Later } else { Outcome::Done })
    }

    /// Whether the live file is the known one, so that no listing is needed. Opens it again if it was closed.
    fn is_unchanged(&mut self, live: Option<Stat>, context: &mut Context<'_>) -> Result<bool, Stop> {
        let are_open = self.followed().all(|generation| generation.is_live || generation.handle.is_some());
        let is_calm = self.is_watched && are_open && !self.has_finished(context.now);
        let (Some(stat), Some(last)) = (live, self.generations.last_mut()) else { return Ok(false) };
        let is_known = last.is_live && last.deleted.is_none() && last.record.identity == stat.identity;
        if !is_calm || !is_known || last.is_untouched() {
            return Ok(false);
        }
        if last.handle.is_none() {
            let file = Candidate { path: self.real.clone(), suffix: None, packing: last.record.packing, stat };
            let (handle, stat) = file.open(context.descriptors)?;
            let is_foreign = context.claims.is_foreign(context.owner, stat.identity);
            let is_same =
                if file.packing.is_some() { last.record.has_head(&handle) } else { last.record.has_content(&handle) };
            if is_foreign || !is_same.map_err(failed(&file.path))? {
                return Ok(false);
            }
            last.attach(handle, &stat, context.now, context.findings);
        }
        Ok(true)
    }

    /// Moves each known file to its place, and counts what has vanished.
    fn follow(&mut self, places: Vec<Option<Place>>, live: Option<Stat>, has_unseen: bool, context: &mut Context<'_>) {
        for (mut generation, place) in std::mem::take(&mut self.generations).into_iter().zip(places) {
            let was_live = generation.is_live;
            generation.is_live = place.as_ref().is_some_and(|place| place.file.path == self.real);
            if was_live && !generation.is_live {
                generation.changed = context.now;
            }
            let identity = generation.record.identity;
            let is_truncated = live.is_some_and(|live| live.identity.fits(identity));
            if was_live
                && is_truncated
                && !generation.is_live
                && !place.as_ref().is_some_and(|place| place.file.is_kubelets())
            {
                context.findings.troubles.push(Trouble::Truncated);
            }
            match place {
                Some(place) if place.fit == Fit::Taken => {
                    generation.record.offset = generation.record.offset.max(place.file.stat.bytes);
                    lose(&generation, Reason::Truncated, false, context);
                    continue;
                }
                Some(place) => settle_at(&mut generation, place, context),
                None if generation.handle.is_some() => {}
                None if generation.record.is_released => continue,
                // The log of its new name has gone on at this position. Without a time of birth it may be another file.
                None if !is_truncated
                    && identity.born_ns != 0
                    && context.claims.is_foreign(context.owner, identity) =>
                {
                    continue;
                }
                None => {
                    let reason = if is_truncated && !has_unseen { Reason::Truncated } else { Reason::Vanished };
                    let may_have_grown = match self.gap {
                        _ if generation.is_packed() => false,
                        Gap::None => false,
                        // A truncation is reported as a write, too.
                        Gap::Written => !is_truncated,
                        Gap::Stopped { was_quiet, .. } => live.is_some() || !was_quiet,
                    };
                    lose(&generation, reason, was_live && (has_unseen || may_have_grown), context);
                    continue;
                }
            }
            self.generations.push(generation);
        }
    }

    /// Adds the files that were deleted while they waited for their target. A rotated one is read from its `.gz`.
    fn take_spares(&mut self, candidates: &[Candidate], context: &mut Context<'_>) {
        let has_rotated = candidates.iter().any(|file| file.suffix.is_some());
        for handle in std::mem::take(&mut self.spares).into_iter().filter(|_| !has_rotated) {
            match handle.stat() {
                Ok(stat) if stat.is_deleted && candidates.iter().all(|file| file.stat.identity != stat.identity) => {
                    let mut generation = Generation::new(Record::new(self.real.clone(), &handle, &stat), context.now);
                    generation.attach(handle, &stat, context.now, context.findings);
                    self.generations.push(generation);
                }
                Ok(_) => {}
                Err(error) => context.findings.troubles.push(Trouble::Unreadable { path: self.real.clone(), error }),
            }
        }
    }

    /// Lets go of the files that are read. The newest rotated one stays as the border, unless its name says enough.
    fn retire(&mut self, context: &mut Context<'_>) {
        for index in (0..self.generations.len()).rev() {
            if !self.is_finished(index, context.now) {
                continue;
            }
            let mut generation = self.generations.remove(index);
            if generation.deleted.is_none() {
                context.claims.leave(context.owner, &generation.record);
            }
            match self.suffix(&generation.record) {
                Some(Suffix::Kubelet(stamp)) => self.settled.push(stamp),
                Some(_) => {
                    generation.close();
                    generation.record.is_released = true;
                    self.generations.insert(index, generation);
                }
                None => {}
            }
        }
        if let Some(border) = self.generations.iter().rposition(|generation| generation.record.is_released) {
            self.floor_ns = self.generations[border].record.modified_ns;
            self.generations.extract_if(..border, |generation| generation.record.is_released).for_each(drop);
        }
    }
}

fn settle_at(generation: &mut Generation, place: Place, context: &mut Context<'_>) {
    let Place { file, opened, fit, .. } = place;
    if fit == Fit::ShorterCopy {
        lose(generation, Reason::Truncated, false, context);
    } else if fit == Fit::SameOrLater {
        context.findings.losses.push(Lost { reason: Reason::Vanished, bytes: 0, is_exact: false });
    }
    if opened.is_some() && generation.deleted.is_none() {
        generation.close();
    }
    let record = &mut generation.record;
    (record.identity, record.path, record.packing) = (file.stat.identity, file.path, file.packing);
    record.is_released &= !generation.is_live;
    let Some((handle, stat)) = opened else { return };
    let result = match fit {
        Fit::Same | Fit::SameOrLater | Fit::Taken => Ok(()),
        Fit::Earlier => {
            record.size = record.offset;
            Ok(())
        }
        Fit::ShorterCopy => border(Record::new(record.path.clone(), &handle, &stat), &handle).map(|copy| {
            context.claims.leave(context.owner, &copy);
            *record = copy;
        }),
        Fit::Rolledback => {
            record::line_start(&handle, record.offset.min(stat.bytes), context.buffer).and_then(|offset| {
                context.findings.troubles.push(Trouble::Reboot { offset });
                record.size = stat.bytes;
                record.seek(&handle, offset)
            })
        }
    };
    if let Err(error) = result {
        context.findings.troubles.push(Trouble::Unreadable { path: record.path.clone(), error });
    } else if !record.is_released && generation.handle.is_none() {
        generation.attach(handle, &stat, context.now, context.findings);
    }
}

/// Counts the unread bytes of a file that cannot be found. `has_grown` says that it may have been filled unseen.
fn lose(generation: &Generation, reason: Reason, has_grown: bool, context: &mut Context<'_>) {
    let record = &generation.record;
    let bytes = generation.unread_bytes();
    if bytes > 0 || has_grown {
        let is_exact = record.is_size_final || record.packing.is_some();
        context.findings.losses.push(Lost { reason, bytes, is_exact });
        context.findings.missing = (bytes == 0).then_some(record.identity);
    }
    if reason == Reason::Vanished && !record.is_size_final {
        context.claims.leave(context.owner, record);
    }
}
