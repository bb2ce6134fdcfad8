//! Targets from Docker's containers. Names come from `config.v2.json` beside each log, never from Docker's socket.
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::Instant;
use trine_store::error_chain;

use super::findings::{FileTarget, Finding, Publisher};
use super::folder_watch::FolderWatch;
use super::host::Host;
use super::relabelling::literal;
use super::table::Table;
use crate::line::Labels;

pub const DOCKER_JOB: &str = "docker";
const CONFIG: &str = "config.v2.json";
const HOST_CONFIG: &str = "hostconfig.json";
/// The only logging driver whose files the job reads.
const JSON_FILE: &str = "json-file";
/// Containers with another driver that the status names.
const PASSED_OVER_MAX: usize = 50;
const CONFIG_BYTES_MAX: u64 = 4 << 20;
/// Entries of the folder that are looked at.
const CONTAINERS_MAX: usize = 10_000;
/// Time between two looks. They find renamed containers, and all others where inotify is not available.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The same while a new container has no configuration yet. Docker writes it just after it has made the folder.
const LOOK_SOON: Duration = Duration::from_millis(25);
/// Characters of an id that Docker's commands show.
const SHORT_ID_CHARS: usize = 12;

#[derive(Debug, thiserror::Error)]
pub(super) enum ConfigError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the container has no name")]
    NoName,
}

/// The fields of `config.v2.json` that become labels. The file also holds the container's secrets, which are not kept.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    name: String,
    config: Option<Settings>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Settings {
    labels: Option<Compose>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Compose {
    #[serde(rename = "com.docker.compose.project")]
    project: String,
    #[serde(rename = "com.docker.compose.service")]
    service: String,
}

/// The field of `hostconfig.json` that names the logging driver.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HostConfig {
    log_config: LogConfig,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LogConfig {
    r#type: String,
}

struct Container {
    since: Instant,
    /// Inode, size and time of the last change of the configuration that was read.
    stamp: Option<(u64, u64, i64, i64)>,
    /// `None` while the log waits for its labels.
    target: Option<Arc<FileTarget>>,
    /// Reason why the container has no name.
    error: Option<String>,
    /// Logging driver, once it is known. It never changes.
    driver: Option<String>,
}

struct Containers {
    folder: PathBuf,
    host: Host,
    living: BTreeMap<String, Container>,
    removed: Table<Arc<FileTarget>>,
}

pub(super) async fn run(folder: PathBuf, host: Host, publisher: Publisher) {
    let mut containers = Containers { folder, removed: Table::new(host.linger), host, living: BTreeMap::new() };
    let mut watch = FolderWatch::default();
    loop {
        let look = tokio::task::spawn_blocking(move || {
            let root = containers.root();
            watch.ensure(&root);
            (containers.look(&root, Instant::now()), containers, watch)
        });
        // The task only ends early when the runtime stops.
        let Ok((finding, known, events)) = look.await else { return };
        (containers, watch) = (known, events);
        publisher.publish(finding);
        let is_new = |container: &Container| container.target.is_none() && container.since.elapsed() < LOOK_EVERY;
        let pause = if containers.living.values().any(is_new) { LOOK_SOON } else { LOOK_EVERY };
        tokio::select! {
            () = watch.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl Container {
    /// Says why the job has no lines of this container.
    fn passed_over(&self) -> Option<String> {
        let driver = self.driver.as_deref().filter(|driver| !["", JSON_FILE].contains(driver))?;
        let name = self.target.as_ref()?.labels.get("container")?;
        let advice = match driver {
            "none" => "Docker keeps no log of it",
            "journald" => "its lines are in the journal",
            _ => "read it with docker_sd_configs in --config",
        };
        Some(format!("the container {name:?} is passed over, because its logging driver is {driver:?}; {advice}"))
    }
}

impl Containers {
    /// The folder with one folder for each container.
    fn root(&self) -> PathBuf {
        Some(self.folder.join("containers")).filter(|inner| inner.is_dir()).unwrap_or_else(|| self.folder.clone())
    }

    fn look(&mut self, root: &Path, now: Instant) -> Finding {
        let listed = self.list(root, now);
        let problem = |error| format!("list {}: {error}; mount it or set --docker-dir", root.display());
        let mut finding = Finding { problems: listed.err().map(problem).into_iter().collect(), ..Finding::default() };
        self.removed.expire(now, |_| false);
        finding.targets.extend(self.living.values().filter_map(|container| container.target.clone()));
        finding.waiting = self.living.len() - finding.targets.len();
        finding.targets.extend(self.removed.lingering().cloned());
        finding.problems.extend(self.living.values().find_map(|container| container.error.clone()));
        let mut passed_over = self.living.values().filter_map(Container::passed_over);
        finding.problems.extend(passed_over.by_ref().take(PASSED_OVER_MAX));
        let more = passed_over.count();
        finding.problems.extend((more > 0).then(|| format!("{more} more containers have another logging driver")));
        finding
    }

    fn list(&mut self, root: &Path, now: Instant) -> io::Result<()> {
        let mut ids = Vec::new();
        for entry in std::fs::read_dir(root)?.take(CONTAINERS_MAX) {
            let name = entry?.file_name().into_string().ok();
            ids.extend(name.filter(|name| root.join(name).is_dir()));
        }
        let mut before = std::mem::take(&mut self.living);
        for id in ids {
            let new = || Container { since: now, stamp: None, target: None, error: None, driver: None };
            let mut container = before.remove(&id).unwrap_or_else(new);
            self.refresh(&mut container, &root.join(&id), &id, now);
            container.driver = container.driver.take().or_else(|| driver(&root.join(&id)));
            self.living.insert(id, container);
        }
        for (id, target) in before.into_iter().filter_map(|(id, container)| Some((id, container.target?))) {
            let bytes = target.bytes();
            self.removed.depart(id, target, bytes, now);
        }
        Ok(())
    }

    /// Reads a configuration that has changed. A container keeps its labels while the file is bad.
    fn refresh(&self, container: &mut Container, folder: &Path, id: &str, now: Instant) {
        let path = folder.join(CONFIG);
        let file = std::fs::metadata(&path).ok().filter(std::fs::Metadata::is_file);
        let stamp = file.map(|file| (file.ino(), file.size(), file.ctime(), file.ctime_nsec()));
        if std::mem::replace(&mut container.stamp, stamp) == stamp && container.target.is_some() {
            return;
        }
        let found = if stamp.is_some() {
            read(&path).and_then(|bytes| labels(&bytes))
        } else {
            Err(io::Error::from(io::ErrorKind::NotFound).into())
        };
        let mut labels = match found {
            Ok(labels) => {
                container.error = None;
                labels
            }
            Err(_) if container.target.is_some() || now.duration_since(container.since) < self.host.label_wait => {
                return;
            }
            Err(error) => {
                let (path, error) = (path.display(), error_chain(&error));
                container.error = Some(format!("read {path}: {error}; the container's id stands for its name"));
                Labels::from([("container".to_owned(), id.chars().take(SHORT_ID_CHARS).collect())])
            }
        };
        labels.insert("job".to_owned(), DOCKER_JOB.to_owned());
        labels.insert("host".to_owned(), self.host.node_name.clone());
        let pattern = literal(&folder.join(format!("{id}-json.log")));
        container.target = Some(Arc::new(FileTarget { pattern, labels, ..FileTarget::default() }));
    }
}

fn read(path: &Path) -> Result<Vec<u8>, ConfigError> {
    let mut bytes = Vec::new();
    File::open(path)?.take(CONFIG_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > CONFIG_BYTES_MAX {
        return Err(io::Error::from(io::ErrorKind::FileTooLarge).into());
    }
    Ok(bytes)
}

/// Reads the logging driver of a container. Returns `None` while its folder does not tell.
fn driver(folder: &Path) -> Option<String> {
    let bytes = Some(folder.join(HOST_CONFIG)).filter(|path| path.is_file()).and_then(|path| read(&path).ok());
    let named = bytes.and_then(|bytes| serde_json::from_slice::<HostConfig>(&bytes).ok());
    named.map(|config| config.log_config.r#type).or_else(|| folder.join("local-logs").is_dir().then(|| "local".into()))
}

/// Reads the labels of a container from its configuration.
pub(super) fn labels(bytes: &[u8]) -> Result<Labels, ConfigError> {
    let Config { name, config } = serde_json::from_slice(bytes)?;
    let name = Some(name.trim_start_matches('/')).filter(|name| !name.is_empty()).ok_or(ConfigError::NoName)?;
    let Compose { project, service } = config.and_then(|settings| settings.labels).unwrap_or_default();
    let all = [("container", name.to_owned()), ("compose_project", project), ("compose_service", service)];
    Ok(all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.to_owned(), value)).collect())
}

#[cfg(test)]
mod tests;
