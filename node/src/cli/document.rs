//! `docs/cli.md`, made from the definitions of the command line.
use clap::{Arg, Command, CommandFactory};

use super::Cli;
use crate::document::{Page, cell};

/// Begins a default that the help text gives in words.
const DEFAULT: &str = " [default: ";

/// Text as a sentence: clap takes the full stop off.
fn sentence(text: &str) -> String {
    let text = text.trim_end();
    if text.ends_with(['.', '?', '!']) { text.to_owned() } else { format!("{text}.") }
}

/// Row of an argument's table: how it is written, its default, its environment variable, its help.
fn row(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_else(|| panic!("{arg} has no help")).to_string();
    let in_words = help.trim_end_matches('.').strip_suffix(']').and_then(|help| help.rsplit_once(DEFAULT));
    let (help, mut default) = in_words.unwrap_or((&help, ""));
    let mut help = sentence(help);
    let values: Vec<String> = arg.get_default_values().iter().map(|value| format!("`{}`", value.display())).collect();
    let values = values.join(", ");
    if arg.get_action().takes_values() {
        if !values.is_empty() {
            default = &values;
        }
        let possible: Vec<String> = arg.get_possible_values().iter().map(|v| format!("`{}`", v.get_name())).collect();
        if !possible.is_empty() {
            help.push_str(&format!(" Values: {}.", possible.join(", ")));
        }
    }
    let variable = arg.get_env().map_or(String::new(), |name| format!("`{}`", name.display()));
    format!("| `{}` | {} | {variable} | {} |", cell(&arg.to_string()), cell(default), cell(&help))
}

/// Adds the text behind the arguments: examples as they are, anything else as paragraphs.
fn add_after_help(page: &mut Page, text: &str) {
    for paragraph in text.trim_end().split("\n\n") {
        if paragraph.lines().any(|line| line.starts_with("  ")) {
            page.block(paragraph);
        } else {
            page.line(format_args!("\n{paragraph}"));
        }
    }
}

/// Adds the sections of a command and of the commands below it. `above` is the text behind the arguments of the command
/// above, which is not repeated.
fn add(page: &mut Page, command: &mut Command, path: &str, above: &str) {
    page.line(format_args!("\n## `{path}`\n"));
    let about = command.get_long_about().or(command.get_about());
    page.line(sentence(&about.unwrap_or_else(|| panic!("{path} says nothing of itself")).to_string()));
    let usage = command.render_usage().to_string();
    page.block(usage.trim_start_matches("Usage:").trim());
    let is_own = |arg: &&Arg| !arg.is_hide_set() && !matches!(arg.get_id().as_str(), "help" | "version");
    let rows: Vec<String> = command.get_arguments().filter(is_own).map(row).collect();
    if !rows.is_empty() {
        page.line("\n| argument | default | environment | meaning |\n|---|---|---|---|");
        page.line(rows.join("\n"));
    }
    let after = command.get_after_long_help().or(command.get_after_help()).map(ToString::to_string).unwrap_or_default();
    if !after.is_empty() && after != above {
        add_after_help(page, &after);
    }
    for below in command.get_subcommands_mut().filter(|below| !below.is_hide_set() && below.get_name() != "help") {
        let path = format!("{path} {}", below.get_name());
        add(page, below, &path, &after);
    }
}

#[test]
fn the_page_says_what_the_definitions_say() {
    let mut page = Page::default();
    page.line(
        "# Command line\n\n\
         `trine COMMAND --help` shows the same texts. `trine --version` prints the version.\n\
         `.ci/fix` makes this page from `node/src/cli.rs` and the flags of each command.",
    );
    let mut trine = Cli::command();
    trine.build();
    add(&mut page, &mut trine, "trine", "");
    page.check("cli.md");
}
