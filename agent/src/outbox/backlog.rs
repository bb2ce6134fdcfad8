//! The index of all requests without an acknowledgement, by queue and by segment. It reads no file and no clock.
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::protocol::Protocol;
use super::record::{self, Payload};
use super::segment;

/// Memory of a queue beside its requests. The sender's state of it is included.
const QUEUE_BYTES: usize = 1 << 10;

/// Requests of one protocol and tenant form a queue. A queue that is refused holds up no other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueueKey {
    pub(super) protocol: Protocol,
    /// Empty for the tenant of the client.
    pub(super) tenant: Arc<str>,
}

/// Name of a request for as long as it waits. Compaction does not change it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    pub(super) queue: QueueKey,
    /// Position in the queue.
    pub(super) turn: u64,
}

/// A request on disk.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Slot {
    pub(super) record: u64,
    /// In the segment of the record.
    pub(super) offset: u32,
    /// 0 for a request that was acknowledged ahead of an earlier one.
    pub(super) bytes: u32,
    pub(super) streams: u32,
    /// Seconds from the opening of the outbox to the write. They are negative for a request of an earlier run.
    pub(super) written_s: f32,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    first_turn: u64,
    /// The first one is never acknowledged.
    slots: VecDeque<Slot>,
}

/// Use of one segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) bytes: u64,
    pub(super) waiting_bytes: u64,
    pub(super) waiting_count: u64,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// No queue is empty.
    queues: BTreeMap<QueueKey, Queue>,
    segments: BTreeMap<u64, Usage>,
    disk_bytes: u64,
    memory_bytes: usize,
}

impl Queue {
    /// Requests without an acknowledgement, with their turns.
    pub(super) fn waiting(&self) -> impl Iterator<Item = (u64, &Slot)> {
        (self.first_turn..).zip(&self.slots).filter(|(_, slot)| slot.bytes > 0)
    }

    pub(super) fn first_turn(&self) -> u64 {
        self.first_turn
    }

    fn index(&self, turn: u64) -> Option<usize> {
        let index = usize::try_from(turn.checked_sub(self.first_turn)?).ok()?;
        self.slots.get(index).filter(|slot| slot.bytes > 0).map(|_| index)
    }
}

impl Usage {
    /// Whether a copy of the waiting requests alone would have at most half the size.
    pub(super) fn is_sparse(&self) -> bool {
        let frames_bytes = segment::HEADER_BYTES as u64 + self.waiting_count * (record::HEADER_BYTES as u64 + 1);
        2 * (self.waiting_bytes + frames_bytes) <= self.bytes
    }
}

impl Backlog {
    pub(super) fn queues(&self) -> &BTreeMap<QueueKey, Queue> {
        &self.queues
    }

    pub(super) fn segments(&self) -> &BTreeMap<u64, Usage> {
        &self.segments
    }

    /// Bytes of all segments.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.disk_bytes
    }

    /// Memory of this index.
    pub(super) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub(super) fn waiting_bytes(&self) -> u64 {
        self.segments.values().map(|usage| usage.waiting_bytes).sum()
    }

    pub(super) fn waiting_count(&self) -> u64 {
        self.segments.values().map(|usage| usage.waiting_count).sum()
    }

    /// The oldest request without an acknowledgement.
    pub(super) fn oldest(&self) -> Option<Slot> {
        self.queues.values().filter_map(|queue| queue.slots.front()).min_by_key(|slot| slot.record).copied()
    }

    /// The first waiting record of each queue.
    pub(super) fn cursors(&self) -> BTreeMap<QueueKey, u64> {
        self.queues.iter().filter_map(|(key, queue)| Some((key.clone(), queue.slots.front()?.record))).collect()
    }

    /// Adds a segment, or notes its new size.
    pub(super) fn set_size(&mut self, segment: u64, bytes: u64) {
        let usage = self.segments.entry(segment).or_default();
        self.disk_bytes = self.disk_bytes - usage.bytes + bytes;
        usage.bytes = bytes;
    }

    pub(super) fn remove(&mut self, segment: u64) {
        let usage = self.segments.remove(&segment).unwrap_or_default();
        assert_eq!(usage.waiting_count, 0, "a segment with waiting requests must stay");
        self.disk_bytes -= usage.bytes;
    }

    /// Number of the segment that holds a record.
    pub(super) fn segment_of(&self, record: u64) -> Option<u64> {
        self.segments.range(..=record).next_back().map(|(number, _)| *number)
    }

    /// Adds the wanted requests of the record that begins at `offset` in the newest segment.
    pub(super) fn add(
        &mut self,
        (record, offset): (u64, usize),
        payload: &Payload<'_>,
        written_s: f32,
        is_wanted: impl Fn(&QueueKey) -> bool,
    ) {
        let Some(usage) = self.segments.values_mut().next_back() else { return };
        for (head, place) in &payload.requests {
            let key = QueueKey { protocol: head.protocol, tenant: head.tenant.into() };
            if !is_wanted(&key) {
                continue;
            }
            let queue = self.queues.entry(key).or_insert_with(|| {
                self.memory_bytes += QUEUE_BYTES + head.tenant.len();
                Queue::default()
            });
            let (offset, bytes) = ((offset + place.start) as u32, place.len() as u32);
            queue.slots.push_back(Slot { record, offset, bytes, streams: head.streams, written_s });
            self.memory_bytes += size_of::<Slot>();
            usage.waiting_bytes += u64::from(bytes);
            usage.waiting_count += 1;
        }
    }

    /// Segment and slot of a request that still waits.
    pub(super) fn find(&self, ticket: &Ticket) -> Option<(u64, Slot)> {
        let queue = self.queues.get(&ticket.queue)?;
        let slot = queue.slots[queue.index(ticket.turn)?];
        Some((self.segment_of(slot.record)?, slot))
    }

    /// Takes out a request that is acknowledged or set aside.
    pub(super) fn finish(&mut self, ticket: &Ticket) {
        let Some(queue) = self.queues.get_mut(&ticket.queue) else { return };
        let Some(index) = queue.index(ticket.turn) else { return };
        let slot = &mut queue.slots[index];
        if let Some((_, usage)) = self.segments.range_mut(..=slot.record).next_back() {
            usage.waiting_bytes -= u64::from(slot.bytes);
            usage.waiting_count -= 1;
        }
        slot.bytes = 0;
        while queue.slots.front().is_some_and(|slot| slot.bytes == 0) {
            queue.slots.pop_front();
            queue.first_turn += 1;
            self.memory_bytes -= size_of::<Slot>();
        }
        if queue.slots.is_empty() {
            self.queues.remove(&ticket.queue);
            self.memory_bytes -= QUEUE_BYTES + ticket.queue.tenant.len();
        }
    }

    /// The waiting requests of a segment, in the order of the file.
    pub(super) fn waiting_in(&self, segment: u64) -> Vec<(Ticket, Slot)> {
        let end = self.segments.range(segment + 1..).next().map_or(u64::MAX, |(number, _)| *number);
        let mut found = Vec::new();
        for (key, queue) in &self.queues {
            let first = queue.slots.partition_point(|slot| slot.record < segment);
            let slots = (queue.first_turn + first as u64..).zip(queue.slots.range(first..));
            let slots = slots.take_while(|(_, slot)| slot.record < end).filter(|(_, slot)| slot.bytes > 0);
            found.extend(slots.map(|(turn, slot)| (Ticket { queue: key.clone(), turn }, *slot)));
        }
        found.sort_by_key(|(_, slot)| slot.offset);
        found
    }

    /// Notes the offset of a request in its compacted segment.
    ///
    /// The request may be acknowledged by now, and its turn given again in a new queue, so the record must match.
    pub(super) fn move_to(&mut self, ticket: &Ticket, record: u64, offset: u32) {
        if let Some(queue) = self.queues.get_mut(&ticket.queue)
            && let Some(index) = queue.index(ticket.turn).filter(|index| queue.slots[*index].record == record)
        {
            queue.slots[index].offset = offset;
        }
    }
}
