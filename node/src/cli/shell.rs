//! Flags of the commands that fit Trine into a shell: `completions` and `man`.
use std::path::PathBuf;

use clap::{Args, ValueEnum};

const COMPLETIONS_EXAMPLES: &str = "Examples:
  source <(trine completions bash)      in ~/.bashrc
  source <(trine completions zsh)       in ~/.zshrc, after compinit
  trine completions fish | source       in ~/.config/fish/config.fish

Names of tenants, metrics and nodes come from the cluster that --url or TRINE_URL names, if it answers within a second.";

#[derive(Debug, Args)]
#[command(after_help = COMPLETIONS_EXAMPLES)]
pub(crate) struct CompletionsFlags {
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
pub(crate) struct CandidatesFlags {
    /// Command line up to the cursor, as it was typed.
    pub(crate) line: String,
    /// End of the line that bash replaces. With it, the candidates are quoted for bash.
    pub(crate) bash_word: Option<String>,
}

const MAN_EXAMPLES: &str = "Examples:
  trine man ~/.local/share/man/man1     then: man trine-query-promql";

#[derive(Debug, Args)]
#[command(after_help = MAN_EXAMPLES)]
pub(crate) struct ManFlags {
    /// Directory for the pages. Pages of the same names are replaced.
    pub(crate) dir: PathBuf,
}
