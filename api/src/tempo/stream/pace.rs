//! Times the messages of a streamed query: the first results at once, then an update at most every 500 ms, then the
//! complete answer.
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use trine_query::memory::Charge;

use super::update::Update;
use crate::error::ApiError;

const INTERVAL: Duration = Duration::from_millis(500);

/// A message with its memory.
pub(super) type Charged<T> = (T, Charge);

/// The update that waits for its turn.
pub(super) struct Pending<T>(Arc<watch::Sender<Option<Charged<T>>>>);

impl<T: Update> Pending<T> {
    /// Adds the results of a slice. `done` is the share of the range that has been read.
    pub(super) fn add(&self, done: f64, (mut update, mut held): Charged<T>) {
        if let Some(metrics) = update.metrics() {
            metrics.completed_jobs = (f64::from(metrics.completed_jobs) * done) as u32;
        }
        self.0.send_modify(|pending| {
            if let Some((earlier, earlier_held)) = pending.take() {
                update.absorb(earlier);
                held.absorb(earlier_held);
            }
            *pending = Some((update, held));
        });
    }

    /// Sends updates when they are due, until the client has left.
    async fn forward(&self, out: &mpsc::Sender<Result<Charged<T>, ApiError>>, is_first: &mut bool) {
        let mut changes = self.0.subscribe();
        let mut due = Instant::now() + INTERVAL;
        loop {
            let has_first_results = |pending: &Option<Charged<T>>| pending.as_ref().is_some_and(|p| p.0.has_results());
            tokio::select! {
                _ = changes.wait_for(has_first_results), if *is_first => {}
                () = sleep_until(due) => {}
            }
            drop(changes.wait_for(Option::is_some).await);
            let Ok(place) = out.reserve().await else { return };
            if let Some(update) = self.0.send_replace(None) {
                place.send(Ok(update));
            }
            *is_first = false;
            due = Instant::now() + INTERVAL;
        }
    }
}

/// Runs a query and returns its messages. Dropping them ends the query.
///
/// The query has a task of its own, so that a client that reads slowly holds no place in the pool of queries.
pub(super) fn paced<T, F>(query: impl FnOnce(Pending<T>) -> F) -> Messages<T>
where
    T: Update,
    F: Future<Output = Result<Charged<T>, ApiError>> + Send + 'static,
{
    let pending = Pending(Arc::new(watch::Sender::new(None)));
    let query = query(Pending(Arc::clone(&pending.0)));
    let (out, mut updates) = mpsc::channel(1);
    let task = tokio::spawn(async move {
        let mut is_first = true;
        let answer = tokio::select! {
            biased;
            () = out.closed() => return,
            () = pending.forward(&out, &mut is_first) => return,
            answer = query => answer,
        };
        // A quick query ends before its first update has had a turn. Its messages must not depend on that race.
        let first = pending.0.send_replace(None).filter(|update| is_first && answer.is_ok() && update.0.has_results());
        for message in first.map(Ok).into_iter().chain([answer]) {
            // The client may have left.
            drop(out.send(message).await);
        }
    });
    let split = |update: Result<Charged<T>, ApiError>| match update {
        Ok((update, held)) => {
            let keep_charged = move |message| {
                let _held = &held;
                Ok(message)
            };
            stream::iter(update.split()).map(keep_charged).left_stream()
        }
        Err(error) => stream::iter([Err(error.to_grpc())]).right_stream(),
    };
    // A query that panics must not look like a complete one.
    let panic =
        stream::once(task).filter_map(|ended| ready(ended.err().map(|e| Err(ApiError::Internal(e.to_string())))));
    stream::poll_fn(move |cx| updates.poll_recv(cx)).chain(panic).flat_map(split).boxed()
}

pub(super) type Messages<T> = stream::BoxStream<'static, Result<T, tonic::Status>>;

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use tokio::time::sleep;
    use trine_query::memory::Account;

    use super::*;
    use crate::tempo::pb;

    static MEMORY: LazyLock<Account> = LazyLock::new(Account::unbounded);

    fn found(traces: usize) -> Charged<pb::SearchResponse> {
        let metrics = Some(pb::SearchMetrics { completed_jobs: 16, total_jobs: 16, ..Default::default() });
        (pb::SearchResponse { traces: vec![Default::default(); traces], metrics, warnings: Vec::new() }, MEMORY.open())
    }

    /// Time in ms, traces and completed jobs of each message, if each slice takes 40 ms on a clock that the test moves.
    async fn messages(traces_per_slice: usize) -> Vec<(u128, usize, u32)> {
        let started = Instant::now();
        let messages = paced(|pending| async move {
            for slice in 1..=20 {
                sleep(Duration::from_millis(40)).await;
                pending.add(f64::from(slice) / 32.0, found(traces_per_slice));
            }
            Ok(found(32))
        });
        let note =
            |m: pb::SearchResponse| (started.elapsed().as_millis(), m.traces.len(), m.metrics.unwrap().completed_jobs);
        messages.map(|message| note(message.unwrap())).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn first_results_go_at_once_and_later_ones_wait() {
        assert_eq!(messages(1).await, [(40, 1, 0), (540, 12, 6), (800, 32, 16)]);
        assert_eq!(messages(0).await, [(500, 0, 6), (800, 32, 16)]);
    }

    #[tokio::test]
    async fn a_query_that_never_waits_sends_its_first_results_too() {
        let messages = paced(|pending| async move {
            pending.add(0.5, found(1));
            Ok(found(2))
        });
        assert_eq!(messages.map(|message| message.unwrap().traces.len()).collect::<Vec<_>>().await, [1, 2]);
    }

    #[tokio::test]
    async fn a_client_that_leaves_ends_the_query() {
        let (running, ended) = tokio::sync::oneshot::channel::<()>();
        let mut messages = paced(|pending| async move {
            let _running = running;
            pending.add(0.5, found(1));
            std::future::pending().await
        });
        messages.next().await.unwrap().unwrap();
        drop(messages);
        assert!(ended.await.is_err());
    }
}
