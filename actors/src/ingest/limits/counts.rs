//! Counts of the tenants that this node counts for. Pure: limits and time come in.
use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use trine_store::model::Signal;

use super::Usage;
use super::bucket::{Bucket, Rate};

/// Time after which a shard's count that nobody repeats is out of date: its series are not active any more.
const COUNT_LIFE: Duration = Duration::from_secs(20 * 60);
/// Time for which a node that begins to count relies on the counts that others know.
const BEGINNING: Duration = Duration::from_secs(5);

type Key = (Box<str>, Signal);

/// Rates and active series by tenant and signal.
#[derive(Debug)]
pub(super) struct Counts {
    /// Time since which the same nodes count. Another one may have given away the bursts before.
    since: Instant,
    rates: HashMap<Key, Bucket>,
    /// By metric; the empty name stands for all series of the tenant.
    series: HashMap<Key, HashMap<Box<str>, SeriesCount>>,
}

/// Active series by shard.
#[derive(Debug)]
struct SeriesCount {
    began: Instant,
    /// Count of the cluster that a leader heard from the node that counted before.
    known: u64,
    shards: HashMap<u32, (u64, Instant)>,
}

/// A leader's count for one metric or the whole tenant, and its wish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wish<'a> {
    pub(super) shard: u32,
    /// Empty for the whole tenant.
    pub(super) metric: &'a str,
    pub(super) active: u64,
    pub(super) wanted: u64,
    pub(super) known: u64,
}

impl SeriesCount {
    fn new(now: Instant) -> Self {
        Self { began: now, known: 0, shards: HashMap::new() }
    }

    /// Takes a shard's count, and returns that of the cluster.
    fn note(&mut self, wish: &Wish<'_>, now: Instant) -> u64 {
        self.known = self.known.max(wish.known);
        self.shards.insert(wish.shard, (wish.active, now));
        self.total(now)
    }

    /// Adds what a shard may take, and returns the count of the cluster.
    fn give(&mut self, wish: &Wish<'_>, granted: u64, now: Instant) -> u64 {
        self.shards.insert(wish.shard, (wish.active + granted, now));
        // What was granted is in no older count.
        self.known = if self.known > 0 { self.known + granted } else { 0 };
        self.total(now)
    }

    fn total(&self, now: Instant) -> u64 {
        let sum = self.shards.values().map(|(active, _)| active).sum();
        if now.saturating_duration_since(self.began) < BEGINNING { self.known.max(sum) } else { sum }
    }
}

impl Counts {
    pub(super) fn new(now: Instant) -> Self {
        Self { since: now, rates: HashMap::new(), series: HashMap::new() }
    }

    /// Notes that this node may count for other tenants from now on.
    pub(super) fn begin(&mut self, now: Instant) {
        self.since = now;
    }

    /// Takes requests in their order. Returns the number of those that may pass, and the pause of the next one.
    pub(super) fn take(
        &mut self,
        (tenant, signal): (&str, Signal),
        rate: Rate,
        (passed, amounts): (u64, &[u64]),
        now: Instant,
    ) -> (usize, Option<Duration>) {
        let bucket = self.rates.entry((tenant.into(), signal)).or_insert_with(|| Bucket::new(rate, self.since));
        bucket.charge(rate, passed, now);
        for (at, amount) in amounts.iter().enumerate() {
            if let Err(pause) = bucket.take(rate, *amount, now) {
                return (at, Some(pause));
            }
        }
        (amounts.len(), None)
    }

    /// Pause of the tenant's next request, as far as this node counts it.
    pub(super) fn pause(&mut self, (tenant, signal): (&str, Signal), rate: Rate, now: Instant) -> Option<Duration> {
        self.rates.get_mut(&(Box::from(tenant), signal))?.pause(rate, now)
    }

    /// Notes a shard's counts. Returns for each wish the number of new series that the shard may take under the limits of the tenant
    /// and of each metric (0: no limit), and the count of the cluster with them.
    ///
    /// A series takes room of the tenant only if its metric has room.
    pub(super) fn grant(
        &mut self,
        key: (&str, Signal),
        wishes: &[Wish<'_>],
        (of_tenant, of_metric): (u64, u64),
        now: Instant,
    ) -> Vec<(u64, u64)> {
        let metrics = self.series.entry((key.0.into(), key.1)).or_default();
        let mut room = |wish: &Wish<'_>| {
            let limit = if wish.metric.is_empty() { of_tenant } else { of_metric };
            let total = metrics.entry(wish.metric.into()).or_insert_with(|| SeriesCount::new(now)).note(wish, now);
            if limit == 0 { wish.wanted } else { wish.wanted.min(limit.saturating_sub(total)) }
        };
        let mut granted: Vec<u64> = wishes.iter().map(&mut room).collect();
        if let Some(tenant) = wishes.iter().position(|wish| wish.metric.is_empty()) {
            let of_metrics = wishes.iter().zip(&granted).filter(|(wish, _)| !wish.metric.is_empty());
            let refused: u64 = of_metrics.map(|(wish, granted)| wish.wanted - granted).sum();
            let all = granted[tenant].min(wishes[tenant].wanted.saturating_sub(refused));
            let mut left = all;
            for (_, granted) in granted.iter_mut().enumerate().filter(|(at, _)| *at != tenant) {
                *granted = left.min(*granted);
                left -= *granted;
            }
            granted[tenant] = all;
        }
        let give = |(wish, granted): (&Wish<'_>, u64)| {
            let total = metrics.get_mut(wish.metric).map_or(granted, |count| count.give(wish, granted, now));
            (granted, total)
        };
        wishes.iter().zip(granted).map(give).collect()
    }

    /// Use of a tenant's limits, by signal.
    pub(super) fn usage(&self, tenant: &str, now: Instant) -> [Usage; Signal::ALL.len()] {
        Signal::ALL.map(|signal| {
            let key = (Box::from(tenant), signal);
            let per_second = self.rates.get(&key).map_or(0, |bucket| bucket.used_per_second(now));
            let active_series = self.series.get(&key).and_then(|metrics| Some(metrics.get("")?.total(now)));
            Usage { per_second, active_series: active_series.unwrap_or(0) }
        })
    }

    /// Forgets what is out of date.
    pub(super) fn sweep(&mut self, now: Instant) {
        self.rates.retain(|_, bucket| !bucket.is_idle(now));
        for metrics in self.series.values_mut() {
            for count in metrics.values_mut() {
                count.shards.retain(|_, (active, at)| *active > 0 && now.saturating_duration_since(*at) < COUNT_LIFE);
            }
            metrics.retain(|_, count| !count.shards.is_empty());
        }
        self.series.retain(|_, metrics| !metrics.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: (&str, Signal) = ("t", Signal::Metrics);

    fn wish(shard: u32, active: u64, wanted: u64) -> Wish<'static> {
        Wish { shard, metric: "", active, wanted, known: 0 }
    }

    /// The answer to one wish of the whole tenant.
    fn grant(counts: &mut Counts, wish: Wish<'_>, limit: u64, now: Instant) -> (u64, u64) {
        counts.grant(KEY, &[wish], (limit, limit), now)[0]
    }

    #[test]
    fn shards_share_the_limit_of_the_tenant() {
        let now = Instant::now();
        let mut counts = Counts::new(now);
        assert_eq!(grant(&mut counts, wish(0, 0, 60), 100, now), (60, 60));
        assert_eq!(grant(&mut counts, wish(1, 0, 60), 100, now), (40, 100));
        assert_eq!(grant(&mut counts, wish(0, 60, 1), 100, now), (0, 100));
        assert_eq!(counts.usage("t", now)[0].active_series, 100);
        // Ten series of shard 0 are not active any more, so another shard has room.
        assert_eq!(grant(&mut counts, wish(0, 50, 0), 100, now), (0, 90));
        assert_eq!(grant(&mut counts, wish(2, 0, 20), 100, now), (10, 100));
        assert_eq!(grant(&mut counts, Wish { metric: "up", ..wish(2, 0, 20) }, 5, now), (5, 5));
        assert_eq!(counts.grant(("u", Signal::Metrics), &[wish(2, 0, 20)], (0, 0), now), [(20, 20)]);
        counts.sweep(now + COUNT_LIFE);
        assert_eq!(counts.usage("t", now)[0].active_series, 0);
    }

    #[test]
    fn a_metric_over_its_limit_takes_no_room_of_the_others() {
        let now = Instant::now();
        let mut counts = Counts::new(now);
        let of = |metric, active, wanted| Wish { metric, ..wish(0, active, wanted) };
        let answer = counts.grant(KEY, &[of("", 0, 1_010), of("flood", 0, 1_000), of("up", 0, 10)], (500, 100), now);
        assert_eq!(answer, [(110, 110), (100, 100), (10, 10)]);
        // The tenant has less room than its metrics.
        let answer = counts.grant(KEY, &[of("", 110, 60), of("a", 0, 30), of("b", 0, 30)], (150, 100), now);
        assert_eq!(answer, [(40, 150), (30, 30), (10, 10)]);
        // Series without a metric come last.
        let answer = counts.grant(KEY, &[of("a", 30, 5), of("", 150, 10)], (157, 100), now);
        assert_eq!(answer, [(5, 35), (7, 157)]);
    }

    #[test]
    fn a_node_that_begins_to_count_relies_on_what_others_know() {
        let now = Instant::now();
        let mut counts = Counts::new(now);
        let told = Wish { known: 95, ..wish(0, 30, 10) };
        assert_eq!(grant(&mut counts, told, 100, now), (5, 100));
        assert_eq!(grant(&mut counts, wish(1, 30, 10), 100, now), (0, 100));
        // By now every leader has reported.
        let later = now + BEGINNING;
        assert_eq!(grant(&mut counts, wish(1, 30, 10), 100, later), (10, 75));
    }
}
