//! The clock of one of three nodes jumps an hour back, then a year ahead, and is set right again each time. No data expire.
use std::time::Duration;

use super::check::check_everything;
use crate::client::Client;
use crate::cluster::{Cluster, Options, Surroundings};
use crate::error::{Error, Result};
use crate::fact::Run;
use crate::report::Report;
use crate::settings::Settings;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// Acknowledged requests of every writer beside the wrong clock.
const REQUESTS: u64 = 20;

/// The node says so and answers 503, since it would refuse fresh data as data of the future. It serves again by itself.
pub async fn wrong_clock(settings: Settings) -> Result<Report> {
    let mut report = Report::new("wrong_clock", settings);
    if crate::clock::library().is_none() {
        report.skip("a wrong clock", "libfaketime");
        return Ok(report);
    }
    let surroundings = Surroundings { clocks: true, ..Surroundings::default() };
    let cluster = Cluster::start(Options { surroundings, ..Options::nodes(3) }).await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("wrong-clock")));
    let (wrong, others) = (1, cluster.others(1));
    for (jump, is_ahead, words) in [
        (HOUR, false, "s behind those of the other nodes"),
        // Farther than the retention: by this clock everything has expired.
        (HOUR * 24 * 365, true, "s ahead of those of the other nodes"),
    ] {
        set(&cluster, wrong, jump, is_ahead)?;
        wait::until("a node that says that its clock is wrong", PATIENCE, || async {
            let (status, text) = readiness(&cluster, &client, wrong).await;
            if status == 503 && text.contains(words) { Ok(()) } else { Err(format!("{status} {text}")) }
        })
        .await?;
        let writing = Writers::start(&ledger, &client, &cluster.https(&others), &[]);
        writing.progress(REQUESTS, PATIENCE).await?;
        writing.finish().await?;
        for &right in &others {
            let (status, text) = readiness(&cluster, &client, right).await;
            if status != 200 {
                return Err(Error::Promise { promise: "nodes with a right clock serve", evidence: text });
            }
        }
        set(&cluster, wrong, Duration::ZERO, true)?;
        wait::until("the node serves again", PATIENCE, || async {
            let (status, text) = readiness(&cluster, &client, wrong).await;
            if status == 200 { Ok(()) } else { Err(format!("{status} {text}")) }
        })
        .await?;
    }
    check_everything(&cluster, &client, &ledger, &[0, 1, 2]).await?;
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}

fn set(cluster: &Cluster, node: usize, offset: Duration, is_ahead: bool) -> Result<()> {
    let missing =
        || Error::Promise { promise: "the harness", evidence: "the nodes have no clocks of their own".to_owned() };
    cluster.clocks().ok_or_else(missing)?.set(node, offset, is_ahead)
}

async fn readiness(cluster: &Cluster, client: &Client, node: usize) -> (u16, String) {
    match client.http().get(format!("http://{}/ready", cluster.http(node))).timeout(PATIENCE).send().await {
        Ok(reply) => (reply.status().as_u16(), reply.text().await.unwrap_or_default()),
        Err(error) => (0, error.to_string()),
    }
}
