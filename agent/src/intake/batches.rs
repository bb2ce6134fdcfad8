//! One batch for each outbox. A listener cannot read its data a second time, so it writes to all outboxes at once.
use std::time::Duration;

use tokio::time::timeout;
use trine_api::ApiError;

use super::running::Stop;
use crate::line::{Line, Sink};
use crate::outbox::{Batch, Outbox, Protocol, Receipt};

/// Seconds after which a refused client may try again.
pub(crate) const RETRY_AFTER_S: u64 = 5;
/// Longest wait of a request for room. An outbox is also full for a moment while its disk is busy.
const ROOM_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why data are not safe.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Unsafe {
    #[error("the outbox of the client {client} is full")]
    Full { client: String },
    #[error("the agent is stopping")]
    Stopping,
}

impl From<Unsafe> for ApiError {
    fn from(error: Unsafe) -> Self {
        Self::Unavailable { reason: error.to_string(), retry_after_s: RETRY_AFTER_S }
    }
}

/// The same data in a batch of each outbox.
pub(crate) struct Batches {
    lanes: Vec<(Outbox, Batch)>,
    lines: u64,
    text_bytes: u64,
}

impl Batches {
    pub(crate) fn new(outboxes: &[Outbox]) -> Self {
        Self {
            lanes: outboxes.iter().map(|outbox| (outbox.clone(), outbox.batch())).collect(),
            lines: 0,
            text_bytes: 0,
        }
    }

    /// Fails if an outbox stays full.
    pub(crate) async fn check_room(outbox: &Outbox) -> Result<(), Unsafe> {
        timeout(ROOM_TIMEOUT, outbox.room()).await.map_err(|_| full(outbox))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.lanes.iter().any(|(_, batch)| batch.is_full())
    }

    /// Bytes of the largest batch.
    pub(crate) fn bytes(&self) -> usize {
        self.lanes.iter().map(|(_, batch)| batch.bytes()).max().unwrap_or(0)
    }

    /// Number of the lines, and the bytes of their texts.
    pub(crate) fn lines_and_bytes(&self) -> (u64, u64) {
        (self.lines, self.text_bytes)
    }

    pub(crate) fn add_request(&mut self, protocol: Protocol, tenant: Option<&str>, protobuf: &[u8], items: u64) {
        self.lanes.iter_mut().for_each(|(_, batch)| batch.add_request(protocol, tenant, protobuf, items));
    }

    /// Empties the batches into their outboxes, and waits for room. After the signal, the reserve of an outbox must do.
    pub(crate) async fn append(&mut self, stop: &Stop) -> Result<Vec<Receipt>, Unsafe> {
        (self.lines, self.text_bytes) = (0, 0);
        let appends = self.lanes.iter_mut().filter(|(_, batch)| !batch.is_empty()).map(|(outbox, batch)| async move {
            loop {
                if let Ok(receipt) = outbox.try_append(batch) {
                    return Ok(receipt);
                }
                tokio::select! {
                    biased;
                    () = stop.due() => break,
                    () = outbox.room() => {}
                }
            }
            let last = outbox.append_last(&mut std::mem::replace(batch, outbox.batch()));
            last.map_err(|_| full(outbox))
        });
        futures::future::join_all(appends).await.into_iter().collect()
    }

    /// Empties the batches, and returns once all outboxes have them on disk.
    ///
    /// If an outbox is full, none gets its batch: the sender will repeat the data, and the others would have them twice.
    pub(crate) async fn make_durable(mut self, stop: &Stop) -> Result<(), Unsafe> {
        for (outbox, _) in &self.lanes {
            Self::check_room(outbox).await?;
        }
        for receipt in self.append(stop).await? {
            receipt.durable().await.map_err(|_| Unsafe::Stopping)?;
        }
        Ok(())
    }
}

impl Sink for Batches {
    fn push(&mut self, line: Line<'_>) {
        self.lines += 1;
        self.text_bytes += line.text.len() as u64;
        self.lanes.iter_mut().for_each(|(_, batch)| batch.push(line));
    }
}

fn full(outbox: &Outbox) -> Unsafe {
    Unsafe::Full { client: outbox.name().to_owned() }
}
