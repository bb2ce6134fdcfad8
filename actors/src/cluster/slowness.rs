//! The job that probes this node's CPU, disk and network, and shares its judgement (ADR 0069). It moves no leader itself.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};
use trine_raft::{Multi, NodeId};
use trine_store::wal::{Wal, WalStats};

use super::Cluster;
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::host::slowness::{Cause, Delays, Judge, Report, Verdicts};
use crate::jobs::{Job, JobSpec, Jobs};

/// A probe that takes longer counts with this time.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// After a shorter round trip, a node looks for no nearer peer.
const NEAR_MS: u32 = 15;

impl Cluster {
    /// The live nodes that are slow, by id.
    pub fn slow_nodes(&self) -> BTreeMap<u64, Cause> {
        let verdicts = self.context.slowness.load();
        self.context.live().into_keys().filter_map(|node| Some((node, verdicts.report(node).cause?))).collect()
    }

    /// This node's judgement of itself.
    pub fn own_slowness(&self) -> Report {
        self.context.slowness.load().report(self.context.node_id())
    }
}

/// Starts the job. It waits for level 4, because a node of 0.3.0 would hand the leaders back to a slow node.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec { level: Level::FOURTH, ..JobSpec::always("slowness") }, context.clone(), run);
}

async fn run(context: Arc<NodeContext>, job: Job) {
    let (Some(multi), Some(wal)) = (context.multi.get(), context.wal()) else { return };
    let mut judge = Judge::default();
    let mut disk = DiskProbe::default();
    let mut network = NetworkProbe::default();
    let mut peers = Vec::new();
    loop {
        // A fixed interval could fall in step with the period of a CPU limit, and always end while the process runs.
        let due = Instant::now() + Duration::from_millis(400 + rand::random::<u64>() % 1000);
        let on_raft = multi.runtime().spawn(lateness_ms(due));
        let (queue_ms, disk_ms, network_ms) =
            tokio::join!(lateness_ms(due), disk.measure(wal), network.measure(multi, &peers));
        // Raft's runtime ends only when the node stops.
        let Ok(cpu_ms) = on_raft.await else { return };
        let meta = context.meta();
        peers = context.live_others();
        peers.retain(|node| meta.nodes.contains_key(node) && !meta.is_drained(*node));
        share(&context, &mut judge, Delays { cpu_ms, disk_ms, network_ms, queue_ms }, &peers);
        job.succeed();
    }
}

/// Judges this node, and publishes the result. `peers` are the other live members.
fn share(context: &NodeContext, judge: &mut Judge, probe: Delays, peers: &[u64]) {
    let (Some(multi), Some(gossip)) = (context.multi.get(), context.gossip.get()) else { return };
    let me = context.node_id();
    let members = context.meta().nodes_in_use();
    let mut reports = gossip.slowness();
    let others: Vec<Report> = peers.iter().filter_map(|node| reports.get(node).copied()).collect();
    let own = judge.note(probe, &others, members, context.started.elapsed());
    gossip.announce_slowness(own);
    reports.insert(me, own);
    let verdicts = Verdicts::new(reports, members, |node| node == me || peers.contains(&node));
    let cause = verdicts.report(me).cause;
    match (context.slowness.swap(Arc::new(verdicts)).report(me).cause, cause) {
        (None, Some(cause)) => {
            warn!(cause = cause.as_str(), delays = ?own.delays, "this node is slow, and hands its leaders over");
        }
        (Some(_), None) => info!("this node no longer counts as slow, and its leaders return"),
        _ => {}
    }
    let well = peers.iter().filter(|node| !context.is_slow(**node)).count();
    multi.defer_elections(cause.is_some() && well > members / 2);
}

async fn lateness_ms(due: Instant) -> u32 {
    sleep_until(due).await;
    millis(due.elapsed())
}

fn millis(time: Duration) -> u32 {
    time.min(PROBE_TIMEOUT).as_millis() as u32
}

/// Measures the syncs of the write-ahead log. It writes nothing to a fast disk that is idle.
#[derive(Default)]
struct DiskProbe {
    stats: WalStats,
    last_ms: u32,
    /// The record that is on its way. A disk that hangs gets no second one.
    pending: Option<oneshot::Receiver<Duration>>,
}

impl DiskProbe {
    async fn measure(&mut self, wal: &Wal) -> u32 {
        let before = std::mem::replace(&mut self.stats, wal.stats());
        let was_slow = self.last_ms >= Cause::Disk.floor_ms();
        if let Some(mean_ns) = (self.stats.fsync_ns - before.fsync_ns).checked_div(self.stats.fsyncs - before.fsyncs) {
            self.last_ms = millis(Duration::from_nanos(mean_ns));
        }
        // The counters show neither a sync that hangs, nor the recovery of a disk that gets no writes.
        if was_slow || self.stats.pending_bytes > 0 {
            let synced = self.pending.get_or_insert_with(|| write_record(wal));
            let outcome = timeout(PROBE_TIMEOUT, synced).await;
            if outcome.is_ok() {
                self.pending = None;
            }
            self.last_ms = millis(outcome.map_or(PROBE_TIMEOUT, Result::unwrap_or_default));
        }
        self.last_ms
    }
}

fn write_record(wal: &Wal) -> oneshot::Receiver<Duration> {
    let (tell, synced) = oneshot::channel();
    let began = Instant::now();
    // The log reports its failures by itself.
    wal.probe(Box::new(move |_| {
        let _has_stopped = tell.send(began.elapsed()).is_err();
    }));
    synced
}

/// Measures the round trip to the nearest peer that it finds. So a slow peer does not make this node look slow.
#[derive(Default)]
struct NetworkProbe {
    /// The peer that answered first in the last round, with its time in ms.
    nearest: Option<(u64, u32)>,
    turn: usize,
}

impl NetworkProbe {
    async fn measure(&mut self, multi: &Multi, peers: &[u64]) -> u32 {
        let nearest = self.nearest.take().filter(|(node, _)| peers.contains(node));
        let mut asked: Vec<u64> = nearest.iter().map(|(node, _)| *node).collect();
        if nearest.is_none_or(|(_, trip_ms)| trip_ms >= NEAR_MS) {
            self.turn = (self.turn + 1) % peers.len().max(1);
            asked.extend(peers.get(self.turn));
            asked.dedup();
        }
        let mut trips = FuturesUnordered::new();
        for node in asked {
            trips.push(async move { (node, multi.round_trip(NodeId(node), PROBE_TIMEOUT).await) });
        }
        while let Some((node, trip)) = trips.next().await {
            if let Some(trip) = trip {
                self.nearest = Some((node, millis(trip)));
                return millis(trip);
            }
        }
        // A node without peers is alone or cut off, but not slow.
        0
    }
}
