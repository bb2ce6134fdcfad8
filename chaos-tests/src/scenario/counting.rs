//! P3 for metrics from traces: each span counts once through retries, seals, kills and moves.
pub(super) mod check;
pub(super) mod spans;

use std::time::Duration;

use serde_json::json;

use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use spans::Sender;

const PATIENCE: Duration = Duration::from_secs(90);
/// Settings under which a slow machine makes no span late.
pub(super) const SETTINGS: [(&str, &str); 3] = [
    ("metrics_generator.collection_interval", "1s"),
    ("metrics_generator.ingestion_time_range_slack", "1h"),
    ("metrics_generator.processor.service_graphs.wait", "10m"),
];

/// Sends every request three times, and its spans again in other batches behind the next fault. Some pairs have their
/// client before a fault and their server behind it.
pub async fn counting(settings: Settings) -> Result<Report> {
    let mut report = Report::new("counting", settings);
    let mut cluster = Cluster::start(Options::nodes(3).with(&["--set", "cluster.shards=4"])).await?;
    cluster.change_settings(&SETTINGS).await?;
    let mut sender = Sender::new(Client::new(), settings.rng());
    let all = [0, 1, 2];
    let addresses = cluster.https(&all);
    sender.stage(&addresses, || Ok(())).await?;
    for _ in 0..settings.rounds {
        check::counted(&sender, cluster.http(0), 0).await?;
        let leader = cluster.by_leaders().await?[0];
        sender.stage(&addresses, || cluster.kill(leader)).await?;
        cluster.restart(leader)?;
        cluster.wait_ready(leader).await?;

        // Behind a seal, the restart finds some counts in manifests and the others in logs.
        flush(&cluster).await?;
        let restart_all = || cluster.kill_all().and_then(|()| all.into_iter().try_for_each(|n| cluster.restart(n)));
        sender.stage(&addresses, restart_all).await?;
        for n in all {
            cluster.wait_ready(n).await?;
        }
    }

    // The new node gets its counts from snapshots, and then leads with them.
    flush(&cluster).await?;
    let new = cluster.join()?;
    cluster.wait_ready(new).await?;
    let (moved, sent) = tokio::join!(replace(&cluster, 2, new), sender.stage(&addresses, || Ok(())));
    moved.and(sent)?;
    cluster.kill(2)?;
    let nodes = [0, 1, new];
    sender.stage(&cluster.https(&nodes), || Ok(())).await?;
    sender.finish(&cluster.https(&nodes)).await?;

    let exemplars = check::everything(&cluster, &sender, &nodes).await?;
    report.note("spans, each counted once", sender.spans_count());
    report.note("edges", sender.pairs_count());
    report.note("exemplars whose traces open", exemplars);
    cluster.end()?;
    Ok(report)
}

async fn flush(cluster: &Cluster) -> Result<()> {
    let admin = cluster.admin(0);
    wait::until("a seal of all shards", PATIENCE, || async { admin.flush().await.map(drop).map_err(|e| e.to_string()) })
        .await
}

/// Moves all replicas of `old` to `new`, and waits until `new` leads a shard.
async fn replace(cluster: &Cluster, old: usize, new: usize) -> Result<()> {
    let admin = cluster.admin(0);
    let request = json!({ "kind": "replace", "nodes": [cluster.name(old)], "by": cluster.name(new) });
    let start = || async { admin.operate(&request).await.map_err(|error| error.to_string()) };
    let operation = wait::until("the start of the moves", PATIENCE, start).await?;
    admin.wait_operation(&operation.id.unwrap_or_default(), PATIENCE).await?;
    let leads = cluster.wait_shards("a leader on the new node", |shards| {
        let leads = shards.iter().any(|shard| shard.leader.as_deref() == Some(cluster.name(new)));
        if leads { Ok(()) } else { Err(format!("{shards:?}")) }
    });
    leads.await
}
