//! Backups are consistent, cheap and verifiable, and cost clients no request, also when a leader dies.
mod chain;
mod damage;
mod directory;

use std::path::Path;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;

use super::ballast::Ballast;
use super::check::{check_everything, no_misses, require};
use super::victim::leader_besides;
use crate::admin::Backup;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::fact::{Run, Signal};
use crate::report::Report;
use crate::settings::Settings;
use crate::writers::{Ledger, Writers};
use chain::{Chains, Cut};
use directory::Directory;

const PATIENCE: Duration = Duration::from_secs(60);
/// Acknowledged requests of every writer between two backups.
const REQUESTS: u64 = 3;
/// Latest moment of a kill, in ms after the start of a backup.
const KILL_MS_MAX: u64 = 100;

/// Measures the cost of a second backup and damages files. Then it makes many backups under load, some while a leader
/// dies, and restores them to look at their cuts.
///
/// The long form restores each of its 100 backups. The short form restores one quiet backup, and the one with a kill.
pub async fn backup(settings: Settings) -> Result<Report> {
    let mut report = Report::new("backup", settings);
    let mut rng = settings.rng();
    // The directory may be a disk, which must outlive the processes.
    let directory = Directory::create()?;
    let to = directory.backups();
    let shards = format!("cluster.shards={}", settings.pick(4, 16));
    let mut cluster = Cluster::start(Options::as_shipped(3).with(&["--set", &shards])).await?;
    cluster.wait_settled().await?;
    let (client, ledger) = (Client::new(), Ledger::in_company(Run::new("backup")));
    let home = rng.random_range(0..cluster.len());

    let first = cost(&cluster, &ledger, &to, &mut report).await?;
    let damaged = damage::each_kind(&cluster.admin(home), &to, &first, settings.pick(1, 10), &mut rng).await?;
    report.note("damaged files that were named", damaged);
    directory.refuses_when_full(&cluster, &mut report).await?;

    let writers = Writers::start(&ledger, &client, &cluster.https(&[home]), &[]);
    let chains = Chains::start(&client, cluster.http(home));
    let mut load = Load { cluster: &mut cluster, home, to: &to, writers, chains, rng };
    let mut cuts = Vec::new();
    for _ in 0..settings.pick(5, 90) {
        cuts.push(load.back_up().await?);
    }
    report.note_ms("longest pause of a writer, no kills", load.writers.times.take().longest_gap);
    if !settings.is_long() {
        cuts = vec![cuts.swap_remove(load.rng.random_range(0..cuts.len()))];
    }
    let mut victim = home;
    for kills_left in (0..settings.pick(1, 10)).rev() {
        victim = leader_besides(load.cluster, home).await?;
        // An error names one node, so only the last victim gets a directory of its own.
        if kills_left == 0 {
            directory.keep_private(load.cluster, victim);
        }
        cuts.push(load.back_up_and_kill(victim).await?);
    }
    report.note_ms("longest pause of a writer, with kills", load.writers.times.take().longest_gap);
    no_misses("no write fails during backups", &load.writers.finish().await?)?;
    let chains = load.chains.finish().await?;

    directory.refuses_unshared(&cluster, victim, &mut report).await?;
    cluster.admin(home).run(&json!({ "kind": "verify", "from": to })).await?;
    check_everything(&cluster, &client, &ledger, &[0, 1, 2]).await?;
    cluster.kill_all()?;
    let mut times = Vec::new();
    for cut in &cuts {
        let restored = cluster.start_beside(Options::as_shipped(1).with(&["--set", &shards])).await?;
        let started = Instant::now();
        restored.admin(0).restore(&to, Some(cut.time_ms)).await?;
        times.push(started.elapsed());
        chain::check(&chains, &client, restored.http(0), cut).await?;
        restored.end()?;
    }
    report.note("backups with a consistent cut", cuts.len());
    report.note_spread("restore into one node", &times);
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

/// Makes two backups with new data before each. The second must copy the growth of the blocks, and at most a tenth more.
///
/// Returns the first backup.
async fn cost(cluster: &Cluster, ledger: &Ledger, to: &Path, report: &mut Report) -> Result<Backup> {
    let (admin, client) = (cluster.admin(0), Client::new());
    let step = async |streams| -> Result<(Backup, u64)> {
        Ballast { streams, lines: 4, line_bytes: 32 << 10 }.store(cluster.http(0)).await?;
        for signal in Signal::ALL {
            ledger.write(&client, cluster.http(0), signal, 24).await;
        }
        let backup = admin.back_up(to).await?;
        // The leader of a shard has sealed it for the backup, so its blocks are final.
        Ok((backup, admin.blocks(None).await?.bytes()))
    };
    let (first, before) = step(0..4).await?;
    let (second, after) = step(4..8).await?;
    let (copied, grown) = (second.copied_bytes, after.saturating_sub(before));
    report.note("second backup: copied, growth of blocks", format!("{copied}, {grown} bytes"));
    let is_cheap = grown > 0 && (grown..=grown + grown / 10).contains(&copied);
    require(is_cheap, "a later backup copies the new data, and at most a tenth more", (copied, before, after))?;
    Ok(first)
}

/// A cluster whose clients write through the node `home`.
struct Load<'a> {
    cluster: &'a mut Cluster,
    home: usize,
    to: &'a Path,
    writers: Writers,
    chains: Chains,
    rng: StdRng,
}

impl Load<'_> {
    async fn back_up(&self) -> Result<Cut> {
        self.writers.progress(REQUESTS, PATIENCE).await?;
        let before = self.chains.lengths();
        let backup = self.cluster.admin(self.home).back_up(self.to).await?;
        Ok(Cut { time_ms: backup.time_ms, before, after: self.chains.lengths() })
    }

    /// Kills a node during a backup, and starts it again once the backup is done without it.
    async fn back_up_and_kill(&mut self, victim: usize) -> Result<Cut> {
        let admin = self.cluster.admin(self.home);
        let before = self.chains.lengths();
        let id = admin.begin(&json!({ "kind": "backup", "to": self.to })).await?;
        // The moment of the kill is part of the fault.
        tokio::time::sleep(Duration::from_millis(self.rng.random_range(0..KILL_MS_MAX))).await;
        self.cluster.kill(victim)?;
        let backup = admin.listed(self.to, &admin.finish(&id).await?).await?;
        let cut = Cut { time_ms: backup.time_ms, before, after: self.chains.lengths() };
        self.writers.progress(REQUESTS, PATIENCE).await?;
        self.cluster.restart(victim)?;
        self.cluster.wait_ready(victim).await?;
        Ok(cut)
    }
}
