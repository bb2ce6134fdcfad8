//! `docs/metrics.md`, made from the tables of metrics.
use trine_api::metrics::{Definition, Label, definitions};

use super::{METRICS, backups, expiry, generator, healing, rules, scraping};
use crate::document::{Page, cell};

/// Beginning of the names that Trine chose itself.
const OWN: &str = "trine_";

fn label((name, values): &Label) -> String {
    if values.is_empty() { format!("`{name}`") } else { format!("`{name}`: {values}") }
}

fn table<'d>(page: &mut Page, definitions: impl Iterator<Item = &'d Definition>) {
    page.line("\n| name | type | labels | meaning |\n|---|---|---|---|");
    for Definition { name, kind, labels, help } in definitions {
        let labels = labels.iter().map(label).collect::<Vec<_>>().join("; ");
        page.line(format_args!("| `{name}` | {} | {labels} | {} |", kind.as_str(), cell(help)));
    }
}

#[test]
fn the_page_says_what_the_tables_say() {
    let mut all: Vec<Definition> = definitions()
        .chain(METRICS.iter().map(|metric| metric.definition))
        .chain(rules::METRICS.iter().chain(scraping::METRICS).chain(generator::METRICS).map(|metric| metric.definition))
        .chain(backups::METRICS.iter().chain(healing::METRICS).map(|metric| metric.definition))
        .chain(super::tier::METRICS.iter().map(|metric| metric.definition))
        .chain(super::jobs::METRICS.iter().map(|metric| metric.definition))
        .chain(expiry::METRICS.iter().map(|metric| metric.definition))
        .collect();
    all.sort_by_key(|definition| definition.name);
    assert!(all.windows(2).all(|pair| pair[0].name != pair[1].name), "a name is in the tables twice");
    for Definition { name, help, .. } in &all {
        let is_sentence =
            help.starts_with(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit()) && help.ends_with('.');
        assert!(is_sentence, "the help text of {name} is no sentence: {help:?}");
    }
    let mut page = Page::default();
    page.line(
        "# Metrics\n\n\
         Each node serves these metrics at `/metrics`, in the text format of Prometheus. Counters begin at 0 when the node \
         starts.\n\
         `.ci/fix` makes this page from the tables in `api/src/metrics.rs` and `node/src/telemetry/metrics.rs`.",
    );
    table(&mut page, all.iter().filter(|definition| definition.name.starts_with(OWN)));
    page.line(
        "\n## Names of Prometheus, Loki, Tempo and Mimir\n\n\
         Dashboards that watch the old stack find these metrics under their old names. A tenant appears with its first data. \
         The tenants\n\
         beyond the first 4096 share one series, whose tenant is empty.",
    );
    table(&mut page, all.iter().filter(|definition| !definition.name.starts_with(OWN)));
    page.check("metrics.md");
}
