//! Folders of pods that the API has not reported. Their logs wait, and then get the labels that their paths give.
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;
use trine_actors::collect::discovery::TargetGroup;

use super::findings::{FileTarget, Finding};
use super::host::Host;
use super::relabelling::{CONTAINER, NAMESPACE, NODE_NAME, POD_NAME, POD_UID, Relabelling};
use crate::board::Loss;
use crate::line::Labels;

/// Time between two looks at the folder of all pods.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Folders of pods that are looked at. A node has a few hundred.
const FOLDERS_MAX: usize = 10_000;
/// Folders of containers in one pod's folder, and files in one container's, that are looked at.
const ENTRIES_MAX: usize = 64;
/// Losses that are listed. The counter has all.
const LOSSES_MAX: usize = 100;

/// The folders of all pods at one moment.
#[derive(Debug, Default)]
pub(super) struct Listing {
    reported: BTreeSet<String>,
    unreported: BTreeMap<String, Content>,
}

#[derive(Debug, Default)]
struct Content {
    containers: BTreeSet<String>,
    bytes: u64,
}

struct Unreported {
    content: Content,
    since: Instant,
    /// `None` while the logs wait.
    targets: Option<Vec<Arc<FileTarget>>>,
}

pub(super) struct Folders {
    host: Host,
    /// Folders of reported pods that were there at the last look.
    reported: BTreeSet<String>,
    unreported: BTreeMap<String, Unreported>,
    error: Option<String>,
    losses: VecDeque<Loss>,
    vanished_bytes: u64,
    pub(super) next_look: Instant,
}

impl Folders {
    pub(super) fn new(host: &Host) -> Self {
        Self {
            host: host.clone(),
            reported: BTreeSet::new(),
            unreported: BTreeMap::new(),
            error: None,
            losses: VecDeque::new(),
            vanished_bytes: 0,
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

    /// Takes the outcome of a look. After an error the folders stay as they were.
    pub(super) fn update(&mut self, listing: io::Result<Listing>, relabelling: &Relabelling, now: Instant) {
        self.next_look = now + LOOK_EVERY.min(self.host.label_wait).max(Duration::from_millis(10));
        let root = self.host.pods_dir.display();
        self.error = listing.as_ref().err().map(|error| format!("list {root}: {error}; mount it or set --pods-dir"));
        let Ok(Listing { reported, unreported }) = listing else { return };
        self.reported = reported;
        let mut before = std::mem::take(&mut self.unreported);
        for (name, mut content) in unreported {
            let known = before.remove(&name);
            // The kubelet removes the files before their folder, and a look may fall between the two.
            content.bytes = content.bytes.max(known.as_ref().map_or(0, |known| known.content.bytes));
            let since = known.as_ref().map_or(now, |known| known.since);
            let same = known.filter(|known| known.content.containers == content.containers);
            let targets = same.and_then(|known| known.targets).or_else(|| {
                let has_waited = now.duration_since(since) >= self.host.label_wait;
                has_waited.then(|| relabelling.group(&self.group(&name, &content)).targets)
            });
            self.unreported.insert(name, Unreported { content, since, targets });
        }
        for (name, gone) in before.into_iter().filter(|(_, gone)| gone.targets.is_none() && gone.content.bytes > 0) {
            self.count_loss(&name, gone.content.bytes);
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
                "the API does not report the pods of {} folders, such as {first}, so their logs have only the labels of \
                 their paths; check that this node is called {:?} (--node-name)",
                labelled().count(),
                self.host.node_name
            ));
        }
        finding.losses = self.losses.iter().cloned().collect();
        finding.vanished_bytes = self.vanished_bytes;
    }

    /// The labels that discovery would give, as far as the path tells them.
    fn group(&self, folder: &str, content: &Content) -> TargetGroup {
        let [namespace, name, uid] = split_name(folder).unwrap_or_default();
        let labels = [(NAMESPACE, namespace), (POD_NAME, name), (POD_UID, uid), (NODE_NAME, &self.host.node_name)];
        let target = |container: &String| Labels::from([(CONTAINER.to_owned(), container.clone())]);
        TargetGroup {
            source: folder.to_owned(),
            targets: content.containers.iter().map(target).collect(),
            labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        }
    }

    fn count_loss(&mut self, folder: &str, bytes: u64) {
        let source = self.host.pods_dir.join(folder).display().to_string();
        warn!(folder = source, bytes, "the logs of a pod were removed while they waited for its labels");
        self.vanished_bytes += bytes;
        if self.losses.len() == LOSSES_MAX {
            self.losses.pop_front();
        }
        self.losses.push_back(Loss {
            source,
            pod: split_name(folder).map(|[namespace, name, _]| format!("{namespace}/{name}")),
            reason: "vanished_without_labels".to_owned(),
            bytes,
            lines: None,
            detail: Some("the folder was removed before the API reported its pod".to_owned()),
        });
    }
}

/// Namespace, name and uid of the pod that a folder is named after.
pub(super) fn split_name(folder: &str) -> Option<[&str; 3]> {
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
            let content = content(&root.join(&name));
            listing.unreported.insert(name, content);
        }
    }
    Ok(listing)
}

/// The kubelet may remove any part meanwhile. A part that cannot be read counts as empty until the next look.
fn content(folder: &Path) -> Content {
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten().take(ENTRIES_MAX);
    let mut content = Content::default();
    for container in entries(folder).filter(|entry| entry.path().is_dir()) {
        let sizes = entries(&container.path()).filter_map(|file| Some(std::fs::metadata(file.path()).ok()?.len()));
        content.bytes += sizes.sum::<u64>();
        content.containers.extend(container.file_name().into_string());
    }
    content
}
