//! Clients of the other nodes: one connection a node, made when it is needed, following changes of its address.
//! If that connection is compressed, blocks get a plain one of their own.
use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};
use trine_raft::{Address, Link, NodeId, PeerBook};
use trine_store::codec::Reader;
use trine_store::model::Signal;
use trine_store::objects::Object;
use trine_store::shard::BlockEntry;

use super::proto::node_client::NodeClient;
use super::proto::{Addressed, AwaitedBlocks, BlockRecord, ListBlocksReply, ListBlocksRequest, ReadBlockRequest};
use crate::error::PeerError;
use crate::shard::{Awaited, BlockSource, ListedBlock, ListedBlocks};

/// Largest message either way: a request's parts, or a frame.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Bytes that a peer may send ahead in one reply. They wait in this node's memory.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Bounds of the same for all its replies. HTTP/2 allows less than 2 GiB.
const WINDOW_BYTES_MIN: u64 = 64 << 20;
const WINDOW_BYTES_MAX: u64 = 1 << 30;

/// Time limit for a node to list a shard's blocks.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection and the address line for one request.
pub(crate) struct Call {
    pub(crate) client: NodeClient<Channel>,
    pub(crate) to: Option<Addressed>,
}

type Clients = Mutex<HashMap<u64, (Address, NodeClient<Channel>)>>;

/// Connections to peers by node id.
#[derive(Debug)]
pub struct Peers {
    book: Arc<PeerBook>,
    window_bytes: u32,
    cluster: Mutex<String>,
    clients: Clients,
    block_clients: Clients,
}

impl Peers {
    pub fn new(book: Arc<PeerBook>, memory_budget_bytes: u64) -> Self {
        // A full window stops all replies of a peer. It follows the memory of queries, so that their accounts refuse first.
        let window_bytes = (memory_budget_bytes / 4).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX) as u32;
        Self {
            book,
            window_bytes,
            cluster: Mutex::new(String::new()),
            clients: Clients::default(),
            block_clients: Clients::default(),
        }
    }

    /// Names the cluster in every later request.
    pub fn set_cluster(&self, cluster: &str) {
        *self.cluster.lock().unwrap_or_else(PoisonError::into_inner) = cluster.to_owned();
    }

    /// The address line of a request to `node`.
    pub fn to(&self, node: u64) -> Option<Addressed> {
        let cluster = self.cluster.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Some(Addressed { cluster, target_node: node })
    }

    /// A client of a node whose address is known.
    pub fn client(&self, node: u64) -> Result<NodeClient<Channel>, PeerError> {
        self.kept(&self.clients, node, self.address(node)?)
    }

    /// The same for blocks, which are compressed already.
    fn block_client(&self, node: u64) -> Result<NodeClient<Channel>, PeerError> {
        let address = self.address(node)?;
        let plain = address.clone().uncompressed();
        self.kept(if plain == address { &self.clients } else { &self.block_clients }, node, plain)
    }

    fn address(&self, node: u64) -> Result<Address, PeerError> {
        self.book.address(NodeId(node)).ok_or(PeerError::NoAddress { node })
    }

    fn kept(&self, clients: &Clients, node: u64, address: Address) -> Result<NodeClient<Channel>, PeerError> {
        let mut clients = clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((at, client)) = clients.get(&node)
            && *at == address
        {
            return Ok(client.clone());
        }
        let client = self.connect(&address)?;
        clients.insert(node, (address, client.clone()));
        Ok(client)
    }

    /// A client of the node at `address`, connected at its first use.
    pub fn connect(&self, address: &Address) -> Result<NodeClient<Channel>, PeerError> {
        connect(address, self.book.link(), self.window_bytes)
    }

    async fn list(&self, node: NodeId, shard: u32, awaited: Option<AwaitedBlocks>) -> io::Result<ListBlocksReply> {
        let mut client = self.client(node.0).map_err(io::Error::other)?;
        let request = ListBlocksRequest { to: self.to(node.0), shard, tenant: String::new(), awaited };
        answer(LIST_TIMEOUT, client.list_blocks(request)).await.map_err(io::Error::other)
    }
}

fn connect(address: &Address, link: &Arc<Link>, window_bytes: u32) -> Result<NodeClient<Channel>, PeerError> {
    let bad_address = |source| PeerError::BadAddress { address: address.to_string(), source: Arc::new(source) };
    let configured = |endpoint: Endpoint| {
        endpoint
            .connect_timeout(Duration::from_secs(1))
            .tcp_nodelay(true)
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(window_bytes)
    };
    let channel = address.connect_lazy(link, configured).map_err(bad_address)?;
    Ok(NodeClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX))
}

/// The answer to a call, or [`PeerError::Late`] after `patience`.
pub(crate) async fn answer<T>(
    patience: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, PeerError> {
    let answered = tokio::time::timeout(patience, call).await.map_err(|_| PeerError::Late)?;
    Ok(answered?.into_inner())
}

#[async_trait]
impl BlockSource for Peers {
    async fn read_block(
        &self,
        node: NodeId,
        shard: u32,
        file: &str,
        offset: u64,
        is_new: bool,
    ) -> io::Result<BoxStream<'static, io::Result<Bytes>>> {
        let mut client = self.block_client(node.0).map_err(io::Error::other)?;
        let request = ReadBlockRequest { to: self.to(node.0), shard, file: file.to_owned(), offset, is_new };
        let stream = client.read_block(request).await.map_err(failed)?.into_inner();
        Ok(stream.map(|chunk| chunk.map(|c| c.data).map_err(failed)).boxed())
    }

    async fn list_blocks(&self, node: NodeId, shard: u32) -> io::Result<ListedBlocks> {
        let reply = self.list(node, shard, None).await?;
        let blocks = reply.blocks.into_iter().map(listed).collect::<io::Result<_>>()?;
        let compacted = (reply.compactions_pending == 0).then_some(reply.compaction);
        Ok(ListedBlocks { position: reply.position, compacted, blocks })
    }

    async fn new_blocks(&self, node: NodeId, shard: u32, awaited: Awaited) -> io::Result<Option<Vec<BlockEntry>>> {
        let Awaited { index, is_compaction, files, waits } = awaited;
        let reply = self.list(node, shard, Some(AwaitedBlocks { index, is_compaction, files, waits })).await?;
        let entries = reply.blocks.into_iter().map(|record| listed(record).map(|block| block.entry));
        let entries = entries.collect::<io::Result<Vec<_>>>()?;
        Ok((!reply.is_coming).then_some(entries))
    }
}

fn failed(status: Status) -> io::Error {
    io::Error::other(PeerError::from(status))
}

pub(crate) fn listed(record: BlockRecord) -> io::Result<ListedBlock> {
    let invalid = |what| io::Error::new(io::ErrorKind::InvalidData, format!("{what} of a listed block"));
    let signal = u8::try_from(record.signal).ok().and_then(Signal::from_u8).ok_or_else(|| invalid("signal"))?;
    let digest = <[u8; 16]>::try_from(&*record.digest).map_err(|_| invalid("digest"))?;
    if !record.object.is_empty() {
        let object = Object::decode(&mut Reader::new(&record.object)).map_err(|_| invalid("object"))?;
        return Ok(ListedBlock { entry: object.evicted(), damaged: record.damaged });
    }
    let BlockRecord { file, bytes, crc, facts, series, min_time, max_time, damaged, made_at, window_ms, .. } = record;
    let digest = u128::from_le_bytes(digest);
    Ok(ListedBlock {
        entry: BlockEntry {
            signal,
            file,
            bytes,
            crc,
            facts,
            series,
            min_time,
            max_time,
            digest,
            made_at,
            window_ms,
            cold: None,
        },
        damaged,
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::Full;
    use prost::Message;
    use tonic::body::Body;
    use tonic::service::Routes;
    use tonic::transport::Server;
    use tonic::transport::server::TcpIncoming;

    use super::*;
    use crate::rpc::proto::BlockChunk;

    const CHUNK_BYTES: usize = 5 << 20;

    /// Starts a peer that answers each call with one chunk.
    fn peer() -> Address {
        let chunk = BlockChunk { data: vec![7_u8; CHUNK_BYTES].into() }.encode_to_vec();
        let mut framed = vec![0_u8];
        framed.extend((chunk.len() as u32).to_be_bytes());
        framed.extend(chunk);
        let framed = Bytes::from(framed);
        let router = Routes::default().into_axum_router().fallback_service(tower::service_fn(move |_| {
            let reply = http::Response::new(Body::new(Full::new(framed.clone())));
            async { Ok::<_, Infallible>(reply) }
        }));
        let address = trine_test_kit::own_address();
        let incoming = TcpIncoming::bind(address).unwrap();
        let server = Server::builder().add_routes(router.into());
        tokio::spawn(async move { server.serve_with_incoming(incoming).await.unwrap() });
        let name = address.to_string();
        Address::new(&name, None)
    }

    #[tokio::test]
    async fn a_reply_passes_twenty_unread_ones() {
        let mut client = Peers::new(Arc::default(), 0).connect(&peer()).unwrap();
        let mut replies = Vec::new();
        for _ in 0..=20 {
            replies.push(client.read_block(ReadBlockRequest::default()).await.unwrap().into_inner());
        }
        let last = tokio::time::timeout(Duration::from_secs(60), replies[20].message()).await;
        assert_eq!(last.expect("the unread replies fill the window").unwrap().unwrap().data.len(), CHUNK_BYTES);
    }
}
