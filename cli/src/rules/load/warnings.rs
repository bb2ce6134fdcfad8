//! Warnings about rules that would double a series or an alert. None of them stops a load.
use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::Value;
use trine_protocol::alerting::Alerting;
use trine_query::rules::group::Rule;

use super::change::{Change, is_alert};
use crate::client::node::Node;
use crate::error::Error;

/// Names of metrics in one query.
const QUERY_NAMES_MAX: usize = 100;
/// Names in one warning.
const SHOWN_NAMES_MAX: usize = 10;

/// Call it before the load, whose own results would look like those of another system.
pub(super) async fn find(node: &Node, changes: &[Change<'_>]) -> Vec<String> {
    let mut warnings = Vec::new();
    // This list also has the rules of files and of Kubernetes objects.
    let running: Result<Value, Error> = node.ask(node.get("/api/v1/rules").query(&[("exclude_alerts", "true")])).await;
    warnings.extend(running.as_ref().ok().and_then(|running| about_twins(changes, running)));
    match arriving_metrics(node, changes, running).await {
        Ok(names) if names.is_empty() => {}
        Ok(names) => warnings.push(format!(
            "these metrics already arrive from outside, with samples of the last minutes: {}. While both systems record \
             them, a series with other labels doubles their sums. Remove the rules there, or stop sending their results",
            listed(names.iter().map(String::as_str).collect())
        )),
        Err(error) => warnings.push(format!("cannot check whether the recorded metrics already arrive: {error}")),
    }
    if changes.iter().flat_map(|change| &change.new.rules).any(is_alert) {
        // A token that may only write learns nothing, and a node of an earlier release tells nothing.
        let alerting: Alerting = node.ask(node.get("/trine/v1/alerting")).await.unwrap_or_default();
        if let Some(tenant) = alerting.tenant_label {
            warnings.extend(about_added_label(changes, &tenant));
            warnings.extend(about_own_label(changes, &tenant));
        }
    }
    warnings
}

/// Names the new groups that already run under another namespace or from a file, with a rule of the same name.
fn about_twins(changes: &[Change<'_>], running: &Value) -> Option<String> {
    let (mut names, mut places) = (BTreeSet::new(), BTreeSet::new());
    for change in changes.iter().filter(|change| change.old.is_none()) {
        let is_loaded = |rule: &Value| change.new.rules.iter().any(|new| rule["name"] == new.name());
        for group in items(&running["data"]["groups"]).iter().filter(|group| group["name"] == change.new.name) {
            let place = group["file"].as_str().unwrap_or_default();
            if place != change.namespace.as_str() && items(&group["rules"]).iter().any(is_loaded) {
                names.insert(change.new.name.as_str());
                places.insert(place);
            }
        }
    }
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "Trine already evaluates groups with the same names and rules: {}, from {}. Both copies now run. If they are \
         the same, remove one",
        listed(names),
        listed(places)
    ))
}

/// The metrics of recording rules that have current samples, although no rule of the tenant records them.
async fn arriving_metrics(
    node: &Node,
    changes: &[Change<'_>],
    running: Result<Value, Error>,
) -> Result<BTreeSet<String>, Error> {
    let rules = changes.iter().flat_map(|change| &change.new.rules);
    let mut names: BTreeSet<&str> = rules.filter(|rule| !is_alert(rule)).map(Rule::name).collect();
    let mut arriving = BTreeSet::new();
    if names.is_empty() {
        return Ok(arriving);
    }
    let running = running?;
    let running = items(&running["data"]["groups"]).iter().flat_map(|group| items(&group["rules"]));
    for rule in running.filter(|rule| rule["type"] == "recording") {
        names.remove(rule["name"].as_str().unwrap_or_default());
    }
    for some in Vec::from_iter(names).chunks(QUERY_NAMES_MAX) {
        let pattern = Value::from(some.iter().copied().map(regex::escape).collect::<Vec<_>>().join("|"));
        let query = format!(r#"group by (__name__) ({{__name__=~{pattern}, __ignore_usage__=""}})"#);
        let answer: Value = node.ask(node.request(Method::POST, "/api/v1/query").form(&[("query", query)])).await?;
        for series in items(&answer["data"]["result"]) {
            arriving.extend(series["metric"]["__name__"].as_str().map(str::to_owned));
        }
    }
    Ok(arriving)
}

/// Trine cannot see another ruler's alerts before they fire, so each new alert gets this warning once.
fn about_added_label(changes: &[Change<'_>], tenant: &str) -> Option<String> {
    let names: BTreeSet<&str> = changes.iter().flat_map(|change| change.new_alerts()).map(Rule::name).collect();
    if tenant.is_empty() || names.is_empty() {
        return None;
    }
    Some(format!(
        "these alerts get the label tenant={tenant:?}: {}. While another system evaluates them too, the Alertmanager \
         notifies twice, and a silence of Trine covers only one. Remove them there, or make this tenant \
         prometheus.tenant; for Mimir's Alertmanager, set tenant_header",
        listed(names)
    ))
}

fn about_own_label(changes: &[Change<'_>], tenant: &str) -> Option<String> {
    let mut names = BTreeSet::new();
    for Change { new: group, .. } in changes {
        for rule in group.rules.iter().filter(|rule| is_alert(rule)) {
            let own = rule.labels.get("tenant").or(group.labels.get("tenant"));
            if own.is_some_and(|own| !own.is_empty() && own != tenant) {
                names.insert(rule.name());
            }
        }
    }
    if names.is_empty() {
        return None;
    }
    let effect = match tenant {
        "" => "Silencing them needs a token for all tenants",
        _ => "The Alertmanager gets it as exported_tenant",
    };
    Some(format!(
        "these alerts set the label `tenant`, by which Trine keeps tenants apart: {}. {effect}; consider another name",
        listed(names)
    ))
}

fn listed(names: BTreeSet<&str>) -> String {
    let shown = names.iter().take(SHOWN_NAMES_MAX).map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(SHOWN_NAMES_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trine_query::rules::group::{Language, read_file};

    use super::*;
    use crate::rules::load::OPTIONS;

    #[test]
    fn a_group_that_runs_from_a_file_is_named() {
        let text = "groups: [{name: g, rules: [{alert: A, expr: up}]}]";
        let groups = read_file(text, Language::PromQl, OPTIONS).unwrap();
        let namespace = "shop".to_owned();
        let changes = [Change { language: Language::PromQl, namespace: &namespace, new: &groups[0], old: None }];
        for (file, rule, is_warned) in [("/etc/a.yml", "A", true), ("/etc/a.yml", "B", false), ("shop", "A", false)] {
            let running = json!({"data": {"groups": [{"name": "g", "file": file, "rules": [{"name": rule}]}]}});
            let warning = about_twins(&changes, &running).unwrap_or_default();
            assert_eq!(warning.contains(r#""g", from "/etc/a.yml""#), is_warned, "{warning}");
        }
    }
}
