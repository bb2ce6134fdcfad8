//! `docs/cli.md`, made from the definitions of the command line.
use std::collections::BTreeMap;
use std::fmt::Display;

use clap::{Arg, Command, CommandFactory};
use trine_cli::CONNECTION;

use super::Cli;
use crate::document::Page;

/// A command that shares so many flags with an earlier one links to it.
const LINKED_FLAGS_MIN: usize = 3;
/// Begins a default that the help text gives in words.
const DEFAULT: &str = " [default: ";

/// Text as a sentence: clap takes the full stop off.
fn sentence(text: &str) -> String {
    let text = text.trim_end();
    if text.ends_with(['.', '?', '!']) { text.to_owned() } else { format!("{text}.") }
}

/// An argument as an item of a list: how it is written, its environment variable, its help, its default.
fn item(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_else(|| panic!("{arg} has no help")).to_string();
    let in_words = help.trim_end_matches('.').strip_suffix(']').and_then(|help| help.rsplit_once(DEFAULT));
    let (help, default) = in_words.unwrap_or((&help, ""));
    let variable = arg.get_env().map_or(String::new(), |name| format!(", `{}`", name.display()));
    let mut item = format!("- `{arg}`{variable}: {}", sentence(help));
    let mut add = |title: &str, text: &str| item.extend((!text.is_empty()).then(|| format!(" {title}: {text}.")));
    if arg.get_action().takes_values() {
        let possible = arg.get_possible_values();
        add("Values", &listed(possible.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name())));
        if !arg.is_hide_default_value_set() {
            add("Default", &listed(arg.get_default_values().iter().map(|value| value.display())));
        }
    }
    add("Default", default);
    if arg.is_required_set() && !arg.is_positional() { item + " Required." } else { item }
}

fn listed(names: impl Iterator<Item = impl Display>) -> String {
    names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

fn is_connection(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(CONNECTION)
}

/// The page, which has each set of flags and each paragraph once.
#[derive(Default)]
struct Reference {
    page: Page,
    /// Items and paragraphs that the page has, with the command that has them.
    written: BTreeMap<String, String>,
}

impl Reference {
    /// Adds the sections of a command and of the commands below it.
    fn add(&mut self, command: &Command, path: &str) {
        self.page.line(format_args!("\n## `{path}`\n"));
        let about = command.get_long_about().or(command.get_about());
        self.page.line(sentence(&about.unwrap_or_else(|| panic!("{path} says nothing of itself")).to_string()));
        let aliases = listed(command.get_visible_aliases());
        if !aliases.is_empty() {
            self.page.line(format_args!("Aliases: {aliases}."));
        }
        self.add_arguments(command, path);
        let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        for paragraph in after.split_terminator("\n\n") {
            match (self.written.insert(paragraph.to_owned(), path.to_owned()), paragraph.strip_prefix("Examples:\n  "))
            {
                (Some(_), _) => {}
                (None, Some(examples)) => self.page.block(examples.replace("\n  ", "\n")),
                (None, None) => self.page.line(format_args!("\n{paragraph}")),
            }
        }
        for below in command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help") {
            self.add(below, &format!("{path} {}", below.get_name()));
        }
    }

    fn add_arguments(&mut self, command: &Command, path: &str) {
        let is_own = |arg: &&Arg| {
            !arg.is_hide_set() && !is_connection(arg) && !matches!(arg.get_long(), Some("help" | "version"))
        };
        let own: Vec<&Arg> = command.get_arguments().filter(is_own).collect();
        let mut repeated: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for arg in &own {
            let first = self.written.entry(item(arg)).or_insert_with(|| path.to_owned());
            repeated.entry(first.clone()).or_default().extend(arg.get_long());
        }
        repeated.retain(|first, names| first != path && names.len() >= LINKED_FLAGS_MIN);
        let unless_linked = |arg: &Arg| match arg.get_long() {
            Some(name) if repeated.values().any(|names| names.contains(&name)) => None,
            Some("json") => Some("- `--json`".to_owned()),
            _ => Some(item(arg)),
        };
        let mut items: Vec<String> = own.into_iter().filter_map(unless_linked).collect();
        for (first, names) in repeated {
            let flags = listed(names.iter().map(|name| format!("--{name}")));
            items.push(format!("- {flags}: see [`{first}`](#{}).", first.replace(' ', "-")));
        }
        if !items.is_empty() {
            self.page.line(format_args!("\n{}", items.join("\n")));
        }
    }
}

#[test]
fn the_page_says_what_the_definitions_say() {
    let mut trine = Cli::command();
    trine.build();
    let common = trine.find_subcommand("tail").unwrap().get_arguments().filter(|arg| is_connection(arg));
    let has_tenant =
        |command: &Command| command.get_arguments().any(|arg| is_connection(arg) && arg.get_id() == "tenant");
    let with_tenant = trine.get_subcommands().filter(|top| has_tenant(top) || top.get_subcommands().any(has_tenant));
    let mut reference = Reference::default();
    reference.page.line(format_args!(
        "# Command line\n\n\
         `trine COMMAND --help` shows the same texts, from which `.ci/fix` generates this page.\n\n\
         ## Common verbs\n\n\
         `add`, `list` and `remove` work for rules, silences, tokens, demotions, keep rules and drop rules. `create` is the same as\n\
         `add`, and `delete` the same as `remove`. A bare noun lists: `trine silence` is `trine silence list`.\n\
         `undo` and `cancel` both take back a change or a deletion that still waits.\n\n\
         ## Common flags\n\nCommands that ask a node take these flags or variables:\n\n{}\n\n\
         This `--tenant` and its variable apply to {}.\n\
         `--json` prints JSON instead of text. `--since 1h` is the same as `--start -1h`.\n\
         A share is a percentage, such as `5%`. The flags for an old system begin with `--from-`, for which `--old-` works, too.\n\
         The exit status is 0 for success, 1 for a failure, and 2 for a wrong command line.",
        common.map(item).collect::<Vec<_>>().join("\n"),
        listed(with_tenant.map(Command::get_name)),
    ));
    reference.add(&trine, "trine");
    reference.page.check("cli.md");
}
