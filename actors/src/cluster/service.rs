//! The service that answers other nodes.
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::{BoxStream, FuturesUnordered};
use tonic::{Request, Response, Status};
use trine_raft::ProposeError;

use super::services::Services;
use super::{blocks, expiry, flush, questions, settings, upgrade};
use crate::context::NodeContext;
use crate::deletion::lease;
use crate::error::chain;
use crate::error::wire_text::Refusal;
use crate::rpc::MESSAGE_BYTES_MAX;
use crate::rpc::outcome::to_proto;
use crate::rpc::proto::node_server::{Node, NodeServer};
use crate::rpc::proto::{
    AccessReply, AccessRequest, AddCountsRequest, Addressed, BlockChunk, DeleteReply, DeleteRequest, ExpiryReply,
    ExpiryRequest, FlushReply, FlushRequest, FragmentReply, FragmentRequest, HealingReply, HealingRequest, JoinReply,
    JoinRequest, LedgerReply, LedgerRequest, LimitsReply, LimitsRequest, ListBlocksReply, ListBlocksRequest,
    NotesReply, NotesRequest, PartResult, ProgressReply, ProgressRequest, ProposeReply, ProposeRequest, QueriesReply,
    QueriesRequest, ReadBlockRequest, RulesReply, RulesRequest, ScrubReply, ScrubRequest, SettingsReply,
    SettingsRequest, StandingReply, StandingRequest, StatusReply, StatusRequest, StepReply, StepRequest, SubmitReply,
    SubmitRequest, TargetsReply, TargetsRequest, UpgradeReply, UpgradeRequest,
};
use crate::rpc::proto::{AskReply, AskRequest, SubmitManyReply, SubmitManyRequest};
use crate::scatter::Reply;
use crate::shard::SubmitError;
use crate::{meta, scraper};

/// Bytes of a block in one message.
const CHUNK_BYTES: usize = 1 << 20;
/// Time that a flush waits for a shard's blocks.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);
/// Reason why a leader cannot seal.
const TOO_FEW: &str = "a majority of the other replicas does not answer";

/// The service on the node-to-node port.
#[derive(Clone)]
pub(super) struct NodeService {
    pub(super) context: Arc<NodeContext>,
    pub(super) services: Arc<Services>,
}

impl NodeService {
    pub(super) fn server(context: Arc<NodeContext>, services: Arc<Services>) -> NodeServer<Self> {
        NodeServer::new(Self { context, services })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    async fn store(&self, request: SubmitRequest) -> Result<Vec<PartResult>, Status> {
        self.check(request.to.as_ref())?;
        let count = request.parts.len();
        let router = &self.services.router;
        let window_end = router.window_of(&request);
        let submits = join_all(request.parts.into_iter().map(|p| router.submit(p.shard, p.part, window_end)));
        let results = match request.deletion_changes {
            None => Some(submits.await),
            // Boxed, so that other writes do not carry this large future.
            Some(known) => Box::pin(lease::receive(&self.context, known, submits)).await,
        };
        // This refusal reaches the writer of the copies, which checks the deletions again before its next try.
        let results = results.unwrap_or_else(|| vec![Err(SubmitError::Busy { what: "the receiver of copies" }); count]);
        Ok(results.into_iter().map(to_proto).collect())
    }

    /// Refuses requests for another cluster or node: addresses get reused.
    fn check(&self, to: Option<&Addressed>) -> Result<(), Status> {
        let to = to.ok_or_else(|| Status::invalid_argument("request without an address line"))?;
        let (cluster, node) = (self.context.cluster_id(), self.context.node_id());
        if to.cluster != cluster {
            return Err(Status::failed_precondition(Refusal::OtherCluster { cluster }.words()));
        }
        if to.target_node != node {
            return Err(Status::failed_precondition(Refusal::OtherNode { node }.words()));
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Node for NodeService {
    async fn submit(&self, request: Request<SubmitRequest>) -> Result<Response<SubmitReply>, Status> {
        Ok(Response::new(SubmitReply { results: self.store(request.into_inner()).await? }))
    }

    type SubmitManyStream = BoxStream<'static, Result<SubmitManyReply, Status>>;

    async fn submit_many(
        &self,
        request: Request<SubmitManyRequest>,
    ) -> Result<Response<Self::SubmitManyStream>, Status> {
        let replies = request.into_inner().requests.into_iter().zip(0..).map(|(request, index)| {
            let service = self.clone();
            async move { Ok(SubmitManyReply { index, results: service.store(request).await? }) }
        });
        Ok(Response::new(replies.collect::<FuturesUnordered<_>>().boxed()))
    }

    type RunFragmentStream = BoxStream<'static, Result<FragmentReply, Status>>;

    async fn run_fragment(
        &self,
        request: Request<FragmentRequest>,
    ) -> Result<Response<Self::RunFragmentStream>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let replies = self.services.scatter.serve(request)?;
        Ok(Response::new(replies.map(|reply| Ok(Reply::into_proto(reply))).boxed()))
    }

    type ReadBlockStream = BoxStream<'static, Result<BlockChunk, Status>>;

    async fn read_block(&self, request: Request<ReadBlockRequest>) -> Result<Response<Self::ReadBlockStream>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let path = blocks::path(&self.context, &request).ok_or_else(|| {
            Status::not_found(Refusal::BlockNotHere { file: request.file.clone(), shard: request.shard }.words())
        })?;
        let file = std::fs::File::open(&path).map_err(|e| Status::not_found(format!("{}: {e}", path.display())))?;
        let state = (Arc::new(file), request.offset, self.context.fetches.clone());
        let chunks = futures::stream::try_unfold(state, |(file, offset, fetches)| async move {
            let reading = file.clone();
            let read = tokio::task::spawn_blocking(move || {
                let mut buf = vec![0; CHUNK_BYTES];
                let n = std::os::unix::fs::FileExt::read_at(&*reading, &mut buf, offset)?;
                buf.truncate(n);
                std::io::Result::Ok(buf)
            });
            let buf = read.await.map_err(|e| Status::internal(e.to_string()))?;
            let buf = buf.map_err(|e| Status::data_loss(e.to_string()))?;
            fetches.pay_sent(buf.len() as u64).await;
            let next = offset + buf.len() as u64;
            Ok((!buf.is_empty()).then(|| (BlockChunk { data: buf.into() }, (file, next, fetches))))
        });
        Ok(Response::new(chunks.boxed()))
    }

    async fn list_blocks(&self, request: Request<ListBlocksRequest>) -> Result<Response<ListBlocksReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let handle = self.context.handles().get(&request.shard).cloned();
        let handle = handle.ok_or_else(|| Status::not_found(Refusal::ShardNotHere { shard: request.shard }.words()))?;
        Ok(Response::new(match request.awaited {
            Some(awaited) => blocks::tell_new(&handle, awaited).await,
            None => blocks::tell(&handle, &request.tenant),
        }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let request = request.into_inner();
        let cluster = self.context.cluster_id();
        if !request.cluster.is_empty() && request.cluster != cluster {
            return Err(Status::failed_precondition(Refusal::OtherCluster { cluster }.words()));
        }
        let node = request.node.ok_or_else(|| Status::invalid_argument("join without a node"))?;
        self.context.join(node).await.map(Response::new).map_err(|e| Status::unavailable(chain(&e)))
    }

    async fn flush(&self, request: Request<FlushRequest>) -> Result<Response<FlushReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let handles = self.context.handles();
        let led = request.shards.iter().filter_map(|s| handles.get(s)).filter(|h| h.group.status().is_leader);
        let led: Vec<_> = led.collect();
        let asked: Vec<u32> = led.iter().map(|h| h.shard).collect();
        // A seal is an entry of the log: without a majority it would be waited for to no end.
        let (_, not_led) = self.context.confirmed_views(&asked).await;
        let alone = |shard: u32| not_led.iter().any(|(s, leader)| *s == shard && leader.is_none());
        let seals = led.into_iter().map(|h| async move {
            match alone(h.shard) {
                true => (h.shard, Err(TOO_FEW.to_owned())),
                false => (h.shard, h.seal_now(FLUSH_TIMEOUT).await.map_err(|e| e.to_string())),
            }
        });
        let mut reply = FlushReply::default();
        let mut hindered = Vec::new();
        for (shard, result) in join_all(seals).await {
            match result {
                Ok(()) => {
                    reply.shards_sealed.push(shard);
                    reply.indexes.push(handles.get(&shard).map_or(0, |h| h.observed().manifest.load().position.index));
                }
                Err(reason) => hindered.push((shard, reason)),
            }
        }
        reply.errors = flush::grouped(hindered);
        Ok(Response::new(reply))
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Result<Response<DeleteReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let reply = crate::deletion::series::answer_delete(&self.context, &request).await;
        reply.map(Response::new).map_err(|e| Status::invalid_argument(e.to_string()))
    }

    async fn upgrade(&self, request: Request<UpgradeRequest>) -> Result<Response<UpgradeReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        upgrade::answer_upgrade(&self.context, request).await
    }

    async fn settings(&self, request: Request<SettingsRequest>) -> Result<Response<SettingsReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let reply = settings::answer_settings(&self.context, &request);
        reply.map(Response::new).map_err(|e| Status::invalid_argument(e.to_string()))
    }

    async fn expiry(&self, request: Request<ExpiryRequest>) -> Result<Response<ExpiryReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        Ok(Response::new(expiry::carry_out(&self.context, &self.services, &request).await))
    }

    async fn rules(&self, request: Request<RulesRequest>) -> Result<Response<RulesReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let groups = self.services.ruler.own_states_json(&request.tenant);
        let groups = groups.map_err(|error| Status::internal(error.to_string()))?.into();
        Ok(Response::new(RulesReply { groups }))
    }

    async fn targets(&self, request: Request<TargetsRequest>) -> Result<Response<TargetsReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let ask = serde_json::from_slice(&request.ask).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let targets = serde_json::to_vec(&scraper::own_targets(&self.services.scraper, &ask));
        Ok(Response::new(TargetsReply {
            targets: targets.map_err(|error| Status::internal(error.to_string()))?.into(),
        }))
    }

    async fn progress(&self, request: Request<ProgressRequest>) -> Result<Response<ProgressReply>, Status> {
        self.check(request.get_ref().to.as_ref())?;
        Ok(Response::new(self.services.forwarder.progress()))
    }

    async fn scrub(&self, request: Request<ScrubRequest>) -> Result<Response<ScrubReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        if request.start {
            self.services.scrubber.start(false);
        }
        Ok(Response::new(self.services.scrubber.progress()))
    }

    async fn ledger(&self, request: Request<LedgerRequest>) -> Result<Response<LedgerReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        if request.verify {
            self.services.ledger.start(request.cold);
        }
        Ok(Response::new(self.services.ledger.tell(request.books).await))
    }

    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        self.check(request.into_inner().to.as_ref())?;
        Ok(Response::new(self.services.status(&self.context)))
    }

    async fn propose(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let command = meta::decode("command", &request.command);
        let command = command.map_err(|e| Status::invalid_argument(e.to_string()))?;
        let reply = self.context.meta_reply(&command).await.map_err(|e| match e {
            meta::Error::Propose(ProposeError::NotLeader { .. }) => Status::unavailable(Refusal::NoLeader.words()),
            e => Status::unavailable(chain(&e)),
        })?;
        Ok(Response::new(ProposeReply { reply: meta::encode(&reply).into() }))
    }

    async fn standing(&self, request: Request<StandingRequest>) -> Result<Response<StandingReply>, Status> {
        let request = request.into_inner();
        let cluster = self.context.cluster_id();
        if request.cluster != cluster {
            return Err(Status::failed_precondition(Refusal::OtherCluster { cluster }.words()));
        }
        let meta = self.context.meta();
        let refusal = meta.refusal(request.node).or_else(|| super::releases::refusal(&self.context, &request));
        let gone = refusal.map(|refusal| refusal.words()).unwrap_or_default();
        let member = meta.nodes.contains_key(&request.node);
        let mut response = Response::new(StandingReply {
            member,
            gone,
            meta_gone: meta.has_dropped_meta(request.meta_replica),
            has_name: meta.namesake(request.node, &request.name).is_some(),
            level: meta.level.number(),
        });
        // The caller compares its clock with this date. hyper's own one stays in the future after a clock is set back.
        let now = std::time::UNIX_EPOCH + Duration::from_millis(crate::host::clock::unix_ms());
        if let Ok(date) = tonic::metadata::AsciiMetadataValue::try_from(httpdate::fmt_http_date(now)) {
            response.metadata_mut().insert("date", date);
        }
        Ok(response)
    }

    async fn healing(&self, request: Request<HealingRequest>) -> Result<Response<HealingReply>, Status> {
        self.check(request.into_inner().to.as_ref())?;
        let records = self.context.healing.records().into_iter().map(Into::into).collect();
        Ok(Response::new(HealingReply { records }))
    }

    async fn access(&self, request: Request<AccessRequest>) -> Result<Response<AccessReply>, Status> {
        self.check(request.into_inner().to.as_ref())?;
        let document = self.context.access.get().map(|tell| tell()).unwrap_or_default();
        Ok(Response::new(AccessReply { document: document.into() }))
    }

    async fn queries(&self, request: Request<QueriesRequest>) -> Result<Response<QueriesReply>, Status> {
        let QueriesRequest { to, stop } = request.into_inner();
        self.check(to.as_ref())?;
        let document = self.context.queries.get().map(|tell| tell(stop.as_deref())).unwrap_or_default();
        Ok(Response::new(QueriesReply { document: document.into() }))
    }

    async fn notes(&self, request: Request<NotesRequest>) -> Result<Response<NotesReply>, Status> {
        let NotesRequest { to, tenant } = request.into_inner();
        self.check(to.as_ref())?;
        let notes = self.context.notes.get().cloned();
        let tell = tokio::task::spawn_blocking(move || notes.map(|notes| notes.tell(&tenant)).unwrap_or_default());
        let document = tell.await.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(NotesReply { document: document.into() }))
    }

    async fn backup(&self, request: Request<StepRequest>) -> Result<Response<StepReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let done = crate::backup_jobs::answer_step(&self.context, &self.services.archiver, &request.step).await;
        Ok(Response::new(StepReply { done: done.into() }))
    }

    async fn tier(&self, request: Request<StepRequest>) -> Result<Response<StepReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        Ok(Response::new(StepReply { done: self.services.tier.answer(&request.step).await.into() }))
    }

    async fn contribute(&self, request: Request<StepRequest>) -> Result<Response<StepReply>, Status> {
        let request = request.into_inner();
        // Any member will do. The caller knows the ids of the past, and this node may have replaced one of them.
        self.check(request.to.map(|to| Addressed { target_node: self.context.node_id(), ..to }).as_ref())?;
        Ok(Response::new(StepReply { done: self.services.salvage.answer(&request.step).await.into() }))
    }

    async fn keeping(&self, request: Request<StepRequest>) -> Result<Response<StepReply>, Status> {
        self.check(request.into_inner().to.as_ref())?;
        Ok(Response::new(StepReply { done: self.services.copier.reports().await }))
    }

    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<AskReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let reply = questions::answer(self, request.kind, &request.question).await;
        let reply = reply.map_err(|refusal| Status::failed_precondition(refusal.words()))?;
        Ok(Response::new(AskReply { reply: reply.into() }))
    }

    async fn add_counts(&self, request: Request<AddCountsRequest>) -> Result<Response<PartResult>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        let added = self.services.generators.add(request).await;
        Ok(Response::new(to_proto(added.map(|()| Default::default()))))
    }

    async fn limits(&self, request: Request<LimitsRequest>) -> Result<Response<LimitsReply>, Status> {
        let request = request.into_inner();
        self.check(request.to.as_ref())?;
        Ok(Response::new(self.services.limits.answer(&request)))
    }
}
