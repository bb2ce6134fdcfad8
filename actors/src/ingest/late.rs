//! Counts the samples that arrive behind the time up to which their shard is forwarded. They are stored like all others.
mod ages;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use trine_store::model::Signal;
use trine_store::part::{MetricRecord, MetricsBody, PartHead, PartRef, SampleKind};
use trine_store::shard::PartOutcome;

pub(crate) use self::ages::{AGE_KEPT_MS, Ages, JOBS_MAX, JobAge, job_hash};

/// Series that each table of old samples remembers. A table takes about 2 MiB then.
const SERIES_MAX: usize = 100_000;

#[derive(Default)]
pub(crate) struct LateSamples {
    /// By shard and receiver. Empty without forwarding.
    read: ArcSwap<BTreeMap<(u32, u64), Arc<ReadUpTo>>>,
    /// Time of the last late sample of each series, because some clients repeat a sample until its value changes.
    last_ms: Mutex<HashMap<u64, i64>>,
    count: AtomicU64,
    pub(crate) ages: Ages,
}

/// The Unix ms up to which a shard has been read for one receiver.
pub(crate) struct ReadUpTo {
    pub(crate) time_ms: i64,
    /// The earlier times of the jobs that have a delay of their own.
    pub(crate) jobs: Vec<(u64, i64)>,
}

impl LateSamples {
    pub(crate) fn read_up_to(&self, shard: u32, receiver: u64, read: ReadUpTo) {
        let read = Arc::new(read);
        self.read.rcu(|before| {
            let mut after = BTreeMap::clone(before);
            after.insert((shard, receiver), read.clone());
            after
        });
    }

    /// Stops counting until the next [`Self::read_up_to`].
    pub(crate) fn forget(&self) {
        self.read.store(Default::default());
    }

    /// Whether any samples are forwarded.
    pub(crate) fn is_counting(&self) -> bool {
        !self.read.load().is_empty()
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Looks at a part that the shard has applied.
    pub(super) fn took(&self, shard: u32, part: &[u8], forwarded_tenant: &str, outcome: &PartOutcome) {
        let all = self.read.load();
        let reads = || all.range((shard, 0)..=(shard, u64::MAX)).map(|(_, read)| read);
        let Some(newest_ms) = reads().map(|read| read.time_ms).max() else { return };
        if !PartHead::decode(part).is_ok_and(|head| head.signal == Signal::Metrics && head.tenant == forwarded_tenant) {
            return;
        }
        let Ok(part) = PartRef::decode(part) else { return };
        let mut last_ms = None;
        let (mut new, mut again) = (0u32, 0u32);
        for_each_sample(&part, |series, time_ms| {
            let def = &part.defs[series as usize];
            if time_ms > newest_ms || !reads().any(|read| read.has(def.key, time_ms)) {
                return;
            }
            let last_ms = last_ms.get_or_insert_with(|| self.last_ms.lock().unwrap_or_else(PoisonError::into_inner));
            if last_ms.len() >= SERIES_MAX {
                last_ms.clear();
            }
            if last_ms.insert(def.hash, time_ms) == Some(time_ms) { again += 1 } else { new += 1 }
        });
        // The outcome does not name the samples that the shard had already, and after a seal it does not know them.
        let known = (outcome.repeated + outcome.conflicts_count).saturating_sub(again);
        self.count.fetch_add(new.saturating_sub(known).min(outcome.accepted).into(), Ordering::Relaxed);
    }
}

impl ReadUpTo {
    fn has(&self, key: &[u8], time_ms: i64) -> bool {
        let job = if self.jobs.is_empty() { 0 } else { job_hash(key) };
        time_ms <= self.jobs.iter().find(|(known, _)| *known == job).map_or(self.time_ms, |(_, own_ms)| *own_ms)
    }
}

/// Calls `each` with the series and the time of each float and histogram.
fn for_each_sample(part: &PartRef<'_>, mut each: impl FnMut(u32, i64)) {
    let mut body = MetricsBody::new(part.body, part.defs.len() as u32);
    // The shard has applied the part, so it has no error.
    while let Ok(Some(record)) = body.next_record() {
        match record {
            MetricRecord::Floats { series, samples } => samples.for_each(|(time_ms, _)| each(series, time_ms)),
            MetricRecord::Blob {
                series, kind: SampleKind::IntHistogram | SampleKind::FloatHistogram, time_ms, ..
            } => each(series, time_ms),
            MetricRecord::Blob { .. } | MetricRecord::Metadata { .. } => {}
        }
    }
}
