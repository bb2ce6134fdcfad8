//! The requests and writes by which a node becomes a member.
use std::sync::PoisonError;
use std::time::Duration;

use tokio::time::Instant;

use super::own_record;
use crate::context::NodeContext;
use crate::error::{Error, io_error};
use crate::gossip::Peer;
use crate::host::identity::Identity;
use crate::host::level::{Level, shut_older_releases_out};
use crate::meta::SPARE_FILE;
use crate::rpc::{answer, proto};

/// Pause after a failed try.
pub(super) const RETRY_EVERY: Duration = Duration::from_millis(500);
/// Time limit for a member's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The same trouble is logged again after this long.
const LOG_AGAIN: Duration = Duration::from_secs(30);

/// Limits the warnings of a node that may wait for as long as the operator takes.
#[derive(Default)]
pub(super) struct Complaints(Option<(String, Instant)>);

impl Complaints {
    pub(super) fn is_due(&mut self, trouble: &str) -> bool {
        let is_due = self.0.as_ref().is_none_or(|(last, at)| last != trouble || at.elapsed() > LOG_AGAIN);
        if is_due {
            self.0 = Some((trouble.to_owned(), Instant::now()));
        }
        is_due
    }
}

/// Asks a member what its cluster knows of a node.
pub(super) async fn ask_standing(
    context: &NodeContext,
    member: &Peer,
    node: &Identity,
) -> Result<proto::StandingReply, Error> {
    let refused = |source| Error::NotTakenIn { member: member.node.name.clone(), source };
    let mut client = context.peers.connect(&context.address_of(&member.node)).map_err(refused)?;
    let request = proto::StandingRequest {
        cluster: member.cluster.clone(),
        node: node.node_id,
        meta_replica: node.meta_replica,
        level: Level::NEWEST.number(),
        name: node.node_name.clone(),
    };
    answer(ANSWER_TIMEOUT, client.standing(request)).await.map_err(refused)
}

pub(super) async fn ask_to_join(context: &NodeContext, member: &Peer) -> Result<proto::JoinReply, Error> {
    let own = own_record(context)?;
    let refused = |source| Error::NotTakenIn { member: member.node.name.clone(), source };
    let mut client = context.peers.connect(&context.address_of(&member.node)).map_err(refused)?;
    let request = proto::JoinRequest { cluster: member.cluster.clone(), node: Some(own.into()) };
    let reply = answer(ANSWER_TIMEOUT, client.join(request)).await.map_err(refused)?;
    for node in reply.members.iter().cloned() {
        context.remember(&node.into());
    }
    Ok(reply)
}

/// Moves this node's copy of the metadata into the quarantine of a record.
pub(super) fn put_metadata_away(context: &NodeContext, record: u64) -> Result<(), Error> {
    for path in ["meta", SPARE_FILE].map(|name| context.config.data_dir.join(name)) {
        context.healing.quarantine(record, &path).map_err(io_error("quarantine", &path))?;
    }
    Ok(())
}

/// Writes down which cluster this node belongs to before it takes part.
pub(super) fn become_member(context: &NodeContext, reply: &proto::JoinReply) -> Result<Identity, Error> {
    let dir = &context.config.data_dir;
    let mut identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner);
    identity.cluster.clone_from(&reply.cluster);
    identity.meta_replica = reply.meta_replica;
    identity.meta_opened = false;
    identity.rejoin.clear();
    identity.save(dir)?;
    shut_older_releases_out(dir, reply.level).map_err(io_error("close to older releases", dir))?;
    Ok(identity.clone())
}
