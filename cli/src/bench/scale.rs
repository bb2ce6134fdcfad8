//! `trine bench scale`: many series, many days and a restart, with the labels of Kubernetes.
//!
//! The times of the load are simulated. `docs/benchmarks/scale.md` has the method.
mod client;
mod pods;
mod questions;
mod report;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use futures::{StreamExt, TryStreamExt};
use indicatif::ProgressBar;

use self::client::Client;
use self::pods::{DAY_S, Fleet, SCRAPE_MS, SERIES_PER_POD};
use self::report::{Days, Report, Restart, Scrapes};
use super::load::Signal;
use super::local::Local;
use super::process::{cpu_seconds, peak_memory_bytes, resident_bytes, wait_idle};
use super::report::Machine;
use super::target::Target;
use super::with_scratch;
use crate::error::Error;
use crate::moment::{now_ms, seconds};
use crate::out;

/// Requests on their way at a time.
const REQUESTS_AT_ONCE: usize = 4;
/// Pods in one remote write. Prometheus sends 2,000 samples.
const PODS_PER_WRITE: usize = 10;
/// Pods in one push of log lines or spans.
const PODS_PER_PUSH: usize = 500;
/// The nodes keep so many days more than the load has.
const SPARE_DAYS: i64 = 30;
/// Compactions are over once none has begun or ended for so long. Leaders plan them every five seconds.
const COMPACTIONS_QUIET: Duration = Duration::from_secs(7);
/// Part of a core that a server may use without any work.
const REST_SHARE: f64 = 0.25;

const EXAMPLES: &str = "Examples:
  # 20 minutes of a mid-sized Kubernetes cluster
  trine bench scale --series 2000000 --restart
  trine bench scale --series 0 --days 90 --streams 11000 --resources 2000
  trine bench scale --series 200000 --victoria-metrics ./victoria-metrics";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct BenchScale {
    /// Active series. Each pod has 200, with 11 to 13 labels.
    #[arg(long, default_value_t = 200_000)]
    pub(crate) series: u32,
    /// Samples of each series. Their times are 15 s apart, and they are sent as fast as the server takes them.
    #[arg(long, default_value_t = 80, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) scrapes: u32,
    /// Percentage of pods replaced in five minutes.
    #[arg(long, value_name = "PERCENT", default_value = "1%", value_parser = churn)]
    pub(crate) churn: u32,
    /// Age of the newest sample. Blocks that are some hours old are compacted at once.
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = seconds)]
    pub(crate) ago: f64,
    /// Days of log lines and spans. All pods are replaced each day.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=3660))]
    pub(crate) days: u32,
    /// Log streams of each day, with two lines each.
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) streams: u32,
    /// Resources of spans of each day, with 16 traces each.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) resources: u32,
    /// Tenants. Each one gets the whole load, and the first one is asked.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) tenants: u32,
    /// Kill the nodes after the load, and start them again before the queries.
    #[arg(long)]
    pub(crate) restart: bool,
    /// Number of nodes, which this binary starts in a temporary directory.
    #[arg(long, value_name = "NODES", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub(crate) local: u16,
    /// Configuration key for the nodes, as `section.key=value`. Repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Measure this VictoriaMetrics binary instead of Trine, with the same series and queries.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["days", "restart", "local", "set", "tenants"])]
    pub(crate) victoria_metrics: Option<PathBuf>,
    /// Keep data and logs of the servers in this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Print a JSON document.
    #[arg(long)]
    pub(crate) json: bool,
}

fn churn(text: &str) -> Result<u32, &'static str> {
    crate::share::whole_percent(text)
        .ok()
        .filter(|percent| *percent <= 100)
        .ok_or("write a whole percentage up to 100%")
}

pub(super) fn run(flags: &BenchScale) -> Result<(), Error> {
    if flags.series < SERIES_PER_POD && flags.days == 0 {
        return Err(Error::Usage(format!(
            "there is nothing to send; give --days, or --series of {SERIES_PER_POD} or more"
        )));
    }
    let report = with_scratch(flags.data_dir.clone(), async |dir| start_and_measure(flags, dir).await)?;
    out::document(flags.json, &report, || report.table())?;
    match report.queries.iter().find(|query| query.problem.is_some()) {
        Some(query) => Err(Error::Bench(format!("the query for {} has no right answer", query.name))),
        None => Ok(()),
    }
}

async fn start_and_measure(flags: &BenchScale, dir: &Path) -> Result<Report, Error> {
    let (mut local, target) = match &flags.victoria_metrics {
        Some(program) => Local::victoria_metrics(dir, program).await?,
        None => {
            let retention = format!("storage.retention_s={}", (i64::from(flags.days) + SPARE_DAYS) * DAY_S);
            Local::trine(dir, flags.local, Signal::Metrics, &[&[retention], &flags.set[..]].concat()).await?
        }
    };
    let report = measure(flags, &mut local, target).await;
    local.stop_after(async { report }).await
}

async fn measure(flags: &BenchScale, local: &mut Local, mut target: Target) -> Result<Report, Error> {
    let client = Client::new(&target)?;
    let now_s = now_ms() / 1000;
    let end_ms = now_s * 1000 - (flags.ago * 1000.0) as i64;
    let mut fleet = Fleet::new(flags.series / SERIES_PER_POD);
    let days = match flags.days {
        0 => None,
        _ => Some(send_days(flags, &client, &target, now_s).await?),
    };
    let mut scrapes = match fleet.pods().is_empty() {
        true => None,
        false => Some(send_scrapes(flags, &client, &target, &mut fleet, end_ms).await?),
    };
    let mut peak_bytes = peak_memory_bytes(&target.pids)?;
    let mut questions = Vec::new();
    if let Some(scrapes) = &scrapes {
        questions.extend(questions::of_series(&fleet, flags.scrapes, end_ms, scrapes.refused_writes == 0));
    }
    questions.extend(days.iter().flat_map(|_| questions::of_days(flags, now_s)));
    let mut restart = None;
    if let (Local::Trine(peers), Some(first)) = (local, questions.first().filter(|_| flags.restart)) {
        let began = Instant::now();
        peers.kill_and_start().await?;
        target.pids = peers.pids();
        let ready_s = began.elapsed().as_secs_f64();
        // The first search of spans must find nothing in the cache.
        let answer_s = match scrapes {
            Some(_) => Some(questions::ask(&client, &target, first).await.map(|_| began.elapsed().as_secs_f64())?),
            None => None,
        };
        restart = Some(Restart { ready_s, answer_s });
        wait_for_seals(&target).await?;
    }
    let mut queries = Vec::new();
    for question in &questions {
        queries.push(questions::ask(&client, &target, question).await?);
    }
    let resident_bytes = resident_bytes(&target.pids)?;
    let cache_bytes = client.metric(r#"trine_node_memory_used_bytes{share="block_cache"}"#).await?;
    if let Some(scrapes) = scrapes.as_mut().filter(|_| client.is_trine) {
        client.flush().await?;
        wait_for_compactions(&client).await?;
        let of_days = days.as_ref().map_or(0.0, |days| days.block_bytes);
        let bytes = client.metric("trine_store_blocks_bytes").await? - of_days;
        scrapes.bytes_per_sample = Some(bytes / f64::from(flags.local.min(3)) / scrapes.samples as f64);
    }
    peak_bytes.extend(peak_memory_bytes(&target.pids)?);
    Ok(Report {
        machine: Machine::this(),
        server: target.name,
        peak_bytes: peak_bytes.into_iter().max().unwrap_or_default(),
        resident_bytes: resident_bytes.into_iter().max().unwrap_or_default(),
        cache_bytes,
        scrapes,
        days,
        restart,
        queries,
    })
}

async fn send_scrapes(
    flags: &BenchScale,
    client: &Client,
    target: &Target,
    fleet: &mut Fleet,
    end_ms: i64,
) -> Result<Scrapes, Error> {
    let bar = bar(flags.scrapes, "scrapes");
    let (cpu_before, seals_before) = (cpu_seconds(&target.pids)?, client.metric("trine_store_seals_total").await?);
    for scrape in 0..flags.scrapes {
        fleet.replace_pods(flags.churn, scrape);
        let time_ms = end_ms - i64::from(flags.scrapes - scrape) * SCRAPE_MS;
        let bodies = fleet.pods().chunks(PODS_PER_WRITE).map(|pods| fleet.write(pods, scrape, time_ms));
        send(client, flags.tenants, Signal::Metrics, bodies).await?;
        bar.inc(1);
    }
    bar.finish_and_clear();
    client.make_visible().await?;
    wait_for_seals(target).await?;
    let series = fleet.pods().len() as u64 * u64::from(SERIES_PER_POD) * u64::from(flags.tenants);
    let samples = series * u64::from(flags.scrapes);
    let cpu_s_per_million = (cpu_seconds(&target.pids)? - cpu_before) * 1e6 / samples as f64;
    let (refused_writes, first_refusal) = client.refusals();
    let writes =
        fleet.pods().len().div_ceil(PODS_PER_WRITE) as u64 * u64::from(flags.scrapes) * u64::from(flags.tenants);
    if let Some(refusal) = first_refusal.as_ref().filter(|_| refused_writes >= writes) {
        return Err(Error::Bench(format!("all writes were refused: {refusal}")));
    }
    Ok(Scrapes {
        series,
        samples,
        cpu_s_per_million,
        seals: client.metric("trine_store_seals_total").await? - seals_before,
        bytes_per_sample: None,
        repeated_writes: client.repeats(),
        refused_writes,
        first_refusal,
    })
}

async fn send_days(flags: &BenchScale, client: &Client, target: &Target, now_s: i64) -> Result<Days, Error> {
    // Like Loki and Tempo, Trine refuses queries over months by default.
    let length = format!("{}d", flags.days + 1);
    let limits = serde_json::json!({"logs.max_query_length": length, "traces.max_search_duration": length});
    target.change_settings(&client.http, limits).await?;
    let bar = bar(flags.days, "days");
    let cpu_before = cpu_seconds(&target.pids)?;
    for day in 0..flags.days {
        let start_s = now_s - i64::from(flags.days - day) * DAY_S;
        let pushes =
            |count: u32| (0..count).step_by(PODS_PER_PUSH).map(move |at| at..count.min(at + PODS_PER_PUSH as u32));
        let lines = pushes(flags.streams).map(|pods| pods::lines(day * flags.streams, pods, start_s));
        send(client, flags.tenants, Signal::Logs, lines).await?;
        let spans = pushes(flags.resources).map(|pods| Ok(pods::spans(day * flags.resources, pods, start_s)));
        send(client, flags.tenants, Signal::Traces, spans).await?;
        if let (_, Some(refusal)) = client.refusals() {
            return Err(Error::Bench(format!("day {day} was refused: {refusal}")));
        }
        client.flush().await?;
        bar.inc(1);
    }
    bar.finish_and_clear();
    wait_for_compactions(client).await?;
    Ok(Days {
        streams: u64::from(flags.days) * u64::from(flags.streams) * u64::from(flags.tenants),
        cpu_s: cpu_seconds(&target.pids)? - cpu_before,
        blocks: client.metric("trine_store_blocks").await?,
        block_bytes: client.metric("trine_store_blocks_bytes").await?,
    })
}

/// Sends each body to each tenant.
async fn send(
    client: &Client,
    tenants: u32,
    signal: Signal,
    bodies: impl Iterator<Item = Result<bytes::Bytes, Error>>,
) -> Result<(), Error> {
    let write = |body: Result<bytes::Bytes, Error>| async move {
        let body = body?;
        for tenant in 0..tenants {
            client.write(signal, tenant, body.clone()).await?;
        }
        Ok(())
    };
    futures::stream::iter(bodies).map(write).buffer_unordered(REQUESTS_AT_ONCE).try_collect().await
}

/// Waits until the servers are idle. One that stays busy is measured as it is.
async fn wait_for_seals(target: &Target) -> Result<(), Error> {
    wait_idle(&target.pids, &vec![REST_SHARE; target.pids.len()]).await.map(drop)
}

async fn wait_for_compactions(client: &Client) -> Result<(), Error> {
    let spinner = out::spinner("waiting for compactions");
    let (mut last, mut since) = (-1.0, Instant::now());
    let mut ticks = tokio::time::interval(Duration::from_millis(500));
    while since.elapsed() < COMPACTIONS_QUIET {
        ticks.tick().await;
        let done = client.metric("trine_store_compactions_total").await?;
        if done != last || client.metric("trine_store_compactions_pending").await? > 0.0 {
            (last, since) = (done, Instant::now());
        }
    }
    spinner.finish_and_clear();
    Ok(())
}

fn bar(len: u32, what: &'static str) -> ProgressBar {
    ProgressBar::new(len.into()).with_message(what).with_style(out::bar_style("{msg} {wide_bar} {pos} of {len}  {eta}"))
}
