//! Files that belong to another log than their names say: fresh copies, and the former targets of a link.
use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Reader;
use crate::files::chain::is_copy_of;
use crate::files::checkpoint::Name;
use crate::files::claims::LogId;
use crate::files::handle::{Handle, Stat};
use crate::files::idle_index::path_hash;
use crate::files::log::Mode;
use crate::files::names;
use crate::files::output::{Output, Time};

/// Time for which a new file with a date in its name and the bytes of another log waits for that log's truncation.
const COPY_PATIENCE_NS: u64 = 5_000_000_000;
/// Time between two looks at such a file.
const COPY_PAUSE: Duration = Duration::from_millis(250);
/// PromtailPositions targets of a link that are read after a restart. The newest count.
const TARGETS_MAX: usize = 256;

impl<O: Output> Reader<O> {
    /// Adds the logs that new files may be copies of, because these must look first. Takes out the copies that must wait.
    pub(super) fn add_originals(&mut self, ids: &mut BTreeSet<LogId>, time: Time) {
        let new = |id: &LogId| {
            let log = self.logs.get(id).filter(|log| log.mode != Mode::Dormant && !log.chain.is_started)?;
            Some((*id, log.job?, log.name.real.clone()))
        };
        for (id, job, real) in ids.iter().filter_map(new).collect::<Vec<_>>() {
            let name = names::name_of(&real);
            for (original, is_dated) in
                names::bases(name).map(|base| (base.to_owned(), false)).chain(names::originals(name))
            {
                let original = real.with_file_name(original);
                let owner = match self.idle.index.find(job, path_hash(&original)) {
                    Some(slot) => self.wake(slot, time),
                    None => self.known(Some(job), &original),
                };
                let Some(owner) = owner else { continue };
                if is_dated && self.is_fresh_copy(&original, &real, time) {
                    ids.remove(&id);
                    self.logs.get_mut(&id).into_iter().for_each(|log| log.retry = Some(time.steady + COPY_PAUSE));
                    self.settle(id, 0, time);
                } else {
                    ids.insert(owner);
                }
            }
        }
    }

    fn is_fresh_copy(&self, original: &Path, copy: &Path, time: Time) -> bool {
        // The look at a file that cannot be opened names the error.
        let Ok(Some((handle, stat))) = Handle::open(copy, None, &self.descriptors) else { return false };
        stat.identity.born_ns.abs_diff(time.wall_ns) < COPY_PATIENCE_NS
            && is_copy_of(original, &handle, &stat, &self.descriptors)
    }

    /// Reads the files that a link has led to while the agent did not run, such as `2.log` between `1.log` and `3.log`.
    pub(super) fn add_former_targets(&mut self, id: LogId, time: Time) {
        let Some(log) = self.logs.get(&id).filter(|log| log.mode == Mode::Draining) else { return };
        let (Some(job), Some(live), Ok(target)) = (log.job, log.chain.live(), names::resolve(&log.name.path)) else {
            return;
        };
        let (name, since_ns) = (log.name.clone(), live.record.modified_ns);
        let (folder, old, new) = (names::folder_of(&name.real), names::name_of(&name.real), names::name_of(&target));
        let shape = names::shape(old);
        if folder != names::folder_of(&target) || shape != names::shape(new) || self.listing.load(folder).is_err() {
            return;
        }
        let common = old.as_bytes().iter().zip(new.as_bytes()).take_while(|(old, new)| old == new).count();
        let between = self.listing.with_prefix(&old.as_bytes()[..common]).filter(|other| {
            let rank = names::rank(other);
            names::rank(old) < rank && rank < names::rank(new) && names::shape(other) == shape
        });
        let plain = between.filter(|other| names::unpacked(other).0.is_none());
        let paths: Vec<PathBuf> = plain.rev().take(TARGETS_MAX).map(|other| folder.join(other)).collect();
        for real in paths.into_iter().rev() {
            let is_new = Stat::find(&real).is_ok_and(|stat| stat.is_some_and(|stat| stat.modified_ns >= since_ns));
            if is_new && self.known(Some(job), &real).is_none() && self.idle.index.find(job, path_hash(&real)).is_none()
            {
                let id = self.create(job, Name { real, ..name.clone() }, time.steady);
                self.set_mode(id, Mode::Draining);
            }
        }
    }
}
