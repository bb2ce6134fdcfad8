//! Decides which request goes to which node next. It reads no clock and opens no connection.
use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use tokio::time::Instant;

use super::backlog::{Backlog, Queue, QueueKey, Ticket};
use super::config::BackoffConfig;

/// Requests on their way, of all queues.
const FLYING_MAX: usize = 8;
/// Requests on their way, of one queue, and also of all failing queues together. The rest is for the others.
const SHARE_MAX: usize = 4;
/// A request may start while this many earlier ones of its queue lack an acknowledgement, at most.
const WINDOW: u64 = 16;
/// Longest pause that a `Retry-After` can ask for. A wrong header must not stop the agent for days.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(10);

/// The sender's view of all queues.
#[derive(Debug)]
pub(super) struct Schedule {
    backoff: BackoffConfig,
    nodes_count: usize,
    flying_bytes_max: usize,
    /// Bytes of the requests on their way.
    flying: BTreeMap<Ticket, usize>,
    troubles: BTreeMap<QueueKey, Trouble>,
    /// The node of the last success. Queues without trouble use it.
    node: usize,
    /// The queue of the last start. The next search begins behind it.
    last: Option<QueueKey>,
}

/// State of a queue whose last request has failed.
#[derive(Debug)]
struct Trouble {
    node: usize,
    /// Nodes that have failed since the last pause.
    tried: usize,
    pauses: u32,
    until: Instant,
}

/// A failure as the schedule sees it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Setback {
    pub(super) retry_after: Option<Duration>,
    /// Whether the tenant is over a limit, which all nodes would say.
    pub(super) is_rate_limit: bool,
}

impl Setback {
    /// The pause that the receiver asks for.
    pub(super) fn asked(self) -> Duration {
        self.retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)
    }
}

impl Schedule {
    pub(super) fn new(backoff: BackoffConfig, nodes_count: usize, node: usize, flying_bytes_max: usize) -> Self {
        let (flying, troubles) = Default::default();
        Self { backoff, nodes_count, flying_bytes_max, flying, troubles, node, last: None }
    }

    /// Picks a request and its node, and counts it as on its way. The queues take turns.
    pub(super) fn start(&mut self, backlog: &Backlog, now: Instant) -> Option<(Ticket, usize)> {
        let flying_bytes: usize = self.flying.values().sum();
        if self.flying.len() >= FLYING_MAX || !self.flying.is_empty() && flying_bytes >= self.flying_bytes_max {
            return None;
        }
        let behind = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut queues = backlog.queues().range((behind, Bound::Unbounded)).chain(backlog.queues());
        let (ticket, bytes) = queues.find_map(|(key, queue)| self.next_in(key, queue, now))?;
        let node = self.troubles.get(&ticket.queue).map_or(self.node, |trouble| trouble.node);
        self.flying.insert(ticket.clone(), bytes);
        self.last = Some(ticket.queue.clone());
        Some((ticket, node))
    }

    /// The first request of a queue that shares no stream with an earlier one that lacks its acknowledgement.
    fn next_in(&self, key: &QueueKey, queue: &Queue, now: Instant) -> Option<(Ticket, usize)> {
        let own = self.flying.keys().filter(|ticket| ticket.queue == *key).count();
        let failing = || self.flying.keys().filter(|ticket| self.troubles.contains_key(&ticket.queue)).count();
        let is_held = match self.troubles.get(key) {
            Some(trouble) => trouble.until > now || own > 0 || failing() >= SHARE_MAX,
            None => own >= SHARE_MAX,
        };
        if is_held {
            return None;
        }
        let mut earlier = 0;
        for (turn, slot) in queue.waiting().take_while(|(turn, _)| *turn < queue.first_turn() + WINDOW) {
            let ticket = Ticket { queue: key.clone(), turn };
            if slot.streams & earlier == 0 && !self.flying.contains_key(&ticket) {
                return Some((ticket, slot.bytes as usize));
            }
            earlier |= slot.streams;
        }
        None
    }

    /// The next end of a pause.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.troubles.values().map(|trouble| trouble.until).filter(|until| *until > now).min()
    }

    pub(super) fn has_trouble(&self) -> bool {
        !self.troubles.is_empty()
    }

    pub(super) fn succeed(&mut self, ticket: &Ticket, node: usize, backlog: &Backlog) {
        self.flying.remove(ticket);
        self.node = node;
        // The success of a later request says nothing about the one that failed, and must not end its pause.
        let is_first = backlog.queues().get(&ticket.queue).is_none_or(|queue| queue.first_turn() > ticket.turn);
        if is_first {
            self.troubles.remove(&ticket.queue);
        }
    }

    /// Notes that the receiver has taken a piece of a request. The next pause is then a short one again.
    pub(super) fn advance(&mut self, ticket: &Ticket) {
        if let Some(trouble) = self.troubles.get_mut(&ticket.queue) {
            trouble.pauses = 0;
        }
    }

    /// Notes a failure. `jitter` is between 0 and 1, and keeps the agents of a cluster from returning all at once.
    pub(super) fn fail(&mut self, ticket: &Ticket, node: usize, setback: Setback, now: Instant, jitter: f64) {
        self.flying.remove(ticket);
        let new = Trouble { node, tried: 0, pauses: 0, until: now };
        let trouble = self.troubles.entry(ticket.queue.clone()).or_insert(new);
        let asked = now + setback.asked();
        // Requests that travelled together fail together, and count as one failure.
        if trouble.node == node && trouble.until <= now {
            trouble.node = (node + 1) % self.nodes_count;
            trouble.tried += 1;
        }
        if setback.is_rate_limit || trouble.tried >= self.nodes_count {
            if trouble.until <= now {
                let pause = self.backoff.pause(trouble.pauses).mul_f64(1.0 - jitter / 2.0);
                trouble.until = now + pause.max(self.backoff.pause(0));
                trouble.pauses = trouble.pauses.saturating_add(1);
            }
            trouble.tried = 0;
            trouble.until = trouble.until.max(asked);
        } else if trouble.until > now {
            trouble.until = trouble.until.max(asked);
        }
    }
}

#[cfg(test)]
mod tests;
