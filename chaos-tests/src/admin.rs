//! The admin REST as the harness needs it.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};
use crate::wait;

mod backups;
mod blocks;
mod healing;
mod ledger;
mod outcome;
mod recovery;

pub use backups::{Backup, rfc3339};
pub use blocks::Blocks;
pub use healing::{Healing, HealingRecord, Replacement};
pub use ledger::{Counted, NodeCount, TENANT, Verification};
pub use recovery::{KeptAside, LostShard, Recovery};

/// A replica of a shard, as its leader sees it.
#[derive(Clone, Debug, Deserialize)]
pub struct Replica {
    pub node: String,
    pub voter: bool,
    /// Log index that it has reached, if it answers.
    pub matched: Option<u64>,
}

/// A shard.
#[derive(Clone, Debug, Deserialize)]
pub struct Shard {
    pub shard: u32,
    pub leader: Option<String>,
    pub replicas: Vec<Replica>,
    pub last_log: Option<u64>,
    pub applied: Option<u64>,
    pub blocks_count: Option<u64>,
}

/// A node.
#[derive(Clone, Debug, Deserialize)]
pub struct NodeState {
    pub name: String,
    pub ready: bool,
    pub leaders_count: u32,
    pub replicas_count: u32,
}

/// Work of the cluster that takes a while.
#[derive(Clone, Debug, Deserialize)]
pub struct Operation {
    /// Layout of the replicas that the plan is for.
    #[serde(default)]
    pub generation: u64,
    pub id: Option<String>,
    pub state: String,
    pub bytes: u64,
    pub bytes_least: u64,
    pub moves: Vec<serde_json::Value>,
    #[serde(default)]
    pub began_unix_ms: u64,
    pub ended_unix_ms: Option<u64>,
    /// Reasons why it waits or has failed.
    #[serde(default)]
    pub problems: Vec<String>,
    /// Id of the backup that it has made.
    pub backup: Option<String>,
    /// Bytes that a backup has copied.
    pub copied_bytes: Option<u64>,
}

/// Open and past operations.
#[derive(Clone, Debug, Deserialize)]
pub struct Operations {
    pub operations: Vec<Operation>,
}

/// The cluster as a node sees it.
#[derive(Clone, Debug, Deserialize)]
struct ClusterState {
    id: String,
    metadata_leader: Option<String>,
}

/// What a flush did.
#[derive(Clone, Debug, Deserialize)]
pub struct Flushed {
    pub blocks_count: u64,
}

/// A row of the table of spread streams.
#[derive(Clone, Debug, Deserialize)]
pub struct Spread {
    pub stream: String,
    pub slots: u16,
    /// First entry time, in Unix ms.
    pub from_unix_ms: i64,
}

/// Talks to one node's admin API.
#[derive(Clone, Debug)]
pub struct Admin {
    http: reqwest::Client,
    at: SocketAddr,
}

/// A flush of all shards in a debug build takes its time.
const FLUSH_PATIENCE: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(10);

impl Admin {
    pub fn new(http: reqwest::Client, at: SocketAddr) -> Self {
        Self { http, at }
    }

    pub async fn shards(&self) -> Result<Vec<Shard>> {
        self.call(self.http.get(self.url("shards")).timeout(PATIENCE)).await
    }

    pub async fn nodes(&self) -> Result<Vec<NodeState>> {
        self.call(self.http.get(self.url("nodes")).timeout(PATIENCE)).await
    }

    /// What was found damaged and is being replaced.
    pub async fn healing(&self) -> Result<Healing> {
        self.call(self.http.get(self.url("healing")).timeout(PATIENCE)).await
    }

    /// How the count of everything goes on every node, and what it found.
    pub async fn verification(&self) -> Result<Verification> {
        self.call(self.http.get(self.url("ledger/verify")).timeout(PATIENCE)).await
    }

    /// Starts to count everything where no count is running.
    pub async fn verify_ledger(&self) -> Result<Verification> {
        self.call(self.http.post(self.url("ledger/verify")).timeout(PATIENCE)).await
    }

    /// What became of every fact.
    pub async fn ledger(&self) -> Result<serde_json::Value> {
        self.call(self.http.get(self.url("ledger")).timeout(PATIENCE)).await
    }

    /// Asks the cluster to remove a dead node.
    pub async fn remove_node(&self, name: &str) -> Result<()> {
        let request = self.http.post(self.url(&format!("nodes/{name}/remove"))).timeout(PATIENCE);
        self.call::<serde_json::Value>(request).await.map(drop)
    }

    /// Has the replicas of a living node made elsewhere.
    pub async fn drain_node(&self, name: &str) -> Result<()> {
        let request = self.http.post(self.url(&format!("nodes/{name}/remove?drain=true"))).timeout(PATIENCE);
        self.call::<serde_json::Value>(request).await.map(drop)
    }

    /// Starts an operation, or plans it.
    pub async fn operate(&self, request: &serde_json::Value) -> Result<Operation> {
        self.call(self.http.post(self.url("operations")).json(request).timeout(PATIENCE)).await
    }

    /// All operations, the latest first.
    pub async fn operations(&self) -> Result<Operations> {
        self.call(self.http.get(self.url("operations")).timeout(PATIENCE)).await
    }

    pub async fn operation(&self, id: &str) -> Result<Operation> {
        self.call(self.http.get(self.url(&format!("operations/{id}"))).timeout(PATIENCE)).await
    }

    /// Pauses, resumes or cancels an operation.
    pub async fn steer(&self, id: &str, change: &str) -> Result<Operation> {
        self.call(self.http.post(self.url(&format!("operations/{id}/{change}"))).timeout(PATIENCE)).await
    }

    /// Waits for the end of an operation.
    pub async fn wait_operation(&self, id: &str, patience: Duration) -> Result<Operation> {
        wait::until(&format!("the end of operation {id}"), patience, || async {
            let operation = self.operation(id).await.map_err(|error| error.to_string())?;
            if operation.state == "done" { Ok(()) } else { Err(format!("{operation:?}")) }
        })
        .await?;
        self.operation(id).await
    }

    /// Changes a setting of the cluster.
    pub async fn set(&self, name: &str, value: &str) -> Result<()> {
        let request = self.http.patch(self.url("settings")).json(&serde_json::json!({ "settings": { name: value } }));
        self.call::<serde_json::Value>(request.timeout(PATIENCE)).await.map(drop)
    }

    /// Lets a node lead nothing for some seconds; 0 ends that.
    pub async fn maintain(&self, name: &str, for_s: u64) -> Result<()> {
        let change = match for_s {
            0 => serde_json::json!({ "state": "active" }),
            for_s => serde_json::json!({ "state": "maintenance", "for_s": for_s }),
        };
        let request = self.http.patch(self.url(&format!("nodes/{name}"))).timeout(PATIENCE);
        self.call::<serde_json::Value>(request.json(&change)).await.map(drop)
    }

    /// `Err` says why a node may not stop.
    pub async fn may_stop(&self, name: &str) -> Result<()> {
        let request = self.http.get(self.url(&format!("nodes/{name}/may-stop"))).timeout(PATIENCE);
        self.call::<serde_json::Value>(request).await.map(drop)
    }

    /// Spreads a log stream of the tenant `default` as early as possible; gives the first entry time, in Unix ms.
    pub async fn spread(&self, stream: &str, slots: u16) -> Result<i64> {
        let request = self.http.post(self.url("spread")).timeout(PATIENCE);
        let body = serde_json::json!({ "stream": stream, "slots": slots });
        Ok(self.call::<Spread>(request.json(&body)).await?.from_unix_ms)
    }

    /// Streams that are spread so far.
    pub async fn spreads(&self) -> Result<Vec<Spread>> {
        #[derive(Deserialize)]
        struct Spreads {
            spreads: Vec<Spread>,
        }
        let all: Spreads = self.call(self.http.get(self.url("spread")).timeout(PATIENCE)).await?;
        Ok(all.spreads)
    }

    /// The cluster that the node belongs to.
    pub async fn cluster_id(&self) -> Result<String> {
        Ok(self.cluster().await?.id)
    }

    /// Name of the node that leads the metadata, if there is one.
    pub async fn metadata_leader(&self) -> Result<Option<String>> {
        Ok(self.cluster().await?.metadata_leader)
    }

    async fn cluster(&self) -> Result<ClusterState> {
        self.call(self.http.get(self.url("cluster")).timeout(PATIENCE)).await
    }

    /// Seals every head; returns once the blocks are durable.
    pub async fn flush(&self) -> Result<Flushed> {
        self.call(self.http.post(self.url("flush")).timeout(FLUSH_PATIENCE)).await
    }

    /// Raises the cluster to the feature level of its release.
    pub async fn finalize_upgrade(&self) -> Result<()> {
        let request = self.http.post(self.url("upgrade/finalize")).timeout(PATIENCE);
        self.call::<serde_json::Value>(request).await.map(drop)
    }

    /// Troubles that the node tells of itself and of the cluster.
    pub async fn notifications(&self) -> Result<Vec<serde_json::Value>> {
        let url = format!("http://{}/api/v1/notifications", self.at);
        let reply: serde_json::Value = self.call(self.http.get(url).timeout(PATIENCE)).await?;
        Ok(reply["data"].as_array().cloned().unwrap_or_default())
    }

    /// `Err` says why the node does not serve.
    pub async fn ready(&self) -> std::result::Result<(), String> {
        let reply = self.http.get(format!("http://{}/ready", self.at)).timeout(PATIENCE).send().await;
        let reply = reply.map_err(|e| format!("{e:?}"))?;
        if reply.status().is_success() { Ok(()) } else { Err(reply.text().await.unwrap_or_default()) }
    }

    fn url(&self, page: &str) -> String {
        format!("http://{}/admin/v1/{page}", self.at)
    }

    async fn call<T: DeserializeOwned>(&self, request: reqwest::RequestBuilder) -> Result<T> {
        let trouble = |reason: String| Error::Request { url: format!("http://{}/admin/v1", self.at), reason };
        let reply = request.send().await.map_err(|e| trouble(format!("{e:?}")))?;
        let status = reply.status();
        let text = reply.text().await.map_err(|e| trouble(format!("{e:?}")))?;
        if !status.is_success() {
            return Err(trouble(format!("{status}: {text}")));
        }
        serde_json::from_str(&text).map_err(|e| trouble(format!("{e} in {text}")))
    }
}

/// `Err` says which shard does not have `voters` voters and a leader.
pub fn replicated(shards: &[Shard], voters: usize) -> std::result::Result<(), String> {
    if shards.is_empty() {
        return Err("no shards".into());
    }
    let short = shards.iter().find(|s| s.leader.is_none() || s.replicas.iter().filter(|r| r.voter).count() < voters);
    match short {
        None => Ok(()),
        Some(s) => Err(format!("shard {}: leader {:?}, replicas {:?}", s.shard, s.leader, s.replicas)),
    }
}

/// `Err` says which replica on `node` lacks entries that its leader had applied at the first call. `goals` remembers these.
///
/// Followers apply an entry after their leader, so under steady writes they never have its newest one.
pub fn caught_up(shards: &[Shard], node: &str, goals: &mut BTreeMap<u32, u64>) -> std::result::Result<(), String> {
    for shard in shards.iter().filter(|shard| shard.leader.is_some()) {
        goals.entry(shard.shard).or_insert(shard.applied.unwrap_or(0));
    }
    for shard in shards {
        let Some(own) = shard.replicas.iter().find(|r| r.node == node) else { continue };
        let (id, reached, goal) = (shard.shard, own.matched, goals.get(&shard.shard).copied());
        if shard.leader.is_none() || reached < goal {
            return Err(format!("shard {id}: {node} is at {reached:?} of {goal:?}, leader {:?}", shard.leader));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(leader: Option<&str>, replicas: &[(&str, bool, Option<u64>)]) -> Shard {
        let replica = |r: &(&str, bool, Option<u64>)| Replica { node: r.0.into(), voter: r.1, matched: r.2 };
        Shard {
            shard: 0,
            leader: leader.map(Into::into),
            replicas: replicas.iter().map(replica).collect(),
            last_log: Some(9),
            applied: Some(9),
            blocks_count: None,
        }
    }

    #[test]
    fn a_shard_is_replicated_with_a_leader_and_all_voters() {
        let all = [("a", true, Some(9)), ("b", true, Some(9)), ("c", true, Some(8))];
        assert!(replicated(&[], 1).is_err());
        assert!(replicated(&[shard(Some("a"), &all)], 3).is_ok());
        assert!(replicated(&[shard(None, &all)], 3).is_err());
        let learner = [("a", true, None), ("b", true, None), ("c", false, None)];
        assert!(replicated(&[shard(Some("a"), &all), shard(Some("a"), &learner)], 3).is_err());
    }

    #[test]
    fn a_node_has_caught_up_when_it_is_as_far_as_every_leader() {
        let all = [("a", true, Some(9)), ("b", true, Some(8)), ("c", true, None)];
        let caught_up = |shards: &[Shard], node: &str| caught_up(shards, node, &mut BTreeMap::new());
        assert!(caught_up(&[shard(Some("a"), &all)], "a").is_ok());
        assert!(caught_up(&[shard(Some("a"), &all)], "b").is_err());
        assert!(caught_up(&[shard(Some("a"), &all)], "c").is_err());
        assert!(caught_up(&[shard(Some("a"), &all)], "d").is_ok(), "it has no replica");
        assert!(caught_up(&[shard(None, &all)], "a").is_err());
    }

    #[test]
    fn a_node_catches_up_while_writes_go_on() {
        let at =
            |follower, leader| [Shard { applied: Some(leader), ..shard(Some("a"), &[("b", true, Some(follower))]) }];
        let mut goals = BTreeMap::new();
        assert!(caught_up(&at(2, 9), "b", &mut goals).is_err());
        assert!(caught_up(&at(8, 12), "b", &mut goals).is_err());
        assert!(caught_up(&at(9, 15), "b", &mut goals).is_ok());
    }
}
