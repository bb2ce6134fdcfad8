//! `/admin/v1/spread`: the table of spread streams.
use async_trait::async_trait;
use trine_actors::ingest::spread::text_of;
use trine_api::admin::spread::SpreadAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminSpread, AdminSpreads};
use trine_store::model::Labels;

use super::not_taken;
use crate::backend::ClusterBackend;

const NS_PER_MS: i64 = 1_000_000;

#[async_trait]
impl SpreadAdmin for ClusterBackend {
    async fn spread_streams(&self) -> AdminSpreads {
        let view = self.cluster.spread_view();
        let row = |r: &trine_actors::meta::SpreadRecord| AdminSpread {
            tenant: r.tenant.clone(),
            stream: text_of(&r.stream),
            from_unix_ms: ms_up(r.from_ns),
            from_unix_ns: r.from_ns,
            slots: r.slots,
            begun: r.from_ns <= view.now_ns,
        };
        AdminSpreads {
            earliest_unix_ms: ms_up(view.earliest_ns),
            settled_unix_ms: view.places.horizon_ns.max(0).div_euclid(NS_PER_MS),
            bytes_per_second: self.cluster.config().spread_bytes_per_second,
            spreads: view.places.spreads.iter().map(row).collect(),
        }
    }

    async fn spread_stream(&self, tenant: &str, stream: &Labels, slots: u16, from_ns: i64) -> Result<i64, NotChanged> {
        self.cluster.spread(tenant, stream.as_bytes(), slots, from_ns).await.map_err(not_taken)
    }
}

/// The first whole ms that is not before.
fn ms_up(ns: i64) -> i64 {
    ns.div_euclid(NS_PER_MS) + i64::from(ns.rem_euclid(NS_PER_MS) > 0)
}
