//! Commands to the metadata group, from any node.
use std::time::Duration;

use tokio::time::Instant;
use trine_raft::ProposeError;

use super::NodeContext;
use crate::error::wire_text::Refusal;
use crate::meta::{self, Command, Reply};
use crate::rpc::proto;

/// Time limit for the metadata group to take a command.
pub(crate) const COMMAND_PATIENCE: Duration = Duration::from_secs(10);
/// Time limit for a proposal, on this node or another one.
pub(super) const PROPOSE_PATIENCE: Duration = Duration::from_secs(5);
/// Time for which a command is repeated while the metadata group elects a leader.
const ELECTION_PATIENCE: Duration = Duration::from_secs(8);
/// Pause between two tries meanwhile.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);

impl NodeContext {
    /// Proposes to the metadata group, which this node must lead; gives what applying it answered.
    pub(crate) async fn meta_reply(&self, command: &Command) -> Result<Reply, meta::Error> {
        let meta = self.meta.get().ok_or(Refusal::NoCluster)?;
        let proposed = self.unless_stopped(meta.group.propose(meta::encode(command).into())?).await;
        let proposed = proposed.ok_or(meta::Error::Stopping)??;
        Ok(meta::decode("reply", &proposed.reply)?)
    }

    /// Proposes to the metadata group, which this node must lead; a refusal is an error.
    pub(crate) async fn meta_propose(&self, command: &Command) -> Result<Reply, meta::Error> {
        accepted(self.meta_reply(command).await?)
    }

    /// Proposes to the metadata group from any node. Commands may arrive twice: each is harmless when repeated.
    pub(crate) async fn meta_submit(&self, command: &Command) -> Result<Reply, meta::Error> {
        let meta = self.meta.get().ok_or(Refusal::NoCluster)?;
        let status = meta.group.status();
        if status.is_leader {
            let proposed = tokio::time::timeout(PROPOSE_PATIENCE, self.meta_propose(command)).await;
            return proposed.map_err(|_| meta::Error::Late)?;
        }
        let (_, leader) = status.leader.ok_or(Refusal::NoLeader)?;
        let failed = |error| meta::Error::of_leader(leader.0, error);
        let request = proto::ProposeRequest { to: None, command: meta::encode(command).into() };
        let reply = self.unless_stopped(self.ask(leader.0, &request)).await;
        let reply = reply.ok_or(meta::Error::Stopping)?.map_err(failed)?.reply;
        accepted(meta::decode("reply", &reply)?)
    }

    /// [`NodeContext::meta_submit`] for whoever waits for the answer: it outlasts an election, and gives an error after
    /// [`COMMAND_PATIENCE`].
    pub(crate) async fn meta_command(&self, command: &Command) -> Result<Reply, meta::Error> {
        let deadline = Instant::now() + ELECTION_PATIENCE;
        let submit = async {
            loop {
                match self.meta_submit(command).await {
                    Err(error) if has_no_leader(&error) && Instant::now() < deadline => {
                        tokio::time::sleep(ELECTION_PAUSE).await;
                    }
                    answer => return answer,
                }
            }
        };
        tokio::time::timeout(COMMAND_PATIENCE, submit).await.map_err(|_| meta::Error::Late)?
    }
}

/// Whether the command was not proposed, because the metadata group had no leader.
fn has_no_leader(error: &meta::Error) -> bool {
    matches!(
        error,
        meta::Error::Refused(Refusal::NoLeader | Refusal::Electing)
            | meta::Error::Propose(ProposeError::NotLeader { .. })
    )
}

fn accepted(reply: Reply) -> Result<Reply, meta::Error> {
    match reply {
        Reply::Refused(refusal) => Err(refusal.into()),
        reply => Ok(reply),
    }
}
