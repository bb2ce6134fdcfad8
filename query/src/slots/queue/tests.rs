//! Turns on two cores, in a time that the tests give.
use std::collections::BTreeMap;

use super::*;

/// Each job is the name of its owner. The rules of tenant `a` are `a!`.
#[derive(Debug)]
struct Node {
    queue: Queue<&'static str>,
    now: Duration,
}

impl Node {
    fn with(jobs: &[(&'static str, usize)]) -> Self {
        let mut node = Self { queue: Queue::new(2), now: Duration::ZERO };
        for name in jobs.iter().flat_map(|(name, count)| std::iter::repeat_n(*name, *count)) {
            node.enter(name);
        }
        node
    }

    fn enter(&mut self, name: &'static str) -> u64 {
        let owner = Owner { tenant: name.trim_end_matches('!').into(), is_rules: name.ends_with('!') };
        self.queue.enter(owner, Seat::Fragment, Trial::BehindLong, self.now, |_| name);
        self.grant();
        self.queue.tickets
    }

    fn grant(&mut self) {
        while self.queue.grant(self.now).is_some() {}
    }

    fn runs(&mut self, id: u64) -> bool {
        self.queue.get(id).unwrap().phase == Phase::Running
    }

    /// Lets slices pass in which no job ends. Returns the turns of each owner.
    fn pass(&mut self, slices: usize) -> BTreeMap<&'static str, usize> {
        let mut turns = BTreeMap::new();
        for _ in 0..slices {
            self.now += SLICE;
            let running = self.queue.entries().filter(|entry| entry.phase == Phase::Running);
            let running: Vec<_> = running.map(|entry| (entry.id, entry.job, entry.seat)).collect();
            assert!(running.len() <= 5, "{self:#?}");
            for (id, name, seat) in running {
                *turns.entry(name).or_default() += 1;
                self.queue.shift(id, if seat == Seat::Trial { Phase::New } else { Phase::Paused }, 1, self.now);
                self.grant();
            }
        }
        turns
    }
}

#[test]
fn a_small_query_begins_at_once_beside_the_scans_of_any_tenants() {
    for name in ["quiet", "a"] {
        let mut node = Node::with(&[("a", 3), ("b", 3), ("c", 3)]);
        node.pass(40);
        let small = node.enter(name);
        assert!(node.runs(small), "{node:#?}");
    }
}

#[test]
fn a_rule_has_a_slot_when_all_others_are_taken() {
    let mut node = Node::with(&[("a", 9), ("b", 9)]);
    let (query, rule) = (node.enter("c"), node.enter("a!"));
    assert_eq!((node.runs(query), node.runs(rule)), (false, true), "{node:#?}");
}

#[test]
fn heavy_rules_take_turns_and_leave_slots_to_queries() {
    let mut node = Node::with(&[("a!", 20), ("b!", 20)]);
    for name in ["c", "c!"] {
        let small = node.enter(name);
        if !node.runs(small) {
            node.pass(1);
        }
        assert!(node.runs(small), "{node:#?}");
    }
}

#[test]
fn tenants_get_equal_time_whatever_they_ask_for() {
    let mut node = Node::with(&[("a", 30), ("b", 1), ("c", 3), ("d", 1), ("e", 9)]);
    node.pass(300);
    let turns = node.pass(500);
    assert!(turns.len() == 5 && turns.values().all(|count| (170..=230).contains(count)), "{turns:?}");
}

#[test]
fn heavy_queries_of_one_tenant_hold_memory_three_at_a_time_and_keep_their_order() {
    let mut node = Node::with(&[("a", 50)]);
    assert_eq!(node.pass(10)["a"], 30, "short fragments cause no trials");
    assert_eq!(node.pass(100)["a"], 300 + 47, "each of the others has one trial");
    node.queue.leave(1, node.now);
    node.grant();
    let begun = node.queue.entries().filter(|entry| entry.phase != Phase::New);
    assert_eq!(begun.map(|entry| entry.id).collect::<Vec<_>>(), [2, 3, 4]);
}

#[test]
fn long_jobs_of_several_tenants_run_one_to_a_core() {
    let turns = |jobs: &[(&'static str, usize)]| {
        let mut node = Node::with(jobs);
        node.pass(100);
        let turns = node.pass(10);
        (turns.values().sum::<usize>(), turns.get("a!").copied().unwrap_or(0), node.queue.is_crowded)
    };
    assert_eq!(turns(&[("a", 3)]), (30, 0, false));
    assert_eq!(turns(&[("a", 2), ("a!", 1)]), (30, 10, false));
    assert_eq!(turns(&[("a", 3), ("b", 3), ("c", 3)]), (20, 0, true));
    assert_eq!(turns(&[("a", 3), ("b", 3), ("a!", 3)]), (20, 10, true));
}

#[test]
fn late_requests_brake_only_the_searches_of_several_busy_tenants() {
    let late = |jobs: &[(&'static str, usize)], lateness_ms| {
        let mut node = Node::with(jobs);
        node.pass(100);
        (0..200).for_each(|_| node.queue.brake.note_lateness(Duration::from_millis(lateness_ms)));
        let mut turns = 0;
        for _ in 0..30 {
            turns += node.pass(1).values().sum::<usize>();
            node.grant();
        }
        for name in ["small", "a!"] {
            let id = node.enter(name);
            assert!(node.runs(id), "{name}: {node:#?}");
        }
        turns
    };
    assert_eq!(late(&[("a", 3)], 50), 90);
    assert_eq!(late(&[("a", 3), ("b", 3)], 2), 60);
    assert_eq!(late(&[("a", 3), ("b", 3)], 50), 11);
}

#[test]
fn a_tenant_counts_for_a_while_after_its_last_job() {
    let mut node = Node::with(&[("a", 1), ("a!", 1)]);
    assert!(!node.queue.is_shared(None, node.now));
    let id = node.enter("b!");
    assert!(!node.queue.is_shared(Some("b"), node.now));
    node.now += Duration::from_secs(1);
    node.queue.leave(id, node.now);
    let owner = Owner { tenant: "b".into(), is_rules: true };
    let seen = |now| (node.queue.is_shared(None, now), node.queue.was_busy(&owner, now));
    assert_eq!(
        [node.now, node.now + HALF_LIFE, node.now + PRESENT].map(seen),
        [(true, true), (true, false), (false, false)]
    );
}

#[test]
fn a_tenant_beside_background_work_is_alone() {
    let mut node = Node::with(&[("a", 1), ("<keep>", 1), ("<background>", 1)]);
    node.pass(100);
    assert_eq!((node.queue.is_shared(None, node.now), node.queue.has_busy_tenants(node.now)), (false, false));
}

#[test]
fn a_full_queue_refuses_its_largest_tenant() {
    let mut node = Node::with(&[("a", 3), ("b", 1 + 28), ("a", 99)]);
    let last = node.enter("a");
    assert_eq!(node.queue.overflow(last), None);
    let beyond = node.enter("a");
    assert_eq!(node.queue.overflow(beyond), Some(beyond));
    node.queue.leave(beyond, node.now);
    let rule = [node.enter("a!"), node.enter("a!")][1];
    assert_eq!(node.queue.overflow(rule), None);
    let small = node.enter("c");
    assert_eq!(node.queue.overflow(small), Some(last));
}

#[test]
fn jobs_that_hang_lose_their_slots() {
    let mut node = Node::with(&[("a", 3), ("b", 1)]);
    let small = node.enter("c");
    assert!(!node.runs(small));
    node.now += OVERDUE;
    node.grant();
    assert!(node.runs(small), "{node:#?}");
}

#[test]
fn scans_of_a_bucket_are_bounded_and_leave_slots_to_local_queries() {
    let mut node = Node::with(&[]);
    let mut parked = Vec::new();
    for _ in 0..61 {
        let id = node.enter("a");
        assert!(node.runs(id));
        parked.extend(node.queue.park(id, node.now).then_some(id));
        node.queue.shift(id, Phase::Away, 1, node.now);
    }
    assert_eq!(parked.len(), 60);
    parked.iter().for_each(|id| node.queue.shift(*id, Phase::Paused, 1, node.now));
    node.grant();
    assert_eq!(node.pass(1)["a"], 2);
    let other = node.enter("b");
    assert!(node.queue.park(other, node.now));
}
