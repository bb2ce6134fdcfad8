//! Node Exporter Full and the node exporter's rules, on recorded scrapes. `TRINE_LONG=1` removes every metric in turn.
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rand::SeedableRng;
use rand::seq::IteratorRandom;
use regex::Regex;
use serde_json::{Value, json};
use trine_query::fragment::Language;
use trine_query::usage;
use trine_store::index::Matcher;
use trine_test_kit::seed;

use super::data::{Data, Labels, counter, labels};
use super::stack::{Metrics, causes};
use crate::switching::source::assert_has;

const FULL: &str = "dashboards/node-exporter-full.json";
const RULES: [&str; 2] = ["rules/mixins/node-exporter-alerts.yaml", "rules/mixins/node-exporter-rules.yaml"];
/// It fills the three menus of the dashboard, and is in no panel.
const MENUS: &str = "node_uname_info";
/// Metrics that are always removed: in the menus, behind an `or`, and in healthy alerts.
const HIDDEN: [&str; 3] = [MENUS, "node_memory_Slab_bytes", "node_filesystem_readonly"];

/// The values of each series, one for each scrape.
type Scrapes = BTreeMap<Labels, Vec<f64>>;

/// A query of a panel or a rule, and the series that its selectors find.
struct Query<'a> {
    json: Value,
    series: BTreeSet<&'a Labels>,
}

fn scrapes(file: &Path) -> Scrapes {
    let pair = Regex::new(r#"(\w+)="([^"]*)""#).unwrap();
    let mut all = Scrapes::new();
    for line in std::fs::read_to_string(file).unwrap().lines().filter(|line| line.starts_with(char::is_alphabetic)) {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let name = series.split('{').next().unwrap();
        let mut set = labels(&[("__name__", name), ("job", "node"), ("instance", "host:9100")]);
        set.extend(pair.captures_iter(series).map(|found| (found[1].to_owned(), found[2].to_owned())));
        set.retain(|_, value| !value.is_empty());
        all.entry(set).or_default().push(value.parse().unwrap());
    }
    all
}

/// The scrapes end with the range. The first one repeats before them, so no counter is new.
fn data<'a>(series: impl Iterator<Item = (&'a Labels, &'a Vec<f64>)>, start_ms: i64, added: &[(&str, &str)]) -> Data {
    let mut data = Data::default();
    for (set, values) in series {
        let mut series = counter(&set.clone().into_iter().chain(labels(added)).collect(), start_ms, 1.0);
        let newest_first = values.iter().rev().chain(std::iter::repeat(&values[0]));
        series.samples.iter_mut().rev().zip(newest_first).for_each(|(sample, value)| sample.value = *value);
        data.series.push(series);
    }
    data
}

fn collect<'a>(json: &Value, scrapes: &'a Scrapes, queries: &mut Vec<Query<'a>>) {
    let Some(text) = json["expr"].as_str() else {
        let inner =
            json.as_array().into_iter().flatten().chain(json.as_object().into_iter().flat_map(|map| map.values()));
        return inner.for_each(|inner| collect(inner, scrapes, queries));
    };
    let text = text.replace("$job", "node").replace("$node", "host:9100").replace("$__rate_interval", "1m");
    let selectors = usage::selectors(Language::PromQl, &text);
    let is_found = |set: &&Labels| {
        let fits = |matcher: &Matcher| matcher.matches(set.get(&matcher.name).map_or("", String::as_str));
        selectors.iter().any(|selector| selector.matchers.iter().rev().all(fits))
    };
    queries.push(Query { json: json.clone(), series: scrapes.keys().filter(is_found).collect() });
}

#[tokio::test]
async fn each_lost_metric_and_an_external_label_are_named() {
    let Some(outside) = trine_samples::outside("data", "left out the comparison of the node exporter") else { return };
    let metrics = Metrics::start().await;
    let scrapes = scrapes(&outside.join("node_exporter.prom"));
    data(scrapes.iter(), metrics.start_ms, &[]).write_series(&metrics.old, "").await;
    std::os::unix::fs::symlink(outside.canonicalize().unwrap(), metrics.cluster.dir().join("outside")).unwrap();
    check_external_label(&metrics, &scrapes).await;

    let read = |name: &str| std::fs::read_to_string(outside.join(name)).unwrap();
    let full: Value = serde_json::from_str(&read(FULL)).unwrap();
    let (mut panels, mut rules) = (Vec::new(), Vec::new());
    collect(&full, &scrapes, &mut panels);
    RULES.iter().for_each(|name| collect(&serde_saphyr::from_str::<Value>(&read(name)).unwrap(), &scrapes, &mut rules));
    let found = panels.iter().chain(&rules).flat_map(|query| &query.series);
    let names: BTreeSet<&str> = found.map(|set| set["__name__"].as_str()).collect();
    assert!(names.len() > 100, "{names:?}");
    let count = if std::env::var_os("TRINE_LONG").is_some() { names.len() } else { 30 };
    let drawn = names.into_iter().sample(&mut rand::rngs::StdRng::seed_from_u64(seed()), count);
    for (number, name) in HIDDEN.into_iter().chain(drawn).enumerate() {
        // Other queries cannot show the loss, so they are left out. The first panel keeps the dashboard from being empty.
        let uses = |query: &&Query<'_>| query.series.iter().any(|set| set["__name__"] == name);
        let own_panels: Vec<_> =
            panels.iter().take(usize::from(name == MENUS)).chain(panels.iter().filter(uses)).collect();
        let own_rules: Vec<_> = rules.iter().filter(uses).collect();
        let is_kept = |set: &Labels| {
            let is_read = own_panels.iter().chain(&own_rules).any(|query| query.series.contains(set));
            set["__name__"] != name && (is_read || set["__name__"] == MENUS)
        };
        let tenant = format!("without-{number}");
        let kept = data(scrapes.iter().filter(|(set, _)| is_kept(set)), metrics.start_ms, &[]);
        kept.write_series(&metrics.cluster.http, &tenant).await;
        let [targets, own_rules] =
            [own_panels, own_rules].map(|own| own.iter().map(|query| query.json.clone()).collect::<Vec<_>>());
        assert!(targets.len() + own_rules.len() > 0, "{name}");
        for (flag, is_used, file) in [
            ("--dashboards", !targets.is_empty(), json!({"templating": full["templating"], "targets": targets})),
            ("--rules", !own_rules.is_empty(), json!({"groups": [{"name": "node", "rules": own_rules}]})),
        ] {
            if is_used {
                metrics.save("own.json", &file.to_string());
                let output = metrics.compare(&format!("{flag} own.json --tenant {tenant} --json"), 1).await;
                assert_eq!(causes(&output), [format!("Trine lacks the metric `{name}`")], "{output}");
            }
        }
    }
}

/// The mixin's dashboard has a menu for `cluster`, which is empty in the old system.
async fn check_external_label(metrics: &Metrics, scrapes: &Scrapes) {
    data(scrapes.iter(), metrics.start_ms, &[("cluster", "eu")]).write_series(&metrics.cluster.http, "").await;
    let [alerts, rules] = RULES;
    let flags =
        format!("--rules outside/{alerts} outside/{rules} --dashboards outside/dashboards/node-exporter-nodes.json");
    let table = metrics.compare(&flags, 1).await;
    println!("{table}");
    let head: Vec<_> = table.lines().take(3).collect();
    assert!(head[0].starts_with("Trine's series also have `cluster`, an external label"), "{table}");
    assert_eq!(head[1..], ["  --ignore-label cluster removes this difference", ""], "{table}");
    assert!(!table.contains("extrapolates"), "{table}");
    let table = metrics.compare(&format!("{flags} outside/{FULL} --ignore-label cluster"), 0).await;
    println!("{table}");
    assert_has(&table, &["variables have the same values", "0 different, 0 skipped"]);
}
