//! Tells the new files of a log from the old ones, opens them and chooses their offsets. It changes nothing.
use super::candidates::{self, Candidate, Stop, failed};
use super::locate::Context;
use super::search::Place;
use super::{Chain, start};
use crate::files::generation::Generation;
use crate::files::handle::Handle;
use crate::files::names::Suffix;
use crate::files::record::{self, Record};
use crate::files::trouble::{Findings, Lost, Reason, Trouble};

/// The files that a look adds.
#[derive(Default)]
pub(super) struct Additions {
    pub(super) generations: Vec<Generation>,
    pub(super) settled: Vec<u64>,
    pub(super) findings: Findings,
    /// Whether the live file could not be taken.
    pub(super) is_incomplete: bool,
}

impl Chain {
    /// Opens the candidates that are newer than all known files.
    pub(super) fn additions(
        &self,
        candidates: &[Candidate],
        places: &[Option<Place>],
        context: &mut Context<'_>,
    ) -> Result<Additions, Stop> {
        let mut additions = Additions::default();
        let taken: Vec<usize> = places.iter().flatten().filter_map(|place| place.index).collect();
        let (first, former) = if self.is_started { (0, None) } else { start::first(candidates, context)? };
        let newest_known = taken.iter().max().copied();
        for (index, file) in candidates.iter().enumerate().filter(|(index, _)| !taken.contains(index)) {
            let is_new = match (&file.suffix, newest_known) {
                _ if !self.is_started => index >= first,
                (None | Some(Suffix::Kubelet(_)), _) => true,
                (_, Some(known)) => index > known,
                (_, None) => file.stat.modified_ns >= self.floor_ns,
            };
            let is_border = index + 1 == first;
            if let (false, Some(Suffix::Kubelet(stamp))) = (is_new, &file.suffix) {
                additions.settled.push(*stamp);
            } else if is_new && let Some(slot) = context.idle.owner(context.owner.job, file.stat.identity) {
                return Err(Stop::Idle(slot));
            } else if is_new && context.claims.is_foreign(context.owner, file.stat.identity) {
                additions.is_incomplete |= file.suffix.is_none();
            } else if is_new || is_border {
                let former = former.filter(|_| index == first);
                match self.open_new(file, is_new, former, &mut additions.findings, context) {
                    Ok(Some(generation)) => additions.generations.push(generation),
                    Ok(None) => additions.is_incomplete |= file.suffix.is_none(),
                    Err(Stop::Failed(path, error)) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                        additions.findings.troubles.extend(is_new.then_some(Trouble::Unreadable { path, error }));
                        additions.is_incomplete |= file.suffix.is_none();
                    }
                    Err(stop) => return Err(stop),
                }
            }
        }
        if let (false, Some(position), None, false) = (self.is_started, context.former, former, candidates.is_empty()) {
            additions.findings.troubles.push(Trouble::FormerPosition { offset: position.offset });
        }
        Ok(additions)
    }

    /// Opens a file that the chain does not know, and chooses its offset. `None` stands for a copy of a live file.
    fn open_new(
        &self,
        file: &Candidate,
        is_new: bool,
        former: Option<u64>,
        findings: &mut Findings,
        context: &mut Context<'_>,
    ) -> Result<Option<Generation>, Stop> {
        let (handle, stat) = file.open(context.descriptors)?;
        let mut record = Record::new(file.path.clone(), &handle, &stat);
        if !is_new {
            return Ok(Some(Generation::new(border(record, &handle).map_err(failed(&file.path))?, context.now)));
        }
        let left = context.claims.left(context.owner, stat.identity).filter(|left| left.packing == file.packing);
        let is_blind =
            !self.is_started && context.former.is_none() && context.start.is_blind_for(&stat, context.now_ns);
        if let Some(left) = left.filter(|left| left.has_content(&handle).unwrap_or(false) && left.can_compare(&handle))
        {
            record = Record { identity: stat.identity, path: file.path.clone(), size: record.size, ..left.clone() };
            findings.inherited.push(stat.identity);
        } else if let Some(offset) = former {
            record.seek(&handle, offset).map_err(failed(&file.path))?;
        } else if is_blind && stat.bytes > 0 {
            let bytes = record.size;
            if file.packing.is_some() {
                (record.finished_bytes, record.size) = (stat.bytes, 0);
            } else {
                let offset = record::line_start(&handle, stat.bytes, context.buffer).map_err(failed(&file.path))?;
                record.seek(&handle, offset).map_err(failed(&file.path))?;
            }
            findings.troubles.push(Trouble::PositionLost { offset: bytes - record.unread_bytes() });
            findings.losses.push(Lost { reason: Reason::PositionLost, bytes: 0, is_exact: false });
        } else if match file.suffix {
            None => candidates::is_copy(&file.path, &handle, &stat, context.descriptors),
            Some(_) => !file.is_kubelets() && candidates::is_copy_of(&self.real, &handle, &stat, context.descriptors),
        } {
            return Ok(None);
        }
        let mut generation = Generation::new(record, context.now);
        generation.is_live = file.suffix.is_none();
        generation.attach(handle, &stat, context.now, findings);
        Ok(Some(generation))
    }
}

/// The record of a rotated file that is not read.
pub(super) fn border(mut record: Record, handle: &Handle) -> std::io::Result<Record> {
    if handle.packing.is_none() {
        record.seek(handle, record.size)?;
    }
    Ok(Record { is_released: true, ..record })
}
