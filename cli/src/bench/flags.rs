//! Flags of `trine bench`.
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use trine_protocol::text::size;

use crate::bench::scale::BenchScale;
use crate::bench::scraping::BenchScraping;
use crate::client::sign_in::SignIn;

#[derive(Debug, Args)]
#[command(after_help = BENCH_EXAMPLES)]
pub struct BenchCommand {
    #[command(subcommand)]
    pub(crate) kind: BenchKind,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BenchKind {
    #[command(flatten)]
    Writes(Box<BenchSignal>),
    /// Scrape node exporters, which this command serves on loopback.
    Scraping(Box<BenchScraping>),
    /// Simulate a Kubernetes cluster: many series, many days of logs and traces, and a restart.
    Scale(Box<BenchScale>),
}

/// Flags of a benchmark that writes to servers.
#[derive(Debug)]
pub(crate) struct BenchFlags {
    pub(crate) signal: BenchSignal,
}

const BENCH_EXAMPLES: &str = "Examples:
  trine bench metrics --local 1 --local 3  # one node, then three
  trine bench metrics --local 1 --prometheus /usr/bin/prometheus
  # steady traffic of 180 small requests a second, in three zones
  trine bench metrics --local 3 --zones --rate 180 --connections 48 \\
    --samples-per-request 100 --samples 540000 --queries 0
  trine bench scraping --prometheus /usr/bin/prometheus
  # a running cluster (add --pid to measure its CPU)
  trine bench logs --url http://n1:9090 --url http://n2:9090
  # any remote-write endpoint
  trine bench metrics --url http://p:9090/api/v1/write";

impl BenchFlags {
    pub(crate) fn traces(&self) -> Option<&BenchTraces> {
        if let BenchSignal::Traces(traces) = &self.signal { Some(traces) } else { None }
    }

    pub(crate) fn logs(&self) -> Option<&BenchLogs> {
        if let BenchSignal::Logs(logs) = &self.signal { Some(logs) } else { None }
    }

    pub(crate) fn target(&self) -> &BenchTarget {
        match &self.signal {
            BenchSignal::Metrics(m) => &m.target,
            BenchSignal::Logs(l) => &l.target,
            BenchSignal::Traces(t) => &t.target,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum BenchSignal {
    /// Write metrics by remote write 1.0.
    Metrics(BenchMetrics),
    /// Write logs by Loki's push API, in protobuf.
    Logs(BenchLogs),
    /// Write traces by OTLP over HTTP, in protobuf.
    Traces(BenchTraces),
}

#[derive(Debug, Args)]
pub(crate) struct BenchTarget {
    /// Base URL or endpoint of a server. Repeat the flag for each node of a cluster.
    #[arg(long)]
    pub(crate) url: Vec<String>,
    /// Process id of the server at --url, to measure its CPU and memory. Repeatable.
    #[arg(long)]
    pub(crate) pid: Vec<u32>,
    /// Data directory of the server at --url, to measure its size on disk. Repeatable.
    #[arg(long)]
    pub(crate) server_data_dir: Vec<PathBuf>,
    /// Start and measure so many nodes of this binary: 1, or 3 to 24. Repeatable.
    #[arg(long, value_name = "NODES")]
    pub(crate) local: Vec<u16>,
    /// Spread the nodes of --local over three zones.
    #[arg(long, requires = "local")]
    pub(crate) zones: bool,
    /// Live setting for the cluster of --local, such as `zones.traffic=least`. Repeatable.
    #[arg(long, value_name = "NAME=VALUE", requires = "local", value_parser = name_and_value)]
    pub(crate) setting: Vec<(String, String)>,
    /// Configuration key for the nodes of --local, as `section.key=value`. Repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Also measure this Prometheus binary with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) prometheus: Option<PathBuf>,
    /// Also measure this VictoriaMetrics binary (single node) with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) victoria_metrics: Option<PathBuf>,
    /// Directory that keeps the started servers' data [default: a temporary directory, removed at the end].
    #[arg(long)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Measurements of each started server. The servers take turns.
    #[arg(long, default_value_t = 1)]
    pub(crate) repeat: u32,
    /// Seed for the generated data.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Number of connections that share the load.
    #[arg(long, default_value_t = 8)]
    pub(crate) connections: usize,
    /// Requests a second of all connections together, evenly spaced [default: as fast as the server answers]. A
    /// connection waits for each answer, so use at least a fifth as many connections.
    #[arg(long, value_name = "REQUESTS", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Time of the newest sample, log line or span, as Unix time in ms [default: now].
    #[arg(long)]
    pub(crate) end_ms: Option<i64>,
    /// Seconds that the generated lines and traces cover.
    #[arg(long, default_value_t = 3600)]
    pub(crate) span_s: u64,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchMetrics {
    #[command(flatten)]
    pub(crate) target: BenchTarget,
    /// Number of simulated hosts.
    #[arg(long, default_value_t = 100)]
    pub(crate) hosts: u32,
    /// Series per host.
    #[arg(long, default_value_t = 100)]
    pub(crate) series: u32,
    /// Seconds between two samples of a series.
    #[arg(long, default_value_t = 15)]
    pub(crate) interval_s: u32,
    /// Total number of samples, rounded up so that all series have the same number.
    #[arg(long, default_value_t = 10_000_000)]
    pub(crate) samples: u64,
    /// Samples per request.
    #[arg(long, default_value_t = 5_000)]
    pub(crate) samples_per_request: u64,
    /// Runs of each benchmark query after the writes. 0 runs none.
    #[arg(long, default_value_t = 15)]
    pub(crate) queries: u32,
}

#[derive(Debug, Args)]
pub(crate) struct BenchLogs {
    #[command(flatten)]
    pub(crate) target: BenchTarget,
    /// Total number of log lines.
    #[arg(long, default_value_t = 5_000_000)]
    pub(crate) lines: u64,
    /// Number of log streams.
    #[arg(long, default_value_t = 200)]
    pub(crate) streams: u32,
    /// Size of each request's lines, in bytes or with a unit such as KiB.
    #[arg(long, default_value_t = 1 << 20, value_parser = size::parse)]
    pub(crate) request_bytes: u64,
    /// Runs of each benchmark query after the writes. 0 runs none. The queries run over the
    /// sealed lines, and then over a twentieth more that are not sealed. The delay of a tail is measured, too.
    #[arg(long, default_value_t = 0)]
    pub(crate) queries: u32,
    /// Also measure this Loki binary with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) loki: Option<PathBuf>,
    /// Also measure this VictoriaLogs binary (single node) with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) victoria_logs: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct BenchTraces {
    #[command(flatten)]
    pub(crate) target: BenchTarget,
    /// Total number of spans.
    #[arg(long, default_value_t = 1_000_000)]
    pub(crate) spans: u64,
    /// Spans per request, rounded up to whole traces.
    #[arg(long, default_value_t = 2_000)]
    pub(crate) spans_per_request: u64,
    /// Runs of each benchmark query after the writes. 0 runs none.
    #[arg(long, default_value_t = 0)]
    pub(crate) queries: u32,
    /// Fill each span up to this number of attributes, at most 20. Its resource has 10 more.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=20))]
    pub(crate) attributes: u8,
    /// Compress the requests with gzip.
    #[arg(long)]
    pub(crate) gzip: bool,
    /// Also measure this Tempo binary with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) tempo: Option<PathBuf>,
    /// Also measure this VictoriaTraces binary (single node) with the same requests.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) victoria_traces: Option<PathBuf>,
    /// Measure the nodes of --local with metrics from traces `off`, `on`, or both as `off,on` [default: their settings].
    #[arg(long, value_enum, value_delimiter = ',', value_name = "STATE")]
    pub(crate) metrics_from_traces: Vec<Switch>,
    /// Also time searches in the first cluster of --local with and without so many times their data before their range.
    #[arg(long, value_name = "TIMES", requires_all = ["local", "queries"], value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) history: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Switch {
    Off,
    On,
}

fn name_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as zones.traffic=least")?;
    Ok((name.to_owned(), value.to_owned()))
}
