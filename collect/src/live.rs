//! Prometheus' configuration in force on this node. A changed file comes into force by itself; a bad one does not.
//! The same holds for the objects of the Prometheus operator, whose configuration is added to that of the file.
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tracing::{info, warn};

use super::config::{Loaded, load, load_right_files};
use super::operator::{self, Update};
pub use super::operator::{LabelSelector, OperatorSource, Selection, SelectorError, Selectors};

/// Interval at which the files are looked at.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// A file's path, length and time of its last change.
type Stamp = (PathBuf, u64, Option<SystemTime>);

/// The configuration in force and its files.
#[derive(Debug)]
pub struct Configuration {
    path: Option<PathBuf>,
    kubernetes: Option<OperatorSource>,
    kubeconfig_file: Option<PathBuf>,
    current: watch::Sender<Arc<Loaded>>,
    outcome: Mutex<Outcome>,
}

/// Errors of a configuration, each with its file and line. The old one stays in force.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NotLoaded(pub String);

/// Outcome of the last load of each source.
#[derive(Debug, Default)]
struct Outcome {
    stamps: Vec<Stamp>,
    error: Option<String>,
    /// Last good configuration of the file.
    file: Option<Arc<Loaded>>,
    /// Last good configuration of the Kubernetes objects.
    objects: Option<Arc<Loaded>>,
    objects_error: Option<String>,
}

impl Configuration {
    /// Nothing is in force before the first load.
    pub fn new(path: Option<PathBuf>) -> Self {
        let (kubernetes, kubeconfig_file, current, outcome) = Default::default();
        Self { path, kubernetes, kubeconfig_file, current, outcome }
    }

    /// Sets the kubeconfig for those sources of the file that name no cluster.
    pub fn with_kubeconfig(self, kubeconfig_file: Option<PathBuf>) -> Self {
        Self { kubeconfig_file, ..self }
    }

    /// Adds the objects that the source selects. [`Self::follow`] watches them.
    pub fn with_kubernetes(self, source: OperatorSource) -> Self {
        Self { kubernetes: Some(source), ..self }
    }

    /// Returns the configuration in force, and later ones as they come into force.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Loaded>> {
        self.current.subscribe()
    }

    /// Error of the last load, because of which an older configuration is in force.
    pub fn error(&self) -> Option<String> {
        let outcome = self.outcome();
        [&outcome.error, &outcome.objects_error]
            .into_iter()
            .flatten()
            .cloned()
            .reduce(|file, objects| file + "\n" + &objects)
    }

    /// Whether the file has had an error ever since the start, so that nothing of it is in force.
    pub fn is_missing(&self) -> bool {
        let outcome = self.outcome();
        outcome.file.is_none() && outcome.error.is_some()
    }

    /// Parts of the configuration that cannot run here, with the reasons.
    pub fn unsupported(&self) -> Vec<(String, String)> {
        self.current.borrow().unsupported.clone()
    }

    /// Names of the scrape jobs.
    pub fn scrape_jobs(&self) -> Vec<String> {
        self.current.borrow().config.scrape_configs.iter().map(|job| job.job_name.clone()).collect()
    }

    /// Loads the file. On an error the old one stays in force.
    pub async fn reload(&self) -> Result<(), NotLoaded> {
        let Some(path) = self.path.clone() else { return Ok(()) };
        let before = self.outcome().file.clone();
        let has_loaded = before.is_some();
        let before = before.unwrap_or_default();
        let loading = tokio::task::spawn_blocking(move || {
            // Taken before the load, so that the next look finds a change meanwhile.
            let known = stamps(&path, &before);
            let loaded = load(&path);
            // At the start there is no older configuration to go on with.
            let right = if loaded.is_err() && !has_loaded { load_right_files(&path) } else { None };
            let stamps = match &loaded {
                Ok(loaded) if loaded.config.rule_files == before.config.rule_files => known,
                Ok(loaded) => stamps(&path, loaded),
                // Any file may be the one to correct, so each look loads again.
                Err(_) => Vec::new(),
            };
            (loaded, right, stamps)
        });
        let (loaded, right, stamps) =
            loading.await.map_err(|error| NotLoaded(format!("load the configuration: {error}")))?;
        let mut outcome = self.outcome();
        let is_first = outcome.file.is_none() && outcome.error.is_none();
        let error = loaded.as_ref().err().map(ToString::to_string);
        if right.is_some() {
            warn!(error, "a part of Prometheus' configuration cannot be used, the other files are in force");
        } else if error.is_some() && error != outcome.error && !has_loaded {
            warn!(error, "Prometheus' configuration cannot be used, so other nodes scrape and evaluate rules");
        } else if error.is_some() && error != outcome.error {
            warn!(error, "Prometheus' configuration cannot be used, the old one stays in force");
        }
        outcome.stamps = stamps;
        outcome.error.clone_from(&error);
        let mut usable = loaded.ok().or(right);
        if let Some(Loaded { config, .. }) = &mut usable {
            let of_jobs = config.scrape_configs.iter_mut().map(|job| &mut job.discovery);
            let all = of_jobs.chain(config.alerting.alertmanagers.iter_mut().map(|section| &mut section.discovery));
            all.for_each(|discovery| discovery.name_cluster(self.kubeconfig_file.as_deref()));
        }
        // The objects have waited for the first try, also if it fails.
        if usable.is_some() || is_first {
            outcome.file = usable.map(Arc::new).or(outcome.file.take());
            self.publish(&outcome);
        }
        error.map_or(Ok(()), |error| Err(NotLoaded(error)))
    }

    /// Loads the configuration, and again whenever one of its files or objects changes.
    ///
    /// Calls `on_round` after each look at the files, and after each change of the objects.
    pub async fn follow(&self, on_round: impl Fn()) {
        let objects = async {
            if let Some(source) = &self.kubernetes {
                operator::follow(source, |update| {
                    self.update_objects(update);
                    on_round();
                })
                .await;
            }
        };
        tokio::join!(self.follow_file(&on_round), objects);
    }

    fn update_objects(&self, Update { loaded, error }: Update) {
        let mut outcome = self.outcome();
        if error.is_some() && error != outcome.objects_error {
            warn!(error, "the Kubernetes objects cannot be used, the last good ones stay in force");
        }
        let is_first = outcome.objects.is_none() && outcome.objects_error.is_none();
        outcome.objects_error = error;
        let changed = loaded.filter(|loaded| outcome.objects.as_deref() != Some(loaded));
        if changed.is_some() || is_first {
            outcome.objects = changed.map(Arc::new);
            self.publish(&outcome);
        }
    }

    /// Puts the last good configurations of the sources in force.
    ///
    /// Nothing comes into force before each source has answered or failed. Alerts would otherwise begin with only a
    /// part of their external labels.
    fn publish(&self, outcome: &Outcome) {
        let awaits_file = self.path.is_some() && outcome.file.is_none() && outcome.error.is_none();
        let awaits_objects = self.kubernetes.is_some() && outcome.objects.is_none() && outcome.objects_error.is_none();
        let loaded = match (&outcome.file, &outcome.objects) {
            _ if awaits_file || awaits_objects => return,
            (None, None) => return,
            (Some(only), None) | (None, Some(only)) => only.clone(),
            (Some(file), Some(objects)) => Arc::new(Loaded::clone(file).merge(Loaded::clone(objects))),
        };
        let (files, jobs) = (loaded.rule_files.len(), loaded.config.scrape_configs.len());
        info!(files, jobs, "Prometheus' configuration is in force");
        let before = self.current.send_replace(loaded.clone());
        for notice in loaded.notices.iter().filter(|notice| !before.notices.contains(notice)) {
            info!(notice, "a part of Prometheus' configuration has no effect");
        }
        for (job, reason) in loaded.unsupported.iter().filter(|part| !before.unsupported.contains(part)) {
            warn!(job, reason, "a part of Prometheus' configuration cannot run here");
        }
    }

    async fn follow_file(&self, on_round: &impl Fn()) {
        let Some(path) = self.path.clone() else { return };
        // The error is logged, and kept for clients.
        drop(self.reload().await);
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            looks.tick().await;
            let (path, loaded) = (path.clone(), self.outcome().file.clone().unwrap_or_default());
            let now = tokio::task::spawn_blocking(move || stamps(&path, &loaded)).await;
            if now.is_ok_and(|now| now != self.outcome().stamps) {
                drop(self.reload().await);
            }
            on_round();
        }
    }

    fn outcome(&self) -> std::sync::MutexGuard<'_, Outcome> {
        self.outcome.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stamps of the configuration file and of all files that its patterns match now.
fn stamps(path: &Path, loaded: &Loaded) -> Vec<Stamp> {
    let patterns = loaded.config.rule_files.iter().chain(&loaded.config.scrape_config_files);
    let matched = patterns
        .filter_map(|pattern| glob::glob(&pattern.replace("**", "*").replace("[^", "[!")).ok())
        .flatten()
        .filter_map(Result::ok);
    let stamp = |path: PathBuf| {
        let metadata = std::fs::metadata(&path);
        let changed = metadata.as_ref().ok().and_then(|metadata| metadata.modified().ok());
        (path, metadata.map_or(0, |metadata| metadata.len()), changed)
    };
    std::iter::once(path.to_owned()).chain(matched).map(stamp).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = "groups:\n- name: g\n  rules:\n  - {record: a, expr: up}\n";

    #[tokio::test]
    async fn a_bad_file_leaves_the_old_configuration_in_force() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("prometheus.yml");
        std::fs::write(&path, "rule_files: ['*.rules']").unwrap();
        std::fs::write(dir.path().join("a.rules"), RULES).unwrap();
        let configuration = Configuration::new(Some(path.clone()));
        configuration.reload().await.unwrap();
        let groups = || configuration.current.borrow().rule_files.iter().map(|file| file.groups.len()).sum::<usize>();
        assert_eq!(groups(), 1);

        std::fs::write(dir.path().join("b.rules"), "groups: [{name: g, rules: [{record: a}]}]").unwrap();
        let NotLoaded(error) = configuration.reload().await.unwrap_err();
        assert!(error.contains("b.rules") && error.contains("expr"), "{error}");
        assert_eq!((groups(), configuration.error()), (1, Some(error)));

        // A node that starts now has no old configuration.
        let started = Configuration::new(Some(path.clone()));
        started.reload().await.unwrap_err();
        let files: Vec<_> = started.current.borrow().rule_files.iter().map(|file| file.path.clone()).collect();
        assert_eq!((files, started.error().is_some()), (vec![dir.path().join("a.rules")], true));

        // Following the files finds the correction.
        let mut changes = configuration.subscribe();
        changes.mark_unchanged();
        std::fs::write(dir.path().join("b.rules"), RULES.replace("record: a", "record: b")).unwrap();
        tokio::select! {
            () = configuration.follow(|| ()) => {}
            changed = changes.changed() => changed.unwrap(),
        }
        assert_eq!((groups(), configuration.error()), (2, None));
    }
}
