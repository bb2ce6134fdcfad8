//! Clusters of nodes in virtual time, with one series that can be written and asked for.
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::FutureExt;
use tempfile::TempDir;
use trine_actors::meta::META_SHARD;
use trine_actors::rpc::proto::ScrubReply;
use trine_actors::{Cluster, ClusterConfig, Retention, RulerConfig, WriteError};
use trine_query::promql::{InstantQuery, LOOKBACK_MS_DEFAULT, Value, instant};
use trine_store::model::Labels;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::part::MetricsPartBuilder;
use trine_store::shard::CompactionPolicy;
use trine_test_kit::{memory_dir, seed};

pub(crate) use crate::virtual_time::TENANT;
use crate::virtual_time::{Network, Process, configs, query_context};

pub(crate) const TIME_MS: i64 = 1_700_000_000_000;
const SHARDS: u32 = 2;
/// Replicas of a shard once there are as many nodes.
const COPIES: usize = 3;
/// Virtual time in which a condition must come true.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Some nodes and their directory.
pub(crate) struct Nodes {
    pub(crate) nodes: Vec<Process>,
    pub(crate) configs: Vec<ClusterConfig>,
    pub(crate) network: Network,
    _dir: TempDir,
}

impl Nodes {
    /// Starts `count` nodes and waits until each is ready and has all its replicas.
    pub(crate) async fn start(count: usize) -> Self {
        // Blocks stay as they were sealed.
        Self::start_with(count, CompactionPolicy { windows_ms: Vec::new(), ..CompactionPolicy::default() }).await
    }

    /// The same with compaction.
    pub(crate) async fn start_with(count: usize, compaction: CompactionPolicy) -> Self {
        Self::start_keeping(count, compaction, Retention::default()).await
    }

    /// The same where facts go after some time.
    pub(crate) async fn start_keeping(count: usize, compaction: CompactionPolicy, retention: Retention) -> Self {
        Self::start_release(count, compaction, retention, "test").await
    }

    /// The same with the version that nodes announce. It names the feature level.
    pub(crate) async fn start_release(
        count: usize,
        compaction: CompactionPolicy,
        retention: Retention,
        version: &str,
    ) -> Self {
        Self::start_ruling(count, compaction, retention, version, RulerConfig::default()).await
    }

    /// The same with rules.
    pub(crate) async fn start_ruling(
        count: usize,
        compaction: CompactionPolicy,
        retention: Retention,
        version: &str,
        ruler: RulerConfig,
    ) -> Self {
        let change = |config: &mut ClusterConfig| {
            config.compaction = compaction.clone();
            config.retention = retention.clone();
            config.ruler = ruler.clone();
            config.version = version.into();
        };
        Self::start_changed(count, SHARDS, &change, None).await
    }

    /// The same with any settings, and with a known bug in the first node.
    pub(crate) async fn start_changed(
        count: usize,
        shards: u32,
        change: &dyn Fn(&mut ClusterConfig),
        mut bug: Option<&str>,
    ) -> Self {
        let dir = memory_dir();
        let network = Network::new(seed());
        let mut configs = configs(dir.path(), count, shards);
        let mut nodes = Vec::new();
        for config in &mut configs {
            change(config);
            nodes.push(Process::start(&network, config, bug.take()).await);
        }
        let nodes = Self { nodes, configs, network, _dir: dir };
        let is_whole = |node: &Cluster| {
            let replicas = node.own_status().replicas;
            let whole_count = replicas.iter().filter(|r| r.voters.len() >= count.min(COPIES)).count();
            // Each one of more nodes has only some of the shards.
            let expected_count = if count > COPIES { replicas.len() } else { shards as usize + 1 };
            node.ready().is_ok() && whole_count == expected_count
        };
        trine_test_kit::until("every node has all its replicas", PATIENCE, || async {
            let lacking = nodes.nodes.iter().find(|node| !is_whole(node));
            lacking.map_or(Ok(()), |node| Err(format!("{:?}, {:#?}", node.ready(), node.own_status())))
        })
        .await;
        nodes
    }

    /// Shards that a node leads, the metadata group left out.
    pub(crate) fn led(&self, node: usize) -> usize {
        self.nodes[node].own_status().replicas.iter().filter(|r| r.leads && r.shard != META_SHARD).count()
    }

    /// Waits until every shard has a leader, and the balancer has no reason to move one.
    pub(crate) async fn wait_even_leaders(&self) {
        until("the leaders are even", || async {
            let led: Vec<usize> = (0..self.nodes.len()).map(|node| self.led(node)).collect();
            let shards = self.configs[0].shards_count as usize;
            let share = shards.div_ceil(led.len());
            led.iter().sum::<usize>() == shards && led.iter().all(|count| *count <= share)
        })
        .await;
    }

    pub(crate) fn data_dir(&self, node: usize) -> &Path {
        &self.configs[node].data_dir
    }

    /// Stops a node and starts it again on the same directory, after `between`.
    pub(crate) async fn restart(&mut self, node: usize, between: impl FnOnce(&Path)) {
        self.nodes.remove(node).stop().await;
        between(&self.configs[node].data_dir);
        self.nodes.insert(node, Process::start(&self.network, &self.configs[node], None).await);
        let is_ready = || async { self.nodes[node].ready().map_err(|reason| reason.to_string()) };
        trine_test_kit::until("the node is ready again", PATIENCE, is_ready).await;
    }

    /// Stops a node for good; those behind it move up.
    pub(crate) async fn stop_one(&mut self, node: usize) {
        self.configs.remove(node);
        self.nodes.remove(node).stop().await;
    }

    /// Ends a node as a crash does: nothing is handed over, and no other node hears of it. Those behind it move up.
    pub(crate) fn kill_one(&mut self, node: usize) {
        self.configs.remove(node);
        drop(self.nodes.remove(node));
    }

    pub(crate) async fn stop(self) {
        for node in self.nodes {
            node.stop().await;
        }
    }

    /// Writes `count` series with one sample each and seals them.
    pub(crate) async fn write(&self, name: &str, count: usize) {
        for n in 0..count {
            self.write_one(name, n).await;
        }
        let flushed = self.nodes[0].flush().await;
        assert!(flushed.errors.is_empty(), "{:?}", flushed.errors);
        for node in 0..self.nodes.len() {
            until("every replica has sealed", || async {
                self.blocks(node).iter().filter(|p| p.to_string_lossy().contains("metrics")).count() >= SHARDS as usize
            })
            .await;
        }
    }

    /// Writes one series with one sample.
    pub(crate) async fn write_one(&self, name: &str, n: usize) {
        self.try_write_one(name, n).await.unwrap();
    }

    pub(crate) async fn try_write_one(&self, name: &str, n: usize) -> Result<(), WriteError> {
        self.write_at(name, n, TIME_MS).await
    }

    /// Writes one series with one sample at a time.
    pub(crate) async fn write_at(&self, name: &str, n: usize, time_ms: i64) -> Result<(), WriteError> {
        let key = Labels::from_pairs([("__name__", name), ("n", &n.to_string())]).unwrap();
        let hash = key_hash(TENANT, key.as_bytes());
        let mut part = MetricsPartBuilder::new(TENANT);
        let series = part.series(hash, key.as_bytes());
        part.floats(series, [(time_ms, 1f64.to_bits())].into_iter());
        let shard = self.nodes[0].shard_of(slot_of_hash(hash));
        self.nodes[0].write(vec![(shard, part.finish().into())]).await.map(drop)
    }

    /// How many series a node sees, and the warnings of the answer.
    pub(crate) async fn ask(&self, node: usize, name: &str) -> (usize, Vec<String>) {
        self.ask_at(node, name, TIME_MS).await
    }

    /// The same at another time.
    pub(crate) async fn ask_at(&self, node: usize, name: &str, time_ms: i64) -> (usize, Vec<String>) {
        let ctx = query_context(Duration::from_secs(20));
        let query = InstantQuery { query: name.into(), time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
        let answer = instant(&self.nodes[node].scatter(), &ctx, &query).await.unwrap();
        let Value::Vector(samples) = answer.value else { panic!("a selector gives a vector") };
        (samples.len(), answer.warnings)
    }

    /// Scrubs a node and waits for the end of it.
    pub(crate) async fn scrub(&self, node: usize) -> ScrubReply {
        let runs = self.nodes[node].scrub_here(true).runs;
        until("the scrub has ended", || async { self.nodes[node].scrub_here(false).runs > runs }).await;
        self.nodes[node].scrub_here(false)
    }

    /// Block files of a node, in order.
    pub(crate) fn blocks(&self, node: usize) -> Vec<PathBuf> {
        blocks(self.data_dir(node))
    }
}

/// Block files below a data directory, in order.
pub(crate) fn blocks(data_dir: &Path) -> Vec<PathBuf> {
    let Ok(shards) = std::fs::read_dir(data_dir.join("shards")) else { return Vec::new() };
    let dirs = shards.flatten().filter_map(|shard| std::fs::read_dir(shard.path().join("blocks")).ok());
    let mut files: Vec<PathBuf> = dirs.flat_map(|dir| dir.flatten().map(|f| f.path())).collect();
    files.retain(|f| f.extension().is_some_and(|e| e == "trnb"));
    files.sort();
    files
}

/// Flips bits in the middle of a file, behind the back of whoever has it open.
pub(crate) fn corrupt(path: &Path) {
    use std::os::unix::fs::FileExt;
    let file = std::fs::OpenOptions::new().read(true).write(true).open(path).unwrap();
    let len = file.metadata().unwrap().len();
    let mut bytes = vec![0; len as usize / 2];
    file.read_exact_at(&mut bytes, 16).unwrap();
    bytes.iter_mut().for_each(|b| *b ^= 0x55);
    file.write_all_at(&bytes, 16).unwrap();
}

/// Waits for a condition.
pub(crate) async fn until<F: Future<Output = bool>>(what: &str, mut is_so: impl FnMut() -> F) {
    trine_test_kit::until(what, PATIENCE, || is_so().map(|is| if is { Ok(()) } else { Err("not so".to_owned()) }))
        .await;
}
