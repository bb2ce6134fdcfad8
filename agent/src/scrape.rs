//! Metrics of this node: Prometheus' `scrape_configs` for its targets, as remote write in the outboxes.
//!
//! Start at [`Scrapes`]. The scraper is the cluster's own. The agent gives it another environment, on which it owns every
//! target and stores into outboxes.
mod delivery;
mod env;
mod jobs;
mod report;
mod request;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::warn;
use trine_collect::config::{LoadError, Loaded, load};
use trine_collect::live::Configuration;
use trine_collect::scrape::Scraper;

use self::delivery::Delivery;
use self::env::NodeEnv;
use self::jobs::NodeJobs;
pub use self::report::METRICS;
use self::report::Report;
use crate::outbox::Outbox;
use crate::status::StatusBoard;
use crate::targets::Host;

/// Reason why the file with the jobs cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("read the scrape jobs")]
pub struct Error(#[from] LoadError);

/// The running scrapes. They end when this is dropped.
pub struct Scrapes {
    report: Arc<Report>,
    tasks: JoinSet<()>,
}

impl Scrapes {
    /// Scrapes the jobs of a file in Prometheus' format, and follows its changes. Call it inside the runtime.
    ///
    /// `memory_bytes` bounds targets, pages and samples together.
    pub fn start(
        file: &Path,
        host: &Host,
        outboxes: Vec<Outbox>,
        memory_bytes: u64,
        board: &StatusBoard,
    ) -> Result<Self, Error> {
        let first = load(file)?;
        // The empty tenant leaves the choice to each client.
        let scraper = Scraper::new(NodeEnv::new(Delivery::new(outboxes)), "", memory_bytes);
        let scraper = Arc::new(scraper.with_memory_setting("--memory"));
        let report = Arc::new(Report::new(scraper.clone(), Configuration::new(Some(file.to_owned()))));
        board.add(&report);
        let (jobs, configured) = watch::channel(put_in_force(first, host, &report));
        let mut tasks = JoinSet::new();
        tasks.spawn(scraper.run(configured, || ()));
        tasks.spawn(follow(host.clone(), report.clone(), jobs));
        Ok(Self { report, tasks })
    }

    /// Hands the finished scrapes to the outboxes, and ends all others.
    pub async fn stop(mut self) {
        self.report.scraper.env().delivery.stop().await;
        self.tasks.shutdown().await;
    }
}

impl std::fmt::Debug for Scrapes {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Scrapes").finish_non_exhaustive()
    }
}

/// Reads a file with jobs. Returns a sentence for each part of it that has no effect in the agent.
pub fn check(file: &Path, host: &Host) -> Result<Vec<String>, Error> {
    Ok(NodeJobs::new(load(file)?, host).notices)
}

async fn follow(host: Host, report: Arc<Report>, jobs: watch::Sender<Arc<Loaded>>) {
    let mut loads = report.configuration.subscribe();
    let apply = async {
        while loads.changed().await.is_ok() {
            let loaded = Loaded::clone(&loads.borrow_and_update());
            jobs.send_replace(put_in_force(loaded, &host, &report));
        }
    };
    tokio::join!(report.configuration.follow(|| ()), apply);
}

/// Sets the external labels and the notices of a configuration, and returns its jobs for the scraper.
fn put_in_force(loaded: Loaded, host: &Host, report: &Report) -> Arc<Loaded> {
    let NodeJobs { loaded, notices } = NodeJobs::new(loaded, host);
    report.scraper.env().set_external_labels(loaded.config.global.external_labels.clone());
    let before = report.notices.send_replace(notices.clone());
    for notice in notices.iter().filter(|notice| !before.contains(notice)) {
        warn!(notice, "a part of the file with the scrape jobs has no effect");
    }
    Arc::new(loaded)
}
