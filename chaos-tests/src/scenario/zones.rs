//! P5: nodes of three zones found a cluster, and it does without any one of the zones.
use std::collections::BTreeSet;
use std::time::Duration;

use super::check::{check_everything, no_misses, sound_answers};
use crate::admin::Shard;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::fact::Run;
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(60);
const ZONES: &[&str] = &["a", "b", "c"];
const NODES: usize = 6;
const SHARDS: usize = 12;
/// Acknowledged requests of every writer in each stage.
const REQUESTS: u64 = 20;

/// Every node has its share, and every shard is in all zones. Then all nodes of a zone are killed at once, and clients of the others
/// see no error.
pub async fn zones(settings: Settings) -> Result<Report> {
    let mut report = Report::new("zones", settings);
    for round in 0..settings.pick(1, 10) {
        let mut options = Options::as_shipped(NODES).with(&["--set", &format!("cluster.shards={SHARDS}")]);
        options.surroundings.zones = ZONES;
        let mut cluster = Cluster::start(options).await?;
        cluster.wait_shards("replicas in all zones", |shards| shards.iter().try_for_each(is_everywhere)).await?;
        let share = (SHARDS * 3 / NODES) as u32;
        wait::until("an equal share for every node", PATIENCE, || async {
            let nodes = cluster.admin(0).nodes().await.map_err(|error| error.to_string())?;
            if nodes.iter().all(|n| n.replicas_count == share) { Ok(()) } else { Err(format!("{nodes:?}")) }
        })
        .await?;
        let (client, ledger) = (Client::new(), Ledger::new(Run::new("zones")));
        let lost = round as usize % ZONES.len();
        let (gone, left): (Vec<usize>, Vec<usize>) = (0..NODES).partition(|n| n % ZONES.len() == lost);
        let writing = Writers::start(&ledger, &client, &cluster.https(&left), &[]);
        let reading = Readers::start(&ledger, &client, &cluster.https(&left));
        writing.progress(REQUESTS, PATIENCE).await?;
        cluster.kill_together(&gone)?;
        writing.progress(REQUESTS, PATIENCE).await?;
        let (answers, seen) = (reading.finish().await?, writing.finish().await?);
        no_misses("no write fails when a zone is lost", &seen)?;
        sound_answers("no query fails when a zone is lost", &answers)?;
        report.note_ms(format!("longest gap without zone {}", ZONES[lost]), seen.longest_gap);
        check_everything(&cluster, &client, &ledger, &left).await?;
        report.note_tallies(&ledger);
        cluster.end()?;
    }
    Ok(report)
}

fn is_everywhere(shard: &Shard) -> std::result::Result<(), String> {
    let number = |name: &str| name.rsplit('-').next().and_then(|n| n.parse::<usize>().ok()).unwrap_or_default();
    let zones: BTreeSet<usize> = shard.replicas.iter().map(|r| (number(&r.node) - 1) % ZONES.len()).collect();
    let is_whole = shard.replicas.len() == ZONES.len() && shard.replicas.iter().all(|replica| replica.voter);
    if is_whole && zones.len() == ZONES.len() { Ok(()) } else { Err(format!("{shard:?}")) }
}
