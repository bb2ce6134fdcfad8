//! The files that have a log's name or a rotated form of it at one moment.
use std::io;
use std::path::{Path, PathBuf};

use super::Chain;
use super::locate::Context;
use crate::files::format::Packing;
use crate::files::handle::{Handle, Stat, Tally};
use crate::files::idle_index::SlotId;
use crate::files::names::{self, Suffix};
use crate::files::record::{self, Record};

/// The reason why a look at a folder has changed nothing.
#[derive(Debug)]
pub(super) enum Stop {
    /// A file was renamed or removed during the look.
    Raced,
    /// A new file may be that of an idle log.
    Idle(SlotId),
    Failed(PathBuf, io::Error),
}

/// Names the file of an error.
pub(super) fn failed(path: &Path) -> impl FnOnce(io::Error) -> Stop {
    move |error| Stop::Failed(path.to_owned(), error)
}

#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    /// `None` for the log's own name, and for a name that is no rotated form of it.
    pub(super) suffix: Option<Suffix>,
    pub(super) packing: Option<Packing>,
    pub(super) stat: Stat,
}

impl Candidate {
    /// Opens the file, and learns its present size.
    pub(super) fn open(&self, descriptors: &Tally) -> Result<(Handle, Stat), Stop> {
        let opened = Handle::open(&self.path, self.packing, descriptors).map_err(failed(&self.path))?;
        opened.filter(|(_, stat)| stat.identity == self.stat.identity).ok_or(Stop::Raced)
    }

    pub(super) fn is_kubelets(&self) -> bool {
        matches!(self.suffix, Some(Suffix::Kubelet(_)))
    }
}

impl Chain {
    /// The rotated files that are not settled, oldest first, and then the live file. Also returns all time stamps.
    pub(super) fn candidates(
        &self,
        live: Option<Stat>,
        context: &mut Context<'_>,
    ) -> Result<(Vec<Candidate>, Vec<u64>), Stop> {
        let folder = names::folder_of(&self.real);
        context.listing.load(folder).map_err(failed(folder))?;
        let mut candidates = Vec::new();
        let mut stamps = Vec::new();
        // A job of compressed files reads only the files that its patterns match.
        for rotated in
            context.listing.rotated(names::name_of(&self.real)).into_iter().filter(|_| context.packing.is_none())
        {
            if let Suffix::Kubelet(stamp) = rotated.suffix {
                stamps.push(stamp);
                if self.settled.contains(&stamp) {
                    continue;
                }
            }
            let path = folder.join(&rotated.name);
            let metadata = match std::fs::symlink_metadata(&path) {
                Err(error) if names::is_missing(&error) => return Err(Stop::Raced),
                result => result.map_err(failed(&path))?,
            };
            if metadata.is_file() {
                let packing = rotated.is_packed.then_some(Packing::Gzip);
                candidates.push(Candidate { path, suffix: Some(rotated.suffix), packing, stat: Stat::from(&metadata) });
            }
        }
        candidates.extend(live.map(|stat| Candidate {
            path: self.real.clone(),
            suffix: None,
            packing: context.packing,
            stat,
        }));
        Ok((candidates, stamps))
    }
}

/// Whether a file is a copy of the log that it is named after. It then belongs to that log, whatever matches it.
pub(super) fn is_copy(path: &Path, handle: &Handle, stat: &Stat, descriptors: &Tally) -> bool {
    names::bases(names::name_of(path)).any(|base| is_copy_of(&path.with_file_name(base), handle, stat, descriptors))
}

/// Whether a plain file holds nothing but the start of an older one. It is made just before that one is truncated.
pub(in crate::files) fn is_copy_of(original: &Path, handle: &Handle, stat: &Stat, descriptors: &Tally) -> bool {
    let compare = || -> io::Result<bool> {
        let Some((original, found)) = Handle::open(original, None, descriptors)? else { return Ok(false) };
        Ok(found.identity.born_ns <= stat.identity.born_ns
            && Record::new(PathBuf::new(), handle, stat).has_head(&original)?
            && record::ends_alike(&original, handle, stat.bytes)?)
    };
    // An original that cannot be read has no lines that could come twice.
    handle.packing.is_none() && compare().unwrap_or(false)
}
