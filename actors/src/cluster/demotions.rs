//! Demoting labels: asking the metadata for it, from a sample time on that no write has reached yet. The table is in
//! the metadata (`meta::DemotionTable`), what it means in `store::model::demotion`, why it is right in ADR 0019.
use tracing::info;
use trine_store::model::{Demotion, Demotions, LabelOfMetric};

use super::Cluster;
use crate::host::clock::unix_ns;
use crate::meta::{self, Command, DemotionRecord, LEAD_MS, Reply};

const NS_PER_MS: i64 = 1_000_000;

/// First sample time, in ms, that a change of the table takes effect for if it is requested now.
fn from_now_ms() -> i64 {
    (unix_ns() / NS_PER_MS).saturating_add(LEAD_MS)
}

impl Cluster {
    /// Labels that samples lose, as far as this node knows.
    pub fn demotions(&self) -> Demotions {
        self.context.meta.get().map_or_else(Demotions::default, |m| m.demotions.borrow().clone())
    }

    /// The table of demoted labels, in the order in which they were asked for.
    pub fn demotion_rows(&self) -> Vec<Demotion> {
        self.context.meta().demotions.rows()
    }

    /// Has samples of a metric lose a label, from the sample time on that is given, in ms.
    pub async fn demote(&self, what: &LabelOfMetric) -> Result<i64, meta::Error> {
        let LabelOfMetric { tenant, metric, label } = what.clone();
        let row = DemotionRecord { tenant, metric, label, from_ms: from_now_ms(), until_ms: i64::MAX };
        match self.context.meta_command(&Command::Demote(row)).await? {
            Reply::LabelFrom(from_ms) => {
                info!(
                    tenant = what.tenant,
                    metric = what.metric,
                    label = what.label,
                    from_ms,
                    "demoted a label on request"
                );
                Ok(from_ms)
            }
            other => Err(meta::Error::unexpected(other)),
        }
    }

    /// Has them keep it again, from the sample time on that is given, in ms.
    pub async fn restore(&self, what: &LabelOfMetric) -> Result<i64, meta::Error> {
        let LabelOfMetric { tenant, metric, label } = what.clone();
        match self.context.meta_command(&Command::Restore { tenant, metric, label, until_ms: from_now_ms() }).await? {
            Reply::LabelFrom(until_ms) => {
                info!(
                    tenant = what.tenant,
                    metric = what.metric,
                    label = what.label,
                    until_ms,
                    "restored a label on request"
                );
                Ok(until_ms)
            }
            other => Err(meta::Error::unexpected(other)),
        }
    }
}
