//! A test's handle of one running node.
use std::ops::Deref;
use std::sync::Arc;

use tokio::task::JoinHandle;
use trine_actors::{Cluster, ClusterConfig};
use trine_chaos_tests::nemesis::checker::Broken;
use trine_raft::Bugs;

use super::{BOOTING, Machine, Network};

/// A running node. Dropping it kills the node, and fails the test if the node has failures that the test has not taken.
pub(crate) struct Process {
    cluster: Cluster,
    machine: Arc<Machine>,
}

impl Process {
    /// Starts a node, with a known bug if `bug` names one. The node is not ready yet.
    pub(crate) async fn start(network: &Network, config: &ClusterConfig, bug: Option<&str>) -> Self {
        let machine = Arc::new(Machine::new(network.clone(), config, Bugs::named(bug)));
        BOOTING.with_borrow_mut(|booting| booting.push(machine.clone()));
        let (runtime, _) = machine.booted.wait().await;
        let cluster = runtime.spawn(Cluster::start_on(config.clone(), machine.clone())).await.unwrap().unwrap();
        let process = Self { cluster, machine };
        process.spawn(|node| async move { panic!("the node does not start: {:?}", node.failed().await) });
        process
    }

    /// Runs a request inside the node, so that it waits during a pause and ends with a kill.
    pub(crate) fn spawn<F>(&self, request: impl FnOnce(Cluster) -> F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.machine.booted.get().unwrap().0.spawn(request(self.cluster.clone()))
    }

    /// Stops or continues all tasks, like SIGSTOP and SIGCONT.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.machine.state().is_paused = is_paused;
    }

    /// Stops or continues the syncs of the write-ahead log.
    pub(crate) fn set_disk_stalled(&self, is_stalled: bool) {
        self.machine.state().is_disk_stalled = is_stalled;
    }

    /// Sets the wall clock ahead, or behind if negative. Only requests that run inside the node see that clock.
    pub(crate) fn set_clock_error_ms(&self, error_ms: i64) {
        self.machine.state().clock_error_ms = error_ms;
    }

    /// Returns the node's known bugs and holds.
    pub(crate) fn bugs(&self) -> Bugs {
        self.machine.bugs.clone()
    }

    /// Takes the node's panics and its exit.
    pub(crate) fn take_failures(&self) -> Vec<Broken> {
        std::mem::take(&mut self.machine.state().failures)
    }
}

impl Deref for Process {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.machine.state().is_off = true;
        let failures = self.take_failures();
        assert!(failures.is_empty() || std::thread::panicking(), "{}: {failures:?}", self.machine.name);
    }
}
