//! Nodes with a slow CPU, disk or network (ADR 0069). All times are virtual.
use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use trine_actors::host::slowness::Cause;
use trine_actors::meta::META_SHARD;

use super::cluster::Nodes;
use crate::virtual_time::{Quality, run};

const SHARDS: usize = 6;
/// Position of the node that turns slow. Clients use the first node.
const SLOW: usize = 2;

struct Scene {
    cluster: Nodes,
    written: Cell<usize>,
}

impl Scene {
    /// Starts three nodes. The one at [`SLOW`] leads the metadata, so it runs the balancer.
    async fn start() -> Self {
        let cluster = Nodes::start_changed(3, SHARDS as u32, &|_| (), None).await;
        cluster.wait_even_leaders().await;
        let mut scene = Self { cluster, written: Cell::new(0) };
        let leader = (0..3).find(|node| scene.leads_metadata(*node)).unwrap();
        scene.cluster.nodes.swap(leader, SLOW);
        scene.cluster.configs.swap(leader, SLOW);
        scene
    }

    fn leads_metadata(&self, node: usize) -> bool {
        self.cluster.nodes[node].own_status().replicas.iter().any(|r| r.shard == META_SHARD && r.leads)
    }

    fn terms(&self) -> Vec<u64> {
        self.cluster.nodes[0].own_status().replicas.iter().map(|replica| replica.term).collect()
    }

    fn episodes(&self) -> Vec<u32> {
        self.cluster.nodes.iter().map(|node| node.own_slowness().episodes).collect()
    }

    fn state(&self) -> String {
        let line = |node: usize| {
            let report = self.cluster.nodes[node].own_slowness();
            format!("{} shards, metadata {}, {report:?}", self.cluster.led(node), self.leads_metadata(node))
        };
        (0..self.cluster.nodes.len()).map(line).collect::<Vec<_>>().join("\n")
    }

    async fn until(&self, what: &str, seconds: u64, is_so: impl Fn() -> bool) {
        let probe = || std::future::ready(if is_so() { Ok(()) } else { Err(self.state()) });
        trine_test_kit::until(what, Duration::from_secs(seconds), probe).await;
    }

    async fn until_relieved(&self, cause: Cause) {
        self.until("the others name the slow node and lead everything", 60, || {
            let is_named = |node: usize| self.cluster.nodes[node].slow_nodes().into_values().eq([cause]);
            let leads_shards = self.cluster.led(0) + self.cluster.led(1) == SHARDS;
            (0..SLOW).all(is_named) && leads_shards && (0..SLOW).any(|node| self.leads_metadata(node))
        })
        .await;
        assert_eq!(self.episodes(), [0, 0, 1], "{}", self.state());
    }

    /// Waits until no group has had an election for several of its timeouts. The others first even out their leaders.
    async fn until_calm(&self) {
        let last_change = Cell::new((0u64, Instant::now()));
        self.until("ten seconds pass without an election", 30, || {
            let terms: u64 = self.terms().iter().sum();
            if terms != last_change.get().0 {
                last_change.set((terms, Instant::now()));
            }
            last_change.get().1.elapsed() >= Duration::from_secs(10)
        })
        .await;
    }

    /// Runs `work` beside the fault and a client that writes.
    async fn with_fault<T>(&self, cause: Cause, work: impl Future<Output = T>) -> T {
        // The slow node is the last one, also after a kill.
        let node = self.cluster.nodes.last().unwrap();
        let set = |is_on: bool| match cause {
            Cause::Cpu => node.set_paused(is_on),
            Cause::Disk => node.set_disk_stalled(is_on),
            Cause::Network => self.set_distance(if is_on { 100 } else { 0 }),
        };
        let fault = async {
            loop {
                set(true);
                sleep(Duration::from_millis(if cause == Cause::Cpu { 480 } else { 700 })).await;
                set(false);
                sleep(Duration::from_millis(if cause == Cause::Cpu { 20 } else { 4 })).await;
            }
        };
        let client = async {
            for n in 0..usize::MAX {
                // The client keeps its pace, also while its writes are slow or fail.
                let write = tokio::time::timeout(Duration::from_millis(100), self.cluster.try_write_one("load", n));
                drop(tokio::join!(write, sleep(Duration::from_millis(100))));
            }
        };
        let outcome = tokio::select! {
            _ = futures::future::join(fault, client) => unreachable!("the fault has no end"),
            outcome = work => outcome,
        };
        set(false);
        outcome
    }

    fn set_distance(&self, delay_ms: u64) {
        self.cluster.network.set_distance(self.cluster.configs[SLOW].rpc_listen.ip(), delay_ms);
    }

    /// Median times of writes to many shards, and of a query that must see them all.
    async fn medians(&self) -> [Duration; 2] {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..15 {
            let first = self.written.replace(self.written.get() + 12);
            let began = Instant::now();
            join_all((first..self.written.get()).map(|n| self.cluster.write_one("up", n))).await;
            times[0].push(began.elapsed());
            sleep(Duration::from_millis(330)).await;
            let began = Instant::now();
            assert_eq!(self.cluster.ask(0, "up").await, (self.written.get(), Vec::new()));
            times[1].push(began.elapsed());
        }
        times.map(|mut times| {
            times.sort_unstable();
            times[times.len() / 2]
        })
    }
}

fn costs_no_more_than_a_dead_node(cause: Cause) {
    run(async move {
        let mut scene = Scene::start().await;
        let measure = async {
            scene.until_relieved(cause).await;
            let medians = scene.medians().await;
            scene.until_calm().await;
            assert_eq!(scene.cluster.led(SLOW), 0, "{}", scene.state());
            medians
        };
        let slow = scene.with_fault(cause, measure).await;
        scene.cluster.kill_one(SLOW);
        let dead = scene.medians().await;
        assert!(slow[0] <= dead[0] * 2 && slow[1] <= dead[1] * 2, "write and query: slow {slow:?}, dead {dead:?}");
    });
}

#[test]
fn a_slow_cpu_costs_no_more_than_a_dead_node() {
    costs_no_more_than_a_dead_node(Cause::Cpu);
}

#[test]
fn a_slow_disk_costs_no_more_than_a_dead_node() {
    costs_no_more_than_a_dead_node(Cause::Disk);
}

#[test]
fn a_slow_network_costs_no_more_than_a_dead_node() {
    costs_no_more_than_a_dead_node(Cause::Network);
}

#[test]
fn a_slow_node_that_lags_delays_no_request_and_still_elects_a_leader() {
    run(async {
        let mut scene = Scene::start().await;
        let well = scene.medians().await;
        scene.with_fault(Cause::Disk, scene.until_relieved(Cause::Disk)).await;
        scene.cluster.nodes[SLOW].set_disk_stalled(true);
        scene.medians().await;
        let lags = scene.medians().await;
        assert!(lags[0] <= well[0] * 2 && lags[1] <= well[1] * 2, "write and query: {lags:?}, before {well:?}");

        // Each majority now needs the slow node.
        scene.cluster.kill_one(1);
        let recover = async {
            scene.until("each shard has a leader", 30, || scene.cluster.led(0) + scene.cluster.led(1) == SHARDS).await;
            scene.cluster.write_one("up", scene.written.get()).await;
            assert_eq!(scene.cluster.ask(0, "up").await, (scene.written.get() + 1, Vec::new()));
        };
        scene.with_fault(Cause::Disk, recover).await;
    });
}

#[test]
fn an_idle_node_with_a_mended_disk_gets_its_leaders_back_after_a_rest() {
    run(async {
        let scene = Scene::start().await;
        scene.with_fault(Cause::Disk, scene.until_relieved(Cause::Disk)).await;
        let has_rested = || {
            assert_eq!(scene.cluster.led(SLOW), 0, "{}", scene.state());
            scene.cluster.nodes[0].slow_nodes().is_empty()
        };
        scene.until("the rest is over", 100, has_rested).await;
        scene.until("the leaders are back", 80, || scene.cluster.led(SLOW) == SHARDS / 3).await;
        assert_eq!(scene.episodes(), [0, 0, 1], "{}", scene.state());
    });
}

#[test]
fn a_slow_node_leads_while_one_node_is_dead_and_the_other_leaves() {
    run(async {
        let mut scene = Scene::start().await;
        // The node counts as slow for a minute after the fault.
        scene.with_fault(Cause::Network, scene.until_relieved(Cause::Network)).await;
        scene.cluster.kill_one(1);
        scene.cluster.nodes[0].leave().await;
        scene.until("the slow node leads all shards", 30, || scene.cluster.led(1) == SHARDS).await;
        scene.medians().await;
        assert_eq!(scene.cluster.nodes[1].own_slowness().cause, Some(Cause::Network), "{}", scene.state());
    });
}

#[test]
fn a_far_zone_and_noise_on_all_links_move_no_leader() {
    run(async {
        let scene = Scene::start().await;
        scene.medians().await;
        let terms = scene.terms();
        // A round trip takes 30 ms more.
        scene.set_distance(15);
        for delay_ms_max in [3, 40] {
            scene.cluster.network.set_quality(Quality { delay_ms_max, loss: 0.0, resets: 0.0 });
            for _ in 0..4 {
                scene.medians().await;
            }
        }
        assert_eq!((scene.episodes(), scene.terms()), (vec![0; 3], terms), "{}", scene.state());
    });
}
