//! Collections as parts, in the encodings of remote write.
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use trine_query::promql::exemplar::{ExemplarMessage, LabelMessage};
use trine_query::promql::histogram::wire::{HistogramMessage, SpanMessage};
use trine_store::generator::{Collection, Native, Overflow, Point, row_id};
use trine_store::model::Slot;
use trine_store::part::{PartRef, SampleKind};
use trine_store::shard::PartOutcome;

use crate::ingest::sample_parts::Parts;

/// Bytes at which a batch is closed.
const BATCH_BYTES: usize = 512 << 10;

/// Samples for one write.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) parts: Vec<(u32, Bytes)>,
    /// Overflows with their tenants.
    pub(super) overflows: Vec<(Arc<str>, Overflow)>,
}

/// Takes the next samples out of collections. `instance` is the value of their label `__metrics_gen_instance`.
pub(super) fn next_batch(instance: &str, left: &mut Vec<Collection>, shard_of: impl Fn(Slot) -> u32) -> Batch {
    let mut batch = Batch::default();
    let mut bytes = 0;
    while let Some(collection) = left.last_mut().filter(|_| bytes < BATCH_BYTES) {
        let tenant = collection.tenant.clone();
        let mut parts = Parts::new(&tenant, 0, &shard_of);
        let overflows =
            collection.write(instance, BATCH_BYTES - bytes, |key, time_ms, point| add(&mut parts, key, time_ms, point));
        batch.overflows.extend(overflows.into_iter().map(|overflow| (tenant.clone(), overflow)));
        batch.parts.extend(parts.finish().into_iter().inspect(|(_, part)| bytes += part.len()));
        left.pop_if(|collection| collection.is_done());
    }
    batch
}

/// The ids of the rows for whose series a shard had no memory. A tenant's own limit would refuse the overflow series, too.
pub(super) fn refused_rows(parts: &[(u32, Bytes)], outcomes: &[PartOutcome]) -> Vec<u64> {
    let mut rows = Vec::new();
    for ((_, part), outcome) in parts.iter().zip(outcomes) {
        if let Some(over) = &outcome.over_limit
            && over.is_of_memory
            && let Ok(part) = PartRef::decode(part)
        {
            let refused = over.series.iter().filter_map(|position| part.defs.get(*position as usize));
            rows.extend(refused.map(|def| row_id(part.tenant, def.key)));
        }
    }
    rows
}

fn add(parts: &mut Parts<'_, impl Fn(Slot) -> u32>, key: &[u8], timestamp: i64, point: Point<'_>) {
    match point {
        Point::Float(value) => {
            parts.write(key, |part, series| part.floats(series, [(timestamp, value.to_bits())].into_iter()));
        }
        Point::Histogram { count, sum, buckets } => {
            parts.histogram(key, &HistogramMessage { count_float: Some(count), sum, timestamp, ..native(buckets) });
        }
        Point::Exemplar { label, trace_id, seconds } => {
            let label = LabelMessage { name: label.to_owned(), value: format!("{:x}", u128::from_be_bytes(trace_id)) };
            let message = ExemplarMessage { labels: vec![label], value: seconds, timestamp }.encode_to_vec();
            parts.write(key, |part, series| part.blob(series, SampleKind::Exemplar, timestamp, &message));
        }
    }
}

fn native(native: &Native) -> HistogramMessage {
    let mut next = 0;
    let span = |run: &[(i16, f64)]| {
        let offset = i32::from(run[0].0) - next;
        next += offset + run.len() as i32;
        SpanMessage { offset, length: run.len() as u32 }
    };
    HistogramMessage {
        schema: native.schema(),
        zero_count_float: Some(native.zeros),
        positive_spans: native.buckets.chunk_by(|a, b| a.0 + 1 == b.0).map(span).collect(),
        positive_counts: native.buckets.iter().map(|(_, count)| *count).collect(),
        ..HistogramMessage::default()
    }
}
