//! Faults that a seed decides: leaders that change, nodes that sleep in the middle of their work, clocks that lag, shards without a
//! leader, writes that fail, and an Alertmanager that is away. Afterwards the results are compared with those of a cluster without
//! faults.
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Context;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use rand::RngExt;
use trine_query::rules::Sample;
use trine_query::rules::evaluate::{GroupState, PlannedGroup, Which};

use super::world::{Bug, CALM, END, INTERVAL, MINUTE, NODES, Node, SECOND, START, World, read_group};
use crate::ruler::drive::{Drive, Lost};
use crate::ruler::env::RuleEnv;
use crate::ruler::key::GroupKey;
use crate::ruler::notifier::Notification;
use crate::ruler::outage::Cadence;
use crate::ruler::times::Times;
use crate::ruler::{Around, Shown};

const SEEDS: u64 = 25;

const RULES: &str = "groups:
- name: g
  rules:
  - {record: 'x:sum', expr: sum(x)}
  - {alert: Low, expr: 'x:sum < 2', for: 45s}
";

/// Results of a cluster without faults: samples of the recording rule, and firing alerts by begin and end.
struct Expected {
    sums: BTreeMap<i64, u64>,
    fired: BTreeMap<i64, Option<i64>>,
    /// Times at which an alert became pending.
    pended: BTreeSet<i64>,
}

fn group() -> (GroupKey, Arc<PlannedGroup>, Times) {
    let (key, planned) = read_group(RULES);
    let times = Times::new(key.hash(), INTERVAL as u64);
    (key, planned, times)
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
            // No fault leaves a hole in these data.
            let cadence = Cadence { hole_ms: END - START, ..Cadence::default() };
            let around = Arc::new(Around { interval_ms: INTERVAL as u64, cadence, ..Around::default() });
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
