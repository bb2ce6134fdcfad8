//! One run: the races, then clients beside faults, and then the checks of the healed cluster and of its restores.
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;
use trine_actors::meta::META_SHARD;

use super::client::Client;
use super::features::{Feature, Features};
use super::journal::Journal;
use super::operations::backup::Backup;
use super::operations::forward::Receiver;
use super::operations::{cancel, delete, keep, ledger, read, reshape, tier, write};
use super::races::{hidden_copy, late_copy, restored_request, split_in_outage, split_in_removal};
use super::world::World;
use crate::virtual_faults::fault::Fault;
use crate::virtual_faults::scenario::leader_of;
use crate::virtual_faults::stage::{NODES, Stage};
use crate::virtual_time::TENANT;

const ROUNDS: usize = 3;
/// Only a wrong clock lets data reach this age.
const RETENTION_MS: u64 = 30 * 86_400_000;

pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) features: Features,
    pub(super) bug: Option<&'static str>,
}

pub(super) async fn play(Plan { seed, features, bug }: Plan, journal: Journal) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut stage = Stage::new(rng.random(), bug);
    let store = stage.dir.path().join("store");
    std::fs::create_dir(&store).unwrap();
    let shards_count = rng.random_range(1..=2);
    for config in &mut stage.configs {
        config.shards_count = shards_count;
        config.retention.signals_ms = [RETENTION_MS; 3];
        config.object_store_url = Some(store.display().to_string());
    }
    let forwards = features.has(Feature::Forward) || features.has(Feature::SplitInOutage);
    let receiver = forwards.then(|| Receiver::start(&mut stage));
    let world = World::new(stage, rng.random(), features, journal);
    // Forwarding sends the samples of the first tenant.
    let clients = [TENANT, "second"].map(|tenant| Client::new(tenant, rng.random()));
    let backup = Backup::default();
    let phases = async {
        prepare(&world, &clients, receiver.as_ref()).boxed_local().await?;
        race(&world, &clients, &backup, receiver.as_ref()).boxed_local().await?;
        work(&world, &clients, &backup, rng).boxed_local().await?;
        check_healed(&world, &clients, receiver.as_ref()).boxed_local().await?;
        world.count("virtual seconds before the restores", world.stage.history.now().as_secs() as usize);
        backup.restore(&world, &clients).boxed_local().await
    };
    let is_complete = phases.await.is_some();
    world.end();
    assert!(is_complete || !world.journal.record().violations.is_empty(), "the run ended early without a violation");
}

async fn prepare(world: &World, clients: &[Client], receiver: Option<&Receiver>) -> Option<()> {
    world.start().await?;
    world.set(None, &[("retention.delay", "0s")]).await?;
    if receiver.is_some() {
        Receiver::enable(world).await?;
    }
    if world.has(Feature::Tier) {
        tier::enable(world).await?;
    }
    for client in clients {
        write::new_items(world, client).await?;
    }
    Some(())
}

/// The races come before the faults and the keep rules, which would upset their timing.
async fn race(world: &World, clients: &[Client; 2], backup: &Backup, receiver: Option<&Receiver>) -> Option<()> {
    let [first, second] = clients;
    if world.has(Feature::RestoredRequest) {
        restored_request::play(world, clients, backup).await?;
    }
    if world.has(Feature::SplitInRemoval) {
        split_in_removal::play(world, first).await?;
    }
    if let Some(receiver) = receiver.filter(|_| world.has(Feature::SplitInOutage)) {
        split_in_outage::play(world, first, receiver).await?;
    }
    if world.has(Feature::LateCopy) {
        late_copy::play(world, second).await?;
    }
    if world.has(Feature::HiddenCopy) {
        hidden_copy::play(world, second).await?;
    }
    Some(())
}

async fn work(world: &World, clients: &[Client], backup: &Backup, mut rng: StdRng) -> Option<()> {
    let pauses = [6_000_u64; 2].map(|end_ms| Duration::from_millis(rng.random_range(0..end_ms)));
    let mut tasks = vec![disturb(world, rng).boxed_local()];
    for client in clients {
        tasks.push(client.work(world).boxed_local());
    }
    if world.has(Feature::Backup) {
        tasks.push(backup.make(world, clients, pauses).boxed_local());
    }
    join_all(tasks).await.into_iter().collect()
}

/// Plays rounds of a fault, each perhaps beside a move or a split.
async fn disturb(world: &World, mut rng: StdRng) -> Option<()> {
    let mut reshapes: [Option<Feature>; ROUNDS] = [None, Some(Feature::Moves), Some(Feature::Splits)];
    reshapes.rotate_left(rng.random_range(0..ROUNDS));
    let clock_round = rng.random_range(0..ROUNDS);
    for (round, feature) in reshapes.into_iter().enumerate() {
        let shard = rng.random_range(0..world.meta().shards.len() as u32);
        let replica = rng.random_range(0..3);
        let operation = match feature.filter(|feature| world.has(*feature)) {
            Some(Feature::Moves) => Some(reshape::begin_move(world, shard, replica).await?),
            Some(_) => Some(reshape::begin_split(world, shard).await?),
            None => None,
        };
        // The fault meets the operation at any of its steps.
        sleep(Duration::from_millis(rng.random_range(100..1200))).await;
        let is_clock = round == clock_round && world.has(Feature::Clocks);
        let faults: &[Fault] = if is_clock { &Fault::CLOCKS } else { &Fault::ALL };
        let fault = *faults.choose(&mut rng).unwrap();
        let leader = leader_of(&world.stage, if rng.random_ratio(1, 2) { META_SHARD } else { shard }).await?;
        let other = (leader + rng.random_range(1..NODES)) % NODES;
        let length = Duration::from_millis(rng.random_range(1500..4500));
        if is_clock || world.has(Feature::Faults) {
            world.tell(&format!("{fault:?}: the leader is node-{}, the other node is node-{}", leader + 1, other + 1));
            world.count(&format!("faults {fault:?}"), 1);
            world.is_faulty.set(true);
            fault.inject(&world.stage, leader, other).await;
            sleep(length).await;
            world.tell("the fault ends");
            world.heal().await?;
        }
        if let Some(id) = operation {
            world.finish(&id).await?;
        }
    }
    Some(())
}

async fn check_healed(world: &World, clients: &[Client; 2], receiver: Option<&Receiver>) -> Option<()> {
    world.tell("all operations must end");
    for client in clients {
        keep::until_copied(world, client).await?;
        // The removals end first, because they must not take the facts along that another request only hides.
        delete::until_removed(world, client).await?;
        cancel::all(world, client).await?;
    }
    if let Some(receiver) = receiver {
        receiver.check(world, &clients[0]).await?;
    }
    if world.has(Feature::Tier) {
        tier::evict_and_sweep(world).await?;
    }
    for client in clients {
        read::check_all(world, client).await?;
    }
    ledger::check(world).await
}
