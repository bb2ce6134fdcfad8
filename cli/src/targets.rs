//! `trine targets`: the targets that a cluster scrapes, and those that it has dropped.
use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, ValueEnum};
use serde_json::Value;
use trine_protocol::text::columns::{listed, printable};

use super::out;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::runtime;
use crate::error::Error;

/// Labels of Kubernetes discovery that tell people more about a dropped target than its address.
const NAMES: [&str; 5] = ["pod", "service", "ingress", "endpoints", "node"];

const EXAMPLES: &str = "Examples:
  trine targets
  trine targets --health down
  trine targets --job kubernetes-pods --dropped
  trine targets --json | jq '.data.activeTargets[].labels'

Any node answers for the whole cluster and for all tenants. OWNER is the node that scrapes the target. Warnings name \
the jobs and monitors that do not run.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct TargetsFlags {
    /// Show only the targets of this job.
    #[arg(long, value_name = "NAME")]
    pub(crate) job: Option<String>,
    /// Show only targets of this health, and no dropped ones.
    #[arg(long, value_enum)]
    pub(crate) health: Option<TargetHealth>,
    /// List each dropped target instead of their numbers.
    #[arg(long, conflicts_with = "health")]
    pub(crate) dropped: bool,
    /// Print the answer of `/api/v1/targets`, after the filters.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: Connection,
}

/// Outcome of a target's last scrape.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TargetHealth {
    /// The last scrape succeeded.
    Up,
    /// The last scrape failed.
    Down,
    /// The owner has not scraped the target yet, or there is no owner.
    Unknown,
}

impl TargetHealth {
    /// The health as the API spells it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Unknown => "unknown",
        }
    }
}

pub fn run(flags: &TargetsFlags) -> Result<(), Error> {
    let runtime = runtime()?;
    let node = Node::new(&flags.node)?;
    let state = if flags.health.is_some() { "active" } else { "any" };
    let query = [("state", state), ("scrapePool", flags.job.as_deref().unwrap_or_default())];
    let mut answer: Value = runtime.block_on(node.ask(node.get("/api/v1/targets").query(&query)))?;
    if let Some(health) = flags.health {
        keep_health(&mut answer, health);
    }
    if flags.json {
        return out::line(format_args!("{answer:#}"));
    }
    // A refused configuration is among them.
    let notifications: Value = runtime.block_on(node.ask(node.get("/api/v1/notifications")))?;
    out::print(report(&answer, &notifications, flags))
}

fn keep_health(answer: &mut Value, health: TargetHealth) {
    if let Some(Value::Array(targets)) = answer.pointer_mut("/data/activeTargets") {
        targets.retain(|target| target["health"] == health.name());
    }
}

/// The active targets, the dropped ones and the warnings, with empty lines between them.
fn report(answer: &Value, notifications: &Value, flags: &TargetsFlags) -> String {
    let data = &answer["data"];
    let active = match items(&data["activeTargets"]) {
        [] => no_targets(flags),
        targets => active(targets),
    };
    let mut parts = vec![active, dropped(data, flags.dropped), warnings(answer, notifications)];
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn no_targets(flags: &TargetsFlags) -> String {
    let job = flags.job.as_ref().map(|job| format!(" of the job {job:?}")).unwrap_or_default();
    match flags.health {
        Some(health) => format!("no target{job} is {}\n", health.name()),
        None if flags.job.is_some() => format!("the cluster scrapes no targets{job}\n"),
        None => "the cluster scrapes no targets; its jobs come from `prometheus.config_file`\n".to_owned(),
    }
}

/// A line for each target, then their numbers. The tenant has a column only if there are several.
fn active(targets: &[Value]) -> String {
    let head = ["JOB", "URL", "TENANT", "HEALTH", "OWNER", "SAMPLES", "TOOK", "SCRAPED", "ERROR"];
    let mut rows: Vec<Vec<String>> = std::iter::once(row(head)).chain(targets.iter().map(active_row)).collect();
    if targets.iter().map(|target| text(&target["tenant"])).collect::<BTreeSet<_>>().len() == 1 {
        rows.iter_mut().for_each(|row| drop(row.remove(2)));
    }
    let counts = [TargetHealth::Up, TargetHealth::Down, TargetHealth::Unknown].map(|health| {
        format!("{} {}", targets.iter().filter(|target| target["health"] == health.name()).count(), health.name())
    });
    format!("{}\n{}\n", listed(&rows), counts.join(", "))
}

fn active_row(target: &Value) -> Vec<String> {
    let [job, url, tenant, health, owner, time, error] =
        ["scrapePool", "scrapeUrl", "tenant", "health", "owner", "lastScrape", "lastError"].map(|k| text(&target[k]));
    let owner = if owner.is_empty() { "NONE" } else { owner };
    if health == TargetHealth::Unknown.name() {
        return row([job, url, tenant, health, owner]);
    }
    let health = if health == TargetHealth::Down.name() { "DOWN" } else { health };
    let samples = target["lastScrapeSamples"].as_u64().unwrap_or(0).to_string();
    let took = format!("{:.3} s", target["lastScrapeDuration"].as_f64().unwrap_or(0.0));
    // Fractions of a second are noise here.
    let time = time.split_once('.').map_or(time.to_owned(), |(second, _)| format!("{second}Z"));
    row([job, url, tenant, health, owner, &samples, &took, &time, error])
}

/// The dropped targets one by one, or their numbers by job and reason. Empty if there are none.
fn dropped(data: &Value, lists_each: bool) -> String {
    let targets = items(&data["droppedTargets"]);
    let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for target in targets {
        *counts.entry((text(&target["scrapePool"]), text(&target["reason"]))).or_default() += 1;
    }
    let mut rows = vec![row(["JOB", "DROPPED", "REASON"])];
    if lists_each {
        let line = |target: &Value| {
            row([text(&target["scrapePool"]), &name(&target["discoveredLabels"]), text(&target["reason"])])
        };
        rows.extend(targets.iter().map(line));
    } else {
        rows.extend(counts.iter().map(|((job, reason), count)| row([job, &count.to_string(), reason])));
    }
    for (job, all) in data["droppedTargetCounts"].as_object().into_iter().flatten() {
        let listed_count: u64 = counts.iter().filter(|((pool, _), _)| pool == job).map(|(_, count)| count).sum();
        let more = all.as_u64().unwrap_or(0).saturating_sub(listed_count);
        if more > 0 {
            rows.push(row([job, &more.to_string(), "not listed, because of `keep_dropped_targets` or their number"]));
        }
    }
    if rows.len() == 1 { String::new() } else { listed(&rows) }
}

/// The address that discovery has found, with the Kubernetes object that has it.
fn name(labels: &Value) -> String {
    let path = Some(text(&labels["__metrics_path__"])).filter(|path| *path != "/metrics");
    let address = [text(&labels["__address__"]), path.unwrap_or_default()].concat();
    let meta = |name: &str| labels[format!("__meta_kubernetes_{name}")].as_str();
    let Some((kind, name)) = NAMES.iter().find_map(|kind| Some((kind, meta(&format!("{kind}_name"))?))) else {
        return address;
    };
    let namespace = meta("namespace").map(|namespace| format!("{namespace}/")).unwrap_or_default();
    format!("{address} ({kind} {namespace}{name})")
}

/// The warnings of the answer, then the notifications that do not repeat one of them.
fn warnings(answer: &Value, notifications: &Value) -> String {
    let warnings: Vec<&str> = items(&answer["warnings"]).iter().map(text).collect();
    let notifications = items(&notifications["data"]).iter().map(|notification| text(&notification["text"]));
    let others = notifications.filter(|notification| !warnings.iter().any(|warning| notification.contains(warning)));
    let lines = |warning: &str| warning.lines().map(printable).collect::<Vec<_>>().join("\n    ");
    warnings.iter().copied().chain(others).map(|warning| format!("WARNING: {}\n", lines(warning))).collect()
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(str::to_owned).to_vec()
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};
    use serde_json::json;

    use super::*;

    fn shown(answer: &Value, notifications: &[&str], arguments: &[&str]) -> String {
        let command = TargetsFlags::augment_args(Command::new("targets").no_binary_name(true));
        let flags = TargetsFlags::from_arg_matches(&command.try_get_matches_from(arguments).unwrap()).unwrap();
        let notifications: Vec<Value> = notifications.iter().map(|text| json!({"text": text})).collect();
        report(answer, &json!({"data": notifications}), &flags)
    }

    #[test]
    fn targets_are_listed_with_their_errors_and_each_warning_once() {
        let target = |url: &str, health: &str, owner: &str, error: &str| {
            json!({"scrapePool": "j", "scrapeUrl": url, "tenant": "t", "health": health, "owner": owner,
                "lastError": error, "lastScrape": "2026-12-24T08:00:00.25Z", "lastScrapeDuration": 0.0123,
                "lastScrapeSamples": 507})
        };
        let targets =
            [target("a", "up", "n1", ""), target("b", "down", "n2", "\u{1b}[2J"), target("c", "unknown", "", "")];
        let mut answer = json!({"data": {"activeTargets": targets}, "warnings": ["no room"]});
        let expected = "JOB  URL  HEALTH   OWNER  SAMPLES  TOOK     SCRAPED               ERROR
j    a    up       n1         507  0.012 s  2026-12-24T08:00:00Z
j    b    DOWN     n2         507  0.012 s  2026-12-24T08:00:00Z  \\u{1b}[2J
j    c    unknown  NONE

1 up, 1 down, 1 unknown

WARNING: no room
WARNING: a.yml: line 3
";
        assert_eq!(shown(&answer, &["Scraping: no room.", "a.yml: line 3"], &[]), expected);
        answer["data"]["activeTargets"][0]["tenant"] = "other".into();
        assert!(shown(&answer, &[], &[]).starts_with("JOB  URL  TENANT  HEALTH"));
        keep_health(&mut answer, TargetHealth::Down);
        assert!(shown(&answer, &[], &[]).contains("0 up, 1 down, 0 unknown"));
        assert_eq!(shown(&json!({}), &[], &["--job", "j", "--health", "down"]), "no target of the job \"j\" is down\n");
    }

    #[test]
    fn dropped_targets_are_counted_or_listed() {
        let target =
            |labels: Value, reason: &str| json!({"scrapePool": "j", "discoveredLabels": labels, "reason": reason});
        let pod = json!({"__address__": "b", "__meta_kubernetes_namespace": "shop", "__meta_kubernetes_pod_name": "p"});
        let targets =
            [target(json!({"__address__": "a"}), "rule 1"), target(pod, "rule 1"), target(json!({}), "no address")];
        let data = json!({"droppedTargets": targets, "droppedTargetCounts": {"j": 13, "k": 0}});
        let expected = "JOB  DROPPED  REASON
j          1  no address
j          2  rule 1
j         10  not listed, because of `keep_dropped_targets` or their number
";
        assert_eq!(dropped(&data, false), expected);
        assert!(dropped(&data, true).contains("\nj    b (pod shop/p)  rule 1\n"));
        assert_eq!(dropped(&json!({"droppedTargetCounts": {"k": 0}}), true), "");
    }
}
