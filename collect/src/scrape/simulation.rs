//! Three scrapers in simulated time, while nodes die, sleep, are cut off and hand their shards over.
mod world;

use std::collections::BTreeSet;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use trine_store::model::{Labels, STALE_NAN_BITS};

use self::world::{Bug, NODES, Node, SHARDS, State, World};
use super::Scraper;
use crate::config::{Loaded, parse};

const TARGETS: usize = 6;
const INTERVAL_MS: i64 = 5000;
const FAULTS: usize = 6;

/// With another path, the targets keep their series and get other owners and times.
fn configuration(path: usize, targets: usize) -> Arc<Loaded> {
    let targets: Vec<String> = (0..targets).map(|n| format!("t{n}")).collect();
    let job =
        format!("job_name: j, scrape_interval: 5s, metrics_path: /{path}, static_configs: [{{targets: {targets:?}}}]");
    Arc::new(Loaded {
        config: parse(format!("scrape_configs: [{{{job}}}]").into_bytes()).unwrap(),
        ..Loaded::default()
    })
}

/// A promise, and the target for which it does not hold.
type Broken = (&'static str, Labels);

struct Cluster {
    world: World,
    configured: watch::Sender<Arc<Loaded>>,
    tasks: Vec<JoinHandle<()>>,
}

impl Cluster {
    fn start(&self, node: usize) -> JoinHandle<()> {
        tokio::spawn(
            Arc::new(Scraper::new(Node(self.world.clone(), node), "t", 1 << 30))
                .run(self.configured.subscribe(), || ()),
        )
    }

    fn pick(&self, count: usize) -> usize {
        self.world.state().rng.random_range(0..count)
    }

    /// Gives the shards of a node to the others.
    fn replace(&self, node: usize) {
        let led: Vec<u32> = (0..SHARDS).filter(|shard| self.world.state().leaders[shard].0 == node).collect();
        led.into_iter().for_each(|shard| self.world.elect(shard, (node + 1 + self.pick(NODES - 1)) % NODES));
    }

    async fn fault(&mut self, path: usize) {
        let (world, node, kind) = (self.world.clone(), self.pick(NODES), self.pick(5));
        match kind {
            0 => self.replace(node),
            1 => drop(self.configured.send_replace(configuration(path, TARGETS))),
            _ => {
                world.state().nodes[node].is_cut = true;
                world.state().nodes[node].is_asleep = kind == 2;
                if kind == 3 {
                    self.tasks[node].abort();
                }
                world.pass(1000..2000).await;
                self.replace(node);
                world.pass(5000..60_000).await;
                world.state().nodes[node].is_asleep = false;
                world.pass(200..1000).await;
                world.state().nodes[node].is_cut = false;
                world.state().tell();
                if kind == 3 {
                    self.tasks[node] = self.start(node);
                }
            }
        }
        world.pass(15_000..25_000).await;
        world.elect(self.pick(SHARDS as usize) as u32, node);
        world.pass(15_000..25_000).await;
    }
}

/// Returns the first promise that is broken.
fn run(seed: u64, bug: Option<Bug>) -> Result<(), Broken> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let world = World::new(StdRng::seed_from_u64(seed), bug);
        world.state().nodes[0].lag_ms = 3000;
        (0..SHARDS).for_each(|shard| world.elect(shard, shard as usize % NODES));
        let mut cluster =
            Cluster { world, configured: watch::Sender::new(configuration(0, TARGETS)), tasks: Vec::new() };
        cluster.tasks = (0..NODES).map(|node| cluster.start(node)).collect();
        cluster.world.pass(10_000..15_000).await;
        for path in 1..=FAULTS {
            cluster.fault(path).await;
        }
        cluster.configured.send_replace(configuration(0, 0));
        cluster.world.pass(20_000..20_001).await;
        check(&cluster.world.state())
    })
}

fn check(state: &State) -> Result<(), Broken> {
    let require = |holds: bool, what, of: &Labels| if holds { Ok(()) } else { Err((what, of.clone())) };
    assert_eq!(state.requests.len(), TARGETS);
    for (target, requests) in &state.requests {
        let of = |name| &state.series[&Labels::from_pairs(target.iter().chain([("__name__", name)])).unwrap()];
        let [mut up, mut counts] = ["up", "scrapes"].map(|name| of(name).iter().collect::<Vec<_>>());
        let are_ended =
            [up.pop(), counts.pop()].iter().all(|last| last.is_some_and(|(_, bits)| *bits == STALE_NAN_BITS));
        require(are_ended, "no stale marker at the end", target)?;
        require(counts.iter().chain(&up).all(|(_, bits)| **bits != STALE_NAN_BITS), "a hole", target)?;
        require(up.iter().all(|(_, bits)| f64::from_bits(**bits) == 1.0), "`up` is 0", target)?;
        // The lagging clock adds to a gap between the stamps of two nodes.
        require(counts.windows(2).all(|pair| pair[1].0 - pair[0].0 <= 2 * INTERVAL_MS + 3000), "a gap", target)?;
        let stored = counts.iter().map(|(_, bits)| &requests[f64::from_bits(**bits) as usize - 1]);
        require(stored.collect::<BTreeSet<_>>().len() == counts.len(), "a time is scraped twice", target)?;
    }
    require(state.conflicts == 0, "a time is scraped twice", &Labels::empty())
}

/// `TRINE_SCRAPE_SEEDS` gives the long form.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("TRINE_SCRAPE_SEEDS").map_or(30, |count| count.parse().unwrap())
}

#[test]
fn a_change_of_owner_shows_in_no_series() {
    seeds().for_each(|seed| assert_eq!(run(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn known_bugs_are_caught() {
    for (bug, broken) in [(Bug::LateMarker, "a hole"), (Bug::SleepingOwner, "twice"), (Bug::LaggingClock, "twice")] {
        assert!(
            seeds().any(|seed| run(seed, Some(bug)).is_err_and(|(promise, _)| promise.contains(broken))),
            "{bug:?}"
        );
    }
}
