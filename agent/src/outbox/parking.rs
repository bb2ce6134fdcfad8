//! Keeps the lines of refused streams in a file of their own, so that the other streams of their queue go on.
//!
//! An answer does not name all streams that it refuses. After a refusal, a queue therefore sends only streams that the
//! receiver has lately taken, and parks the others. The prober then learns the fate of each. A parked stream keeps its
//! order: its new lines are parked, too, until the old ones are gone. All methods block.
mod file;
mod index;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::warn;
use trine_store::error_chain;

pub(super) use self::file::NAME;
use self::file::ParkingFile;
pub(super) use self::index::Choice;
use self::index::{Admission, Index, Size};
use super::answer::summary;
use super::backlog::QueueKey;
use super::config::BackoffConfig;
use super::error::Error;
use super::recovery::DAMAGED;
use super::shared::{Lost, Shared};
use super::streams;
use super::writer::now_s;

/// Bounds of the bytes of refused streams, which are an eighth of the outbox. Offsets in the file have 32 bits.
const DISK_BYTES_MIN: u64 = 64 << 10;
const DISK_BYTES_MAX: u64 = 512 << 20;

/// The parked streams of one outbox.
#[derive(Debug)]
pub(super) struct Parking {
    shared: Arc<Shared>,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    index: Index,
    file: ParkingFile,
    is_closed: bool,
}

/// The outcome of [`Parking::divert`].
#[derive(Debug)]
pub(super) enum Diverted {
    /// All streams are sent as they are.
    Nothing,
    /// Nothing was parked, because a stream has to wait for room.
    Crowded,
    /// Streams were taken out. Either message may be empty.
    Parted {
        rest: Vec<u8>,
        /// Refused streams for which there is no room.
        surplus: Vec<u8>,
        /// The receiver's words about them.
        answer: String,
    },
}

impl Parking {
    /// Reads what the last run has parked. Damage is counted, and the rest is kept.
    pub(super) fn open(shared: Arc<Shared>, backoff: BackoffConfig) -> Result<Self, Error> {
        let disk_bytes = (shared.bounds.disk_bytes / 8).clamp(DISK_BYTES_MIN, DISK_BYTES_MAX);
        let memory_bytes = shared.lock().index_bytes_max() as u64 / 2;
        let mut index = Index::new(Size { disk_bytes, memory_bytes }, backoff);
        let now = Instant::now();
        let (file, unreadable) =
            ParkingFile::open(&shared.folder, &mut |queue, key, slot| index.add(queue, key, slot, true, now))?;
        let path = shared.folder.join(NAME);
        for place in &unreadable {
            let detail = format!("bytes {} to {} of {} are damaged", place.start, place.end, path.display());
            if place.end < file.bytes() {
                note_damage(&shared, place.end - place.start, detail);
            } else {
                // The request of a torn write is still in its segment.
                shared.note_repair(&mut shared.lock(), format!("{detail}; after a crash, this loses nothing"));
            }
        }
        let mut inner = Inner { index, file, is_closed: false };
        inner.free_space(&shared, !unreadable.is_empty());
        inner.publish(&shared);
        Ok(Self { shared, inner: Mutex::new(inner) })
    }

    /// Waits for the call at work, and makes all later ones fail. Another outbox may then open the folder.
    pub(super) fn close(&self) {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).is_closed = true;
    }

    /// Notes that the receiver refuses streams of a queue.
    pub(super) fn note_refusal(&self, queue: &QueueKey, answer: &str, is_counted: bool) -> Result<(), Error> {
        let mut inner = self.lock()?;
        inner.index.note_refusal(queue, summary(answer), is_counted, Instant::now());
        inner.publish(&self.shared);
        Ok(())
    }

    /// Takes the streams out of a message that must not be sent now, and makes them durable.
    pub(super) fn divert(&self, queue: &QueueKey, message: &[u8]) -> Result<Diverted, Error> {
        let parts = streams::parts(queue, message);
        let mut inner = self.lock()?;
        let (known, now) = (self.shared.known(), Instant::now());
        let admissions: Vec<Admission> =
            parts.iter().map(|part| inner.index.admit(queue, part.key, known.contains(part.key, now))).collect();
        drop(known);
        if admissions.contains(&Admission::Wait) {
            return Ok(Diverted::Crowded);
        }
        if admissions.iter().all(|admission| *admission == Admission::Send) {
            return Ok(Diverted::Nothing);
        }
        let (mut rest, mut surplus, mut own) = (Vec::new(), Vec::new(), Vec::new());
        let (mut addition, mut slots) = (inner.file.addition(), Vec::new());
        for (part, admission) in parts.iter().zip(admissions) {
            match admission {
                Admission::Send => part.put(&mut rest),
                Admission::SetAside => part.put(&mut surplus),
                Admission::Park | Admission::Wait => {
                    own.clear();
                    part.put(&mut own);
                    let slot = addition.push(queue, part.key, &own, now_s());
                    slots.push((part.key, slot.map_err(Error::file("write", self.shared.folder.join(NAME)))?));
                }
            }
        }
        if !slots.is_empty() {
            inner.file.add(&self.shared.folder, &addition)?;
            slots.into_iter().for_each(|(key, slot)| inner.index.add(queue, key, slot, false, now));
            inner.publish(&self.shared);
        }
        Ok(Diverted::Parted { rest, surplus, answer: inner.index.answer(queue).to_owned() })
    }

    /// Begins up to `count` tries. Also returns the time at which a further one may be due.
    pub(super) fn choose(&self, count: usize) -> Result<(Vec<Choice>, Option<Instant>), Error> {
        let mut inner = self.lock()?;
        let now = Instant::now();
        let choices = std::iter::from_fn(|| inner.index.choose(self.shared.batch_bytes, now)).take(count).collect();
        self.shared.lock().parked.is_active = inner.index.is_active();
        Ok((choices, inner.index.wake_at()))
    }

    /// The message of a try. Damaged requests are counted, and left out.
    pub(super) fn read(&self, choice: &Choice) -> Result<Vec<u8>, Error> {
        let path = self.shared.folder.join(NAME);
        let mut inner = self.lock()?;
        let Inner { index, file, .. } = &mut *inner;
        let mut message = Vec::new();
        for &(key, count) in &choice.streams {
            let mut own = Vec::new();
            for slot in index.slots(&choice.queue, key, count).filter(|slot| slot.message_bytes > 0) {
                match file.read(*slot).map_err(Error::file("read", &path))? {
                    Some(request) => own.push(request),
                    None => {
                        slot.message_bytes = 0;
                        let detail = format!("a request of {} bytes in {} is damaged", slot.bytes, path.display());
                        note_damage(&self.shared, slot.bytes.into(), detail);
                    }
                }
            }
            streams::put_joined(choice.queue.protocol, &own, &mut message);
        }
        Ok(message)
    }

    /// Ends a try whose lines are stored or set aside.
    pub(super) fn finish(&self, choice: &Choice) -> Result<(), Error> {
        let mut inner = self.lock()?;
        let done = inner.index.finish(choice);
        if let Err(error) = done.into_iter().try_for_each(|slot| inner.file.finish(slot)) {
            warn!(client = self.shared.name, %error, "the next start repeats some parked requests");
        }
        inner.free_space(&self.shared, false);
        inner.publish(&self.shared);
        Ok(())
    }

    /// Ends a try of which a limit on streams has refused all, or else an unknown part.
    ///
    /// Returns the part that must be set aside, and that goes on until [`Self::finish`].
    pub(super) fn refuse(&self, choice: &Choice, is_all: bool, may_wait: bool) -> Result<Option<Choice>, Error> {
        let mut inner = self.lock()?;
        if !is_all && choice.streams.len() > 1 {
            inner.index.put_back(choice, 2, Instant::now());
            return Ok(None);
        }
        self.shared.known().forget(&choice.streams.iter().map(|(key, _)| *key).collect::<Vec<_>>());
        let surplus = inner.index.refuse(choice, may_wait, Instant::now());
        inner.publish(&self.shared);
        Ok((!surplus.streams.is_empty()).then_some(surplus))
    }

    /// Pauses the tries of a queue for at least `asked`. A try that is `given_up` ends without a result.
    pub(super) fn pause(&self, queue: &QueueKey, asked: Duration, given_up: Option<&Choice>) -> Result<(), Error> {
        let mut inner = self.lock()?;
        inner.index.pause(queue, asked, Instant::now());
        given_up.into_iter().for_each(|choice| inner.index.put_back(choice, 1, Instant::now()));
        Ok(())
    }

    fn lock(&self) -> Result<MutexGuard<'_, Inner>, Error> {
        let inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if inner.is_closed { Err(Error::Stopped) } else { Ok(inner) }
    }
}

impl Inner {
    /// Removes a file in which nothing waits, and compacts one that is damaged or half done.
    fn free_space(&mut self, shared: &Shared, is_damaged: bool) {
        let waiting_bytes = self.index.disk_bytes();
        let done_bytes = self.file.bytes().saturating_sub(waiting_bytes);
        let freed = if waiting_bytes == 0 {
            self.file.remove(&shared.folder)
        } else if is_damaged || done_bytes >= waiting_bytes.max(self.index.bound().disk_bytes / 4) {
            self.file.compact(&shared.folder, self.index.all_slots())
        } else {
            Ok(())
        };
        if let Err(error) = freed {
            warn!(
                client = shared.name,
                error = error_chain(&error),
                "the outbox cannot free the space of parked lines"
            );
        }
    }

    fn publish(&self, shared: &Shared) {
        let parked = self.index.summary();
        let mut state = shared.lock();
        if parked.streams == 0 {
            state.parking_error = None;
        }
        state.parked = parked;
        drop(state);
        shared.parked.notify_one();
        shared.announce();
    }
}

fn note_damage(shared: &Shared, bytes: u64, detail: String) {
    warn!(client = shared.name, detail, "parked lines are lost; check the disk");
    shared.lose(None, DAMAGED, Lost { bytes, detail, ..Lost::default() });
}

/// Reads any bytes as the file of parked requests.
pub(super) fn fuzz(bytes: &[u8]) {
    let read_at = |offset: u64, length: usize| {
        Ok(bytes.get(offset as usize..).and_then(|rest| rest.get(..length)).map(<[u8]>::to_vec))
    };
    std::hint::black_box(file::scan(&read_at, bytes.len() as u64, &mut |_, _, _| {}).is_ok());
}
