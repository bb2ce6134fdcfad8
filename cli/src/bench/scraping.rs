//! `trine bench scraping`: the CPU time, memory and delay with which servers scrape node exporters.
//!
//! This process serves the targets on loopback. `docs/benchmarks/scraping.md` has the method.
mod delay;
mod exporters;
mod page;
mod report;
mod run;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rustix::process::{Pid, Signal as UnixSignal, kill_process};

use self::report::{Measured, Report};
use self::run::Run;
use super::load::Signal;
use super::local::Local;
use super::report::Machine;
use super::target::Target;
use super::with_scratch;
use crate::client::Http;
use crate::error::{Error, io};
use crate::moment::seconds;
use crate::out;

/// Shortest interval. The targets share one thread.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct BenchScraping {
    /// Number of targets. Each one has a node exporter's page of 507 samples.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) targets: u32,
    /// Number of targets in a second run, which gives the memory of each further series [default: a quarter of --targets].
    /// 0 leaves that run out.
    #[arg(long, value_name = "TARGETS")]
    pub(crate) fewer_targets: Option<u32>,
    /// Time between two scrapes of a target.
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = seconds)]
    pub(crate) interval: f64,
    /// Length of each server's run.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = seconds)]
    pub(crate) duration: f64,
    /// Start and measure 1 or 3 nodes of this binary. Repeatable.
    #[arg(long, value_name = "NODES", default_values_t = [1, 3])]
    pub(crate) local: Vec<u16>,
    /// Configuration key for the nodes of --local, as `section.key=value`. Repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Also measure this Prometheus binary with the same targets.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) prometheus: Option<PathBuf>,
    /// Directory that keeps the started servers' data [default: a temporary directory, removed at the end].
    #[arg(long)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Seed for the values of the samples.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// A server that the bench starts.
#[derive(Clone, Copy)]
enum Server<'a> {
    Trine { nodes: u16 },
    Prometheus(&'a Path),
}

/// The load of one run.
#[derive(Clone, Copy)]
struct Shape {
    targets: u32,
    interval: Duration,
    duration: Duration,
    seed: u64,
}

pub(super) fn run(flags: &BenchScraping) -> Result<(), Error> {
    let (shape, fewer_targets) = shape(flags)?;
    let servers =
        with_scratch(flags.data_dir.clone(), async |dir| measure_all(flags, shape, fewer_targets, dir).await)?;
    let report = Report {
        command: std::env::args().skip(1).fold("trine".to_owned(), |all, arg| format!("{all} {arg}")),
        version: env!("CARGO_PKG_VERSION"),
        debug_build: cfg!(debug_assertions),
        machine: Machine::this(),
        targets: shape.targets,
        samples_per_page: page::SAMPLES,
        interval_s: shape.interval.as_secs_f64(),
        duration_s: shape.duration.as_secs_f64(),
        servers,
    };
    if flags.json {
        out::line(serde_json::to_string_pretty(&report).map_err(|error| Error::Bench(error.to_string()))?)?;
    } else {
        out::print(report.table())?;
    }
    let flaws: Vec<String> = report.servers.iter().flat_map(|server| server.flaws.clone()).collect();
    if flaws.is_empty() { Ok(()) } else { Err(Error::Bench(flaws.join("; "))) }
}

/// Checks the flags. Returns the load, and the number of targets of the second run.
fn shape(flags: &BenchScraping) -> Result<(Shape, u32), Error> {
    let bad = |text: &str| Err(Error::Usage(text.to_owned()));
    let time = |seconds| Duration::try_from_secs_f64(seconds).ok().filter(|time| time.as_secs() < u64::from(u32::MAX));
    let (Some(interval), Some(duration)) = (time(flags.interval), time(flags.duration)) else {
        return bad("--interval or --duration is too long");
    };
    let fewer_targets = flags.fewer_targets.unwrap_or(flags.targets / 4);
    if flags.local.iter().any(|nodes| ![1, 3].contains(nodes)) {
        return bad("--local must be 1 or 3");
    }
    if fewer_targets >= flags.targets {
        return bad("--fewer-targets must be less than --targets");
    }
    if interval < INTERVAL_MIN || duration < 2 * interval {
        return bad("--interval must be at least 100ms, and --duration at least two intervals");
    }
    Ok((Shape { targets: flags.targets, interval, duration, seed: flags.seed }, fewer_targets))
}

/// Measures one server after the other, so that each has the machine for itself.
async fn measure_all(flags: &BenchScraping, shape: Shape, fewer: u32, dir: &Path) -> Result<Vec<Measured>, Error> {
    let client = Http::default().build()?;
    let clusters = flags.local.iter().map(|&nodes| Server::Trine { nodes });
    let mut all = Vec::new();
    for (n, server) in clusters.chain(flags.prometheus.as_deref().map(Server::Prometheus)).enumerate() {
        let dir = |shape: Shape| dir.join(format!("scraping-{}-{}", n + 1, shape.targets));
        let (local, target) = server.start(&dir(shape), shape, &flags.set).await?;
        let measure = async { Run::start(&client, &target, shape, &dir(shape)).await?.measure().await };
        let mut measured = local.stop_after(measure).await?;
        if fewer > 0 {
            let smaller = Shape { targets: fewer, ..shape };
            let (local, target) = server.start(&dir(smaller), smaller, &flags.set).await?;
            let measure = async { Run::start(&client, &target, smaller, &dir(smaller)).await?.peak_memory().await };
            let further_bytes = measured.peak_memory_bytes as f64 - local.stop_after(measure).await? as f64;
            let further_series = f64::from(shape.targets - fewer) * page::SAMPLES as f64;
            measured.bytes_per_further_series = Some(further_bytes / further_series);
        }
        all.push(measured);
    }
    Ok(all)
}

impl Server<'_> {
    /// Starts the server with a job that has no targets yet.
    async fn start(self, dir: &Path, shape: Shape, set: &[String]) -> Result<(Local, Target), Error> {
        let path = std::path::absolute(dir.join("prometheus.yml")).map_err(io("find the current directory"))?;
        let config = format!(
            "scrape_configs:\n- job_name: node\n  scrape_interval: {}ms\n  file_sd_configs: [{{files: [{}]}}]\n",
            shape.interval.as_millis(),
            run::TARGETS_FILE
        );
        let configure = || std::fs::write(&path, &config).map_err(io(format!("write {}", path.display())));
        std::fs::create_dir_all(dir).map_err(io(format!("create {}", dir.display())))?;
        run::write_targets(dir, &[])?;
        match self {
            Self::Trine { nodes } => {
                configure()?;
                let set = [set, &[format!("prometheus.config_file={path:?}")]].concat();
                Local::trine(dir, nodes, Signal::Metrics, &set).await
            }
            Self::Prometheus(program) => {
                // It starts with an empty configuration at the same path.
                let (local, target) = Local::prometheus(dir, program).await?;
                configure()?;
                for pid in target.pids.iter().filter_map(|pid| Pid::from_raw(i32::try_from(*pid).ok()?)) {
                    kill_process(pid, UnixSignal::HUP).map_err(|errno| io("reload Prometheus")(errno.into()))?;
                }
                Ok((local, target))
            }
        }
    }
}
