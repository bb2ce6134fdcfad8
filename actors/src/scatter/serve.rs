//! Fragments of other nodes. Each one has an account of its own, and ends when that must yield.
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;
use trine_query::fragment::{Fragment, FragmentLimits, Language};
use trine_query::memory::Account;
use trine_query::{Error, Result};
use trine_raft::Readers;
use trine_store::index::Restriction;

use super::{Asked, ClusterScatter, Reply};
use crate::rpc::proto::FragmentRequest;

const TIMEOUT_MS_MAX: u64 = 3_600_000;
/// A smaller answer fits into the window of its stream, so it needs no task.
const UNWATCHED_BYTES_MAX: usize = 256 << 10;

type Replies = BoxStream<'static, Result<Reply>>;

impl ClusterScatter {
    pub(crate) fn serve(&self, request: FragmentRequest) -> std::result::Result<Replies, Status> {
        let language = u8::try_from(request.language).ok().and_then(Language::from_u8);
        let language = language.ok_or_else(|| Status::unimplemented(format!("query language {}", request.language)))?;
        let fragment = Fragment { language, payload: request.payload };
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.min(TIMEOUT_MS_MAX));
        let tenant: Arc<str> = request.tenant.into();
        let payer = request.payer.map_or_else(|| tenant.clone(), Arc::from);
        let budget = &self.context.budget;
        let pool = if request.is_for_rules { &budget.rule_queries } else { &budget.queries };
        let memory = pool.account_for(&payer);
        let restriction = (!request.restriction.is_empty()).then(|| Restriction::decode(&request.restriction));
        let restriction = restriction.transpose().map_err(|error| Status::invalid_argument(error.to_string()))?;
        let limits = FragmentLimits::new(request.reply_bytes_max, deadline.into_std(), memory.clone())
            .restricted(restriction.map(Arc::new).as_ref());
        let asked = Asked {
            shards: request.shards,
            points: request.points,
            readers: if request.any_replica { Readers::Any } else { Readers::Leaders },
            accept_incomplete: request.accept_incomplete,
            with_votes: request.with_votes,
        };
        Ok(watched(self.local(fragment, tenant, asked, limits), memory, deadline))
    }
}

/// Moves a large answer to a task. The connection does not poll a stream whose peer has stopped reading.
fn watched(mut replies: Replies, memory: Account, deadline: Instant) -> Replies {
    let (mut memory, mut bytes) = (Some(memory), 0);
    let next = move |cx: &mut Context<'_>| {
        let reply = ready!(replies.poll_next_unpin(cx));
        if let Some(Ok(Reply::Frame(frame))) = &reply {
            bytes += frame.len();
        }
        if let Some(memory) = memory.take_if(|_| bytes > UNWATCHED_BYTES_MAX) {
            let (tx, mut rx) = mpsc::channel(1);
            let rest = std::mem::replace(&mut replies, stream::poll_fn(move |cx| rx.poll_recv(cx)).boxed());
            tokio::spawn(pass_on(rest, tx, memory, deadline));
        }
        Poll::Ready(reply)
    };
    stream::poll_fn(next).boxed()
}

/// Ends with the receiver at the latest.
async fn pass_on(mut replies: Replies, tx: mpsc::Sender<Result<Reply>>, memory: Account, deadline: Instant) {
    let passing = async {
        while let Some(reply) = replies.next().await {
            if tx.send(reply).await.is_err() {
                return;
            }
        }
    };
    let error = tokio::select! {
        biased;
        () = passing => return,
        () = tx.closed() => return,
        () = poll_fn(|cx| memory.poll_yield(cx)) => Error::Memory(memory.refusal()),
        () = tokio::time::sleep_until(deadline) => Error::Timeout,
    };
    drop(replies);
    drop(tx.send(Err(error)).await);
}

#[cfg(test)]
mod tests {
    use trine_query::memory::{QueryMemory, hold};
    use trine_store::fair::Limit;

    use super::*;

    const MIB: u64 = 1 << 20;

    #[tokio::test]
    async fn frames_that_a_peer_does_not_read_yield_to_a_smaller_tenant() {
        let pool = QueryMemory::shared(Limit { capacity: 16 * MIB, reserve: 16 * MIB }, 16 * MIB);
        let large = pool.account_for(&"large".into());
        let frame = || Reply::Frame(hold(&large, vec![0; MIB as usize].into()).unwrap());
        let frames: Vec<Result<Reply>> = (0..15).map(|_| Ok(frame())).collect();
        let mut replies =
            watched(stream::iter(frames).boxed(), large.clone(), Instant::now() + Duration::from_secs(60));
        assert!(replies.next().await.unwrap().is_ok());
        let _small = pool.account_for(&"small".into()).charge(4 * MIB).unwrap();
        while large.held_bytes() > MIB {
            tokio::task::yield_now().await;
        }
        let rest: Vec<_> = replies.map(|reply| reply.map(drop)).collect().await;
        assert!(matches!(rest[..], [Ok(()), Err(Error::Memory(_))]), "{rest:?}");
    }
}
