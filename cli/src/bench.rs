//! `trine bench`: how much a server takes, what that costs it, and what it keeps.
//!
//! Requests are generated from a seed and encoded before the clock starts ([`load`]); each connection sends its own in order
//! ([`send`]); only acknowledged facts count. CPU time is read until the servers have sealed everything and are idle again,
//! so that no work is hidden behind the acknowledgement ([`mod@measure`]).
mod flags;
mod fresh;
mod history;
mod lines;
mod load;
mod local;
mod logs;
mod measure;
mod metrics;
mod process;
mod queries;
mod replication;
mod report;
mod scale;
mod scraping;
mod send;
mod series;
mod target;
mod traces;
mod wire;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use self::flags::{BenchFlags, BenchKind, BenchSignal, BenchTarget, BenchTraces, Switch};
use self::history::{History, search_recent};
use self::load::{Load, Signal};
use self::local::Local;
use self::measure::{Measured, measure};
use self::queries::Asked;
use self::report::{LoadSize, Machine, Report};
use self::target::{Target, endpoint, recognise};
use super::out;
use crate::client::{Http, runtime};
use crate::error::{Error, io};
use crate::moment::now_ns;
use crate::stop::Stop;

pub use self::flags::BenchCommand;

pub fn run(command: BenchCommand) -> Result<(), Error> {
    match command.kind {
        BenchKind::Writes(signal) => run_writes(&BenchFlags { signal: *signal }),
        BenchKind::Scraping(flags) => scraping::run(&flags),
        BenchKind::Scale(flags) => scale::run(&flags),
    }
}

/// Runs a measurement until it ends or is interrupted. Its directory is removed after everything that it has started.
fn with_scratch<T>(parent: Option<PathBuf>, work: impl AsyncFnOnce(&Path) -> Result<T, Error>) -> Result<T, Error> {
    let scratch = Scratch::new(parent)?;
    // One thread, because the servers need the other cores of this machine.
    let runtime = runtime()?;
    runtime.block_on(async {
        let mut stop = Stop::by_signals()?;
        tokio::select! {
            done = work(&scratch.path) => done,
            () = stop.asked() => Err(Error::Bench("interrupted".into())),
        }
    })
}

fn run_writes(flags: &BenchFlags) -> Result<(), Error> {
    check(flags)?;
    let (load, recent) = generate(flags)?;
    let report =
        with_scratch(flags.target().data_dir.clone(), async |dir| bench(flags, &load, recent.as_ref(), dir).await)?;
    if flags.target().json {
        out::line(serde_json::to_string_pretty(&report).map_err(|e| Error::Bench(e.to_string()))?)?;
    } else {
        out::print(report.table())?;
    }
    let flaws: Vec<String> = report.runs.iter().filter_map(Measured::flaw).collect();
    if flaws.is_empty() { Ok(()) } else { Err(Error::Bench(flaws.join("; "))) }
}

fn check(flags: &BenchFlags) -> Result<(), Error> {
    let target = flags.target();
    let bad = |text: &str| Err(Error::Usage(text.to_owned()));
    if target.local.iter().any(|n| *n != 1 && !(3..=24).contains(n)) {
        return bad("--local must be 1, or from 3 to 24");
    }
    let peers = [&target.prometheus, &target.victoria_metrics];
    let has_trace_peer = flags.traces().is_some_and(|t| t.tempo.is_some() || t.victoria_traces.is_some());
    let has_own_peer = has_trace_peer || flags.logs().is_some_and(|l| l.loki.is_some() || l.victoria_logs.is_some());
    if !has_own_peer && target.url.is_empty() && target.local.is_empty() && peers.iter().all(|peer| peer.is_none()) {
        return bad("no server to measure: use --url, --local, or a peer such as --prometheus or --tempo");
    }
    if peers.iter().any(|peer| peer.is_some()) && !matches!(flags.signal, BenchSignal::Metrics(_)) {
        return bad("--prometheus and --victoria-metrics work with metrics only");
    }
    if target.connections == 0 {
        return bad("--connections must be at least 1");
    }
    match &flags.signal {
        BenchSignal::Metrics(m) if m.samples == 0 => bad("--samples must be at least 1"),
        BenchSignal::Logs(l) if l.lines == 0 => bad("--lines must be at least 1"),
        BenchSignal::Traces(t) if t.spans == 0 => bad("--spans must be at least 1"),
        _ => Ok(()),
    }
}

/// Returns the load, and the recent spans of `--history` or the fresh lines of `--queries`.
fn generate(flags: &BenchFlags) -> Result<(Load, Option<Load>), Error> {
    let t = flags.target();
    let spinner = out::spinner("encoding requests");
    let (seed, connections) = (t.seed, t.connections);
    let end_ns = t.end_ms.map_or_else(now_ns, |ms| ms.saturating_mul(1_000_000));
    let span_ns = i64::try_from(t.span_s).unwrap_or(i64::MAX).saturating_mul(1_000_000_000);
    let mut recent = None;
    let load = match &flags.signal {
        BenchSignal::Metrics(m) => metrics::generate(&metrics::MetricsShape {
            seed,
            connections,
            hosts: m.hosts.max(1),
            series: m.series.max(1),
            interval_ms: i64::from(m.interval_s.max(1)) * 1000,
            samples: m.samples,
            samples_per_request: m.samples_per_request.max(1),
            // The last scrape of the slowest host is not in the future.
            end_ms: end_ns / 1_000_000 - 2 * i64::from(m.interval_s.max(1)) * 1000,
        }),
        BenchSignal::Logs(l) => {
            let mut shape = logs::LogsShape {
                seed,
                connections,
                lines: l.lines,
                streams: l.streams.max(1),
                request_bytes: l.request_bytes.max(1),
                span_ns,
                end_ns,
            };
            if l.queries > 0 {
                let (older, newer) = fresh::shapes(&shape, l.queries);
                recent = Some(logs::generate(&newer)?);
                shape = older;
            }
            logs::generate(&shape)
        }
        BenchSignal::Traces(s) => {
            let mut shape = traces::TracesShape {
                seed,
                connections,
                spans: s.spans,
                spans_per_request: s.spans_per_request.max(1),
                attributes: usize::from(s.attributes),
                is_gzip: s.gzip,
                span_ns,
                end_ns,
            };
            if let Some(times) = s.history {
                let (older, newer) = history::shapes(shape, times);
                recent = Some(traces::generate(&newer)?);
                shape = older;
            }
            traces::generate(&shape)
        }
    };
    spinner.finish_and_clear();
    Ok((Load { requests_per_s: t.rate, ..load? }, recent))
}

/// One run of the command.
struct Bench<'a> {
    flags: &'a BenchFlags,
    client: reqwest::Client,
    load: &'a Load,
    /// The spans of `--history`, or the fresh lines.
    recent: Option<&'a Load>,
    asked: Option<Asked>,
    dir: &'a Path,
}

impl Bench<'_> {
    /// Measures each cluster of `--local` in each state of metrics from traces.
    async fn clusters(&self, run: u32, history: &mut Option<History>) -> Result<Vec<Measured>, Error> {
        let states: Vec<Option<Switch>> = match self.flags.traces().map(|t| &t.metrics_from_traces[..]) {
            None | Some([]) => vec![None],
            Some(states) => states.iter().copied().map(Some).collect(),
        };
        let mut runs = Vec::new();
        for &nodes in &self.flags.target().local {
            for &state in &states {
                let (local, target) = self.cluster(nodes, state, &run.to_string()).await?;
                let wanted = self.recent.zip(self.flags.traces()).filter(|_| history.is_none());
                let Some((recent, &BenchTraces { history: Some(times), queries, .. })) = wanted else {
                    runs.push(self.measure((local, target)).await?);
                    continue;
                };
                let both = async {
                    runs.push(measure(&self.client, self.load, &target, self.asked).await?);
                    search_recent(&self.client, recent, &target, queries).await
                };
                let after_load = local.stop_after(both).await?;
                let (local, target) = self.cluster(nodes, state, "recent").await?;
                let alone = local.stop_after(search_recent(&self.client, recent, &target, queries)).await?;
                *history = Some(History { times, alone, after_load });
            }
        }
        Ok(runs)
    }

    /// Starts a cluster with metrics from traces in that state.
    async fn cluster(&self, nodes: u16, state: Option<Switch>, run: &str) -> Result<(Local, Target), Error> {
        let name = format!("trine-{nodes}-{run}");
        let start = async |name: &str| {
            let BenchTarget { set, zones, .. } = self.flags.target();
            let (local, target) = Local::trine_in(&self.dir.join(name), (nodes, *zones), self.load.signal, set).await?;
            let settings: serde_json::Map<_, _> =
                self.flags.target().setting.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
            if !settings.is_empty() {
                target.change_settings(&self.client, settings.into()).await?;
            }
            Ok((local, target))
        };
        let (word, settings) = match state {
            None => return start(&name).await,
            Some(Switch::Off) => ("off", json!({"metrics_generator.processors": "none"})),
            // The spans are as old as the load is long, and all of them must be counted.
            Some(Switch::On) => (
                "on",
                json!({"metrics_generator.ingestion_time_range_slack": format!("{}s", self.flags.target().span_s.saturating_add(3600))}),
            ),
        };
        let (local, target) = start(&format!("{name}-{word}")).await?;
        target.change_settings(&self.client, settings).await?;
        Ok((local, Target { name: format!("{}, metrics {word}", target.name), ..target }))
    }

    /// Measures the other programs that the flags name.
    async fn peers(&self, run: u32) -> Result<Vec<Measured>, Error> {
        let dir = |name: &str| self.dir.join(format!("{name}-{run}"));
        let mut runs = Vec::new();
        if let Some(program) = &self.flags.target().prometheus {
            runs.push(self.measure(Local::prometheus(&dir("prometheus"), program).await?).await?);
        }
        if let Some(program) = &self.flags.target().victoria_metrics {
            runs.push(self.measure(Local::victoria_metrics(&dir("victoria-metrics"), program).await?).await?);
        }
        if let Some(program) = self.flags.traces().and_then(|t| t.tempo.as_ref()) {
            runs.push(self.measure(Local::tempo(&dir("tempo"), program).await?).await?);
        }
        if let Some(program) = self.flags.traces().and_then(|t| t.victoria_traces.as_ref()) {
            runs.push(self.measure(Local::victoria_traces(&dir("victoria-traces"), program).await?).await?);
        }
        if let Some(program) = self.flags.logs().and_then(|l| l.loki.as_ref()) {
            runs.push(self.measure(Local::loki(&dir("loki"), program).await?).await?);
        }
        if let Some(program) = self.flags.logs().and_then(|l| l.victoria_logs.as_ref()) {
            runs.push(self.measure(Local::victoria_logs(&dir("victoria-logs"), program).await?).await?);
        }
        Ok(runs)
    }

    /// Measures a started server and stops it.
    async fn measure(&self, (local, target): (Local, Target)) -> Result<Measured, Error> {
        let mut measured = local.stop_after(self.measure_running(&target)).await?;
        if matches!(target.kind, target::Kind::VictoriaMetrics | target::Kind::VictoriaTraces) {
            // It keeps its newest parts in memory and writes them when it ends.
            measured.rest_bytes = target.bytes_at_rest()?;
            measured.directory_bytes = target.directory_bytes()?;
        }
        Ok(measured)
    }

    async fn measure_running(&self, target: &Target) -> Result<Measured, Error> {
        let mut measured = measure(&self.client, self.load, target, self.asked).await?;
        // Fresh lines come last, so that they count for neither CPU time, memory nor size.
        if let Some((lines, flags)) = self.recent.zip(self.flags.logs()) {
            measured.fresh = Some(fresh::measure(&self.client, lines, target, flags.queries).await?);
        }
        Ok(measured)
    }
}

async fn bench(flags: &BenchFlags, load: &Load, recent: Option<&Load>, dir: &Path) -> Result<Report, Error> {
    let t = flags.target();
    let client = Http::signed_in(&t.sign_in).build()?;
    let asked = asked(flags, load);
    let bench = Bench { flags, client, load, recent, asked, dir };
    let mut runs = Vec::new();
    if !t.url.is_empty() {
        let target = given(&bench.client, load.signal, t).await?;
        runs.push(bench.measure_running(&target).await?);
    }
    let mut history = None;
    for run in 0..t.repeat.max(1) {
        // A server at a time: each has the machine for itself.
        runs.extend(bench.clusters(run, &mut history).await?);
        runs.extend(bench.peers(run).await?);
    }
    Ok(Report {
        signal: load.signal,
        command: std::env::args().skip(1).fold("trine".to_owned(), |all, arg| format!("{all} {arg}")),
        version: env!("CARGO_PKG_VERSION"),
        debug_build: cfg!(debug_assertions),
        machine: Machine::this(),
        load: LoadSize::of(load),
        runs,
        history,
    })
}

/// What to ask of the targets, if anything.
fn asked(flags: &BenchFlags, load: &Load) -> Option<Asked> {
    let repeat = match &flags.signal {
        BenchSignal::Metrics(m) => m.queries,
        BenchSignal::Traces(t) => t.queries,
        BenchSignal::Logs(l) => l.queries,
    };
    Asked::over(load, repeat)
}

/// The server that the URLs name.
async fn given(client: &reqwest::Client, signal: Signal, flags: &BenchTarget) -> Result<Target, Error> {
    let ends: Vec<(String, String)> = flags.url.iter().map(|u| endpoint(u, signal.path())).collect::<Result<_, _>>()?;
    let (bases, urls): (Vec<String>, Vec<String>) = ends.into_iter().unzip();
    let kind = match bases.first() {
        Some(base) => recognise(client, base).await,
        None => target::Kind::Other,
    };
    Ok(Target {
        name: bases.join(" "),
        kind,
        bases,
        urls,
        pids: flags.pid.clone(),
        data_dirs: flags.server_data_dir.clone(),
        sign_in: flags.sign_in.clone(),
    })
}

/// Where servers that the bench starts keep their data; removed when dropped, unless it was named.
struct Scratch {
    path: PathBuf,
    remove: bool,
}

impl Scratch {
    fn new(named: Option<PathBuf>) -> Result<Self, Error> {
        let remove = named.is_none();
        let path = named.unwrap_or_else(|| std::env::temp_dir().join(format!("trine-bench-{}", std::process::id())));
        std::fs::create_dir_all(&path).map_err(io(format!("create {}", path.display())))?;
        Ok(Self { path, remove })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !self.remove {
            return;
        }
        // Servers that were killed may write a last file while the directory is being emptied.
        let mut removed = std::fs::remove_dir_all(&self.path);
        for _ in 0..REMOVE_RETRIES {
            if !self.path.exists() {
                return;
            }
            std::thread::sleep(REMOVE_PAUSE);
            removed = std::fs::remove_dir_all(&self.path);
        }
        if let Err(error) = removed {
            eprintln!("cannot remove {}: {error}", self.path.display());
        }
    }
}

/// How often and in what rhythm the removal of started servers' data is tried again.
const REMOVE_RETRIES: u32 = 50;
const REMOVE_PAUSE: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        signal: BenchSignal,
    }

    fn flags(line: &str) -> BenchFlags {
        BenchFlags { signal: Line::parse_from(line.split(' ')).signal }
    }

    #[test]
    fn an_empty_load_is_refused() {
        for (signal, flag) in [("metrics", "--samples"), ("logs", "--lines"), ("traces", "--spans")] {
            let checked = |count| check(&flags(&format!("bench {signal} --local 1 {flag} {count}")));
            assert!(checked(0).unwrap_err().to_string().contains(flag));
            checked(1).unwrap();
        }
    }

    #[test]
    fn clusters_have_one_node_or_a_majority_that_bears_a_loss() {
        for (nodes, is_taken) in [(0, false), (1, true), (2, false), (3, true), (12, true), (25, false)] {
            assert_eq!(check(&flags(&format!("bench logs --local {nodes} --zones --rate 180"))).is_ok(), is_taken);
        }
    }

    #[test]
    fn the_size_of_a_request_may_have_a_unit() {
        for size in ["1KiB", "1024"] {
            assert_eq!(flags(&format!("bench logs --request-bytes {size}")).logs().unwrap().request_bytes, 1024);
        }
    }

    #[test]
    fn only_a_directory_of_its_own_is_removed() {
        let named = tempfile::tempdir().unwrap();
        drop(Scratch::new(Some(named.path().to_owned())).unwrap());
        assert!(named.path().exists());
        let own = Scratch::new(None).unwrap();
        let path = own.path.clone();
        std::fs::write(path.join("f"), "x").unwrap();
        drop(own);
        assert!(!path.exists());
    }
}
