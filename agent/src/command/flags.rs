//! Flags of `trine agent` and `trine agent status`.
use clap::{Args, Subcommand};

use crate::config::Options;

const EXAMPLES: &str = "Examples:
  trine agent --url http://trine:9090         the logs of this node's pods, or else the journal and Docker's containers
  trine agent --url https://n1:9090,https://n2:9090 --tenant team-a --token-file /etc/trine/token
  trine agent --url http://trine:9090 --otlp-grpc 0.0.0.0:4317 --scrape-config-file scrape.yaml
  trine agent -config.file=/etc/promtail/config.yml          Promtail's file and flags, as they are
  trine agent --config-file config.yml --check               errors in a file, with their lines
  trine agent --config-file config.yml --stdin --dry-run --inspect < app.log
  trine agent status                          each source with its position, delay, last error and losses

SIGHUP reads the files again. A file with an error changes nothing. SIGTERM stops the agent, and the next start sends
the data that is left in the outbox.";

const STATUS_EXAMPLES: &str = "Examples:
  trine agent status
  trine agent status --address 127.0.0.1:3101       the port of Promtail's Helm chart
  trine agent status --json | jq .losses";

/// Collect the logs, metrics and traces of this host, and send them exactly once.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Flags {
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    #[command(flatten)]
    pub(super) options: Options,
    /// Check the flags and files, and start nothing.
    #[arg(long, conflicts_with_all = ["stdin", "dry_run"])]
    pub(super) check: bool,
    /// Read the standard input instead of the jobs' sources, with the stages and static labels of the first job.
    #[arg(long)]
    pub(super) stdin: bool,
    /// Print the lines instead of sending them. Positions and outboxes stay untouched.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Print the changes that each stage makes to each line.
    #[arg(long, requires_all = ["stdin", "dry_run"])]
    pub(super) inspect: bool,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show each source of a running agent with its position, delay, last error and losses.
    Status(StatusFlags),
}

#[derive(Debug, Args)]
#[command(after_help = STATUS_EXAMPLES)]
pub(super) struct StatusFlags {
    /// Address of the agent.
    #[arg(long, env = "TRINE_AGENT_ADDRESS", value_name = "URL", default_value = "http://127.0.0.1:9080")]
    pub(super) address: String,
    /// Print the answer of `/status` instead of tables.
    #[arg(long)]
    pub(super) json: bool,
}
