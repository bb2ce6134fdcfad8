//! Traces of a running Tempo, oldest first.
//!
//! A trace is read whole in the first window that lists it. That need not be the window of its start, because Tempo files spans
//! near the time of their arrival.
mod count;
mod delivered;
mod index;
mod original;

use std::pin::pin;

use futures::TryStreamExt;
use serde::{Deserialize, Serialize};

use self::count::Minutes;
use self::delivered::Delivered;
use self::original::Original;
use super::intake::Intake;
use super::live::{Counts, Feed, Source, Task};
use super::tally::Signal;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::transfer::Range;
use crate::transfer::traces::{Listed, Lookup, NS_PER_S, Order, Search, Window, Windows, ms_of};

/// Traces that are read at a time. Each one is 50 jobs for Tempo, whose queue takes 2,000 by default.
const READS: usize = 8;
const TRACE_BYTES_MAX: usize = 32 << 20;

pub(super) struct Tempo {
    search: Search,
    lookup: Lookup,
    range: Range,
    delivered: Delivered,
    minutes: Minutes,
    has_begun: bool,
    /// Whether Tempo lists its services.
    has_index: bool,
}

/// The newest trace that is delivered, or the start of the next window with an empty id.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Cursor {
    start_ns: u64,
    id: String,
}

impl Cursor {
    fn before(time_ms: i64) -> Self {
        Self { start_ns: time_ms.unsigned_abs().saturating_mul(1_000_000), id: String::new() }
    }

    /// Whether the trace starts in the cursor's second and is delivered.
    fn has_passed(&self, listed: &Listed) -> bool {
        listed.start_ns / NS_PER_S == self.start_ns / NS_PER_S
            && (listed.start_ns, &listed.id) <= (self.start_ns, &self.id)
    }
}

impl Source for Tempo {
    const SIGNAL: Signal = Signal::Traces;
    const NAME: &'static str = "Tempo";
    type Cursor = Cursor;

    async fn open(Task { old, range, selectors, .. }: Task) -> Result<Self, Error> {
        let search = Search::open(old.clone(), &selectors, range).await?;
        let lookup = Lookup { remote: old, reads: READS, bytes_max: TRACE_BYTES_MAX };
        Ok(Self {
            search,
            lookup,
            range,
            delivered: Delivered::default(),
            minutes: Minutes::default(),
            has_begun: false,
            has_index: true,
        })
    }

    async fn read(&mut self, day: Range, from: Cursor, feed: &Feed) -> Result<(), Error> {
        let is_resumed = from != Cursor::default();
        let mut cursor = from.max(Cursor::before(day.start_ms / 1000 * 1000));
        if !std::mem::replace(&mut self.has_begun, true) && (is_resumed || day.start_ms > self.range.start_ms) {
            self.delivered = Delivered::unknown_up_to(cursor.start_ns, &cursor.id);
        }
        let mut windows =
            Windows::new(&self.search, Range { start_ms: ms_of(cursor.start_ns), ..day }, Order::OldestFirst);
        if is_resumed {
            // A longer window may list traces of the cursor's second that the interrupted one has not listed.
            windows.narrow();
        }
        while let Some(window) = windows.next(&mut self.search).await? {
            self.read_window(window, day, &mut cursor, feed).await?;
        }
        Ok(())
    }

    /// Tempo's own metrics would count a span as often as it was sent, and many installations lack them.
    async fn count(&mut self, day: Range, read: u64, trine: &Remote) -> Result<[u64; 2], Error> {
        Ok([read.max(self.minutes.within(day)), count::in_cluster(trine, day).await?])
    }

    async fn doubt(&mut self, day: Range, counts: Counts, trine: &Remote) -> Result<Option<String>, Error> {
        self.doubt_by_index(day, counts.old == 0, trine).await
    }
}

impl Tempo {
    async fn read_window(
        &mut self,
        mut window: Window,
        day: Range,
        cursor: &mut Cursor,
        feed: &Feed,
    ) -> Result<(), Error> {
        let times = window.range.overlap(day).unwrap_or(window.range);
        if let Some(flaw) = window.flaw {
            feed.gap(times, flaw).await?;
        }
        window.traces.retain(|listed| !cursor.has_passed(listed) && !self.delivered.has(&listed.id));
        let mut reads = pin!(self.lookup.traces(window.traces));
        while let Some((listed, mut trace)) = reads.try_next().await? {
            let lost = trace.spans.is_empty().then(|| self.lookup.remote.incomplete("it has no spans"));
            if let Some(flaw) = trace.flaw.take().or(lost) {
                let times = listed.times().overlap(self.range).unwrap_or(times);
                feed.gap(times, format_args!("trace {}: {flaw}", listed.id)).await?;
            }
            if !trace.spans.is_empty() {
                let is_new = self.delivered.add(&listed.id, &trace.spans);
                let original = Original::new(trace);
                if is_new {
                    original.spans().for_each(|span| self.minutes.add(ms_of(span.start_ns), self.range));
                }
                feed.deliver(original.bytes(), move |intake| write(original, is_new, intake)).await?;
            }
            *cursor = std::mem::take(cursor).max(Cursor { start_ns: listed.start_ns, id: listed.id });
            feed.reached(cursor, day.share_before(ms_of(cursor.start_ns))).await?;
        }
        *cursor = Cursor::before(window.range.end_ms + 1);
        self.delivered.forget_before(cursor.start_ns);
        feed.reached(cursor, day.share_before(window.range.end_ms + 1)).await
    }
}

fn write(original: Original, is_new: bool, intake: &mut Intake) -> Result<(), Error> {
    original.groups().try_for_each(|group| {
        if is_new {
            intake.spans(group)
        } else {
            intake.spans_again(group)
        }
        intake.send_if_full()
    })
}
