//! P5: a node is told to stop while another one has just started and catches up slowly.
use std::time::{Duration, Instant};

use super::check::{check_everything, no_misses};
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result};
use crate::fact::Run;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(30);
const REQUESTS: u64 = 20;
/// Rate at which the node that starts fetches its data.
const FETCH: &str = "recovery.fetch_bytes_per_s=24000";

/// Wipes one node and starts it again. While it fetches its replicas, SIGTERM goes to another one, which has to wait: the third
/// alone is no majority. No write through the third fails.
pub async fn stop_behind(settings: Settings) -> Result<Report> {
    let mut report = Report::new("stop_behind", settings);
    let options = ["--set", FETCH, "--set", "node.stop_delay_s=0", "--set", "cluster.shards=2"];
    let mut cluster = Cluster::start(Options::as_shipped(3).with(&options)).await?;
    cluster.wait_settled().await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("stop-behind")));
    let [slow, leaving, stays] = [0, 1, 2];
    let writing = Writers::start(&ledger, &client, &cluster.https(&[stays]), &[]);
    writing.progress(REQUESTS, PATIENCE).await?;
    cluster.admin(stays).flush().await?;
    cluster.kill(slow)?;
    cluster.wipe(slow)?;
    writing.progress(REQUESTS, PATIENCE).await?;
    cluster.restart(slow)?;
    let admin = cluster.admin(slow);
    wait::until("a node that fetches its replicas", PATIENCE, || {
        let admin = admin.clone();
        async move {
            match admin.ready().await {
                Err(reason) if reason.contains("has no vote yet") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        }
    })
    .await?;
    let refused = cluster.admin(stays).may_stop(cluster.name(leaving)).await;
    if !refused.as_ref().is_err_and(|error| error.to_string().contains("409") && error.to_string().contains("node-1")) {
        return Err(Error::Promise {
            promise: "may-stop names the replica that is behind",
            evidence: format!("{refused:?}"),
        });
    }
    let started = Instant::now();
    cluster.stop(leaving).await?;
    report.note_ms("stopped after", started.elapsed());
    writing.progress(REQUESTS, PATIENCE).await?;
    no_misses("no write fails while a stop waits for a replica that catches up", &writing.finish().await?)?;
    cluster.restart(leaving)?;
    cluster.wait_ready(leaving).await?;
    cluster.wait_healed(stays, 3).await?;
    check_everything(&cluster, &client, &ledger, &[slow, leaving, stays]).await?;
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}
