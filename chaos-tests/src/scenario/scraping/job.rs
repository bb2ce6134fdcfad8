//! A scrape job with its targets: its configuration, waiting for its scrapes, and the judgement of its samples.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tempfile::TempDir;

use super::check::{self, Limits};
use super::stored::{self, Stored};
use super::targets::Targets;
use crate::client::Client;
use crate::error::{Result, io};
use crate::fact::now_ms;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;

const INTERVAL: Duration = Duration::from_secs(5);
const INTERVAL_MS: i64 = INTERVAL.as_millis() as i64;
/// A busy node begins a scrape so long after its scheduled time, and the samples then have that later time.
const LATE_MS: i64 = 500;
/// Time limit of each wait. It is generous, because the stored samples are judged and not the waits.
const PATIENCE: Duration = Duration::from_secs(90);
/// Pause before each query for all targets. Queries without a pause would starve the nodes of a small machine.
const LOOK_PAUSE: Duration = Duration::from_millis(150);

/// Running targets, and a configuration that names them.
pub(in crate::scenario) struct Job {
    /// Value of `--set` that makes a node scrape the targets.
    pub(in crate::scenario) setting: String,
    client: Client,
    targets: Targets,
    judges_time: bool,
    _dir: TempDir,
}

impl Job {
    pub(in crate::scenario) async fn start(targets_count: usize, settings: Settings) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("trine-scraping-").tempdir().map_err(io("create a directory"))?;
        let targets = Targets::start(targets_count).await?;
        let setting = format!("prometheus.config_file={:?}", configure(dir.path(), &targets)?);
        Ok(Self { setting, client: Client::new(), targets, judges_time: settings.judges_time, _dir: dir })
    }

    /// Waits until each target has been scraped once more, and all series of its last answer have been seen stored.
    pub(in crate::scenario) async fn wait_scraped(&self, through: SocketAddr) -> Result<()> {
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

    async fn recent(&self, through: SocketAddr) -> std::result::Result<Stored, String> {
        tokio::time::sleep(LOOK_PAUSE).await;
        Stored::read(&self.client, through, now_ms() - 2 * INTERVAL_MS).await
    }

    /// Judges the samples since `from_ms`.
    ///
    /// If time is judged, faults may cost one scrape until `planned_ms` begins, and nothing may within it.
    pub(in crate::scenario) async fn judge(
        &self,
        at: SocketAddr,
        from_ms: i64,
        planned_ms: Range<i64>,
        report: &mut Report,
    ) -> Result<()> {
        let gap_ms_max = self.judges_time.then_some(2 * INTERVAL_MS + LATE_MS);
        let Range { start: planned_from_ms, end: to_ms } = planned_ms;
        let limits = Limits { interval_ms: INTERVAL_MS, gap_ms_max, from_ms, planned_from_ms, to_ms };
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
