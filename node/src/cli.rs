//! The command line.
#[cfg(test)]
mod document;
#[cfg(test)]
mod tree_tests;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use trine_actors::meta::Setting;
use trine_cli::NodeAddress;
use trine_cli::admin::backups::BackupFlags;
use trine_cli::admin::{AdminFlags, StatusFlags};
use trine_cli::bench::BenchCommand;
use trine_cli::compare::CompareFlags;
use trine_cli::completions::{CandidatesFlags, CompletionsFlags};
use trine_cli::delete::DeleteFlags;
use trine_cli::demo::DemoFlags;
use trine_cli::drop_rules::DropFlags;
use trine_cli::explain::ExplainFlags;
use trine_cli::export::ExportFlags;
use trine_cli::grafana::GrafanaFlags;
use trine_cli::import::ImportFlags;
use trine_cli::inspect::InspectFlags;
use trine_cli::keep::KeepFlags;
use trine_cli::login::{LoginFlags, WhoamiFlags};
use trine_cli::man::ManFlags;
use trine_cli::query::QueryFlags;
use trine_cli::rules::RulesFlags;
use trine_cli::rules::alerts::AlertsFlags;
use trine_cli::silence::SilenceFlags;
use trine_cli::tail::TailFlags;
use trine_cli::targets::TargetsFlags;
use trine_cli::tree::{self, Tree};
use trine_cli::usage::UsageFlags;

use crate::command::check::CheckFlags;
use crate::command::dev::DevFlags;
use crate::config::flags::NodeFlags;

/// Metrics, logs and traces in one replicated binary.
#[derive(Debug, Parser)]
#[command(name = "trine", version, after_help = EXAMPLES, with_tree())]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses a command line by the rules of [`tree`].
    pub(crate) fn read(arguments: &[OsString]) -> Result<Self, clap::Error> {
        check_since(arguments)?;
        let settings = Vec::from_iter(Setting::every().map(Setting::name));
        let mut matches = tree::parse(Self::command(), arguments, &settings)?;
        Self::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut Self::command()))
    }
}

/// Refuses `--since 3600`. The flag is an alias of `--start`, whose parser would read Unix time.
fn check_since(arguments: &[OsString]) -> Result<(), clap::Error> {
    let mut values = arguments.iter().enumerate().filter_map(|(index, word)| match word.to_str()? {
        "--since" => arguments.get(index + 1)?.to_str(),
        word => word.strip_prefix("--since="),
    });
    values.find(|value| value.parse::<f64>().is_ok()).map_or(Ok(()), |number| {
        let text = format!("--since {number} needs a unit, as in 90s or 1h; use --start for Unix time\n");
        Err(clap::Error::raw(ErrorKind::InvalidValue, text))
    })
}

const EXAMPLES: &str = "Examples:
  trine dev --demo                     # a local cluster with sample data
  trine node --config trine.toml       # one node of a cluster
  trine agent --url http://trine:9090  # send the logs of this host
  trine status                         # nodes, shards and disks
  trine query promql up --since 1h     # plot the last hour";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one node of a cluster.
    Node(Box<NodeFlags>),
    /// Collect the logs, metrics and traces of this host. Sends them exactly once.
    Agent(Box<trine_agent::Flags>),
    /// Run three nodes on this machine, to try Trine out.
    Dev(DevFlags),
    /// Send the telemetry of a simulated shop to a cluster.
    Demo(DemoFlags),
    /// Show nodes, shards, leaders, lag and disk. Short for `trine admin status`.
    Status {
        #[command(flatten)]
        flags: StatusFlags,
        #[command(flatten)]
        node: NodeAddress,
    },
    /// Show and manage the state of a cluster.
    Admin(AdminFlags),
    /// Back a cluster up, verify the backups, and restore one.
    Backup(BackupFlags),
    /// Query a cluster from the terminal.
    Query(Box<QueryFlags>),
    /// Rank what has changed in spans, logs and metrics.
    Explain(Box<ExplainFlags>),
    /// Show log lines as they arrive.
    Tail(Box<TailFlags>),
    /// List a cluster's scraped and dropped targets.
    Targets(TargetsFlags),
    /// List the firing and pending alerts.
    Alerts(AlertsFlags),
    /// Load, list and test recording and alerting rules.
    Rules(RulesFlags),
    /// Silence alerts in the Alertmanagers of a cluster.
    Silence(SilenceFlags),
    /// Show bytes and readers by metric, stream and operation.
    Usage(Box<UsageFlags>),
    /// Keep important traces beyond their retention.
    Keep(Box<KeepFlags>),
    /// Drop series or log lines on arrival.
    Drop(Box<DropFlags>),
    /// Delete metrics, logs or traces.
    Delete(Box<DeleteFlags>),
    /// Show the contents of a node's data file.
    Inspect(InspectFlags),
    /// Export metrics, logs and traces to files or to a receiver.
    Export(Box<ExportFlags>),
    /// Import from Prometheus, Mimir, Thanos, Loki, Tempo or an export.
    Import(Box<ImportFlags>),
    /// Compare an old system with Trine on your dashboards and rules.
    Compare(Box<CompareFlags>),
    /// Give Grafana data sources, links and dashboards for a cluster.
    Grafana(Box<GrafanaFlags>),
    /// Sign in with your company's account. Later commands use the login, unless they have a token.
    Login(LoginFlags),
    /// End the login of `trine login`.
    Logout(LoginFlags),
    /// Show your identity and your rights.
    Whoami(WhoamiFlags),
    /// Check a configuration, rule files, or a running cluster.
    Check(CheckFlags),
    /// Measure a server's throughput, CPU, memory and disk space.
    Bench(BenchCommand),
    /// Print a shell script that completes commands. It also completes flags, tenants, metrics and nodes.
    Completions(CompletionsFlags),
    /// Print the candidates for the last word of a command line. The scripts of `trine completions` call this.
    #[command(hide = true)]
    ShellCandidates(CandidatesFlags),
    /// Let Helm set the size of a StatefulSet again after `kubectl scale`. A Job of the chart calls this.
    #[command(hide = true)]
    FreeReplicas {
        /// Name of the StatefulSet, in the namespace of this pod.
        stateful_set: String,
    },
    /// Write the manual pages of all commands.
    Man(ManFlags),
    /// Print the release of this program. `trine admin upgrade` shows those of the nodes.
    Version,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_says_what_trine_is_and_flags_go_together() {
        let help = Cli::command().render_long_help().to_string();
        assert!(help.starts_with("Metrics, logs and traces in one replicated binary"), "{help}");
        let cli = Cli::try_parse_from(["trine", "dev", "--memory-bytes", "256MiB"]).unwrap();
        assert!(matches!(cli.command, Command::Dev(DevFlags { memory_bytes: Some(0x1000_0000), .. })), "{cli:?}");
        let refused = Cli::try_parse_from(["trine", "admin", "recover-metadata", "--data-dir", "d", "--take-older"]);
        assert!(refused.is_err(), "it belongs to --from");
        let refused = Cli::try_parse_from(["trine", "admin", "configure-node", "n1"]).unwrap_err().to_string();
        assert!(refused.contains("--zone") && refused.contains("--weight"), "{refused}");
        let both = ["trine", "admin", "configure-node", "n1", "--zone", "b", "--weight", "200"];
        assert!(Cli::try_parse_from(both).is_ok());
    }

    #[test]
    fn each_visible_command_has_a_page_with_its_examples() {
        let dir = tempfile::tempdir().unwrap();
        trine_cli::man::run(&ManFlags { dir: dir.path().join("man1") }, Cli::command()).unwrap();
        let page = |name: &str| std::fs::read_to_string(dir.path().join("man1").join(name));
        assert!(page("trine.1").unwrap().contains("trine\\-dev(1)"));
        let traceql = page("trine-query-traceql.1").unwrap();
        assert!(traceql.contains(".SH EXAMPLES\n.nf\n\\&  trine query traceql \\(aq{ status"), "{traceql}");
        assert!(page("trine-silence-expire.1").unwrap().contains(".SH ALIASES\nremove, delete\n"));
        assert!(page("trine-shell-candidates.1").is_err() && page("trine-help.1").is_err());
    }

    fn check_help(command: &mut clap::Command) {
        let help = command.render_long_help().to_string();
        assert!(!help.contains("docs/"), "users of the binary have no such folder: {help}");
        let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        for example in after.lines().filter(|line| line.starts_with("  ")) {
            assert!(example.chars().count() <= 80, "a terminal of 80 columns breaks {example}");
        }
        for below in command.get_subcommands_mut().filter(|below| !below.is_hide_set() && below.get_name() != "help") {
            assert!(help.contains(&format!("\n  {} ", below.get_name())), "{below} is not in {help}");
            check_help(below);
        }
    }

    #[test]
    fn each_help_lists_its_commands_and_has_examples_that_fit() {
        let mut trine = Cli::command();
        trine.build();
        check_help(&mut trine);
        let help = Cli::try_parse_from(["trine", "admin", "ledger", "--help"]).unwrap_err().to_string();
        let (own, connection) = help.split_once("Connection:").unwrap();
        assert!(own.contains("--verify") && connection.contains("--url") && !own.contains("--token-file"), "{help}");
    }

    #[test]
    fn older_forms_are_still_read() {
        for line in [
            "trine agent --config-file a.yml --check",
            "trine admin check",
            "trine admin export-metadata --out a",
            "trine admin rebalance --pause op-7",
            "trine rules check a.yml",
            "trine rules backtest a.yml --start -1d --format json",
            "trine query traceql {} --format json",
            "trine inspect block a --format json",
        ] {
            Cli::try_parse_from(line.split(' ')).expect(line);
        }
    }
}
