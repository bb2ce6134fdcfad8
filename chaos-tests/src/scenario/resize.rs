//! P5: a cluster grows, is rebalanced, shrinks, and has a node replaced, while it is written to and asked.
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use serde_json::json;

use super::ballast::Ballast;
use super::check::{check_everything, no_misses, sound_answers};
use crate::admin::replicated;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result};
use crate::fact::Run;
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(300);
/// Acknowledged requests of every writer in each stage.
const REQUESTS: u64 = 20;
/// Log lines that the long form moves, so that copies take a while. `TRINE_RESIZE_MIB` sets another amount.
const LOAD_MIB: usize = 1024;
/// Greatest rate of a copy in the long form.
const BYTES_PER_S: u64 = 64 << 20;

/// From one node to three and five, a rebalance, back to three, and one node in the place of another. In the long form, with data
/// that take a while to copy, and one of two times with a node that is killed in each stage, and an empty one in its place.
pub async fn resize(settings: Settings) -> Result<Report> {
    let mut report = Report::new("resize", settings);
    let kills = if settings.is_long() { vec![true, false] } else { vec![false] };
    for has_kills in kills {
        pass(&mut report, settings, has_kills).await?;
    }
    Ok(report)
}

async fn pass(report: &mut Report, settings: Settings, has_kills: bool) -> Result<()> {
    // The stop delay serves load balancers, and the clients here use only the first node.
    let mut options = Options::as_shipped(1).with(&["--set", "cluster.shards=8", "--set", "node.stop_delay_s=0"]);
    (options.surroundings.network, options.surroundings.spares) = (true, 5);
    let cluster = Cluster::start(options).await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("resize")));
    if settings.is_long() {
        let mib = std::env::var("TRINE_RESIZE_MIB").ok().and_then(|text| text.parse().ok()).unwrap_or(LOAD_MIB);
        Ballast { streams: 0..mib / 4, lines: 64, line_bytes: 64 << 10 }.store(cluster.http(0)).await?;
        cluster.admin(0).flush().await?;
        // Large replicas would wait five minutes for a new node, and for ever on a machine with a well-filled disk.
        cluster.admin(0).set("balance.settle", "1s").await?;
        cluster.admin(0).set("balance.disk", "95%").await?;
    }
    // Clients of the first node, which stays.
    let writing = Writers::start(&ledger, &client, &cluster.https(&[0]), &[]);
    let reading = Readers::start(&ledger, &client, &cluster.https(&[0]));
    let mut stages = Stages { cluster, writing, reading, has_kills, before: [Duration::ZERO; 2], rows: Vec::new() };
    stages.quiet().await?;
    stages.grow([1, 2], 8..=8).await?;
    // Nodes get equal bytes, and the shards of the long form differ in size.
    stages.grow([3, 4], settings.pick(4..=6, 3..=7)).await?;
    stages.operate("rebalance", &json!({ "kind": "rebalance" }), 3).await?;
    let [second, fourth, fifth] = [1, 3, 4].map(|n| stages.cluster.name(n).to_owned());
    stages.operate("drain of two nodes", &json!({ "kind": "drain", "nodes": [fourth, fifth] }), 2).await?;
    stages.cluster.stop_together(&[3, 4]).await?;
    let new = stages.cluster.join()?;
    stages.cluster.wait_ready(new).await?;
    let replace = json!({ "kind": "replace", "nodes": [second], "by": stages.cluster.name(new) });
    stages.operate("replacement of a node", &replace, 2).await?;
    stages.cluster.stop(1).await?;
    stages.writing.progress(REQUESTS, PATIENCE).await?;
    steady_leaders(&stages.cluster, settings.pick(5, 30)).await?;

    let Stages { cluster, writing, reading, rows, .. } = stages;
    let kind = if has_kills { "with kills, " } else { "" };
    rows.into_iter().for_each(|(label, value)| report.note(format!("{kind}{label}"), value));
    let admin = cluster.admin(0);
    let notifications = admin.notifications().await?;
    if !notifications.is_empty() {
        let promise = "nodes that were drained and stopped are no trouble";
        return Err(Error::Promise { promise, evidence: format!("{notifications:?}") });
    }
    let refused = admin.operate(&json!({ "kind": "drain", "nodes": [cluster.name(2)] })).await;
    if let Ok(operation) = refused {
        let promise = "a drain that costs a shard a replica is refused";
        return Err(Error::Promise { promise, evidence: format!("{operation:?}") });
    }
    let operations = admin.operations().await?.operations;
    let sum = |of: fn(&crate::admin::Operation) -> u64| operations.iter().map(of).sum::<u64>();
    let (bytes, least) = (sum(|o| o.bytes), sum(|o| o.bytes_least));
    report.note(format!("{kind}bytes copied, and the fewest"), format!("{bytes}, {least}"));
    let (answers, seen) = (reading.finish().await?, writing.finish().await?);
    no_misses("P5 (no write fails while the cluster changes its size)", &seen)?;
    sound_answers("P5 (no query fails while the cluster changes its size)", &answers)?;
    check_everything(&cluster, &client, &ledger, &[0, 2, new]).await?;
    report.note_tallies(&ledger);
    cluster.end()
}

/// A cluster under load that changes stage by stage.
struct Stages {
    cluster: Cluster,
    writing: Writers,
    reading: Readers,
    has_kills: bool,
    /// Times that 99 of 100 writes and queries stayed below while nothing moved.
    before: [Duration; 2],
    rows: Vec<(String, String)>,
}

impl Stages {
    /// Measures requests while nothing moves.
    async fn quiet(&mut self) -> Result<()> {
        drop((self.writing.times.take(), self.reading.times.take()));
        self.writing.progress(REQUESTS, PATIENCE).await?;
        self.before = [self.writing.times.take().p99(), self.reading.times.take().p99()];
        Ok(())
    }

    /// Notes how requests fared since the stage began.
    fn note(&mut self, stage: &str, started: Instant) {
        let (writes, reads) = (self.writing.times.take(), self.reading.times.take());
        let gap = writes.longest_gap.as_millis();
        let ratios = [writes.p99(), reads.p99()].map(|time| time.as_secs_f64());
        let [writes, reads] = [0, 1].map(|at| ratios[at] / self.before[at].as_secs_f64().max(0.001));
        let took = started.elapsed().as_millis();
        let text = format!(
            "{took} ms; longest pause of a writer {gap} ms; p99 of writes {writes:.1}x, of queries {reads:.1}x"
        );
        self.rows.push((stage.to_owned(), text));
    }

    /// Two nodes join, and get their share.
    async fn grow(&mut self, joins: [usize; 2], share: RangeInclusive<u32>) -> Result<()> {
        let started = Instant::now();
        drop((self.writing.times.take(), self.reading.times.take()));
        for _ in joins {
            self.cluster.join()?;
        }
        for n in joins {
            self.cluster.wait_ready(n).await?;
        }
        wait_copied(&self.cluster).await?;
        self.lose(joins[0]).await?;
        wait_shares(&self.cluster, share).await?;
        self.note(&format!("growth to {} nodes", self.cluster.len()), started);
        self.writing.progress(REQUESTS, PATIENCE).await
    }

    /// Runs an operation to its end. Its dry run and its outcome must agree, unless a node is lost meanwhile.
    async fn operate(&mut self, stage: &str, request: &serde_json::Value, lost: usize) -> Result<()> {
        let admin = self.cluster.admin(0);
        let mut request = request.clone();
        request["bytes_per_s"] = json!(BYTES_PER_S);
        let mut dry_run = request.clone();
        dry_run["dry_run"] = json!(true);
        self.quiet().await?;
        let started_at = Instant::now();
        // Balancing may have begun a move a moment ago, which a drain waits for.
        let (planned, started) = wait::until("an operation that nothing is in the way of", PATIENCE, || async {
            let planned = admin.operate(&dry_run).await.map_err(|error| error.to_string())?;
            let mut as_planned = request.clone();
            as_planned["generation"] = json!(planned.generation);
            let started = admin.operate(&as_planned).await.map_err(|error| error.to_string())?;
            Ok((planned, started))
        })
        .await?;
        self.lose(lost).await?;
        let done = admin.wait_operation(&started.id.clone().unwrap_or_default(), PATIENCE).await?;
        self.note(stage, started_at);
        let took_ms = done.ended_unix_ms.unwrap_or_default().saturating_sub(done.began_unix_ms);
        let text = format!("{} moves, {} bytes in {took_ms} ms", done.moves.len(), done.bytes);
        self.rows.push((format!("{stage}, copies"), text));
        if !self.has_kills && (planned.moves.len() != done.moves.len() || planned.id.is_some()) {
            let evidence = format!("planned {planned:?}, done {done:?}");
            return Err(Error::Promise { promise: "an operation does what its dry run has shown", evidence });
        }
        wait_copied(&self.cluster).await
    }

    /// Kills a node, and starts an empty one in its place.
    async fn lose(&mut self, n: usize) -> Result<()> {
        if !self.has_kills {
            return Ok(());
        }
        self.cluster.kill(n)?;
        self.cluster.wipe(n)?;
        self.cluster.restart(n)?;
        // The node is ready once it has copied all its replicas.
        let admin = self.cluster.admin(n);
        wait::until("an empty node in the place of a lost one", PATIENCE, || admin.ready()).await
    }
}

/// Waits until every shard has three voters, for as long as large copies take.
async fn wait_copied(cluster: &Cluster) -> Result<()> {
    wait::until("three voters of every shard", PATIENCE, || async {
        replicated(&cluster.admin(0).shards().await.map_err(|error| error.to_string())?, 3)
    })
    .await
}

/// Waits until each running node has about as many replicas.
async fn wait_shares(cluster: &Cluster, share: RangeInclusive<u32>) -> Result<()> {
    wait::until("an equal share for every node", PATIENCE, || async {
        let nodes = cluster.admin(0).nodes().await.map_err(|error| error.to_string())?;
        let is_equal = nodes.iter().all(|n| share.contains(&n.replicas_count));
        if is_equal { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await?;
    wait_copied(cluster).await
}

/// Waits until the leaders stay where they are for so many looks, half a second apart.
async fn steady_leaders(cluster: &Cluster, looks: u32) -> Result<()> {
    let admin = cluster.admin(0);
    let leaders = async || -> Result<BTreeMap<u32, Option<String>>> {
        Ok(admin.shards().await?.into_iter().map(|shard| (shard.shard, shard.leader)).collect())
    };
    let (started, mut known, mut same) = (Instant::now(), leaders().await?, 0);
    while same < looks {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let now = leaders().await?;
        same = if now == known { same + 1 } else { 0 };
        known = now;
        if started.elapsed() > PATIENCE {
            let promise = "leaders stay where they are once nothing moves";
            return Err(Error::Promise { promise, evidence: format!("{known:?}") });
        }
    }
    Ok(())
}
