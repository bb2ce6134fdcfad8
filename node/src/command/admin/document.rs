//! `docs/settings.md`, made from the table that gives `trine admin settings` its descriptions.
use trine_actors::meta::{Setting, SettingsChange};
use trine_cli::admin::{Offline, SettingReference};

use super::Files;
use crate::backend::own_bound;
use crate::config::Config;
use crate::document::{Page, cell};

const INTRODUCTION: &str = "# Settings of the cluster

The cluster stores these settings itself, and a change applies on every node within 5 s. The keys of a node's file have
[their own reference](config.md). `.ci/fix` generates this page from `actors/src/meta/settings`.

```sh
trine admin settings retention --describe
trine admin settings get retention.logs --tenant team-a
trine admin settings set retention.logs=14d --tenant team-a
```

A value without `--tenant` applies to every tenant that lacks its own. The value `default` removes a tenant's own.
Durations have the units `s`, `m`, `h`, `d`, `w` and `y`, so `13m` is 13 minutes. Lists have commas.
`trine admin settings` lists a limit only once it is set, and `trine admin limits` lists all of them. While some limits are `off`, a
bound of the node applies. The column *default* has that bound for a node with the default configuration.";

/// Title, the starts of the names, and a paragraph.
const SECTIONS: [(&str, &[&str], &str); 13] = [
    (
        "Retention",
        &["retention."],
        "A new cluster takes its first values from `storage.retention_s` and `retention.tenants_s` of the nodes' files.\n\
         Limits by size stay in [each node's file](config.md#retention).",
    ),
    ("Replicas", &["replication_factor"], "A new cluster takes its first value from `cluster.replication_factor`."),
    ("Access", &["access."], "A new cluster takes its first value from `access.first_mode`."),
    (
        "Balancing",
        &["balance."],
        "The cluster moves replicas by itself, to even out the nodes and to replace dead ones.",
    ),
    ("Splits", &["split."], "The cluster splits a shard by itself once it is too large or too busy."),
    (
        "Cost of replication",
        &["write.", "zones."],
        "[Sizing](operations/sizing.md#traffic-between-zones) explains both.",
    ),
    ("Tier", &["tier."], "These settings apply once `trine admin tier enable` has run."),
    ("Remote write", &["remote_write."], "The receivers are in the section `remote_write` of prometheus.yml."),
    ("Queries", &["query.", "mcp."], "These settings apply to metrics, logs and traces alike."),
    ("Limits for metrics", &["metrics."], "The names behind the prefix are Mimir's."),
    ("Limits and settings for logs", &["logs."], "Most names behind the prefix are Loki's."),
    ("Limits for traces", &["traces."], "The names behind the prefix follow Tempo's."),
    ("Metrics from traces", &["metrics_generator."], "The names are those of Tempo's overrides."),
];

fn row(reference: &SettingReference) -> String {
    let SettingReference { name, meaning, effect, form, default, per_tenant, .. } = reference;
    let setting = Setting::from_name(name).unwrap();
    let bound = own_bound(setting, &Config::default().api_config(), 0);
    let bound = bound.map(|bound| format!(", with a bound of `{}`", setting.text(bound))).unwrap_or_default();
    let per_tenant = if *per_tenant { "yes" } else { "no" };
    // A long list must be able to wrap.
    let default = default.replace(',', "`, `");
    format!("| `{name}` | `{default}`{bound} | {} | {per_tenant} | {meaning}. | {} |", cell(form), cell(effect))
}

#[test]
fn the_page_says_what_the_table_says() {
    let mut left = Files.settings();
    let mut page = Page::default();
    page.line(INTRODUCTION);
    for (title, starts, about) in SECTIONS {
        page.line(format_args!("\n## {title}\n\n{about}\n"));
        page.line("| setting | default | form | per tenant | meaning | effect |\n|---|---|---|---|---|---|");
        for reference in left.extract_if(.., |one| starts.iter().any(|start| one.name.starts_with(start))) {
            assert!(
                SettingsChange::parse(None, [(reference.name, reference.default.as_str())]).is_ok(),
                "{reference:?}"
            );
            page.line(row(&reference));
        }
    }
    assert!(left.is_empty(), "these settings have no section: {left:?}");
    page.check("settings.md");
}
