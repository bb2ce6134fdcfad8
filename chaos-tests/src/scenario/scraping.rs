//! Each target is scraped once at each of its times, whichever node is frozen, cut off, killed or restarted.
mod check;
mod stored;
mod targets;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Result, io};
use crate::fact::now_ms;
use crate::net::{Quality, Realm};
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use check::Limits;
use stored::Stored;
use targets::Targets;

const NODES: usize = 3;
const INTERVAL: Duration = Duration::from_secs(5);
const INTERVAL_MS: i64 = INTERVAL.as_millis() as i64;
/// A busy node begins a scrape so long after its scheduled time, and the samples then have that later time.
const LATE_MS: i64 = 500;
/// Time limit of each wait. It is generous, because the stored samples are judged and not the waits.
const PATIENCE: Duration = Duration::from_secs(90);
/// Pause before each query for all targets. Queries without a pause would starve the nodes of a small machine.
const LOOK_PAUSE: Duration = Duration::from_millis(150);

/// Freezes, cuts off and kills the node that leads most shards, and then restarts all nodes one by one.
///
/// The long form has 300 targets, and each fault lasts a minute. A fault of the short form lasts until the other nodes
/// have scraped every target.
pub async fn scraping(settings: Settings) -> Result<Report> {
    let mut report = Report::new("scraping", settings);
    let dir = tempfile::Builder::new().prefix("trine-scraping-").tempdir().map_err(io("create a directory"))?;
    let targets = Targets::start(settings.pick(30, 300)).await?;
    let config = format!("prometheus.config_file={:?}", configure(dir.path(), &targets)?);
    let mut options = Options::nodes(NODES).with(&["--set", &config]);
    if !settings.is_long() {
        options = options.with(&["--set", "cluster.shards=4", "--set", "node.stop_delay_s=1"]);
    }
    options.surroundings.network = true;
    // A node in a network namespace could not reach the targets on loopback.
    options.surroundings.realm = Some(Realm::Loopback);
    let mut stage = Stage { cluster: Cluster::start(options).await?, client: Client::new(), targets, settings };
    stage.play(&mut report).await?;
    stage.cluster.end()?;
    Ok(report)
}

/// Writes Prometheus' configuration.
fn configure(dir: &Path, targets: &Targets) -> Result<PathBuf> {
    let at = targets.at;
    let mut config =
        format!("scrape_configs:\n- job_name: chaos\n  scrape_interval: {INTERVAL_MS}ms\n  static_configs:\n");
    for n in 0..targets.counts().len() {
        config += &format!("  - {{targets: ['{at}'], labels: {{instance: '{n}', __metrics_path__: /{n}}}}}\n");
    }
    let path = dir.join("prometheus.yml");
    std::fs::write(&path, config).map_err(io(format!("write {}", path.display())))?;
    Ok(path)
}

/// The cluster and its targets.
struct Stage {
    cluster: Cluster,
    client: Client,
    targets: Targets,
    settings: Settings,
}

impl Stage {
    async fn play(&mut self, report: &mut Report) -> Result<()> {
        // The founding of the cluster is not judged: its shards have no voters at first.
        let from_ms = now_ms();
        self.wait_scraped(0).await?;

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
        self.wait_scraped(0).await?;
        let gap_ms_max = 2 * INTERVAL_MS + LATE_MS;
        self.judge(Limits { interval_ms: INTERVAL_MS, gap_ms_max, from_ms, planned_from_ms, to_ms }, report).await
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
        self.wait_scraped(other).await?;
        report.note_ms(format!("{} {name}, all scraped after", self.cluster.name(node)), began.elapsed());
        // The length of the absence is part of the fault.
        let away = self.settings.pick(Duration::ZERO, Duration::from_secs(60));
        tokio::time::sleep(away.saturating_sub(began.elapsed())).await;
        Ok((node, effect))
    }

    async fn wait_back(&mut self, node: usize) -> Result<()> {
        self.cluster.wait_ready(node).await?;
        self.cluster.wait_caught_up(node).await
    }

    /// Waits until each target has been scraped once more, and all series of its last answer have been seen stored.
    async fn wait_scraped(&self, through: usize) -> Result<()> {
        let wanted: Vec<u64> = self.targets.counts().iter().map(|count| count + 1).collect();
        // This first wait keeps queries away from the nodes while they take the targets over.
        wait::until("a scrape of every target", PATIENCE, || async {
            let missing = self.targets.counts().iter().zip(&wanted).filter(|(count, wanted)| count < wanted).count();
            if missing == 0 { Ok(()) } else { Err(format!("{missing} targets without one")) }
        })
        .await?;
        // Some scrape is on its way at almost any moment, so each target may reach its count at another look.
        let open = Mutex::new((0..wanted.len()).collect::<BTreeSet<usize>>());
        wait::until("stored counters that equal the targets' own", PATIENCE, || async {
            let behind = self.recent(through).await?.behind(&self.targets.counts());
            let mut open = open.lock().unwrap_or_else(PoisonError::into_inner);
            open.retain(|target| behind.contains(target));
            if open.is_empty() { Ok(()) } else { Err(format!("targets {open:?}")) }
        })
        .await
    }

    async fn recent(&self, through: usize) -> std::result::Result<Stored, String> {
        tokio::time::sleep(LOOK_PAUSE).await;
        Stored::read(&self.client, self.cluster.http(through), now_ms() - 2 * INTERVAL_MS).await
    }

    async fn judge(&self, limits: Limits, report: &mut Report) -> Result<()> {
        let at = self.cluster.http(0);
        let stored = wait::until("all samples", PATIENCE, || Stored::read(&self.client, at, limits.from_ms)).await?;
        let summary = check::samples(&stored, self.targets.counts().len(), &limits)?;
        // Range selectors hide stale markers, so only a graph shows them.
        let range_ms = (summary.complete_from_ms, now_ms());
        let graph = wait::until("a graph", PATIENCE, || stored::series_counts(&self.client, at, range_ms)).await?;
        check::graph(&graph, summary.series)?;
        report.note("scrapes stored", summary.scrapes);
        report.note("requests whose sample was not stored", summary.not_stored);
        report.note("scheduled times without a scrape", summary.missed);
        report.note("longest gap", format!("{} ms", summary.gap_ms_max));
        Ok(())
    }
}
