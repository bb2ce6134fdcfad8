//! Flags and Promtail's file, checked and joined into one [`Plan`].
//!
//! Each part defines its own section of the file. Nothing here opens a socket or writes a file.
mod budget;
mod clients;
mod defaults;
mod environment;
mod error;
mod file;
mod job;
mod options;
mod server;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

pub use self::budget::Budget;
pub use self::clients::Client;
pub use self::error::Error;
use self::file::File;
pub use self::job::{Finder, Job};
pub use self::options::{Label, Listen, LogFormat, LogLevel, Options};
pub use self::server::ServerConfig;
use crate::stage::{Limits, Pipeline, Registry};
use crate::status::StatusBoard;
use crate::targets::Host;
use crate::{memory, scrape};

const STATE_DIR: &str = "/var/lib/trine-agent";
/// Promtail's positions file, if its configuration names none.
const PROMTAIL_POSITIONS: &str = "/var/log/positions.yaml";

/// Everything that an agent runs.
#[derive(Clone, Debug)]
pub struct Plan {
    pub options: Options,
    pub server: ServerConfig,
    pub state_dir: PathBuf,
    /// Positions files of Promtail and Alloy.
    pub former_positions: Vec<PathBuf>,
    pub clients: Vec<Client>,
    pub jobs: Vec<Job>,
    pub limits: Limits,
    pub host: Host,
    /// Whether the agent has a way to the API of Kubernetes.
    pub has_kubernetes: bool,
    pub budget: Budget,
    /// Parts of the file that have no effect.
    pub notices: Vec<String>,
}

impl Plan {
    /// Reads and checks all files that the options name. The plan may lack clients, because a dry run needs none.
    pub fn load(options: &Options) -> Result<Self, Error> {
        Self::load_with(options, &|name| std::env::var(name).ok())
    }

    /// The same with other variables than those of the environment.
    pub(crate) fn load_with(options: &Options, variables: &dyn Fn(&str) -> Option<String>) -> Result<Self, Error> {
        let path = options.config_file.as_deref();
        let in_file =
            |errors| Error::File { path: path.map_or_else(|| "the default jobs".into(), Path::to_owned), errors };
        let is_set = |name| variables(name).is_some_and(|value| !value.is_empty());
        let has_kubernetes = options.kubeconfig.is_some() || is_set("KUBERNETES_SERVICE_HOST");
        let mut file = match path {
            Some(path) => File::read(path, options.config_expand_env.then_some(variables)),
            None => defaults::file(has_kubernetes),
        }
        .map_err(in_file)?;
        let from_flags = clients::from_flags(options, || file.take_older_client())?;
        let mut clients = file.take_clients();
        let mut jobs = file.scrape_configs.take().unwrap_or_default();
        let mut errors = [clients::check(&clients), job::settle(&mut jobs)].concat();
        if !errors.is_empty() {
            errors.sort_by_key(|error| error.line);
            return Err(in_file(errors));
        }
        clients.extend(from_flags);
        let (state_dir, former_positions) = folders(options, file.positions_file());
        let plan = Self {
            options: options.clone(),
            notices: file.notices(),
            server: file.server.unwrap_or_default().settle(options),
            state_dir,
            former_positions,
            clients: clients::identify(clients, &options.external_labels)?,
            jobs,
            limits: file.limits_config.unwrap_or_default(),
            host: host(options, variables),
            has_kubernetes,
            budget: Budget::new(options, memory::limit_bytes())?,
        };
        // A reload must find this error before it stops the sources.
        if let Some(file) = &options.scrape_config_file {
            scrape::check(file, &plan.host)?;
        }
        Ok(plan)
    }

    /// Refuses a plan that has nowhere to send to.
    pub fn require_client(&self) -> Result<(), Error> {
        if self.clients.is_empty() { Err(Error::NoClient) } else { Ok(()) }
    }

    /// Compiles the stages of a job.
    pub fn pipeline(&self, job: &Job, registry: &Registry) -> Result<Pipeline, Error> {
        let pipeline = Pipeline::new(&job.stages, &job.name, registry);
        let pipeline = pipeline.map_err(|source| Error::Stage { job: job.name.clone(), source: Box::new(source) })?;
        Ok(pipeline.with_limits(&self.limits))
    }

    /// The notices of the plan, of its stages and of its scrape jobs. A running part shows its own.
    pub fn all_notices(&self) -> Result<Vec<String>, Error> {
        let board = StatusBoard::default();
        let registry = Registry::new(&board);
        let pipelines = self.jobs.iter().map(|job| self.pipeline(job, &registry)).collect::<Result<Vec<_>, _>>()?;
        let stages = board.status().problems;
        drop(pipelines);
        let scrapes = self.options.scrape_config_file.as_ref().map(|file| scrape::check(file, &self.host));
        Ok([self.notices.clone(), stages, scrapes.transpose()?.unwrap_or_default()].concat())
    }
}

/// The folder of the agent's state, and the positions files that it takes over.
fn folders(options: &Options, named: Option<PathBuf>) -> (PathBuf, Vec<PathBuf>) {
    let named = options.positions_file.clone().or(named);
    // The folder has the name of the file, because two Promtails may keep their files side by side.
    let beside = named.as_ref().map(|file| file.with_extension("trine-agent"));
    let is_promtails_line = options.config_file.is_some() && options.state_dir.is_none();
    let own = named.or_else(|| is_promtails_line.then(|| PROMTAIL_POSITIONS.into()));
    let state_dir = options.state_dir.clone().or(beside).unwrap_or_else(|| STATE_DIR.into());
    (state_dir, own.into_iter().chain(options.positions_from.clone()).collect())
}

fn host(options: &Options, variables: &dyn Fn(&str) -> Option<String>) -> Host {
    // Promtail's chart puts the name of the node into HOSTNAME.
    let named = options.node_name.clone().or_else(|| variables("HOSTNAME")).filter(|name| !name.is_empty());
    let mut host =
        Host::new(named.unwrap_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned()));
    host.kubeconfig.clone_from(&options.kubeconfig);
    host.pods_dir = options.pods_dir.clone().unwrap_or(host.pods_dir);
    host
}

/// Reads any bytes as Promtail's file. Stages are not compiled, because `geoip` would open the file that it names.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    if let Ok(mut file) = File::parse(bytes.to_vec(), Some(&|name| (name.len() == 1).then(|| "value".to_owned()))) {
        drop(clients::identify(file.take_clients(), &[]));
    }
}
