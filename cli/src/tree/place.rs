//! The command that a line names, found before the line is parsed.
use std::ffi::OsString;

use clap::{Arg, Command};

pub(super) struct Place<'c> {
    pub(super) trine: &'c Command,
    pub(super) command: &'c Command,
    /// Names from `trine`, which is left out, down to the command.
    pub(super) path: Vec<&'c str>,
    /// Index of the argument behind the command's name.
    pub(super) end: usize,
    /// The first argument that is no command and belongs to no flag, with its index.
    pub(super) word: Option<(usize, String)>,
}

impl<'c> Place<'c> {
    pub(super) fn find(trine: &'c Command, arguments: &[OsString]) -> Self {
        let mut place = Self { trine, command: trine, path: Vec::new(), end: 1, word: None };
        let mut flags: Vec<&Arg> = Vec::new();
        let mut words = arguments.iter().map(|word| word.to_string_lossy()).enumerate().skip(1);
        while let Some((index, word)) = words.next() {
            if let Some(below) = place.command.find_subcommand(&*word) {
                // A bare noun takes the flags of its list.
                flags.extend(
                    std::iter::once(below).chain(below.find_subcommand("list")).flat_map(Command::get_arguments),
                );
                place.path.push(below.get_name());
                place.command = below;
                place.end = index + 1;
            } else if !word.starts_with('-') || word == "--" {
                place.word = Some((index, word.into_owned()));
                break;
            } else if let Some(name) = word.strip_prefix("--")
                && flags.iter().any(|flag| flag.get_long() == Some(name) && flag.get_action().takes_values())
            {
                words.next();
            }
        }
        place
    }

    /// The command as a user types it behind `trine`.
    pub(super) fn name(&self) -> String {
        self.path.join(" ")
    }
}
