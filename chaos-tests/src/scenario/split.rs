//! Shards split under load and while leaders die. No request fails, and nothing is lost or counted twice.
mod facts;
mod rules;
mod tail;

use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::ballast::{self, Ballast};
use super::check::{check_everything, no_misses, require, sound_answers};
use super::counting::{self, spans::Sender};
use super::scraping::Job;
use super::victim::leader_besides;
use crate::client::{Client, TIMEOUT};
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result};
use crate::fact::{Run, Signal, now_ms};
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};
use facts::Facts;
use tail::Tail;

const PATIENCE: Duration = Duration::from_secs(180);
const ALL: [usize; 3] = [0, 1, 2];
/// Acknowledged requests of every writer between two steps.
const REQUESTS: u64 = 5;
/// Latest moment of a kill, in ms after the start of the splits. A split takes about a second.
const KILL_MS_MAX: u64 = 1200;
/// Lines that are written once. The blocks have exactly so many once each shard has removed the slots of the others.
const BALLAST: Ballast = Ballast { streams: 0..24, lines: 2, line_bytes: 100 };

/// Splits every shard while a leader dies, and then some shards without a fault: 2, 4 and 8 shards, or 16, 64 and 96.
///
/// Clients write, read, repeat old requests and follow a tail meanwhile. The cluster scrapes, evaluates rules and counts
/// spans.
pub async fn split(settings: Settings) -> Result<Report> {
    let mut report = Report::new("split", settings);
    let mut rng = settings.rng();
    let job = Job::start(settings.pick(12, 100), settings).await?;
    let splits_count = settings.pick(2, 16);
    let options =
        Options::nodes(ALL.len()).with(&["--set", &job.setting, "--set", &format!("cluster.shards={splits_count}")]);
    let cluster = Cluster::start(options.with(&facts::ARGUMENTS)).await?;
    cluster.wait_settled().await?;
    cluster.change_settings(&counting::SETTINGS).await?;
    if settings.is_long() {
        // Each shard writes its counts to most other shards, which is too much for a small machine each second.
        cluster.change_settings(&[("metrics_generator.collection_interval", "15s")]).await?;
    }
    let home = rng.random_range(0..cluster.len());
    let (at, from_ms) = (cluster.http(home), now_ms());
    let (client, ledger) = (Client::new(), Ledger::in_company(Run::from_now("split")));
    cluster.admin(home).fails(&json!({ "kind": "split", "shard": 1, "into": 4096 }), &["shard 1"]).await?;

    rules::create(&client, at).await?;
    let tail = Tail::open(&client, at, &ledger.run).await?;
    BALLAST.store(at).await?;
    let mut spans = Sender::new(client.clone(), settings.rng());
    spans.stage(&[at], || Ok(())).await?;
    let facts = Facts::write(&cluster, &client, &ledger).await?;
    job.wait_scraped(at).await?;
    rules::wait_evaluated(&client, at, from_ms, settings).await?;
    let writers = Writers::start(&ledger, &client, &[at], &[]);
    let readers = Readers::start(&ledger, &client, &[at]);
    let mut stage = Stage { cluster, home, facts, spans, writers, rng, splits_count };

    let victim = leader_besides(&stage.cluster, home).await?;
    stage.split(settings.pick(2, 4), Some(victim), &mut report).await?;
    // The scrapes of the dead node have begun again, and every replica has caught up, so nothing excuses a gap or a copy.
    job.wait_scraped(at).await?;
    let (calm_from_ms, fetched) = (now_ms(), fetched_bytes(&stage.cluster, &client).await?);
    stage.split(3, None, &mut report).await?;
    let copied = fetched_bytes(&stage.cluster, &client).await? - fetched;
    require(copied == 0, "a split copies nothing between nodes", copied)?;
    let to_ms = now_ms();

    let Stage { cluster, facts, mut spans, writers, .. } = stage;
    no_misses("no write fails during splits", &writers.finish().await?)?;
    sound_answers("no query fails during splits", &readers.finish().await?)?;
    facts.repeat(&cluster.https(&ALL)).await?;
    spans.finish(&[at]).await?;
    check_everything(&cluster, &client, &ledger, &ALL).await?;
    let written_spans = ledger.oracle().tally(Signal::Traces).acknowledged as usize;
    counting::check::counted(&spans, at, written_spans).await?;
    report.note("spans, each counted once", spans.spans_count() + written_spans);
    let (evaluated, skipped) = rules::wait_evaluated(&client, at, from_ms, settings).await?;
    report.note("evaluations of rules, and skipped times", format!("{evaluated}, {skipped}"));
    job.wait_scraped(at).await?;
    job.judge(at, from_ms, calm_from_ms..to_ms, &mut report).await?;
    report.note("lines of the tail, each once", tail.finish(&ledger).await?);
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

/// A cluster whose clients use the node `home`.
struct Stage {
    cluster: Cluster,
    home: usize,
    facts: Facts,
    spans: Sender,
    writers: Writers,
    rng: StdRng,
    /// Shards that split in each pass.
    splits_count: usize,
}

impl Stage {
    /// Splits shards into so many parts each, and reads everything before and after the compactions.
    async fn split(&mut self, into: usize, victim: Option<usize>, report: &mut Report) -> Result<()> {
        let admin = self.cluster.admin(self.home);
        self.writers.progress(REQUESTS, PATIENCE).await?;
        let before = admin.shards().await?;
        let chosen: Vec<u32> = before.sample(&mut self.rng, self.splits_count).map(|shard| shard.shard).collect();
        let expected = before.len() + chosen.len() * (into - 1);
        let label = format!("{} to {expected} shards{}", before.len(), if victim.is_some() { ", a kill" } else { "" });
        let kill = victim.map(|n| (n, Duration::from_millis(self.rng.random_range(0..KILL_MS_MAX))));

        drop(self.writers.times.take());
        let (started, home) = (Instant::now(), self.cluster.https(&[self.home]));
        let work = async {
            tokio::try_join!(
                operate(&mut self.cluster, self.home, &chosen, into, kill),
                self.spans.stage(&home, || Ok(()))
            )
        };
        tokio::select! {
            done = work => done.map(drop)?,
            failed = self.facts.repeat_for_ever(&home) => failed?,
        }
        let took_ms = started.elapsed().as_millis();
        let running: Vec<usize> = ALL.into_iter().filter(|n| Some(*n) != victim).collect();
        self.facts.are_there_once(&self.cluster, &running).await?;
        self.writers.progress(REQUESTS, PATIENCE).await?;
        let pause_ms = self.writers.times.take().longest_gap.as_millis();

        if let Some(victim) = victim {
            self.cluster.restart(victim)?;
            self.cluster.wait_ready(victim).await?;
            self.facts.are_there_once(&self.cluster, &[victim]).await?;
        }
        self.cluster.wait_healed(self.home, ALL.len()).await?;
        let count = admin.shards().await?.len();
        require(count == expected, "a split makes the shards that were asked for", (count, expected))?;
        self.facts.repeat(&self.cluster.https(&ALL)).await?;
        self.wait_compacted().await?;
        let compacted_ms = started.elapsed().as_millis();
        self.facts.are_there_once(&self.cluster, &ALL).await?;
        report.note(
            label,
            format!("{took_ms} ms; longest pause of a writer {pause_ms} ms; compacted after {compacted_ms} ms"),
        );
        Ok(())
    }

    /// Waits until no shard has facts of another one in its blocks.
    async fn wait_compacted(&self) -> Result<()> {
        let admin = self.cluster.admin(self.home);
        wait::until("the compactions after a split", PATIENCE, || async {
            let all = admin.blocks(None).await.map_err(|error| error.to_string())?;
            let lines = admin.blocks(Some(ballast::TENANT)).await.map_err(|error| error.to_string())?.rows();
            match (all.shared_count(), all.compactions_count()) {
                (0, 0) if lines == (BALLAST.streams.len() * BALLAST.lines) as u64 => Ok(()),
                (shared, open) => Err(format!("{shared} shared blocks, {open} compactions, {lines} lines of ballast")),
            }
        })
        .await
    }
}

/// Runs all splits at once. A node may be killed shortly after their start.
async fn operate(
    cluster: &mut Cluster,
    home: usize,
    shards: &[u32],
    into: usize,
    kill: Option<(usize, Duration)>,
) -> Result<()> {
    let admin = cluster.admin(home);
    let mut ids = Vec::new();
    for shard in shards {
        ids.push(admin.begin(&json!({ "kind": "split", "shard": shard, "into": into })).await?);
    }
    if let Some((victim, delay)) = kill {
        // The moment of the kill is part of the fault.
        tokio::time::sleep(delay).await;
        cluster.kill(victim)?;
    }
    for id in ids {
        admin.finish(&id).await?;
    }
    Ok(())
}

/// Bytes that the running processes have fetched from each other.
async fn fetched_bytes(cluster: &Cluster, client: &Client) -> Result<u64> {
    let mut sum = 0;
    for at in cluster.https(&ALL) {
        let url = format!("http://{at}/metrics");
        let page = async { client.http().get(&url).timeout(TIMEOUT).send().await?.text().await }.await;
        let page = page.map_err(|error| Error::Request { url: url.clone(), reason: error.to_string() })?;
        let bytes = page.lines().find_map(|line| line.strip_prefix("trine_fetch_bytes_total ")?.parse::<u64>().ok());
        sum += bytes.ok_or(Error::Request { url, reason: "no count of fetched bytes".into() })?;
    }
    Ok(sum)
}
