//! Discovery: the targets that a section of the configuration leads to now.
//!
//! Each kind is a function that looks again and again and publishes groups of targets. It keeps the last good answer
//! while its source fails.
mod api;
mod consul;
mod counters;
mod dns;
pub mod docker;
mod file;
pub(super) mod kubernetes;
mod list;
mod meta;
#[cfg(test)]
pub(super) mod tests;
mod url;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{info, warn};

pub use self::api::ApiError;
pub use self::counters::kubernetes_bytes;
pub use self::counters::{Counter, counters};
pub use self::kubernetes::pod_watch::{NoNamespace, PodChange, PodWatch, PodWatchState};
use super::config::discovery::StaticConfig;
use super::config::{self, Duration as Interval};
use crate::panics::COLLECTING;

/// Label that holds the address of a target.
pub const ADDRESS: &str = "__address__";
/// Shortest time between two looks at a source.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

pub type Labels = BTreeMap<String, String>;

/// Targets with common labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetGroup {
    /// Place that lists the group, such as a file's path and the number of the group within it. It is unique
    /// within one source of a section, and stays the same while the group changes.
    pub source: String,
    pub targets: Vec<Labels>,
    /// Labels of all targets. A label of a target itself comes first.
    pub labels: Labels,
}

impl TargetGroup {
    fn new(source: String, addresses: &[String], labels: Labels) -> Self {
        let target = |address: &String| Labels::from([(ADDRESS.to_owned(), address.clone())]);
        Self { source, targets: addresses.iter().map(target).collect(), labels }
    }

    /// Labels of each target, the common ones included.
    pub fn targets(&self) -> impl Iterator<Item = Labels> {
        let all =
            |own: &Labels| self.labels.iter().chain(own).map(|(name, value)| (name.clone(), value.clone())).collect();
        self.targets.iter().map(all)
    }
}

/// Targets of one section.
#[derive(Clone, Debug, Default)]
pub struct Found {
    sources: Vec<Source>,
}

/// State of one source of a section.
#[derive(Clone, Debug, Default)]
struct Source {
    /// `None` until the source has answered once.
    groups: Option<Arc<[Arc<TargetGroup>]>>,
    error: Option<Arc<str>>,
}

impl Found {
    pub fn groups(&self) -> impl Iterator<Item = &TargetGroup> {
        self.shared_groups().map(|(_, group)| &**group)
    }

    /// All groups, each with the number of its source in the section.
    ///
    /// The number and [`TargetGroup::source`] identify a group. A group keeps its `Arc` for as long as it does not
    /// change, so `Arc::ptr_eq` recognises it.
    pub fn shared_groups(&self) -> impl Iterator<Item = (usize, &Arc<TargetGroup>)> {
        self.sources.iter().enumerate().flat_map(|(number, source)| {
            source.groups.as_deref().unwrap_or_default().iter().map(move |group| (number, group))
        })
    }

    /// Whether every source has answered. Targets may be missing before that.
    pub fn is_complete(&self) -> bool {
        self.sources.iter().all(|source| source.groups.is_some())
    }

    /// Last error of each source that fails now, such as `http_sd_configs: the server answered 503`. The last good
    /// targets of such a source are still among the groups.
    pub fn errors(&self) -> impl Iterator<Item = &str> {
        self.sources.iter().filter_map(|source| source.error.as_deref())
    }
}

/// Running discovery of one section. It ends when it is dropped.
pub struct Discoverer {
    found: watch::Receiver<Found>,
    _tasks: JoinSet<()>,
}

impl Discoverer {
    /// Begins to look for Alertmanagers. Static ones are found at once.
    pub fn start(config: &config::Discovery) -> Self {
        Self::start_for("alertmanagers", config)
    }

    /// Begins to look for the targets of a job, which warnings and counters name. Static targets are found at once.
    pub fn start_for(job: &str, config: &config::Discovery) -> Self {
        let (sender, found) = watch::channel(Found::default());
        let job: Arc<str> = job.into();
        let publisher = |section| {
            let source = sender.borrow().sources.len();
            sender.send_modify(|found| found.sources.push(Source::default()));
            Publisher { job: job.clone(), section, source, found: sender.clone() }
        };
        publisher("static_configs").publish(static_groups(&config.static_configs));
        let mut tasks = JoinSet::new();
        for config in &config.file_sd_configs {
            tasks.spawn(follow(file::run, config.clone(), publisher("file_sd_configs")));
        }
        for config in &config.dns_sd_configs {
            tasks.spawn(follow(dns::run, config.clone(), publisher("dns_sd_configs")));
        }
        for config in &config.http_sd_configs {
            tasks.spawn(follow(url::run, config.clone(), publisher("http_sd_configs")));
        }
        for config in &config.kubernetes_sd_configs {
            tasks.spawn(follow(kubernetes::run, config.clone(), publisher("kubernetes_sd_configs")));
        }
        for config in &config.docker_sd_configs {
            tasks.spawn(follow(docker::run, config.clone(), publisher("docker_sd_configs")));
        }
        for config in &config.consul_sd_configs {
            tasks.spawn(follow(consul::run, config.clone(), publisher("consul_sd_configs")));
        }
        Self { found, _tasks: tasks }
    }

    /// Targets as they are found. The channel closes with the discoverer.
    pub fn found(&self) -> watch::Receiver<Found> {
        self.found.clone()
    }
}

/// Runs one source. Its last targets stay in use while it restarts after a panic.
fn follow<C: Clone, F: Future<Output = ()>>(
    run: impl Fn(C, Publisher) -> F,
    config: C,
    publisher: Publisher,
) -> impl Future<Output = ()> {
    COLLECTING.restart(move || run(config.clone(), publisher.clone()))
}

/// Place for the targets of one source.
#[derive(Clone)]
struct Publisher {
    job: Arc<str>,
    /// Key of the source in the configuration, such as `http_sd_configs`.
    section: &'static str,
    source: usize,
    found: watch::Sender<Found>,
}

impl Publisher {
    /// Replaces the targets of the source, and wakes those who watch if anything has changed.
    fn publish(&self, groups: Vec<impl Into<Arc<TargetGroup>>>) {
        // Only this publisher changes its source, so the comparison needs no lock.
        let before = self.found.borrow().sources[self.source].groups.clone();
        let known = before.as_deref().unwrap_or_default();
        let known: HashMap<&str, _> = known.iter().map(|group| (group.source.as_str(), group)).collect();
        let keep = |group: Arc<TargetGroup>| match known.get(group.source.as_str()) {
            Some(known) if Arc::ptr_eq(known, &group) || **known == group => Arc::clone(known),
            _ => group,
        };
        let groups: Arc<[_]> = groups.into_iter().map(Into::into).map(keep).collect();
        if !before.as_ref().is_some_and(|before| before.iter().map(Arc::as_ptr).eq(groups.iter().map(Arc::as_ptr))) {
            self.found.send_modify(|found| found.sources[self.source].groups = Some(groups));
        }
    }

    /// Notes the reason why the source fails, or that it works. Only a change is logged.
    fn report(&self, error: Option<String>) {
        let error: Option<Arc<str>> = error.map(|error| format!("{}: {error}", self.section).into());
        if self.found.borrow().sources[self.source].error == error {
            return;
        }
        let job = &*self.job;
        match error.as_deref() {
            Some(error) => warn!(job, error, "discovery fails, the last good targets stay in use"),
            None => info!(job, section = self.section, "discovery works again"),
        }
        self.found.send_modify(|found| found.sources[self.source].error = error);
    }
}

/// Reads bytes as an answer of HTTP discovery, Docker and Consul, and as a page and an event of each Kubernetes role.
/// It must not panic.
pub fn fuzz(bytes: &[u8]) {
    drop(list::json(bytes, "fuzz", ("__meta_url", "fuzz")));
    drop(list::yaml(bytes, "fuzz", ("__meta_filepath", "fuzz")));
    kubernetes::fuzz(bytes);
    docker::fuzz(bytes);
    consul::fuzz(bytes);
}

fn static_groups(configs: &[StaticConfig]) -> Vec<TargetGroup> {
    let group =
        |(i, config): (usize, &StaticConfig)| TargetGroup::new(i.to_string(), &config.targets, config.labels.clone());
    configs.iter().enumerate().map(group).collect()
}

/// Time between two looks at a source.
pub fn interval(configured: Interval) -> Duration {
    Duration::from_millis(configured.0).max(INTERVAL_MIN)
}
