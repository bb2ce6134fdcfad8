//! The audit trail: records become log lines of the tenant `trine`, and perhaps lines of a file.
mod file;

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tracing::warn;
use trine_api::{Api, Backend, Ingest, ShardPart};
use trine_protocol::audit::{AUDIT_SOURCE, AuditRecord};
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::{Labels, Scope, Signal, Value};
use trine_store::part::RowsPartBuilder;

pub(crate) use file::AuditFile;

use crate::telemetry::TENANT;

/// Records that are written at a time.
const BATCH_RECORDS: usize = 500;
/// Pause before a batch is written again. The router has already retried by then.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Tries to write a batch: for ten minutes.
const TRIES: u32 = 40;

/// Collects this node's records from now on. The future stores them, and ends after `closing` once none waits.
pub(crate) fn keep(
    backend: Backend,
    api: &Api,
    node: String,
    file: Option<AuditFile>,
    closing: &watch::Receiver<bool>,
) -> impl Future<Output = ()> + use<> {
    let queue = || Some(Queue { records: api.audit()?, closing: closing.clone() });
    let inside = queue();
    let outside = file.and_then(|file| Some((file, queue()?)));
    async move {
        let copying = async {
            let Some((file, mut queue)) = outside else { return };
            while let Some(batch) = queue.next_batch().await {
                file.append(&node, &batch).await;
            }
        };
        if let Some(queue) = inside {
            tokio::join!(copying, store(&backend, &node, queue));
        }
    }
}

struct Queue {
    records: mpsc::Receiver<AuditRecord>,
    closing: watch::Receiver<bool>,
}

impl Queue {
    /// `None` once the node closes and no record waits.
    async fn next_batch(&mut self) -> Option<Vec<AuditRecord>> {
        let Self { records, closing } = self;
        let mut batch = Vec::new();
        loop {
            tokio::select! {
                count = records.recv_many(&mut batch, BATCH_RECORDS) => return (count > 0).then_some(batch),
                _ = closing.wait_for(|closes| *closes), if !records.is_closed() => records.close(),
            }
        }
    }
}

async fn store(backend: &Backend, node: &str, mut queue: Queue) {
    while let Some(batch) = queue.next_batch().await {
        let mut tries = 0;
        while let Some(part) = part(&*backend.ingest, node, &batch) {
            // Repeating a part stores nothing twice.
            let Err(error) = backend.ingest.write(vec![part], false).await else { break };
            tries += 1;
            if tries == TRIES {
                warn!(%error, records = batch.len(), "records of the audit trail are lost");
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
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
