//! `trine completions`: scripts for bash, zsh and fish, and the candidates that they ask for.
//!
//! A script passes the command line as text, and never evaluates it or a candidate. The scripts of `clap_complete` are
//! not used, because its script for bash inserts candidates unquoted, and any client may choose the name of a metric.
mod names;

use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use clap::{Arg, Args, Command, ValueEnum};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate, complete};
use trine_protocol::text::terminal::is_obeyed;

use self::names::{Kind, Source};
use super::out;
use super::words::Words;
use crate::error::Error;

const COMPLETIONS_EXAMPLES: &str = "Examples:
  source <(trine completions bash)  # in ~/.bashrc
  source <(trine completions zsh)   # in ~/.zshrc, after compinit
  trine completions fish | source   # in ~/.config/fish/config.fish

Names of tenants, metrics and nodes come from the cluster that --url or TRINE_URL names, if it answers within a \
second.";

#[derive(Debug, Args)]
#[command(after_help = COMPLETIONS_EXAMPLES)]
pub struct CompletionsFlags {
    /// Shell that reads the script.
    #[arg(value_enum)]
    pub(crate) shell: Shell,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Arguments with which the scripts of `trine completions` ask for candidates.
#[derive(Debug, Args)]
pub struct CandidatesFlags {
    /// Command line up to the cursor, as it was typed.
    pub(crate) line: String,
    /// End of the line that bash replaces. With it, the candidates are quoted for bash.
    pub(crate) bash_word: Option<String>,
}

pub fn script(flags: &CompletionsFlags) -> Result<(), Error> {
    out::print(match flags.shell {
        Shell::Bash => include_str!("completions/trine.bash"),
        Shell::Zsh => include_str!("completions/trine.zsh"),
        Shell::Fish => include_str!("completions/trine.fish"),
    })
}

/// Prints one candidate in each line. For zsh and fish, a tab and a description may follow.
pub fn candidates(flags: &CandidatesFlags, trine: Command) -> Result<(), Error> {
    let typed = Words::split(&flags.line);
    let mut trine = with_names(trine, &Arc::new(Source::of(&typed.words)));
    let arguments = typed.words.iter().map(OsString::from).collect();
    let here = std::env::current_dir().ok();
    let found = complete(&mut trine, arguments, typed.words.len() - 1, here.as_deref()).unwrap_or_default();
    let line = |candidate: &CompletionCandidate| {
        let value = candidate.get_value().to_str().filter(|value| !value.contains(is_obeyed))?;
        Some(match (&flags.bash_word, candidate.get_help()) {
            (Some(word), _) => format!("{word}{}\n", typed.quote.escape(value.strip_prefix(typed.last())?)),
            (None, Some(help)) => format!("{value}\t{}\n", first_sentence(&help.to_string())),
            (None, None) => format!("{value}\n"),
        })
    };
    out::print(found.iter().filter(|candidate| !candidate.is_hide_set()).filter_map(line).collect::<String>())
}

fn first_sentence(help: &str) -> &str {
    help.lines().next().and_then(|line| line.split(". ").next()).unwrap_or_default()
}

/// Lets the cluster complete each argument that takes one of its names.
fn with_names(command: Command, source: &Arc<Source>) -> Command {
    let with_completer = |arg: Arg| {
        let kind = match arg.get_value_names().and_then(<[_]>::first).map(|name| name.as_str()) {
            Some("TENANT") => Kind::Tenant,
            Some("NODE") => Kind::Node,
            Some("METRIC") => Kind::Metric,
            Some("EXPRESSION") => Kind::Expression,
            _ => return arg,
        };
        let source = source.clone();
        arg.add(ArgValueCompleter::new(move |typed: &OsStr| -> Vec<CompletionCandidate> {
            source.complete(kind, &typed.to_string_lossy()).into_iter().map(CompletionCandidate::new).collect()
        }))
    };
    command.mut_args(with_completer).mut_subcommands(|below| with_names(below, source))
}
