//! The life of the cluster that is backed up. Clients rest at each point, so that its state is known exactly.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::answers::{self, Answer};
use crate::client::Client;
use crate::cluster::Cluster;
use crate::error::Result;
use crate::fact::now_ms;
use crate::oracle::Oracle;
use crate::scenario::check::no_misses;
use crate::wait;
use crate::writers::{Ledger, Writers};

const PATIENCE: Duration = Duration::from_secs(120);

/// A state that a restore must give.
pub(super) struct Point {
    pub(super) name: &'static str,
    /// Time in Unix ms, or none for the newest archived time.
    pub(super) at_ms: Option<i64>,
    pub(super) oracle: Oracle,
    pub(super) answers: Vec<Answer>,
}

/// Writes `requests` of each signal before and behind every point. The first point is the first backup.
pub(super) async fn write(
    cluster: &Cluster,
    ledger: &Arc<Ledger>,
    to: &Path,
    split: u32,
    requests: u64,
) -> Result<Vec<Point>> {
    let (client, admin) = (Client::new(), cluster.admin(0));
    let write = async || {
        let writers = Writers::start(ledger, &client, &cluster.https(&[1]), &[]);
        writers.progress(requests, PATIENCE).await?;
        no_misses("a sound cluster takes writes", &writers.finish().await?)
    };
    // The queries take some milliseconds, so the next write is later than the point.
    let point = async |name, at_ms| -> Result<Point> {
        let answers = answers::ask(&client, cluster.http(0), &ledger.run).await?;
        Ok(Point { name, at_ms, oracle: ledger.oracle().clone(), answers })
    };
    let mut points = Vec::new();
    write().await?;
    points.push(point("first backup", Some(admin.back_up(to).await?.time_ms)).await?);
    write().await?;
    points.push(point("time before a split", Some(now_ms())).await?);
    write().await?;
    admin.run(&json!({ "kind": "split", "shard": split, "into": 2 })).await?;
    write().await?;
    // A seal purges the log, which the archive must have by then.
    admin.flush().await?;
    write().await?;
    points.push(point("time after a split", Some(now_ms())).await?);
    write().await?;
    points.push(point("newest backup", Some(admin.back_up(to).await?.time_ms)).await?);
    write().await?;
    admin.run(&json!({ "kind": "split", "shard": split, "into": 2 })).await?;
    write().await?;
    let written_ms = now_ms();
    points.push(point("end of the archive", None).await?);
    wait::until("the archive of the last write", PATIENCE, || async {
        let until_ms = admin.archived_until_ms().await.map_err(|error| error.to_string())?;
        if until_ms >= Some(written_ms) { Ok(()) } else { Err(format!("{until_ms:?}")) }
    })
    .await?;
    Ok(points)
}
