//! Counts the samples that arrive behind the time up to which their shard is forwarded. They are stored like all others.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use trine_store::model::Signal;
use trine_store::part::{MetricRecord, MetricsBody, PartHead, PartRef, SampleKind};

#[derive(Default)]
pub(crate) struct LateSamples {
    /// Unix ms by shard. Empty without forwarding.
    read_ms: ArcSwap<BTreeMap<u32, i64>>,
    count: AtomicU64,
}

impl LateSamples {
    /// Notes that the samples of a shard up to this time have been read for a receiver.
    pub(crate) fn read_up_to(&self, shard: u32, time_ms: i64) {
        self.read_ms.rcu(|before| {
            let mut after = BTreeMap::clone(before);
            after.entry(shard).and_modify(|known_ms| *known_ms = time_ms.max(*known_ms)).or_insert(time_ms);
            after
        });
    }

    /// Stops counting until the next [`Self::read_up_to`].
    pub(crate) fn forget(&self) {
        self.read_ms.store(Default::default());
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Looks at a part of which the shard has accepted some samples.
    pub(super) fn took(&self, shard: u32, part: &[u8], forwarded_tenant: &str, accepted: u32) {
        let Some(read_ms) = self.read_ms.load().get(&shard).copied() else { return };
        if PartHead::decode(part).is_ok_and(|head| head.signal == Signal::Metrics && head.tenant == forwarded_tenant)
            && let Ok(part) = PartRef::decode(part)
        {
            self.count.fetch_add(count_up_to(&part, read_ms).min(accepted.into()), Ordering::Relaxed);
        }
    }
}

fn count_up_to(part: &PartRef<'_>, end_ms: i64) -> u64 {
    let mut body = MetricsBody::new(part.body, part.defs.len() as u32);
    let mut count = 0;
    // The shard has applied the part, so it has no error.
    while let Ok(Some(record)) = body.next_record() {
        count += match record {
            MetricRecord::Floats { samples, .. } => samples.filter(|(time_ms, _)| *time_ms <= end_ms).count() as u64,
            MetricRecord::Blob { kind: SampleKind::IntHistogram | SampleKind::FloatHistogram, time_ms, .. } => {
                u64::from(time_ms <= end_ms)
            }
            MetricRecord::Blob { .. } | MetricRecord::Metadata { .. } => 0,
        };
    }
    count
}
