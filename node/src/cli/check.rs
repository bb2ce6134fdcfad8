//! Flags of `trine check`.
use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct CheckFlags {
    #[command(subcommand)]
    pub(crate) what: CheckWhat,
}

const CONFIG_EXAMPLES: &str = "Examples:
  trine check config /etc/prometheus/prometheus.yml
  trine check config --syntax-only prometheus.yml    without the files that exist only on the server
  trine check config /etc/trine/trine.toml           a node's own file, and the prometheus.yml that it names

Exit status: 0 if everything in the file works with Trine, 1 if the file has an error or a job that Trine cannot run.";

#[derive(Debug, Subcommand)]
pub(crate) enum CheckWhat {
    /// Check a trine.toml, or a prometheus.yml and its rule files. Starts no node.
    #[command(after_help = CONFIG_EXAMPLES)]
    Config {
        /// Configuration file of Trine or of Prometheus.
        file: PathBuf,
        /// Ignore missing files, such as certificates and passwords.
        #[arg(long)]
        syntax_only: bool,
    },
}
