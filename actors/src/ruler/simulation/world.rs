//! Nodes, shards, registers and an Alertmanager, as a group sees them.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::{BoxFuture, poll_fn};
use futures::stream::{self, BoxStream};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;
use trine_query::fragment::Fragment;
use trine_query::memory::Account;
use trine_query::rules::Sample;
use trine_query::rules::evaluate::{Evaluation, PlannedGroup, Surroundings};
use trine_query::rules::group::{Language, ReadOptions, read_file};
use trine_query::rules::overlay::Overlay;
use trine_query::scatter::{Item, QueryContext, Restrictions, Scatter, ShardAnswer};
use trine_store::fair::{Limit, Pool};
use trine_store::model::{Labels, Slot};

use crate::context::registers::{Register, RegisterChange, RegisterError};
use crate::error::WriteError;
use crate::ruler::Around;
use crate::ruler::changes::Changes;
use crate::ruler::env::{Registers, RuleEnv};
use crate::ruler::key::{GroupKey, Source};
use crate::ruler::notifier::Notification;
use crate::ruler::outage::Outage;
use crate::ruler::places::Place;
use crate::ruler::refusals::Refusals;

pub(super) const NODES: usize = 3;
pub(super) const SECOND: i64 = 1_000;
pub(super) const MINUTE: i64 = 60 * SECOND;
pub(super) const INTERVAL: i64 = 15 * SECOND;
pub(super) const START: i64 = 1_700_000_000_000;
pub(super) const END: i64 = START + 40 * MINUTE;
/// Time without faults at the end.
pub(super) const CALM: i64 = 6 * MINUTE;

/// Guards that a test takes away, to test the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    None,
    /// An answer without a shard counts as a whole one.
    PartialAnswer,
    /// A node that has lost the group unawares changes the group's state.
    SleepingOwner,
    /// A node whose clock lags evaluates again what has been evaluated.
    LaggingClock,
}

pub(super) struct World {
    pub(super) bug: Bug,
    pub(super) rng: StdRng,
    pub(super) now_ms: i64,
    /// By which the clocks of the nodes lag.
    pub(super) lags_ms: [i64; NODES],
    pub(super) leader: Option<usize>,
    pub(super) registers: BTreeMap<Bytes, Register>,
    pub(super) changes: u64,
    /// Shards with the data, and those that do not answer.
    pub(super) shards: [Arc<Overlay>; 2],
    pub(super) missing: [bool; 2],
    pub(super) fails_writes: bool,
    /// Whether the shards refuse all results for lack of memory.
    pub(super) is_busy: bool,
    pub(super) state_pool: Pool,
    pub(super) is_alertmanager_away: bool,
    pub(super) stored: BTreeMap<(Labels, i64), u64>,
    /// Time of the newest result.
    pub(super) newest_ms: i64,
    pub(super) received: Vec<Notification>,
    /// The last outage that the nodes have noticed.
    pub(super) outage: Option<Outage>,
    /// Time that an evaluation takes.
    pub(super) evaluation_ms: i64,
}

/// A node of the world.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) id: usize,
    pub(super) world: Arc<Mutex<World>>,
}

/// Lets the others go first.
async fn turn() {
    let mut is_second = false;
    poll_fn(|_| if std::mem::replace(&mut is_second, true) { Poll::Ready(()) } else { Poll::Pending }).await;
}

impl Node {
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn until(&self, is_so: impl Fn(&World) -> bool) {
        poll_fn(|_| if is_so(&self.world()) { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}

impl Registers for Node {
    async fn read(&self, _shard: u32, prefix: &[u8]) -> Result<Vec<Register>, RegisterError> {
        turn().await;
        let world = self.world();
        if world.leader != Some(self.id) && world.bug != Bug::SleepingOwner {
            return Err(RegisterError::NotLeader);
        }
        Ok(world.registers.values().filter(|register| register.key.starts_with(prefix)).cloned().collect())
    }

    async fn write(&self, _shard: u32, change: RegisterChange) -> Result<u64, RegisterError> {
        turn().await;
        let answer = {
            let mut world = self.world();
            let known = world.registers.get(&change.key).map_or(0, |register| register.version);
            let is_checked = world.bug != Bug::SleepingOwner;
            if is_checked && world.leader != Some(self.id) {
                return Err(RegisterError::NotLeader);
            }
            if is_checked && known != change.replaces {
                return Err(RegisterError::Changed { version: known });
            }
            world.changes += 1;
            let version = world.changes;
            let RegisterChange { key, slot, value, .. } = change;
            if value.is_empty() {
                world.registers.remove(&key);
            } else {
                world.registers.insert(key.clone(), Register { key, slot, version, value });
            }
            // The change is made, and its answer may be lost.
            if world.rng.random_bool(0.02) { Err(RegisterError::Unavailable("late".to_owned())) } else { Ok(version) }
        };
        turn().await;
        answer
    }
}

impl RuleEnv for Node {
    type Registers = Self;

    fn now_ms(&self) -> i64 {
        let world = self.world();
        world.now_ms - world.lags_ms[self.id]
    }

    async fn reach(&self, time_ms: i64) {
        self.until(|world| world.now_ms - world.lags_ms[self.id] >= time_ms).await;
    }

    async fn pause(&self) {
        let until_ms = self.world().now_ms + SECOND / 2;
        self.until(|world| world.now_ms >= until_ms).await;
    }

    fn in_place<'a, T: Send + 'a>(
        &'a self,
        _tenant: &'a Arc<str>,
        _usual: Duration,
        work: impl Fn() -> BoxFuture<'a, T> + Send + 'a,
    ) -> BoxFuture<'a, T> {
        Box::pin(async move {
            turn().await;
            let now_ms = self.world().now_ms;
            let working = work();
            let outcome = working.await;
            self.until(|world| world.now_ms >= now_ms + world.evaluation_ms).await;
            outcome
        })
    }

    async fn turn_to_write(&self, _tenant: &Arc<str>) -> Option<Place<'_>> {
        None
    }

    fn state_pool(&self) -> Pool {
        self.world().state_pool.clone()
    }

    fn registers_pool(&self, _shard: u32) -> Pool {
        Pool::new(crate::ruler::share::LIMIT)
    }

    async fn room_to_send(&self, _tenant: &str, _deadline: Instant) {}

    fn started_ms(&self) -> i64 {
        START
    }

    fn outage(&self) -> Option<Outage> {
        self.world().outage
    }

    fn shard_of(&self, _slot: Slot) -> u32 {
        0
    }

    fn registers(&self) -> Self {
        self.clone()
    }

    fn surroundings(&self, tenant: &Arc<str>, around: &Around, patience: Duration) -> Surroundings {
        let ctx = QueryContext {
            tenant: tenant.clone(),
            restrictions: Restrictions::NONE,
            deadline: Instant::now().into_std(),
            strict: self.world().bug != Bug::PartialAnswer,
            no_cache: false,
            count_steps: false,
            slots: Default::default(),
            memory: Account::unbounded(),
        };
        Surroundings {
            ctx,
            patience,
            overlay: Arc::new(Overlay::before(Arc::new(self.clone()))),
            external_labels: around.external_labels.clone(),
            external_url: around.external_url.clone(),
            state_memory: Account::unbounded(),
        }
    }

    async fn leads(&self, _shard: u32) -> bool {
        turn().await;
        let world = self.world();
        world.leader == Some(self.id) || world.bug == Bug::SleepingOwner
    }

    async fn store(&self, evaluation: &Evaluation, _changes: &Changes<'_>) -> Result<Refusals, WriteError> {
        turn().await;
        if self.world().is_busy {
            return Err(WriteError::Busy { what: "a shard".to_owned(), retry_after: Duration::ZERO });
        }
        let is_lost = {
            let mut world = self.world();
            let is_lost = world.fails_writes || world.rng.random_bool(0.02);
            // A part of the samples may be stored nevertheless.
            let count =
                if is_lost { world.rng.random_range(0..=evaluation.samples.len()) } else { evaluation.samples.len() };
            world.keep(&evaluation.samples[..count]);
            is_lost
        };
        turn().await;
        let retry_after = Duration::ZERO;
        match is_lost {
            true => Err(WriteError::Unavailable { shard: 0, reason: "no leader".to_owned(), retry_after }),
            false => Ok(Refusals::default()),
        }
    }

    fn send(&self, alerts: Vec<Notification>, accepted: impl FnOnce(Vec<bool>) + Send + 'static) {
        let is_away = self.world().is_alertmanager_away;
        accepted(vec![!is_away; alerts.len()]);
        if !is_away {
            self.world().received.extend(alerts);
        }
    }

    fn own_tenant(&self) -> &str {
        "t"
    }
}

impl Scatter for Node {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, trine_query::Result<Item>> {
        let world = self.world();
        let mut out: Vec<BoxStream<'static, trine_query::Result<Item>>> = Vec::new();
        for (shard, data) in world.shards.iter().enumerate() {
            let mut answer = ShardAnswer {
                shard: shard as u32,
                node: "n".into(),
                replica: 1,
                position: 1,
                error: None,
                fetched: Default::default(),
            };
            if world.missing[shard] {
                answer.error = Some("no leader".to_owned());
                if ctx.strict {
                    return stream::iter([Err(trine_query::Error::ShardMissing(Box::new(answer)))]).boxed();
                }
            } else {
                out.push(data.scatter(ctx, fragment.clone()));
            }
            out.push(stream::iter([Ok(Item::ShardDone(answer))]).boxed());
        }
        stream::iter(out).flatten().boxed()
    }
}

impl World {
    /// `x` of two pods, one in each shard. It falls from 1 to 0 now and then.
    pub(super) fn new(seed: u64, bug: Bug) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let shards = [(); 2].map(|()| Arc::new(Overlay::alone()));
        for (shard, pod) in shards.iter().zip(["a", "b"]) {
            let labels = Labels::from_pairs([("__name__", "x"), ("pod", pod)]).expect("two names");
            // All is well until the first owner has evaluated the group for some minutes.
            let (mut value, mut left) = (1.0, 40);
            for step in 0..(END + CALM - START) / INTERVAL + 24 {
                if left == 0 {
                    value = if pod == "b" && value > 0.5 && step > 0 { 0.0 } else { 1.0 };
                    left = rng.random_range(1..30);
                }
                left -= 1;
                shard.add([Sample::float(labels.clone(), START - 20 * INTERVAL + step * INTERVAL, value)]);
            }
        }
        Self {
            bug,
            now_ms: START,
            lags_ms: match bug {
                // As far as the group is not behind: alerts must have fired since the time that such a clock shows.
                Bug::LaggingClock => [0, 44 * SECOND, 44 * SECOND],
                _ => [(); NODES].map(|()| if rng.random_bool(0.5) { 0 } else { rng.random_range(0..40 * SECOND) }),
            },
            leader: Some(0),
            registers: BTreeMap::new(),
            changes: 0,
            shards,
            missing: [false; 2],
            fails_writes: false,
            is_busy: false,
            state_pool: Pool::new(Limit { capacity: 1 << 20, reserve: 1 << 20 }),
            is_alertmanager_away: false,
            stored: BTreeMap::new(),
            newest_ms: 0,
            received: Vec::new(),
            outage: None,
            evaluation_ms: 0,
            rng,
        }
    }

    /// Whether the last result is older than a minute.
    pub(super) fn is_behind(&self) -> bool {
        self.newest_ms < self.now_ms - MINUTE
    }

    /// Stores samples. The first value of a time stays.
    pub(super) fn keep(&mut self, samples: &[Sample]) {
        for sample in samples {
            self.newest_ms = self.newest_ms.max(sample.time_ms);
            let key = (sample.labels.clone(), sample.time_ms);
            if let std::collections::btree_map::Entry::Vacant(free) = self.stored.entry(key) {
                free.insert(sample.value.to_bits());
                self.shards[0].add([sample.clone()]);
            }
        }
    }
}

/// The only group of a rule file.
pub(super) fn read_group(rules: &str) -> (GroupKey, Arc<PlannedGroup>) {
    let groups = read_file(rules, Language::PromQl, ReadOptions::default()).expect("the rules are right");
    let planned = PlannedGroup::new(groups.into_iter().next().expect("there is a group"), Language::PromQl);
    let key = GroupKey { tenant: "t".into(), source: Source::File("r.yml".to_owned()), name: "g".to_owned() };
    (key, Arc::new(planned))
}
