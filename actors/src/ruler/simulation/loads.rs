//! A group on a node whose places, memory, writes or registers are used up.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

use futures::FutureExt;
use futures::future::BoxFuture;
use trine_query::rules::Sample;
use trine_query::rules::evaluate::GroupState;
use trine_store::fair::{Limit, Pool};
use trine_store::model::Labels;

use super::world::{Bug, MINUTE, NODES, Node, SECOND, START, World, read_group};
use crate::ruler::drive::{Drive, Lost};
use crate::ruler::key::GroupKey;
use crate::ruler::saved::Saved;
use crate::ruler::{Around, Shown};

const RULES: &str = "groups: [{name: g, interval: 30s, rules: [{alert: Down, expr: 'last_over_time(down[1h])'}]}]";

struct Play {
    node: Node,
    task: BoxFuture<'static, Lost>,
    shown: Arc<Shown>,
    /// The Unix ms at which the Alertmanager resolves the alert of each pod.
    ends_ms: BTreeMap<String, i64>,
}

impl Play {
    /// Plays the time until so many alerts fire.
    fn start(pods: usize) -> Self {
        let world = World { lags_ms: [0; NODES], ..World::new(1, Bug::None) };
        let node = Node { id: 0, world: Arc::new(Mutex::new(world)) };
        let (key, group) = read_group(RULES);
        let shown = Arc::new(Shown::new(group.clone(), GroupState::default()));
        let drive = Drive::new(Arc::new(node.clone()), key, group, Arc::new(Around::default()), shown.clone());
        let mut play = Self { node, task: drive.run(None).boxed(), shown, ends_ms: BTreeMap::new() };
        (0..pods).for_each(|pod| play.fail(pod, START));
        assert_eq!(play.pass(MINUTE), pods);
        play
    }

    fn fail(&self, pod: usize, time_ms: i64) {
        let labels = Labels::from_pairs([("__name__", "down"), ("pod", pod.to_string().as_str())]).unwrap();
        self.node.world().shards[1].add([Sample::float(labels, time_ms, 1.0)]);
    }

    /// Checks that no alert resolves, and returns their number.
    fn pass(&mut self, length_ms: i64) -> usize {
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..length_ms / SECOND {
            assert!((0..100).all(|_| self.task.poll_unpin(&mut context).is_pending()), "the group has ended");
            let mut world = self.node.world();
            self.ends_ms.extend(world.received.drain(..).map(|alert| (alert.labels["pod"].clone(), alert.ends_at_ms)));
            world.now_ms += SECOND;
            let resolved = self.ends_ms.iter().find(|(_, ends_ms)| **ends_ms <= world.now_ms);
            assert_eq!(resolved, None, "after {} ms", world.now_ms - START);
        }
        self.ends_ms.len()
    }
}

#[test]
fn alerts_go_on_while_their_group_waits_for_a_place() {
    let mut play = Play::start(1);
    play.node.world().evaluation_ms = 10 * MINUTE;
    assert_eq!(play.pass(9 * MINUTE), 1);
    assert_eq!(play.pass(2 * MINUTE), 1, "the late evaluation ends no alert");
}

#[test]
fn a_group_of_alerts_finds_new_ones_while_all_writes_are_refused() {
    let mut play = Play::start(1);
    play.node.world().is_busy = true;
    play.fail(1, START + 7 * MINUTE);
    assert_eq!([6 * MINUTE, 40 * SECOND].map(|length_ms| play.pass(length_ms)), [1, 2]);
    assert!(play.shown.counts().failures > 0);
}

#[test]
fn packed_alerts_go_on_until_their_rule_has_room_again() {
    let mut play = Play::start(1_000);
    let pool = play.node.world().state_pool.clone();
    let other = pool.claim(&Arc::from("other"));
    other.take(pool.limit().capacity / 2).unwrap();
    let seen = |play: &Play| {
        let state = play.shown.state();
        let old = state.rules[0].alerts.values().filter(|alert| alert.active_ms < START + MINUTE);
        (state.rules[0].error.is_some(), old.count())
    };
    play.pass(5 * MINUTE);
    assert_eq!(seen(&play), (true, 0), "{:?}", pool.report());
    drop(other);
    play.pass(MINUTE);
    assert_eq!(seen(&play), (false, 1_000), "{:?}", pool.report());
}

/// Polls work of the world, which wakes no task.
fn finish<T>(work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    (0..10_000).find_map(|_| work.as_mut().now_or_never()).unwrap()
}

#[test]
fn the_largest_tenant_yields_its_room_in_the_registers() {
    let (large, small) = (Play::start(1_000), Play::start(200));
    let (key, group) = read_group(RULES);
    let open = |tenant: &str, pool: &Pool| {
        Saved::new(large.node.clone(), 0, &GroupKey { tenant: tenant.into(), ..key.clone() }, pool)
    };
    // Returns the number of alerts that the next owner finds. The world loses some answers, so it saves several times.
    let save = |saved: &mut Saved<Node>, play: &Play| {
        let mut kept = None;
        for _ in 0..5 {
            finish(saved.write(&group, &play.shown.state())).unwrap_or_default();
            kept = finish(saved.read(&group)).unwrap();
        }
        kept.unwrap().rules[0].alerts.len()
    };
    let roomy = Pool::new(crate::ruler::share::LIMIT);
    let mut alone = open("alone", &roomy);
    save(&mut alone, &large);
    let capacity = roomy.total();

    let pool = Pool::new(Limit { capacity, reserve: capacity / 2 });
    let [mut first, mut second] = ["large", "small"].map(|tenant| open(tenant, &pool));
    assert_eq!((save(&mut first, &large), save(&mut second, &small)), (1_000, 200), "{:?}", pool.report());
    let kept = save(&mut first, &large);
    assert!((400..1_000).contains(&kept) && pool.total() <= capacity, "{kept} alerts in {:?}", pool.report());
}
