//! Shards that lost two of their three disks serve again, and a disk that comes back brings the facts that only it has.
mod writes;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::check::{check_everything, require};
use crate::admin::{Admin, Recovery};
use crate::cluster::{Cluster, Options};
use crate::error::{Result, io};
use crate::fact::now_ms;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use writes::Writes;

const PATIENCE: Duration = Duration::from_secs(90);
/// Promised time from the command until every shard serves.
const SERVING_MAX: Duration = Duration::from_secs(60);
/// Seeds of each round of the long form.
const SEEDS: u64 = 10;

/// The fate of the node whose disk comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// The cluster still knows the node, so it rejoins with its disk.
    Known,
    /// An empty node has taken its name before the recovery.
    ReplacedBefore,
    /// An empty node takes its name after the recovery.
    ReplacedAfter,
}

/// The choices of one seed.
#[derive(Clone, Copy, Debug)]
struct Case {
    /// Three nodes lose the majority of the metadata, too. Five keep it.
    nodes: usize,
    fate: Fate,
    /// Whether some facts that the survivor lacks are in blocks, and not only in the log.
    is_sealed: bool,
}

/// Lets one replica of a shard lag, and loses the disks of the other two. Recovers the shards, and brings one disk back.
///
/// The short form has one seed, and the long form has ten for each round.
pub async fn lost_majority(settings: Settings) -> Result<Report> {
    let mut report = Report::new("lost_majority", settings);
    let mut times = Vec::new();
    for n in 0..settings.pick(1, SEEDS * u64::from(settings.rounds)) {
        let seed = settings.seed.wrapping_add(n);
        let mut rng = Settings { seed, ..settings }.rng();
        let fates = [Fate::Known, Fate::ReplacedBefore, Fate::ReplacedAfter];
        let case = Case {
            nodes: if rng.random() { 3 } else { 5 },
            fate: *fates.choose(&mut rng).unwrap_or(&Fate::Known),
            is_sealed: rng.random(),
        };
        // Printed at once, because a case that fails has no report.
        println!("lost_majority: seed {seed}: {case:?}");
        let (serving, missing) = Stage::start(case, &mut rng).await?.play().await?;
        require(serving < SERVING_MAX || !settings.judges_time, "every shard serves within a minute", serving)?;
        let label = format!("{} nodes, {:?}", case.nodes, case.fate);
        report.note(label, format!("serves after {} ms; {missing} facts came back", serving.as_millis()));
        times.push(serving);
    }
    report.note_spread("every shard serves after", &times);
    Ok(report)
}

/// A cluster, and the roles of the three nodes that have its first shard.
struct Stage {
    cluster: Cluster,
    id: String,
    case: Case,
    writes: Writes,
    survivor: usize,
    /// The disk of the first one comes back.
    lost: [usize; 2],
}

impl Stage {
    async fn start(case: Case, rng: &mut StdRng) -> Result<Self> {
        let cluster = Cluster::start(Options::as_shipped(case.nodes).with(&["--set", "cluster.shards=3"])).await?;
        // Replicas must stay where the roles expect them.
        cluster.change_settings(&[("balance.mode", "repair")]).await?;
        cluster.wait_settled().await?;
        let first = cluster.admin(0).shards().await?.swap_remove(0);
        let has_it = |n: &usize| first.replicas.iter().any(|replica| replica.node == cluster.name(*n));
        let mut nodes: Vec<usize> = (0..cluster.len()).filter(has_it).collect();
        require(nodes.len() == 3, "a shard has three replicas", &first)?;
        nodes.shuffle(rng);
        let id = cluster.admin(0).cluster_id().await?;
        Ok(Self { cluster, id, case, writes: Writes::new(), survivor: nodes[0], lost: [nodes[1], nodes[2]] })
    }

    /// Returns the time until every shard served, and the number of facts that only the lost disks had.
    async fn play(mut self) -> Result<(Duration, usize)> {
        let (admin, at) = (self.admin(), self.cluster.http(self.survivor));
        let refusal = admin.recover(&[0], &self.id).await?;
        require(
            refusal.as_ref().is_some_and(|text| text.contains("shard 0")),
            "a sound shard is not recovered",
            refusal,
        )?;
        let shards = self.shards_of_lost().await?;
        let last_common_ms = self.lose().await?;
        if self.case.fate == Fate::ReplacedBefore {
            self.start_lost()?;
        }
        let missing_from_ms = self.plan(&shards, last_common_ms).await?;

        require(admin.recover(&[], "another").await?.is_some(), "a recovery needs the cluster's id", &self.id)?;
        let started = Instant::now();
        let refusal = admin.recover(&[], &self.id).await?;
        require(refusal.is_none(), "the command recovers the shards", refusal)?;
        self.cluster.wait_replicated(1).await?;
        self.writes.stage(at).await?;
        let missing = self.writes.missing(at, missing_from_ms).await?;
        let serving = started.elapsed();

        self.bring_disk_back(&shards).await?;
        let all: Vec<usize> = (0..self.cluster.len()).collect();
        check_everything(&self.cluster, &self.writes.client, &self.writes.ledger, &all).await?;
        self.cluster.end()?;
        Ok((serving, missing))
    }

    fn admin(&self) -> Admin {
        self.cluster.admin(self.survivor)
    }

    /// Shards that have replicas on both lost nodes.
    async fn shards_of_lost(&self) -> Result<BTreeSet<u32>> {
        let mut shards = self.admin().shards().await?;
        let names = self.lost.map(|n| self.cluster.name(n));
        shards.retain(|shard| names.iter().all(|name| shard.replicas.iter().any(|replica| replica.node == *name)));
        Ok(shards.iter().map(|shard| shard.shard).collect())
    }

    /// Writes with and without the survivor, takes the two disks away, and starts the survivor again.
    ///
    /// Returns the beginning of the last writes that the survivor knows to be committed, in Unix ms.
    async fn lose(&mut self) -> Result<i64> {
        let (through, admin) = (self.cluster.http(self.lost[0]), self.cluster.admin(self.lost[0]));
        self.writes.stage(through).await?;
        admin.flush().await?;
        let last_common_ms = now_ms();
        // The plan names the last commit that the survivor has stored, and a commit reaches its disk only with later entries.
        for _ in 0..2 {
            self.writes.stage(through).await?;
            self.cluster.wait_caught_up(self.survivor).await?;
        }
        self.cluster.kill(self.survivor)?;

        self.writes.stage(through).await?;
        if self.case.is_sealed {
            wait::until("a seal", PATIENCE, || async { admin.flush().await.map_err(|error| error.to_string()) })
                .await?;
        }
        self.writes.stage(through).await?;
        self.cluster.kill_together(&self.lost)?;
        for n in self.lost {
            rename(self.cluster.data_dir(n), &self.cluster.beside_data(n, "lost"))?;
        }
        if self.case.nodes == 3 {
            self.cluster.recover_metadata(self.survivor, &self.id).await?;
        }
        self.cluster.restart(self.survivor)?;
        let admin = self.admin();
        wait::until("a leader of the metadata", PATIENCE, || async {
            let leader = admin.metadata_leader().await.map_err(|error| error.to_string())?;
            let is_lost = |name: &String| self.lost.iter().any(|n| self.cluster.name(*n) == name);
            leader.filter(|name| !is_lost(name)).ok_or_else(|| "none".to_owned())
        })
        .await?;
        Ok(last_common_ms)
    }

    /// Waits for a plan that has exactly these shards. Returns its earliest time from which facts may be missing.
    async fn plan(&self, shards: &BTreeSet<u32>, last_common_ms: i64) -> Result<i64> {
        let names: BTreeSet<&str> = self.lost.iter().map(|n| self.cluster.name(*n)).collect();
        let is_whole = |plan: &Recovery| {
            plan.shards.iter().map(|row| row.shard).eq(shards.iter().copied())
                && plan.shards.iter().all(|row| {
                    row.survivors.len() == 1 && row.lost.iter().map(String::as_str).collect::<BTreeSet<_>>() == names
                })
        };
        let plan = self.wait_recovery(&format!("a plan for the shards {shards:?} without {names:?}"), is_whole).await?;
        let from_ms = plan.shards.iter().map(|row| row.missing_from_ms).min().unwrap_or(0);
        // A time far in the past would be true of any loss, and of no use to the operator.
        let is_exact = plan.cluster == self.id && from_ms >= last_common_ms;
        require(is_exact, "the plan names the end of the surviving data", (last_common_ms, plan))?;
        Ok(from_ms)
    }

    /// Brings the cluster back to its size, and the disk of one lost node back to the cluster.
    async fn bring_disk_back(&mut self, shards: &BTreeSet<u32>) -> Result<()> {
        let [back, _] = self.lost;
        let (name, disk) = (self.cluster.name(back).to_owned(), self.cluster.beside_data(back, "lost"));
        let aside = |plan: &Recovery| -> BTreeSet<u32> {
            plan.kept_aside.iter().filter(|row| row.node == name).map(|row| row.shard).collect()
        };
        self.wait_recovery("a row for each lost replica", |plan| aside(plan) == *shards).await?;
        if self.case.fate == Fate::Known {
            rename(&disk, self.cluster.data_dir(back))?;
        }
        if self.case.fate != Fate::ReplacedBefore {
            self.start_lost()?;
        }
        self.cluster.wait_healed(self.survivor, self.case.nodes).await?;
        if self.case.fate != Fate::Known {
            let status = self.cluster.visit_with_disk(back, &disk).await?;
            require(status == "exit status: 78", "a replaced node ends after it has handed its facts over", status)?;
        }
        self.wait_recovery("the end of the rows of the disk", |plan| aside(plan).is_empty()).await?;
        self.cluster.wait_healed(self.survivor, self.case.nodes).await.map(drop)
    }

    /// Starts both lost nodes under their old names. A node whose disk is still away starts empty.
    fn start_lost(&mut self) -> Result<()> {
        self.lost.into_iter().try_for_each(|n| self.cluster.restart(n))
    }

    async fn wait_recovery(&self, what: &str, test: impl Fn(&Recovery) -> bool) -> Result<Recovery> {
        wait::until(what, PATIENCE, || async {
            let plan = self.admin().recovery().await.map_err(|error| error.to_string())?;
            if test(&plan) { Ok(plan) } else { Err(format!("{plan:?}")) }
        })
        .await
    }
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    std::fs::rename(from, to).map_err(io(format!("move {}", from.display())))
}
