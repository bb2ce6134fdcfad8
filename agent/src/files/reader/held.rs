//! Keeps the files of containers open until their targets are known, so that their lines survive a deletion.
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tracing::warn;

use super::Reader;
use super::found::inspect;
use crate::files::handle::{Handle, Identity};
use crate::files::idle_index::path_hash;
use crate::files::output::{Output, Time};
use crate::files::trouble::{Lost, Reason};
use crate::targets::split_name;

/// Time in which a working API server reports a new pod. A stop waits so long for the target of a deleted file.
pub(in crate::files) const REPORT_DELAY: Duration = Duration::from_secs(2);

/// An open file without a target.
pub(super) struct Held {
    pub(super) path: PathBuf,
    pub(super) real: PathBuf,
    identity: Identity,
    pub(super) handle: Handle,
    pub(super) since: Instant,
}

impl Held {
    /// Bytes that vanish when the file is closed. A file that is not deleted has none.
    fn vanishing_bytes(&self) -> u64 {
        self.handle.stat().ok().filter(|stat| stat.is_deleted).map_or(0, |stat| stat.bytes)
    }
}

impl<O: Output> Reader<O> {
    /// Opens a file that has no log. One that cannot be opened is left to its target, which names the error.
    pub(super) fn hold(&mut self, path: PathBuf, now: Instant) {
        let Ok(real) = inspect(&path) else { return };
        let Some(real) = real else { return self.miss(path, now) };
        if self.by_real.contains_key(&real) || !self.idle.index.with_path(path_hash(&real)).is_empty() {
            return;
        }
        let Ok(opened) = Handle::open(&real, None, &self.descriptors) else { return };
        let Some((handle, stat)) = opened else { return self.miss(path, now) };
        if self.held.iter().all(|held| held.identity != stat.identity) {
            self.held.push_back(Held { path, real, identity: stat.identity, handle, since: now });
            if self.held.len() > self.bounds.open_files / 2
                && let Some(oldest) = self.held.pop_front()
            {
                self.miss(oldest.path, now);
            }
            self.next_upkeep.get_or_insert(now);
        }
    }

    /// Whether a deleted file is so new that its target may be on its way.
    pub(in crate::files) fn expects_target(&self, now: Instant) -> bool {
        self.held.iter().any(|held| now < held.since + REPORT_DELAY && held.vanishing_bytes() > 0)
    }

    /// Closes all held files, and counts the deleted ones as lost, because the next start cannot find them.
    pub(super) fn release_held(&mut self, time: Time) {
        for held in std::mem::take(&mut self.held) {
            let bytes = held.vanishing_bytes();
            if bytes > 0 {
                let pod = pod_of(&held.path);
                warn!(path = %held.path.display(), pod, bytes, "a deleted log had no labels yet, and is not read");
                let lost = Lost { reason: Reason::Vanished, bytes, is_exact: true };
                self.report.lock().ledger.add(&held.path, pod.as_deref(), lost, time.wall_ns);
                self.is_ledger_changed = true;
            }
        }
    }
}

/// `namespace/name`, from a path that ends in `NAMESPACE_NAME_UID/CONTAINER/FILE`.
fn pod_of(path: &Path) -> Option<String> {
    let [namespace, name, _] = split_name(path.iter().nth_back(2)?.to_str()?)?;
    Some(format!("{namespace}/{name}"))
}
