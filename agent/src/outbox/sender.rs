//! The task that sends the backlog of one outbox, for as long as it takes.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use tracing::{error, info, warn};
use trine_store::error_chain;

use super::backlog::Ticket;
use super::config::BackoffConfig;
use super::delivery::{Courier, Failure};
use super::error::Error;
use super::prober;
use super::progress::Progress;
use super::schedule::Schedule;

/// Time between two warnings about a receiver that keeps failing.
const WARNING_PERIOD: Duration = Duration::from_mins(1);

struct Sender {
    courier: Arc<Courier>,
    schedule: Schedule,
    /// The rest of failed requests that were divided. Any other request is read from disk for each try.
    unfinished: BTreeMap<Ticket, Progress>,
    warned_at: Option<Instant>,
    /// Whether the log's last word about the receiver was a warning.
    has_warned: bool,
}

/// Sends the backlog, and the parked streams beside it.
pub(super) async fn run(courier: Courier, backoff: BackoffConfig) {
    let courier = Arc::new(courier);
    // Agents begin at different nodes, so that the first URL does not get the load of all.
    let first = rand::random_range(0..courier.nodes.count());
    let parked = async {
        match prober::run(courier.clone(), backoff, first).await {
            Ok(()) | Err(Failure::Disk(Error::Stopped)) => {}
            Err(failure) => {
                let error = error_chain(&failure);
                error!(client = courier.shared.name, error, "parked streams are no longer sent; restart the agent");
            }
        }
    };
    tokio::join!(send_backlog(courier.clone(), backoff, first), parked);
}

async fn send_backlog(courier: Arc<Courier>, backoff: BackoffConfig, first: usize) {
    let shared = courier.shared.clone();
    let schedule = Schedule::new(backoff, courier.nodes.count(), first, shared.bounds.memory_bytes / 4);
    let mut sender = Sender { courier, schedule, unfinished: BTreeMap::new(), warned_at: None, has_warned: false };
    let mut flying = FuturesUnordered::new();
    loop {
        let now = Instant::now();
        while let Some((ticket, node)) = sender.start(now) {
            let courier = sender.courier.clone();
            let mut progress = sender.unfinished.remove(&ticket).unwrap_or_default();
            flying.push(async move {
                let outcome = courier.deliver(&ticket, node, &mut progress).await;
                (ticket, node, outcome.map_err(|failure| (failure, progress)))
            });
        }
        let wake_at = sender.schedule.wake_at(now);
        tokio::select! {
            Some((ticket, node, outcome)) = flying.next() => match outcome {
                Ok(()) => sender.succeed(&ticket, node),
                Err((failure, progress)) => sender.fail(ticket, node, &failure, progress),
            },
            () = shared.written.notified() => {}
            () = tokio::time::sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
        }
    }
}

impl Sender {
    fn start(&mut self, now: Instant) -> Option<(Ticket, usize)> {
        self.schedule.start(&self.courier.shared.lock().backlog, now)
    }

    fn succeed(&mut self, ticket: &Ticket, node: usize) {
        let shared = &self.courier.shared;
        let mut state = shared.lock();
        state.backlog.finish(ticket);
        state.is_unsaved = true;
        self.schedule.succeed(ticket, node, &state.backlog);
        let is_well = !self.schedule.has_trouble();
        if is_well {
            state.send_error = None;
        }
        drop(state);
        shared.wake_writer();
        shared.announce();
        if is_well && std::mem::take(&mut self.has_warned) {
            info!(client = shared.name, "the receiver takes requests again");
        }
    }

    fn fail(&mut self, ticket: Ticket, node: usize, failure: &Failure, mut progress: Progress) {
        let shared = &self.courier.shared;
        let now = Instant::now();
        if progress.take_advance() {
            self.schedule.advance(&ticket);
        }
        self.schedule.fail(&ticket, node, failure.setback(), now, rand::random());
        let error = self.courier.describe(&ticket.queue, node, failure);
        if self.warned_at.is_none_or(|warned_at| now >= warned_at + WARNING_PERIOD) {
            warn!(client = shared.name, error, "a request failed; it stays in the outbox and is sent again");
            self.warned_at = Some(now);
            self.has_warned = true;
        }
        let mut state = shared.lock();
        state.counts.retries += 1;
        state.send_error = Some(error);
        drop(state);
        // A failing queue may be the reason to compact.
        shared.wake_writer();
        let held_bytes: usize = self.unfinished.values().map(Progress::bytes).sum();
        if progress.is_divided() && held_bytes <= shared.bounds.memory_bytes / 8 {
            self.unfinished.insert(ticket, progress);
        }
    }
}
