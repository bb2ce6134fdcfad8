//! Flags of `trine bench scraping`.
use std::path::PathBuf;

use clap::Args;

use crate::moment::seconds;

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
    /// Time for which each server scrapes in each run.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = seconds)]
    pub(crate) duration: f64,
    /// Start a cluster of 1 or 3 nodes with this binary and measure it. May be repeated.
    #[arg(long, value_name = "NODES", default_values_t = [1, 3])]
    pub(crate) local: Vec<u16>,
    /// Configuration key for the nodes of --local, as `section.key=value`. May be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Also start this Prometheus binary and measure it with the same targets.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) prometheus: Option<PathBuf>,
    /// Directory for the data of the started servers, which is then kept [default: a temporary directory, removed at the end].
    #[arg(long)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Seed for the values of the samples.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}
