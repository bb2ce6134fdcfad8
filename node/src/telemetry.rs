//! What this node says of itself: logs to the terminal, and, when asked to, its own metrics, logs and traces into the
//! cluster under the tenant [`TENANT`].
//!
//! The own ingest is capped, and never about itself: what it does is neither logged, counted nor traced.
mod capture;
mod logs;
pub(crate) mod metrics;
mod moved;
mod samples;
mod traces;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use capture::LogLine;
use tokio::sync::mpsc;
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};
use trine_api::admin::Admin;
use trine_api::{Api, Backend, Ingest, ShardPart};
use trine_cli::moment::now_ns;

use crate::config::{Config, TelemetryConfig};
use crate::error::Error;

/// Tenant of the nodes' own telemetry.
pub(crate) const TENANT: &str = trine_api::request::tenant::TENANT_OWN;
/// Lines of own log that are kept a second; more are dropped and counted.
const LINES_A_SECOND: usize = 100;
/// Number of samples after the start that are only a second apart, so that a new cluster shows a curve at once.
const EARLY_SAMPLES: u32 = 5;

/// Log lines of this process on their way into the cluster.
#[derive(Debug)]
pub(crate) struct Captured {
    lines: mpsc::Receiver<LogLine>,
}

static IS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Mutes openraft, which logs the requests that a stop cuts off as errors.
pub(crate) fn expect_stop() {
    IS_STOPPING.store(true, Relaxed);
}

/// Starts logging to the terminal, and captures what [`ingest`] will keep.
pub(crate) fn init(config: &TelemetryConfig) -> Result<Captured, Error> {
    // These libraries log each retry or request, and their callers report the failures.
    let quiet =
        ["object_store", "rmcp"].into_iter().filter(|name| !config.log.is_empty() && !config.log.contains(name));
    let quiet: String = quiet.flat_map(|name| [",", name, "=off"]).collect();
    let filter = EnvFilter::try_new(format!("{}{quiet}", moved::with_new_paths(&config.log)))
        .map_err(|e| Error::Config { key: "telemetry.log".into(), reason: format!(": {e}") })?;
    let stderr =
        std::io::stderr.with_filter(|event| !(IS_STOPPING.load(Relaxed) && event.target().starts_with("openraft")));
    let terminal = tracing_subscriber::fmt::layer().with_writer(stderr);
    let terminal =
        if config.log_format == "json" { terminal.json().boxed() } else { terminal.with_ansi(false).boxed() };
    let (tx, lines) = mpsc::channel(4 * LINES_A_SECOND);
    let capture = config.ingest_own.then(|| capture::layer(tx));
    tracing_subscriber::registry()
        .with(terminal.with_filter(filter))
        .with(capture)
        .try_init()
        .map_err(|e| Error::Config { key: "telemetry.log".into(), reason: format!(": {e}") })?;
    Ok(Captured { lines })
}

/// Ingests this node's own telemetry until it is aborted.
pub(crate) async fn ingest(backend: Backend, admin: Arc<dyn Admin>, api: Api, config: Config, mut own: Captured) {
    let node = config.node.name.clone();
    let interval = Duration::from_secs(config.telemetry.interval_s);
    let mut metric_ticks = tokio::time::interval(interval);
    let mut log_ticks = tokio::time::interval(Duration::from_secs(1));
    for ticks in [&mut metric_ticks, &mut log_ticks] {
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    }
    let mut early_samples = 0..EARLY_SAMPLES;
    loop {
        tokio::select! {
            _ = metric_ticks.tick() => {
                if backend.health.ready().is_err() {
                    metric_ticks.reset_after(Duration::from_millis(200));
                    continue;
                }
                if early_samples.next().is_some() {
                    metric_ticks.reset_after(Duration::from_secs(1));
                }
                let check = traces::SelfCheck::begin(&node);
                let families = check.step("collect metrics", || api.families());
                let metrics = samples::parts(&*backend.ingest, &node, now_ns() / 1_000_000, &families);
                let spans = check.finish(&backend, &*admin).await;
                write(&*backend.ingest, metrics).await;
                write(&*backend.ingest, spans).await;
            }
            _ = log_ticks.tick() => {
                if backend.health.ready().is_err() {
                    continue;
                }
                let mut lines = Vec::new();
                while lines.len() < LINES_A_SECOND
                    && let Ok(line) = own.lines.try_recv()
                {
                    lines.push(line);
                }
                write(&*backend.ingest, logs::parts(&*backend.ingest, &node, &lines)).await;
            }
        }
    }
}

async fn write(backend: &dyn Ingest, parts: Vec<ShardPart>) {
    // Lost own telemetry must not become telemetry: the node's health shows elsewhere.
    if !parts.is_empty() {
        drop(backend.write(parts, true).await);
    }
}
