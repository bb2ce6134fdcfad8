//! Storing decoded OTLP requests; the same for HTTP and gRPC.
use std::sync::{Arc, Mutex, PoisonError};

use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use trine_store::model::{Signal, Slot};
use trine_store::part::Stamps;

use super::metrics::Points;
use super::pieces::Outcome;
use super::{logs, metrics, trace};
use crate::decode::budget::Held;
use crate::decode::conflicts::{Conflicts, conflict_texts};
use crate::error::ApiError;
use crate::ingest::limits::{self, Piece};
use crate::ingest::log_entries::{self, EntryLimits};
use crate::ingest::refusals::{INVALID, Partial, Refusals, Stored};
use crate::ingest::write_limits::{WriteLimits, expired_before_ms};
use crate::metrics::TenantCount;
use crate::request::decode_turns::decode_in_turn;
use crate::state::Api;

/// A decoded request, and the facts that were left out of it because they cannot be read.
#[derive(Debug)]
pub(crate) struct Export<M> {
    pub(crate) request: M,
    pub(crate) refused: Refusals,
    /// Size of its encoded form, which decides the thread that converts it.
    pub(crate) bytes_len: usize,
    pub(crate) piece: Piece,
}

/// Stores spans. `held` is what the request holds of the budget.
pub(crate) async fn traces(
    api: &Api,
    tenant: Arc<str>,
    export: Export<impl trace::Request>,
    mut held: Held,
) -> Result<Stored, ApiError> {
    let Export { request, refused, bytes_len, piece } = export;
    limits::check_rate(api, &tenant, (Signal::Traces, piece))?;
    let (decoder, owner) = (api.clone(), Arc::clone(&tenant));
    let spans = request.spans_count() as u64 + refused.facts;
    api.registry().count_tenant(&tenant, TenantCount { spans, ..TenantCount::default() });
    let decoded = decode_in_turn(&owner, bytes_len, move || {
        let shard_of = |slot: Slot| decoder.shard_of(slot);
        let expired = expired_before_ms(decoder.retention_ms(&tenant, Signal::Traces), decoder.expiry_now_ms());
        let oldest_ms = expired.max(decoder.ingest().kept_from_ms(&tenant, Signal::Traces));
        let limits = trace::SpanLimits {
            attribute_bytes: decoder.config().span_attribute_bytes_max,
            oldest_ns: oldest_ms.saturating_mul(1_000_000),
            now_ns: decoder.now_ns(),
        };
        let decoded = trace::decode(&tenant, request, refused, limits, &shard_of, &mut held)?;
        Ok((decoded, held))
    })
    .await;
    let (decoded, held) = decoded.inspect_err(|_| api.reject(&owner, Signal::Traces, INVALID, spans))?;
    let trace::Decoded { parts, mut refused, cut_count } = decoded;
    refused.count(api, &owner, Signal::Traces);
    api.registry().count_cut(cut_count);
    limits::admit(api, &owner, (Signal::Traces, piece), (spans, bytes_len as u64)).await?;
    let outcomes = api.write(parts.clone()).await?;
    refused.append(limits::left_out(api, &owner, Signal::Traces, &parts, &outcomes).await);
    drop(held);
    Ok(Stored { kept: spans.saturating_sub(refused.facts), refused })
}

/// Stores log records. All pieces of a request share `stamps`.
pub(super) async fn logs(
    api: &Api,
    tenant: Arc<str>,
    export: Export<ExportLogsServiceRequest>,
    stamps: &Mutex<Stamps>,
    mut held: Held,
) -> Result<Stored, ApiError> {
    let Export { request, refused, bytes_len, piece } = export;
    limits::check_rate(api, &tenant, (Signal::Logs, piece))?;
    let (decoder, owner) = (api.clone(), Arc::clone(&tenant));
    let limits = |api: &Api| EntryLimits::of_tenant(api, &owner);
    if let Some(time_ns) = limits(api).unsettled(logs::times_ns(&request)) {
        api.settle(time_ns).await?;
    }
    let limits = limits(api);
    let (mut entries, held) = decode_in_turn(&owner, bytes_len, move || {
        let shard_of = |slot: Slot| decoder.shard_of(slot);
        let entries = logs::decode(&tenant, request, refused, &limits, &shard_of, &mut held)?;
        Ok((entries, held))
    })
    .await?;
    if let Some(time_ns) = entries.unsettled_ns {
        return Err(log_entries::not_settled(time_ns));
    }
    entries.stamp(&mut stamps.lock().unwrap_or_else(PoisonError::into_inner));
    let stored = log_entries::write(api, &owner, piece, entries).await;
    drop(held);
    stored
}

impl Outcome for Stored {
    fn add(&mut self, piece: Self) {
        self.kept += piece.kept;
        self.refused.append(piece.refused);
    }
}

impl Outcome for StoredPoints {
    fn add(&mut self, piece: Self) {
        self.samples.add(piece.samples);
        self.left_out.append(piece.left_out);
        self.rejected_points += piece.rejected_points;
    }
}

/// Outcome of a request with data points.
#[derive(Debug, Default)]
pub(super) struct StoredPoints {
    /// Samples that are stored, and those that are refused: unreadable, too new, too old, too large, or with another value.
    samples: Stored,
    /// Points that are no error for Mimir: of a kind that is not stored, or from sources that a demoted label told apart.
    left_out: Refusals,
    /// Points of which any sample is refused or left out.
    rejected_points: u64,
}

impl StoredPoints {
    fn new(points: Points, conflicts: Conflicts, conflict_texts: Vec<String>) -> Self {
        let Points { kept, mut refused, unsupported: mut left_out, rejected_points, .. } = points;
        let conflicts_count = conflicts.refused + conflicts.demoted;
        // The shards have told the ledger of conflicts.
        refused.facts += conflicts.refused;
        refused.texts.extend(conflict_texts);
        if conflicts.demoted > 0 {
            left_out.facts += conflicts.demoted;
            left_out.texts.push(format!(
                "{} samples are of the same time as one of another source, from which a demoted label told theirs apart",
                conflicts.demoted
            ));
        }
        // Samples that a demotion has made conflict are no fault of the client, so they do not turn the answer into an error.
        let samples = Stored { kept: kept.saturating_sub(conflicts.refused), refused };
        Self { samples, left_out, rejected_points: rejected_points + conflicts_count }
    }

    /// Answer of a collector: all of these points are a partial success, unless nothing is stored.
    pub(super) fn partial(self) -> Result<Partial, ApiError> {
        let Self { samples: Stored { kept, mut refused }, left_out, rejected_points } = self;
        refused.texts.extend(left_out.texts);
        refused.facts = rejected_points;
        Stored { kept, refused }.partial()
    }

    /// Answer of Mimir: an error if a sample is refused, and a partial success if points are left out.
    pub(super) fn mimir(self) -> Result<Option<Partial>, ApiError> {
        let Self { samples: Stored { kept, mut refused }, left_out, .. } = self;
        if refused.is_empty() {
            return Ok((!left_out.is_empty()).then(|| Partial::new(left_out)));
        }
        refused.texts.extend(left_out.texts);
        Stored { kept, refused }.complete("samples")?;
        Ok(None)
    }
}

/// Stores data points.
pub(super) async fn metrics(
    api: &Api,
    tenant: Arc<str>,
    export: Export<ExportMetricsServiceRequest>,
    mut held: Held,
) -> Result<StoredPoints, ApiError> {
    let Export { request, refused, bytes_len, piece } = export;
    limits::check_rate(api, &tenant, (Signal::Metrics, piece))?;
    let (decoder, owner) = (api.clone(), Arc::clone(&tenant));
    let limits = WriteLimits::of_tenant(api, &owner);
    let (mut points, held) = decode_in_turn(&owner, bytes_len, move || {
        let shard_of = |slot: Slot| decoder.shard_of(slot);
        let rules = metrics::Rules { config: &decoder.config().otlp, deltas: decoder.deltas() };
        let points = metrics::decode(&tenant, &request, refused, &limits, &rules, &shard_of, &mut held)?;
        Ok((points, held))
    })
    .await?;
    for refused in [&points.refused, &points.unsupported] {
        refused.count(api, &owner, Signal::Metrics);
    }
    let charged = api.count_dropped(&owner, Signal::Metrics, &points.dropped, points.kept);
    let mut limited = limits::admit_samples(api, &owner, piece, &mut points.parts, charged).await?;
    let outcomes = api.write(points.parts.clone()).await?;
    drop(held);
    limited.append(limits::left_out(api, &owner, Signal::Metrics, &points.parts, &outcomes).await);
    points.kept = points.kept.saturating_sub(limited.facts);
    points.rejected_points += limited.facts;
    points.refused.append(limited);
    let conflicts = Conflicts::of(&points.parts, &outcomes);
    api.count_samples(&owner, points.kept, conflicts);
    let texts = conflict_texts(&points.parts, &outcomes);
    Ok(StoredPoints::new(points, conflicts, texts))
}
