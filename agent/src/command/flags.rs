//! Flags of `trine agent` and `trine agent status`.
use clap::{Args, Subcommand};

use crate::config::Options;

const EXAMPLES: &str = "Examples:
  # logs of pods, or else journal and Docker
  trine agent --url http://trine:9090
  trine agent --url https://n1:9090,https://n2:9090 --tenant team-a \\
    --token-file /etc/trine/token
  trine agent --url http://trine:9090 --otlp-grpc 0.0.0.0:4317 \\
    --scrape-config-file scrape.yaml
  # Promtail's file and flags, as they are
  trine agent -config.file=/etc/promtail/config.yml
  trine check agent --config config.yml
  trine agent --config config.yml --stdin --dry-run --inspect < app.log

SIGHUP reads the files again. A file with an error changes nothing. SIGTERM stops the agent, and the next start \
sends the rest of the outbox.";

const STATUS_EXAMPLES: &str = "Examples:
  trine agent status
  # the port of Promtail's Helm chart
  trine agent status --address 127.0.0.1:3101
  trine agent status --json | jq .losses";

/// Collect the logs, metrics and traces of this host, and send them exactly once.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Flags {
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    #[command(flatten)]
    pub(super) options: Options,
    /// Older form of `trine check agent`.
    #[arg(long, hide = true, conflicts_with_all = ["stdin", "dry_run"])]
    pub(super) check: bool,
    /// Read the standard input instead of the jobs' sources, with the stages and static labels of the first job.
    #[arg(long)]
    pub(super) stdin: bool,
    /// Print the lines instead of sending them. Positions and outboxes stay untouched.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Print each stage's changes to each line.
    #[arg(long, requires_all = ["stdin", "dry_run"])]
    pub(super) inspect: bool,
}

impl Flags {
    /// Flags that check the options and their files, and start nothing.
    pub fn checking(options: Options) -> Self {
        Self { command: None, options, check: true, stdin: false, dry_run: false, inspect: false }
    }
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
