//! Rules for the whole tree of commands: groups in the help, common verbs, and hints for unknown words.
//!
//! The rules go by the names of commands, so a new command gets them without a line of its own. They rename nothing.
mod groups;
mod hints;
mod place;
mod verbs;

use std::ffi::OsString;

use clap::{ArgMatches, Command};

use self::place::Place;

/// A trait, because the attribute `#[command(…)]` can only call methods.
pub trait Tree {
    /// Adds the aliases and the groups to the command `trine`.
    #[must_use]
    fn with_tree(self) -> Self;
}

impl Tree for Command {
    fn with_tree(self) -> Self {
        groups::with_groups(self.mut_subcommands(verbs::with_aliases))
    }
}

/// Parses a command line, in which `list` may be left out or added. `settings` has the names of the cluster's settings.
pub fn parse(trine: Command, arguments: &[OsString], settings: &[&str]) -> Result<ArgMatches, clap::Error> {
    let arguments = verbs::with_list(&trine, arguments);
    let tips = hints::tips(&Place::find(&trine, &arguments), settings);
    trine.try_get_matches_from(arguments).map_err(|error| hints::with_tips(error, tips))
}
