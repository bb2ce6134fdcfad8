//! Everything that scraping needs from its surroundings: time, targets, leadership and the store.
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use trine_store::model::{Labels, Slot};

use super::{Body, Failure, Job, Memory, Samples, Target};

/// Shards that a node leads, and the term of each. A leader that has lost and won a shard has another term.
pub type Terms = BTreeMap<u32, u64>;

/// The store's rules for the samples of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Unix ms of the oldest and of the newest sample that is taken.
    pub times_ms: (i64, i64),
    /// Most bytes of the labels of a series.
    pub series_bytes_max: usize,
    /// Most labels of a series, and the most bytes of a name and of a value. 0 is no limit.
    pub labels_max: [u64; 3],
    pub keeps_start_timestamps: bool,
}

pub trait ScrapeEnv: Send + Sync + 'static {
    /// Unix ms.
    fn now_ms(&self) -> i64;

    /// Returns once the clock shows `time_ms`. It may return earlier if the clock is set back by five minutes or more.
    fn reach(&self, time_ms: i64) -> impl Future<Output = ()> + Send;

    fn shard_of(&self, slot: Slot) -> u32;

    /// The shards that this node believes to lead.
    fn led(&self) -> Terms;

    /// The same for one shard.
    fn term(&self, shard: u32) -> Option<u64>;

    /// Whether only splits have ended this term of a shard. The node has led the shard all along then.
    fn has_only_split(&self, _shard: u32, _term: u64) -> bool {
        false
    }

    /// Whether this node is the first leader of a shard.
    fn is_first_leader(&self, _shard: u32) -> bool {
        false
    }

    /// Those of the shards for which a majority confirms that now.
    fn confirm(&self, shards: &[u32]) -> impl Future<Output = Terms> + Send;

    /// Gets the page of a target. The caller limits the time.
    fn fetch(&self, job: &Job, target: &Target, memory: &Memory) -> impl Future<Output = Result<Body, Failure>> + Send {
        super::fetch(job, target, memory)
    }

    fn policy(&self, tenant: &str) -> Policy;

    /// Stores scrapes of one tenant, and tries again until `until_ms`. Returns the number of samples whose series had
    /// another value at their time.
    fn store(
        &self,
        tenant: &Arc<str>,
        scrapes: Vec<Samples>,
        until_ms: i64,
        memory: &Memory,
    ) -> impl Future<Output = u64> + Send;

    /// Unix ms of the last sample of each series `up` in `from_ms < t <= to_ms`, by its labels without the name.
    /// Series that have ended are missing. `None` without a complete answer.
    fn last_scrapes(
        &self,
        tenant: &Arc<str>,
        range_ms: (i64, i64),
    ) -> impl Future<Output = Option<HashMap<Labels, i64>>> + Send;

    /// The series that have all these labels and a sample in `from_ms < t <= to_ms`. `None` without a complete answer.
    fn series(
        &self,
        tenant: &Arc<str>,
        labels: &Labels,
        range_ms: (i64, i64),
    ) -> impl Future<Output = Option<Vec<Labels>>> + Send;
}
