//! Requests from before the splits, which are repeated byte for byte, and reads of everything while writers run.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::PATIENCE;
use crate::client::write::streams;
use crate::client::{Client, Outcome};
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::fact::{Batch, Signal, now_ms};
use crate::oracle::Complaint;
use crate::scenario::check::require;
use crate::wait;
use crate::writers::Ledger;

/// With these arguments, a spread begins some seconds after its request.
pub(super) const ARGUMENTS: [&str; 4] = ["--set", "limits.future_s=2", "--set", "spread.lead_s=1"];
const SPREAD_SLOTS: u16 = 16;
/// Facts of a request. Samples and lines of so many facts reach every series and stream.
const FACTS: u64 = 24;
/// Pause between repetitions, which leaves a small machine time for the split.
const PACE: Duration = Duration::from_millis(50);

/// The kept requests of a run.
pub(super) struct Facts {
    client: Client,
    ledger: Arc<Ledger>,
    kept: Vec<Batch>,
}

impl Facts {
    /// Spreads half of the streams. Writes requests before and behind the beginning of the spreads, and behind a seal.
    pub(super) async fn write(cluster: &Cluster, client: &Client, ledger: &Arc<Ledger>) -> Result<Self> {
        let mut new = Self { client: client.clone(), ledger: ledger.clone(), kept: Vec::new() };
        let (admin, at) = (cluster.admin(0), cluster.http(0));
        new.keep(at).await?;
        let mut begin_ms = 0;
        for stream in streams(&ledger.run).step_by(2) {
            let spread = || async { admin.spread(&stream, SPREAD_SLOTS).await.map_err(|error| error.to_string()) };
            begin_ms = begin_ms.max(wait::until("a stream spread", PATIENCE, spread).await?);
        }
        wait::until("the beginning of the spreads", PATIENCE, || async {
            let left = begin_ms - now_ms();
            if left < 0 { Ok(()) } else { Err(format!("{left} ms left")) }
        })
        .await?;
        ledger.run.skip_to(Signal::Logs, ledger.run.number_at(begin_ms));
        new.keep(at).await?;
        admin.flush().await?;
        new.keep(at).await?;
        Ok(new)
    }

    async fn keep(&mut self, at: SocketAddr) -> Result<()> {
        for signal in Signal::ALL {
            let batch = self.ledger.run.batch(signal, FACTS);
            self.send(at, batch).await?;
            self.kept.push(batch);
        }
        Ok(())
    }

    async fn send(&self, at: SocketAddr, batch: Batch) -> Result<()> {
        let outcome = self.ledger.write_again(&self.client, at, batch).await;
        require(outcome == Outcome::Acknowledged, "no write fails during splits", (batch, outcome))
    }

    /// Repeats every kept request through each of these nodes.
    pub(super) async fn repeat(&self, nodes: &[SocketAddr]) -> Result<()> {
        for at in nodes {
            for batch in &self.kept {
                self.send(*at, *batch).await?;
            }
        }
        Ok(())
    }

    /// Repeats the kept requests until one fails. Safe to cancel, because each of them was acknowledged before.
    pub(super) async fn repeat_for_ever(&self, nodes: &[SocketAddr]) -> Result<()> {
        for (batch, at) in self.kept.iter().cycle().zip(nodes.iter().cycle()) {
            self.send(*at, *batch).await?;
            tokio::time::sleep(PACE).await;
        }
        Ok(())
    }

    /// Requires that these nodes show each fact at most once, and each that was acknowledged before the query.
    pub(super) async fn are_there_once(&self, cluster: &Cluster, nodes: &[usize]) -> Result<()> {
        let reads = nodes.iter().flat_map(|n| Signal::ALL.map(|signal| self.read(cluster, *n, signal)));
        futures::future::try_join_all(reads).await.map(drop)
    }

    async fn read(&self, cluster: &Cluster, n: usize, signal: Signal) -> Result<()> {
        let node = cluster.name(n).to_owned();
        let numbers = 0..self.ledger.run.taken(signal);
        let before = self.ledger.oracle().acknowledged(signal, numbers.clone());
        let answer = self.client.read(cluster.http(n), &self.ledger.run, signal, numbers.clone()).await;
        let answer = answer.map_err(|error| Error::Promise {
            promise: "no query fails during splits",
            evidence: format!("{signal:?} through {node}: {error}"),
        })?;
        let mut complaints = self.ledger.oracle().check(signal, numbers, &answer);
        complaints.retain(|complaint| !matches!(complaint, Complaint::Lost { number, .. } if !before.contains(number)));
        if complaints.is_empty() { Ok(()) } else { Err(Error::Facts { node, complaints }) }
    }
}
