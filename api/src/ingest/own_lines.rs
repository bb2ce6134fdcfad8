//! Log lines that a node has collected itself. They pass the same checks, limits and drop rules as a push.
use std::sync::Arc;

use trine_store::model::{Signal, Slot};

use crate::credentials::{AccessMode, READING_TOKENS};
use crate::decode::budget::Held;
use crate::error::ApiError;
use crate::ingest::limits::{Piece, check_rate};
use crate::ingest::log_entries::streams::Streams;
use crate::ingest::log_entries::{Collector, Entries, EntryLimits, not_settled, write};
use crate::request::call::decode_off_thread;
use crate::state::Api;

/// Max passes over the lines. A pass is repeated if it meets a time whose slot is not settled.
const PASSES_MAX: usize = 3;

/// A line with the labels of its stream.
#[derive(Clone, Debug)]
pub struct OwnLine {
    pub labels: Vec<(String, String)>,
    /// Unix ns. With a time above 0, a repeated line is stored once.
    pub time_ns: i64,
    pub text: String,
}

/// Stores lines for a tenant. After an error, the caller may send all of them again.
///
/// The refusal of single lines is no error, because one such line would hold up all later ones. The ledger counts
/// them, and the node logs the reason under the name `source`.
pub async fn store_own_lines(
    api: &Api,
    tenant: &str,
    source: &'static str,
    lines: Vec<OwnLine>,
) -> Result<(), ApiError> {
    api.check_ready()?;
    if api.access().mode == AccessMode::Unknown {
        // The node's drop rules may be as old as its tokens.
        return Err(ApiError::NotReady { reason: READING_TOKENS.to_owned() });
    }
    api.check_not_deleted(tenant)?;
    let tenant: Arc<str> = tenant.into();
    check_rate(api, &tenant, (Signal::Logs, Piece::First))?;
    let bytes: usize = lines.iter().map(|line| line.text.len()).sum();
    let lines = Arc::new(lines);
    for _ in 0..PASSES_MAX {
        let (own_api, own_tenant, own_lines) = (api.clone(), tenant.clone(), lines.clone());
        let mut held = api.budget().for_tenant(&tenant).take(bytes)?;
        let decode = move || Ok((collect(&own_api, &own_tenant, &own_lines, &mut held)?, held));
        let (entries, _held) = decode_off_thread(bytes, decode).await?;
        if let Some(time_ns) = entries.unsettled_ns {
            api.settle(time_ns).await?;
            continue;
        }
        if let Err(refused) = write(api, &tenant, Piece::First, entries).await?.complete("entries") {
            api.tell_refused(&tenant, source, &refused);
        }
        return Ok(());
    }
    Err(not_settled(api.now_ns()))
}

fn collect(api: &Api, tenant: &str, lines: &[OwnLine], held: &mut Held) -> Result<Entries, ApiError> {
    let limits = EntryLimits::of_tenant(api, tenant);
    let shard_of = |slot: Slot| api.shard_of(slot);
    let mut collector = Collector::new(tenant, &limits, &shard_of, held);
    let mut streams = Streams::default();
    for line in lines {
        collector.received(1, line.text.len());
        if let Some(stream) = streams.of_entry(&mut collector, line.labels.clone()) {
            collector.entry::<&str>(stream, line.time_ns, &line.text, &[]);
        }
    }
    collector.finish()
}
