//! One measurement: a load, sent to one target at rest, until it is at rest again with everything sealed.
use indicatif::ProgressBar;
use serde::Serialize;
use trine_protocol::text::plural::counted;

use super::fresh::Fresh;
use super::load::{Load, Signal};
use super::process::{cpu_seconds, peak_memory_bytes, rest_shares, wait_compacted};
use super::queries::{Asked, QueryTime, ask};
use super::replication::Replication;
use super::send::{Sent, send};
use super::target::{Kind, Target};
use crate::error::Error;
use crate::out;

const SYNCS: &str = "trine_store_wal_fsyncs_total";
const COMPACTED_BYTES: &str = r#"trine_store_compaction_bytes_total{direction="written"}"#;

/// What was measured at one target.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Measured {
    pub(super) target: String,
    pub(super) nodes: usize,
    pub(super) sent: Sent,
    /// Elections while the load ran, without planned moves. `None` where there are none to count.
    pub(super) elections: Option<u64>,
    /// Leaders that moved for balance while the load ran.
    pub(super) leader_moves: Option<u64>,
    /// Syncs of the write-ahead log while the load ran, on the Trine node with the most.
    pub(super) syncs: Option<f64>,
    /// Bytes that compactions wrote until the servers were idle, on the Trine node with the most.
    pub(super) compacted_bytes: Option<f64>,
    /// Replication until the servers were idle, of all Trine nodes.
    pub(super) replication: Option<Replication>,
    /// CPU of the server processes; `None` when no process was given.
    pub(super) cpu: Option<Cpu>,
    /// Peak resident memory of each process.
    pub(super) peak_memory_bytes: Vec<u64>,
    /// What sealing the load added to the data directories, all replicas together.
    pub(super) rest_bytes: Option<u64>,
    /// Size of the data directories after sealing, with indexes and write-ahead logs, all nodes together.
    pub(super) directory_bytes: Option<u64>,
    /// False when a process was still busy at the end of the patience.
    pub(super) came_to_rest: bool,
    /// Series that were sent, for metrics.
    pub(super) series: Option<u64>,
    /// Answer times of queries, asked when everything was at rest.
    pub(super) queries: Vec<QueryTime>,
    /// Answer times over lines that are not sealed, for logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fresh: Option<Fresh>,
}

/// CPU seconds of all server processes since the first request.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Cpu {
    /// Until the last acknowledgement.
    pub(super) acknowledged_s: f64,
    /// Until everything was sealed and the processes idle.
    pub(super) sealed_s: f64,
}

impl Measured {
    pub(super) fn facts_per_second(&self) -> f64 {
        self.sent.facts as f64 / self.sent.seconds.max(1e-9)
    }

    pub(super) fn raw_bytes_per_second(&self) -> f64 {
        self.sent.raw_bytes as f64 / self.sent.seconds.max(1e-9)
    }

    /// CPU seconds for a million facts, until sealed and idle.
    pub(super) fn cpu_s_per_million(&self) -> Option<f64> {
        self.cpu.map(|c| c.sealed_s / (self.sent.facts as f64 / 1e6))
    }

    /// CPU seconds for 10^9 raw bytes, until sealed and idle.
    pub(super) fn cpu_s_per_gb(&self) -> Option<f64> {
        self.cpu.map(|c| c.sealed_s / (self.sent.raw_bytes as f64 / 1e9))
    }

    /// Sealed bytes of one replica for a fact.
    pub(super) fn rest_bytes_per_fact(&self) -> Option<f64> {
        self.rest_bytes.map(|b| b as f64 / self.nodes as f64 / self.sent.facts as f64)
    }

    /// Raw bytes for a sealed byte of one replica.
    pub(super) fn compression_ratio(&self) -> Option<f64> {
        self.rest_bytes.map(|b| self.sent.raw_bytes as f64 * self.nodes as f64 / b as f64)
    }

    /// Peak memory of one process for a series.
    pub(super) fn memory_bytes_per_series(&self) -> Option<f64> {
        let most = *self.peak_memory_bytes.iter().max()?;
        self.series.map(|series| most as f64 / series as f64)
    }

    /// Why this measurement must not be used.
    pub(super) fn flaw(&self) -> Option<String> {
        if self.sent.failed > 0 {
            let first = self.sent.failure.as_deref().unwrap_or("no reason");
            return Some(format!(
                "{}: {} refused, the first one with: {first}",
                self.target,
                counted(self.sent.failed, "request[s] [was|were]")
            ));
        }
        if let Some(elections) = self.elections.filter(|e| *e > 0) {
            return Some(format!(
                "{}: {} during the load: the nodes are starved or the disk stalls; what was measured is not \
                 the steady state",
                self.target,
                counted(elections, "election[s]")
            ));
        }
        if self.cpu.is_some() && !self.came_to_rest {
            return Some(format!("{}: the servers did not become idle, so their CPU time is incomplete", self.target));
        }
        if let Some(empty) = self.queries.iter().find(|query| query.results == 0 && !query.may_be_empty) {
            return Some(format!("{}: the query \"{}\" returned no data", self.target, empty.name));
        }
        self.fresh.as_ref()?.flaw().map(|flaw| format!("{}: {flaw}", self.target))
    }
}

/// Runs `load` against `target`, then asks what is to be asked.
pub(super) async fn measure(
    client: &reqwest::Client,
    load: &Load,
    target: &Target,
    asked: Option<Asked>,
) -> Result<Measured, Error> {
    let spinner = out::spinner("waiting until the servers are idle");
    target.settle(client).await?;
    let pids = target.pids.as_slice();
    let watched = !pids.is_empty();
    let rest = if watched { rest_shares(pids).await? } else { Vec::new() };
    let terms_before = target.terms(client).await?;
    let rest_before = sealed_bytes(client, target).await?;
    let syncs_before = target.trine_metric(client, SYNCS).await;
    let compacted_before = target.trine_metric(client, COMPACTED_BYTES).await;
    let replication_before = Replication::read(client, target).await;
    let cpu_before = cpu_seconds(pids)?;
    spinner.finish_and_clear();
    let bar = progress(load, &target.name);
    let sent = send(load, (&target.urls, &target.sign_in), &bar).await?;
    bar.finish_and_clear();
    let acknowledged_s = cpu_seconds(pids)? - cpu_before;
    let spinner = out::spinner("waiting until the data is sealed and compacted");
    let syncs = max_increase(&syncs_before, &target.trine_metric(client, SYNCS).await);
    let terms_after = target.terms(client).await?;
    if target.kind != Kind::Other {
        target.seal(client).await?;
    }
    let cpu_at_rest = if watched { wait_compacted(pids, &rest).await? } else { None };
    let came_to_rest = !watched || cpu_at_rest.is_some();
    let sealed_s = cpu_at_rest.unwrap_or(cpu_seconds(pids)?) - cpu_before;
    let cpu = watched.then_some(Cpu { acknowledged_s, sealed_s });
    let compacted_bytes = max_increase(&compacted_before, &target.trine_metric(client, COMPACTED_BYTES).await);
    let replication =
        Replication::read(client, target).await.zip(replication_before).map(|(now, before)| now.since(before));
    let rest_after = sealed_bytes(client, target).await?;
    let directory_bytes = target.directory_bytes()?;
    let peak_memory_bytes = peak_memory_bytes(pids)?;
    spinner.finish_and_clear();
    let queries = match asked {
        // A collector takes spans and answers no queries.
        Some(Asked { signal: Signal::Traces, .. }) if target.kind == Kind::Other => Vec::new(),
        Some(asked) => ask(client, target, asked).await?,
        None => Vec::new(),
    };
    Ok(Measured {
        target: target.name.clone(),
        nodes: target.data_dirs.len().max(1),
        sent,
        elections: terms_before.zip(terms_after).map(|(before, after)| after.elections_since(before)),
        leader_moves: terms_before.zip(terms_after).map(|(before, after)| after.moves_since(before)),
        syncs,
        compacted_bytes,
        replication,
        cpu,
        peak_memory_bytes,
        rest_bytes: rest_before.zip(rest_after).map(|(before, after)| after.saturating_sub(before)),
        directory_bytes,
        came_to_rest,
        series: load.series,
        queries,
        fresh: None,
    })
}

/// Returns the bytes of sealed data. It asks Trine's nodes, because they keep the inputs of a compaction for a minute.
async fn sealed_bytes(client: &reqwest::Client, target: &Target) -> Result<Option<u64>, Error> {
    let bytes = target.trine_metric(client, "trine_store_blocks_bytes").await;
    if bytes.is_empty() || bytes.len() != target.data_dirs.len() {
        return target.bytes_at_rest();
    }
    Ok(Some(bytes.iter().sum::<f64>() as u64))
}

fn max_increase(before: &[f64], after: &[f64]) -> Option<f64> {
    before.iter().zip(after).map(|(before, after)| after - before).reduce(f64::max)
}

pub(super) fn progress(load: &Load, name: &str) -> ProgressBar {
    let template = "{msg} {wide_bar} {human_pos} of {human_len}  {per_sec}  {eta}";
    ProgressBar::new(load.facts())
        .with_message(format!("{} to {name}", load.signal.facts()))
        .with_style(out::bar_style(template))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_node_counts() {
        assert_eq!(max_increase(&[90.0, 10.0], &[95.0, 40.0]), Some(30.0));
        assert_eq!(max_increase(&[], &[95.0]), None);
    }
}
