//! Joins the requests that arrive while the disk writes those before them. A request that comes alone never waits.
use tokio::sync::{mpsc, oneshot};

use super::parts::Part;
use crate::intake::batches::{Batches, Unsafe};
use crate::intake::http::Admitted;
use crate::intake::running::Stop;
use crate::outbox::Outbox;

/// Bytes up to which requests are joined.
const JOINED_BYTES_MAX: usize = 1 << 20;

/// The way to the task. The task ends when all clones are dropped.
#[derive(Clone)]
pub(super) struct Batcher(mpsc::UnboundedSender<Parcel>);

/// A request that waits. Its memory bounds the channel.
struct Parcel {
    parts: Vec<Part>,
    admitted: Admitted,
    done: oneshot::Sender<Result<(), Unsafe>>,
}

impl Batcher {
    pub(super) fn new(outboxes: Vec<Outbox>, stop: Stop) -> (Self, impl Future<Output = ()>) {
        let (sender, parcels) = mpsc::unbounded_channel();
        (Self(sender), run(parcels, outboxes, stop))
    }

    /// Returns once all outboxes have the parts on disk.
    pub(super) async fn make_durable(&self, parts: Vec<Part>, admitted: Admitted) -> Result<(), Unsafe> {
        let (done, outcome) = oneshot::channel();
        self.0.send(Parcel { parts, admitted, done }).map_err(|_| Unsafe::Stopping)?;
        outcome.await.unwrap_or(Err(Unsafe::Stopping))
    }
}

async fn run(mut parcels: mpsc::UnboundedReceiver<Parcel>, outboxes: Vec<Outbox>, stop: Stop) {
    while let Some(first) = parcels.recv().await {
        let mut joined = Vec::new();
        let mut waiting = Vec::new();
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(Parcel { parts, admitted, done }) = next {
            // A client that has given up sends its request again.
            if !done.is_closed() {
                bytes += parts.iter().map(|part| part.protobuf.len()).sum::<usize>();
                parts.into_iter().for_each(|part| join(&mut joined, &admitted.tenant, part));
                waiting.push((admitted, done));
            }
            next = if bytes < JOINED_BYTES_MAX { parcels.try_recv().ok() } else { None };
        }
        let mut batches = Batches::new(&outboxes);
        for (tenant, part) in joined {
            batches.add_request(part.protocol, tenant.as_deref(), &part.protobuf, part.items);
        }
        let all_gone = futures::future::join_all(waiting.iter_mut().map(|(_, done)| done.closed()));
        let outcome = tokio::select! {
            biased;
            outcome = batches.make_durable(&stop) => outcome,
            // A disk that does not answer must not hold up a stop.
            _ = async { tokio::join!(stop.due(), all_gone) } => Err(Unsafe::Stopping),
        };
        for (admitted, done) in waiting {
            drop(admitted);
            drop(done.send(outcome.clone()));
        }
    }
}

/// Puts a part behind the last one of its tenant and signal, or else begins another request.
fn join(joined: &mut Vec<(Option<String>, Part)>, tenant: &Option<String>, part: Part) {
    match joined.iter_mut().rfind(|(other, last)| other == tenant && last.protocol == part.protocol) {
        Some((_, last)) if last.protobuf.len() + part.protobuf.len() <= JOINED_BYTES_MAX => {
            last.protobuf.extend_from_slice(&part.protobuf);
            last.items += part.items;
        }
        _ => joined.push((tenant.clone(), part)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::Protocol::{OtlpLogs, OtlpTraces};

    #[test]
    fn only_parts_of_one_tenant_and_signal_are_joined() {
        let mut joined = Vec::new();
        let parts = [("a", OtlpLogs, 1), ("b", OtlpLogs, 2), ("a", OtlpTraces, 4), ("a", OtlpLogs, 8)];
        for (tenant, protocol, bytes) in parts.into_iter().chain([("a", OtlpLogs, JOINED_BYTES_MAX)]) {
            join(&mut joined, &Some(tenant.to_owned()), Part { protocol, protobuf: vec![0; bytes], items: 1 });
        }
        let sizes: Vec<_> = joined.iter().map(|(_, part)| (part.protobuf.len(), part.items)).collect();
        assert_eq!(sizes, [(9, 2), (2, 1), (4, 1), (JOINED_BYTES_MAX, 1)]);
    }
}
