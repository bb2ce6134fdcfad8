//! Dashboards about the cluster and its tenants, from the nodes' own metrics (docs/metrics.md). Pure.
use serde_json::{Value as Json, json};
use trine_query::go::template::url_encode;

use super::sources;

/// A query that has a result wherever the metrics of the nodes are.
pub(super) const SIGN_OF_NODES: &str = "count(trine_node_ready)";
/// Width of Grafana's grid.
const COLUMNS: u32 = 24;
/// Window of the queries in links, where Grafana has no value for its intervals. It holds two scrapes of a minute.
const LINK_WINDOW: &str = "2m";

#[derive(Clone, Copy, Debug)]
enum Look {
    /// One number.
    Number,
    /// One number that should be 0.
    Alarm,
    /// Curves with this legend.
    Curves(&'static str),
    /// A bar for each series, with this legend.
    Bars(&'static str),
}

#[derive(Debug)]
pub(super) struct Panel {
    pub(super) title: &'static str,
    pub(super) query: &'static str,
    look: Look,
    unit: &'static str,
}

const fn panel(title: &'static str, look: Look, unit: &'static str, query: &'static str) -> Panel {
    Panel { title, query, look, unit }
}

const BY_NODE: Look = Look::Curves("{{instance}}");
const BY_TENANT: Look = Look::Curves("{{tenant}}");

#[rustfmt::skip]
const CLUSTER: &[Panel] = &[
    panel("Ready nodes", Look::Number, "short", "sum(trine_node_ready)"),
    panel("Shards with a leader", Look::Number, "short", "sum(trine_raft_leaders)"),
    panel("Nodes with a full disk", Look::Alarm, "short", "sum(trine_node_disk_full)"),
    panel("Damaged blocks", Look::Alarm, "short", "sum(trine_store_blocks_lost)"),
    panel("Samples, lines and spans written", Look::Curves("{{outcome}}"), "cps",
        "sum by (outcome) (rate(trine_api_facts_total[$__rate_interval]))"),
    panel("Requests by status", Look::Curves("{{code}}"), "reqps",
        "sum by (code) (rate(trine_api_requests_total[$__rate_interval]))"),
    panel("Mean time of a request", Look::Curves("{{operation}}"), "s",
        "sum by (operation) (rate(trine_api_request_seconds_total[$__rate_interval])) \
         / (sum by (operation) (rate(trine_api_requests_total[$__rate_interval])) > 0)"),
    panel("Memory, as a share of the budget", BY_NODE, "percentunit",
        "trine_node_memory_bytes / trine_node_memory_budget_bytes"),
    panel("Memory of running queries", BY_NODE, "bytes", "trine_api_query_bytes"),
    panel("Data in memory that is not in blocks yet", BY_NODE, "bytes", "trine_store_head_bytes"),
    panel("Used disk space", BY_NODE, "bytes", "trine_node_disk_used_bytes"),
    panel("Free disk space", BY_NODE, "bytes", "trine_node_disk_free_bytes"),
    panel("Mean time of a sync to disk", BY_NODE, "s",
        "rate(trine_store_wal_fsync_seconds_total[$__rate_interval]) \
         / (rate(trine_store_wal_fsyncs_total[$__rate_interval]) > 0)"),
    panel("Leaders", BY_NODE, "short", "trine_raft_leaders"),
    panel("New raft terms", BY_NODE, "cps", "rate(trine_raft_terms_total[$__rate_interval])"),
    panel("Waiting compactions", BY_NODE, "short", "trine_store_compactions_pending"),
    panel("Traffic between zones, a day", Look::Curves("all nodes"), "decbytes",
        "sum(rate(trine_peer_sent_bytes_total{zone=\"other\"}[$__rate_interval])) * 86400"),
];

#[rustfmt::skip]
const TENANTS: &[Panel] = &[
    panel("Samples", Look::Curves("{{user}}"), "cps",
        "sum by (user) (rate(cortex_ingester_ingested_samples_total[$__rate_interval]))"),
    panel("Log lines", BY_TENANT, "cps",
        "sum by (tenant) (rate(loki_distributor_lines_received_total[$__rate_interval]))"),
    panel("Spans", BY_TENANT, "cps",
        "sum by (tenant) (rate(tempo_distributor_spans_received_total[$__rate_interval]))"),
    panel("Most samples in this time range", Look::Bars("{{user}}"), "short",
        "topk(10, sum by (user) (increase(cortex_ingester_ingested_samples_total[$__range])))"),
    panel("Most log bytes in this time range", Look::Bars("{{tenant}}"), "bytes",
        "topk(10, sum by (tenant) (increase(loki_distributor_bytes_received_total[$__range])))"),
    panel("Most spans in this time range", Look::Bars("{{tenant}}"), "short",
        "topk(10, sum by (tenant) (increase(tempo_distributor_spans_received_total[$__range])))"),
    panel("Log bytes", BY_TENANT, "Bps",
        "sum by (tenant) (rate(loki_distributor_bytes_received_total[$__rate_interval]))"),
    // The counters of refusals begin with the first refusal. Until then, a node that runs stands for 0.
    panel("Refused data of all tenants", Look::Curves("{{signal}} {{reason}}"), "cps",
        "sum by (signal, reason) (rate(trine_api_rejected_facts_total[$__rate_interval])) \
         or on () 0 * sum(trine_node_ready)"),
    panel("Requests refused by limits, of all tenants", Look::Curves("{{operation}}"), "reqps",
        "sum by (operation) (rate(trine_api_requests_total{code=\"429\"}[$__rate_interval])) \
         or on () 0 * sum(trine_node_ready)"),
];

/// A dashboard with the name of its file.
#[derive(Debug)]
pub(super) struct Dashboard {
    pub(super) name: &'static str,
    pub(super) document: Json,
}

pub(super) fn panels() -> impl Iterator<Item = &'static Panel> {
    CLUSTER.iter().chain(TENANTS)
}

/// Both dashboards. They open on the tenant's data source, and link to the web UI. Variables can change both.
pub(super) fn all(tenant: &str, ui_url: &str) -> [Dashboard; 2] {
    let source_uid = sources::uid("metrics", tenant);
    let ui = json!({"name": "ui", "label": "Web UI", "type": "textbox", "query": ui_url,
        "current": {"text": ui_url, "value": ui_url}});
    [("cluster", CLUSTER), ("tenants", TENANTS)].map(|(name, panels)| {
        let source = json!({"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
            "current": {"text": source_uid, "value": source_uid}});
        let document = json!({
            "uid": format!("trine-{name}"),
            "title": format!("Trine {name}"),
            "tags": ["trine"],
            "schemaVersion": 39,
            "graphTooltip": 1,
            "refresh": "30s",
            "time": {"from": "now-1h", "to": "now"},
            "links": [{"type": "dashboards", "title": "Trine", "tags": ["trine"], "keepTime": true, "includeVars": true}],
            "templating": {"list": [source, ui]},
            "panels": laid_out(panels, tenant),
        });
        Dashboard { name, document }
    })
}

/// The panels from left to right, and then from top to bottom.
fn laid_out(panels: &[Panel], tenant: &str) -> Vec<Json> {
    let (mut x, mut y) = (0, 0);
    let mut documents = Vec::new();
    for (id, panel) in (1..).zip(panels) {
        let (width, height) = if matches!(panel.look, Look::Number | Look::Alarm) { (6, 4) } else { (8, 8) };
        let mut document = document(panel);
        document["id"] = Json::from(id);
        document["gridPos"] = json!({"x": x, "y": y, "w": width, "h": height});
        document["links"] = json!([explain_link(panel, tenant)]);
        documents.push(document);
        (x, y) = if x + width < COLUMNS { (x + width, y) } else { (0, y + height) };
    }
    documents
}

/// A link to Explain, for the panel's query and the dashboard's time range.
fn explain_link(panel: &Panel, tenant: &str) -> Json {
    let query = url_encode(&panel.query.replace("$__rate_interval", LINK_WINDOW).replace("$__range", LINK_WINDOW));
    let tenant = url_encode(tenant);
    let url = format!("${{ui:raw}}/ui/explain?tenant={tenant}&from=${{__from}}&to=${{__to}}&promql={query}");
    json!({"title": "Explain this time range", "url": url, "targetBlank": true})
}

fn document(panel: &Panel) -> Json {
    let mut defaults = json!({"unit": panel.unit, "min": 0});
    let (kind, legend) = match panel.look {
        Look::Number | Look::Alarm => ("stat", ""),
        Look::Curves(legend) => ("timeseries", legend),
        Look::Bars(legend) => ("bargauge", legend),
    };
    let is_instant = kind != "timeseries";
    if is_instant {
        let mut steps = vec![json!({"color": "green", "value": null})];
        steps.extend(matches!(panel.look, Look::Alarm).then(|| json!({"color": "red", "value": 1})));
        defaults["thresholds"] = json!({"mode": "absolute", "steps": steps});
    }
    json!({
        "title": panel.title,
        "type": kind,
        "datasource": {"type": "prometheus", "uid": "${datasource}"},
        "targets": [{"refId": "A", "expr": panel.query, "legendFormat": legend, "instant": is_instant, "range": !is_instant}],
        "fieldConfig": {"defaults": defaults, "overrides": []},
    })
}
