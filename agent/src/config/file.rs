//! Promtail's file as a whole.
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;
use trine_collect::config::foreign_file;
use trine_query::go::yaml;

use super::environment::{self, Variables};
use super::job::Job;
use super::server::ServerSection;
use crate::outbox::ClientConfig;
use crate::stage::Limits;

/// Size of the largest file that is read. A ConfigMap holds a quarter of it.
const BYTES_MAX: u64 = 4 << 20;

/// The sections. Any of them may be empty, as in the file that Promtail's chart makes.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub(super) server: Option<ServerSection>,
    /// The older form of one item of `clients`.
    client: Option<ClientConfig>,
    clients: Option<Vec<ClientConfig>>,
    positions: Option<Positions>,
    pub(super) scrape_configs: Option<Vec<Job>>,
    pub(super) limits_config: Option<Limits>,
    target_config: Option<TargetConfig>,
    tracing: Option<Switch>,
    /// The outbox is always on.
    wal: Option<IgnoredAny>,
    /// The intervals at which Promtail polls files. The agent learns of changes by inotify.
    global: Option<IgnoredAny>,
    options: Option<IgnoredAny>,
    /// Line at which a second document begins.
    #[serde(skip)]
    second_document: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Positions {
    filename: Option<String>,
    /// Positions are written together with their lines.
    sync_period: Option<IgnoredAny>,
    ignore_invalid_yaml: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TargetConfig {
    sync_period: Option<IgnoredAny>,
    stdin: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Switch {
    enabled: Option<bool>,
}

impl File {
    pub(super) fn with_jobs(jobs: Vec<Job>) -> Self {
        Self { scrape_configs: Some(jobs), ..Self::default() }
    }

    /// Reads a file. `variables` replace the references in it.
    pub(super) fn read(path: &Path, variables: Option<Variables<'_>>) -> Result<Self, Vec<yaml::Error>> {
        let without_line = |message: String| vec![yaml::Error::new((0, 0), message)];
        let mut bytes = Vec::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
        if read.map_err(|error| without_line(error.to_string()))? as u64 > BYTES_MAX {
            return Err(without_line(format!("the file is larger than {} MiB", BYTES_MAX >> 20)));
        }
        Self::parse(bytes, variables)
    }

    pub(super) fn parse(bytes: Vec<u8>, variables: Option<Variables<'_>>) -> Result<Self, Vec<yaml::Error>> {
        let mut text = yaml::decode(bytes).map_err(|error| vec![error])?;
        if let Some(variables) = variables {
            text = environment::expand(&text, variables).map_err(|error| vec![error])?;
        }
        let (document, second_document) = yaml::first_document(&text);
        match yaml::read_all::<Self>(&document) {
            (Some(file), errors) if errors.is_empty() => Ok(Self { second_document, ..file }),
            (_, errors) => Err(foreign_file(&text).map_or(errors, |error| vec![error])),
        }
    }

    /// The section `client`. Promtail's flags `-client.*` change this client.
    pub(super) fn take_older_client(&mut self) -> Option<ClientConfig> {
        self.client.take()
    }

    pub(super) fn take_clients(&mut self) -> Vec<ClientConfig> {
        // Promtail passes over a `client` without a URL, too.
        let older = self.take_older_client().filter(|client| !client.url.is_empty());
        self.clients.take().into_iter().flatten().chain(older).collect()
    }

    pub(super) fn positions_file(&self) -> Option<PathBuf> {
        self.positions.as_ref()?.filename.as_ref().filter(|name| !name.is_empty()).map(PathBuf::from)
    }

    /// Sentences about the settings whose effect a user would miss.
    pub(super) fn notices(&self) -> Vec<String> {
        let mut notices = Vec::new();
        if let Some(line) = self.second_document {
            notices.push(format!("the document that begins at line {line} of the configuration has no effect"));
        }
        if self.tracing.as_ref().is_some_and(|tracing| tracing.enabled == Some(true)) {
            notices.push("tracing.enabled has no effect, because the agent does not trace itself".to_owned());
        }
        if self.target_config.as_ref().is_some_and(|targets| targets.stdin == Some(true)) {
            notices.push("target_config.stdin has no effect; pass --stdin".to_owned());
        }
        notices
    }
}
