//! The cluster of one run, and the violations that it has shown.
use std::cell::{Cell, Ref, RefCell};
use std::time::Duration;

use tempfile::TempDir;
use trine_actors::shard::BlockOrigin;
use trine_actors::{Cluster, ClusterConfig};
use trine_chaos_tests::nemesis::checker::{Broken, Violation, check};
use trine_chaos_tests::nemesis::history::History;
use trine_test_kit::{TimedOut, memory_dir, try_until};

use crate::virtual_time::{Network, Process, configs};

/// One more than a shard has replicas, so that a replica can move.
pub(super) const NODES: usize = 4;
const SHARDS: u32 = 2;
/// Virtual time in which a cluster without faults must make progress.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Stage {
    pub(super) network: Network,
    pub(super) configs: Vec<ClusterConfig>,
    pub(super) history: History,
    bug: Option<&'static str>,
    /// A name for `Bugs` that breaks no promise.
    pub(super) quirk: &'static str,
    /// Whether the nodes may report missing blocks, as during a restore.
    pub(super) may_heal: bool,
    pub(super) timeout: Duration,
    nodes: [RefCell<Option<Process>>; NODES],
    /// Violations that the history does not show.
    noted: RefCell<Vec<Violation>>,
    /// Whether some follower has taken a block of its leader.
    pub(super) has_fetched: Cell<bool>,
    pub(super) dir: TempDir,
}

impl Stage {
    /// Makes a cluster whose nodes are all down.
    pub(super) fn new(seed: u64, bug: Option<&'static str>) -> Self {
        let dir = memory_dir();
        let mut configs = configs(dir.path(), NODES, SHARDS);
        for config in &mut configs {
            // Seals purge the log, so that new replicas need snapshots.
            config.head_age_ms_max = 8_000;
            config.stop_grace_ms = 10_000;
            // A zone for each node compresses the connections, and lets a replica move to any node.
            config.zone = config.node_name.clone();
        }
        Self {
            network: Network::new(seed),
            configs,
            history: History::default(),
            bug,
            quirk: "",
            may_heal: false,
            timeout: TIMEOUT,
            nodes: Default::default(),
            noted: RefCell::default(),
            has_fetched: Cell::new(false),
            dir,
        }
    }

    /// Returns a node, unless it is down.
    pub(super) fn node(&self, node: usize) -> Option<Ref<'_, Process>> {
        Ref::filter_map(self.nodes[node].borrow(), Option::as_ref).ok()
    }

    /// Runs a request inside a node that takes requests.
    pub(super) async fn ask<T: Send + 'static, F>(
        &self,
        node: usize,
        request: impl FnOnce(Cluster) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<T, String>> + Send + 'static,
    {
        let running = self.node(node).filter(|node| node.serving().is_ok()).map(|node| node.spawn(request));
        running.ok_or("the node takes no requests")?.await.map_err(|_| "the node has ended")?
    }

    pub(super) fn kill(&self, node: usize) {
        self.note_failures(node);
        self.nodes[node].take();
    }

    /// Ends all faults, and starts the nodes that are down.
    pub(super) async fn heal(&self) {
        self.network.heal();
        let bugs = format!("{},{}", self.quirk, self.bug.unwrap_or_default());
        for (node, config) in self.nodes.iter().zip(&self.configs) {
            if let Some(process) = &*node.borrow() {
                process.set_paused(false);
                process.set_disk_stalled(false);
                process.set_clock_error_ms(0);
                continue;
            }
            node.replace(Some(Process::start(&self.network, config, Some(bugs.as_str())).await));
        }
    }

    /// Waits for a condition. A node's failure ends the wait, because the run is lost then.
    pub(super) async fn until<T>(&self, what: &str, probe: impl AsyncFn() -> Result<T, String>) -> Option<T> {
        let outcome = try_until(what, self.timeout, || async {
            (0..NODES).for_each(|node| self.note_failures(node));
            if !self.noted.borrow().is_empty() {
                return Ok(None);
            }
            tokio::time::timeout(self.timeout, probe()).await.map_err(|_| "no answer".to_owned())?.map(Some)
        });
        let stalled = |error: &TimedOut| self.note(None, Broken::Stalled { what: error.to_string() });
        outcome.await.inspect_err(stalled).ok()?
    }

    /// Prints a step of the run between the log lines of the nodes.
    pub(super) fn tell(&self, step: &str) {
        println!("{:9.3} == {step}", self.history.now().as_secs_f64());
    }

    /// Returns all violations so far.
    pub(super) fn violations(&self) -> Vec<Violation> {
        [check(&self.history.events().unwrap()), self.noted.borrow().clone()].concat()
    }

    fn note_failures(&self, node: usize) {
        let Some(process) = self.node(node) else { return };
        self.has_fetched.set(self.has_fetched.get() || process.new_blocks(BlockOrigin::Fetched) > 0);
        // A known bug may let replicas differ, and must go on to its own violation.
        if self.bug.is_none() && process.new_blocks(BlockOrigin::Refused) > 0 {
            self.note(
                Some(node),
                Broken::Damaged { what: "the leader's block differs from this replica's rows".into() },
            );
        }
        let records = if self.may_heal { Vec::new() } else { process.healing().records() };
        let damage = records.into_iter().map(|record| Broken::Damaged { what: format!("{record:?}") });
        let books =
            (process.unbalanced_rows() > 0).then(|| Broken::Books { what: "a manifest does not balance".into() });
        process.take_failures().into_iter().chain(damage).chain(books).for_each(|broken| self.note(Some(node), broken));
    }

    fn note(&self, node: Option<usize>, broken: Broken) {
        let now = self.history.now();
        self.noted.borrow_mut().push(Violation { begun: now, ended: now, node, broken });
    }
}
