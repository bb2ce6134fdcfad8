//! Each target is scraped once at each of its times, whichever node is frozen, cut off, killed or restarted.
mod check;
mod job;
mod stored;
mod targets;

use std::time::{Duration, Instant};

use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::fact::now_ms;
use crate::net::{Quality, Realm};
use crate::report::Report;
use crate::settings::Settings;
pub(super) use job::Job;

const NODES: usize = 3;

/// Freezes, cuts off and kills the node that leads most shards, and then restarts all nodes one by one.
///
/// The long form has 300 targets, and each fault lasts a minute. A fault of the short form lasts until the other nodes
/// have scraped every target.
pub async fn scraping(settings: Settings) -> Result<Report> {
    let mut report = Report::new("scraping", settings);
    let job = Job::start(settings.pick(30, 300), settings).await?;
    let mut options = Options::as_shipped(NODES).with(&["--set", &job.setting]);
    if !settings.is_long() {
        options = options.with(&["--set", "cluster.shards=4", "--set", "node.stop_delay_s=1"]);
    }
    options.surroundings.network = true;
    // A node in a network namespace could not reach the targets on loopback.
    options.surroundings.realm = Some(Realm::Loopback);
    let mut stage = Stage { cluster: Cluster::start(options).await?, job, settings };
    stage.play(&mut report).await?;
    stage.cluster.end()?;
    Ok(report)
}

/// The cluster and its targets.
struct Stage {
    cluster: Cluster,
    job: Job,
    settings: Settings,
}

impl Stage {
    async fn play(&mut self, report: &mut Report) -> Result<()> {
        // The founding of the cluster is not judged: its shards have no voters at first.
        self.cluster.wait_settled().await?;
        let from_ms = now_ms();
        self.job.wait_scraped(self.cluster.http(0)).await?;

        let (node, ()) = self.strike("frozen", report, |cluster, node| cluster.pause(node)).await?;
        self.cluster.resume(node)?;
        self.wait_back(node).await?;

        let cut = |cluster: &mut Cluster, node| {
            let both_ways = |other| [(node, other, Quality::cut()), (other, node, Quality::cut())];
            let links = cluster.others(node).into_iter().flat_map(both_ways).collect();
            cluster.network().expect("the options ask for a network").apply(links)
        };
        let (node, effect) = self.strike("cut off", report, cut).await?;
        self.cluster.network().expect("the options ask for a network").remove(effect)?;
        self.wait_back(node).await?;

        let (node, ()) = self.strike("killed", report, Cluster::kill).await?;
        let planned_from_ms = now_ms();
        self.cluster.restart(node)?;
        self.wait_back(node).await?;

        for node in self.cluster.by_leaders().await? {
            self.cluster.stop(node).await?;
            self.cluster.restart(node)?;
            self.cluster.wait_ready(node).await?;
        }
        let to_ms = now_ms();
        report.note("restarts", format!("{} ms", to_ms - planned_from_ms));
        self.job.wait_scraped(self.cluster.http(0)).await?;
        self.job.judge(self.cluster.http(0), from_ms, planned_from_ms..to_ms, report).await
    }

    /// Applies a fault to the node that leads most shards, and returns when the fault may end.
    async fn strike<T>(
        &mut self,
        name: &str,
        report: &mut Report,
        fault: impl FnOnce(&mut Cluster, usize) -> Result<T>,
    ) -> Result<(usize, T)> {
        let node = self.cluster.by_leaders().await?[0];
        let other = self.cluster.others(node)[0];
        let effect = fault(&mut self.cluster, node)?;
        let began = Instant::now();
        self.job.wait_scraped(self.cluster.http(other)).await?;
        report.note_ms(format!("{} {name}, all scraped after", self.cluster.name(node)), began.elapsed());
        // The length of the absence is part of the fault.
        let away = self.settings.pick(Duration::ZERO, Duration::from_secs(60));
        tokio::time::sleep(away.saturating_sub(began.elapsed())).await;
        Ok((node, effect))
    }

    async fn wait_back(&mut self, node: usize) -> Result<()> {
        self.cluster.wait_ready(node).await?;
        self.cluster.wait_caught_up(node).await?;
        self.cluster.wait_settled().await
    }
}
