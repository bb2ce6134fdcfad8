//! The help of `trine admin`, which lists its commands in groups.
use clap::Command;

const GROUPS: [(&str, &[&str]); 7] = [
    ("State", &["status", "queries", "jobs", "memory", "tenants", "cardinality", "ledger"]),
    ("Settings", &["settings", "expiry", "limits", "demotions", "spread"]),
    ("Access", &["token", "access", "audit"]),
    ("Nodes", &["maintenance", "activate", "may-stop", "configure-node", "drain", "remove-node", "upgrade"]),
    ("Shards", &["rebalance", "split", "operations"]),
    ("Storage", &["blocks", "flush", "tier", "scrub", "healing"]),
    ("Recovery", &["export-metadata", "recover-metadata", "recover-shard"]),
];

/// Gives `trine admin` its help. The list has the first sentence about each command.
pub fn with_groups(admin: Command) -> Command {
    let (heading, literal) = (admin.get_styles().get_header(), admin.get_styles().get_literal());
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        template += &format!("\n{heading}{title}:{heading:#}\n");
        for command in names.iter().filter_map(|name| admin.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let summary = about.split(". ").next().unwrap_or_default();
            template += &format!("  {literal}{:<16}{literal:#}  {summary}\n", command.get_name());
        }
    }
    template += &format!("\n{heading}Connection and help:{heading:#}\n{{options}}");
    admin.help_template(template)
}
