//! The one task of a shard that makes log entries: it takes whatever parts wait while earlier entries are in flight.
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};
use trine_raft::{Group, ProposeError, Proposed};
use trine_store::entry::{ENTRY_BYTES_MAX, Stamp, WriteEntryBuilder, check_body, encode_raise};
use trine_store::model::{Signal, Spreads};
use trine_store::part::{PartHead, PartRef, Remainder};
use trine_store::shard::{Expired, PartOutcome, ProposerTable};
use trine_store::slots::{Share, SlotRange};

use super::actor::Observed;
use super::cutoffs::cutoffs_of;
use super::handle::{Answered, Ends, PartRoom, SubmitError, Work};
use super::reply::EntryReply;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;
use crate::meta::MetaState;

/// Entries proposed and not yet applied. One more than is being written keeps disk and network busy; what waits
/// meanwhile goes into one entry, since most of what an entry costs does not depend on its length.
const ENTRIES_IN_FLIGHT: usize = 2;
/// A new entry is closed once it is this long, so that one more part stays under the cap.
const ENTRY_BYTES_TARGET: usize = 64 << 10;
/// A single part longer than this cannot be kept: the longest log line, its labels and metadata fit.
const PART_BYTES_MAX: usize = 1 << 20;
/// Time that a small entry waits for the parts that other nodes send at the same tick (ADR 0041).
const LINGER: Duration = Duration::from_millis(1);
/// Entries linger for this time after two parts have met. A lone part does not wait.
const DENSE_FOR: Duration = Duration::from_millis(20);
/// Parts of this length together are worth an entry. Shorter ones wait for the entry in flight.
const SMALL_BYTES: usize = 32 << 10;

/// Estimates the bytes that a part adds to an entry. References replace the labels of series there.
pub(crate) fn entry_bytes(part: &[u8]) -> usize {
    const SAMPLE_BYTES: usize = 16;
    match PartHead::decode(part) {
        Ok(head) if head.signal == Signal::Metrics => part.len().min(head.facts_count as usize * SAMPLE_BYTES),
        _ => part.len(),
    }
}

/// The parts that wait for the end of a window (ADR 0072).
#[derive(Default)]
struct Gathered {
    parts: Vec<Pending>,
    entry_bytes: usize,
    end: Option<Instant>,
}

/// A part on its way.
struct Pending {
    part: Bytes,
    done: oneshot::Sender<Result<PartOutcome, SubmitError>>,
    /// The facts that were left out of the part, and the former positions of its definitions.
    expired: Option<(Expired, Vec<u32>)>,
    _held: PartRoom,
}

impl Pending {
    fn acknowledge(self, mut outcome: PartOutcome) {
        if let Some((expired, positions)) = self.expired {
            for conflict in &mut outcome.conflicts {
                conflict.series = positions.get(conflict.series as usize).copied().unwrap_or(u32::MAX);
            }
            outcome.expired = Some(Box::new(expired));
        }
        answer(self.done, Ok(outcome));
    }
}

/// A part that every replica can apply.
enum Checked<'p> {
    /// It has another body if log lines came without a time.
    Whole(PartRef<'p>, Option<Vec<u8>>),
    /// The shard would hide some of its facts at once.
    Old(Remainder, Expired),
}

/// What an entry in flight carries.
enum Carried {
    Parts { table: u64, parts: Vec<Pending> },
    Entry { done: oneshot::Sender<Result<Answered, SubmitError>> },
}

type InFlight = BoxFuture<'static, (Carried, Result<Proposed, ProposeError>)>;

/// State of the proposer task.
pub(super) struct Proposer {
    shard: u32,
    group: Group,
    work: mpsc::Receiver<Work>,
    observed: Arc<Observed>,
    spreads: watch::Receiver<Spreads>,
    meta: watch::Receiver<Arc<MetaState>>,
    stamp_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    table: ProposerTable,
    /// Term in which the table began: another leader may have replaced it since.
    term: u64,
    gathered: Gathered,
    waiting: VecDeque<Pending>,
    in_flight: FuturesOrdered<InFlight>,
    /// The last time at which a part came while another one was here.
    met: Option<Instant>,
    /// The waiting parts are proposed at this time. Without it, they are proposed at once.
    due: Option<Instant>,
}

impl Proposer {
    pub(super) fn new(
        shard: u32,
        group: Group,
        work: mpsc::Receiver<Work>,
        observed: Arc<Observed>,
        (spreads, meta): (watch::Receiver<Spreads>, watch::Receiver<Arc<MetaState>>),
        stamp_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    ) -> Self {
        let table = ProposerTable::new(fresh_table());
        let (waiting, in_flight) = (VecDeque::new(), FuturesOrdered::new());
        Self {
            shard,
            group,
            work,
            observed,
            spreads,
            meta,
            stamp_ms,
            table,
            term: 0,
            gathered: Gathered::default(),
            waiting,
            in_flight,
            met: None,
            due: None,
        }
    }

    /// Runs until every handle is gone.
    pub(super) async fn run(mut self) {
        loop {
            let room = self.in_flight.len() < ENTRIES_IN_FLIGHT;
            let has_turn = self.in_flight.is_empty() || (room && !self.has_little());
            if has_turn && !self.waiting.is_empty() && self.due.is_none() {
                self.propose_waiting();
                continue;
            }
            let wake = self.due.or(self.gathered.end);
            tokio::select! {
                biased;
                Some((carried, result)) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.settle(carried, result);
                }
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {
                    if let Ok(work) = self.work.try_recv() {
                        self.take(work);
                    }
                    self.end_window();
                    self.due = None;
                }
                work = self.work.recv(), if room && self.due.is_none() => match work {
                    Some(work) => self.take(work),
                    None if self.in_flight.is_empty() => return,
                    None => {
                        // No handle is left; what is in flight still settles.
                        while let Some((carried, result)) = self.in_flight.next().await {
                            self.settle(carried, result);
                        }
                        return;
                    }
                },
            }
        }
    }

    /// Takes one piece of work and everything else that waits already.
    fn take(&mut self, first: Work) {
        let (mut next, now) = (Some(first), Instant::now());
        while let Some(work) = next {
            match work {
                Work::Part { part, done, _held, window_end: Some(end) } if end > now => {
                    self.gather(Pending { part, done, expired: None, _held }, end);
                }
                Work::Part { part, done, _held, .. } => {
                    if !self.waiting.is_empty() || !self.in_flight.is_empty() {
                        self.met = Some(now);
                    }
                    // There will be an entry anyway.
                    self.end_window();
                    self.waiting.push_back(Pending { part, done, expired: None, _held })
                }
                Work::Entry { payload, ends, done } => return self.propose_entry(payload, ends, done),
            }
            next = if self.waiting.len() < 1024 { self.work.try_recv().ok() } else { None };
        }
        let is_dense = self.met.is_some_and(|met| now < met + DENSE_FOR);
        let lingers = is_dense && !self.waiting.is_empty() && self.in_flight.is_empty() && self.has_little();
        self.due = lingers.then(|| now + LINGER);
    }

    /// Keeps a part until the end of its window, unless the entry is full.
    fn gather(&mut self, pending: Pending, end: Instant) {
        let gathered = &mut self.gathered;
        gathered.entry_bytes += entry_bytes(&pending.part);
        gathered.end = Some(gathered.end.map_or(end, |earlier| earlier.min(end)));
        gathered.parts.push(pending);
        if gathered.entry_bytes >= ENTRY_BYTES_TARGET {
            self.end_window();
        }
    }

    fn end_window(&mut self) {
        self.waiting.extend(std::mem::take(&mut self.gathered).parts);
    }

    fn has_little(&self) -> bool {
        self.waiting.iter().map(|pending| pending.part.len()).sum::<usize>() < SMALL_BYTES
    }

    fn new_table(&mut self) {
        self.table = ProposerTable::new(fresh_table());
    }

    fn check_term(&mut self) {
        let term = self.group.term();
        if term != self.term {
            self.term = term;
            self.new_table();
        }
    }

    fn propose_entry(&mut self, payload: Vec<u8>, ends: Ends, done: oneshot::Sender<Result<Answered, SubmitError>>) {
        // What waits was submitted before, and belongs into the head that the entry may close.
        self.end_window();
        while !self.waiting.is_empty() {
            self.propose_waiting();
        }
        self.enqueue(Carried::Entry { done }, payload, None);
        // The leader forgets the references that apply forgets.
        match ends {
            Ends::Nothing => {}
            Ends::Signal(signal) => self.table.forget(signal),
            Ends::Table => self.new_table(),
        }
    }

    /// The first writes of a new shard may come before the reconciler has raised it. They need the cluster's level, too.
    fn raise_if_behind(&mut self) {
        let level = self.meta.borrow().level;
        if self.observed.level() < level {
            self.enqueue(Carried::Entry { done: oneshot::channel().0 }, encode_raise(level), None);
        }
    }

    fn propose_waiting(&mut self) {
        self.check_term();
        self.raise_if_behind();
        let share = self.observed.view.load().logs.share.clone();
        // Nodes that have not heard of a restore yet route by the slots of the empty cluster.
        let restored = || Some(self.meta.borrow()).filter(|meta| meta.open_restore().is_some())?.slots_of(self.shard);
        let slots = share.as_ref().map(|share| share.slots()).or_else(restored);
        let mut entry = WriteEntryBuilder::new(self.table.id(), self.table.len());
        let mut parts = Vec::new();
        while let Some(pending) = self.waiting.pop_front() {
            let bytes = pending.part.clone();
            match self.checked(&bytes, slots, pending.expired.is_some()) {
                Err(error) => answer(pending.done, Err(error)),
                Ok(Checked::Old(rest, expired)) => self.keep_rest(pending, rest, expired),
                Ok(Checked::Whole(part, timed)) => {
                    let body = timed.as_deref().unwrap_or(part.body);
                    let long = entry.bytes_len() + pending.part.len() + body.len() - part.body.len() > ENTRY_BYTES_MAX;
                    if long && entry.parts_count() > 0 {
                        self.waiting.push_front(pending);
                        break;
                    }
                    let added = self.table.add(&mut entry, &PartRef { body, ..part });
                    match added {
                        Ok(()) => parts.push(pending),
                        Err(error) => answer(pending.done, Err(SubmitError::Invalid { reason: error.to_string() })),
                    }
                }
            }
            if entry.bytes_len() >= ENTRY_BYTES_TARGET {
                break;
            }
        }
        if !parts.is_empty() {
            let carried = Carried::Parts { table: self.table.id(), parts };
            self.enqueue(carried, entry.finish(), share.as_deref());
        }
    }

    /// Goes on with the facts of a part that have not expired.
    fn keep_rest(&mut self, pending: Pending, Remainder { part, positions }: Remainder, expired: Expired) {
        // Metadata of metric families needs no series.
        let has_metadata = |rest: PartRef<'_>| rest.signal == Signal::Metrics && !rest.body.is_empty();
        let is_empty = positions.is_empty() && !PartRef::decode(&part).is_ok_and(has_metadata);
        let pending = Pending { part: part.into(), expired: Some((expired, positions)), ..pending };
        if is_empty { pending.acknowledge(PartOutcome::default()) } else { self.waiting.push_front(pending) }
    }

    /// Decodes a part and checks its body, so that no replica ever meets one that it cannot apply. A rest is not cut again.
    fn checked<'p>(
        &self,
        part: &'p Bytes,
        slots: Option<SlotRange>,
        is_rest: bool,
    ) -> Result<Checked<'p>, SubmitError> {
        if part.len() > PART_BYTES_MAX {
            let reason = format!("{} bytes; at most {PART_BYTES_MAX} are possible", part.len());
            return Err(SubmitError::Invalid { reason });
        }
        let invalid = |e: trine_store::codec::Error| SubmitError::Invalid { reason: e.to_string() };
        let part = PartRef::decode(part).map_err(invalid)?;
        // This node's metadata may be behind its shard.
        if self.meta.borrow().tenant_deletions.refuses_writes(part.tenant)
            || self.observed.view.load().is_closed(part.tenant)
        {
            return Err(SubmitError::Invalid {
                reason: Refusal::TenantDeleted { tenant: part.tenant.to_owned() }.words(),
            });
        }
        let oldest = part.oldest_time().map_err(invalid)?;
        debug_assert!(check_body(part.signal, part.body, part.defs.len()).is_ok());
        // The router cuts the part anew once it knows the split. A line whose place is not settled here yet comes again, too.
        if slots.is_some_and(|slots| !part.is_within(slots, &self.spreads.borrow()).unwrap_or(false)) {
            return Err(SubmitError::Unknown { reason: "a split has moved slots to another shard".into() });
        }
        let cutoff = cutoffs_of(&self.observed.view.load(), part.signal).of(part.tenant);
        if oldest < cutoff
            && !is_rest
            && self.meta.borrow().leaders_refuse_expired()
            && let Some((rest, expired)) = part.without_expired(cutoff).map_err(invalid)?
        {
            return Ok(Checked::Old(rest, expired));
        }
        // The times come last, because they must not decide a line's slot.
        let timed = part.body_with_times().map_err(invalid)?;
        Ok(Checked::Whole(part, timed))
    }

    /// `share` has the slots that the entry's parts were checked against. Apply refuses them if another split has come since.
    fn enqueue(&mut self, carried: Carried, mut payload: Vec<u8>, share: Option<&Share>) {
        if self.observed.level() >= Level::SECOND {
            Stamp { time_ms: (self.stamp_ms)(), splits: share.map_or(0, |share| share.splits().len() as u16) }
                .put(&mut payload);
        }
        match self.group.propose(payload.into()) {
            Ok(reply) => self.in_flight.push_back(Box::pin(async move { (carried, reply.await) })),
            Err(error) => self.settle(carried, Err(error)),
        }
    }

    fn settle(&mut self, carried: Carried, result: Result<Proposed, ProposeError>) {
        let reply = match result {
            Ok(proposed) => {
                EntryReply::decode(&proposed.reply).map(|r| (r, proposed.position.index)).map_err(|e| e.to_string())
            }
            Err(error) => {
                self.new_table();
                return fail(carried, error);
            }
        };
        match (carried, reply) {
            (Carried::Parts { parts, .. }, Ok((EntryReply::Parts(outcomes), _))) if parts.len() == outcomes.len() => {
                for (pending, outcome) in parts.into_iter().zip(outcomes) {
                    pending.acknowledge(outcome);
                }
            }
            (Carried::Parts { table, parts }, Ok((EntryReply::UnknownTable, _))) => {
                debug!(shard = self.shard, parts = parts.len(), "reference table was replaced, proposing again");
                if table == self.table.id() {
                    self.new_table();
                }
                self.waiting.extend(parts);
            }
            (Carried::Entry { done }, Ok((reply, index))) if reply.is_without_parts() => {
                answer(done, Ok(Answered { index, reply }));
            }
            (carried, reply) => {
                warn!(shard = self.shard, ?reply, "reply does not fit its entry");
                fail(carried, ProposeError::Fatal("reply does not fit its entry".into()));
            }
        }
    }
}

fn fresh_table() -> u64 {
    // Zero is the empty table of a fresh head.
    rand::random::<u64>().max(1)
}

/// The receiver may be gone: its client hung up.
fn answer<T>(done: oneshot::Sender<T>, value: T) {
    drop(done.send(value));
}

fn fail(carried: Carried, error: ProposeError) {
    let error = match error {
        ProposeError::NotLeader { leader } => SubmitError::NotLeader { leader_node: leader.map(|(_, node)| node.0) },
        ProposeError::Unknown { .. } => SubmitError::Unknown { reason: "the leader has changed".into() },
        ProposeError::Busy => SubmitError::Busy { what: "the queue of a raft group" },
        ProposeError::Stopped => SubmitError::Unknown { reason: "the raft group stopped".into() },
        ProposeError::Fatal(reason) => SubmitError::Unknown { reason },
    };
    match carried {
        Carried::Entry { done } => answer(done, Err(error)),
        Carried::Parts { parts, .. } => {
            for pending in parts {
                answer(pending.done, Err(error.clone()));
            }
        }
    }
}
