//! The receiving end of a [trunk](crate::trunk).

use futures::future::Either;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio::task::coop::unconstrained;
use tonic::{Status, Streaming};

use super::{Local, append, invalid, no_room};
use crate::ids::GroupId;
use crate::trunk::{WINDOW_BYTES, weight};
use crate::wire::{missing, proto};

/// Feeds the appends into their replicas, and the outcomes into `out`, until either ends.
pub(super) async fn serve(
    local: &Local,
    mut batches: Streaming<proto::AppendBatch>,
    out: &mpsc::Sender<Result<proto::ReplyBatch, Status>>,
) -> Result<(), Status> {
    let (mut running, mut bytes) = (FuturesUnordered::new(), 0);
    loop {
        tokio::select! {
            batch = batches.message(), if bytes <= WINDOW_BYTES => {
                let Some(batch) = batch? else { return Ok(()) };
                local.check_node(batch.version, &batch.cluster, batch.node)?;
                for append in batch.appends {
                    let weight = weight(&append);
                    bytes += weight;
                    running.push(begun(answer(local, append)).map(move |reply| (weight, reply)));
                }
            }
            Some(first) = running.next() => {
                // The other groups of the same sync are ready to run.
                tokio::task::yield_now().await;
                let ready = std::iter::from_fn(|| running.next().now_or_never().flatten());
                let done = std::iter::once(first).chain(ready).inspect(|(weight, _)| bytes -= weight);
                let replies = done.map(|(_, reply)| reply).collect();
                if out.send(Ok(proto::ReplyBatch { replies })).await.is_err() {
                    return Ok(());
                }
            }
            () = out.closed() => return Ok(()),
        }
    }
}

/// Polls `work` once. That queues an append at its replica, so the appends of a group keep their order.
fn begun<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let mut work = Box::pin(work);
    match unconstrained(&mut work).now_or_never() {
        Some(done) => Either::Left(std::future::ready(done)),
        None => Either::Right(work),
    }
}

async fn answer(local: &Local, message: proto::GroupAppend) -> proto::GroupReply {
    let proto::GroupAppend { id, group, replica, request } = message;
    let outcome = async {
        let opened = local.replica(group, replica)?;
        let request = request.ok_or_else(|| invalid(&missing("request")))?;
        if !request.entries.is_empty() && !local.admit.ask(GroupId(group)) {
            return Err(no_room());
        }
        append(&opened, request).await
    };
    match outcome.await {
        Ok(reply) => proto::GroupReply { id, reply: Some(reply), refusal: String::new() },
        Err(status) => proto::GroupReply { id, reply: None, refusal: status.message().to_owned() },
    }
}
