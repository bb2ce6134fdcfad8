//! Maintenance, draining, and stops and starts without a majority.
use std::time::{Duration, Instant};

use super::check::no_misses;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result};
use crate::fact::Run;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(60);
/// Time for which a node without a majority is watched: longer than an election takes.
const WATCHED: Duration = Duration::from_secs(4);

/// Three nodes under constant writes: one is in maintenance, and is then drained onto a fourth and restarted. Then most of them
/// are frozen or killed.
pub async fn stand_down(settings: Settings) -> Result<Report> {
    let mut report = Report::new("stand_down", settings);
    let options = ["--set", "node.stop_delay_s=0", "--set", "cluster.shards=4"];
    let mut cluster = Cluster::start(Options::as_shipped(3).with(&options)).await?;
    cluster.wait_settled().await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("stand-down")));
    let writing = Writers::start(&ledger, &client, &cluster.https(&[0]), &[]);
    maintenance(&cluster).await?;
    // Only now, because a new node takes replicas from the others at a time of the cluster's choice.
    let fourth = cluster.join()?;
    cluster.wait_ready(fourth).await?;
    cluster.wait_settled().await?;
    drained(&mut cluster, 1).await?;
    cluster.wait_settled().await?;
    no_misses("no write fails during maintenance and a drain", &writing.finish().await?)?;
    without_majority(&mut cluster).await?;
    let took = stop_among_frozen(&mut cluster).await?;
    report.note_ms("stopped among frozen nodes after", took);
    cluster.end()?;
    Ok(report)
}

fn broken(promise: &'static str, evidence: impl std::fmt::Debug) -> Error {
    Error::Promise { promise, evidence: format!("{evidence:?}") }
}

/// Waits until a node leads and holds as many shards as wanted.
pub(super) async fn wait_holds(cluster: &Cluster, n: usize, what: &str, is: impl Fn(u32, u32) -> bool) -> Result<()> {
    let admin = cluster.admin(0);
    let name = cluster.name(n);
    wait::until(what, PATIENCE, || {
        let (admin, is) = (admin.clone(), &is);
        async move {
            let nodes = admin.nodes().await.map_err(|e| e.to_string())?;
            let node = nodes.iter().find(|node| node.name == name).ok_or("the node is unknown")?;
            if is(node.leaders_count, node.replicas_count) { Ok(()) } else { Err(format!("{node:?}")) }
        }
    })
    .await
}

/// Drains a node onto new ones. These can be ready before gossip has told the first node of them.
pub(super) async fn drain(cluster: &Cluster, n: usize) -> Result<()> {
    let admin = cluster.admin(0);
    admin.drain_node(cluster.name(n)).await?;
    wait_holds(cluster, n, "a drained node", |_, holds| holds == 0).await
}

async fn maintenance(cluster: &Cluster) -> Result<()> {
    let (admin, name) = (cluster.admin(0), cluster.name(1));
    admin.may_stop(name).await?;
    admin.maintain(name, 600).await?;
    wait_holds(cluster, 1, "a node in maintenance without leaders", |leads, holds| leads == 0 && holds == 4).await?;
    let refused = admin.maintain(cluster.name(2), 600).await;
    if !refused.as_ref().is_err_and(|error| error.to_string().contains("409") && error.to_string().contains(name)) {
        return Err(broken("a second maintenance that costs a majority is refused", refused));
    }
    admin.maintain(name, 0).await?;
    wait_holds(cluster, 1, "leaders on an active node", |leads, _| leads > 0).await
}

/// A drained node runs on, and runs again after a restart.
async fn drained(cluster: &mut Cluster, n: usize) -> Result<()> {
    drain(cluster, n).await?;
    for _ in 0..2 {
        cluster.stop(n).await?;
        cluster.restart(n)?;
        cluster.wait_ready(n).await?;
    }
    cluster.check_alive(n)
}

/// A node whose peers are dead is not ready, whatever its disk says, and is once a majority is there.
async fn without_majority(cluster: &mut Cluster) -> Result<()> {
    cluster.stop(0).await?;
    cluster.kill(2)?;
    cluster.kill(3)?;
    cluster.restart(0)?;
    let (began, admin) = (Instant::now(), cluster.admin(0));
    while began.elapsed() < WATCHED {
        if admin.ready().await.is_ok() {
            return Err(broken("a node without a majority is not ready", began.elapsed()));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.restart(2)?;
    cluster.wait_ready(0).await?;
    cluster.restart(3)?;
    cluster.wait_ready(3).await
}

/// SIGTERM to the metadata leader, when it can reach nobody, ends it.
async fn stop_among_frozen(cluster: &mut Cluster) -> Result<Duration> {
    let admin = cluster.admin(0);
    let name = wait::until("a leader of the metadata", PATIENCE, || {
        let admin = admin.clone();
        async move { admin.metadata_leader().await.map_err(|e| e.to_string())?.ok_or("none".to_owned()) }
    })
    .await?;
    let leader = (0..cluster.len()).find(|n| cluster.name(*n) == name).unwrap_or(0);
    for other in cluster.others(leader) {
        cluster.pause(other)?;
    }
    let started = Instant::now();
    cluster.stop(leader).await?;
    Ok(started.elapsed())
}
