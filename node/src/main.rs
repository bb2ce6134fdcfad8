//! The `trine` binary: configuration, boot and stop order, telemetry of itself, command line.
//!
//! Start at [`run`] for how a node boots and stops. Only this crate and the agent read files, flags and the
//! environment. It composes the settings of the other crates, validates them once, and passes plain values down.
mod address;
mod allocator;
mod audit;
mod backend;
mod cli;
mod command;
mod config;
mod data_lock;
mod descriptors;
#[cfg(test)]
mod document;
mod error;
mod listener;
mod memory;
mod moment;
mod run;
mod size;
mod stop;
mod telemetry;
mod tls;

use std::io::Write;

use crate::cli::{Cli, Command};
use crate::error::Error;

/// Exit status when the reader of the output has left: what a shell shows for a program that SIGPIPE has ended.
const READER_GONE: u8 = 141;

fn main() -> std::process::ExitCode {
    // For HTTP clients without settings of their own. Nobody else has chosen before.
    #[expect(deprecated, reason = "servers of every age must agree on an exchange of keys")]
    let provider = rustls::crypto::ring::default_provider();
    drop(provider.install_default());
    let cli = Cli::read(&trine_agent::arguments(std::env::args_os().collect())).unwrap_or_else(|error| error.exit());
    let result = match cli.command {
        Command::Node(flags) => {
            allocator::settle();
            command::node::run(&flags)
        }
        Command::Agent(flags) => {
            allocator::settle();
            trine_agent::main(*flags).map_err(Error::Agent)
        }
        Command::Dev(flags) => command::dev::run(flags),
        Command::Demo(flags) => command::demo::run(&flags),
        Command::Admin(flags) => command::admin::run(flags),
        Command::Backup(flags) => command::admin::backup::run(flags),
        Command::Query(flags) => command::query::run(&flags),
        Command::Tail(flags) => command::tail::run(&flags),
        Command::Targets(flags) => command::targets::run(&flags),
        Command::Rules(flags) => command::rules::run(&flags),
        Command::Inspect(flags) => command::inspect::run(&flags),
        Command::Export(flags) => command::export::run(&flags),
        Command::Import(flags) => command::import::run(&flags),
        Command::Grafana(flags) => command::grafana::run(&flags),
        Command::Check(flags) => command::check::run(&flags),
        Command::Bench(flags) => command::bench::run(flags),
        Command::Completions(flags) => command::completions::script(&flags),
        Command::ShellCandidates(flags) => command::completions::candidates(&flags),
        Command::FreeReplicas { stateful_set } => command::free_replicas::run(&stateful_set),
        Command::Man(flags) => command::man::run(&flags),
    };
    match result {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(Error::ReaderGone | Error::Agent(trine_agent::Error::ReaderGone)) => READER_GONE.into(),
        Err(error) => {
            // Nowhere is left to say so if this fails too.
            drop(writeln!(std::io::stderr(), "error: {}", error::chain(&error)));
            std::process::ExitCode::FAILURE
        }
    }
}
