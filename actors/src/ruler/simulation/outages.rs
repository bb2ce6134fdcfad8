//! Outages in which the cluster scrapes nothing, at each phase of the evaluations and of the alerts' repetition.
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use trine_query::promql::{self, InstantQuery, LOOKBACK_MS_DEFAULT, Value};
use trine_query::rules::Sample;
use trine_query::rules::evaluate::GroupState;
use trine_query::scatter::Scatter;
use trine_store::model::{Labels, STALE_NAN_BITS};

use super::world::{Bug, MINUTE, NODES, Node, SECOND, START, World, read_group};
use crate::ruler::drive::{Drive, Lost};
use crate::ruler::env::RuleEnv;
use crate::ruler::notifier::Notification;
use crate::ruler::outage::{Cadence, Outage};
use crate::ruler::{Around, Shown};

const SCRAPE: i64 = 15 * SECOND;
const INTERVAL: i64 = 30 * SECOND;
/// Time from the end of an outage to the first scrape.
const FIRST_SCRAPE: i64 = 4 * SECOND;
/// Alerts whose expressions hold all the time.
const HOLDING: [&str; 4] = ["Errors", "Disk", "Recorded", "Threshold"];

/// `Gone` ends in the outage, and `New` begins in it.
const RULES: &str = "groups:
- name: g
  rules:
  - {record: tick, expr: vector(time())}
  - {record: 'errors:rate', expr: 'rate(errors_total[1m])'}
  - {alert: Errors, expr: 'rate(errors_total[1m]) > 0', for: 10m, annotations: {summary: errors}}
  - {alert: Disk, expr: disk_full > 0, for: 10m}
  - {alert: Long, expr: disk_full > 0, for: 2h}
  - {alert: Recorded, expr: 'errors:rate > 0'}
  - {alert: Threshold, expr: 'rate(errors_total[4m]) > 0.9'}
  - {alert: Missing, expr: 'absent_over_time(disk_full[1m]) or absent(disk_full)'}
  - {alert: Gone, expr: is_late == 0}
  - {alert: New, expr: is_late == 1}
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// All nodes stop, and note the outage at their start.
    Stop,
    /// The owner lives on, but no shard has a leader. No node notes the outage.
    Majority,
    /// The owner keeps its shard, and another one is missing. No node notes the outage.
    Shard,
    /// The group has no owner, but the scrapes go on.
    Election,
}

struct Play {
    node: Node,
    interval_ms: i64,
    task: Option<BoxFuture<'static, Lost>>,
    shown: Option<Arc<Shown>>,
    next_scrape_ms: i64,
    /// Whether the fault has begun.
    is_late: bool,
    /// Alerts at the Alertmanager, each with the time of its arrival.
    heard: Vec<(i64, Notification)>,
}

impl Play {
    /// Plays the time until all alerts fire, and `phase_ms` more.
    fn start(interval_ms: i64, phase_ms: i64) -> Self {
        let world = World { lags_ms: [0; NODES], ..World::new(phase_ms as u64, Bug::None) };
        let node = Node { id: 0, world: Arc::new(Mutex::new(world)) };
        let next_scrape_ms = START + FIRST_SCRAPE;
        let mut play =
            Self { node, interval_ms, task: None, shown: None, next_scrape_ms, is_late: false, heard: vec![] };
        play.pass(11 * MINUTE + interval_ms + phase_ms);
        play
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.node.world()
    }

    fn pass(&mut self, length_ms: i64) {
        for _ in 0..length_ms / SECOND {
            let now_ms = self.node.now_ms();
            if now_ms >= self.next_scrape_ms {
                self.scrape(now_ms);
            }
            self.poll();
            let received = std::mem::take(&mut self.world().received);
            self.heard.extend(received.into_iter().map(|alert| (now_ms, alert)));
            self.world().now_ms += SECOND;
        }
    }

    fn scrape(&mut self, now_ms: i64) {
        let errors = ((now_ms - START) / SECOND) as f64;
        let page = [("errors_total", 1e6 + errors), ("disk_full", 1.0), ("is_late", f64::from(self.is_late))];
        let sample = |(name, value)| Sample::float(Labels::from_pairs([("__name__", name)]).unwrap(), now_ms, value);
        self.world().shards[1].add(page.map(sample));
        self.next_scrape_ms = now_ms + SCRAPE;
    }

    fn poll(&mut self) {
        if self.task.is_none() && self.world().leader.is_some() {
            let (key, planned) = read_group(RULES);
            let interval_ms = self.interval_ms as u64;
            let cadence = Cadence::new(&[SCRAPE as u64], interval_ms);
            let around = Arc::new(Around { interval_ms, cadence, ..Around::default() });
            let shown = self.shown.insert(Arc::new(Shown::new(planned.clone(), GroupState::default()))).clone();
            self.task = Some(Drive::new(Arc::new(self.node.clone()), key, planned, around, shown).run(None).boxed());
        }
        let mut context = Context::from_waker(Waker::noop());
        let has_ended = |task: &mut BoxFuture<'_, Lost>| (0..100).any(|_| task.poll_unpin(&mut context).is_ready());
        if self.task.as_mut().is_some_and(has_ended) {
            self.task = None;
        }
    }

    /// Plays a fault, and returns the time of its end.
    fn fault(&mut self, fault: Fault, length_ms: i64) -> i64 {
        let end_ms = self.node.now_ms() + length_ms;
        self.is_late = true;
        if matches!(fault, Fault::Stop | Fault::Election) {
            self.task = None;
        }
        if fault != Fault::Election {
            self.next_scrape_ms = end_ms + FIRST_SCRAPE;
            self.world().missing = [fault != Fault::Shard, true];
        }
        self.world().leader = (fault == Fault::Shard).then_some(0);
        self.pass(length_ms);
        let mut world = self.world();
        (world.leader, world.missing) = (Some(0), [false; 2]);
        if fault == Fault::Stop {
            world.outage = Some(Outage { noticed_ms: end_ms, is_start: true, end_ms: Some(end_ms) });
        }
        end_ms
    }

    /// Arrival and end of each message about an alert.
    fn heard(&self, name: &str) -> Vec<(i64, i64)> {
        let named = self.heard.iter().filter(|(_, alert)| alert.labels["alertname"] == name);
        named.map(|(arrived_ms, alert)| (*arrived_ms, alert.ends_at_ms)).collect()
    }

    /// Time from `from_ms` to the next message about an alert.
    fn heard_after(&self, name: &str, from_ms: i64) -> Option<i64> {
        self.heard(name).into_iter().map(|(arrived_ms, _)| arrived_ms - from_ms).find(|after_ms| *after_ms >= 0)
    }

    /// Time for which `Long` has pended.
    fn pended_ms(&self) -> i64 {
        let state = self.shown.as_ref().unwrap().state();
        state.evaluated_ms - state.rules[4].alerts.values().next().expect("Long pends").active_ms
    }

    /// Time and value of each stored sample of a metric.
    fn stored(&self, name: &str) -> Vec<(i64, f64)> {
        let world = self.world();
        let named = world.stored.iter().filter(|((labels, _), _)| labels.get("__name__") == Some(name));
        let values = named.filter(|(_, bits)| **bits != STALE_NAN_BITS);
        values.map(|((_, time_ms), bits)| (*time_ms, f64::from_bits(*bits))).collect()
    }

    fn query(&self, query: &str, time_ms: i64) -> Option<(i64, f64)> {
        let around = self.node.surroundings(&Arc::from("t"), &Around::default(), Duration::from_secs(60));
        let scatter: Arc<dyn Scatter> = around.overlay.clone();
        let query = InstantQuery { query: query.to_owned(), time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
        let answer = promql::instant(&scatter, &around.query(), &query).now_or_never().unwrap().unwrap();
        let Value::Vector(samples) = answer.value else { panic!("{:?}", answer.value) };
        samples.first().map(|sample| (time_ms, sample.value))
    }

    /// No alert ends or starts because of the hole, and none loses its annotations.
    fn check_no_false_change(&self, case: &str) {
        assert_eq!(self.heard("Missing"), [], "{case}");
        for name in HOLDING {
            let heard = self.heard(name);
            assert!(!heard.is_empty() && heard.iter().all(|(at_ms, end_ms)| end_ms > at_ms), "{case}: {name} ends");
            let named = self.heard.iter().filter(|(_, alert)| alert.labels["alertname"] == name);
            let starts: BTreeSet<i64> = named.map(|(_, alert)| alert.starts_at_ms).collect();
            assert_eq!(starts.len(), 1, "{case}: {name} begins anew");
        }
        let mut errors = self.heard.iter().filter(|(_, alert)| alert.labels["alertname"] == "Errors");
        assert!(errors.all(|(_, alert)| alert.annotations.contains_key("summary")), "{case}");
    }

    /// Each evaluation time has its results, and they equal the same query at that time.
    fn check_recorded(&self, case: &str) {
        let ticks = self.stored("tick");
        assert!(ticks.windows(2).all(|pair| pair[1].0 - pair[0].0 == self.interval_ms), "{case}: {ticks:?}");
        let expected = ticks.iter().filter_map(|(time_ms, _)| self.query("rate(errors_total[1m])", *time_ms));
        let expected: Vec<_> = expected.collect();
        // The last evaluation may be stored in part.
        assert_eq!(self.stored("errors:rate")[..expected.len() - 1], expected[..expected.len() - 1], "{case}");
    }
}

#[test]
fn an_outage_neither_ends_nor_starts_an_alert() {
    let settle_ms = Cadence::new(&[SCRAPE as u64], INTERVAL as u64).settle_ms;
    for fault in [Fault::Stop, Fault::Majority, Fault::Shard] {
        for (length_s, phase_s) in [150, 360].into_iter().flat_map(|length| [0, 13, 29, 44, 58].map(|s| (length, s))) {
            let case = format!("{fault:?} for {length_s} s, at {phase_s} s");
            let mut play = Play::start(INTERVAL, phase_s * SECOND);
            let pended_ms = play.pended_ms();
            let end_ms = play.fault(fault, length_s * SECOND);
            play.pass(6 * MINUTE);
            play.check_no_false_change(&case);
            play.check_recorded(&case);

            let is_kept = length_s == 150 || fault == Fault::Shard;
            for name in HOLDING {
                let heard = play.heard(name);
                let expires = heard.windows(2).any(|pair| pair[1].0 >= pair[0].1);
                assert_eq!(expires, !is_kept, "{case}: {name} at {heard:?}");
            }
            // Prometheus needs two to three intervals.
            for name in ["Errors", "Disk"] {
                assert!(play.heard_after(name, end_ms).unwrap() <= 2 * INTERVAL, "{case}: {name}");
            }
            let lost_ms = pended_ms + 6 * MINUTE - play.pended_ms();
            assert!((0..=INTERVAL + 2 * SECOND).contains(&lost_ms), "{case}: Long has lost {lost_ms} ms");

            assert!(play.heard_after("New", end_ms).unwrap() <= settle_ms + INTERVAL + 2 * SECOND, "{case}");
            let last = play.heard("Gone").pop().unwrap();
            if is_kept {
                assert!(last.1 <= end_ms + settle_ms + INTERVAL + 2 * SECOND, "{case}: Gone ends at {last:?}");
            } else {
                assert!(last.0 <= end_ms, "{case}: Gone comes back at {last:?}");
            }
        }
    }
}

#[test]
fn a_stop_between_two_evaluations_is_a_hole_too() {
    for (interval_ms, phase_s) in
        [(MINUTE, 0), (MINUTE, 20), (MINUTE, 40)].into_iter().chain((0..10).map(|n| (5 * MINUTE, 30 * n)))
    {
        let case = format!("an interval of {interval_ms} ms, at {phase_s} s");
        let mut play = Play::start(interval_ms, 5 * MINUTE + phase_s * SECOND);
        play.fault(Fault::Stop, 70 * SECOND);
        play.pass(12 * MINUTE);
        play.check_no_false_change(&case);
        play.check_recorded(&case);
    }
}

#[test]
fn the_next_owner_goes_on_waiting_for_data() {
    for (length_s, after_s) in [150, 360].into_iter().flat_map(|length| [1, 3, 12, 31, 50].map(|s| (length, s))) {
        let case = format!("a stop of {length_s} s, and an election {after_s} s later");
        let mut play = Play::start(INTERVAL, 0);
        let end_ms = play.fault(Fault::Stop, length_s * SECOND);
        play.pass(after_s * SECOND);
        play.world().outage = None;
        play.fault(Fault::Election, 3 * SECOND);
        play.pass(6 * MINUTE);
        play.check_no_false_change(&case);
        play.check_recorded(&case);
        assert!(play.heard_after("Errors", end_ms).unwrap() <= 2 * INTERVAL, "{case}");
    }
}

#[test]
fn a_short_change_of_leader_misses_no_evaluation() {
    for phase_s in (0..30).step_by(4) {
        let mut play = Play::start(INTERVAL, phase_s * SECOND);
        let begin_ms = play.node.now_ms();
        play.fault(Fault::Election, 10 * SECOND);
        play.pass(2 * MINUTE);
        play.check_no_false_change("an election");
        play.check_recorded("an election");
        let times =
            |name| -> BTreeSet<i64> { play.stored(name).iter().map(|s| s.0).filter(|t| *t > begin_ms).collect() };
        assert_eq!(times("ALERTS"), times("tick"), "at {phase_s} s");
        let first_ms = times("tick").into_iter().find(|time_ms| play.query("is_late == 1", *time_ms).is_some());
        let (_, new) = play.heard.iter().find(|(_, alert)| alert.labels["alertname"] == "New").unwrap();
        assert_eq!(Some(new.starts_at_ms), first_ms, "at {phase_s} s");
    }
}

#[test]
fn a_slow_group_gives_up_the_times_in_a_hole_for_its_alerts() {
    let mut play = Play::start(INTERVAL, 0);
    play.world().evaluation_ms = INTERVAL / 10 * 8;
    let end_ms = play.fault(Fault::Stop, 360 * SECOND);
    play.pass(6 * MINUTE);
    play.check_no_false_change("a slow group");
    // Catching up would take 24 minutes.
    assert!(play.heard_after("Disk", end_ms).unwrap() <= 4 * INTERVAL);
    assert!(play.heard_after("New", end_ms).unwrap() <= 6 * INTERVAL);
    let ticks = play.stored("tick");
    let skipped: i64 = ticks.windows(2).map(|pair| (pair[1].0 - pair[0].0) / INTERVAL - 1).sum();
    assert!(skipped > 0);
    assert_eq!(play.shown.as_ref().unwrap().counts().missed, skipped as u64);
}
