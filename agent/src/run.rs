//! A running agent: start, reload and stop.
//!
//! The start opens the state folder, the server, the outboxes and then the sources. The stop is its mirror.
mod lanes;
mod own;
mod sources;
mod state_dir;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tracing::{error, info};
use trine_store::error_chain;

use self::lanes::Lanes;
pub use self::own::METRICS;
use self::own::Own;
use self::sources::Sources;
use crate::config::Plan;
use crate::error::Error;
use crate::outbox::Outbox;
use crate::server::{self, Pages, Reloaded};
use crate::status::StatusBoard;
use crate::targets::Pods;

/// Time for the last requests at a stop. Docker ends a process 10 s after SIGTERM.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// Asks for a reload, and gets its outcome.
pub type Reloads = mpsc::Sender<oneshot::Sender<Reloaded>>;

/// An agent whose sources read and whose outboxes send. End it by [`Agent::run`] or [`Agent::stop`].
pub struct Agent {
    plan: Plan,
    board: StatusBoard,
    own: Arc<Own>,
    is_ready: Arc<AtomicBool>,
    address: Option<SocketAddr>,
    server: JoinSet<()>,
    reloads: Reloads,
    asked: mpsc::Receiver<oneshot::Sender<Reloaded>>,
    /// It outlives reloads, so OTLP never lacks the attributes of a known pod.
    pods: Pods,
    sources: Sources,
    lanes: Lanes,
}

impl Agent {
    /// Starts all parts. After an error, nothing runs.
    pub async fn start(plan: Plan) -> Result<Self, Error> {
        plan.require_client()?;
        let board = StatusBoard::default();
        let own = Own::new(plan.budget.bytes, &board);
        let (reloads, asked) = mpsc::channel(1);
        let has_otlp = plan.options.otlp_grpc.or(plan.options.otlp_http).is_some();
        let mut agent = Self {
            lanes: Lanes::lock(&plan.state_dir)?,
            pods: if has_otlp && plan.has_kubernetes { Pods::start(&plan.host, &board) } else { Pods::default() },
            plan: plan.clone(),
            board,
            own,
            is_ready: Arc::default(),
            address: None,
            server: JoinSet::new(),
            reloads,
            asked,
            sources: Sources::default(),
        };
        // The server comes first, so a probe gets an answer while a large outbox is read.
        agent.serve().await?;
        if let Err(error) = agent.put_in_force(plan).await {
            agent.end(Duration::ZERO).await;
            return Err(error);
        }
        agent.is_ready.store(true, Ordering::Relaxed);
        let Plan { state_dir, clients, jobs, budget, host, .. } = &agent.plan;
        info!(
            node = host.node_name,
            listen = agent.address.map(tracing::field::display),
            state_dir = %state_dir.display(),
            clients = clients.len(),
            jobs = jobs.len(),
            memory_mib = budget.bytes >> 20,
            "the agent is ready"
        );
        Ok(agent)
    }

    /// Address of the server, with the port that was opened.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    pub fn board(&self) -> &StatusBoard {
        &self.board
    }

    pub fn outboxes(&self) -> Vec<Outbox> {
        self.lanes.outboxes()
    }

    /// The way to ask [`Agent::run`] for a reload.
    pub fn reloads(&self) -> Reloads {
        self.reloads.clone()
    }

    /// Carries reloads out until `stop` ends, and then stops. It fails if neither the new plan nor the old one starts.
    pub async fn run(mut self, stop: impl Future<Output = ()>) -> Result<(), Error> {
        let mut stop = std::pin::pin!(stop);
        let result = loop {
            tokio::select! {
                biased;
                () = &mut stop => break Ok(()),
                Some(answer) = self.asked.recv() => match self.reload().await {
                    // A signal waits for no answer.
                    Ok(outcome) => drop(answer.send(outcome)),
                    Err(error) => break Err(error),
                },
            }
        };
        self.stop().await;
        result
    }

    /// Hands over what the sources hold, and sends for a few seconds. The rest stays in the outboxes.
    pub async fn stop(self) {
        info!("the agent is stopping");
        self.end(STOP_GRACE).await;
    }

    async fn end(mut self, grace: Duration) {
        self.is_ready.store(false, Ordering::Relaxed);
        self.sources.stop().await;
        self.lanes.stop(grace).await;
        self.server.shutdown().await;
    }

    async fn serve(&mut self) -> Result<(), Error> {
        let config = &self.plan.server;
        let Some(address) = &config.address else { return Ok(()) };
        let (listener, address) = address.listen_tcp().await.map_err(Error::Listen)?;
        let pages = Pages {
            board: self.board.clone(),
            prefix: config.prefix.clone(),
            is_ready: self.is_ready.clone(),
            reloads: config.allows_reload.then(|| self.reloads()),
        };
        self.server.spawn(server::serve(listener, pages));
        self.address = Some(address);
        Ok(())
    }

    /// Replaces the running sources and outboxes by those of a plan. After an error, only some of them run.
    async fn put_in_force(&mut self, plan: Plan) -> Result<(), Error> {
        self.sources.stop().await;
        let former = self.lanes.follow(&plan, &self.board).await?;
        self.sources.start(&plan, &self.lanes.outboxes(), &self.pods, &self.board).await?;
        self.own.set_notices([plan.notices.clone(), former].concat());
        self.plan = plan;
        Ok(())
    }

    async fn reload(&mut self) -> Result<Reloaded, Error> {
        let plan = self.next_plan();
        let checked = async {
            let plan = plan?;
            Sources::check(&plan).await.map(|()| plan)
        };
        let refusal = match checked.await {
            Err(error) => Some(error),
            Ok(plan) => match self.put_in_force(plan).await {
                Ok(()) => None,
                // A port of the new plan may be taken, which only a try can show.
                Err(error) => {
                    let restored = self.put_in_force(self.plan.clone()).await;
                    restored
                        .inspect_err(|_| error!(error = error_chain(&error), "the new configuration did not start"))?;
                    Some(error)
                }
            },
        };
        let refusal = refusal.map(|error| error_chain(&error));
        match &refusal {
            Some(error) => error!(error, "the reload failed, and the former configuration stays in force"),
            None => info!("reloaded the configuration"),
        }
        self.own.count_reload(refusal.clone());
        Ok(refusal.map_or(Reloaded::Done, Reloaded::Refused))
    }

    /// Reads the files again. The settings of the process itself stay as they are.
    fn next_plan(&self) -> Result<Plan, Error> {
        let mut plan = Plan::load(&self.plan.options)?;
        plan.require_client()?;
        if plan.server != self.plan.server || plan.state_dir != self.plan.state_dir {
            plan.notices.push("the changes of `server` and `positions` take effect at the next start".to_owned());
            plan.server.clone_from(&self.plan.server);
            plan.state_dir.clone_from(&self.plan.state_dir);
        }
        plan.budget = self.plan.budget;
        Ok(plan)
    }
}

impl std::fmt::Debug for Agent {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Agent").field("address", &self.address).finish_non_exhaustive()
    }
}
