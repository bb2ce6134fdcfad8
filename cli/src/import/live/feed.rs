//! The queue from the reader of a running system to the thread that writes to the cluster. It keeps the order.
use std::cell::Cell;
use std::fmt::Display;
use std::sync::Arc;
use std::thread::JoinHandle;

use serde::Serialize;
use serde_json::Value as Json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::error::{Error, io};
use crate::import::intake::Intake;
use crate::import::tally::Tally;
use crate::transfer::Range;

/// Max memory of the waiting items. A larger item waits until it is alone.
const BYTES_MAX: usize = 32 << 20;
/// Memory that is charged for an item beside its data.
const ITEM_BYTES: usize = 1 << 10;
/// Gaps without a delivery between them, after which the system is taken for broken.
const GAPS_IN_A_ROW_MAX: u32 = 200;

type Write = Box<dyn FnOnce(&mut Intake) -> Result<(), Error> + Send>;

/// Each method fails once the writer has failed. [`Self::finish`] returns the cause.
pub(in crate::import) struct Feed {
    queue: mpsc::UnboundedSender<(Write, OwnedSemaphorePermit)>,
    room: Arc<Semaphore>,
    writer: JoinHandle<Result<Tally, Error>>,
    range: Range,
    /// The day that is being read, and the number of the days before it.
    day: (Range, usize),
    gaps_in_a_row: Cell<u32>,
}

impl Feed {
    pub(super) fn new(mut intake: Intake) -> Result<Self, Error> {
        let range = intake.range();
        let (queue, mut items) = mpsc::unbounded_channel::<(Write, OwnedSemaphorePermit)>();
        let write_all = move || {
            while let Some((write, _room)) = items.blocking_recv() {
                write(&mut intake)?;
                intake.send_if_full()?;
            }
            intake.close()
        };
        let writer =
            std::thread::Builder::new().name("writer".into()).spawn(write_all).map_err(io("start a thread"))?;
        let room = Arc::new(Semaphore::new(BYTES_MAX));
        Ok(Self { queue, room, writer, range, day: (range, 0), gaps_in_a_row: Cell::new(0) })
    }

    /// Hands facts to the intake. `write` holds `bytes` of memory until the writer has run it.
    pub(in crate::import) async fn deliver(
        &self,
        bytes: usize,
        write: impl FnOnce(&mut Intake) -> Result<(), Error> + Send + 'static,
    ) -> Result<(), Error> {
        self.gaps_in_a_row.set(0);
        self.push(bytes, Box::new(write)).await
    }

    /// Notes that everything before `cursor` is delivered, which is `share` of the day.
    pub(in crate::import) async fn reached(&self, cursor: &impl Serialize, share: f64) -> Result<(), Error> {
        let state = serde_json::to_value(cursor).map_err(|e| Error::Import(format!("save the position: {e}")))?;
        self.mark(self.day.1, state, share).await
    }

    /// Names a range that cannot be read completely.
    pub(in crate::import) async fn gap(&self, range: Range, reason: impl Display) -> Result<(), Error> {
        let reason = reason.to_string();
        if self.gaps_in_a_row.replace(self.gaps_in_a_row.get() + 1) >= GAPS_IN_A_ROW_MAX {
            return Err(Error::Import(format!("{GAPS_IN_A_ROW_MAX} ranges in a row cannot be read: {reason}")));
        }
        self.push(reason.len(), Box::new(move |intake| intake.gap(range, reason))).await
    }

    pub(super) fn begin_day(&mut self, number: usize, day: Range) {
        self.day = (day, number);
    }

    pub(super) async fn end_day(&self) -> Result<(), Error> {
        self.mark(self.day.1 + 1, Json::Null, 1.0).await
    }

    /// Runs a reader until it ends or the writer fails.
    pub(super) async fn while_open(&self, read: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        tokio::select! {
            result = read => result,
            () = self.queue.closed() => Err(ended()),
        }
    }

    /// Blocks until the cluster has everything.
    pub(super) fn finish(self) -> Result<Tally, Error> {
        drop(self.queue);
        self.writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    async fn mark(&self, days_done: usize, state: Json, share_of_day: f64) -> Result<(), Error> {
        let Range { start_ms, end_ms } = self.day.0;
        let share = self.range.share_before(start_ms + ((end_ms + 1 - start_ms) as f64 * share_of_day.min(1.0)) as i64);
        self.push(state.to_string().len(), Box::new(move |intake| intake.mark(days_done, state, share))).await
    }

    async fn push(&self, bytes: usize, write: Write) -> Result<(), Error> {
        let bytes = bytes.saturating_add(ITEM_BYTES).min(BYTES_MAX) as u32;
        let room = self.room.clone().acquire_many_owned(bytes).await.map_err(|_| ended())?;
        self.queue.send((write, room)).map_err(|_| ended())
    }
}

fn ended() -> Error {
    Error::Import("writing to the cluster has failed".into())
}
