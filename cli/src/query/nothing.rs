//! Reasons why a query finds nothing: the metric, the tenant or the time.
use std::collections::BTreeSet;
use std::time::Duration;

use reqwest::Method;
use serde_json::Value as Json;
use trine_protocol::overview::{Overview, Tenant};
use trine_protocol::tenant::TENANT_DEFAULT;

use crate::client::Client;
use crate::client::connection::Connection;
use crate::query::PromqlFlags;

/// Longest wait for an answer. The reason is a help, and the query itself is done.
const PATIENCE: Duration = Duration::from_secs(5);
/// Tenants that are named.
const TENANTS_MAX: usize = 10;

/// Says what is known about a query without a result.
pub(super) async fn reason(flags: &PromqlFlags) -> String {
    let client = flags.node.client().ok();
    let get = async |path: &str, query: &[(&str, &str)]| -> Option<Json> {
        let request = client.as_ref()?.request(Method::GET, path).query(query).timeout(PATIENCE);
        request.send().await.ok()?.json().await.ok()
    };
    let tenant = flags.node.tenant().unwrap_or(TENANT_DEFAULT);
    let tree = get("/api/v1/parse_query", &[("query", &flags.expression)]).await.unwrap_or_default();
    let mut metrics = BTreeSet::new();
    metrics_of(&tree["data"], &mut metrics);
    let (mut there, mut missing) = (Vec::new(), Vec::new());
    for metric in metrics {
        let selector = format!("{{__name__={metric:?}}}");
        let found = get("/api/v1/series", &[("match[]", &selector), ("limit", "1")]).await;
        match found.as_ref().and_then(|found| found["data"].as_array()) {
            Some(series) if series.is_empty() => missing.push(metric),
            Some(_) => there.push(metric),
            None => {}
        }
    }
    let ledger = get("/admin/v1/ledger", &[]).await.unwrap_or_default();
    text(tenant, &there, &missing, &tenants_with_metrics(&ledger)) + of_filter(&flags.expression)
}

/// Says where to look if a search finds no `facts`, such as "lines". `count` gives a tenant's number of them.
pub(super) async fn in_range(node: &Connection, query: &str, facts: &str, count: fn(&Tenant) -> u64) -> String {
    let overview: Overview = match Client::new(&node.address.url, &node.address.sign_in, PATIENCE) {
        Ok(client) => client.get("/trine/v1/overview", &[]).await.unwrap_or_default(),
        Err(_) => Overview::default(),
    };
    let tenants = overview.tenants.iter().filter(|tenant| count(tenant) > 0).take(TENANTS_MAX);
    let text =
        format!("no {facts} match; check --tenant, and --start, which is one hour ago by default{}", of_filter(query));
    match tenants.map(|tenant| tenant.name.as_str()).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => text,
        names => format!("{text}; tenants with {facts}: {names}"),
    }
}

/// Advice for a query with a filter across signals.
fn of_filter(query: &str) -> &'static str {
    match ["__promql__", "__logql__", "__traceql__"].iter().any(|name| query.contains(name)) {
        true => {
            "; a filter needs its key on both sides, so run its query alone, and parse lines with | json or | logfmt; with query.across_signals=false, its name is a plain label"
        }
        false => "",
    }
}

fn text(tenant: &str, there: &[String], missing: &[String], tenants: &[String]) -> String {
    let mut text = format!("no series for this query in tenant {tenant}");
    if !missing.is_empty() {
        text.push_str(&format!("; it has no metric {}", missing.join(", ")));
    }
    if !there.is_empty() {
        let there = there.join(", ");
        text.push_str(&format!("; it has the metric {there}, so check the time, the labels and the rest of the query"));
    }
    let more = if tenants.len() > TENANTS_MAX { ", …" } else { "" };
    match &tenants[..tenants.len().min(TENANTS_MAX)] {
        [] => text + "; no tenant has metrics yet",
        named => text + &format!("; tenants with metrics: {}{more} (choose one with --tenant)", named.join(", ")),
    }
}

/// Names of metrics in a syntax tree.
fn metrics_of(tree: &Json, metrics: &mut BTreeSet<String>) {
    if tree["type"] == "vectorSelector" || tree["type"] == "matrixSelector" {
        metrics.extend(tree["name"].as_str().filter(|name| !name.is_empty()).map(str::to_owned));
    }
    let children: Vec<&Json> = match tree {
        Json::Object(members) => members.values().collect(),
        Json::Array(elements) => elements.iter().collect(),
        _ => Vec::new(),
    };
    children.into_iter().for_each(|child| metrics_of(child, metrics));
}

fn tenants_with_metrics(ledger: &Json) -> Vec<String> {
    let rows = ledger["facts"].as_array().into_iter().flatten();
    let has_samples = |row: &&Json| {
        let stored: u64 = ["in_heads", "sealed"].iter().filter_map(|key| row[key].as_u64()).sum();
        row["signal"] == "metrics" && stored > 0
    };
    rows.filter(has_samples).filter_map(|row| row["tenant"].as_str()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_names_metric_and_tenants() {
        let list = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
        let said = text("default", &[], &list(&["upp"]), &list(&["a", "trine"]));
        let expected = "no series for this query in tenant default; it has no metric upp; tenants with metrics: a, trine (choose \
                        one with --tenant)";
        assert_eq!(said, expected);
        let said = text("a", &list(&["up"]), &[], &[]);
        assert!(
            said.contains("it has the metric up, so check the time") && said.ends_with("no tenant has metrics yet")
        );
    }

    #[test]
    fn metrics_are_found_at_any_depth() {
        let tree = serde_json::json!({"type": "call", "args": [
            {"type": "matrixSelector", "name": "a"}, {"type": "binaryExpr", "lhs": {"type": "vectorSelector", "name": "b"}}]});
        let mut metrics = BTreeSet::new();
        metrics_of(&tree, &mut metrics);
        assert_eq!(metrics.into_iter().collect::<Vec<_>>(), ["a", "b"]);
    }
}
