//! A restore gives the state of a backup or of any archived time, in a cluster of any size.
mod answers;
mod held_back;
mod history;

use std::path::Path;
use std::time::Instant;

use rand::RngExt;
use serde_json::json;

use super::check::{check_everything, require};
use crate::admin::rfc3339;
use crate::alertmanager::{self, Alertmanager};
use crate::client::{Client, Outcome};
use crate::cluster::{Cluster, Options, VOTERS_MAX};
use crate::error::{Result, io};
use crate::fact::{Run, Signal};
use crate::report::Report;
use crate::settings::Settings;
use crate::writers::Ledger;
use held_back::{Belongings, Witness};
use history::Point;

const DAY_MS: i64 = 24 * 3600 * 1000;

/// Writes a history with two backups and a split behind each, and restores five points of it.
///
/// The long form restores each point to 1, 3 and 5 nodes. The short form restores one to 3 nodes and the others to 1.
pub async fn restore(settings: Settings) -> Result<Report> {
    let mut report = Report::new("restore", settings);
    let mut rng = settings.rng();
    let dir = tempfile::Builder::new().prefix("trine-backup-").tempdir().map_err(io("create a directory"))?;
    let shards = settings.pick(2, 16);
    let mut cluster =
        Cluster::start(Options::as_shipped(3).with(&["--set", &format!("cluster.shards={shards}")])).await?;
    let (client, ledger) = (Client::new(), Ledger::new(Run::new("restore")));
    let belongings = Belongings::create(&cluster).await?;
    let points =
        history::write(&cluster, &ledger, dir.path(), rng.random_range(0..shards), settings.pick(8, 200)).await?;
    let onto_itself = json!({ "kind": "restore", "from": dir.path() });
    cluster.admin(1).fails(&onto_itself, &[&cluster.admin(1).cluster_id().await?]).await?;
    cluster.kill_all()?;

    let source = Source { cluster, dir: dir.path(), client, ledger: &ledger, belongings, points: &points };
    let large = rng.random_range(0..points.len());
    for (n, point) in points.iter().enumerate() {
        for nodes in settings.pick(vec![if n == large { 3 } else { 1 }], vec![1, 3, 5]) {
            // The new cluster is founded with fewer shards than the backup has, as many, or more.
            let shards = format!("cluster.shards={}", rng.random_range(1..=2 * shards + 1));
            source.restore(point, Options::as_shipped(nodes).with(&["--set", &shards]), &mut report).await?;
        }
    }
    source.cluster.end()?;
    Ok(report)
}

/// The dead cluster, its backups, and the expectations of its clients.
struct Source<'a> {
    cluster: Cluster,
    dir: &'a Path,
    client: Client,
    ledger: &'a Ledger,
    belongings: Belongings,
    points: &'a [Point],
}

impl Source<'_> {
    async fn restore(&self, point: &Point, options: Options, report: &mut Report) -> Result<()> {
        let nodes: Vec<usize> = (0..options.nodes).collect();
        // Alerts and tokens take seconds to check, so single nodes go without.
        let witness = match nodes.len() {
            1 => None,
            _ if Alertmanager::is_installed() => Some(Witness::start().await?),
            _ => {
                report.skip("the confirmation", alertmanager::PROGRAM);
                None
            }
        };
        let options = witness.iter().fold(options, |options, witness| witness.configure(options));
        let restored = self.cluster.start_beside(options).await?;
        self.refuses_bad_requests(&restored).await?;
        let started = Instant::now();
        restored.admin(0).restore(self.dir, point.at_ms).await?;
        report.note_ms(format!("{}, {} nodes", point.name, nodes.len()), started.elapsed());
        restored.wait_replicated(nodes.len().min(VOTERS_MAX)).await?;

        for &n in &nodes {
            let answers = answers::ask(&self.client, restored.http(n), &self.ledger.run).await?;
            let difference = answers.iter().zip(&point.answers).find(|(new, old)| new != old);
            require(difference.is_none(), "a restored cluster gives equal answers", (point.name, difference))?;
        }
        // Facts of later points count as invented from here on.
        *self.ledger.oracle() = point.oracle.clone();
        for signal in Signal::ALL {
            let (_, outcome) = self.ledger.write(&self.client, restored.http(0), signal, 24).await;
            require(outcome == Outcome::Acknowledged, "a restored cluster takes writes", outcome)?;
        }
        check_everything(&restored, &self.client, self.ledger, &nodes).await?;
        self.belongings.are_back(&restored).await?;
        if let Some(witness) = witness {
            witness.sees_confirmation(&restored, &self.belongings).await?;
        }
        restored.end()
    }

    /// Refusals must change nothing, or the restore that follows would find a cluster that is not empty.
    async fn refuses_bad_requests(&self, empty: &Cluster) -> Result<()> {
        let admin = empty.admin(0);
        let no_backup = empty.dir();
        admin.fails(&json!({ "kind": "restore", "from": no_backup }), &[&no_backup.to_string_lossy()]).await?;
        let first_ms = self.points[0].at_ms.unwrap_or_default();
        let too_early = json!({ "kind": "restore", "from": self.dir, "at": rfc3339(first_ms - DAY_MS) });
        admin.fails(&too_early, &[&rfc3339(first_ms)[.."2000-01-01".len()]]).await.map(drop)
    }
}
