//! Raft's messages to one other replica, over gRPC.
//!
//! Appends are pipelined, on the [trunk](crate::trunk) to the replica's node or on a stream of its own. Heartbeats, votes
//! and transfers have another connection, so that they never queue behind data. A peer that cannot be reached is `Unreachable`, which makes openraft
//! back off; so is one that refuses, since it is not who we look for.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{Instant as _, OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use prost::Message as _;
use tokio::sync::Semaphore;
use tonic::{Code, Status, Streaming};

use crate::ballots::disown_early;
use crate::commit_pace::paced;
use crate::config::MultiConfig;
use crate::connections::{Connections, Lane};
use crate::ids::{GroupId, NodeId, ReplicaId};
use crate::kept::{Keeper, kept};
use crate::log_reader::READ_BYTES_MAX;
use crate::progress::Progress;
use crate::record::encode_membership_message;
use crate::server::MESSAGE_BYTES_MAX;
use crate::sleep::Sleep;
use crate::trunk::{Client, STALLED_AFTER, Trunk, weight};
use crate::type_config::{Member, Moment, ShippedSnapshot, Snapshot, TypeConfig, Vote};
use crate::wire::proto::raft_client::RaftClient;
use crate::wire::{self, VERSION, missing, proto};

/// Appends of one replica on a trunk that have no reply yet: two entries, and the commit of each.
const APPENDS_IN_FLIGHT: usize = 4;

/// Pause after a stream did not open. openraft backs off only while its requests are polled, which a refused connection
/// never does. Without the pause, a leader would spend a whole core on a dead follower.
const REOPEN_PAUSE: Duration = Duration::from_millis(100);
/// Max wait for an absent node between two tries. openraft cannot end that wait when this replica stops leading.
const ABSENT_PAUSE: Duration = Duration::from_secs(5);

type Rpc = RPCError<TypeConfig>;
type Outcome = Result<AppendResult<TypeConfig>, Rpc>;
type Requests = BoxStream<'static, AppendEntriesRequest<TypeConfig>>;

/// Makes one group's clients.
pub(crate) struct Network {
    pub(crate) config: Arc<MultiConfig>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) progress: Arc<Progress>,
    pub(crate) sleep: Arc<Sleep>,
    /// Only such groups share a trunk. A device that stands still fills its window, which must not stop the metadata.
    pub(crate) shares_device: bool,
}

impl Network {
    fn peer(&self, target: u64, member: &Member, lane: Lane) -> Peer {
        Peer {
            config: Arc::clone(&self.config),
            connections: Arc::clone(&self.connections),
            group: self.group,
            replica: self.replica,
            target: ReplicaId(target),
            target_node: NodeId(member.node),
            lane,
            window: Semaphore::new(READ_BYTES_MAX),
            sleep: Arc::clone(&self.sleep),
            progress: Arc::clone(&self.progress),
            shares_device: self.shares_device,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &Member) -> Peer {
        self.peer(target, node, Lane::bulk(self.group))
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Peer {
        self.peer(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Member) -> Peer {
        self.peer(target, node, Lane::Snapshot)
    }
}

/// A client of one other replica.
pub(crate) struct Peer {
    config: Arc<MultiConfig>,
    connections: Arc<Connections>,
    group: GroupId,
    replica: ReplicaId,
    target: ReplicaId,
    target_node: NodeId,
    lane: Lane,
    /// This replica's share of the trunk, so that one that hangs or catches up leaves room for the others.
    window: Semaphore,
    sleep: Arc<Sleep>,
    progress: Arc<Progress>,
    shares_device: bool,
}

impl Peer {
    fn client(&self, lane: Lane) -> Result<Client, Rpc> {
        self.connections.channel(self.target_node, lane).map(client).ok_or_else(|| self.no_address())
    }

    fn no_address(&self) -> Rpc {
        unreachable(format!("the address of {} is unknown", self.target_node))
    }

    fn uses_trunk(&self) -> bool {
        self.shares_device && self.connections.are_shared()
    }

    fn trunk(&self) -> Result<Trunk, Rpc> {
        let lane = if self.lane == Lane::Control { Lane::Control } else { Lane::Trunk };
        let open = |channel, earlier| {
            let (cluster, node) = (self.config.cluster.clone(), self.target_node.0);
            Trunk::open(
                client(channel),
                proto::AppendBatch { version: VERSION, cluster, node, appends: Vec::new() },
                earlier,
            )
        };
        self.connections.trunk(self.target_node, lane, open).ok_or_else(|| self.no_address())
    }

    /// Queues a request on the trunk, and returns its future outcome.
    async fn queue(&self, request: AppendEntriesRequest<TypeConfig>) -> BoxFuture<'_, Outcome> {
        let request = Some(append_request(&request, None));
        let append = proto::GroupAppend { id: 0, group: self.group.0, replica: self.target.0, request };
        let room = self.window.acquire_many(weight(&append).min(READ_BYTES_MAX) as u32).await;
        let reply = match self.trunk() {
            Ok(trunk) => Ok(trunk.send(append).await),
            Err(error) => Err(error),
        };
        Box::pin(async move {
            let _room = room;
            self.appended(reply?.await.map_err(|status| refused(&status))?)
        })
    }

    /// Sends `input` over the trunk. It is polled only once the trunk is open, so no log is read for a dead node.
    async fn over_trunk(&self, input: Requests) -> Result<BoxStream<'_, Outcome>, Rpc> {
        self.trunk()?.opened().await.map_err(|status| refused(&status))?;
        let input: Requests = Box::pin(paced(input, Arc::clone(&self.progress)));
        Ok(Box::pin(input.then(move |request| self.queue(request)).buffered(APPENDS_IN_FLIGHT)))
    }

    /// Sends `input` over a stream of its own, until the group may use the trunk.
    async fn over_stream(&self, input: Requests, within: Duration) -> Result<BoxStream<'_, Outcome>, Rpc> {
        let input: Requests =
            if self.shares_device { Box::pin(input.take_until(self.connections.shared())) } else { input };
        let appends = self.open_stream(input, within).await?;
        Ok(Box::pin(futures::stream::unfold(Some(appends), move |appends| async move {
            let mut appends = appends?;
            let outcome = appends.next(self).await?;
            // Anything but a match ends the stream.
            let go_on = matches!(outcome, Ok(Ok(_)));
            Some((outcome, go_on.then_some(appends)))
        })))
    }

    fn address(&self) -> proto::Target {
        proto::Target {
            version: VERSION,
            cluster: self.config.cluster.clone(),
            node: self.target_node.0,
            group: self.group.0,
            replica: self.target.0,
        }
    }

    /// Awaits `call` for at most `within`.
    async fn unary<T>(
        &self,
        action: RPCTypes,
        within: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Rpc> {
        match tokio::time::timeout(within, call).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(refused(&status)),
            Err(_) => Err(self.timed_out(action, within)),
        }
    }

    fn timed_out(&self, action: RPCTypes, timeout: Duration) -> Rpc {
        RPCError::Timeout(Timeout { action, id: self.replica.0, target: self.target.0, timeout })
    }

    fn vote_request(&self, rpc: &VoteRequest<TypeConfig>) -> proto::VoteRequest {
        proto::VoteRequest {
            target: Some(self.address()),
            vote: Some((&rpc.vote).into()),
            last_log: wire::position(rpc.last_log_id.as_ref()),
            leadership_transfer: rpc.leadership_transfer_from.is_some(),
        }
    }

    /// Asks for a vote. The voter counts as late until it answers, because the next election may begin before this call ends.
    async fn ask_vote(&self, rpc: &VoteRequest<TypeConfig>, within: Duration) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let mut client = self.client(Lane::Control)?;
        self.progress.ballots.note_request(self.target.0);
        let reply = self.unary(RPCTypes::Vote, within, client.vote(self.vote_request(rpc))).await;
        if !matches!(reply, Err(RPCError::Timeout(_))) {
            self.progress.ballots.note_answer(self.target.0);
        }
        self.voted(&reply?)
    }

    /// The vote of a reply, as openraft may see it.
    fn told(&self, vote: Vote) -> Vote {
        disown_early(vote, self.replica.0, self.progress.held_vote())
    }

    fn voted(&self, reply: &proto::VoteReply) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let mut response = vote_outcome(reply)?;
        response.vote = self.told(response.vote);
        Ok(response)
    }

    fn appended(&self, reply: proto::AppendReply) -> Outcome {
        Ok(match append_outcome(reply)? {
            Err(AppendError::HigherVote(vote)) => Err(AppendError::HigherVote(self.told(vote))),
            other => other,
        })
    }

    /// Opens the append stream. Its first message says whom it is for. `input` is polled no more once this has failed or what it
    /// returns is dropped.
    async fn open_stream(&self, input: Requests, within: Duration) -> Result<Appends, Rpc> {
        let (keeper, input) = kept(input);
        let mut client = self.client(Lane::bulk(self.group))?;
        let sent = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&sent);
        let mut target = Some(self.address());
        let requests = input.map(move |request| {
            counter.fetch_add(1, Ordering::Relaxed);
            append_request(&request, target.take())
        });
        let replies = self.unary(RPCTypes::AppendEntries, within, client.append_stream(requests)).await?;
        Ok(Appends { replies, sent, answered: 0, _keeper: keeper })
    }
}

pub(crate) fn client(channel: tonic::transport::Channel) -> Client {
    RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// An open append stream.
struct Appends {
    replies: Streaming<proto::AppendReply>,
    sent: Arc<AtomicU64>,
    answered: u64,
    _keeper: Keeper,
}

impl Appends {
    /// The next reply; `None` at the stream's end. Waits as long as nothing is owed.
    async fn next(&mut self, peer: &Peer) -> Option<Outcome> {
        loop {
            let owed = self.sent.load(Ordering::Relaxed) > self.answered;
            match tokio::time::timeout(STALLED_AFTER, self.replies.message()).await {
                Ok(Ok(Some(reply))) => {
                    self.answered += 1;
                    return Some(peer.appended(reply));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => return Some(Err(refused(&status))),
                Err(_) if owed => return Some(Err(peer.timed_out(RPCTypes::AppendEntries, STALLED_AFTER))),
                Err(_) => {}
            }
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = ShippedSnapshot;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<TypeConfig>, option: RPCOption) -> Outcome {
        let mut client = self.client(self.lane)?;
        let request = append_request(&rpc, Some(self.address()));
        let reply = self.unary(RPCTypes::AppendEntries, option.soft_ttl(), client.heartbeat(request)).await?;
        self.appended(reply)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Outcome>, Rpc>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        // openraft takes only the time from the answer to a heartbeat, and commits nothing by it.
        if self.lane == Lane::Control && self.sleep.answers_heartbeat(self.target.0, Moment::now()) {
            let outcomes: BoxStream<'s, Outcome> = Box::pin(input.map(|request| Ok(Ok(request.prev_log_id))));
            return Box::pin(std::future::ready(Ok(outcomes)));
        }
        // Every append and heartbeat passes here. A follower may show an entry before this leader has applied it.
        let progress = Arc::clone(&self.progress);
        let input = input.inspect(move |request| progress.frontier.announce(request.leader_commit));
        if self.lane == Lane::Control && !self.uses_trunk() {
            return stream_append_sequential(self, input, option);
        }
        #[cfg(debug_assertions)]
        if self.lane != Lane::Control && self.config.bugs.counts_what_was_sent() {
            return Box::pin(async move { Ok(crate::bugs::append_and_believe(self, input, option)) });
        }
        Box::pin(async move {
            let (peer, input): (&'s Peer, Requests) = (self, Box::pin(input));
            if peer.lane != Lane::Control && peer.connections.absence.is_absent(peer.target_node) {
                drop(tokio::time::timeout(ABSENT_PAUSE, peer.connections.absence.returned(peer.target_node)).await);
            }
            let outcomes = if peer.uses_trunk() {
                peer.over_trunk(input).await
            } else {
                peer.over_stream(input, option.soft_ttl()).await
            };
            if outcomes.is_err() {
                tokio::time::sleep(REOPEN_PAUSE).await;
            }
            outcomes
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Result<VoteResponse<TypeConfig>, Rpc> {
        self.ask_vote(&rpc, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let mut client = self.client(Lane::Control)?;
        let call = client.pre_vote(self.vote_request(&rpc));
        let response = self.voted(&self.unary(RPCTypes::Vote, option.hard_ttl(), call).await?)?;
        let has_failed = self.progress.held_vote().is_some_and(|vote| !vote.committed);
        if response.vote_granted && has_failed && self.progress.ballots.is_late(self.target.0) {
            // An early vote: see `ballots`.
            return self.ask_vote(&rpc, option.hard_ttl()).await;
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut client = self.client(Lane::Snapshot)?;
        let meta = &snapshot.meta;
        let request = proto::SnapshotRequest {
            target: Some(self.address()),
            vote: Some((&vote).into()),
            source: snapshot.snapshot.source.0,
            position: wire::position(meta.last_log_id.as_ref()),
            membership_position: wire::position(meta.last_membership.log_id().as_ref()),
            membership: encode_membership_message(meta.last_membership.membership()),
            id: snapshot.snapshot.id.clone(),
            manifest: snapshot.snapshot.manifest.clone(),
        };
        let call = self.unary(RPCTypes::InstallSnapshot, option.soft_ttl(), client.install_snapshot(request));
        let reply = tokio::select! {
            reply = call => reply?,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        let vote = wire::vote(reply.vote.as_ref()).map_err(|error| NetworkError::new(&error))?;
        Ok(SnapshotResponse::new(self.told(vote)))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        let mut client = self.client(Lane::Control)?;
        let request = proto::TransferRequest {
            target: Some(self.address()),
            from_leader: Some(req.from_leader().into()),
            to_replica: *req.to_node_id(),
            last_log: wire::position(req.last_log_id()),
        };
        let call = client.transfer_leader(request);
        transfer_outcome(self.unary(RPCTypes::TransferLeader, option.soft_ttl(), call).await?)
    }
}

fn append_request(request: &AppendEntriesRequest<TypeConfig>, target: Option<proto::Target>) -> proto::AppendRequest {
    proto::AppendRequest {
        target,
        vote: Some((&request.vote).into()),
        previous: wire::position(request.prev_log_id.as_ref()),
        entries: request.entries.iter().map(wire::entry_message).collect(),
        committed: wire::position(request.leader_commit.as_ref()),
    }
}

fn append_outcome(reply: proto::AppendReply) -> Result<AppendResult<TypeConfig>, Rpc> {
    use proto::append_reply::Outcome;
    Ok(match reply.outcome.ok_or_else(|| malformed(&missing("append outcome")))? {
        Outcome::Matched(matched) => Ok(wire::log_id(matched.position.as_ref())),
        Outcome::Conflict(position) => Err(AppendError::Conflict { log_id: (&position).into(), hint: None }),
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote((&vote).into())),
    })
}

fn vote_outcome(reply: &proto::VoteReply) -> Result<VoteResponse<TypeConfig>, Rpc> {
    let vote = wire::vote(reply.vote.as_ref()).map_err(|error| malformed(&error))?;
    Ok(VoteResponse::new(vote, wire::log_id(reply.last_log.as_ref()), reply.granted))
}

fn transfer_outcome(reply: proto::TransferReply) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
    use proto::transfer_reply::Outcome;
    Ok(match reply.outcome.ok_or_else(|| malformed(&missing("transfer outcome")))? {
        Outcome::Accepted(proto::Accepted {}) => Ok(()),
        Outcome::VoteChanged(changed) => Err(TransferLeaderError::VoteChanged {
            expected: wire::vote(changed.expected.as_ref()).map_err(|error| malformed(&error))?,
            actual: wire::vote(changed.actual.as_ref()).map_err(|error| malformed(&error))?,
        }),
        Outcome::LogNotFlushed(behind) => Err(TransferLeaderError::LogNotFlushed {
            expected: wire::log_id(behind.expected.as_ref()),
            actual: wire::log_id(behind.actual.as_ref()),
        }),
    })
}

/// Takes the bytes for each kind of reply.
pub(crate) fn read_replies(bytes: &[u8]) {
    if let Ok(reply) = proto::AppendReply::decode(bytes) {
        drop(append_outcome(reply));
    }
    if let Ok(reply) = proto::VoteReply::decode(bytes) {
        drop(vote_outcome(&reply));
    }
    if let Ok(reply) = proto::TransferReply::decode(bytes) {
        drop(transfer_outcome(reply));
    }
}

fn unreachable(reason: String) -> Rpc {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

fn malformed(error: &wire::Malformed) -> Rpc {
    RPCError::Network(NetworkError::new(error))
}

fn refused(status: &Status) -> Rpc {
    match status.code() {
        // The connection broke under a request; the next one may do.
        Code::Cancelled | Code::Unknown | Code::Internal => RPCError::Network(NetworkError::new(status)),
        _ => RPCError::Unreachable(Unreachable::new(status)),
    }
}
