//! All nodes lose their power at random moments while large metadata is written (P1, P10).
mod item;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;
use trine_chaos_tests::disk::{self, LoopDisk};
use trine_test_kit::{Http, NodeCommand, Program, Turn, binary, memory_dir, seed, skip, until};

use self::item::{Item, Kind};
use crate::block_on;

const TIMEOUT: Duration = Duration::from_secs(90);
const DISK_BYTES: u64 = 1 << 30;

#[test]
fn one_node_returns_with_all_that_it_acknowledged() {
    block_on(1, cut_again_and_again(1));
}

#[test]
fn three_nodes_return_with_all_that_they_acknowledged() {
    block_on(1, cut_again_and_again(3));
}

async fn cut_again_and_again(nodes_count: usize) {
    if !disk::allowed() {
        return skip("power cuts", "loop devices need root");
    }
    let cuts_count = std::env::var("TRINE_POWER_CUTS").map_or(8, |count| count.parse().unwrap());
    let (binary, _turn, dir) = (binary(), Turn::take(3).await, memory_dir());
    let names: Vec<String> = (1..=nodes_count).map(|n| format!("node-{n}")).collect();
    let mut disks: Vec<_> = names.iter().map(|name| LoopDisk::create(dir.path(), name, DISK_BYTES).unwrap()).collect();
    let nodes = names.iter().zip(&disks).map(|(name, disk)| {
        NodeCommand::new(&binary, name, disk.mount().join("data")).settings(&["storage.disk_reserve_bytes=16777216"])
    });
    let nodes: Vec<_> = nodes.collect();
    let seeds: Vec<_> = nodes.iter().map(|node| node.addresses.gossip).collect();
    let nodes: Vec<_> = nodes.into_iter().map(|node| node.join(&seeds, nodes_count)).collect();
    let mut rng = StdRng::seed_from_u64(seed());
    let mut writers = Kind::ALL.map(|kind| Writer::new(kind, rng.random()));
    for cut in 0..=cuts_count {
        let programs = join_all(nodes.iter().map(|node| node.start(dir.path()))).await;
        let http = nodes[cut % nodes_count].http();
        for writer in &writers {
            writer.check(&http, cut).await;
        }
        for program in &programs {
            assert!(!program.log().contains("found damage"), "after cut {cut}: {}", program.log());
        }
        // Each round has an acknowledged write of each kind, and ends during further ones.
        join_all(writers.iter_mut().map(|writer| writer.write(&http, 1))).await;
        let writing = join_all(writers.iter_mut().map(|writer| writer.write(&http, usize::MAX)));
        drop(tokio::time::timeout(Duration::from_millis(rng.random_range(0..600)), writing).await);
        cut_power(programs, &mut disks);
    }
    println!("{cuts_count} cuts; writes: {:?}", writers.map(|writer| (writer.kind, writer.sent_count)));
}

fn cut_power(programs: Vec<Program>, disks: &mut [LoopDisk]) {
    programs.iter().for_each(|program| program.signal(Signal::STOP));
    let copies: Vec<_> = disks.iter().map(|disk| disk.copy().unwrap()).collect();
    drop(programs);
    disks.iter_mut().zip(copies).for_each(|(disk, copy)| disk.replace(&copy).unwrap());
}

/// Writes items of one kind, one after the other.
struct Writer {
    kind: Kind,
    rng: StdRng,
    sent_count: usize,
    /// By place: the last acknowledged item, and the later ones that got no answer.
    possible: BTreeMap<usize, Vec<Item>>,
}

impl Writer {
    fn new(kind: Kind, seed: u64) -> Self {
        Self { kind, rng: StdRng::seed_from_u64(seed), sent_count: 0, possible: BTreeMap::new() }
    }

    async fn write(&mut self, http: &Http, count: usize) {
        for _ in 0..count.min(self.kind.round_max()) {
            self.sent_count += 1;
            let item = Item::new(self.kind, self.sent_count, &mut self.rng);
            self.possible.entry(item.place).and_modify(|possible| possible.push(item.clone()));
            until("an acknowledged write", TIMEOUT, || item.write(http)).await;
            self.possible.insert(item.place, vec![item]);
        }
    }

    async fn check(&self, http: &Http, cut: usize) {
        until(&format!("all {:?} after cut {cut}", self.kind), TIMEOUT, || async {
            let stored = self.kind.read_all(http).await?;
            let lost = self.possible.iter().find(|(_, items)| !items.iter().any(|item| item.is_in(&stored)));
            lost.map_or(Ok(()), |(place, _)| Err(format!("the item at place {place} is lost")))
        })
        .await;
    }
}
