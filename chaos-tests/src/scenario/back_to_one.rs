//! Two nodes join a single one and are stopped again. The steps of the manual lead back to one node.
use std::time::Duration;

use serde_json::json;

use super::check::check_everything;
use super::restart_finds_data::write_some;
use crate::admin::Admin;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::fact::Run;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::Ledger;

const PATIENCE: Duration = Duration::from_secs(90);

/// The stranded node names the nodes to start. After their drain, it takes writes and changes of the metadata alone.
pub async fn back_to_one(settings: Settings) -> Result<Report> {
    let mut report = Report::new("back_to_one", settings);
    let mut cluster = Cluster::start(Options::as_shipped(1).with(&["--set", "cluster.shards=4"])).await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("back_to_one")));
    let admin = cluster.admin(0);
    let joined = [cluster.join()?, cluster.join()?];
    let names = joined.map(|n| cluster.name(n).to_owned());
    cluster.wait_replicated(3).await?;
    // A node may stop once the other two have votes in every group, the metadata included.
    wait::until("three voters", PATIENCE, || async {
        admin.may_stop(cluster.name(0)).await.map_err(|e| e.to_string())
    })
    .await?;
    write_some(&cluster, &client, &ledger, &[0]).await?;

    cluster.kill_together(&joined)?;
    wait::until("a notification that names both nodes", PATIENCE, || async {
        let texts = format!("{:?}", admin.notifications().await.map_err(|error| error.to_string())?);
        let is_told = texts.contains("metadata has no majority") && names.iter().all(|name| texts.contains(name));
        if is_told { Ok(()) } else { Err(texts) }
    })
    .await?;

    joined.into_iter().try_for_each(|n| cluster.restart(n))?;
    set(&admin, "balance.mode", "repair").await?;
    set(&admin, "retention.delay", "1s").await?;
    set(&admin, "replication_factor", "1").await?;
    let drain = json!({ "kind": "drain", "nodes": names, "id": "back" });
    wait::until("the drain", PATIENCE, || async { admin.operate(&drain).await.map_err(|e| e.to_string()) }).await?;
    admin.wait_operation("back", PATIENCE).await?;
    cluster.stop_together(&joined).await?;

    // The restart shows that the node wins every election alone.
    cluster.kill(0)?;
    cluster.restart(0)?;
    cluster.wait_ready(0).await?;
    set(&admin, "retention.delay", "1h").await?;
    write_some(&cluster, &client, &ledger, &[0]).await?;
    check_everything(&cluster, &client, &ledger, &[0]).await?;
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

/// Changes a setting as soon as the metadata has a leader.
async fn set(admin: &Admin, name: &str, value: &str) -> Result<()> {
    wait::until(name, PATIENCE, || async { admin.set(name, value).await.map_err(|error| error.to_string()) }).await
}
