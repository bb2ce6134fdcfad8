//! Folders of pods that the API has not reported. Their logs wait, and then get the labels that their paths give.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trine_collect::discovery::TargetGroup;

use super::findings::{FileTarget, Finding};
use super::host::Host;
use super::relabelling::{CONTAINER, NAMESPACE, NODE_NAME, POD_NAME, POD_UID, Relabelling};
use crate::line::Labels;

/// Time between two looks at the folder of all pods.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The same after a change, and while an unreported folder is new. The folders of its containers come a moment later.
const LOOK_SOON: Duration = Duration::from_millis(25);
/// Folders of pods that are looked at, and removed ones that are remembered. A node has a few hundred.
const FOLDERS_MAX: usize = 2500;
/// Containers of one pod that are looked at.
const CONTAINERS_MAX: usize = 64;

/// The folders of all pods at one moment.
#[derive(Debug, Default)]
pub(super) struct Listing {
    reported: BTreeSet<String>,
    /// Each with the names of its containers.
    unreported: BTreeMap<String, BTreeSet<String>>,
}

struct Unreported {
    containers: BTreeSet<String>,
    since: Instant,
    /// Time of the last look that found the folder.
    seen: Instant,
    /// `None` while the logs wait.
    targets: Option<Vec<Arc<FileTarget>>>,
}

pub(super) struct Folders {
    host: Host,
    /// Folders of reported pods that were there at the last look.
    reported: BTreeSet<String>,
    unreported: BTreeMap<String, Unreported>,
    error: Option<String>,
    last_look: Instant,
    pub(super) next_look: Instant,
}

impl Folders {
    pub(super) fn new(host: &Host) -> Self {
        Self {
            host: host.clone(),
            reported: BTreeSet::new(),
            unreported: BTreeMap::new(),
            error: None,
            last_look: Instant::now(),
            next_look: Instant::now(),
        }
    }

    pub(super) fn root(&self) -> PathBuf {
        self.host.pods_dir.clone()
    }

    /// Whether the folder of a reported pod was there at the last look.
    pub(super) fn has(&self, name: &str) -> bool {
        self.reported.contains(name)
    }

    /// Ends the wait of a folder, because the API has reported its pod.
    pub(super) fn mark_reported(&mut self, name: &str) {
        if self.unreported.remove(name).is_some() {
            self.reported.insert(name.to_owned());
        }
    }

    /// Moves the next look forward, because a folder has come or gone.
    pub(super) fn look_soon(&mut self) {
        self.next_look = self.next_look.min(self.last_look + LOOK_SOON);
    }

    /// Takes the outcome of a look. After an error the folders stay as they were.
    pub(super) fn update(&mut self, listing: io::Result<Listing>, relabelling: &Relabelling, now: Instant) {
        let Host { pods_dir, label_wait, linger, .. } = &self.host;
        (self.last_look, self.next_look) = (now, now + LOOK_EVERY);
        let root = pods_dir.display();
        self.error = listing.as_ref().err().map(|error| format!("list {root}: {error}; mount it or set --pods-dir"));
        let Ok(Listing { reported, unreported }) = listing else { return };
        self.reported = reported;
        for (name, containers) in unreported {
            let new = || Unreported { containers: BTreeSet::new(), since: now, seen: now, targets: None };
            let folder = self.unreported.entry(name).or_insert_with(new);
            folder.seen = now;
            if !containers.is_subset(&folder.containers) && folder.containers.len() < CONTAINERS_MAX {
                folder.containers.extend(containers);
                folder.targets = None;
            }
        }
        // A removed folder still gets its targets, because the reader holds its files open until they have labels.
        let mut room = FOLDERS_MAX;
        self.unreported.retain(|_, folder| {
            let lingers = folder.targets.is_none() || now < folder.seen.max(folder.since + *label_wait) + *linger;
            folder.seen == now || lingers && room.checked_sub(1).inspect(|left| room = *left).is_some()
        });
        for (name, folder) in self.unreported.iter_mut().filter(|(_, folder)| folder.targets.is_none()) {
            if now >= folder.since + *label_wait {
                folder.targets = Some(relabelling.group(&group(name, &folder.containers, &self.host)).targets);
            }
        }
        if self.unreported.values().any(|folder| folder.seen == now && now < folder.since + LOOK_EVERY) {
            self.look_soon();
        }
    }

    /// Adds the targets and the troubles of the folders.
    pub(super) fn report(&self, finding: &mut Finding) {
        let labelled = || self.unreported.iter().filter_map(|(name, folder)| Some((name, folder.targets.as_ref()?)));
        finding.targets.extend(labelled().flat_map(|(_, targets)| targets).cloned());
        finding.waiting = self.unreported.len() - labelled().count();
        finding.problems.extend(self.error.clone());
        if let Some((first, _)) = labelled().next() {
            finding.problems.push(format!(
                "the API does not report the pods of {} folders, such as {first}, so their logs have only the labels \
                 of their paths; check that this node is called {:?} (--node-name)",
                labelled().count(),
                self.host.node_name
            ));
        }
    }
}

/// The labels that discovery would give, as far as the path tells them.
fn group(folder: &str, containers: &BTreeSet<String>, host: &Host) -> TargetGroup {
    let [namespace, name, uid] = split_name(folder).unwrap_or_default();
    let labels = [(NAMESPACE, namespace), (POD_NAME, name), (POD_UID, uid), (NODE_NAME, &host.node_name)];
    let target = |container: &String| Labels::from([(CONTAINER.to_owned(), container.clone())]);
    TargetGroup {
        source: folder.to_owned(),
        targets: containers.iter().map(target).collect(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
    }
}

/// Namespace, name and uid of the pod that a folder is named after.
pub(crate) fn split_name(folder: &str) -> Option<[&str; 3]> {
    let parts: Vec<&str> = folder.split('_').collect();
    <[&str; 3]>::try_from(parts).ok().filter(|parts| parts.iter().all(|part| !part.is_empty()))
}

/// Lists the folders of pods. Only those that are not among `reported` are opened.
pub(super) fn list(root: &Path, reported: &BTreeSet<String>) -> io::Result<Listing> {
    let mut listing = Listing::default();
    for entry in std::fs::read_dir(root)?.take(FOLDERS_MAX) {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        if reported.contains(&name) {
            listing.reported.insert(name);
        } else if split_name(&name).is_some() {
            let containers = containers(&root.join(&name));
            listing.unreported.insert(name, containers);
        }
    }
    Ok(listing)
}

/// The kubelet may remove the folder meanwhile. One that cannot be read counts as empty until the next look.
fn containers(folder: &Path) -> BTreeSet<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().take(CONTAINERS_MAX);
    entries.filter(|entry| entry.path().is_dir()).filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::default_job::rules;
    use super::*;

    #[test]
    fn a_folder_that_is_removed_while_it_waits_still_gets_its_targets() {
        let dir = tempfile::tempdir().unwrap();
        let host = Host { pods_dir: dir.path().to_owned(), ..Host::default() };
        let relabelling = Relabelling::new(&rules(dir.path()), &host);
        let (mut folders, start) = (Folders::new(&host), Instant::now());
        let mut look = |after: Duration| {
            let mut finding = Finding::default();
            folders.update(list(dir.path(), &BTreeSet::new()), &relabelling, start + after);
            folders.report(&mut finding);
            let containers = finding.targets.iter().map(|target| &*target.labels["container"]);
            (finding.waiting, containers.collect::<Vec<_>>().join(" "))
        };
        let make = |path: &str| std::fs::create_dir_all(dir.path().join(path)).unwrap();
        make("shop_brief_1/brief");
        make("shop_stays_2/first");
        assert_eq!(look(Duration::ZERO), (2, String::new()));
        std::fs::remove_dir_all(dir.path().join("shop_brief_1")).unwrap();
        assert_eq!(look(host.label_wait / 2), (2, String::new()));
        assert_eq!(look(host.label_wait), (0, "brief first".to_owned()));
        make("shop_stays_2/second");
        assert_eq!(look(host.label_wait + host.linger / 2), (0, "brief first second".to_owned()));
        assert_eq!(look(host.label_wait + host.linger), (0, "first second".to_owned()));
    }
}
