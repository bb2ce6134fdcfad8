//! The `trine` binary: configuration, boot and stop order, telemetry of itself, command line.
//!
//! Start at [`run`] for how a node boots and stops. This crate reads a node's file, flags and variables.
//! It composes the settings of the other crates, validates them once, and passes plain values down.
//!
//! ```text
//! cli command                     the list of all commands; `node`, `dev`, `check`, and the offline parts of `admin`
//! run                             boot and stop order
//! backend                         the cluster of `actors` behind the traits of `api`
//! telemetry audit                 a node's own metrics, logs and traces; the audit trail
//! config address size             trine.toml, variables and flags; the forms of their values
//! tls                             certificates
//! allocator memory descriptors    limits of the process
//! data_lock error document        one node for each data directory; errors; generated pages
//! ```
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
mod memory;
mod run;
mod size;
mod telemetry;
mod tls;

use clap::CommandFactory;
use trine_cli::admin::AdminFlags;
use trine_cli::{moment, out};

use crate::cli::{Cli, Command};
use crate::error::Error;

/// Exit status when the reader of the output has left: what a shell shows for a program that SIGPIPE has ended.
const READER_GONE: u8 = 141;
/// Exit status for a wrong command line.
const USAGE: u8 = 2;

fn main() -> std::process::ExitCode {
    // For HTTP clients without settings of their own. Nobody else has chosen before.
    #[expect(deprecated, reason = "servers of every age must agree on an exchange of keys")]
    let provider = rustls::crypto::ring::default_provider();
    drop(provider.install_default());
    let cli = Cli::read(&trine_agent::arguments(std::env::args_os().collect())).unwrap_or_else(|error| error.exit());
    match run_command(cli.command) {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(Error::Command(trine_cli::Error::ReaderGone) | Error::Agent(trine_agent::Error::ReaderGone)) => {
            READER_GONE.into()
        }
        Err(error) => {
            // Nowhere is left to say so if this fails too.
            drop(out::note(format_args!("error: {}", error::chain(&error))));
            let is_usage = matches!(error, Error::Command(trine_cli::Error::Usage(_)));
            if is_usage { USAGE.into() } else { std::process::ExitCode::FAILURE }
        }
    }
}

fn run_command(command: Command) -> Result<(), Error> {
    match command {
        Command::Node(flags) => {
            allocator::settle();
            command::node::run(&flags)?;
        }
        Command::Agent(flags) => {
            allocator::settle();
            trine_agent::main(*flags).map_err(Error::Agent)?;
        }
        Command::Dev(flags) => command::dev::run(flags)?,
        Command::Demo(flags) => trine_cli::demo::run(&flags)?,
        Command::Admin(flags) => trine_cli::admin::run(flags, &command::admin::Files)?,
        Command::Status { flags, node } => {
            trine_cli::admin::run(AdminFlags::status(node, flags), &command::admin::Files)?
        }
        Command::Silence(flags) => trine_cli::silence::run(flags)?,
        Command::Usage(flags) => trine_cli::usage::run(&flags)?,
        Command::Keep(flags) => trine_cli::keep::run(&flags)?,
        Command::Drop(flags) => trine_cli::drop_rules::run(&flags)?,
        Command::Delete(flags) => trine_cli::delete::run(&flags)?,
        Command::Backup(flags) => trine_cli::admin::backups::run(flags)?,
        Command::Query(flags) => trine_cli::query::run(&flags)?,
        Command::Explain(flags) => trine_cli::explain::run(&flags)?,
        Command::Tail(flags) => trine_cli::tail::run(&flags)?,
        Command::Targets(flags) => trine_cli::targets::run(&flags)?,
        Command::Alerts(flags) => trine_cli::rules::alerts::run(&flags)?,
        Command::Rules(flags) => trine_cli::rules::run(&flags)?,
        Command::Inspect(flags) => trine_cli::inspect::run(&flags)?,
        Command::Export(flags) => trine_cli::export::run(&flags)?,
        Command::Import(flags) => trine_cli::import::run(&flags)?,
        Command::Compare(flags) => trine_cli::compare::run(&flags)?,
        Command::Grafana(flags) => trine_cli::grafana::run(&flags)?,
        Command::Login(flags) => trine_cli::login::login(&flags)?,
        Command::Logout(flags) => trine_cli::login::logout(&flags)?,
        Command::Whoami(flags) => trine_cli::login::whoami(&flags)?,
        Command::Check(flags) => command::check::run(flags)?,
        Command::Bench(flags) => trine_cli::bench::run(flags)?,
        Command::Completions(flags) => trine_cli::completions::script(&flags)?,
        Command::ShellCandidates(flags) => trine_cli::completions::candidates(&flags, Cli::command())?,
        Command::FreeReplicas { stateful_set } => trine_cli::free_replicas::run(&stateful_set)?,
        Command::Man(flags) => trine_cli::man::run(&flags, Cli::command())?,
        Command::Version => out::print(Cli::command().render_version())?,
    }
    Ok(())
}
