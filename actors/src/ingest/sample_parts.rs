//! Parts of the samples that a node makes itself: scrapes, results of rules, and metrics from traces.
use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_query::targets::MetricFamily;
use trine_store::model::Slot;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::part::{METRICS_PART_BYTES_TARGET, MetricsPartBuilder, SampleKind};

/// Parts that fill up with one tenant's samples, each with its shard.
pub(crate) struct Parts<'a, F> {
    tenant: &'a str,
    origin: u128,
    shard_of: F,
    open: BTreeMap<u32, MetricsPartBuilder>,
    full: Vec<(u32, Bytes)>,
}

impl<'a, F: Fn(Slot) -> u32> Parts<'a, F> {
    pub(crate) fn new(tenant: &'a str, origin: u128, shard_of: F) -> Self {
        Self { tenant, origin, shard_of, open: BTreeMap::new(), full: Vec::new() }
    }

    /// Writes to the open part of a series' shard. `key` has its canonical labels.
    pub(crate) fn write(&mut self, key: &[u8], write: impl FnOnce(&mut MetricsPartBuilder, u32)) {
        self.write_hashed(key_hash(self.tenant, key), key, write);
    }

    /// The same for a series whose `key_hash` is known.
    #[inline]
    pub(crate) fn write_hashed(&mut self, hash: u64, key: &[u8], write: impl FnOnce(&mut MetricsPartBuilder, u32)) {
        self.write_at(hash, |part| {
            let series = part.series(hash, key);
            write(part, series);
        });
    }

    /// Writes the metadata of a family to the shard of its name.
    pub(crate) fn metadata(&mut self, family: &MetricFamily) {
        let MetricFamily { name, metric_type, help, unit } = family;
        self.write_at(key_hash(self.tenant, name.as_bytes()), |part| part.metadata(name, *metric_type, help, unit));
    }

    #[inline]
    fn write_at(&mut self, hash: u64, write: impl FnOnce(&mut MetricsPartBuilder)) {
        let shard = (self.shard_of)(slot_of_hash(hash));
        let new = || MetricsPartBuilder::new(self.tenant).with_origin(self.origin);
        let part = self.open.entry(shard).or_insert_with(new);
        write(part);
        if part.bytes_len() >= METRICS_PART_BYTES_TARGET {
            self.full.push((shard, part.take().into()));
        }
    }

    /// Writes a native histogram with float counts, at the time of its message.
    pub(crate) fn histogram(&mut self, key: &[u8], message: &HistogramMessage) {
        self.write(key, |part, series| {
            part.blob(series, SampleKind::FloatHistogram, message.timestamp, &message.encode_to_vec());
        });
    }

    pub(crate) fn finish(self) -> Vec<(u32, Bytes)> {
        let open = self.open.into_iter().filter(|(_, part)| !part.is_empty());
        self.full.into_iter().chain(open.map(|(shard, part)| (shard, part.finish().into()))).collect()
    }
}
