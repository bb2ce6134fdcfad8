//! Active series or log streams of one tenant in one shard. Pure: the time comes in.
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use trine_store::model::Labels;
use trine_store::part::DefRef;

/// A series is active for so many minutes after its latest sample.
pub(super) const ACTIVE_MINUTES: u32 = 20;

#[derive(Debug)]
struct Seen {
    minute: u32,
    /// Id of the metric; 0 unless series are counted by metric.
    metric: u32,
}

/// A metric with active series.
#[derive(Debug)]
struct Metric {
    id: u32,
    count: u64,
}

/// Series by the hash of tenant and labels: a collision would only miss one of many.
#[derive(Debug, Default)]
pub(super) struct Active {
    by_metric: bool,
    series: HashMap<u64, Seen>,
    metrics: HashMap<Arc<str>, Metric>,
    /// Id of the newest metric.
    last_id: u32,
    /// Metrics that have lost series since the last report.
    shrunk: BTreeSet<Arc<str>>,
    /// Last count of the whole cluster, by metric; the empty name stands for all series.
    known: HashMap<Arc<str>, u64>,
}

/// A new series, with its position in the part and its metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NewSeries {
    pub(super) position: u32,
    pub(super) hash: u64,
    pub(super) metric: Arc<str>,
}

impl Active {
    pub(super) fn new(by_metric: bool) -> Self {
        Self { by_metric, ..Self::default() }
    }

    /// Active series, all or of one metric.
    pub(super) fn count(&self, metric: &str) -> u64 {
        if metric.is_empty() {
            self.series.len() as u64
        } else {
            self.metrics.get(metric).map_or(0, |known| known.count)
        }
    }

    /// Last count of the whole cluster.
    pub(super) fn known(&self, metric: &str) -> u64 {
        self.known.get(metric).copied().unwrap_or(0)
    }

    pub(super) fn heard(&mut self, metric: &str, active: u64) {
        self.known.insert(metric.into(), active);
    }

    /// Notes the series of a part, and returns those that are not active yet.
    pub(super) fn see(&mut self, defs: &[DefRef<'_>], minute: u32) -> Vec<NewSeries> {
        let mut new: Vec<NewSeries> = Vec::new();
        for (position, def) in (0..).zip(defs) {
            match self.series.get_mut(&def.hash) {
                Some(seen) => seen.minute = minute,
                None => new.push(NewSeries { position, hash: def.hash, metric: self.metric_of(def.key) }),
            }
        }
        new
    }

    fn metric_of(&self, key: &[u8]) -> Arc<str> {
        if !self.by_metric {
            // The empty default is static, so it allocates nothing.
            return Arc::default();
        }
        let labels = Labels::decode(key).ok();
        let name = labels.as_ref().and_then(|labels| labels.get("__name__")).unwrap_or_default();
        match self.metrics.get_key_value(name) {
            Some((known, _)) => known.clone(),
            None => name.into(),
        }
    }

    /// Adds a series that may be stored.
    pub(super) fn add(&mut self, hash: u64, metric: Arc<str>, minute: u32) {
        let seen = match self.series.entry(hash) {
            Entry::Vacant(place) => place.insert(Seen { minute, metric: 0 }),
            Entry::Occupied(mut known) => {
                known.get_mut().minute = minute;
                return;
            }
        };
        if self.by_metric {
            let metric = self.metrics.entry(metric).or_insert_with(|| {
                self.last_id = self.last_id.wrapping_add(1);
                Metric { id: self.last_id, count: 0 }
            });
            metric.count += 1;
            seen.metric = metric.id;
        }
    }

    /// Adds a series that the shard stores already.
    pub(super) fn add_stored(&mut self, hash: u64, key: &[u8], minute: u32) {
        let metric = self.metric_of(key);
        self.add(hash, metric, minute);
    }

    /// Forgets series that are not active any more.
    pub(super) fn prune(&mut self, minute: u32) {
        let Self { series, metrics, shrunk, by_metric, .. } = self;
        let mut lost: HashMap<u32, u64> = HashMap::new();
        series.retain(|_, seen| {
            let is_active = seen.minute + ACTIVE_MINUTES > minute;
            if !is_active && *by_metric {
                *lost.entry(seen.metric).or_default() += 1;
            }
            is_active
        });
        metrics.retain(|name, metric| {
            if let Some(count) = lost.get(&metric.id) {
                shrunk.insert(name.clone());
                metric.count = metric.count.saturating_sub(*count);
            }
            metric.count > 0
        });
        // Some room stays, so that steady churn does not rebuild the tables each time.
        series.shrink_to(series.len() * 3 / 2);
        metrics.shrink_to(metrics.len() * 3 / 2);
        let is_silent = series.is_empty();
        self.known.retain(|metric, _| !is_silent && (metric.is_empty() || metrics.contains_key(metric)));
        self.known.shrink_to(self.known.len() * 3 / 2);
    }

    /// Metrics whose count the other node does not know: those that lost series, or all of them.
    pub(super) fn due_for_report(&mut self, all: bool) -> Vec<Arc<str>> {
        let shrunk = std::mem::take(&mut self.shrunk);
        if all { self.metrics.keys().cloned().chain(shrunk).collect() } else { shrunk.into_iter().collect() }
    }
}

#[cfg(test)]
mod tests {
    use trine_store::model::signal::key_hash;

    use super::*;

    #[test]
    fn series_count_until_they_are_silent() {
        let labels = |n: u32| {
            let (metric, n) = (format!("m{}", n % 2), n.to_string());
            Labels::from_pairs([("__name__", metric.as_str()), ("n", n.as_str())]).unwrap()
        };
        let all: Vec<Labels> = (0..10).map(labels).collect();
        let defs: Vec<DefRef<'_>> =
            all.iter().map(|l| DefRef { hash: key_hash("t", l.as_bytes()), key: l.as_bytes() }).collect();
        let mut active = Active::new(true);
        let new = active.see(&defs, 100);
        assert_eq!(new.iter().map(|series| series.position).collect::<Vec<_>>(), (0..10).collect::<Vec<_>>());
        new.into_iter().take(8).for_each(|series| active.add(series.hash, series.metric, 100));
        assert_eq!((active.count(""), active.count("m0"), active.count("m1"), active.count("m2")), (8, 4, 4, 0));
        let again = active.see(&defs[..9], 110);
        assert_eq!(again.iter().map(|series| series.position).collect::<Vec<_>>(), [8]);
        active.see(&defs[..2], 115);
        active.prune(130);
        assert_eq!((active.count(""), active.count("m0")), (2, 1));
        assert_eq!(active.due_for_report(false), ["m0".into(), "m1".into()]);
        assert!(active.due_for_report(false).is_empty());
        assert_eq!(active.due_for_report(true).len(), 2);
    }

    #[test]
    fn series_are_small_and_their_table_shrinks() {
        assert_eq!(size_of::<(u64, Seen)>(), 16);
        let mut active = Active::new(false);
        (0..10_000).for_each(|hash| active.add_stored(hash, b"", 0));
        active.add_stored(7, b"", 1);
        active.prune(ACTIVE_MINUTES);
        assert_eq!(active.count(""), 1);
        assert!(active.series.capacity() < 16);
    }
}
