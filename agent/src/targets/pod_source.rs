//! Targets from the pods of this node. A deleted pod keeps its targets for a time, because its last lines come late.
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trine_collect::config::discovery::KubernetesSdConfig;
use trine_collect::discovery::{PodChange, PodWatch};
use trine_store::error_chain;

use super::default_job::folder_name;
use super::findings::{Finding, Publisher};
use super::folder_watch::FolderWatch;
use super::folders::{self, Folders};
use super::host::Host;
use super::relabelling::{Relabelled, Relabelling, lacks_path};
use super::table::{Table, reach};

/// Pause behind a list of targets, for each pod in it. A reader compares whole lists, and needs its time to open the
/// files of short-lived pods. The first change after a quiet time is published at once.
const PAUSE_PER_POD: Duration = Duration::from_micros(100);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Time between two tries to learn the namespace of the agent's own pod.
const RETRY_EVERY: Duration = Duration::from_secs(10);

pub(super) struct PodSource {
    relabelling: Arc<Relabelling>,
    publisher: Publisher,
    pods: Table<PodTargets>,
    /// Only the default job has them, because only its rules say which folders it wants.
    folders: Option<Folders>,
}

struct PodTargets {
    source: String,
    folder: Option<String>,
    outcome: Relabelled,
}

impl PodSource {
    pub(super) fn new(relabelling: Arc<Relabelling>, host: &Host, publisher: Publisher) -> Self {
        Self { relabelling, publisher, pods: Table::new(host.linger), folders: None }
    }

    /// Also looks at the folders of pods.
    pub(super) fn with_folders(self, host: &Host) -> Self {
        Self { folders: Some(Folders::new(host)), ..self }
    }

    pub(super) async fn run(mut self, config: KubernetesSdConfig) {
        let mut watch = start_watch(&config, |problem| {
            self.publisher.publish(Finding { problems: vec![problem], ..Finding::default() });
        })
        .await;
        let mut entries = FolderWatch::default();
        loop {
            let now = Instant::now();
            let state = watch.read(|change| self.apply(change, now));
            // The look comes behind the publication, so that a slow disk does not hold up a new pod.
            self.publish(state.error.as_deref(), now);
            if self.look(&mut entries, now).await {
                self.publish(state.error.as_deref(), now);
            }
            tokio::time::sleep(PAUSE_PER_POD.mul_f64(self.pods.all().count() as f64).min(PAUSE_MAX)).await;
            let next_look = self.folders.as_ref().map(|folders| folders.next_look);
            tokio::select! {
                () = watch.changed() => {}
                () = entries.changed() => self.folders.iter_mut().for_each(Folders::look_soon),
                () = reach(self.pods.next_expiry(now).into_iter().chain(next_look).min()) => {}
            }
        }
    }

    fn apply(&mut self, PodChange { group, is_gone }: PodChange, now: Instant) {
        let outcome = if is_gone { self.relabelling.group(&group) } else { self.relabelling.living_pod(&group) };
        let folder = folder_name(&group.labels);
        if let Some((folders, name)) = self.folders.as_mut().zip(folder.as_ref()) {
            folders.mark_reported(name);
        }
        let bytes = outcome.targets.iter().map(|target| target.bytes()).sum();
        let pod = PodTargets { source: group.source.clone(), folder, outcome };
        if is_gone { self.pods.depart(group.source, pod, bytes, now) } else { self.pods.put(group.source, pod) }
    }

    /// Looks at the folders if that is due, and returns whether it was.
    async fn look(&mut self, entries: &mut FolderWatch, now: Instant) -> bool {
        let Some(folders) = self.folders.as_mut().filter(|folders| folders.next_look <= now) else { return false };
        let reported: BTreeSet<String> = self.pods.all().filter_map(|pod| pod.folder.clone()).collect();
        let root = folders.root();
        entries.ensure(&root);
        let listing = tokio::task::spawn_blocking(move || folders::list(&root, &reported)).await;
        folders.update(listing.unwrap_or_else(|error| Err(io::Error::other(error))), &self.relabelling, now);
        true
    }

    fn publish(&mut self, error: Option<&str>, now: Instant) {
        // A folder that outlived its pod's labels would count as unreported, and its lines would start another stream.
        let folders = self.folders.as_ref();
        self.pods.expire(now, |pod| folders.zip(pod.folder.as_ref()).is_some_and(|(all, name)| all.has(name)));
        let mut finding = Finding { problems: error.map(str::to_owned).into_iter().collect(), ..Finding::default() };
        finding.targets.extend(self.pods.living().flat_map(|pod| &pod.outcome.targets).cloned());
        // A pattern without the uid also matches the files of a pod that has returned under its name.
        let living = self.pods.living().flat_map(|pod| &pod.outcome.targets);
        let mut patterns: HashSet<&str> = living.map(|target| target.pattern.as_str()).collect();
        for targets in self.pods.lingering().map(|pod| &pod.outcome.targets) {
            finding.targets.extend(targets.iter().filter(|target| !patterns.contains(&*target.pattern)).cloned());
            patterns.extend(targets.iter().map(|target| target.pattern.as_str()));
        }
        let pathless = self.pods.living().find(|pod| pod.outcome.lacks_path);
        finding.problems.extend(pathless.map(|pod| lacks_path(&format!("the pod {}", pod.source))));
        folders.iter().for_each(|folders| folders.report(&mut finding));
        self.publisher.publish(finding);
    }
}

/// Starts a watch of pods, and reports the reason for each try that fails.
pub(super) async fn start_watch(config: &KubernetesSdConfig, report: impl Fn(String)) -> PodWatch {
    loop {
        match PodWatch::start(config).await {
            Ok(watch) => return watch,
            Err(error) => report(error_chain(&error)),
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
}
