//! Each tenant's use of the shared pools, on this node and on all nodes.
use serde::{Deserialize, Serialize};
use trine_protocol::admin::{AdminPool, AdminPoolUse, AdminPools};
use trine_store::fair::Report;

use super::Cluster;
use super::services::Services;
use crate::context::ask::Numbered;
use crate::context::{NodeContext, TellPools};
use crate::error::chain;
use crate::host::level::Level;
use crate::ingest::generator;

/// All other pools count places.
const IN_BYTES: [&str; 6] = ["query_memory", "rule_memory", "series", "span_metrics", "alerts", "tail_memory"];

/// Asks a node for its pools, with one tenant or all.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ListPools {
    tenant: Option<String>,
}

impl Numbered for ListPools {
    const KIND: u32 = 10;
    const LEVEL: Level = Level::FOURTH;

    /// A JSON list of [`AdminPool`], so that this document can get more fields.
    type Reply = String;
}

impl ListPools {
    pub(super) async fn answer(&self, context: &NodeContext, services: &Services) -> String {
        let (series, span_metrics) = (services.limits.series_report().await, generator::report(context).await);
        let own = [
            ("query_slots", context.query_slots.report()),
            ("query_memory", context.budget.queries.report()),
            ("rule_slots", services.ruler.places_report()),
            ("rule_memory", context.budget.rule_queries.report()),
            ("series", series),
            ("span_metrics", span_metrics),
            ("alerts", services.ruler.alerts_report()),
            ("alert_queue", services.ruler.queue_report()),
            ("previews", services.ruler.previews_report()),
        ];
        let all = own.into_iter().chain(context.pools.get().map(|tell| tell()).unwrap_or_default());
        let pools: Vec<_> = all.map(|(name, report)| self.document(name, &report)).collect();
        serde_json::to_string(&pools).unwrap_or_default()
    }

    fn document(&self, name: &str, report: &Report) -> AdminPool {
        let all = report.tenants.iter().map(|(tenant, own)| AdminPoolUse {
            tenant: tenant.to_string(),
            used: own.used,
            node_percent_max: own.used.saturating_mul(100).checked_div(report.capacity).unwrap_or(0),
            waits: own.waits,
            waited_ms: own.waited.as_millis() as u64,
            refusals: own.refusals,
        });
        let tenants = all.filter(|own| self.tenant.as_ref().is_none_or(|wanted| *wanted == own.tenant)).collect();
        let unit = if IN_BYTES.contains(&name) { "bytes" } else { "places" };
        AdminPool { name: name.to_owned(), unit: unit.to_owned(), capacity: report.capacity, tenants }
    }
}

impl Cluster {
    /// Adds the pools of the surfaces to this node's report. Only the first call counts.
    pub fn tell_pools(&self, tell: TellPools) {
        drop(self.context.pools.set(tell));
    }

    /// Adds up the pools of all nodes. Below feature level 4, each other node has a warning.
    pub async fn pools_of_all(&self, tenant: Option<String>) -> AdminPools {
        let question = ListPools { tenant };
        let replies = self.context.ask_all(&question, question.answer(&self.context, &self.services)).await;
        let read = |json: String| {
            serde_json::from_str::<Vec<AdminPool>>(&json).map_err(|error| format!("its reply is unreadable: {error}"))
        };
        let mut all = AdminPools::default();
        for (node, reply) in replies {
            match reply.map_err(|error| chain(&error)).and_then(read) {
                Ok(pools) => pools.into_iter().for_each(|pool| add(&mut all.pools, pool)),
                Err(reason) => all.warnings.push(format!("the pools of node {} are missing: {reason}", node.name)),
            }
        }
        all
    }
}

fn add(pools: &mut Vec<AdminPool>, pool: AdminPool) {
    let Some(sum) = pools.iter_mut().find(|known| known.name == pool.name) else { return pools.push(pool) };
    sum.capacity = sum.capacity.saturating_add(pool.capacity);
    sum.tenants.extend(pool.tenants);
    sum.tenants.sort_by(|a, b| a.tenant.cmp(&b.tenant));
    sum.tenants.dedup_by(|other, kept| {
        let is_same = other.tenant == kept.tenant;
        if is_same {
            kept.used += other.used;
            kept.node_percent_max = kept.node_percent_max.max(other.node_percent_max);
            kept.waits += other.waits;
            kept.waited_ms += other.waited_ms;
            kept.refusals += other.refusals;
        }
        is_same
    });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trine_store::fair::Use;

    use super::*;
    use crate::meta::encode;

    #[test]
    fn nodes_add_up_and_the_question_and_its_reply_keep_their_bytes() {
        let question = ListPools { tenant: Some("a".into()) };
        assert_eq!(encode(&question), b"\x01\x01\x01a");
        let mut pools = Vec::new();
        for used in [9, 1] {
            let own = Use { used, waits: 1, waited: Duration::from_millis(2), refusals: 3 };
            let report = Report { capacity: 10, tenants: [("a".into(), own), ("b".into(), own)].into() };
            add(&mut pools, question.document("series", &report));
        }
        let json = r#"[{"name":"series","unit":"bytes","capacity":20,"tenants":[{"tenant":"a","used":10,"node_percent_max":90,"waits":2,"waited_ms":4,"refusals":6}]}]"#;
        assert_eq!(serde_json::to_string(&pools).unwrap(), json);
    }
}
