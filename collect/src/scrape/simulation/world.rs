//! The simulated cluster: clocks, leaders, targets and a store.
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};
use trine_store::model::{Labels, STALE_NAN_BITS, Slot};

use crate::exposition::Format;
use crate::scrape::{Body, Failure, Item, Job, Memory, Policy, Samples, ScrapeEnv, Target, Terms};

pub(super) const NODES: usize = 3;
pub(super) const SHARDS: u32 = 4;
const START_MS: i64 = 1_800_000_000_000;

/// A guard that the environment takes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Stale markers are written without a look for newer samples.
    LateMarker,
    /// A node trusts its own belief that it leads.
    SleepingOwner,
    /// A node does not see scrapes that lie ahead of its clock.
    LaggingClock,
}

#[derive(Clone, Default)]
pub(super) struct NodeState {
    pub(super) is_asleep: bool,
    /// It hears of no election, and gets no confirmation.
    pub(super) is_cut: bool,
    pub(super) lag_ms: i64,
    pub(super) believes: Terms,
}

pub(super) struct State {
    pub(super) rng: StdRng,
    pub(super) nodes: [NodeState; NODES],
    /// Node and term of each shard.
    pub(super) leaders: BTreeMap<u32, (usize, u64)>,
    pub(super) series: BTreeMap<Labels, BTreeMap<i64, u64>>,
    /// For each request of a target, the scheduled time that it belongs to by the clock of its sender.
    pub(super) requests: BTreeMap<Labels, Vec<(String, i64)>>,
    pub(super) conflicts: u64,
}

#[derive(Clone)]
pub(super) struct World {
    began: Instant,
    bug: Option<Bug>,
    state: Arc<Mutex<State>>,
}

impl World {
    pub(super) fn new(rng: StdRng, bug: Option<Bug>) -> Self {
        let (nodes, leaders, series, requests, conflicts) = Default::default();
        let state = State { rng, nodes, leaders, series, requests, conflicts };
        Self { began: Instant::now(), bug, state: Arc::new(Mutex::new(state)) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) async fn pass(&self, ms: std::ops::Range<u64>) {
        let ms = self.state().rng.random_range(ms);
        sleep(Duration::from_millis(ms)).await;
    }

    pub(super) fn elect(&self, shard: u32, node: usize) {
        let mut state = self.state();
        let term = state.leaders.get(&shard).map_or(1, |(_, term)| term + 1);
        state.leaders.insert(shard, (node, term));
        state.tell();
    }
}

impl State {
    /// Has the nodes that hear of it know what they lead.
    pub(super) fn tell(&mut self) {
        for (number, node) in self.nodes.iter_mut().enumerate().filter(|(_, node)| !node.is_cut) {
            let led = self.leaders.iter().filter(|(_, (leader, _))| *leader == number);
            node.believes = led.map(|(shard, (_, term))| (*shard, *term)).collect();
        }
    }
}

pub(super) struct Node(pub(super) World, pub(super) usize);

impl Node {
    fn own(&self) -> NodeState {
        self.0.state().nodes[self.1].clone()
    }

    /// Lets some time pass, and more until the node is awake.
    async fn work(&self, ms: std::ops::Range<u64>) {
        self.0.pass(ms).await;
        while self.own().is_asleep {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

impl ScrapeEnv for Node {
    fn now_ms(&self) -> i64 {
        START_MS + self.0.began.elapsed().as_millis() as i64 - self.own().lag_ms
    }

    async fn reach(&self, time_ms: i64) {
        let left_ms = (time_ms - self.now_ms()).max(0) as u64;
        self.work(left_ms..left_ms + 3).await;
    }

    fn shard_of(&self, slot: Slot) -> u32 {
        u32::from(slot.0) % SHARDS
    }

    fn led(&self) -> Terms {
        self.own().believes
    }

    fn term(&self, shard: u32) -> Option<u64> {
        self.led().get(&shard).copied()
    }

    async fn confirm(&self, shards: &[u32]) -> Terms {
        self.work(0..5).await;
        let is_heard = !self.own().is_cut || self.0.bug == Some(Bug::SleepingOwner);
        self.led().into_iter().filter(|(shard, _)| is_heard && shards.contains(shard)).collect()
    }

    async fn fetch(&self, _: &Job, target: &Target, memory: &Memory) -> Result<Body, Failure> {
        let request = (target.url.to_string(), target.times.last(self.now_ms()));
        let count = {
            let mut state = self.0.state();
            let requests = state.requests.entry(target.labels.clone()).or_default();
            requests.push(request);
            requests.len()
        };
        self.work(1..400).await;
        Ok(Body { format: Format::Text, bytes: format!("scrapes {count}\n").into_bytes(), held: memory.nothing() })
    }

    fn policy(&self, _: &str) -> Policy {
        Policy { times_ms: (0, i64::MAX), series_bytes_max: 1000, labels_max: [0; 3], keeps_start_timestamps: false }
    }

    async fn store(&self, _: &Arc<str>, scrapes: Vec<Samples>, _: i64, _: &Memory) -> u64 {
        self.0.pass(1..300).await;
        // A node that is lost amid its write has reached only some shards.
        let is_cut = self.own().is_cut;
        let State { series, conflicts, .. } = &mut *self.0.state();
        for scrape in scrapes {
            scrape.for_each(|_, key, time_ms, item| {
                let (Item::Float(bits), labels) = (item, Labels::decode(key).unwrap()) else { return };
                if is_cut && labels.get("__name__") == Some("up") {
                    return;
                }
                let samples = series.entry(labels).or_default();
                *conflicts += u64::from(*samples.entry(time_ms).or_insert(bits) != bits);
            });
        }
        0
    }

    async fn last_scrapes(&self, _: &Arc<str>, (from_ms, to_ms): (i64, i64)) -> Option<HashMap<Labels, i64>> {
        self.work(1..200).await;
        let to_ms = if self.0.bug == Some(Bug::LaggingClock) { self.now_ms() } else { to_ms };
        let last = |(labels, samples): (&Labels, &BTreeMap<i64, u64>)| {
            let (time_ms, bits) = samples.range(from_ms + 1..=to_ms).next_back()?;
            let target = Labels::from_pairs(labels.iter().skip(1)).ok()?;
            (labels.get("__name__") == Some("up") && *bits != STALE_NAN_BITS).then_some((target, *time_ms))
        };
        Some(self.0.state().series.iter().filter_map(last).collect())
    }

    async fn series(&self, _: &Arc<str>, wanted: &Labels, (from_ms, to_ms): (i64, i64)) -> Option<Vec<Labels>> {
        self.work(1..50).await;
        let seen_ms = if self.0.bug == Some(Bug::LaggingClock) { self.now_ms() } else { to_ms };
        let is_found = |(labels, samples): &(&Labels, &BTreeMap<i64, u64>)| {
            let has_sample =
                samples.range(from_ms + 1..=to_ms).any(|(ms, bits)| *ms <= seen_ms && *bits != STALE_NAN_BITS);
            has_sample && wanted.iter().all(|(name, value)| labels.get(name) == Some(value))
        };
        let found = self.0.state().series.iter().filter(is_found).map(|(labels, _)| labels.clone()).collect();
        Some(if self.0.bug == Some(Bug::LateMarker) { Vec::new() } else { found })
    }
}
