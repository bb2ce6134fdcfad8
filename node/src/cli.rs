//! The command line.
#[cfg(test)]
mod document;

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Parser, Subcommand};
use trine_cli::admin::AdminFlags;
use trine_cli::admin::backups::BackupFlags;
use trine_cli::bench::BenchCommand;
use trine_cli::completions::{CandidatesFlags, CompletionsFlags};
use trine_cli::demo::DemoFlags;
use trine_cli::export::ExportFlags;
use trine_cli::grafana::GrafanaFlags;
use trine_cli::import::ImportFlags;
use trine_cli::inspect::InspectFlags;
use trine_cli::man::ManFlags;
use trine_cli::query::QueryFlags;
use trine_cli::rules::RulesFlags;
use trine_cli::tail::TailFlags;
use trine_cli::targets::TargetsFlags;

use crate::command::check::CheckFlags;
use crate::command::dev::DevFlags;
use crate::config::flags::NodeFlags;

/// Metrics, logs and traces in one replicated binary.
#[derive(Debug, Parser)]
#[command(name = "trine", version, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses a command line. The error for an unknown command names the commands that start Trine.
    pub(crate) fn read(arguments: &[OsString]) -> Result<Self, clap::Error> {
        Self::try_parse_from(arguments).map_err(|mut error| {
            let unknown = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
            let is_first = unknown.is_some_and(|word| arguments.get(1).is_some_and(|first| *first == *word));
            if error.kind() == ErrorKind::InvalidSubcommand && is_first {
                let tips =
                    ["`trine dev` starts a cluster on this machine", "`trine node` starts one node of a cluster"];
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips.map(Into::into).to_vec()));
            }
            error
        })
    }
}

const EXAMPLES: &str = "Examples:
  trine dev                                   three nodes on this machine, with their data under ./data
  trine dev --demo                            the same with the data of a simulated shop
  trine node --config /etc/trine/trine.toml   one node of a cluster
  trine node --node-name n1 --bootstrap-expect 1 --data-dir /var/lib/trine
  trine agent --url http://trine:9090         send the logs of this host, or of its pods
  trine admin status --watch                  nodes, shards, leaders, lag and disk
  trine admin flush                           write all data in memory to block files now
  trine admin healing                         damage that was found, and the state of its repair
  trine admin ledger --verify                 count all stored data again and compare it with the ledger
  trine admin blocks                          block files by time window
  trine admin cardinality --tenant team-a     metrics and labels with the most series
  trine admin demotions                       labels that are removed from incoming samples
  trine admin spread                          log streams that are spread over several shards
  trine backup create --to /mnt/backup --every 15m   back up now, and then every 15 minutes
  trine query promql 'rate(up[5m])' --start -1h   plot an expression over the last hour
  trine query traceql '{ status = error }'    traces with a failed span
  trine tail '{app=\"shop\"}'                   log lines as they arrive
  trine targets --health down                 scrape targets that fail, with their errors
  trine rules test tests.yml                  run unit tests of rules
  trine inspect block FILE                    contents of a block file
  trine export --start -1d --output day.om    samples as OpenMetrics text
  trine import ./snapshot                     the history of a Prometheus, or the files of an export
  trine grafana --dir provisioning            data sources, links and dashboards for Grafana
  trine check config prometheus.yml           errors in a configuration of Prometheus
  trine bench metrics --local 1               measure the throughput of one node on this machine";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one node of a cluster.
    Node(Box<NodeFlags>),
    /// Collect the logs, metrics and traces of this host, and send them exactly once.
    Agent(Box<trine_agent::Flags>),
    /// Run three nodes on this machine, to try Trine out.
    Dev(DevFlags),
    /// Send the metrics, logs and traces of a simulated shop to a cluster.
    Demo(DemoFlags),
    /// Show and manage the state of a cluster.
    Admin(AdminFlags),
    /// Back a cluster up, verify the backups, and restore one.
    Backup(BackupFlags),
    /// Query a cluster from the terminal.
    Query(Box<QueryFlags>),
    /// Show log lines as they arrive.
    Tail(Box<TailFlags>),
    /// List the targets that a cluster scrapes, and those that it has dropped.
    Targets(TargetsFlags),
    /// Check and test recording and alerting rules.
    Rules(RulesFlags),
    /// Show the contents of a node's data file.
    Inspect(InspectFlags),
    /// Export metrics, logs and traces to files or to a receiver.
    Export(Box<ExportFlags>),
    /// Import the files of an export, or the blocks of a Prometheus.
    Import(ImportFlags),
    /// Give Grafana data sources, links and dashboards for a running cluster.
    Grafana(Box<GrafanaFlags>),
    /// Check files of Prometheus before Trine uses them.
    Check(CheckFlags),
    /// Measure a server's throughput, its use of CPU and memory, and the size of its data on disk.
    Bench(BenchCommand),
    /// Print a script that completes commands, flags, and the names of tenants, metrics and nodes in a shell.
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
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn an_unknown_command_names_those_that_start_trine() {
        let error = |words: &[&str]| Cli::read(&words.iter().map(OsString::from).collect::<Vec<_>>()).unwrap_err();
        let serve = error(&["trine", "serve"]);
        let text = serve.to_string();
        assert!(text.contains("`trine dev`") && text.contains("`trine node`") && serve.exit_code() == 2, "{text}");
        assert!(!error(&["trine", "admin", "serve"]).to_string().contains("trine dev"));
    }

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
        assert!(page("trine-shell-candidates.1").is_err() && page("trine-help.1").is_err());
    }
}
