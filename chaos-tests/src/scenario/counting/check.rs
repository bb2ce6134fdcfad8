//! Compares metrics from traces with the spans that were sent and stored.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::Value;

use super::PATIENCE;
use super::spans::Sender;
use crate::admin::TENANT;
use crate::client::TIMEOUT;
use crate::cluster::Cluster;
use crate::error::Result;
use crate::fact::now_ms;
use crate::scenario::check::require;
use crate::{audit, wait};

const GENERATED: &str = r#"{__name__=~"traces_.+"}"#;

/// Questions of one tenant to one node.
struct Asker<'s> {
    sender: &'s Sender,
    at: SocketAddr,
    tenant: &'s str,
}

impl Asker<'_> {
    /// Asks about the whole run, again while the node refuses.
    async fn get(&self, path: &str, query: &str) -> Result<Value> {
        let [start, end] = [self.sender.began_ms / 1000 - 1, now_ms() / 1000].map(|seconds| seconds.to_string());
        let ask = || async {
            let request = self.sender.client.http().get(format!("http://{}{path}", self.at)).timeout(TIMEOUT);
            let request = request.query(&[("query", query), ("start", &start), ("end", &end)]);
            request.header("X-Scope-OrgID", self.tenant).send().await?.error_for_status()?.json::<Value>().await
        };
        wait::until(path, PATIENCE, || async { ask().await.map_err(|error| error.to_string()) }).await
    }

    async fn promql(&self, query: &str) -> Result<Vec<Value>> {
        Ok(items(&self.get("/api/v1/query", query).await?["data"]["result"]).cloned().collect())
    }

    /// Waits until a query has this value.
    async fn reaches(&self, query: &str, expected: usize) -> Result<()> {
        wait::until(&format!("{query} = {expected}"), PATIENCE, || async {
            let found = self.promql(query).await.map_err(|error| error.to_string())?;
            let value = found.first().map(|series| number(&series["value"]));
            if value == Some(expected as f64) { Ok(()) } else { Err(format!("{value:?}")) }
        })
        .await
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn number(sample: &Value) -> f64 {
    sample[1].as_str().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
}

/// Requires that calls equal spans and edges equal pairs, in samples that are newer than all requests.
///
/// Other clients have sent `other_spans`, which belong to no edge.
pub(in crate::scenario) async fn counted(sender: &Sender, at: SocketAddr, other_spans: usize) -> Result<()> {
    let asker = Asker { sender, at, tenant: TENANT };
    let sent_s = now_ms() as f64 / 1000.0;
    for (metric, expected) in [
        ("traces_spanmetrics_calls_total", sender.spans_count() + other_spans),
        ("traces_spanmetrics_latency_count", sender.spans_count() + other_spans),
        ("traces_service_graph_request_total", sender.pairs_count()),
    ] {
        asker.reaches(&format!("sum({metric}) and min(timestamp({metric})) > {sent_s}"), expected).await?;
    }
    Ok(())
}

/// All checks at the end of a run. Returns the number of exemplars' traces.
pub(super) async fn everything(cluster: &Cluster, sender: &Sender, nodes: &[usize]) -> Result<usize> {
    let asker = Asker { sender, at: cluster.http(nodes[0]), tenant: TENANT };
    counted(sender, asker.at, 0).await?;
    let stored = asker.get("/api/metrics/query", "{} | count_over_time()").await?;
    require(
        stored["series"][0]["value"].as_f64() == Some(sender.spans_count() as f64),
        "TraceQL finds each span once",
        stored,
    )?;

    let all = asker.promql(&format!("{GENERATED}[1d]")).await?;
    require(!all.is_empty(), "counters have a history", &all)?;
    for series in all {
        let values: Vec<f64> = items(&series["values"]).map(number).collect();
        require(values.first() == Some(&0.0) && values.is_sorted(), "counters begin at 0 and never go down", series)?;
    }
    let foreign = Asker { tenant: "other", ..asker }.promql(GENERATED).await?;
    require(foreign.is_empty(), "P8 (tenants are apart)", foreign)?;

    let exemplars = asker.get("/api/v1/query_exemplars", GENERATED).await?;
    let each = items(&exemplars["data"]).flat_map(|series| items(&series["exemplars"]));
    let ids: BTreeSet<&str> = each.map(|exemplar| exemplar["labels"]["traceID"].as_str().unwrap_or("none")).collect();
    require(!ids.is_empty(), "histograms have exemplars", &exemplars)?;
    for id in &ids {
        let trace = asker.get(&format!("/api/traces/{id}"), "").await?;
        require(items(&trace["batches"]).count() == 2, "the trace of an exemplar opens", trace)?;
    }

    let names: Vec<&str> = nodes.iter().map(|n| cluster.name(*n)).collect();
    let findings = audit::findings(&audit::count(&cluster.admin(nodes[0]), &names).await?, &[], true);
    require(findings.is_empty(), "the ledger balances", findings)?;
    Ok(ids.len())
}
