//! The same verbs for every noun: `add`, `list` and `remove`. A bare noun lists.
use std::ffi::OsString;

use clap::Command;

use super::place::Place;

const LIST_WORDS: [&str; 3] = ["list", "show", "ls"];

/// Commands that list without a verb. They are named, because `trine admin flush list` must not flush.
const LISTS: [&str; 21] = [
    "alerts",
    "status",
    "targets",
    "usage",
    "admin access",
    "admin audit",
    "admin blocks",
    "admin cardinality",
    "admin expiry",
    "admin healing",
    "admin jobs",
    "admin ledger",
    "admin memory",
    "admin operations",
    "admin queries",
    "admin settings",
    "admin spread",
    "admin status",
    "admin tenants",
    "admin tier",
    "admin upgrade",
];

/// Gives the verbs below a noun their aliases, on all levels.
pub(super) fn with_aliases(noun: Command) -> Command {
    let is_listing = lists_by_default(&noun);
    let noun = noun.mut_subcommands(|verb| {
        let name = verb.get_name().to_owned();
        let (shown, hidden): (&[&'static str], &[&'static str]) = match name.as_str() {
            "add" | "create" | "load" => (&["add", "create"], &[]),
            "list" | "show" => (&["list"], &["show", "ls"]),
            "remove" | "delete" | "expire" | "end" | "revoke" => (&["remove", "delete"], &["rm"]),
            // These bring data back, so `remove` would say the opposite.
            "undo" | "cancel" => (&["undo", "cancel"], &[]),
            _ => (&[], &[]),
        };
        let others = |words: &[&'static str]| Vec::from_iter(words.iter().copied().filter(|word| *word != name));
        let verb = with_aliases(verb).visible_aliases(others(shown)).aliases(others(hidden));
        if is_listing && LIST_WORDS.contains(&name.as_str()) {
            let about = verb.get_about().map(ToString::to_string).unwrap_or_default();
            return verb.about(format!("{about}. This is the default"));
        }
        verb
    });
    if is_listing { noun.subcommand_required(false) } else { noun }
}

/// Whether a command stands for its `list`. A bare `delete` is a verb without an object, and shows its help.
fn lists_by_default(command: &Command) -> bool {
    command.get_name() != "delete" && LIST_WORDS.iter().any(|word| command.find_subcommand(word).is_some())
}

/// Adds `list` to a bare noun, and takes it from a command that lists without it.
pub(super) fn with_list(trine: &Command, arguments: &[OsString]) -> Vec<OsString> {
    let place = Place::find(trine, arguments);
    let mut changed = arguments.to_vec();
    let wants_help = arguments.iter().any(|word| word == "--help" || word == "-h");
    match &place.word {
        None if lists_by_default(place.command) && !wants_help => changed.insert(place.end, "list".into()),
        Some((index, word)) if LIST_WORDS.contains(&word.as_str()) && LISTS.contains(&place.name().as_str()) => {
            changed.remove(*index);
            // `trine admin tier list enable` must not enable the tier.
            if Place::find(trine, &changed).path != place.path {
                return arguments.to_vec();
            }
        }
        _ => {}
    }
    changed
}
