//! P5: nodes are restarted one by one behind a load balancer that notices late, and clients without retries see no error.
use std::time::{Duration, Instant};

use super::check::{check_everything, no_misses, sound_answers};
use crate::balancer::Balancer;
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::error::Result;
use crate::fact::Run;
use crate::readers::Readers;
use crate::report::Report;
use crate::settings::Settings;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(30);
/// Delay with which the load balancer follows `/ready`.
const LATE: Duration = Duration::from_secs(2);
/// Acknowledged requests of every writer in each stage.
const REQUESTS: u64 = 20;

/// Restarts one node in each round, as `/ready` allows it. All writes and queries go through the load balancer, and none fails.
pub async fn rolling_restart(settings: Settings) -> Result<Report> {
    let mut report = Report::new("rolling_restart", settings);
    let mut options = Options::as_shipped(3).with(&["--set", "node.stop_delay_s=3"]);
    options.surroundings.is_open = true;
    let mut cluster = Cluster::start(options).await?;
    cluster.wait_settled().await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("rolling-restart")));
    let balancer = Balancer::start(cluster.https(&[0, 1, 2]), LATE).await?;
    let order = cluster.by_leaders().await?;
    for round in 0..settings.rounds {
        let node = order[round as usize % order.len()];
        let writing = Writers::start(&ledger, &client, &[balancer.at], &[]);
        let reading = Readers::start(&ledger, &client, &[balancer.at]);
        writing.progress(REQUESTS, PATIENCE).await?;
        let started = Instant::now();
        cluster.stop(node).await?;
        let stopped = started.elapsed();
        cluster.restart(node)?;
        // Nothing but this page tells the next restart that it may begin.
        cluster.wait_ready(node).await?;
        let ready = started.elapsed();
        writing.progress(REQUESTS, PATIENCE).await?;
        let (answers, seen) = (reading.finish().await?, writing.finish().await?);
        no_misses("P5 (no write fails behind a load balancer)", &seen)?;
        sound_answers("P5 (no query fails behind a load balancer)", &answers)?;
        let (stopped, ready, gap) = (stopped.as_millis(), ready.as_millis(), seen.longest_gap.as_millis());
        report.note(
            format!("round {}, {}", round + 1, cluster.name(node)),
            format!("stopped after {stopped} ms, ready after {ready} ms, longest gap {gap} ms"),
        );
    }
    drop(balancer);
    check_everything(&cluster, &client, &ledger, &[0, 1, 2]).await?;
    report.note_tallies(&ledger);
    cluster.end()?;
    Ok(report)
}
