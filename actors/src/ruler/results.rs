//! Results of rules on their way to the shards.
use bytes::Bytes;
use trine_query::promql::MatrixSeries;
use trine_query::promql::histogram::Histogram;
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_query::rules::Sample;
use trine_store::model::Slot;

use crate::ingest::sample_parts::Parts;

/// Samples of a series that are added to a part at a time.
const SAMPLES_AT_ONCE: usize = 1_000;

fn message(time_ms: i64, histogram: &Histogram) -> HistogramMessage {
    HistogramMessage { timestamp: time_ms, ..HistogramMessage::from(histogram) }
}

/// Parts of the samples of one tenant, each with its shard.
pub(super) fn parts(tenant: &str, samples: &[Sample], shard_of: impl Fn(Slot) -> u32) -> Vec<(u32, Bytes)> {
    let mut parts = Parts::new(tenant, 0, shard_of);
    for sample in samples {
        match &sample.histogram {
            None => parts.write(sample.labels.as_bytes(), |part, series| {
                part.floats(series, [(sample.time_ms, sample.value.to_bits())].into_iter());
            }),
            Some(histogram) => parts.histogram(sample.labels.as_bytes(), &message(sample.time_ms, histogram)),
        }
    }
    parts.finish()
}

/// The same for series with many samples each. The same results may be written again after a deletion, by another `origin`.
pub(super) fn parts_of_series(
    (tenant, origin): (&str, u128),
    found: &[MatrixSeries],
    shard_of: impl Fn(Slot) -> u32,
) -> Vec<(u32, Bytes)> {
    let mut parts = Parts::new(tenant, origin, shard_of);
    for MatrixSeries { labels, points, histograms } in found {
        for points in points.chunks(SAMPLES_AT_ONCE) {
            parts.write(labels.as_bytes(), |part, series| {
                part.floats(series, points.iter().map(|(time_ms, value)| (*time_ms, value.to_bits())));
            });
        }
        for (time_ms, histogram) in histograms {
            parts.histogram(labels.as_bytes(), &message(*time_ms, histogram));
        }
    }
    parts.finish()
}

#[cfg(test)]
mod tests {
    use trine_store::model::Labels;
    use trine_store::model::signal::slot_of_hash;
    use trine_store::part::{METRICS_PART_BYTES_TARGET, PartRef};

    use super::*;

    #[test]
    fn samples_are_cut_into_parts_of_their_shards() {
        let sample = |n: u32| {
            let labels = Labels::from_pairs([("__name__", "job:up:sum"), ("job", &format!("job-{n:08}"))]).unwrap();
            Sample::float(labels, 1_000, f64::from(n))
        };
        let samples: Vec<Sample> = (0..10_000).map(sample).collect();
        let shard_of = |slot: Slot| u32::from(slot.0) % 3;
        let parts = parts("t", &samples, shard_of);
        let mut facts = 0;
        for (shard, part) in &parts {
            assert!(part.len() < METRICS_PART_BYTES_TARGET + 1024, "{}", part.len());
            let part = PartRef::decode(part).unwrap();
            assert!(part.defs.iter().all(|def| shard_of(slot_of_hash(def.hash)) == *shard));
            facts += part.facts_count;
        }
        assert_eq!(facts, 10_000);
    }
}
