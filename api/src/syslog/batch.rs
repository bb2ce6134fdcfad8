//! Stores syslog messages as log lines.
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use trine_store::model::{Signal, Slot};

use super::Message;
use super::fields::Fields;
use crate::credentials::{AccessMode, READING_TOKENS};
use crate::decode::budget::Held;
use crate::error::{ApiError, Family};
use crate::ingest::limits::{Piece, check_rate};
use crate::ingest::log_entries::streams::Streams;
use crate::ingest::log_entries::{Collector, Entries, EntryLimits, bytes_of, not_settled, write};
use crate::receivers::tenant_without_credentials;
use crate::request::call::decode_off_thread;
use crate::state::Api;
use crate::text::utf8;

/// Pause before a batch is written again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The last time of arrival. Each message gets its own, because equal lines of one time count as one line.
static ARRIVED_NS: AtomicI64 = AtomicI64::new(0);
const AHEAD_NS_MAX: i64 = 5_000_000_000;

/// Messages that were received together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    bytes: Vec<u8>,
    /// End in `bytes`, sender and time of arrival of each.
    messages: Vec<(usize, IpAddr, i64)>,
}

impl Batch {
    pub(super) fn push(&mut self, message: &[u8], from: IpAddr, now_ns: i64) {
        if !message.iter().all(u8::is_ascii_whitespace) {
            // The clock may have been set back.
            if ARRIVED_NS.fetch_max(now_ns, Ordering::Relaxed) - now_ns > AHEAD_NS_MAX {
                ARRIVED_NS.store(now_ns, Ordering::Relaxed);
            }
            self.bytes.extend_from_slice(message);
            self.messages.push((self.bytes.len(), from.to_canonical(), ARRIVED_NS.fetch_add(1, Ordering::Relaxed)));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    /// Bytes of memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.messages[..])
    }

    /// Stores the messages. Waits as long as the node is busy or the tenant is over its rate.
    pub(super) async fn store(
        self,
        api: &Api,
        tenant: Option<&Arc<str>>,
        listener: &'static str,
    ) -> Result<(), ApiError> {
        let batch = Arc::new(self);
        loop {
            let started = Instant::now();
            let outcome = batch.try_store(api, tenant).await;
            let status = outcome.as_ref().map_or_else(|error| error.status(Family::Loki).as_u16(), |()| 204);
            api.registry().count_request(listener, status, started.elapsed());
            if !matches!(status, 429 | 503) {
                let tenant = tenant.map_or(crate::request::tenant::TENANT_DEFAULT, |name| name);
                return outcome.inspect_err(|error| api.tell_refused(tenant, listener, error));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_store(self: &Arc<Self>, api: &Api, tenant: Option<&Arc<str>>) -> Result<(), ApiError> {
        api.check_ready()?;
        if api.access().mode == AccessMode::Unknown {
            // The node's drop rules may be as old as its tokens.
            return Err(ApiError::NotReady { reason: READING_TOKENS.to_owned() });
        }
        let tenant = tenant_without_credentials(api, tenant.cloned())?;
        api.check_not_deleted(&tenant)?;
        check_rate(api, &tenant, (Signal::Logs, Piece::First))?;
        let mut cutoffs_ns = BTreeMap::new();
        // Each of the two writes may have to wait for its slots first.
        for _ in 0..4 {
            let (batch, own_api, own_tenant) = (self.clone(), api.clone(), tenant.clone());
            let mut held = api.budget().for_tenant(&tenant).take(self.bytes())?;
            let known = cutoffs_ns.clone();
            let decode = move || Ok((batch.entries(&own_api, &own_tenant, &known, &mut held)?, held));
            let (entries, _held) = decode_off_thread(self.bytes(), decode).await?;
            if let Some(time_ns) = entries.unsettled_ns {
                api.settle(time_ns).await?;
                continue;
            }
            let piece = if cutoffs_ns.is_empty() { Piece::First } else { Piece::Later };
            let stored = write(api, &tenant, piece, entries).await?;
            if piece == Piece::Later || stored.refused.cutoffs_ns.is_empty() {
                return stored.complete("entries");
            }
            // The second write has the expired lines at their arrival. For the other lines it is a retry.
            cutoffs_ns = stored.refused.cutoffs_ns;
        }
        Err(not_settled(api.now_ns()))
    }

    fn entries(
        &self,
        api: &Api,
        tenant: &str,
        cutoffs_ns: &BTreeMap<u64, i64>,
        held: &mut Held,
    ) -> Result<Entries, ApiError> {
        let limits = EntryLimits::of_tenant(api, tenant);
        let shard_of = |slot: Slot| api.shard_of(slot);
        let mut collector = Collector::new(tenant, &limits, &shard_of, held);
        let mut streams = Streams::default();
        let mut start = 0;
        for &(end, from, arrived_ns) in &self.messages {
            let whole = utf8::lossy(&self.bytes[std::mem::replace(&mut start, end)..end]);
            let message = Message::parse(&whole);
            let Fields { labels, metadata } = Fields::new(&message, from, &limits.policy);
            collector.received(1, message.text.len() + bytes_of(&metadata));
            let Some(stream) = streams.of_entry(&mut collector, labels) else { continue };
            // A sender with a wrong clock cannot be told, so its lines are kept at their arrival.
            let is_kept =
                |time_ns: &i64| limits.accepts_time(*time_ns) && Some(time_ns) >= cutoffs_ns.get(&stream.hash);
            let time_ns = message.time_ns.filter(is_kept).unwrap_or(arrived_ns);
            collector.entry(stream, time_ns, message.text, &metadata);
        }
        collector.finish()
    }
}
