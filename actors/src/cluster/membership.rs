//! Membership of nodes: takes them in, lets them go, and finds out whether this node still belongs to the cluster.
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tracing::{error, info, warn};

use crate::balancer::{Known, policy_of};
use crate::context::NodeContext;
use crate::error::chain;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ms;
use crate::host::identity::Identity;
use crate::host::level::{Level, shut_older_releases_out};
use crate::jobs::Failure;
use crate::meta::{self, Command, META_SHARD, NewOperation, NodeRecord, Reply, Work};
use crate::placement::planner::{Goals, Situation, cannot_drain};
use crate::rpc::proto;

/// Time limit for a node to show that it is alive.
const ANSWER_PATIENCE: Duration = Duration::from_secs(3);

/// Standing of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Member,
    /// A member, but its replica of the metadata belongs to the past: the metadata was recovered without it.
    NeedsMetadata,
}

/// Refusal to remove a node from the cluster.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RemoveError {
    #[error("the cluster has no node named {name:?}; it has {}", existing.join(", "))]
    UnknownNode { name: String, existing: Vec<String> },
    #[error("node {name:?} is alive; stop it first, or remove it with drain")]
    Alive { name: String },
    #[error("no other living node can take the replica of shard {shard} on {name:?}; {}", advice(name, *is_alive))]
    NoPlace { name: String, shard: u32, is_alive: bool },
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// Advice for an operator who cannot remove a node. A living one is not to be started again empty.
fn advice(name: &str, is_alive: bool) -> String {
    match is_alive {
        true => "add a node first, in the same zone if there are zones".to_owned(),
        false => format!(
            "add a node first (one started under the name {name:?} with an empty disk takes its place by itself, without this)"
        ),
    }
}

/// A node whose address or version has changed says so through the metadata group's leader.
pub(super) async fn update_own_record(context: &NodeContext) -> Result<(), Failure> {
    let Ok(own) = super::boot::own_record(context) else { return Ok(()) };
    let known = context.meta().nodes.get(&own.id).cloned();
    if known.as_ref() == Some(&own) || known.is_none() {
        return Ok(());
    }
    let record: proto::NodeRecord = own.into();
    let mut reason = match tokio::time::timeout(Duration::from_secs(2), context.join(record)).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => chain(&error),
        Err(_) => "its leader did not answer in time".to_owned(),
    };
    if let Err(not_ready) = context.ready() {
        reason = format!("{reason}; {}", context.with_dns(not_ready));
    }
    Err(Failure::new(format!("the metadata does not have this node's new address or version yet: {reason}")))
}

impl NodeContext {
    /// Takes a node into the cluster, or asks the metadata leader to. One that has the name of a dead node, but another
    /// id, is that node with a new disk: it takes its place and all its replicas' places.
    pub(crate) async fn join(&self, node: proto::NodeRecord) -> Result<proto::JoinReply, meta::Error> {
        super::releases::check_newcomer(&node)?;
        let meta = self.meta.get().ok_or(Refusal::NoCluster)?;
        let status = meta.group.status();
        if !status.is_leader {
            let (_, leader) = status.leader.ok_or(Refusal::NoLeader)?;
            if leader.0 == self.node_id() {
                return Err(Refusal::Electing.into());
            }
            let failed = |error| meta::Error::of_leader(leader.0, error);
            let mut client = self.peers.client(leader.0).map_err(failed)?;
            let request = proto::JoinRequest { cluster: self.cluster_id(), node: Some(node) };
            let reply = self.unless_stopped(client.join(request)).await.ok_or(meta::Error::Stopping)?;
            let reply = reply.map_err(|status| failed(status.into()))?;
            return Ok(reply.into_inner());
        }
        let id = node.id;
        let before = self.meta().namesake(id, &node.name).cloned();
        match before {
            Some(before) => self.replace_dead(before, node.into()).await?,
            None => drop(self.meta_propose(&Command::UpsertNode(node.into())).await?),
        }
        let Reply::Replica(meta_replica) =
            self.meta_propose(&Command::AddReplica { shard: META_SHARD, node: id }).await?
        else {
            return Err(Refusal::NoReplica.into());
        };
        let members = self.meta().nodes.values().cloned().map(Into::into).collect();
        Ok(proto::JoinReply { cluster: self.cluster_id(), meta_replica, members, level: self.meta().level.number() })
    }

    async fn replace_dead(&self, before: NodeRecord, node: NodeRecord) -> Result<(), meta::Error> {
        let (name, old, new) = (before.name.clone(), before.id, node.id);
        if old == self.node_id() || self.live().contains_key(&old) || self.answers(&before).await {
            return Err(Refusal::NameOfLivingNode { name }.into());
        }
        let live = self.live();
        if let Some(shard) = self.meta().waits_for_another(old, |node| live.contains_key(&node)) {
            // The replicas on the old disk may be the majority that is left, and the disk may come back.
            return Err(Refusal::ReplacingAnother { shard }.into());
        }
        self.meta_propose(&Command::ReplaceNode { old, node }).await?;
        info!(name, old, new, "replaced a dead node of the same name");
        Ok(())
    }

    /// Whether a node is reached under its id: addresses get reused, so another one there is no answer.
    async fn answers(&self, node: &NodeRecord) -> bool {
        self.ask_at(node, &self.cluster_id(), &proto::StatusRequest::default(), ANSWER_PATIENCE).await.is_ok()
    }

    /// Lets a node go: its replicas are made elsewhere, then it is forgotten and refused. A living one only with
    /// `drain`.
    pub(crate) async fn retire(&self, name: &str, drain: bool) -> Result<u64, RemoveError> {
        let state = self.meta();
        let known = state.nodes.values().find(|n| n.name == name);
        let unknown = || RemoveError::UnknownNode { name: name.to_owned(), existing: state.node_names() };
        let node = known.cloned().ok_or_else(unknown)?;
        let live: BTreeSet<u64> = self.live().into_keys().collect();
        if !drain && (self.live().contains_key(&node.id) || node.id == self.node_id() || self.answers(&node).await) {
            return Err(RemoveError::Alive { name: name.to_owned() });
        }
        let known = Known::ask(self).await;
        let (policy, goals) = (policy_of(self, &state), Goals::default());
        let (nodes, shards) = (&known.nodes, &known.shards);
        let situation = Situation { meta: &state, nodes, shards, policy, goals, now_ms: unix_ms() };
        if let Some(problem) = cannot_drain(&situation, &[node.id].into()) {
            let (name, is_alive) = (name.to_owned(), live.contains(&node.id));
            return Err(RemoveError::NoPlace { name, shard: problem.shard, is_alive });
        }
        let command = match state.level {
            Level::FIRST => Command::RetireNode { node: node.id },
            _ if state.retiring.contains(&node.id) => return Ok(node.id),
            _ => Command::StartOperation(NewOperation {
                id: None,
                work: Work::Drain { nodes: [node.id].into(), by: None },
                is_automatic: false,
                bytes_per_s: 0,
                at_ms: unix_ms(),
                generation: None,
                beside: state.retiring.clone(),
            }),
        };
        self.meta_command(&command).await?;
        info!(name, node = node.id, drain, "removing a node, its replicas move to other nodes first");
        Ok(node.id)
    }

    /// Asks `nodes` whether this node still belongs to the cluster; the first that knows decides. `None`: nobody knew.
    /// The refusal is for a node that is gone.
    pub(crate) async fn standing(&self, nodes: &[NodeRecord]) -> Option<Result<Standing, Refusal>> {
        let (me, cluster) = (self.node_id(), self.cluster_id());
        let meta_replica = self.identity.lock().unwrap_or_else(PoisonError::into_inner).meta_replica;
        let asks = nodes.iter().filter(|n| n.id != me).map(|node| {
            let level = Level::NEWEST.number();
            let request =
                proto::StandingRequest { cluster: cluster.clone(), node: me, meta_replica, level, name: String::new() };
            async move {
                let mut client = self.peers.connect(&self.address_of(node)).ok()?;
                let reply = tokio::time::timeout(ANSWER_PATIENCE, client.standing(request)).await.ok()?;
                let reply = reply.ok()?;
                if let Some(date) = reply.metadata().get("date").and_then(|date| date.to_str().ok()) {
                    self.clocks.compare(node.id, date);
                }
                let reply = reply.into_inner();
                // The cluster may have risen without this node, and is about to send it entries of the new level.
                if reply.level > self.meta().level.number()
                    && let Err(error) = shut_older_releases_out(&self.config.data_dir, reply.level)
                {
                    warn!(%error, "the data directory could not be closed to older releases");
                }
                match (reply.gone.is_empty(), reply.member) {
                    (false, _) => Some(Err(Refusal::from_words(&reply.gone))),
                    (true, true) if reply.meta_gone => Some(Ok(Standing::NeedsMetadata)),
                    (true, true) => Some(Ok(Standing::Member)),
                    (true, false) => None,
                }
            }
        });
        let mut asks: FuturesUnordered<_> = asks.collect();
        while let Some(known) = asks.next().await {
            if known.is_some() {
                return known;
            }
        }
        None
    }

    /// Ends the process if the cluster has let this node go: what it holds is of the past. Compares clocks on the way.
    pub(crate) async fn leave_if_gone(&self) {
        let (meta, me) = (self.meta(), self.node_id());
        if let Some(gone) = meta.gone.get(&me) {
            self.hand_over_and_end(&gone.refusal()).await;
        }
        let mut peers: Vec<NodeRecord> = self.live().into_values().map(|p| p.node).filter(|n| n.id != me).collect();
        if !peers.is_empty() && !self.clocks.differ() {
            peers = vec![peers.swap_remove(rand::random_range(0..peers.len()))];
        }
        let answers = peers.iter().map(|peer| self.standing(std::slice::from_ref(peer)));
        for answer in futures::future::join_all(answers).await {
            match answer {
                Some(Err(refusal)) => self.hand_over_and_end(&refusal).await,
                Some(Ok(Standing::NeedsMetadata)) if self.ready().is_err() => {
                    warn!(
                        "the metadata was recovered without this node's copy; restart this node to give it a new one"
                    );
                }
                Some(Ok(_)) | None => {}
            }
        }
        self.clocks.decide(meta.nodes_in_use());
        super::releases::check_while_running(self);
    }

    /// A shard may have gone on without this node's replica. The node stays until its facts are handed over.
    async fn hand_over_and_end(&self, reason: &Refusal) {
        let meta = self.meta();
        let members: Vec<NodeRecord> =
            self.live().into_values().map(|peer| peer.node).chain(meta.nodes.values().cloned()).collect();
        // A copy of the metadata that knows the end of this node also knows its former replicas.
        let has_none =
            meta.gone.contains_key(&self.node_id()) && meta.aside.values().all(|aside| aside.node != self.node_id());
        match if has_none { Ok(()) } else { crate::reconciler::salvage::hand_over(self, &members).await } {
            Ok(()) => self.end_as_gone(reason),
            Err(error) => {
                warn!(%error, "this node no longer belongs to the cluster, and has not handed over its facts yet")
            }
        }
    }

    pub(super) fn end_as_gone(&self, reason: &Refusal) {
        if *self.leaving.borrow() {
            return warn!(%reason, "this node no longer belongs to the cluster");
        }
        // What an operator has asked for is no error; what comes back from the past is.
        if matches!(reason, Refusal::NodeRemoved { .. }) {
            self.return_as_new();
            warn!("this node was removed from the cluster, ending the process; the next start joins as a new node");
        } else {
            error!(%reason, "this node no longer belongs to the cluster, ending the process");
        }
        self.exit(super::EXIT_GONE);
    }

    /// Gives up what this node was. Its replicas have been made elsewhere, and the volume of a pod may come back after scaling in
    /// and out. Its data goes into quarantine once it has joined again.
    fn return_as_new(&self) {
        let new = Identity::draw(&self.config.node_name, &self.cluster_id());
        if let Err(error) = new.save(&self.config.data_dir) {
            error!(error = chain(&error), "this node cannot return as a new one; remove its data directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_node_only_joins_its_cluster_again() {
        let dir = tempfile::tempdir().unwrap();
        let before = Identity { cluster: "c".to_owned(), meta_replica: 4, ..Identity::draw("n1", "") };
        let healing = crate::host::healing::Healing::open(dir.path()).unwrap();
        let config = crate::cluster::tests::config(dir.path(), &[]);
        NodeContext::new(config, before.clone(), healing).return_as_new();
        let after = Identity::read(dir.path()).unwrap();
        assert_ne!(after.node_id, before.node_id);
        assert_eq!((after.cluster.as_str(), after.rejoin.as_str()), ("", "c"));
    }

    #[test]
    fn a_living_node_is_not_to_be_started_again_empty() {
        let no_place = |is_alive| RemoveError::NoPlace { name: "n3".to_owned(), shard: 5, is_alive };
        let said = [true, false].map(|is_alive| no_place(is_alive).to_string());
        assert_eq!(
            said[0],
            "no other living node can take the replica of shard 5 on \"n3\"; add a node first, in the same zone if there are zones"
        );
        assert!(said[1].contains("with an empty disk takes its place"), "{}", said[1]);
    }
}
