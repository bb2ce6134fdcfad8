//! Hints for a word that is no command. Users paste a hint, so none leads to a deletion that they have not typed.
use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use trine_query::go::yaml::nearest;

use super::place::Place;

/// Commands that one error proposes.
const PROPOSALS_MAX: usize = 4;
/// Shortest word that stands for the commands that begin with it.
const PREFIX_CHARS_MIN: usize = 3;

/// Commands that delete or end something. They are never proposed, and neither are those below them.
const HARMFUL: &str = "delete drop remove remove-node expire end revoke stop forget unpin give-up confirm-time \
                       confirm-size recover-metadata recover-shard";

const ENDINGS: &str = "remove delete rm end expire revoke unset reset";

/// Words of other tools and of everyday speech: the command before them, the words, and the tips.
/// The rows without a command apply behind `trine` and `trine admin`.
const WORDS: &[(&str, &str, &[&str])] = &[
    (
        "",
        "log logs loki search grep follow",
        &["`trine query logql` searches log lines", "`trine tail` shows them as they arrive"],
    ),
    (
        "",
        "metric metrics series prometheus plot graph",
        &["`trine query promql` queries metrics", "`trine admin cardinality` counts their series"],
    ),
    ("", "trace traces span spans tempo", &["`trine query traceql` searches traces, and draws one by its id"]),
    (
        "",
        "serve server start run up init ui web",
        &["`trine dev` starts a cluster on this machine", "`trine node` starts one node of a cluster"],
    ),
    ("", "nodes shard shards health info ps top disk", &["`trine status` shows nodes, shards and disks"]),
    (
        "",
        "retention retain ttl",
        &[
            "`trine admin settings retention` shows retention.metrics, retention.logs and retention.traces",
            "`trine admin settings set` changes them",
        ],
    ),
    (
        "",
        "replica replicas replication",
        &["`trine admin settings get replication_factor` shows the number of replicas"],
    ),
    (
        "",
        "config configuration configure",
        &["`trine admin settings` shows the settings of the cluster", "`trine check config` checks a file"],
    ),
    ("", "validate lint", &["`trine check config` checks a configuration", "`trine check rules` checks rule files"]),
    ("", "quota quotas overrides", &["`trine admin limits` shows the limits of tenants"]),
    ("", "user users login auth key keys", &["`trine admin token` lists the tokens of clients"]),
    ("", "scrape scraping", &["`trine targets` lists the scraped targets"]),
    ("", "snapshot snapshots", &["`trine backup create` backs the cluster up"]),
    ("", "dashboard dashboards", &["`trine grafana` gives Grafana data sources and dashboards"]),
    ("", "remove rm decommission", &["`trine admin drain NODE` empties a node, which you can then stop"]),
    ("", "mute", &["`trine silence add` silences alerts"]),
    ("", "migrate", &["`trine import` copies the data of an old system"]),
    ("", "cost costs size", &["`trine usage` shows the bytes of each metric, stream and operation"]),
    ("query", "log logs", &["`trine query logql` searches log lines"]),
    ("query", "metric metrics", &["`trine query promql` queries metrics"]),
    ("query", "trace traces span spans", &["`trine query traceql` searches traces"]),
    ("delete", ENDINGS, &["`trine delete cancel ID` takes a deletion back"]),
    ("backup", ENDINGS, &["backups expire by their age; see --keep in `trine backup create --help`"]),
    ("admin settings", "add create", &["`trine admin settings set NAME=VALUE` changes a setting"]),
    (
        "admin settings",
        ENDINGS,
        &[
            "`trine admin settings undo ID` takes back a change that waits",
            "the value `default` ends a tenant's own value",
        ],
    ),
    ("admin limits", "add create", &["`trine admin limits set NAME=VALUE` sets a limit"]),
    ("admin limits", ENDINGS, &["`trine admin limits set NAME=off` ends a limit"]),
    ("admin spread", "add create", &["`trine admin spread set STREAM --slots 8` spreads a stream"]),
    ("admin spread", ENDINGS, &["`trine admin spread set STREAM --slots 1` ends a spread"]),
];

/// Puts the tips in place of the parser's own, which go by similar letters alone.
pub(super) fn with_tips(mut error: clap::Error, tips: Vec<String>) -> clap::Error {
    // A noun with an argument of its own takes a wrong verb for that, and then fails at the next word.
    let is_wrong_verb = error.kind() == ErrorKind::UnknownArgument
        && error.get(ContextKind::InvalidArg).is_some_and(|argument| !argument.to_string().starts_with('-'));
    if error.kind() == ErrorKind::InvalidSubcommand || is_wrong_verb && !tips.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips.into_iter().map(StyledStr::from).collect()));
    }
    error
}

/// The tips for the case that the place's word is no command. `settings` has the names of the cluster's settings.
pub(super) fn tips(place: &Place<'_>, settings: &[&str]) -> Vec<String> {
    let Some((_, word)) = &place.word else { return Vec::new() };
    if !place.command.has_subcommands() {
        return Vec::new();
    }
    let word = word.to_lowercase();
    let name = place.name();
    let is_top = matches!(name.as_str(), "" | "admin");
    let scope = if is_top { "" } else { name.as_str() };
    if let Some((.., tips)) = WORDS.iter().find(|(before, words, _)| *before == scope && has(words, &word)) {
        return tips.iter().map(|tip| (*tip).to_owned()).collect();
    }
    if is_top && settings.contains(&word.as_str()) {
        return vec![format!("`trine admin settings get {word}` shows this setting")];
    }

    // Users mix up the first two levels, so these search the whole tree. A noun searches only its own verbs.
    let mut known = Vec::new();
    if is_top {
        harmless(place.trine, "trine", &mut known);
    } else {
        harmless(place.command, &format!("trine {name}"), &mut known);
    }
    let same = named(&known, |name| name.trim_end_matches('s') == word.trim_end_matches('s'));
    let is_group = settings.iter().any(|setting| setting.split_once('.').is_some_and(|(group, _)| group == word));
    if same.is_empty() && is_top && is_group {
        return vec![format!("`trine admin settings {word}` shows these settings")];
    }
    let proposals = if same.is_empty() { similar(&known, &word) } else { same };
    if !proposals.is_empty() {
        return proposals.iter().map(|path| format!("did you mean `{path}`?")).collect();
    }
    if is_top {
        return vec!["`trine --help` and `trine admin --help` list the commands".to_owned()];
    }
    if name == "query" {
        return vec!["name the language before the query: promql, logql or traceql".to_owned()];
    }
    let has_verbs = ["add", "list", "remove"].iter().all(|verb| place.command.find_subcommand(verb).is_some());
    Vec::from_iter(has_verbs.then(|| "the usual verbs are add, list and remove".to_owned()))
}

fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|one| one == word)
}

/// A command that may be proposed, under one of its names.
struct Known<'c> {
    name: &'c str,
    /// The command as a user types it.
    path: String,
}

fn harmless<'c>(parent: &'c Command, path: &str, known: &mut Vec<Known<'c>>) {
    for command in parent.get_subcommands().filter(|below| !below.is_hide_set() && !has(HARMFUL, below.get_name())) {
        let names = command.get_name_and_visible_aliases();
        known.extend(names.into_iter().map(|name| Known { name, path: format!("{path} {name}") }));
        harmless(command, &format!("{path} {}", command.get_name()), known);
    }
}

/// The commands that a word may be a typo or the start of.
fn similar<'k>(known: &'k [Known<'_>], word: &str) -> Vec<&'k str> {
    let begun = named(known, |name| word.chars().count() >= PREFIX_CHARS_MIN && name.starts_with(word));
    // The tree has many names, so a third of wrong letters is another word already.
    let near = nearest(word, known.iter().map(|one| one.name)).filter(|(edits, _)| edits * 3 <= word.chars().count());
    match near {
        Some((_, near)) if begun.is_empty() => named(known, |name| name == near),
        _ => begun,
    }
}

/// The paths of the commands with a fitting name, those of the upper levels first.
fn named<'k>(known: &'k [Known<'_>], fits: impl Fn(&str) -> bool) -> Vec<&'k str> {
    let mut paths = Vec::from_iter(known.iter().filter(|one| fits(one.name)).map(|one| one.path.as_str()));
    paths.sort_by_key(|path| path.matches(' ').count());
    paths.truncate(PROPOSALS_MAX);
    paths
}
