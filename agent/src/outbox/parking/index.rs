//! The parked requests by stream, their bounds, and the choice of the next try. It reads no file and no clock.
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};

use crate::outbox::backlog::QueueKey;
use crate::outbox::config::BackoffConfig;
use crate::outbox::shared::Parked;

/// Memory of a stream beside its requests.
const STREAM_BYTES: u64 = 192;
/// Time for which new streams are still tried apart from the known ones after a refusal.
const CAUTION: Duration = Duration::from_mins(1);
/// Longest pause between two tries of refused streams.
const RETRY_PAUSE_MAX: Duration = Duration::from_mins(1);
/// Streams of one try.
const GROUP_MAX: usize = 1024;

/// A request in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) offset: u32,
    pub(super) bytes: u32,
    /// Size before compression. It is 0 once the request is counted as damaged.
    pub(super) message_bytes: u32,
    /// Unix seconds.
    pub(super) written_s: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub(super) disk_bytes: u64,
    pub(super) memory_bytes: u64,
}

/// The fate of new lines of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Send,
    Park,
    SetAside,
    /// There is no room, and the lines may still pass, so their queue waits.
    Wait,
}

/// The first requests of some streams, which are sent as one. No other try takes these streams until it has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::outbox) struct Choice {
    pub(in crate::outbox) queue: QueueKey,
    /// The key of each stream, and the number of its requests.
    pub(super) streams: Vec<(u64, usize)>,
}

#[derive(Debug)]
pub(super) struct Index {
    lots: BTreeMap<QueueKey, Lot>,
    /// Sizes of the open streams, and of all others.
    sizes: [Size; 2],
    /// Bound of the refused streams. The open ones have half as much again.
    bound: Size,
    backoff: BackoffConfig,
    /// Counts the tries, so that the queues take turns.
    tries: u64,
}

/// The parked streams of one queue. Each is in one of the three lists, or in a try.
#[derive(Debug)]
struct Lot {
    streams: HashMap<u64, Stream>,
    due: VecDeque<u64>,
    /// Streams that are tried apart from the due ones, such as the halves of a try that was refused in part.
    groups: VecDeque<Vec<u64>>,
    refused: VecDeque<u64>,
    /// Whether an answer tells the fate of all streams of a request. Otherwise each stream is sent alone.
    is_counted: bool,
    answer: String,
    refused_at: Instant,
    /// Time at which the next refused stream is tried.
    retry_at: Instant,
    retries: u32,
    paused_until: Instant,
    failures: u32,
    last_try: u64,
    /// Whether the last try was one of `groups`.
    was_group: bool,
}

#[derive(Debug, Default)]
struct Stream {
    slots: VecDeque<Slot>,
    bytes: u64,
    standing: Standing,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    /// The stream is untried, over its rate, or on its way out. Its lines are never set aside.
    #[default]
    Open,
    /// The last run has left the stream, and this one has not tried it yet.
    Restored,
    /// The receiver has no room for the stream.
    Refused,
}

impl Index {
    pub(super) fn new(bound: Size, backoff: BackoffConfig) -> Self {
        Self { lots: BTreeMap::new(), sizes: Default::default(), bound, backoff, tries: 0 }
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        self.sizes[0].disk_bytes + self.sizes[1].disk_bytes
    }

    /// Whether streams are parked, or were lately refused.
    pub(super) fn is_active(&self) -> bool {
        !self.lots.is_empty()
    }

    pub(super) fn bound(&self) -> Size {
        self.bound
    }

    /// The receiver's words about the newest refusal.
    pub(super) fn answer(&self, queue: &QueueKey) -> &str {
        self.lots.get(queue).map_or("", |lot| &lot.answer)
    }

    /// Notes a refusal of streams. From now on only known streams of the queue are sent directly.
    pub(super) fn note_refusal(&mut self, queue: &QueueKey, answer: String, is_counted: bool, now: Instant) {
        let lot = self.lot(queue, now);
        (lot.answer, lot.is_counted, lot.refused_at) = (answer, is_counted, now);
    }

    pub(super) fn admit(&self, queue: &QueueKey, key: u64, is_known: bool) -> Admission {
        let Some(lot) = self.lots.get(queue) else { return Admission::Send };
        match lot.streams.get(&key).map(|stream| stream.standing) {
            None if is_known => Admission::Send,
            standing if !self.is_full(standing.unwrap_or_default()) => Admission::Park,
            Some(Standing::Refused) => Admission::SetAside,
            _ => Admission::Wait,
        }
    }

    fn is_full(&self, standing: Standing) -> bool {
        let (size, share) = (self.sizes[standing.account()], if standing == Standing::Open { 2 } else { 1 });
        size.disk_bytes >= self.bound.disk_bytes / share || size.memory_bytes >= self.bound.memory_bytes / share
    }

    /// Adds a request behind the others of its stream.
    pub(super) fn add(&mut self, queue: &QueueKey, key: u64, slot: Slot, is_restored: bool, now: Instant) {
        let lot = self.lot(queue, now);
        if !lot.streams.contains_key(&key) {
            lot.due.push_back(key);
        }
        self.change(queue, key, &mut |stream| {
            stream.slots.push_back(slot);
            stream.bytes += u64::from(slot.bytes);
            if is_restored {
                stream.standing = Standing::Restored;
            }
        });
    }

    /// Chooses the next try, whose message has at most `bytes_max` unless a single request is larger.
    pub(super) fn choose(&mut self, bytes_max: usize, now: Instant) -> Option<Choice> {
        self.lots.retain(|_, lot| !lot.streams.is_empty() || now < lot.refused_at + CAUTION);
        for lot in self.lots.values_mut().filter(|lot| lot.retry_at.max(lot.paused_until) <= now) {
            if let Some(key) = lot.refused.pop_front() {
                lot.groups.push_back(vec![key]);
                lot.retries = lot.retries.saturating_add(1);
                lot.retry_at = now + self.backoff.pause(lot.retries).min(RETRY_PAUSE_MAX);
            }
        }
        let ready = self.lots.iter_mut().filter(|(_, lot)| lot.has_work() && lot.paused_until <= now);
        let (queue, lot) = ready.min_by_key(|(_, lot)| lot.last_try)?;
        self.tries += 1;
        lot.last_try = self.tries;
        Some(Choice { queue: queue.clone(), streams: lot.take(bytes_max) })
    }

    /// The next time at which [`Self::choose`] has work that it lacks now.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let time = |lot: &Lot| match () {
            () if lot.has_work() => Some(lot.paused_until),
            () if !lot.refused.is_empty() => Some(lot.retry_at.max(lot.paused_until)),
            () => lot.streams.is_empty().then(|| lot.refused_at + CAUTION),
        };
        self.lots.values().filter_map(time).min()
    }

    /// The first `count` requests of a stream.
    pub(super) fn slots(&mut self, queue: &QueueKey, key: u64, count: usize) -> impl Iterator<Item = &mut Slot> {
        let stream = self.lots.get_mut(queue).and_then(|lot| lot.streams.get_mut(&key));
        stream.into_iter().flat_map(|stream| &mut stream.slots).take(count)
    }

    /// All requests. Those of one stream are in their order.
    pub(super) fn all_slots(&mut self) -> Vec<&mut Slot> {
        self.lots.values_mut().flat_map(|lot| lot.streams.values_mut()).flat_map(|stream| &mut stream.slots).collect()
    }

    /// Takes out the requests of a try that are stored or set aside, and returns them.
    pub(super) fn finish(&mut self, choice: &Choice) -> Vec<Slot> {
        let mut done = Vec::new();
        for &(key, count) in &choice.streams {
            let (mut was_refused, mut has_more) = (false, false);
            self.change(&choice.queue, key, &mut |stream| {
                for slot in stream.slots.drain(..count) {
                    stream.bytes -= u64::from(slot.bytes);
                    done.push(slot);
                }
                was_refused = std::mem::take(&mut stream.standing) == Standing::Refused;
                has_more = !stream.slots.is_empty();
            });
            let Some(lot) = self.lots.get_mut(&choice.queue) else { break };
            lot.failures = 0;
            lot.due.extend(has_more.then_some(key));
            // The limit may have been raised. Two tries for each success find that out quickly, and cost little if not.
            if was_refused {
                let count = lot.refused.len().min(2);
                lot.due.extend(lot.refused.drain(..count));
            }
        }
        done
    }

    /// Notes that all streams of a try are refused. Returns those for which there is no room, which stay in the try.
    pub(super) fn refuse(&mut self, choice: &Choice, may_wait: bool, now: Instant) -> Choice {
        let mut surplus = Vec::new();
        for &(key, count) in &choice.streams {
            let has_room = !self.is_full(Standing::Refused);
            let mut is_kept = false;
            self.change(&choice.queue, key, &mut |stream| {
                is_kept = may_wait && has_room || stream.standing != Standing::Open;
                if is_kept {
                    stream.standing = Standing::Refused;
                }
            });
            let backoff = self.backoff;
            let lot = self.lot(&choice.queue, now);
            lot.failures = 0;
            if !is_kept {
                surplus.push((key, count));
                continue;
            }
            if lot.refused.is_empty() {
                lot.retry_at = now + backoff.pause(lot.retries).min(RETRY_PAUSE_MAX);
            }
            lot.refused.push_back(key);
        }
        Choice { queue: choice.queue.clone(), streams: surplus }
    }

    /// Ends a try without a result. Its streams are tried again in so many groups.
    pub(super) fn put_back(&mut self, choice: &Choice, groups: usize, now: Instant) {
        let parts = choice.streams.chunks(choice.streams.len().div_ceil(groups).max(1));
        self.lot(&choice.queue, now).groups.extend(parts.map(|part| part.iter().map(|(key, _)| *key).collect()));
    }

    /// Pauses the tries of a queue whose receiver fails, for at least `asked`.
    pub(super) fn pause(&mut self, queue: &QueueKey, asked: Duration, now: Instant) {
        let backoff = self.backoff;
        let lot = self.lot(queue, now);
        // Tries that travelled together fail together, and count as one failure.
        if lot.paused_until <= now {
            lot.paused_until = now + backoff.pause(lot.failures);
            lot.failures = lot.failures.saturating_add(1);
        }
        lot.paused_until = lot.paused_until.max(now + asked);
    }

    pub(super) fn summary(&self) -> Parked {
        let mut parked = Parked { bytes: self.disk_bytes(), is_active: self.is_active(), ..Parked::default() };
        for stream in self.lots.values().flat_map(|lot| lot.streams.values()) {
            parked.streams += 1;
            parked.refused_streams += u64::from(stream.standing == Standing::Refused);
            let written_s = stream.slots.front().map(|slot| slot.written_s);
            parked.oldest_s = parked.oldest_s.into_iter().chain(written_s).min();
        }
        parked
    }

    fn lot(&mut self, queue: &QueueKey, now: Instant) -> &mut Lot {
        self.lots.entry(queue.clone()).or_insert_with(|| Lot::new(now))
    }

    /// Changes a stream, and keeps the sizes right. A stream without requests is removed.
    fn change(&mut self, queue: &QueueKey, key: u64, change: &mut dyn FnMut(&mut Stream)) {
        let Some(lot) = self.lots.get_mut(queue) else { return };
        let stream = lot.streams.entry(key).or_default();
        let size = &mut self.sizes[stream.standing.account()];
        size.disk_bytes -= stream.bytes;
        size.memory_bytes -= stream.memory_bytes();
        change(stream);
        let size = &mut self.sizes[stream.standing.account()];
        size.disk_bytes += stream.bytes;
        size.memory_bytes += stream.memory_bytes();
        if stream.slots.is_empty() {
            lot.streams.remove(&key);
        }
    }
}

impl Lot {
    fn new(now: Instant) -> Self {
        Self {
            streams: HashMap::new(),
            due: VecDeque::new(),
            groups: VecDeque::new(),
            refused: VecDeque::new(),
            is_counted: false,
            answer: String::new(),
            refused_at: now,
            retry_at: now,
            retries: 0,
            paused_until: now,
            failures: 0,
            last_try: 0,
            was_group: false,
        }
    }

    fn has_work(&self) -> bool {
        !self.due.is_empty() || !self.groups.is_empty()
    }

    /// Takes streams out of the lists. Due streams and groups take turns, so that neither holds up the other.
    fn take(&mut self, bytes_max: usize) -> Vec<(u64, usize)> {
        let group = if self.was_group && !self.due.is_empty() { None } else { self.groups.pop_front() };
        self.was_group = group.is_some();
        let streams_max = if self.is_counted { GROUP_MAX } else { 1 };
        let mut keys = group.unwrap_or_else(|| self.due.drain(..self.due.len().min(streams_max)).collect());
        let mut taken = Vec::new();
        let mut bytes = 0;
        for key in keys.iter().take(streams_max) {
            let stream = &self.streams[key];
            // One request is enough to learn that a stream is still refused.
            let count_max = if stream.standing == Standing::Open { usize::MAX } else { 1 };
            let fits = |slot: &&Slot| {
                let is_first = bytes == 0;
                bytes += slot.message_bytes.max(1) as usize;
                is_first || bytes <= bytes_max
            };
            match stream.slots.iter().take(count_max).take_while(fits).count() {
                0 => break,
                count => taken.push((*key, count)),
            }
        }
        if keys.len() > taken.len() {
            self.groups.push_front(keys.split_off(taken.len()));
        }
        taken
    }
}

impl Stream {
    fn memory_bytes(&self) -> u64 {
        if self.slots.is_empty() { 0 } else { STREAM_BYTES + (self.slots.capacity() * size_of::<Slot>()) as u64 }
    }
}

impl Standing {
    /// Index into the sizes.
    fn account(self) -> usize {
        usize::from(self != Self::Open)
    }
}
