//! Public dashboards and rules show no difference in equal data. The data is made from their selectors.
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use trine_query::{logql, promql};

use super::data::{Data, Labels, counter, labels, lines};
use super::stack::{Stack, queries};

/// Labels by which the dashboards select and join. Each has the value `a`, unless a selector names another.
const SHARED: [&str; 9] =
    ["cluster", "namespace", "job", "instance", "node", "nodename", "pod", "container", "workload"];

static TIME: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$__\w+").unwrap());
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$\{\w+\}|\$\w+").unwrap());
static GROUP: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\(([^()|]*)[^()]*\)\??").unwrap());

/// Label sets that the selectors of the dashboards find.
#[derive(Default)]
struct Selected {
    series: BTreeSet<Labels>,
    streams: BTreeSet<Labels>,
}

fn each_object(json: &Value, visit: &mut impl FnMut(&Value)) {
    json.as_array().into_iter().flatten().for_each(|inner| each_object(inner, visit));
    if let Some(fields) = json.as_object() {
        visit(json);
        fields.values().for_each(|inner| each_object(inner, visit));
    }
}

/// A label that a simple matcher finds.
fn matching(name: &str, operator: &str, value: &str) -> Option<(String, String)> {
    let mut value =
        if operator == "=~" { format!("({value})").replace(".*", "").replace(".+", "a") } else { value.into() };
    while operator == "=~" && GROUP.is_match(&value) {
        value = GROUP.replace_all(&value, "$1").into_owned();
    }
    match (operator, value.is_empty()) {
        ("=" | "=~", false) => Some((name.into(), value)),
        ("!=", true) => Some((name.into(), "a".into())),
        _ => None,
    }
}

impl Selected {
    fn add(&mut self, query: &str) {
        let query = VARIABLE.replace_all(&TIME.replace_all(query, "5m"), "a").into_owned();
        for (log, _) in logql::parse(&query).iter().flat_map(|query| query.logs()) {
            let pairs = log.matchers.iter().filter_map(|one| matching(&one.name, one.op.as_str(), &one.value));
            self.streams.insert(pairs.collect());
        }
        let (query, label) =
            query.strip_prefix("label_values(").and_then(|rest| rest.rsplit_once(',')).unwrap_or((&query, "job"));
        each_object(&promql::parse_tree(query).unwrap_or_default(), &mut |node| {
            let mut all = labels(&SHARED.map(|name| (name, "a")));
            all.insert(label.trim().trim_end_matches(')').into(), "a".into());
            for matcher in node["matchers"].as_array().into_iter().flatten() {
                let [name, operator, value] = ["name", "type", "value"].map(|key| matcher[key].as_str().unwrap());
                all.extend(matching(name, operator, value));
            }
            self.series.extend(all.contains_key("__name__").then_some(all));
        });
    }

    fn read(folder: &Path) -> Self {
        let mut selected = Self::default();
        for entry in folder.read_dir().unwrap() {
            let json = serde_json::from_slice(&std::fs::read(entry.unwrap().path()).unwrap()).unwrap_or_default();
            each_object(&json, &mut |object| {
                ["expr", "query"].iter().filter_map(|key| object[key].as_str()).for_each(|query| selected.add(query));
            });
        }
        selected
    }

    fn data(&self, start_ms: i64) -> Data {
        let mut data = Data::default();
        for (number, series) in self.series.iter().enumerate() {
            let is_histogram = series["__name__"].ends_with("_bucket") && !series.contains_key("le");
            let bounds: &[_] = if is_histogram { &[("0.1", 0.3), ("2.5", 0.995), ("+Inf", 1.0)] } else { &[("", 1.0)] };
            for (bound, share) in bounds {
                let mut series = series.clone();
                series.extend(is_histogram.then(|| ("le".into(), (*bound).into())));
                data.series.push(counter(&series, start_ms, (2.0 + number as f64).sqrt() * share));
            }
        }
        let words = "msg=\"panic: delete request for user added\" component=bloom-planner";
        data.lines.extend(self.streams.iter().flat_map(|stream| lines(stream, start_ms, words)));
        data
    }
}

#[tokio::test]
async fn public_dashboards_and_rules_show_no_difference_in_equal_data() {
    let Some(outside) = trine_samples::outside("data", "left out the comparison of public dashboards") else { return };
    let stack = Stack::start("dashboards").await;
    let data = Selected::read(&outside.join("dashboards")).data(stack.start_ms);
    stack.write_old(&data).await;
    data.write(&stack.cluster.http, "").await;
    std::os::unix::fs::symlink(outside.canonicalize().unwrap(), stack.cluster.dir().join("outside")).unwrap();
    let found = queries(&stack.compare("--dashboards outside/dashboards --json", 0).await);
    let count = |language: &str, verdict: &str| {
        found.iter().filter(|entry| entry["language"] == language && entry["verdict"] == verdict).count()
    };
    // Empty answers would agree, too.
    let counts = [found.len(), count("promql", "equal"), count("logql", "equal")];
    assert!(counts[0] >= 1_400 && counts[1] >= 1_250 && counts[2] >= 12, "{counts:?}");
    let rules = queries(&stack.compare("--rules outside/kube-prometheus --json", 0).await);
    assert!(rules.len() >= 200, "{}", rules.len());
}
