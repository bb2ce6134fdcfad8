//! The containers of one entry of `docker_sd_configs`, with the labels of their lines.
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use trine_collect::config::discovery::DockerSdConfig;
use trine_collect::discovery::docker::Docker;
use trine_collect::discovery::{ApiError, interval};
use trine_collect::relabel::{LabelPairs, Rule};
use trine_store::error_chain;

use super::decoder::STREAMS;
use crate::intake::labeller::Labeller;
use crate::intake::report::Report;
use crate::line::Labels;
use crate::outbox::Outbox;
use crate::status::StatusBoard;

const LOG_STREAM: &str = "__meta_docker_container_log_stream";
/// Max pause after a listing has failed.
const RETRY_MAX: Duration = Duration::from_secs(5);

/// One entry of `docker_sd_configs`.
pub(super) struct Daemon {
    pub(super) docker: Docker,
    /// The daemon's row in the status, and the counters of its lines.
    pub(super) report: Arc<Report>,
    config: DockerSdConfig,
    labeller: Labeller,
}

/// One answer of a daemon.
pub(super) struct Listing {
    /// The containers that pass the filters and the rules, running or not.
    pub(super) wanted: Vec<Listed>,
    /// Ids of all containers.
    pub(super) existing: HashSet<String>,
}

/// A container whose lines the job wants.
#[derive(Clone)]
pub(super) struct Listed {
    pub(super) daemon: Arc<Daemon>,
    pub(super) id: String,
    pub(super) name: String,
    pub(super) is_running: bool,
    /// Docker's text about the state. It changes when a stopped container has run again.
    pub(super) status: String,
    /// Labels of each stream. `None` if a rule drops it.
    pub(super) labels: [Option<Labels>; 2],
}

impl Daemon {
    pub(super) fn new(
        config: DockerSdConfig,
        job: &str,
        rules: Vec<Rule>,
        outbox: &Outbox,
        board: &StatusBoard,
    ) -> Result<Arc<Self>, ApiError> {
        let docker = Docker::new(&config)?;
        let name = config.address().map(|address| address.to_string()).unwrap_or_default();
        let report = Report::new("docker", job, name, Some(outbox.name()), board);
        Ok(Arc::new(Self { docker, report, config, labeller: Labeller::new(Labels::new(), rules) }))
    }

    /// Lists the containers at once and then after each `refresh_interval`. The status shows a listing that fails.
    pub(super) fn listings(self: Arc<Self>) -> BoxStream<'static, Listing> {
        let every = interval(self.config.refresh_interval);
        let listings = futures::stream::unfold((self, Duration::ZERO), move |(daemon, mut pause)| async move {
            loop {
                tokio::time::sleep(pause).await;
                match daemon.list().await {
                    Ok(listing) => {
                        daemon.report.update(|source| source.last_error = None);
                        return Some((listing, (daemon, every)));
                    }
                    Err(error) => {
                        daemon.report.failed("list", format!("cannot list the containers: {}", error_chain(&error)));
                    }
                }
                pause = every.min(RETRY_MAX);
            }
        });
        listings.boxed()
    }

    async fn list(self: &Arc<Self>) -> Result<Listing, ApiError> {
        let containers = self.docker.containers(&self.config.filters, true).await?;
        // A container that the filters leave out keeps its position for as long as it exists.
        let hidden = if self.config.filters.is_empty() { Vec::new() } else { self.docker.ids().await? };
        let existing = containers.iter().map(|container| container.id.clone()).chain(hidden).collect();
        let listed = containers.iter().map(|container| {
            let discovered = containers.first_labels(container, &self.config);
            Listed {
                daemon: self.clone(),
                id: container.id.clone(),
                name: container.name().trim_start_matches('/').to_owned(),
                is_running: container.is_running(),
                status: container.status.clone(),
                labels: STREAMS.map(|stream| self.relabel(&discovered, stream)),
            }
        });
        Ok(Listing { wanted: listed.filter(|listed| listed.labels.iter().any(Option::is_some)).collect(), existing })
    }

    fn relabel(&self, discovered: &Labels, stream: &str) -> Option<Labels> {
        let mut pairs = LabelPairs::default();
        discovered.iter().for_each(|(name, value)| pairs.push(name, value));
        pairs.push(LOG_STREAM, stream);
        let mut labels = Labels::new();
        self.labeller.label(pairs, &mut labels).then_some(labels)
    }
}
