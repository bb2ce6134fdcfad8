//! Scrape targets of the cluster, for the surfaces.
use trine_collect::scrape::CountRow;
use trine_query::targets::{RelabelStep, TargetLabels, Targets, TargetsAsk};

use super::Cluster;
use crate::scraper;

impl Cluster {
    /// The targets of all nodes, with the states that their owners give.
    pub async fn targets(&self, ask: TargetsAsk) -> Targets {
        scraper::targets(&self.services.scraper, ask).await
    }

    /// The effect of each rule of a job on the labels of a target. `None` if the job does not run.
    pub fn relabel_steps(&self, pool: &str, labels: &TargetLabels) -> Option<Vec<RelabelStep>> {
        self.services.scraper.relabel_steps(pool, labels)
    }

    /// Reasons why jobs may lack targets on this node, and why `remote_write` fails.
    pub fn scrape_troubles(&self) -> Vec<String> {
        let failures = self.services.forwarder.failures().into_iter().map(|failure| failure.text);
        self.services.scraper.troubles().into_iter().chain(failures).collect()
    }

    /// A sentence for each entry of `remote_write` that fails on any node.
    pub async fn failing_receivers(&self) -> Vec<String> {
        self.services.forwarder.failures_of_all().await
    }

    /// Metrics of `remote_write` on this node.
    pub fn forwarding_counts(&self) -> Vec<CountRow> {
        self.services.forwarder.counts()
    }

    /// Metrics of the scrapes of this node.
    pub fn scrape_counts(&self) -> Vec<CountRow> {
        self.services.scraper.counts()
    }
}
