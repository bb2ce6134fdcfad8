//! One group of rules on a cluster of three nodes, under faults that a seed decides.
//!
//! The code that evaluates a group is the product's. Around it, this module plays leaders that change, nodes that sleep in the middle
//! of their work, clocks that lag, shards without a leader, writes that fail, and an Alertmanager that is away. Afterwards the
//! results are compared with those of a cluster without faults.
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{BoxFuture, poll_fn};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use trine_query::fragment::Fragment;
use trine_query::memory::Account;
use trine_query::rules::Sample;
use trine_query::rules::evaluate::{Evaluation, GroupState, PlannedGroup, Surroundings, Which};
use trine_query::rules::group::{Language, ReadOptions, read_file};
use trine_query::rules::overlay::Overlay;
use trine_query::scatter::{Item, QueryContext, Scatter, ShardAnswer};
use trine_store::model::{Labels, Slot};

use super::changes::Changes;
use super::drive::{Drive, Lost};
use super::ground::{Ground, Registers};
use super::key::{GroupKey, Source};
use super::notifier::Notification;
use super::times::Times;
use super::{Around, Shown};
use crate::error::WriteError;
use crate::registers::{Register, RegisterChange, RegisterError};

const NODES: usize = 3;
const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
const INTERVAL: i64 = 15 * SECOND;
const START: i64 = 1_700_000_000_000;
const END: i64 = START + 40 * MINUTE;
/// Time without faults at the end.
const CALM: i64 = 6 * MINUTE;
const SEEDS: u64 = 25;

const RULES: &str = "groups:
- name: g
  rules:
  - {record: 'x:sum', expr: sum(x)}
  - {alert: Low, expr: 'x:sum < 2', for: 45s}
";

/// Guards that a test takes away, to test the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// An answer without a shard counts as a whole one.
    PartialAnswer,
    /// A node that has lost the group unawares changes the group's state.
    SleepingOwner,
    /// A node whose clock lags evaluates again what has been evaluated.
    LaggingClock,
}

struct World {
    bug: Bug,
    rng: StdRng,
    now_ms: i64,
    /// By which the clocks of the nodes lag.
    lags_ms: [i64; NODES],
    leader: Option<usize>,
    registers: BTreeMap<Bytes, Register>,
    changes: u64,
    /// Shards with the data, and those that do not answer.
    shards: [Arc<Overlay>; 2],
    missing: [bool; 2],
    fails_writes: bool,
    is_alertmanager_away: bool,
    stored: BTreeMap<(Labels, i64), u64>,
    /// Time of the newest result.
    newest_ms: i64,
    received: Vec<Notification>,
}

/// A node of the world.
#[derive(Clone)]
struct Node {
    id: usize,
    world: Arc<Mutex<World>>,
}

/// Lets the others go first.
async fn turn() {
    let mut is_second = false;
    poll_fn(|_| if std::mem::replace(&mut is_second, true) { Poll::Ready(()) } else { Poll::Pending }).await;
}

impl Node {
    fn world(&self) -> MutexGuard<'_, World> {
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

impl Ground for Node {
    type Registers = Self;
    type Place = ();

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

    async fn place(&self, _tenant: &Arc<str>) {
        turn().await;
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
            deadline: Instant::now(),
            strict: self.world().bug != Bug::PartialAnswer,
            no_cache: false,
            count_steps: false,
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

    async fn store(&self, evaluation: &Evaluation, _changes: &Changes<'_>) -> Result<(), WriteError> {
        turn().await;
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
            false => Ok(()),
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
            let mut answer =
                ShardAnswer { shard: shard as u32, node: "n".to_owned(), replica: 1, position: 1, error: None };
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
    fn new(seed: u64, bug: Bug) -> Self {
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
            is_alertmanager_away: false,
            stored: BTreeMap::new(),
            newest_ms: 0,
            received: Vec::new(),
            rng,
        }
    }

    /// Whether the last result is older than a minute.
    fn is_behind(&self) -> bool {
        self.newest_ms < self.now_ms - MINUTE
    }

    /// Stores samples. The first value of a time stays.
    fn keep(&mut self, samples: &[Sample]) {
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

/// Results of a cluster without faults: samples of the recording rule, and firing alerts by begin and end.
struct Expected {
    sums: BTreeMap<i64, u64>,
    fired: BTreeMap<i64, Option<i64>>,
    /// Times at which an alert became pending.
    pended: BTreeSet<i64>,
}

fn group() -> (GroupKey, Arc<PlannedGroup>, Times) {
    let groups = read_file(RULES, Language::PromQl, ReadOptions::default()).expect("the rules are right");
    let planned = PlannedGroup::new(groups.into_iter().next().expect("there is a group"), Language::PromQl);
    let key = GroupKey { tenant: "t".into(), source: Source::File("r.yml".to_owned()), name: "g".to_owned() };
    let times = Times::new(key.hash(), INTERVAL as u64);
    (key, Arc::new(planned), times)
}

fn expected(seed: u64) -> Expected {
    let world = Arc::new(Mutex::new(World::new(seed, Bug::None)));
    let node = Node { id: 0, world };
    let (key, group, times) = group();
    let (mut state, mut at_ms) = (GroupState::default(), times.last(START - 2 * MINUTE));
    let mut out = Expected { sums: BTreeMap::new(), fired: BTreeMap::new(), pended: BTreeSet::new() };
    while at_ms <= END + CALM {
        let around = node.surroundings(&key.tenant, &Around::default(), Duration::from_secs(60));
        let evaluation =
            group.evaluate(&state, at_ms, &around, Which::All).now_or_never().expect("it waits for nothing");
        let is_sum = |sample: &&Sample| sample.labels.get("__name__") == Some("x:sum");
        out.sums
            .extend(evaluation.samples.iter().filter(is_sum).map(|sample| (sample.time_ms, sample.value.to_bits())));
        for alert in evaluation.state.rules[1].alerts.values() {
            out.pended.insert(alert.active_ms);
            if let Some(fired_ms) = alert.fired_ms {
                out.fired.insert(fired_ms, alert.resolved_ms);
            }
        }
        node.world().keep(&evaluation.samples);
        state = evaluation.state;
        at_ms += INTERVAL;
    }
    out
}

/// A time at which a fault ends.
type Until = i64;

struct Play {
    world: Arc<Mutex<World>>,
    tasks: [Option<BoxFuture<'static, Lost>>; NODES],
    asleep: [Until; NODES],
    /// Next leader, and when it is elected.
    election: Option<(Until, usize)>,
    faults: [Until; 4],
}

impl Play {
    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn draw(&self, range: std::ops::Range<i64>) -> i64 {
        self.world().rng.random_range(range)
    }

    fn poll(&mut self, id: usize) {
        let (now_ms, leader) = {
            let world = self.world();
            (world.now_ms, world.leader)
        };
        if self.asleep[id] > now_ms {
            return;
        }
        // A node learns of its loss a little later.
        if leader != Some(id) && self.draw(0..8) == 0 {
            self.tasks[id] = None;
        }
        if self.tasks[id].is_none() && leader == Some(id) {
            let (key, planned, _) = group();
            let around = Arc::new(Around { interval_ms: INTERVAL as u64, ..Around::default() });
            let shown = Arc::new(Shown::new(planned.clone(), GroupState::default()));
            let node = Arc::new(Node { id, world: self.world.clone() });
            let drive = Drive::new(node, key, planned, around, shown);
            let is_bug = self.world().bug == Bug::LaggingClock;
            let drive = if is_bug { drive.with_lag_ms_max(0) } else { drive };
            self.tasks[id] = Some(drive.run(None).boxed());
        }
        let waker = futures::task::noop_waker();
        if let Some(task) = &mut self.tasks[id]
            && Pin::new(task).poll(&mut Context::from_waker(&waker)).is_ready()
        {
            self.tasks[id] = None;
        }
    }

    /// Plays one event.
    fn event(&mut self) {
        let now_ms = self.world().now_ms;
        match self.draw(0..1_000) {
            0..700 => {
                let id = self.draw(0..NODES as i64) as usize;
                (0..self.draw(1..12)).for_each(|_| self.poll(id));
            }
            700..980 => self.world().now_ms += self.draw_time(),
            // A group that is minutes behind has rules of its own.
            _ if self.world().is_behind() => {}
            980..985 if self.election.is_none() => {
                let (at_ms, next) = (now_ms + self.draw(0..150 * SECOND), self.draw(0..NODES as i64) as usize);
                self.world().leader = None;
                self.election = Some((at_ms, next));
            }
            985..990 => {
                let id = self.draw(0..NODES as i64) as usize;
                self.asleep[id] = now_ms + self.draw(SECOND..150 * SECOND);
            }
            990..994 => {
                let shard = self.draw(0..2) as usize;
                self.faults[shard] = now_ms + self.draw(SECOND..90 * SECOND);
            }
            994..997 => self.faults[2] = now_ms + self.draw(SECOND..60 * SECOND),
            _ => self.faults[3] = now_ms + self.draw(SECOND..240 * SECOND),
        }
        self.settle();
    }

    fn draw_time(&self) -> i64 {
        self.draw(50..2_500)
    }

    /// Begins and ends faults.
    fn settle(&mut self) {
        let now_ms = self.world().now_ms;
        if let Some((at_ms, next)) = self.election
            && at_ms <= now_ms
            && self.asleep[next] <= now_ms
        {
            self.world().leader = Some(next);
            self.election = None;
        }
        // A leader that sleeps is replaced.
        let leader = self.world().leader;
        if let Some(leader) = leader
            && self.asleep[leader] > now_ms + 5 * SECOND
            && self.election.is_none()
        {
            self.world().leader = None;
            self.election = Some((now_ms + 5 * SECOND, (leader + 1) % NODES));
        }
        let lasts = self.faults.map(|until_ms| until_ms > now_ms);
        let mut world = self.world();
        (world.missing, world.fails_writes, world.is_alertmanager_away) = ([lasts[0], lasts[1]], lasts[2], lasts[3]);
    }

    /// Lets all faults end, and time go on.
    fn calm(&mut self) {
        (self.asleep, self.faults) = ([0; NODES], [0; 4]);
        let leader = self.world().leader.unwrap_or(0);
        self.world().leader = Some(leader);
        self.election = None;
        while self.world().now_ms < END + CALM {
            self.settle();
            for id in (0..NODES).cycle().take(NODES * 40) {
                self.poll(id);
            }
            self.world().now_ms += SECOND;
        }
    }
}

/// A promise that was broken.
#[derive(Debug)]
struct Broken(String);

fn broken(promise: String) -> Result<(), Broken> {
    Err(Broken(promise))
}

/// Plays a seed. The error says which promise was broken.
fn play(seed: u64, bug: Bug) -> Result<(), Broken> {
    let world = Arc::new(Mutex::new(World::new(seed, bug)));
    let mut play = Play { world, tasks: [const { None }; NODES], asleep: [0; NODES], election: None, faults: [0; 4] };
    while play.world().now_ms < END {
        play.event();
    }
    play.calm();
    let expected = expected(seed);
    let world = play.world();
    check_samples(&world, &expected)?;
    check_alerts(&world, &expected)
}

/// A recording rule has one sample for every evaluation time, equal to the same query at that time.
fn check_samples(world: &World, expected: &Expected) -> Result<(), Broken> {
    let sums = world.stored.iter().filter(|((labels, _), _)| labels.get("__name__") == Some("x:sum"));
    let sums: BTreeMap<i64, u64> = sums.map(|((_, time_ms), value)| (*time_ms, *value)).collect();
    let first_ms = *sums.keys().next().ok_or_else(|| Broken("nothing was recorded".to_owned()))?;
    let until_ms = END + CALM - 2 * MINUTE;
    for (time_ms, value) in expected.sums.range(first_ms..until_ms) {
        let after_s = (time_ms - START) / SECOND;
        match sums.get(time_ms) {
            None => return broken(format!("no sample at {after_s} s")),
            Some(other) if other != value => {
                return broken(format!(
                    "{} at {after_s} s, expected {}",
                    f64::from_bits(*other),
                    f64::from_bits(*value)
                ));
            }
            Some(_) => {}
        }
    }
    let known: BTreeSet<&i64> = expected.sums.keys().collect();
    sums.keys().find(|time_ms| !known.contains(time_ms)).map_or(Ok(()), |t| broken(format!("a sample at the time {t}")))
}

/// Alerts fire and end at the evaluation times without faults, and nobody hears of an ended alert again.
fn check_alerts(world: &World, expected: &Expected) -> Result<(), Broken> {
    let mut ended: BTreeMap<i64, i64> = BTreeMap::new();
    let after_s = |time_ms: i64| (time_ms - START) / SECOND;
    for Notification { starts_at_ms, ends_at_ms, time_ms, .. } in &world.received {
        let place = format!("the alert since {} s", after_s(*starts_at_ms));
        let Some(resolved_ms) = expected.fired.get(starts_at_ms) else {
            return broken(format!("{place} should not have fired"));
        };
        if ends_at_ms <= time_ms {
            if *resolved_ms != Some(*ends_at_ms) {
                return broken(format!("{place} ended at {} s, expected {resolved_ms:?}", after_s(*ends_at_ms)));
            }
            ended.insert(*starts_at_ms, *ends_at_ms);
        } else if ended.contains_key(starts_at_ms) {
            return broken(format!("{place} fires again after its end"));
        }
    }
    let has_heard: BTreeSet<i64> = world.received.iter().map(|alert| alert.starts_at_ms).collect();
    for (fired_ms, resolved_ms) in &expected.fired {
        let place = format!("the alert since {} s", after_s(*fired_ms));
        // An alert that pends again soon takes the place of the one that has ended.
        let is_over = resolved_ms.is_some_and(|resolved_ms| {
            resolved_ms < END && expected.pended.range(resolved_ms..resolved_ms + 10 * MINUTE).next().is_none()
        });
        if is_over && has_heard.contains(fired_ms) && !ended.contains_key(fired_ms) {
            return broken(format!("nobody heard of the end of {place}"));
        }
        let is_long = resolved_ms.unwrap_or(END + CALM) - fired_ms > 15 * MINUTE;
        if is_long && !has_heard.contains(fired_ms) {
            return broken(format!("nobody heard of {place}"));
        }
    }
    Ok(())
}

#[test]
fn rules_are_evaluated_as_if_there_were_no_faults() {
    let first = trine_test_kit::seed();
    // The last seed has found a bug.
    let seeds = (first..first + SEEDS).chain([1_680_005_913]);
    let failures: Vec<String> =
        seeds.filter_map(|seed| Some(format!("{seed}: {}", play(seed, Bug::None).err()?.0))).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn each_missing_guard_is_noticed() {
    // A seed takes half a second, so each search begins at one that is known to show the bug.
    for (bug, first) in [(Bug::PartialAnswer, 1), (Bug::SleepingOwner, 18), (Bug::LaggingClock, 121)] {
        let found = (first..first + 200).find_map(|seed| play(seed, bug).err());
        assert!(found.is_some(), "{bug:?} is not noticed");
    }
}
