//! The help of `trine` and of `trine admin`, which list their commands in groups.
use clap::Command;

type Groups = [(&'static str, &'static [&'static str])];

const TRINE: &Groups = &[
    ("Run", &["dev", "demo", "node", "agent"]),
    ("Query", &["query", "tail", "explain"]),
    ("Alerts", &["alerts", "rules", "silence"]),
    ("Data", &["targets", "usage", "keep", "drop", "delete"]),
    ("Operate", &["status", "admin", "backup", "check", "inspect", "bench"]),
    ("Switch", &["import", "export", "compare", "grafana"]),
    ("Account", &["login", "logout", "whoami"]),
    ("Shell", &["completions", "man", "version"]),
];

const ADMIN: &Groups = &[
    ("State", &["status", "queries", "jobs", "memory", "tenants", "cardinality", "ledger"]),
    ("Settings", &["settings", "expiry", "limits", "demotions", "spread"]),
    ("Access", &["token", "grant", "logins", "access", "audit"]),
    ("Nodes", &["maintenance", "activate", "may-stop", "configure-node", "drain", "remove-node", "upgrade"]),
    ("Shards", &["rebalance", "split", "operations"]),
    ("Storage", &["blocks", "flush", "tier", "scrub", "healing"]),
    ("Recovery", &["export-metadata", "recover-metadata", "recover-shard"]),
];

pub(super) fn with_groups(trine: Command) -> Command {
    let below = |below: Command| match below.get_name() {
        "admin" => grouped(below, ADMIN, "Connection and help"),
        _ => below,
    };
    grouped(trine, TRINE, "Options").mut_subcommands(below)
}

/// The list has the first sentence about each command.
fn grouped(parent: Command, groups: &Groups, flags_title: &str) -> Command {
    let (heading, literal) = (parent.get_styles().get_header(), parent.get_styles().get_literal());
    let width = groups.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or(0);
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in groups {
        template += &format!("\n{heading}{title}:{heading:#}\n");
        for command in names.iter().filter_map(|name| parent.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let summary = about.split(". ").next().unwrap_or_default();
            template += &format!("  {literal}{:<width$}{literal:#}  {summary}\n", command.get_name());
        }
    }
    template += &format!("\n{heading}{flags_title}:{heading:#}\n{{options}}{{after-help}}");
    parent.help_template(template)
}
