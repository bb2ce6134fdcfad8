//! Every line of every pod is stored once, whichever process is killed and however long the cluster is away.
mod api;
mod full_disk;
mod log_file;
mod pod;
mod power_cut;
mod process;
mod short_lives;
mod small_outbox;
mod stage;
mod stored;
mod writers;

use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::cluster::Options;
use crate::error::Result;
use crate::report::Report;
use crate::settings::Settings;
pub use full_disk::agent_full_disk;
pub use power_cut::agent_power_cut;
pub use short_lives::agent_short_lives;
pub use small_outbox::agent_small_outbox;
use stage::{Load, Stage};

/// Time in which the agent must do what a scenario waits for. Its pauses between two tries grow with an outage.
const PATIENCE: Duration = Duration::from_secs(90);
const NODES: [usize; 3] = [0, 1, 2];
/// Rotations of every file during the outage, at least. The kubelet keeps five files.
const OUTAGE_ROTATIONS: u64 = 15;
/// Small files give the short form as many rotations as the long one has.
const SHORT: Load = Load { pods_count: 30, file_bytes: 2 << 10, noise_bytes: 200 };
const LONG: Load = Load { pods_count: 30, file_bytes: 1 << 20, noise_bytes: 2500 };

/// The processes that get SIGKILL in a round.
#[derive(Clone, Copy, Debug)]
enum Victim {
    Agent,
    Node,
    Everything,
}

/// Kills the agent, a node or everything beside 30 writers, and keeps the cluster away for many rotations.
///
/// The long form has the kubelet's smallest files of 1 MiB, and an outage of 5 minutes.
pub async fn agent(settings: Settings) -> Result<Report> {
    let mut report = Report::new("agent", settings);
    let options = Options::as_shipped(NODES.len()).with(settings.pick(&["--set", "cluster.shards=4"][..], &[]));
    let mut stage = Stage::start(options, settings.pick(SHORT, LONG), &[]).await?;
    let mut rng = settings.rng();
    // The short form, too, has each kind of victim.
    let kinds = [Victim::Agent, Victim::Node, Victim::Everything];
    let mut victims: Vec<Victim> = kinds.into_iter().cycle().take(kinds.len().max(settings.rounds as usize)).collect();
    victims.shuffle(&mut rng);
    let outage_round = rng.random_range(0..victims.len());

    stage.writers.start();
    for (round, victim) in victims.into_iter().enumerate() {
        stage.pass(rng.random_range(1..20)).await?;
        let began = Instant::now();
        strike(&mut stage, victim, &mut rng).await?;
        stage.pass(1).await?;
        report.note_ms(format!("round {}: {victim:?} killed, caught up after", round + 1), began.elapsed());
        if round == outage_round {
            outage(&mut stage, settings.pick(Duration::ZERO, Duration::from_secs(300)), &mut report).await?;
        }
    }
    let began = Instant::now();
    stage.judge(&mut report).await?;
    report.note_ms("all lines compared in", began.elapsed());
    report.note("rotations of a file, at least", rotations(&stage));
    stage.end()?;
    Ok(report)
}

/// Kills processes, and starts them again.
async fn strike(stage: &mut Stage, victim: Victim, rng: &mut StdRng) -> Result<()> {
    match victim {
        Victim::Agent => {
            stage.agent.kill()?;
            // Files are renamed and compressed meanwhile, so the agent must find its places again.
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..3000))).await;
            // Further kills hit the agent while it recovers, and while it catches up.
            for _ in 0..rng.random_range(2..6) {
                stage.agent.spawn()?;
                tokio::time::sleep(Duration::from_millis(rng.random_range(0..600))).await;
                stage.agent.kill()?;
            }
            stage.agent.start().await
        }
        Victim::Node => {
            let node = rng.random_range(0..NODES.len());
            stage.cluster.kill(node)?;
            stage.pass(1).await?;
            stage.restart_nodes(&[node]).await?;
            stage.cluster.wait_caught_up(node).await
        }
        Victim::Everything => {
            stage.cluster.kill_all()?;
            stage.agent.kill()?;
            stage.agent.spawn()?;
            stage.restart_nodes(&NODES).await
        }
    }
}

/// Keeps the cluster away while the kubelet removes files, and kills the agent once only its outbox has their lines.
async fn outage(stage: &mut Stage, length: Duration, report: &mut Report) -> Result<()> {
    stage.cluster.kill_all()?;
    let began = Instant::now();
    let rotations_before = rotations(stage);
    let mut status = stage.wait_blocked_and_read().await?;
    while began.elapsed() < length || rotations(stage) < rotations_before + OUTAGE_ROTATIONS {
        stage.writers.release_all();
        status = stage.wait_blocked_and_read().await?;
    }
    let rotated = rotations(stage) - rotations_before;
    let waiting_bytes = status.waiting_bytes();
    report
        .note("outage", format!("{} s, {rotated} rotations, {waiting_bytes} bytes waited", began.elapsed().as_secs()));
    stage.agent.kill()?;
    stage.agent.start().await?;
    let ended = Instant::now();
    stage.restart_nodes(&NODES).await?;
    report.note_ms("outage: nodes ready after", ended.elapsed());
    stage.pass(1).await?;
    report.note_ms("outage: caught up after", ended.elapsed());
    Ok(())
}

/// Rotations of the slowest writer so far.
fn rotations(stage: &Stage) -> u64 {
    stage.writers.progress().iter().map(|progress| progress.rotations).min().unwrap_or(0)
}

/// A cluster for scenarios that break only the agent.
fn one_node() -> Options {
    Options::as_shipped(1).with(&["--set", "cluster.shards=2"])
}
