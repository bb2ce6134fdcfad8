//! One run: rounds of a fault, its end and a check of progress, beside moves and splits.
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;
use trine_actors::Cluster;
use trine_actors::cluster::{Wish, WishOptions};
use trine_actors::meta::{META_SHARD, MetaState, OperationState};
use trine_chaos_tests::nemesis::checker::Violation;

use super::clients::Clients;
use super::fault::Fault;
use super::stage::{NODES, Stage};
use crate::virtual_time;

/// Plays the faults in their order, up to the first round with violations. Returns these.
pub(super) fn play(seed: u64, faults: &[Fault], bug: Option<&'static str>) -> Vec<Violation> {
    let mut rng = StdRng::seed_from_u64(seed);
    let faults = faults.to_vec();
    virtual_time::run(async move {
        let stage = Rc::new(Stage::new(rng.random(), bug));
        // A known bug shows only if writes meet the fault.
        rounds(&stage, &faults, rng, bug.is_none()).await;
        (0..NODES).for_each(|node| stage.kill(node));
        stage.violations()
    })
}

/// Returns `None` after a violation.
async fn rounds(stage: &Rc<Stage>, faults: &[Fault], mut rng: StdRng, rests: bool) -> Option<()> {
    stage.heal().await;
    until_ready(stage).await?;
    let clients = Clients::start(stage.clone(), rng.random(), rests);
    // A stale answer shows only in a series that has samples.
    clients.until_each_key_is_written().await?;
    for (round, fault) in faults.iter().enumerate() {
        let shards_count = stage.node(0).unwrap().meta().shards.len() as u32;
        let shard = rng.random_range(0..shards_count);
        let operation = start_operation(stage, round, shard, rng.random_range(0..3)).await?;
        // The fault meets the operation at any of its steps.
        sleep(Duration::from_millis(rng.random_range(0..800))).await;
        let leader = leader_of(stage, if rng.random_ratio(1, 4) { META_SHARD } else { shard }).await?;
        let other = (leader + rng.random_range(1..NODES)) % NODES;
        stage.tell(&format!("{fault:?}: the leader is node-{}, the other node is node-{}", leader + 1, other + 1));
        fault.inject(stage, leader, other).await;
        sleep(Duration::from_millis(rng.random_range(1000..6000))).await;
        stage.tell("the fault ends");
        stage.heal().await;
        until_ready(stage).await?;
        if let Some(id) = operation {
            stage.until("the operation ends", async || stage.ask(0, |node| is_done(node, id.clone())).await).await?;
        }
        clients.until_each_node_serves().await?;
        stage.violations().is_empty().then_some(())?;
    }
    let has_fetched = async || stage.has_fetched.get().then_some(()).ok_or_else(|| "none so far".to_owned());
    stage.until("a follower takes a block of its leader", has_fetched).await?;
    stage.tell(&clients.summary());
    Some(())
}

pub(super) async fn until_ready(stage: &Stage) -> Option<()> {
    let is_ready = |node| stage.node(node).unwrap().ready().map_err(|reason| format!("node-{}: {reason}", node + 1));
    stage.until("all nodes are ready", async || (0..stage.configs.len()).try_for_each(is_ready)).await
}

pub(super) async fn leader_of(stage: &Stage, shard: u32) -> Option<usize> {
    let leads =
        |node: &usize| stage.node(*node).unwrap().own_status().replicas.iter().any(|r| r.shard == shard && r.leads);
    stage.until("the group has a leader", async || (0..NODES).find(leads).ok_or_else(|| format!("shard {shard}"))).await
}

/// Of four rounds, the second moves a replica and the third splits a shard. Returns the id of the operation, if there is one.
async fn start_operation(stage: &Stage, round: usize, shard: u32, replica: usize) -> Option<Option<String>> {
    let is_move = match round % 4 {
        1 => true,
        2 => false,
        _ => return Some(None),
    };
    let start = |node: Cluster| async move {
        let id = format!("round-{round}");
        // An earlier request may have started it without an answer.
        if node.operation(&id).await.is_ok() {
            return Ok(id);
        }
        // Each request plans anew, because the balancer moves replicas, too.
        let wish = if is_move { move_of(&node.meta(), shard, replica) } else { Some(Wish::Split { shard, into: 2 }) };
        let Some(wish) = wish else { return Err(format!("shard {shard} has no replica that can move")) };
        let options = WishOptions { id: Some(id.clone()), ..WishOptions::default() };
        node.start_operation(&wish, &options).await.map(|_| id).map_err(|error| error.to_string())
    };
    stage.until("the operation starts", async || stage.ask(0, start).await).await.map(Some)
}

pub(super) fn move_of(meta: &MetaState, shard: u32, replica: usize) -> Option<Wish> {
    let record = &meta.shards[&shard];
    let from = &meta.nodes[&record.replicas.get(replica)?.node];
    let to = meta.nodes.values().find(|node| record.nodes().all(|holder| holder != node.id))?;
    Some(Wish::Move { shard, from: from.name.clone(), to: to.name.clone() })
}

async fn is_done(node: Cluster, id: String) -> Result<(), String> {
    let operation = node.operation(&id).await.map_err(|error| error.to_string())?.operation;
    if operation.state == OperationState::Done { Ok(()) } else { Err(format!("{operation:?}")) }
}
