//! The audit trail: records become log lines of the tenant `trine`.
use std::time::Duration;

use tokio::sync::watch;
use tracing::warn;
use trine_api::credentials::{AUDIT_SOURCE, AuditRecord};
use trine_api::{Api, Backend, Ingest, ShardPart};
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::RowsPartBuilder;

use crate::telemetry::TENANT;

/// Records that are written at a time.
const BATCH_RECORDS: usize = 500;
/// Pause before a batch is written again. The router has already retried by then.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Tries to write a batch: for ten minutes.
const TRIES: u32 = 40;

/// Stores the records of this node. After `closing`, returns once those that wait are stored.
pub(crate) async fn keep(backend: Backend, api: Api, node: String, mut closing: watch::Receiver<bool>) {
    let Some(mut records) = api.audit() else { return };
    let mut batch = Vec::new();
    loop {
        let count = tokio::select! {
            count = records.recv_many(&mut batch, BATCH_RECORDS) => count,
            _ = closing.wait_for(|closes| *closes), if !records.is_closed() => {
                records.close();
                continue;
            }
        };
        if count == 0 {
            return;
        }
        let mut tries = 0;
        while let Some(part) = part(&*backend.ingest, &node, &batch) {
            // Repeating a part stores nothing twice.
            let Err(error) = backend.ingest.write(vec![part]).await else { break };
            tries += 1;
            if tries == TRIES {
                warn!(%error, records = batch.len(), "records of the audit trail are lost");
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        batch.clear();
    }
}

fn part(backend: &dyn Ingest, node: &str, records: &[AuditRecord]) -> Option<ShardPart> {
    let labels = Labels::from_pairs([("source", AUDIT_SOURCE), ("node", node)]).ok()?;
    let hash = key_hash(TENANT, labels.as_bytes());
    let slot = slot_of_hash(hash);
    let mut builder = RowsPartBuilder::new(Signal::Logs, TENANT);
    let stream = builder.stream(hash, labels.as_bytes());
    for record in records {
        let line = serde_json::to_vec(record).ok()?;
        let level = Value::Str(if record.status < 400 { "info" } else { "warn" }.to_owned());
        builder.row(stream, record.time_ns, &line, [(Scope::Record, "detected_level", &level)].into_iter());
    }
    Some(ShardPart { shard: backend.shard_of(slot), slot, part: builder.finish().into(), demoted: false })
}
