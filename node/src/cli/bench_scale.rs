//! Flags of `trine bench scale`.
use std::path::PathBuf;

use clap::Args;

use crate::moment::seconds;

const EXAMPLES: &str = "Examples:
  trine bench scale --series 2000000 --restart                   20 minutes of a mid-sized Kubernetes cluster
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
    /// Pods that are replaced in five minutes, in percent.
    #[arg(long, value_name = "PERCENT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(0..=100))]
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
    /// Configuration key for the nodes, as `section.key=value`. May be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Measure this VictoriaMetrics binary in the place of Trine, with the same series and queries.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["days", "restart", "local", "set", "tenants"])]
    pub(crate) victoria_metrics: Option<PathBuf>,
    /// Keep data and logs of the servers in this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Print a JSON document.
    #[arg(long)]
    pub(crate) json: bool,
}
