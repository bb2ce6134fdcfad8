//! The window of writes (ADR 0072): the writes that wait, and the entries that this saves. All times are virtual.
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use trine_actors::Cluster;
use trine_actors::cluster::Haste;
use trine_actors::meta::{META_SHARD, Setting};
use trine_store::model::Labels;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::part::MetricsPartBuilder;

use super::cluster::{Nodes, TENANT, TIME_MS, until};
use super::settings::set;
use crate::virtual_time::{Quality, run};

const NODES: usize = 3;
const SHARDS: u32 = 3;
/// The default of `write.max_wait`.
const WINDOW: Duration = Duration::from_millis(80);
/// Max time of a write that waits for no window. Each message and each sync takes a tick of 2 ms.
const AT_ONCE_MAX: Duration = Duration::from_millis(35);
/// Max time of a write that waits.
const WAITING_MAX: Duration = Duration::from_millis(105);
const WRITES_PER_SECOND: u32 = 180;
/// A node whose first window has a lone write rests from waiting for up to 2 s.
const WARM_UP: Duration = Duration::from_millis(2500);
const MEASURED: Duration = Duration::from_secs(2);
/// One entry for each shard and window of [`MEASURED`], and a quarter more.
const ENTRIES_MAX: u64 = SHARDS as u64 * (MEASURED.as_millis() / WINDOW.as_millis()) as u64 * 5 / 4;

/// Starts nodes that lead one shard each, and opens their connections. The network adds no delay to the ticks.
async fn start() -> Nodes {
    let nodes = Nodes::start_changed(NODES, SHARDS, &|_| (), None).await;
    nodes.network.set_quality(Quality { delay_ms_max: 0, loss: 0.0, resets: 0.0 });
    nodes.wait_even_leaders().await;
    sleep(Duration::from_secs(5)).await;
    for n in 0..NODES {
        write(&nodes, "first", n, Haste::AtOnce).await;
    }
    nodes
}

/// Makes a part with one new series of a shard.
fn part(node: &Cluster, name: &str, n: usize, shard: u32) -> Vec<u8> {
    let key = |salt: u32| {
        let (n, salt) = (n.to_string(), salt.to_string());
        Labels::from_pairs([("__name__", name), ("n", n.as_str()), ("salt", salt.as_str())]).unwrap()
    };
    let hash = |key: &Labels| key_hash(TENANT, key.as_bytes());
    let key = (0..u32::MAX).map(key).find(|key| node.shard_of(slot_of_hash(hash(key))) == shard).unwrap();
    let mut part = MetricsPartBuilder::new(TENANT);
    let series = part.series(hash(&key), key.as_bytes());
    part.floats(series, [(TIME_MS, 1f64.to_bits())].into_iter());
    part.finish()
}

/// Sends the n-th write of a name, which has a part for each shard. The nodes take turns. Returns the time to the answer.
async fn write(nodes: &Nodes, name: &str, n: usize, haste: Haste) -> Duration {
    let process = &nodes.nodes[n % NODES];
    let parts = (0..SHARDS).map(|shard| (shard, part(process, name, n, shard).into())).collect();
    let request = move |node: Cluster| async move {
        let began = Instant::now();
        let written = match haste {
            Haste::MayWait => node.write(parts).await,
            Haste::AtOnce => node.write_with(parts, haste).await,
        };
        written.map(|_| began.elapsed()).map_err(|error| error.to_string())
    };
    process.spawn(request).await.unwrap().unwrap()
}

/// The sum of the last indexes of all shards.
fn entries(nodes: &Nodes) -> u64 {
    let replicas = nodes.nodes[0].own_status().replicas;
    replicas.iter().filter(|r| r.shard != META_SHARD).map(|r| r.last_index).sum()
}

/// The effects of steady traffic after its warm-up.
#[derive(Debug)]
struct Steady {
    entries: u64,
    longest: Duration,
}

/// Sends evenly spaced writes that may wait. Another node must show each measured one right after its answer.
async fn steady(nodes: &Nodes) -> Steady {
    let interval = Duration::from_secs(1) / WRITES_PER_SECOND;
    let send = |n: u32| async move {
        sleep(interval * n).await;
        let took = write(nodes, "steady", n as usize, Haste::MayWait).await;
        if interval * n < WARM_UP {
            return None;
        }
        let seen = nodes.ask((n as usize + 1) % NODES, &format!("steady{{n=\"{n}\"}}")).await;
        assert_eq!(seen, (SHARDS as usize, Vec::new()), "write {n}");
        Some(took)
    };
    let count_entries = async {
        sleep(WARM_UP).await;
        let before = entries(nodes);
        sleep(MEASURED).await;
        entries(nodes) - before
    };
    let writes = (0..u32::MAX).take_while(|n| interval * *n < WARM_UP + MEASURED).map(send);
    let (times, entries) = tokio::join!(join_all(writes), count_entries);
    Steady { entries, longest: times.into_iter().flatten().max().unwrap() }
}

/// Sends writes for some time, each one `pause` after the answer to the last. Returns their times to the answer.
async fn one_after_another(nodes: &Nodes, name: &str, haste: Haste, pause: Duration, time: Duration) -> Vec<Duration> {
    let began = Instant::now();
    let mut times = Vec::new();
    while began.elapsed() < time {
        let took = write(nodes, name, times.len(), haste).await;
        times.push(took);
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
    times
}

#[test]
fn steady_writes_share_one_entry_for_each_shard_and_window() {
    run(async {
        let seen = steady(&start().await).await;
        assert!(seen.entries <= ENTRIES_MAX, "{seen:?}");
        assert!(seen.longest > AT_ONCE_MAX && seen.longest <= WAITING_MAX, "{seen:?}");
    });
}

#[test]
fn with_a_max_wait_of_zero_steady_writes_do_not_wait() {
    run(async {
        let nodes = start().await;
        set(&nodes, 0, "write.max_wait", "0s").await;
        let is_off = || nodes.nodes.iter().all(|node| node.meta().setting(Setting::WriteMaxWait) == 0);
        until("each node knows the setting", || std::future::ready(is_off())).await;
        let seen = steady(&nodes).await;
        assert!(seen.entries > ENTRIES_MAX && seen.longest <= AT_ONCE_MAX, "{seen:?}");
    });
}

#[test]
fn a_lone_write_does_not_wait() {
    run(async {
        let nodes = start().await;
        // The pause is no multiple of a window, so the writes meet windows in all phases.
        let pause = Duration::from_millis(237);
        let times = one_after_another(&nodes, "lone", Haste::MayWait, pause, Duration::from_secs(5)).await;
        assert!(times.iter().all(|took| *took <= AT_ONCE_MAX), "{times:?}");
    });
}

#[test]
fn a_writer_that_sends_back_to_back_to_the_nodes_in_turn_loses_under_a_tenth_of_its_time() {
    run(async {
        let nodes = start().await;
        // It covers three rests, after each of which the nodes try to wait again.
        let time = Duration::from_secs(6);
        let at_once = one_after_another(&nodes, "at_once", Haste::AtOnce, Duration::ZERO, time).await.len();
        let may_wait = one_after_another(&nodes, "may_wait", Haste::MayWait, Duration::ZERO, time).await.len();
        assert!(may_wait * 10 > at_once * 9, "{may_wait} writes that may wait, {at_once} that may not");
    });
}

#[test]
fn a_writer_in_a_hurry_does_not_wait_beside_steady_traffic() {
    run(async {
        let nodes = start().await;
        let hurried = async {
            sleep(WARM_UP).await;
            // The pause leaves whole windows to the others, which must still wait.
            one_after_another(&nodes, "hurried", Haste::AtOnce, Duration::from_millis(113), MEASURED).await
        };
        let (seen, times) = tokio::join!(steady(&nodes), hurried);
        assert!(times.iter().all(|took| *took <= AT_ONCE_MAX), "{times:?}");
        assert!(seen.longest > AT_ONCE_MAX && seen.longest <= WAITING_MAX, "{seen:?}");
    });
}
