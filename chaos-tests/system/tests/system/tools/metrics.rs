//! `/metrics` of running nodes against `docs/metrics.md`, which is made from the tables in the code.
use std::collections::BTreeMap;

use trine_test_kit::Cluster;

/// Kind, labels with their values, and meaning of a family, as the page has them.
type Row = (String, BTreeMap<String, String>, String);

fn page() -> BTreeMap<String, Row> {
    let text = include_str!("../../../../../docs/metrics.md").replace("\\|", "¦");
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |"));
    let row = |row: &str| {
        let [name, kind, labels, help] = row.split(" | ").collect::<Vec<_>>().try_into().expect("four cells");
        let label = |label: &str| {
            let (name, values) = label.split_once(": ").unwrap_or((label, ""));
            (name.trim_matches('`').to_owned(), values.to_owned())
        };
        let labels = labels.split("; ").filter(|label| !label.is_empty()).map(label).collect();
        (name.trim_matches('`').to_owned(), (kind.to_owned(), labels, help.replace('¦', "|")))
    };
    rows.map(row).collect()
}

/// Families of a page in the text format: kind and help.
fn families(text: &str) -> BTreeMap<&str, (&str, &str)> {
    let comments = |kind| text.lines().filter_map(move |line| line.strip_prefix(kind)?.split_once(' '));
    let kinds: BTreeMap<&str, &str> = comments("# TYPE ").collect();
    comments("# HELP ").map(|(name, help)| (name, (kinds[name], help))).collect()
}

pub(crate) async fn nodes_serve_what_the_page_lists(cluster: &Cluster) {
    let page = page();
    let listed: BTreeMap<&str, (&str, &str)> =
        page.iter().map(|(name, (kind, _, help))| (name.as_str(), (kind.as_str(), help.as_str()))).collect();
    let mut samples = 0;
    for node in &cluster.nodes {
        let text = node.http.get("/metrics", &[]).await.text();
        assert_eq!(families(&text), listed);
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let name = line.split(['{', ' ']).next().unwrap_or_default();
            let labels =
                line.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}')).map_or("", |(labels, _)| labels);
            let of_family = &page[name].1;
            let served: BTreeMap<&str, &str> = labels.split(',').filter_map(|pair| pair.split_once('=')).collect();
            assert!(served.keys().copied().eq(of_family.keys().map(String::as_str)), "{line}");
            for (label, value) in served {
                let values = &of_family[label];
                let is_listed = values.is_empty() || values.split(", ").any(|v| v == value.trim_matches('"'));
                assert!(is_listed, "docs/metrics.md does not list this value: {line}");
            }
            samples += 1;
        }
    }
    assert!(samples > cluster.nodes.len() * page.len() / 2, "{samples} samples");
}
