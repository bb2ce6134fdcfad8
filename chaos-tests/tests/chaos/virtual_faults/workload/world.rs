//! A cluster as the operations see it: requests with retries, waits, the true time and the journal.
//!
//! A function of the workload returns `None` once a violation is noted.
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};
use trine_actors::Cluster;
use trine_actors::cluster::{Wish, WishOptions};
use trine_actors::meta::{MetaState, Operation, OperationState, SettingsChange};
use trine_actors::shard::directory;
use trine_raft::Bugs;
use trine_store::shard::{Manifest, read_manifest};

use super::features::{Feature, Features};
use super::journal::{Journal, Wrong};
use crate::virtual_faults::scenario::until_ready;
use crate::virtual_faults::stage::Stage;

/// Time between two looks at a condition that costs more than a look at the metadata.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// Time after a fault in which the rest of a failed request arrives.
const AFTERMATH: Duration = Duration::from_millis(500);

pub(crate) struct World {
    pub(super) stage: Stage,
    pub(super) features: Features,
    pub(super) journal: Journal,
    pub(super) is_faulty: Cell<bool>,
    /// Chooses nodes. Its draws depend on the timing, so it must choose no operation.
    rng: RefCell<StdRng>,
    /// One moment by the nodes' wall clock, in Unix ms, and by the test's clock.
    started: Cell<(i64, Instant)>,
}

/// An error with all its sources.
pub(super) fn text(error: impl std::fmt::Debug) -> String {
    format!("{error:?}")
}

impl World {
    pub(super) fn new(mut stage: Stage, seed: u64, features: Features, journal: Journal) -> Self {
        // A removal begins at a tick of the compactor.
        stage.quirk = "hasty-compactor";
        // The tier pauses for half a minute after a failure.
        stage.timeout = Duration::from_secs(120);
        let rng = RefCell::new(StdRng::seed_from_u64(seed));
        Self { stage, features, journal, is_faulty: Cell::new(false), rng, started: Cell::new((0, Instant::now())) }
    }

    pub(super) async fn start(&self) -> Option<()> {
        self.heal().await?;
        self.on_all("the cluster has settings", |node| need(node.meta().settings.is_some(), "it has none")).await?;
        self.started.set((self.stage.node(0).unwrap().trusted_ms() as i64, Instant::now()));
        Some(())
    }

    /// Ends all faults, and waits for the nodes.
    pub(super) async fn heal(&self) -> Option<()> {
        self.stage.heal().await;
        self.is_faulty.set(false);
        until_ready(&self.stage).await
    }

    pub(super) fn kill_all(&self) {
        (0..self.stage.configs.len()).for_each(|node| self.stage.kill(node));
    }

    /// Ends the nodes, and moves their failures into the journal.
    pub(super) fn end(&self) {
        self.kill_all();
        let failures = self.stage.violations().into_iter().map(|violation| (Wrong::Failure, violation.to_string()));
        self.journal.record().violations.extend(failures);
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.features.has(feature)
    }

    pub(super) fn start_ms(&self) -> i64 {
        self.started.get().0
    }

    /// The true time in Unix ms, whatever the nodes' clocks show.
    pub(super) fn now_ms(&self) -> i64 {
        self.start_ms() + self.started.get().1.elapsed().as_millis() as i64
    }

    /// The metadata of the first node, which must run.
    pub(super) fn meta(&self) -> Arc<MetaState> {
        self.stage.node(0).unwrap().meta()
    }

    /// The holds of each node. All nodes must run.
    pub(super) fn holds(&self) -> Vec<Bugs> {
        (0..self.stage.configs.len()).map(|node| self.stage.node(node).unwrap().bugs()).collect()
    }

    pub(super) fn tell(&self, step: &str) {
        self.journal.record().history.push(format!("{:9.3} {step}", self.stage.history.now().as_secs_f64()));
    }

    pub(super) fn count(&self, what: &str, count: usize) {
        *self.journal.record().counts.entry(what.to_owned()).or_default() += count;
    }

    /// Notes a violation unless the condition holds.
    pub(super) fn demand(&self, holds: bool, wrong: Wrong, what: &str) -> Option<()> {
        if !holds {
            self.tell(&format!("{wrong:?}: {what}"));
            self.journal.record().violations.push((wrong, what.to_owned()));
        }
        holds.then_some(())
    }

    pub(super) fn any_node(&self) -> usize {
        let serves = |node: &usize| self.stage.node(*node).is_some_and(|node| node.serving().is_ok());
        let serving: Vec<usize> = (0..self.stage.configs.len()).filter(serves).collect();
        serving.choose(&mut *self.rng.borrow_mut()).copied().unwrap_or(0)
    }

    /// Sends a request to any nodes until it succeeds.
    pub(super) async fn request<T: Send + 'static, F>(
        &self,
        what: &str,
        request: impl FnOnce(Cluster) -> F + Clone,
    ) -> Option<T>
    where
        F: Future<Output = Result<T, String>> + Send + 'static,
    {
        let failures = Cell::new(0_u32);
        let try_once = async || {
            let node = self.any_node();
            self.count("requests during a fault", usize::from(self.is_faulty.get()));
            let answer = self.stage.ask(node, request.clone()).await;
            if let Err(error) = &answer {
                failures.set(failures.get() + 1);
                if failures.get().is_power_of_two() {
                    self.tell(&format!("  node-{} fails at try {} of `{what}`: {error}", node + 1, failures.get()));
                }
                // A failed request may be stuck in the fault. It must not overtake the client's next operation.
                while self.is_faulty.get() {
                    sleep(PAUSE / 4).await;
                }
                sleep(AFTERMATH).await;
            }
            answer
        };
        Box::pin(self.stage.until(what, try_once)).await
    }

    /// Waits until all nodes serve and pass a test. The test runs outside the nodes, so it must not read their clocks.
    pub(super) async fn on_all(&self, what: &str, test: impl Fn(&Cluster) -> Result<(), String>) -> Option<()> {
        // A node that has just started has empty metadata, which passes each test of all shards or all requests.
        let test = |node: &Cluster| node.serving().map_err(text).and_then(|()| test(node));
        let passes = |node: usize| {
            let result = self.stage.node(node).map_or_else(|| Err("down".to_owned()), |process| test(&process));
            result.map_err(|reason| format!("node-{}: {reason}", node + 1))
        };
        let look = async || {
            let result = (0..self.stage.configs.len()).try_for_each(passes);
            if result.is_err() {
                sleep(PAUSE / 2).await;
            }
            result
        };
        Box::pin(self.stage.until(what, look)).await
    }

    pub(super) async fn set(&self, tenant: Option<&str>, values: &[(&str, &str)]) -> Option<()> {
        let change = SettingsChange::parse(tenant, values.iter().copied()).unwrap();
        let set = move |node: Cluster| async move { node.change_settings(change).await.map(drop).map_err(text) };
        self.request("change settings", set).await
    }

    /// Starts an operation of the cluster. Each try plans anew, because the balancer moves replicas, too.
    pub(super) async fn begin(
        &self,
        plan: impl FnOnce(&MetaState) -> Option<Wish> + Clone + Send + 'static,
    ) -> Option<String> {
        let id = format!("test-{:x}", self.rng.borrow_mut().random::<u32>());
        let start = move |node: Cluster| async move {
            // An earlier try may have started it without an answer.
            if node.meta().balance.find(&id).is_some() {
                return Ok((id, Vec::new()));
            }
            let Some(wish) = plan(&node.meta()) else { return Err("no such operation is possible".to_owned()) };
            let options = WishOptions { id: Some(id.clone()), ..WishOptions::default() };
            node.start_operation(&wish, &options).await.map(|view| (id, view.deletions.warnings)).map_err(text)
        };
        let (id, warnings): (String, Vec<String>) = self.request("start an operation", start).await?;
        warnings.iter().for_each(|warning| self.tell(warning));
        Some(id)
    }

    /// Waits for the end of an operation, which must succeed.
    pub(super) async fn finish(&self, id: &str) -> Option<Operation> {
        let last = RefCell::new(None);
        let has_ended = |node: &Cluster| {
            let found: Option<Operation> = node.meta().balance.find(id).cloned();
            last.replace(found.clone());
            need(found.as_ref().is_some_and(|operation| !operation.state.is_open()), &found)
        };
        self.on_all("an operation ends", has_ended).await?;
        let operation: Operation = last.into_inner().unwrap();
        self.demand(operation.state == OperationState::Done, Wrong::Failure, &text(&operation))?;
        Some(operation)
    }
}

/// The manifest on a node's disk, which is empty before the first seal. `None` without a replica of the shard.
pub(super) fn manifest_of(node: &Cluster, shard: u32) -> Option<Manifest> {
    let replica = node.meta().shards.get(&shard)?.replicas.iter().find(|held| held.node == node.node_id())?.replica;
    Some(read_manifest(&directory(&node.config().data_dir, shard, replica)).ok().flatten().unwrap_or_default())
}

/// The result of a look at a condition. `seen` is for the report of a stall.
pub(super) fn need(holds: bool, seen: impl std::fmt::Debug) -> Result<(), String> {
    if holds { Ok(()) } else { Err(text(seen)) }
}
