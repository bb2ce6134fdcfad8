//! The state of the scrapes, for the board.
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use trine_collect::live::Configuration;
use trine_collect::scrape::Scraper;
use trine_query::targets::TargetsAsk;

use crate::scrape::env::NodeEnv;
use crate::status::{Kind, Loss, Metric, Part, SourceState, Status};

const TARGETS: Metric = Metric {
    name: "trine_agent_scrape_targets",
    kind: Kind::Gauge,
    help: "Scrape targets on this node, by job and by the outcome of their last scrape.",
};
const SAMPLES: Metric =
    Metric { name: "trine_agent_scrape_samples_total", kind: Kind::Counter, help: "Samples that scrapes have made." };
const LOST: Metric = Metric {
    name: "trine_agent_scrape_lost_samples_total",
    kind: Kind::Counter,
    help: "Scraped samples that did not enter an outbox, by reason. A full outbox counts once for each client.",
};
pub const METRICS: &[Metric] = &[TARGETS, SAMPLES, LOST];

pub(super) struct Report {
    pub(super) scraper: Arc<Scraper<NodeEnv>>,
    pub(super) configuration: Configuration,
    /// Parts of the file that have no effect.
    pub(super) notices: watch::Sender<Vec<String>>,
}

impl Report {
    pub(super) fn new(scraper: Arc<Scraper<NodeEnv>>, configuration: Configuration) -> Self {
        Self { scraper, configuration, notices: watch::Sender::default() }
    }

    fn report_targets(&self, status: &mut Status) {
        let ask = TargetsAsk { with_active: true, ..TargetsAsk::default() };
        let mut counts: BTreeMap<(String, &str), u32> = BTreeMap::new();
        for target in self.scraper.targets(&ask, self.scraper.own_targets(&ask, "agent")).active {
            let health =
                target.last.as_ref().map_or("unknown", |last| if last.error.is_some() { "down" } else { "up" });
            *counts.entry((target.pool.clone(), health)).or_default() += 1;
            let scraped = target.last.as_ref().and_then(|last| jiff::Timestamp::from_millisecond(last.time_ms).ok());
            status.sources.push(SourceState {
                kind: "scrape".to_owned(),
                job: target.pool,
                name: target.url,
                position: scraped.map(|time| time.to_string()),
                last_error: target.last.and_then(|last| last.error),
                ..SourceState::default()
            });
        }
        for ((job, health), count) in counts {
            status.measure(&TARGETS, &[("job", &job), ("health", health)], count.into());
        }
    }
}

impl Part for Report {
    fn report(&self, status: &mut Status) {
        self.report_targets(status);
        let counts = self.scraper.env().delivery.counts().clone();
        status.measure(&SAMPLES, &[], counts.samples as f64);
        for ((source, reason), (samples, bytes)) in counts.lost {
            status.measure(&LOST, &[("reason", reason)], samples as f64);
            let detail = Some("the lines are scraped samples".to_owned());
            status.losses.push(Loss {
                source,
                pod: None,
                reason: reason.to_owned(),
                bytes,
                lines: Some(samples),
                detail,
            });
        }
        status.problems.extend(self.notices.borrow().iter().cloned());
        status.problems.extend(self.scraper.troubles());
        let error = self.configuration.error();
        status.problems.extend(error.map(|error| format!("the old scrape jobs stay in force: {error}")));
    }
}
