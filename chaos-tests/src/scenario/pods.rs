//! P5 on Kubernetes: processes live as the pods of a StatefulSet do, behind a Service that notices late.
use std::time::Duration;

use super::check::{check_everything, no_misses, sound_answers};
use super::stand_down::{drain, wait_holds};
use crate::balancer::Balancer;
use crate::binary;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result, io};
use crate::fact::Run;
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(60);
/// Delay with which a Service follows `/ready`.
const LATE: Duration = Duration::from_secs(2);
const REQUESTS: u64 = 20;

/// An update ends the next pod while another one is away, and scaling in ends the last pods together. Their volumes come back.
pub async fn pods(settings: Settings) -> Result<Report> {
    let mut report = Report::new("pods", settings);
    let options = ["--set", "node.stop_delay_s=3", "--set", "cluster.shards=4"];
    let mut cluster = Cluster::start(Options::as_shipped(3).with(&options)).await?;
    cluster.wait_settled().await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("pods")));
    update_beside_a_missing_pod(&mut cluster, &client, &ledger).await?;
    for _ in 0..3 {
        let new = cluster.join()?;
        cluster.wait_ready(new).await?;
    }
    let all = [0, 1, 2, 3, 4, 5];
    // New nodes get replicas once another one has to go.
    drain(&cluster, 1).await?;
    let service = Balancer::start(cluster.https(&all), LATE).await?;
    let writing = Writers::start(&ledger, &client, &[service.at], &[]);
    let reading = Readers::start(&ledger, &client, &[service.at]);
    for last in [5, 4] {
        cluster.admin(0).drain_node(cluster.name(last)).await?;
        wait_holds(&cluster, last, "a drained pod", |_, holds| holds == 0).await?;
    }
    wait_holds(&cluster, 3, "the last pod that stays has the data", |_, holds| holds == 4).await?;
    cluster.stop_together(&[4, 5]).await?;
    writing.progress(REQUESTS, PATIENCE).await?;
    for last in [4, 5] {
        cluster.restart(last)?;
        cluster.wait_ready(last).await?;
    }
    writing.progress(REQUESTS, PATIENCE).await?;
    let answers = reading.finish().await?;
    no_misses("P5 (no write fails while pods are scaled in and out)", &writing.finish().await?)?;
    sound_answers("P5 (no query fails while pods are scaled in and out)", &answers)?;
    check_everything(&cluster, &client, &ledger, &all).await?;
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

/// Kubernetes updates the next pod whatever the state of the others. Its preStop hook waits for the missing one.
async fn update_beside_a_missing_pod(
    cluster: &mut Cluster,
    client: &Client,
    ledger: &std::sync::Arc<Ledger>,
) -> Result<()> {
    let service = Balancer::start(cluster.https(&[0, 1, 2]), LATE).await?;
    let writing = Writers::start(ledger, client, &[service.at], &[]);
    writing.progress(REQUESTS, PATIENCE).await?;
    let (missing, next) = (1, 2);
    cluster.stop(missing).await?;
    let name = cluster.name(next).to_owned();
    let promise = "a pod waits while another one is away";
    if cluster.admin(next).may_stop(&name).await.is_ok() {
        return Err(Error::Promise { promise, evidence: format!("{name} may stop") });
    }
    let mut hook = tokio::process::Command::new(binary::path()?);
    hook.args(["admin", "may-stop", &name, "--wait", "1m"]).env("TRINE_URL", format!("http://{}", cluster.http(next)));
    let mut hook = hook.kill_on_drop(true).spawn().map_err(io("start the preStop hook"))?;
    cluster.restart(missing)?;
    let ended = hook.wait().await.map_err(io("wait for the preStop hook"))?;
    if !ended.success() {
        return Err(Error::Promise { promise, evidence: format!("its preStop hook ended: {ended}") });
    }
    cluster.stop(next).await?;
    cluster.restart(next)?;
    cluster.wait_ready(next).await?;
    writing.progress(REQUESTS, PATIENCE).await?;
    no_misses("P5 (no write fails while pods are updated)", &writing.finish().await?)
}
