//! The server under load: what it is, how it is brought to rest, and what it keeps on disk.
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use trine_protocol::admin::{AdminCluster, AdminShard};

use crate::client::sign_in::SignIn;
use crate::client::url::server_url;
use crate::error::{Error, io};

/// What answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Trine,
    Prometheus,
    VictoriaMetrics,
    Tempo,
    VictoriaTraces,
    Loki,
    VictoriaLogs,
    /// Anything else that takes the protocol: nothing but the load is measured by HTTP.
    Other,
}

/// A server, or the nodes of a cluster.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) name: String,
    pub(super) kind: Kind,
    /// Base URLs, without a path.
    pub(super) bases: Vec<String>,
    /// Where requests go.
    pub(super) urls: Vec<String>,
    /// Processes whose CPU and memory count.
    pub(super) pids: Vec<u32>,
    /// Data directories: of each node for Trine.
    pub(super) data_dirs: Vec<PathBuf>,
    pub(super) sign_in: SignIn,
}

/// Counts of a cluster's changes of leaders.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    /// Sum of the terms of all shards.
    sum: u64,
    /// Leaders that the known nodes have handed over for balance. Each move takes one term.
    moves: u64,
}

impl Terms {
    pub(super) fn moves_since(self, before: Self) -> u64 {
        self.moves.saturating_sub(before.moves)
    }

    /// Counts the new terms that no planned move explains.
    pub(super) fn elections_since(self, before: Self) -> u64 {
        self.sum.saturating_sub(before.sum + self.moves_since(before))
    }
}

/// A flush writes and syncs blocks on every node.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a cluster may take until it has leaders and holds no elections.
const SETTLE_PATIENCE: Duration = Duration::from_secs(60);
/// Without an election for so long, a cluster is at rest.
const SETTLE_WINDOW: Duration = Duration::from_secs(4);
/// Tempo has written its last block after so long without a new one: it cuts a block every 30 s.
const BLOCK_WINDOW: Duration = Duration::from_secs(45);
/// Interval between flushes of a server that still has lines in memory.
const FLUSH_POLL: Duration = Duration::from_millis(500);

/// Base and endpoint of a URL: its own path, or `path` when it has none.
pub(super) fn endpoint(url: &str, path: &str) -> Result<(String, String), Error> {
    let parsed = server_url(url).map_err(Error::Bench)?;
    let mut base = parsed.clone();
    base.set_path("");
    base.set_query(None);
    let base = base.as_str().trim_end_matches('/').to_owned();
    let endpoint = if parsed.path() == "/" { format!("{base}{path}") } else { parsed.into() };
    Ok((base, endpoint))
}

/// Finds out what answers at a base URL.
pub(super) async fn recognise(client: &reqwest::Client, base: &str) -> Kind {
    let get = |path: &str| client.get(format!("{base}{path}")).timeout(Duration::from_secs(5)).send();
    if let Ok(reply) = get("/admin/v1/cluster").await
        && reply.status().is_success()
        && reply.json::<AdminCluster>().await.is_ok()
    {
        return Kind::Trine;
    }
    match get("/api/v1/status/tsdb").await {
        Ok(reply) if reply.status().is_success() => Kind::Prometheus,
        _ => Kind::Other,
    }
}

impl Target {
    async fn shards(&self, client: &reqwest::Client) -> Result<Vec<AdminShard>, Error> {
        let base = self.bases.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
        let url = format!("{base}/admin/v1/shards");
        let failed = |e: reqwest::Error| Error::Bench(format!("read {url}: {}", crate::error::root_cause(&e)));
        let reply = client.get(&url).timeout(Duration::from_secs(10)).send().await.map_err(failed)?;
        reply.error_for_status().map_err(failed)?.json().await.map_err(failed)
    }

    /// Reads the counts once every shard has a leader. `None` where there are none to count.
    pub(super) async fn terms(&self, client: &reqwest::Client) -> Result<Option<Terms>, Error> {
        if self.kind != Kind::Trine {
            return Ok(None);
        }
        let deadline = Instant::now() + SETTLE_PATIENCE;
        loop {
            // A shard whose leader the node does not know counts as none: ask again.
            let shards = self.shards(client).await?;
            if !shards.is_empty() && shards.iter().all(|s| s.leader.is_some()) {
                // Read after the terms, because a node counts a move before its term begins.
                let moves: f64 = self.trine_metric(client, "trine_raft_leader_moves_total").await.iter().sum();
                return Ok(Some(Terms { sum: shards.iter().map(|s| s.term).sum(), moves: moves as u64 }));
            }
            if Instant::now() > deadline {
                return Err(Error::Bench(format!("some shards at {} have no leader", self.bases[0])));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Waits until a cluster has a leader for each shard, all wanted replicas, and has moved none for a while.
    pub(super) async fn settle(&self, client: &reqwest::Client) -> Result<(), Error> {
        if self.kind != Kind::Trine {
            return Ok(());
        }
        let deadline = Instant::now() + SETTLE_PATIENCE;
        let mut since = Instant::now();
        let mut before = None;
        while Instant::now() < deadline {
            let shards = self.shards(client).await?;
            let wanted = self.data_dirs.len().clamp(1, 3);
            let whole = |s: &AdminShard| s.leader.is_some() && s.replicas.iter().filter(|r| r.voter).count() >= wanted;
            let now: Vec<_> = shards.iter().map(|s| (s.leader.clone(), s.term, s.replicas.len())).collect();
            if shards.is_empty() || !shards.iter().all(whole) || before.as_ref() != Some(&now) {
                since = Instant::now();
                before = Some(now);
            } else if since.elapsed() >= SETTLE_WINDOW {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        Err(Error::Bench(format!("the cluster is not idle after {SETTLE_PATIENCE:?}; see `trine admin status`")))
    }

    /// Makes what is in memory into blocks. Trine seals its heads; Prometheus writes a snapshot, which has its head as a
    /// block beside links to the others, and needs `--web.enable-admin-api`. VictoriaMetrics writes its buffers.
    pub(super) async fn seal(&self, client: &reqwest::Client) -> Result<(), Error> {
        // Loki and VictoriaLogs answer a flush before they write. Loki frees written chunks at the next flush.
        let in_memory = match self.kind {
            Kind::Loki => "loki_ingester_memory_chunks",
            Kind::VictoriaLogs => r#"vl_storage_parts{type="storage/inmemory"}"#,
            _ => return self.flush(client).await,
        };
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        while Instant::now() < deadline {
            self.flush(client).await?;
            if self.metric(client, in_memory).await?.iter().all(|value| *value == 0.0) {
                return Ok(());
            }
            tokio::time::sleep(FLUSH_POLL).await;
        }
        Err(Error::Bench(format!("{} still has lines in memory after {FLUSH_TIMEOUT:?}", self.name)))
    }

    /// Reads the value of one series from `/metrics` of each node.
    async fn metric(&self, client: &reqwest::Client, series: &str) -> Result<Vec<f64>, Error> {
        let mut values = Vec::new();
        for base in &self.bases {
            let url = format!("{base}/metrics");
            let failed = |e: reqwest::Error| Error::Bench(format!("read {url}: {}", crate::error::root_cause(&e)));
            let reply = client.get(&url).timeout(FLUSH_TIMEOUT).send().await.map_err(failed)?;
            let text = reply.error_for_status().map_err(failed)?.text().await.map_err(failed)?;
            let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse::<f64>().ok());
            values.push(value.ok_or_else(|| Error::Bench(format!("{url} has no {series}")))?);
        }
        Ok(values)
    }

    /// Reads one series of each Trine node. Returns no values for other servers, or if `/metrics` cannot be read.
    pub(super) async fn trine_metric(&self, client: &reqwest::Client, series: &str) -> Vec<f64> {
        if self.kind == Kind::Trine { self.metric(client, series).await.unwrap_or_default() } else { Vec::new() }
    }

    pub(super) async fn flush(&self, client: &reqwest::Client) -> Result<(), Error> {
        let (Some(base), path) = (
            self.bases.first(),
            match self.kind {
                Kind::Trine => "/admin/v1/flush",
                Kind::Prometheus => "/api/v1/admin/tsdb/snapshot",
                Kind::VictoriaMetrics | Kind::VictoriaTraces | Kind::VictoriaLogs => "/internal/force_flush",
                Kind::Loki => "/flush",
                Kind::Tempo => return self.await_last_block().await,
                Kind::Other => return Ok(()),
            },
        ) else {
            return Ok(());
        };
        let url = format!("{base}{path}");
        let failed = |e: reqwest::Error| Error::Bench(format!("flush by {url}: {}", crate::error::root_cause(&e)));
        let reply = client.post(&url).timeout(FLUSH_TIMEOUT).send().await.map_err(failed)?;
        let status = reply.status();
        if !status.is_success() {
            let text = reply.text().await.unwrap_or_default();
            return Err(Error::Bench(format!("flush by {url}: {status}: {}", text.trim())));
        }
        Ok(())
    }

    /// Waits until a server that cannot be flushed has stopped writing blocks.
    async fn await_last_block(&self) -> Result<(), Error> {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        let mut since = Instant::now();
        let mut before = None;
        while Instant::now() < deadline {
            let bytes = self.bytes_at_rest()?;
            if bytes != before || bytes == Some(0) {
                since = Instant::now();
                before = bytes;
            } else if since.elapsed() >= BLOCK_WINDOW {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(Error::Bench(format!("{} has not written all blocks after {FLUSH_TIMEOUT:?}", self.name)))
    }

    /// Changes live settings of a Trine cluster.
    pub(super) async fn change_settings(&self, client: &reqwest::Client, settings: Value) -> Result<(), Error> {
        self.settle(client).await?;
        let base = self.bases.first().ok_or_else(|| Error::Bench("no URL is given".into()))?;
        let url = format!("{base}/admin/v1/settings");
        let failed = |e: reqwest::Error| Error::Bench(format!("change {url}: {}", crate::error::root_cause(&e)));
        let request = client.patch(&url).json(&json!({"settings": settings})).timeout(SETTLE_PATIENCE);
        let reply = request.send().await.map_err(failed)?;
        let status = reply.status();
        if status.is_success() {
            return Ok(());
        }
        let text = reply.text().await.map_err(failed)?;
        let json: Value = serde_json::from_str(&text).unwrap_or_default();
        Err(Error::Bench(format!("change the settings: {status}: {}", json["error"].as_str().unwrap_or(&text))))
    }

    /// Bytes of sealed data, of all nodes together. `None` without a data directory to look into.
    pub(super) fn bytes_at_rest(&self) -> Result<Option<u64>, Error> {
        if self.data_dirs.is_empty() {
            return Ok(None);
        }
        let mut bytes = 0;
        for dir in &self.data_dirs {
            bytes += match self.kind {
                Kind::Trine => trine_blocks_bytes(dir)?,
                Kind::Prometheus => prometheus_blocks_bytes(dir)?,
                Kind::VictoriaMetrics => tree_bytes(&dir.join("data"))? + tree_bytes(&dir.join("indexdb"))?,
                Kind::Loki => tree_bytes(&dir.join("chunks"))?,
                Kind::Tempo => complete_blocks_bytes(&dir.join("blocks/single-tenant"))?,
                Kind::VictoriaTraces | Kind::VictoriaLogs | Kind::Other => tree_bytes(dir)?,
            };
        }
        Ok(Some(bytes))
    }

    /// Bytes of all files in the data directories, with indexes and write-ahead logs. `None` without a data directory.
    pub(super) fn directory_bytes(&self) -> Result<Option<u64>, Error> {
        let bytes = self.data_dirs.iter().map(|dir| tree_bytes(dir)).sum::<Result<u64, _>>()?;
        Ok((!self.data_dirs.is_empty()).then_some(bytes))
    }
}

/// `shards/*/blocks` of a node's data directory.
fn trine_blocks_bytes(dir: &Path) -> Result<u64, Error> {
    let shards = dir.join("shards");
    let mut bytes = 0;
    for shard in entries(&shards)? {
        bytes += tree_bytes(&shard.join("blocks"))?;
    }
    Ok(bytes)
}

/// The newest snapshot, else the blocks that there are.
fn prometheus_blocks_bytes(dir: &Path) -> Result<u64, Error> {
    let mut snapshots = entries(&dir.join("snapshots"))?;
    snapshots.sort();
    if let Some(newest) = snapshots.last() {
        return tree_bytes(newest);
    }
    complete_blocks_bytes(dir)
}

/// Bytes of the blocks with a `meta.json`. The others are being written or were merged.
fn complete_blocks_bytes(dir: &Path) -> Result<u64, Error> {
    let mut bytes = 0;
    for block in entries(dir)? {
        if block.join("meta.json").is_file() {
            bytes += tree_bytes(&block)?;
        }
    }
    Ok(bytes)
}

/// What is in a directory; nothing when it is not there.
fn entries(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    let listing = match std::fs::read_dir(dir) {
        Ok(listing) => listing,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(io(format!("list {}", dir.display()))(e)),
    };
    let paths: Result<Vec<_>, _> = listing.map(|entry| entry.map(|e| e.path())).collect();
    paths.map_err(io(format!("list {}", dir.display())))
}

/// Bytes of the files under a path; nothing when it is not there or goes meanwhile.
fn tree_bytes(path: &Path) -> Result<u64, Error> {
    let metadata = match std::fs::symlink_metadata(path) {
        Ok(metadata) => metadata,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(0),
        Err(e) => return Err(io(format!("look at {}", path.display()))(e)),
    };
    if metadata.is_dir() { entries(path)?.iter().map(|p| tree_bytes(p)).sum() } else { Ok(metadata.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_planned_move_is_no_election() {
        let elections = |sum, moves| Terms { sum, moves }.elections_since(Terms { sum: 30, moves: 10 });
        assert_eq!(elections(32, 12), 0);
        assert_eq!(elections(32, 11), 1, "an election, and the move back");
        assert_eq!(elections(30, 11), 0, "a move that has just begun");
        assert_eq!(elections(32, 0), 2, "nodes that have restarted");
    }

    #[test]
    fn endpoints() {
        let of = |url: &str| endpoint(url, "/api/v1/write").unwrap();
        let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
        assert_eq!(of("http://a:1"), pair("http://a:1", "http://a:1/api/v1/write"));
        assert_eq!(of("http://a:1/"), pair("http://a:1", "http://a:1/api/v1/write"));
        assert_eq!(of("http://a:1/api/v1/push"), pair("http://a:1", "http://a:1/api/v1/push"));
        assert!(endpoint("a:b:c", "/").is_err());
    }

    #[test]
    fn sealed_bytes_are_those_of_blocks() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, bytes: usize| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, vec![0; bytes]).unwrap();
        };
        write("shards/00001-1/blocks/a/metrics.block", 100);
        write("shards/00001-1/manifest", 7);
        write("shards/00002-1/blocks/b", 20);
        write("wal/1", 1_000);
        assert_eq!(trine_blocks_bytes(dir.path()).unwrap(), 120);
        assert_eq!(tree_bytes(dir.path()).unwrap(), 1_127);
        write("01ABC/meta.json", 10);
        write("01ABC/index", 5);
        assert_eq!(prometheus_blocks_bytes(dir.path()).unwrap(), 15);
        write("snapshots/2026/01ABC/index", 3);
        assert_eq!(prometheus_blocks_bytes(dir.path()).unwrap(), 3);
    }
}
