//! The threads that shard actors live on: one arbiter a core, under an actix system in a thread of its own.
use std::sync::Arc;

use actix::{Arbiter, ArbiterHandle, System};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Running arbiters. Dropping it leaves them running: call [`Self::stop`].
#[derive(Clone, Debug)]
pub struct Arbiters {
    system: System,
    handles: Arc<Vec<ArbiterHandle>>,
}

/// The runtime of an arbiter. Its blocking threads run the queries of deletions.
fn runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().thread_stack_size(trine_query::depth::STACK_BYTES);
    builder.build().expect("the runtime of an arbiter starts")
}

impl Arbiters {
    /// Starts `count` arbiters. Blocks the caller for the few milliseconds that it takes.
    pub fn start(count: usize) -> std::io::Result<Self> {
        let (tx, started) = std::sync::mpsc::channel();
        std::thread::Builder::new().name("trine-actors".into()).spawn(move || {
            let runner = System::new();
            let system = System::current();
            // An arbiter belongs to the system of the thread that starts it.
            let handles = runner
                .block_on(async { (0..count.max(1)).map(|_| Arbiter::with_tokio_rt(runtime).handle()).collect() });
            if tx.send(Self { system, handles: Arc::new(handles) }).is_ok()
                && let Err(error) = runner.run()
            {
                tracing::warn!(%error, "the actor system ended with an error");
            }
        })?;
        started.recv().map_err(|_| std::io::Error::other("the actor system did not start"))
    }

    /// Uses the thread of a system that runs already.
    #[cfg(debug_assertions)]
    pub(crate) fn within(system: System) -> Self {
        Self { handles: Arc::new(vec![system.arbiter().clone()]), system }
    }

    /// The arbiter for a shard.
    pub fn of(&self, shard: u32) -> &ArbiterHandle {
        &self.handles[shard as usize % self.handles.len()]
    }

    /// The runtime of each arbiter that runs.
    pub(crate) async fn runtimes(&self) -> Vec<Handle> {
        let mut runtimes = Vec::new();
        for arbiter in self.handles.iter() {
            let (sender, runtime) = oneshot::channel();
            arbiter.spawn_fn(move || drop(sender.send(Handle::current())));
            runtimes.extend(runtime.await);
        }
        runtimes
    }

    /// Stops all arbiters.
    pub fn stop(&self) {
        self.system.stop();
    }
}
