//! One server under one load: it gets the targets, scrapes them, loses them again, and comes to rest.
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use serde_json::{Value, json};
use trine_protocol::text::plural::counted;

use super::super::process::{cpu_seconds, peak_memory_bytes, rest_shares, wait_idle};
use super::super::target::{Kind, Target};
use super::exporters::Exporters;
use super::report::Measured;
use super::{Shape, delay, page};
use crate::error::{Error, io, root_cause};
use crate::out;

/// File of the job's `file_sd_configs`, beside the configuration.
pub(super) const TARGETS_FILE: &str = "targets.json";
/// Time that a server has to follow a change of the targets, besides three intervals.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two looks at a condition. A look may be a query, whose CPU time counts.
const POLL: Duration = Duration::from_millis(500);
/// Longest time for which delays are measured.
const DELAY_TIME_MAX: Duration = Duration::from_secs(120);
/// A server that stores a smaller share of the samples that were due has not kept up.
const STORED_SHARE_MIN: f64 = 0.98;

pub(super) struct Run<'a> {
    client: &'a reqwest::Client,
    server: &'a Target,
    dir: PathBuf,
    pub(super) shape: Shape,
    pub(super) exporters: Exporters,
}

impl<'a> Run<'a> {
    pub(super) async fn start(
        client: &'a reqwest::Client,
        server: &'a Target,
        shape: Shape,
        dir: &Path,
    ) -> Result<Self, Error> {
        Ok(Self { client, server, dir: dir.to_owned(), shape, exporters: Exporters::start(shape).await? })
    }

    /// Measures everything but the memory of each further series.
    pub(super) async fn measure(&self) -> Result<Measured, Error> {
        let (client, server, pids) = (self.client, self.server, &self.server.pids);
        let ((), rest) = tokio::try_join!(server.settle(client), rest_shares(pids))?;
        let terms = server.terms(client).await?;
        let (began, cpu_before) = (Instant::now(), cpu_seconds(pids)?);
        let peak_memory_bytes = self.scrape().await?;
        let has_elected =
            server.terms(client).await?.zip(terms).is_some_and(|(now, then)| now.elections_since(then) > 0);

        // No work may hide behind the last scrape, so the stale markers and the blocks count, too.
        write_targets(&self.dir, &[])?;
        let are_stale = async || Ok(self.query(0, "count(up)").await?[0].is_null());
        self.wait("has not ended the series of targets that are gone", are_stale).await?;
        server.seal(client).await?;
        let is_idle = wait_idle(pids, &rest).await?;
        let cpu_s = cpu_seconds(pids)? - cpu_before;
        let stored = format!("sum(sum_over_time(scrape_samples_scraped[{}s]))", began.elapsed().as_secs() + 1);
        let stored = self.query(0, &stored).await?;
        let samples: u64 = stored[0]["value"][1].as_str().and_then(|sum| sum.parse().ok()).unwrap_or_default();

        // The delay comes last, because its queries must not count as CPU time of scraping.
        self.add_targets().await?;
        self.pass("first scrapes", 2 * self.shape.interval).await;
        let delay = delay::measure(self, self.shape.duration.min(DELAY_TIME_MAX)).await?;

        let rounds = self.shape.duration.div_duration_f64(self.shape.interval).floor();
        let due = rounds * f64::from(self.shape.targets) * page::SAMPLES as f64;
        let flaws = [
            (has_elected, "there were elections, so this is not the steady state".to_owned()),
            (!is_idle, "the servers did not become idle, so their CPU time is incomplete".to_owned()),
            ((samples as f64) < due * STORED_SHARE_MIN, format!("only {samples} of {due} samples are stored")),
            (delay.lost > 0, format!("queries did not show the samples of {}", counted(delay.lost, "scrape[s]"))),
            (delay.probes == 0, "no delay was measured".to_owned()),
        ];
        let flaws = flaws.into_iter().filter(|(has, _)| *has).map(|(_, flaw)| format!("{}: {flaw}", server.name));
        Ok(Measured {
            server: server.name.clone(),
            is_prometheus: server.kind == Kind::Prometheus,
            samples,
            cpu_s,
            cpu_s_per_million: cpu_s / (samples as f64 / 1e6),
            peak_memory_bytes,
            bytes_per_further_series: None,
            delay,
            flaws: flaws.collect(),
        })
    }

    /// Measures only the peak memory of all processes together, in bytes.
    pub(super) async fn peak_memory(&self) -> Result<u64, Error> {
        self.server.settle(self.client).await?;
        self.scrape().await
    }

    /// Lets the server scrape for the whole duration. Returns the peak memory of all its processes, in bytes.
    async fn scrape(&self) -> Result<u64, Error> {
        self.add_targets().await?;
        self.pass("scrapes", self.shape.duration).await;
        Ok(peak_memory_bytes(&self.server.pids)?.iter().sum())
    }

    /// Gives the server its targets, and waits for the first scrape.
    async fn add_targets(&self) -> Result<(), Error> {
        let group = |n: u32| {
            let labels = json!({"instance": format!("host-{n}"), "__metrics_path__": format!("/{n}")});
            json!({"targets": [self.exporters.at.to_string()], "labels": labels})
        };
        let before = self.exporters.pages();
        write_targets(&self.dir, &(0..self.shape.targets).map(group).collect::<Vec<_>>())?;
        self.wait("scrapes no target", async || Ok(self.exporters.pages() > before)).await
    }

    async fn wait(&self, complaint: &str, is_reached: impl AsyncFn() -> Result<bool, Error>) -> Result<(), Error> {
        let (began, patience) = (Instant::now(), PATIENCE + 3 * self.shape.interval);
        while !is_reached().await? {
            if began.elapsed() > patience {
                return Err(Error::Bench(format!("{} {complaint} after {patience:?}", self.server.name)));
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Lets a phase of that length pass, with a progress bar.
    pub(super) async fn pass(&self, phase: &str, length: Duration) {
        let message = format!("{}, {}, {phase}", self.server.name, counted(self.shape.targets, "target[s]"));
        let bar = ProgressBar::new(length.as_secs())
            .with_message(message)
            .with_style(out::bar_style("{msg} {wide_bar} {pos} of {len} s"));
        let began = Instant::now();
        while let Some(left) = length.checked_sub(began.elapsed()) {
            tokio::time::sleep(left.min(Duration::from_secs(1))).await;
            bar.set_position(began.elapsed().as_secs());
        }
        bar.finish_and_clear();
    }

    /// The result of an instant query. `turn` chooses the node.
    pub(super) async fn query(&self, turn: usize, query: &str) -> Result<Value, Error> {
        let url = format!("{}/api/v1/query", self.server.bases[turn % self.server.bases.len()]);
        let failed = |error: reqwest::Error| Error::Bench(format!("ask {url} for {query}: {}", root_cause(&error)));
        let reply = self.client.get(&url).query(&[("query", query)]).timeout(PATIENCE).send().await.map_err(failed)?;
        let answer: Value = reply.error_for_status().map_err(failed)?.json().await.map_err(failed)?;
        Ok(answer["data"]["result"].clone())
    }
}

/// Replaces the list of targets in one step.
pub(super) fn write_targets(dir: &Path, groups: &[Value]) -> Result<(), Error> {
    let (new, path) = (dir.join("targets.new"), dir.join(TARGETS_FILE));
    let written = std::fs::write(&new, Value::from(groups).to_string()).and_then(|()| std::fs::rename(&new, &path));
    written.map_err(io(format!("write {}", path.display())))
}
