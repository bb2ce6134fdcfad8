//! One item of `scrape_configs`.
use std::sync::LazyLock;

use serde::de::MapAccess;
use serde::{Deserialize, Deserializer};
use trine_collect::config::discovery::DockerSdConfig;
use trine_collect::config::{Discovery, Place, settle_log_job};
use trine_collect::discovery::docker::Docker;
use trine_collect::relabel::Rule;
use trine_collect::section::{self, Section};
use trine_query::go::yaml;
use trine_store::error_chain;

use super::error::unsupported;
use crate::files::{Decompression, Encoding};
use crate::journal::JournalConfig;
use crate::push_api::PushApiConfig;
use crate::stage::{Pipeline, Registry, StageConfig};
use crate::syslog::SyslogConfig;

const NAMES: [&str; 8] = [
    "job_name",
    "pipeline_stages",
    "relabel_configs",
    "journal",
    "syslog",
    "loki_push_api",
    "encoding",
    "decompression",
];

/// Promtail's targets that the agent lacks. [`Discovery`] knows the other kinds of discovery.
const UNSUPPORTED: [&str; 9] = [
    "azure_event_hub",
    "azure_event_hubs",
    "cloudflare",
    "consulagent_sd_configs",
    "gcplog",
    "gelf",
    "heroku_drain",
    "kafka",
    "windows_events",
];

const SUPPORTED: &str =
    "static_configs, file_sd_configs, kubernetes_sd_configs, docker_sd_configs, journal, syslog and loki_push_api";

/// A job. All of its sources share its rules and stages.
#[derive(Clone, Debug, Default)]
pub struct Job {
    pub name: String,
    pub stages: Vec<StageConfig>,
    pub relabel: Vec<Rule>,
    /// `None` for a job that reads no files.
    pub finder: Option<Finder>,
    pub discovery: Discovery,
    /// Daemons whose containers are read through their API. A loaded plan has none of them in `discovery`.
    pub docker: Vec<DockerSdConfig>,
    pub encoding: Encoding,
    pub decompression: Decompression,
    pub journal: Option<JournalConfig>,
    pub syslog: Option<SyslogConfig>,
    pub push: Option<PushApiConfig>,
    pub(super) place: Place,
}

/// The way in which a job finds its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finder {
    /// By [`Job::discovery`] and [`Job::relabel`].
    Discovery,
    /// All pods of the node, with the labels of Promtail's chart.
    Pods,
    Docker,
}

/// Checks the jobs, and gives their settings their values.
pub(super) fn settle(jobs: &mut [Job]) -> Vec<yaml::Error> {
    let mut errors = Vec::new();
    let mut names = std::collections::BTreeMap::new();
    for job in jobs {
        let Job { name, place, .. } = &job;
        let mut refuse = |why: String| errors.push(yaml::Error::new((place.line, place.column), why));
        if name.is_empty() {
            refuse("the job has no job_name".to_owned());
        } else if let Some(line) = names.insert(name.clone(), place.line) {
            refuse(format!("the job at line {line} is called {name:?}, too; give each job a name of its own"));
        }
        let has_containers = !job.discovery.docker_sd_configs.is_empty();
        if job.finder.is_none()
            && !has_containers
            && job.journal.is_none()
            && job.syslog.is_none()
            && job.push.is_none()
        {
            refuse(format!("the job {name:?} has nothing to read; give it one of {SUPPORTED}"));
        }
        if let Err(error) = Pipeline::new(&job.stages, name, &Registry::silent()) {
            // The message of a stage begins with its line.
            errors.push(yaml::Error::new((0, 0), error_chain(&error)));
        }
        errors.extend(settle_log_job(&mut job.discovery, &mut job.relabel));
        job.docker = std::mem::take(&mut job.discovery.supported.docker_sd_configs);
        for source in job.docker.iter().filter(|source| !source.host.is_empty()) {
            let why = source.reason().or_else(|| Docker::new(source).err().map(|error| error_chain(&error)));
            errors.extend(why.map(|why| yaml::Error::new((source.place.line, source.place.column), why)));
        }
    }
    errors
}

impl Section for Job {
    fn names() -> &'static [&'static str] {
        static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| [&NAMES[..], Discovery::names()].concat());
        &ALL
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        match name {
            "job_name" => self.name = map.next_value()?,
            "pipeline_stages" => self.stages = or_default(map)?,
            "relabel_configs" => self.relabel = or_default(map)?,
            "journal" => self.journal = map.next_value()?,
            "syslog" => self.syslog = map.next_value()?,
            "loki_push_api" => self.push = map.next_value()?,
            "encoding" => self.encoding = or_default(map)?,
            "decompression" => self.decompression = or_default(map)?,
            "static_configs" | "file_sd_configs" | "kubernetes_sd_configs" | "http_sd_configs" | "dns_sd_configs" => {
                self.finder = Some(Finder::Discovery);
                return self.discovery.read_field(name, map);
            }
            "docker_sd_configs" => return self.discovery.read_field(name, map),
            _ if UNSUPPORTED.contains(&name) || Discovery::names().contains(&name) => {
                return Err(unsupported(name, &format!("one of {SUPPORTED}")));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_place(&mut self, place: Place) {
        self.place = place;
        self.discovery.set_place(place);
    }
}

impl<'de> Deserialize<'de> for Job {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        section::read(deserializer)
    }
}

/// Reads a value. An empty one is the default.
fn or_default<'de, A: MapAccess<'de>, T: Deserialize<'de> + Default>(map: &mut A) -> Result<T, A::Error> {
    map.next_value().map(Option::unwrap_or_default)
}
