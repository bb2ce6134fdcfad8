//! Outages of the cluster, as one node notices them. They leave a hole in the data, because no target is scraped and no write is
//! accepted meanwhile.
//!
//! A group notices by itself that it is late. Only this module notices an outage that ends between two of its evaluations.
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trine_query::promql::{self, InstantQuery};
use trine_query::scatter::Scatter;

use super::Ruler;
use crate::jobs::Job;
use crate::meta::ShardRecord;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Time limit of the query that asks whether all shards answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval that is assumed for clients that push data. It also bounds the outage that counts as no hole.
const PUSH_INTERVAL_MS: u64 = 30_000;
/// Longer intervals of scrapes and recording rules count as this one, so that one rare job does not delay all alerts.
const INTERVAL_MS_MAX: u64 = 60_000;
/// Time in which a node discovers its targets and takes them over.
const DISCOVERY_MS: u64 = 5_000;

/// A time in which a shard had no majority. All times are Unix ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outage {
    pub(super) noticed_ms: i64,
    /// Whether the node has noticed the outage at its own start. The outage began at an unknown time before.
    pub(super) is_start: bool,
    /// `None` while the outage lasts.
    pub(super) end_ms: Option<i64>,
}

/// Pace at which the data of rules arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cadence {
    /// A longer outage leaves a hole.
    pub(super) hole_ms: i64,
    /// Time after a hole in which each target is scraped twice, and each recording rule reads these scrapes.
    pub(super) settle_ms: i64,
    pub(super) has_scrapes: bool,
}

impl Cadence {
    /// The cadence for the intervals of all scrape jobs, and the longest interval of a recording rule.
    pub(super) fn new(scrapes_ms: &[u64], recording_ms: u64) -> Self {
        let shortest_ms = scrapes_ms.iter().copied().fold(PUSH_INTERVAL_MS, u64::min);
        let longest_ms = scrapes_ms.iter().copied().max().unwrap_or(PUSH_INTERVAL_MS);
        let settle_ms = DISCOVERY_MS + 2 * longest_ms.min(INTERVAL_MS_MAX) + recording_ms.min(INTERVAL_MS_MAX);
        Self { hole_ms: shortest_ms as i64, settle_ms: settle_ms as i64, has_scrapes: !scrapes_ms.is_empty() }
    }
}

impl Default for Cadence {
    /// The cadence of pushed data.
    fn default() -> Self {
        Self::new(&[], 0)
    }
}

impl Ruler {
    /// Notes outages until the task is aborted.
    pub(super) async fn watch_outages(self: Arc<Self>, since_ms: i64, job: Job) {
        let mut last = None;
        let mut open = Outage { noticed_ms: since_ms, is_start: true, end_ms: None };
        loop {
            self.outage.store(Some(Arc::new(open)));
            while self.lacks_shard().await {
                tokio::time::sleep(LOOK_EVERY).await;
            }
            let end_ms = self.clock().now_ms();
            // A node that leads nothing now may have been the only one that was away, as in a rolling restart. If the others
            // were away too, the leaders among them note the hole in the state of their groups.
            let leads = self.context.handles().values().any(|handle| handle.group.is_leader());
            if leads && (open.is_start || end_ms - open.noticed_ms > self.hole_ms()) {
                last = Some(Arc::new(Outage { end_ms: Some(end_ms), ..open }));
            }
            self.outage.store(last.clone());
            open = Outage { noticed_ms: self.next_outage(&job).await, is_start: false, end_ms: None };
        }
    }

    /// Waits until a shard lacks its majority, or until this process has been paused. Returns the Unix ms of the last look before.
    async fn next_outage(&self, job: &Job) -> i64 {
        loop {
            let looked = Instant::now();
            tokio::time::sleep(LOOK_EVERY).await;
            let gap_ms = looked.elapsed().saturating_sub(LOOK_EVERY).as_millis() as i64;
            let live = self.context.live();
            let me = self.context.node_id();
            let is_live = |node: u64| node == me || live.contains_key(&node);
            let has_majority = |shard: &ShardRecord| {
                2 * shard.replicas.iter().filter(|replica| is_live(replica.node)).count() > shard.replicas.len()
            };
            let meta = self.context.meta();
            let is_whole = meta.nodes.keys().all(|node| is_live(*node)) || meta.shards.values().all(has_majority);
            job.succeed();
            if gap_ms > self.hole_ms() || !is_whole {
                return self.clock().now_ms() - gap_ms;
            }
        }
    }

    fn hole_ms(&self) -> i64 {
        self.wanted.load().around.cadence.hole_ms
    }

    /// Whether a shard does not answer a query for a time without data.
    async fn lacks_shard(&self) -> bool {
        let around =
            self.surroundings(&Arc::from(self.config.tenant.as_str()), &self.wanted.load().around, PROBE_TIMEOUT);
        let scatter: Arc<dyn Scatter> = around.overlay.clone();
        let query = InstantQuery { query: "up".to_owned(), time_ms: 1, lookback_ms: 1, limit: 0 };
        let answer = promql::instant(&scatter, &around.query(), &query).await;
        matches!(answer, Err(trine_query::Error::ShardMissing(_) | trine_query::Error::Timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_interval_makes_a_hole_and_the_longest_fills_it() {
        let seconds = |scrapes_s: &[u64], recording_s: u64| {
            let scrapes_ms: Vec<u64> = scrapes_s.iter().map(|s| s * 1000).collect();
            let Cadence { hole_ms, settle_ms, .. } = Cadence::new(&scrapes_ms, recording_s * 1000);
            (hole_ms / 1000, settle_ms / 1000)
        };
        assert_eq!(seconds(&[15], 0), (15, 35));
        assert_eq!(seconds(&[30, 5], 30), (5, 95));
        assert_eq!(seconds(&[3600], 3600), (30, 185));
        assert_eq!(seconds(&[], 0), (30, 65));
    }
}
