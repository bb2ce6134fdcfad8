//! The way of scrapes into all outboxes. A full outbox holds up no other.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::{RwLock, watch};
use tokio::time::Instant;
use tracing::warn;
use trine_collect::scrape::Samples;

use super::request::encode;
use crate::line::Labels;
use crate::outbox::{Outbox, Protocol};

/// Reason for samples that found no room until their target's next scrape.
const OUTBOX_FULL: &str = "outbox_full";
/// Source of the losses that concern all clients.
const ALL_CLIENTS: &str = "scrapes";

pub(super) struct Delivery {
    /// Each delivery holds the lock for reading, so a stop can wait for all of them.
    outboxes: RwLock<Vec<Outbox>>,
    is_stopped: watch::Sender<bool>,
    counts: Mutex<Counts>,
}

#[derive(Clone, Default)]
pub(super) struct Counts {
    /// Floats and histograms of all scrapes.
    pub(super) samples: u64,
    /// Samples and bytes, by source and reason.
    pub(super) lost: BTreeMap<(String, &'static str), (u64, u64)>,
}

/// A request that waits for the outboxes. It is compressed, because the labels of a large page repeat so often that
/// its plain requests would take several times the memory of its samples.
struct Packed {
    block: Vec<u8>,
    plain_bytes: usize,
    samples: u64,
}

impl Delivery {
    pub(super) fn new(outboxes: Vec<Outbox>) -> Self {
        Self { outboxes: RwLock::new(outboxes), is_stopped: watch::Sender::new(false), counts: Mutex::default() }
    }

    /// Appends scrapes to each outbox. Samples that find no room within `patience` are counted as lost.
    pub(super) async fn deliver(&self, tenant: &str, scrapes: Vec<Samples>, external: Arc<Labels>, patience: Duration) {
        let deadline = Instant::now() + patience;
        let outboxes = self.outboxes.read().await;
        self.counts().samples += scrapes.iter().map(Samples::count).sum::<u64>();
        for (reason, samples) in scrapes.iter().flat_map(|scrape| &scrape.refused) {
            self.count_lost(ALL_CLIENTS, reason, *samples, 0);
        }
        // The scrapes keep their share of the memory, which stands for the requests while those wait.
        let packed = tokio::task::spawn_blocking(move || (pack(&scrapes, &external), scrapes)).await;
        // The task only ends early when the runtime stops.
        let Ok((requests, _scrapes)) = packed else { return };
        let tenant = Some(tenant).filter(|name| !name.is_empty());
        join_all(outboxes.iter().map(|outbox| self.append(outbox, tenant, &requests, deadline))).await;
    }

    /// Ends the waits for room, and lets go of the outboxes once all deliveries are over.
    pub(super) async fn stop(&self) {
        self.is_stopped.send_replace(true);
        self.outboxes.write().await.clear();
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.is_stopped.borrow()
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn append(&self, outbox: &Outbox, tenant: Option<&str>, requests: &[Packed], deadline: Instant) {
        for request in requests {
            loop {
                self.wait_for_room(outbox, deadline).await;
                let mut batch = outbox.batch();
                batch.add_request(Protocol::RemoteWrite1, tenant, &request.plain(), request.samples);
                let is_stopped = self.is_stopped();
                let outcome = if is_stopped { outbox.append_last(&mut batch) } else { outbox.try_append(&mut batch) };
                if outcome.is_ok() {
                    break;
                }
                // Another source may have taken the room, and then the wait begins again.
                if is_stopped || Instant::now() >= deadline {
                    self.count_lost(outbox.name(), OUTBOX_FULL, request.samples, request.plain_bytes as u64);
                    break;
                }
            }
        }
    }

    /// Returns when the outbox has room, at the deadline, or at the stop.
    async fn wait_for_room(&self, outbox: &Outbox, deadline: Instant) {
        let mut stops = self.is_stopped.subscribe();
        tokio::select! {
            () = outbox.room() => {}
            () = tokio::time::sleep_until(deadline) => {}
            _ = stops.wait_for(|is_stopped| *is_stopped) => {}
        }
    }

    fn count_lost(&self, source: &str, reason: &'static str, samples: u64, bytes: u64) {
        let mut counts = self.counts();
        let lost = counts.lost.entry((source.to_owned(), reason)).or_default();
        // The log tells each time that the number has doubled, so a long outage does not flood it.
        if (lost.0 + samples).checked_ilog2() > lost.0.checked_ilog2() {
            warn!(source, reason, samples_total = lost.0 + samples, "scraped samples are lost");
        }
        *lost = (lost.0 + samples, lost.1 + bytes);
    }
}

impl Packed {
    fn plain(&self) -> Vec<u8> {
        lz4_flex::block::decompress(&self.block, self.plain_bytes).expect("this process has compressed the block")
    }
}

fn pack(scrapes: &[Samples], external: &Labels) -> Vec<Packed> {
    let mut requests = Vec::new();
    encode(scrapes, external, |request, samples| {
        let mut block = lz4_flex::block::compress(request);
        block.shrink_to_fit();
        requests.push(Packed { block, plain_bytes: request.len(), samples });
    });
    requests
}
