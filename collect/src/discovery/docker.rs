//! Targets from the containers of a Docker daemon, and the calls of its API that the agent needs for their logs.
mod containers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};

use hyper::body::Incoming;
use serde::Deserialize;

pub(super) use self::containers::fuzz;
pub use self::containers::{Container, Containers};
use trine_store::error_chain;

use super::api::{Api, ApiError, TIMEOUT};
use super::counters::refresh_failures;
use super::meta::nullable;
use super::{Publisher, interval};
use crate::config::discovery::{DockerFilter, DockerSdConfig};

/// Client of one daemon. It only reads.
pub struct Docker {
    api: Api,
    /// Start of all paths, such as `/v1.47`. It follows the daemon at each listing, because an upgrade ends old versions.
    version: Mutex<String>,
}

/// State and settings of one container. Docker's answer also holds its secrets, which are not kept.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Details {
    #[serde(deserialize_with = "nullable")]
    state: State,
    #[serde(deserialize_with = "nullable")]
    config: Config,
    #[serde(deserialize_with = "nullable")]
    host_config: HostConfig,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct State {
    running: Option<bool>,
    started_at: String,
    finished_at: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Config {
    tty: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct HostConfig {
    #[serde(deserialize_with = "nullable")]
    log_config: LogConfig,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct LogConfig {
    r#type: String,
}

impl Details {
    /// Whether the container runs, is paused, or waits for its restart.
    pub fn is_running(&self) -> bool {
        self.state.running != Some(false)
    }

    /// Unix time of the last start, or 0.
    pub fn started_ns(&self) -> i64 {
        unix_ns(&self.state.started_at)
    }

    /// Unix time of the last end, or 0.
    pub fn finished_ns(&self) -> i64 {
        unix_ns(&self.state.finished_at)
    }

    /// Whether the container has a terminal. Its log is then one stream without frames.
    pub fn has_tty(&self) -> bool {
        self.config.tty
    }

    pub fn logging_driver(&self) -> &str {
        &self.host_config.log_config.r#type
    }
}

impl Docker {
    /// Checks the settings, but opens no connection.
    pub fn new(config: &DockerSdConfig) -> Result<Self, ApiError> {
        Ok(Self { api: Api::new(config.address(), &config.http)?.with_small_buffers(), version: Mutex::default() })
    }

    /// Lists the containers that pass the filters, with their networks. `all` includes those that do not run.
    pub async fn containers(&self, filters: &[DockerFilter], all: bool) -> Result<Containers, ApiError> {
        self.negotiate().await?;
        let containers = self.list(filters, all).await?;
        let networks: Option<_> = self.api.get(&self.path("/networks")).await?;
        Ok(Containers::new(containers, networks.unwrap_or_default()))
    }

    /// Lists the ids of all containers that exist.
    pub async fn ids(&self) -> Result<Vec<String>, ApiError> {
        Ok(self.list(&[], true).await?.into_iter().map(|container| container.id).collect())
    }

    pub async fn inspect(&self, id: &str) -> Result<Details, ApiError> {
        self.api.get(&self.path(&format!("/containers/{id}/json"))).await
    }

    /// Opens both streams of a container, with timestamps, from a Unix time on. The body ends when the container stops.
    pub async fn logs(&self, id: &str, since_seconds: i64) -> Result<Incoming, ApiError> {
        let path = format!("/containers/{id}/logs?follow=1&stdout=1&stderr=1&timestamps=1&since={since_seconds}");
        Ok(self.api.open(&self.path(&path), TIMEOUT).await?.into_body())
    }

    async fn list(&self, filters: &[DockerFilter], all: bool) -> Result<Vec<Container>, ApiError> {
        let listed: Option<Vec<Container>> = self.api.get(&self.path(&list_path(filters, all))).await?;
        let mut containers = listed.unwrap_or_default();
        containers.retain(Container::is_usable);
        Ok(containers)
    }

    /// Takes the daemon's own version of the API. All versions have the fields that Trine reads.
    async fn negotiate(&self) -> Result<(), ApiError> {
        let answer = match self.api.open("/_ping", TIMEOUT).await {
            // A proxy may forbid the ping. Docker also serves its paths without a version.
            Err(ApiError::Status { .. }) => None,
            answer => Some(answer?),
        };
        let version = answer.as_ref().and_then(|answer| answer.headers().get("api-version")?.to_str().ok());
        let is_number = |text: &&str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit() || b == b'.');
        let prefix = version.filter(is_number).map(|version| format!("/v{version}"));
        *self.version.lock().unwrap_or_else(PoisonError::into_inner) = prefix.unwrap_or_default();
        Ok(())
    }

    fn path(&self, rest: &str) -> String {
        format!("{}{rest}", self.version.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

pub(super) async fn run(config: DockerSdConfig, publisher: Publisher) {
    let docker = match Docker::new(&config) {
        Ok(docker) => docker,
        Err(error) => return publisher.report(Some(error_chain(&error))),
    };
    let failures = refresh_failures("docker", &publisher.job);
    loop {
        match docker.containers(&config.filters, false).await.and_then(|containers| containers.groups(&config)) {
            Ok(groups) => {
                publisher.publish(groups);
                publisher.report(None);
            }
            Err(error) => {
                failures.fetch_add(1, Relaxed);
                publisher.report(Some(format!("ask {}: {}", docker.api.address(), error_chain(&error))));
            }
        }
        tokio::time::sleep(interval(config.refresh_interval)).await;
    }
}

fn list_path(filters: &[DockerFilter], all: bool) -> String {
    let mut by_name = BTreeMap::<&str, Vec<&str>>::new();
    for DockerFilter { name, values, .. } in filters.iter().filter(|filter| !filter.values.is_empty()) {
        by_name.entry(name).or_default().extend(values.iter().map(String::as_str));
    }
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("all", if all { "1" } else { "0" });
    if !by_name.is_empty() {
        query.append_pair("filters", &serde_json::json!(by_name).to_string());
    }
    format!("/containers/json?{}", query.finish())
}

/// Docker writes the year 1 for a time that has not come yet, which becomes 0.
fn unix_ns(text: &str) -> i64 {
    text.parse::<jiff::Timestamp>().ok().and_then(|time| i64::try_from(time.as_nanosecond()).ok()).unwrap_or(0)
}
