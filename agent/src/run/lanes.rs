//! The open outboxes, one for each client.
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;

use super::state_dir::StateDir;
use crate::config::{Client, Plan};
use crate::error::Error;
use crate::outbox::{Bounds, Outbox};
use crate::status::StatusBoard;

#[derive(Debug)]
pub(super) struct Lanes {
    lanes: Vec<Lane>,
    dir: StateDir,
}

#[derive(Debug)]
struct Lane {
    client: Client,
    bounds: Bounds,
    outbox: Outbox,
}

impl Lanes {
    pub(super) fn lock(state_dir: &Path) -> Result<Self, Error> {
        Ok(Self { lanes: Vec::new(), dir: StateDir::lock(state_dir)? })
    }

    /// The outboxes, in the order of the clients.
    pub(super) fn outboxes(&self) -> Vec<Outbox> {
        self.lanes.iter().map(|lane| lane.outbox.clone()).collect()
    }

    /// Opens the outboxes of a plan and closes the others. No source may run. Returns a notice for each former client.
    pub(super) async fn follow(&mut self, plan: &Plan, board: &StatusBoard) -> Result<Vec<String>, Error> {
        let bounds = plan.budget.outbox(&plan.state_dir, plan.clients.len());
        let has_changed = |lane: &mut Lane| lane.bounds != bounds || !plan.clients.contains(&lane.client);
        let changed: Vec<Lane> = self.lanes.extract_if(.., has_changed).collect();
        // A short grace spares a repeat of the requests on their way. The former URL may be dead, so it is no longer.
        stop(changed, Duration::from_secs(1)).await;
        let folders: Vec<&str> = plan.clients.iter().map(|client| client.folder.as_str()).collect();
        let former = self.dir.arrange(&folders)?;
        for client in &plan.clients {
            if self.lanes.iter().all(|lane| lane.client != *client) {
                let outbox = self.open(client, bounds, board).await?;
                self.lanes.push(Lane { client: client.clone(), bounds, outbox });
            }
        }
        self.lanes.sort_by_key(|lane| plan.clients.iter().position(|client| *client == lane.client));
        let notice = |dir: &std::path::PathBuf| {
            format!("{} is the outbox of a removed client; add the client again, or remove the folder", dir.display())
        };
        Ok(former.iter().map(notice).collect())
    }

    pub(super) async fn stop(&mut self, grace: Duration) {
        stop(std::mem::take(&mut self.lanes), grace).await;
    }

    async fn open(&self, client: &Client, bounds: Bounds, board: &StatusBoard) -> Result<Outbox, Error> {
        let dir = self.dir.client(&client.folder);
        let (config, board) = (client.config.clone(), board.clone());
        let failed = |source| Error::Outbox { client: client.config.name(), source };
        let opened = tokio::task::spawn_blocking(move || Outbox::open(dir, &config, bounds, &board)).await;
        opened.map_err(|panic| failed(panic.into()))?.map_err(|error| failed(error.into()))
    }
}

async fn stop(lanes: Vec<Lane>, grace: Duration) {
    join_all(lanes.iter().map(|lane| lane.outbox.stop(grace))).await;
}
